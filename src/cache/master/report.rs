//! The facts behind the operators' screens, as the leader knows them.

use super::service::Service;
use super::term::Term;
use crate::wire::master::{ClusterReport, MasterAnswer, QuorumInfo};
use crate::wire::{FsError, FsResult};

impl Service {
    /// `journal quorum info`. A member is available if it was heard of lately.
    pub(super) fn quorum_info(&self) -> QuorumInfo {
        let heard = self.group.heard();
        let members = self.quorum().into_iter().map(|(id, peer)| (peer.journal.to_string(), heard.contains(&id)));
        let mut members: Vec<(String, bool)> = members.collect();
        members.sort_unstable();
        let leader = self.config.members.get(&self.config.id).map(|peer| peer.journal.to_string());
        QuorumInfo { leader, members }
    }

    /// `fs ls`.
    pub(super) async fn describe(&self, term: &Term, path: &str, entries: bool) -> FsResult<MasterAnswer> {
        term.past_safe_mode()?;
        self.loaded(term, path, entries).await?;
        let found = self.replica.read(|state, _| state.describe(path, entries))?;

        let mut rows = term.workers.with_cached(found);
        term.holds.correct(&mut rows);
        Ok(MasterAnswer::Described(rows))
    }

    /// `fs free`. The workers are told with their heartbeats; until then they go on serving.
    pub(super) async fn free(&self, term: &Term, path: &str) -> FsResult<MasterAnswer> {
        self.loaded(term, path, false).await?;
        let (info, blocks) = self.replica.read(|state, _| state.blocks(path))?;
        if info.ufs.is_none() && !blocks.is_empty() {
            return Err(FsError::Invalid(format!("Cannot free file {path} which is not persisted")));
        }
        self.require_no_hold(term, info.id, path).await?;

        term.workers.free_persisted(blocks.iter().map(|(block, _)| *block).collect(), &term.holds);
        Ok(MasterAnswer::Done)
    }

    /// `fsadmin report summary`.
    pub(super) fn report(&self, term: &Term) -> ClusterReport {
        let (wall, monotonic) = self.started;
        let ms = |d: std::time::Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
        let master = self.rpc_address();
        let (live, lost) = term.workers.summaries();
        ClusterReport {
            web_port: self.config.web_port,
            rpc_port: self.config.rpc_bind.port(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            started_ms: ms(wall),
            uptime_ms: ms(monotonic.elapsed()),
            safe_mode: term.safe_mode(),
            // A shared journal is nobody's own.
            journal: match self.config.shared {
                None => self.quorum().values().map(|peer| peer.journal.to_string()).collect(),
                Some(_) => Vec::new(),
            },
            masters: self.rpc_addresses().into_iter().map(|address| (address.clone(), address == master)).collect(),
            live,
            lost,
            master,
        }
    }
}
