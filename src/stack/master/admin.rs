//! Operators' requests: persist a file, hand over the leadership, take a snapshot.

use super::service::Service;
use super::state::Command;
use super::term::Term;
use crate::stack::wire::master::Admin;
use crate::stack::wire::{FsError, FsResult};

impl Service {
    pub(super) async fn admin(&self, term: &Term, request: Admin) -> FsResult<()> {
        self.confirm(term).await?;
        match request {
            Admin::Persist { path } => {
                let file = self.replica.read(|state, _| state.stat(&path))?.id;
                self.journal(term, Command::Want { file }).await?.result?;
                term.hurry(file);
                Ok(())
            }
            Admin::Elect { address } => {
                let found = self.config.members.iter().find(|(_, peer)| *peer.journal == *address);
                let Some((&id, _)) = found else {
                    let all: Vec<&str> = self.config.members.values().map(|peer| &*peer.journal).collect();
                    return Err(FsError::Invalid(format!(
                        "<{address}> is not part of the quorum <{}>",
                        all.join(", ")
                    )));
                };
                match id {
                    own if own == self.config.id => Ok(()),
                    // A leader that hands over stops serving, so the target must be there to take over.
                    _ if !self.group.heard().contains(&id) => {
                        Err(FsError::Invalid(format!("<{address}> is unavailable")))
                    }
                    _ => self.group.elect(id).await,
                }
            }
            Admin::Checkpoint => self.group.checkpoint().await,
        }
    }
}
