//! Lets the long timers that a storm has started run out, since a run would otherwise end before they act. An idle cluster costs little.

use std::time::Duration;

use stormglass_cache::worker::config::Tuning;

use super::{End, Runner, Simulated};
use crate::oracle::Reason;
use crate::oracle::deadlines::{REACTION, RECOVERY, RESPONSE, REST};
use crate::oracle::fault_ledger::{Entry, Layer};

/// A worker looks for idle writes four times within their limit.
pub(super) fn abandoned_write_lifetime() -> Duration {
    Tuning::default().write_idle_max * 5 / 4
}

impl Runner<'_, Simulated<'_>> {
    /// Call after the load has ended.
    pub(super) fn outlast_timers(&mut self) -> Result<(), End> {
        if !self.scenario.is_storm() || self.core.is_out() {
            return Ok(());
        }

        self.outlast_abandoned_writes()?;
        self.outlast_evictions()
    }

    fn outlast_abandoned_writes(&mut self) -> Result<(), End> {
        let limit = abandoned_write_lifetime() + RESPONSE;
        if !self.has_unfinished_block() || !self.has_time_for(limit) {
            return Ok(());
        }

        let since = self.now();
        while self.has_unfinished_block() && self.now() < since + limit {
            self.advance(self.now() + REST)?;
        }

        let instead = self.has_unfinished_block().then(|| "a worker keeps a block that nobody writes".into());
        self.recovered("workers drop abandoned writes", since, instead);
        Ok(())
    }

    /// A silent node is tainted within a minute, and its pods are due for eviction five minutes later.
    fn outlast_evictions(&mut self) -> Result<(), End> {
        let is_long_silence = |entry: &&Entry| {
            matches!(entry.effect.layer(), Some(Layer::Network | Layer::Power))
                && entry.until.since(entry.from) > RESPONSE
        };
        let last = self.faults.ledger.entries.iter().filter(is_long_silence).map(|entry| entry.from).max();
        let Some(silent_from) = last.filter(|_| self.cluster.kubernetes.is_some()) else { return Ok(()) };

        let until = silent_from + REACTION * 3 + REST;
        if until > self.now() && self.has_time_for(until.since(self.now())) {
            self.advance(until)?;
        }
        Ok(())
    }

    /// Whether `limits.time` leaves room for a wait, and for the checks after it. Counts a skip if not.
    fn has_time_for(&mut self, wait: Duration) -> bool {
        let has_time = self.now().elapsed() + wait + RECOVERY <= self.scenario.spec.limits.time.0;
        if !has_time {
            self.system.auditor.skip("L3", Reason::NotDue);
        }
        has_time
    }
}
