//! Operators' requests: persist a file, hand over the leadership, remove a master, take a snapshot.

use std::collections::BTreeMap;

use stormglass_planted::Bug;

use super::loading::Trust;
use super::members::{NodeId, Peer};
use super::service::Service;
use super::state::{Command, Part};
use super::term::Term;
use crate::wire::master::Admin;
use crate::wire::{FsError, FsResult, MountInfo};

impl Service {
    pub(super) async fn admin(&self, term: &Term, request: Admin) -> FsResult<()> {
        self.confirm(term).await?;
        match request {
            Admin::Persist { path } => {
                let file = self.replica.read(|state, _| state.stat(&path))?.id;
                if term.holds.lack_of(file).is_some() {
                    return self.rescue(term, path).await;
                }

                self.journal(term, Command::Want { file }).await?.result?;
                term.hurry(file);
                Ok(())
            }
            Admin::Elect { address } => match member(&self.quorum(), &address)? {
                own if own == self.config.id => Ok(()),
                // A leader that hands over stops serving, so the target must be there to take over.
                id if !self.group.heard().contains(&id) => Err(FsError::Invalid(format!("<{address}> is unavailable"))),
                id => self.group.elect(id).await,
            },
            Admin::Remove { address } => {
                // A retry finds the master gone from the quorum.
                let id = member(&self.quorum(), &address)
                    .or_else(|no| member(&self.config.members, &address).or(Err(no)))?;
                if self.group.heard().contains(&id) {
                    return Err(FsError::Invalid(format!(
                        "<{address}> is available; stop it, and wait until `quorum info` shows it as UNAVAILABLE"
                    )));
                }
                self.group.remove(id).await
            }
            Admin::Reload { path } => self.reload(term, &path, Trust::Cache).await,
            Admin::UpdateMount { path, options } => {
                self.journal(term, Command::UpdateMount { path, options }).await?.result?;
                // The operator may revoke the old key next, under an upload that has begun with it.
                if !Bug::UploadsKeepOldKey.is_planted() {
                    self.tell_store_of_mounts();
                }
                Ok(())
            }
            Admin::MoveStore { path, url } => {
                if !self.guard_uploads(term).await? {
                    return Err(FsError::Unavailable("not all masters are known to speak protocol version 4".into()));
                }
                if let Some(old) = self.replica.read(|state, _| Some(state.mount_of(&path).ok()??.1.info(&path, true)))
                {
                    self.require_apart(&MountInfo { url: url.clone(), ..old }).await?;
                }
                self.journal(term, Command::Part(Part::MoveStore { path, url })).await?.result?;

                // The store still takes the old location for the mount's.
                self.tell_store_of_mounts();
                self.hurry_all(term);
                Ok(())
            }
            Admin::AllWorkersPresent { since_ms } => {
                term.workers.expect_no_more(since_ms);
                self.hurry_all(term);
                Ok(())
            }
            Admin::Checkpoint => self.group.checkpoint().await,
        }
    }

    pub(super) fn tell_store_of_mounts(&self) {
        let mounts: Vec<_> =
            self.replica.read(|state, _| state.mounts().map(|(path, mount)| mount.info(path, true)).collect());
        self.ufs.learn(&mounts);
    }

    /// Has every pending file tried again at once.
    fn hurry_all(&self, term: &Term) {
        let pending: Vec<_> = self.replica.read(|state, _| state.wanted().collect());
        for file in pending {
            term.hurry(file);
        }
    }

    /// The masters that vote.
    pub(super) fn quorum(&self) -> BTreeMap<NodeId, Peer> {
        self.group.voters().unwrap_or_else(|| self.config.members.clone())
    }
}

/// The master with this journal address.
fn member(members: &BTreeMap<NodeId, Peer>, address: &str) -> FsResult<NodeId> {
    members.iter().find(|(_, peer)| *peer.journal == *address).map(|(id, _)| *id).ok_or_else(|| {
        let all: Vec<&str> = members.values().map(|peer| &*peer.journal).collect();
        FsError::Invalid(format!("<{address}> is not part of the quorum <{}>", all.join(", ")))
    })
}
