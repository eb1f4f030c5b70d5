//! Rolling upgrades: the journal gets entries of a later protocol version only once every master of the group knows them.

use super::service::Service;
use super::state::{Command, Part};
use super::term::Term;
use crate::base::lock;
use crate::rt::time::{Duration, Instant, sleep};
use crate::wire::{FsError, FsResult};

/// How long the masters' answers count. One that does not answer counts as the oldest.
const ASK_AGAIN: Duration = Duration::from_secs(10);

impl Service {
    /// Whether the journal may hold entries of version 2. The first time that it may, it is told so: that cannot be undone.
    pub(super) async fn upgrade(&self, term: &Term) -> FsResult<bool> {
        if self.replica.read(|state, _| state.is_upgraded()) {
            return Ok(true);
        }
        if !self.all_speak(term, 2).await {
            return Ok(false);
        }
        self.journal(term, Command::Part(Part::Upgrade)).await?;
        tracing::info!("all masters speak protocol version 2");
        Ok(true)
    }

    /// An empty journal has nothing that an older release would need. At its first rename a master may be down, and could not tell its version.
    pub(super) async fn upgrade_new_group(&self, term: &Term) {
        let has_peers = self.config.members.len() > 1 && self.config.shared.is_none();
        while has_peers && !self.mirror(term).await.unwrap_or(false) {
            // Masters of an older release get the newest version that they know.
            if self.guard_uploads(term).await.unwrap_or(false) {
                return;
            }
            sleep(ASK_AGAIN).await;
        }
    }

    /// Refuses to share blocks until all masters speak version 3. The first shared block cannot be undone either.
    pub(super) async fn allow_sharing(&self, term: &Term) -> FsResult<()> {
        if self.replica.read(|state, _| state.shares_blocks()) {
            return Ok(());
        }
        if !self.upgrade(term).await? || !self.all_speak(term, 3).await {
            return Err(FsError::Unknown("request: not all masters are known to speak protocol version 3".into()));
        }

        // A share that fails leaves an entry of version 3, but no mark in the state by which to refuse an older applicant.
        if self.config.members.len() > 1 {
            self.guard_uploads(term).await?;
        }
        Ok(())
    }

    /// Whether uploads note the versions that they replace, which needs version 4. Beginning with that cannot be undone either.
    pub(super) async fn guard_uploads(&self, term: &Term) -> FsResult<bool> {
        if !self.upgrade(term).await? {
            return Ok(false);
        }
        if self.replica.read(|state, _| state.guards_uploads()) {
            return Ok(true);
        }
        if !self.all_speak(term, 4).await {
            return Ok(false);
        }

        self.journal(term, Command::Part(Part::GuardUploads)).await?;
        tracing::info!("all masters speak protocol version 4");
        Ok(true)
    }

    /// Whether the namespace follows the modes, links and removals of its under-stores, which needs version 5.
    pub(super) async fn mirror(&self, term: &Term) -> FsResult<bool> {
        let mirrors = || self.replica.read(|state, _| state.mirrors());
        if mirrors() {
            return Ok(true);
        }
        if !self.upgrade(term).await? || !self.all_speak(term, 5).await {
            return Ok(false);
        }

        let _alone = term.migrating.lock().await;
        if !mirrors() {
            let stores_links = self.directories_keep_attributes();
            if stores_links {
                Box::pin(self.store_all_attributes(term)).await?;
            }
            self.journal(term, Command::Part(Part::Mirror { stores_links })).await?;
            tracing::info!("all masters speak protocol version 5");
            // The links that the masters have kept alone wait for their upload now.
            term.wanted.notify_one();
        }
        Ok(true)
    }

    async fn all_speak(&self, term: &Term, version: u16) -> bool {
        let recent = lock(&term.versions_asked).filter(|(at, _)| at.elapsed() < ASK_AGAIN);
        if let Some((_, common)) = recent {
            return common >= version;
        }

        let common = self.group.common_version().await;
        *lock(&term.versions_asked) = Some((Instant::now(), common));
        common >= version
    }
}
