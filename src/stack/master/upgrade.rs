//! Rolling upgrades: the journal gets entries of protocol version 2 only once every master of the group knows them.

use super::service::Service;
use super::state::{Command, Part};
use super::term::Term;
use crate::base::lock;
use crate::rt::time::{Duration, Instant};
use crate::stack::wire::FsResult;

/// How long an answer counts that a master is older, or does not answer.
const ASK_AGAIN: Duration = Duration::from_secs(10);

impl Service {
    /// Whether the journal may hold entries of version 2. The first time that it may, it is told so: that cannot be undone.
    pub(super) async fn upgrade(&self, term: &Term) -> FsResult<bool> {
        if self.replica.read(|state, _| state.is_upgraded()) {
            return Ok(true);
        }
        if lock(&term.versions_asked).is_some_and(|at| at.elapsed() < ASK_AGAIN) {
            return Ok(false);
        }
        if self.group.common_version().await < 2 {
            *lock(&term.versions_asked) = Some(Instant::now());
            return Ok(false);
        }
        self.journal(term, Command::Part(Part::Upgrade)).await?;
        tracing::info!("all masters speak protocol version 2");
        Ok(true)
    }
}
