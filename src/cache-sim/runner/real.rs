//! The checks after the heal that live runs and runs on real Alluxio share. Nobody can audit those clusters, so these wait and look.

use std::time::Duration;

use super::{End, Runner, System};
use crate::base::SimTime;
use crate::oracle::{Due, FinalTree};

impl<S: System> Runner<'_, S> {
    /// Waits for something that is due after the heal. Returns whether it came.
    pub(super) fn require(
        &mut self,
        wanted: &str,
        within: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<bool, End> {
        let since = self.now();
        let has_come = self.wait_for(within, |runner| condition(runner))?;

        self.note_due(wanted, since, (!has_come).then(|| format!("not within {within:?}")));
        Ok(has_come)
    }

    /// Waits until a change is acknowledged after `since`.
    pub(super) fn require_service(&mut self, since: SimTime, within: Duration) -> Result<bool, End> {
        self.require("changes are acknowledged again", within, |runner| {
            runner.system.recorder().last_ack() > Some(since)
        })
    }

    /// Takes the result of the final scan, which began at `since`. It is none if the scan did not end.
    pub(super) fn note_scan(&mut self, since: SimTime, scanned: Option<Result<FinalTree, String>>) {
        let scanned = scanned.unwrap_or_else(|| Err("it did not end".into()));

        self.note_due("the final scan sees the whole tree", since, scanned.as_ref().err().cloned());
        self.final_tree = scanned.ok();
    }

    pub(super) fn note_due(&mut self, wanted: &str, since: SimTime, instead: Option<String>) {
        self.due.push(Due { step: None, wanted: wanted.into(), instead, since, at: self.now(), needs_core: true });
    }
}
