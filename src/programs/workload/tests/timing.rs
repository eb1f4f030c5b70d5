//! Measures how long after a fault the tests pass again. With `tests.timed`, further passes make that time exact.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Tests;
use super::baseline::Baseline;
use super::results::Results;
use super::standing::Pass;

const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
/// The pause between two tries is this part of the time so far, which is then the error of the result.
const PARTS: u32 = 4;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct OutageOfTests {
    /// Until the start of the pass from which on all have succeeded, or until the end of a wait within those.
    pub time: Duration,
    /// Whether it counts from the crash of a primary that has stayed down. Otherwise it counts from the end of the faults.
    pub is_of_failover: bool,
    /// Whether any pass has failed under the faults or after them.
    pub is_noticed: bool,
}

/// When a pass has stopped waiting, if it or one of its calls has taken much longer than without faults.
fn end_of_wait(pass: &Results, baseline: &Baseline) -> Option<Duration> {
    let is_slow = |time: Duration, usual: Duration| time > usual + usual / PARTS + SHORTEST_PAUSE;

    let answered = pass.calls.iter().filter_map(|call| Some((call.began, call.ended?)));
    let of_calls = answered.filter(|(began, ended)| is_slow(*ended - *began, baseline.longest_call));

    // A test that polls waits in many short calls.
    let of_pass = is_slow(pass.ended - pass.began, baseline.longest_pass).then(|| pass.ended - baseline.longest_pass);
    of_calls.map(|(_, ended)| ended).chain(of_pass).max()
}

impl Tests {
    /// The latest time at which the application has got a reason to recover: the end of a fault, or a failover.
    fn latest_relief(&self, now: Duration) -> Option<Duration> {
        let faults = self.reporter.past_faults();
        let first_fault = faults.first()?.from;

        let takeovers = self.stage.roles.takeovers().into_iter().map(|takeover| takeover.at);
        let times = faults.iter().map(|fault| fault.until).chain(takeovers.filter(|at| *at > first_fault));
        times.map(|time| time.elapsed()).filter(|time| *time <= now).max()
    }

    /// Whether a pass is due only to measure the outage.
    pub(super) fn is_timed_pass_due(&self, passes: &[Pass], now: Duration) -> bool {
        let relief = self.is_timed.then(|| self.latest_relief(now)).flatten();
        let Some(relief) = relief.filter(|relief| now < *relief + self.within) else { return false };

        match passes.last().filter(|pass| pass.results.began >= relief) {
            None => true,
            Some(pass) => {
                let pause = SHORTEST_PAUSE.max((pass.results.began - relief) / PARTS);
                !pass.failures.is_empty() && now >= pass.results.ended.max(pass.results.began + pause)
            }
        }
    }

    /// None without a fault, and if the tests have not passed again.
    pub fn outage(&self) -> Option<OutageOfTests> {
        let faults = self.reporter.past_faults();
        let is_of_failover = self.stage.has_deposed_server();
        let from = if is_of_failover { faults.first()?.from } else { faults.iter().map(|fault| fault.until).max()? };

        let passes = self.passes.get()?.all.borrow();
        let first_good = passes.iter().rposition(|pass| !pass.failures.is_empty()).map_or(0, |failed| failed + 1);
        let good = &passes[first_good..];
        let first_after_faults = good.iter().position(|pass| pass.results.began >= from.elapsed())?;

        // A pass that succeeds may have waited for the application.
        let baseline = self.baseline.borrow();
        let waits = good[..=first_after_faults].iter().filter_map(|pass| end_of_wait(&pass.results, &baseline));

        let is_noticed = first_good > 0;
        let recovered_at = waits.chain(is_noticed.then_some(good[0].results.began)).max().unwrap_or_default();
        Some(OutageOfTests { time: recovered_at.saturating_sub(from.elapsed()), is_of_failover, is_noticed })
    }
}
