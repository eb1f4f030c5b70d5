//! What the storms of a test came to.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// Counts of faults.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names say it")]
pub struct StormTally {
    pub planned: u64,
    /// Planned faults whose time came before the test ended.
    pub due: u64,
    pub effective: u64,
    /// Crashes that a disk error explains.
    pub excused: u64,
}

impl AddAssign for StormTally {
    fn add_assign(&mut self, other: Self) {
        self.planned += other.planned;
        self.due += other.due;
        self.effective += other.effective;
        self.excused += other.excused;
    }
}

impl StormTally {
    const ADVICE: &str = "keep the test running with a client or `sim.run_for`";

    /// One line; none without faults.
    pub fn summary(&self) -> Option<String> {
        let Self { planned, due, effective, excused } = *self;
        let excused = (excused > 0).then(|| format!("; {excused} crashes after a disk error were excused"));
        let counts = format!("storms: {planned} faults planned, {due} came, {effective} had an effect");
        (planned > 0).then(|| counts + &excused.unwrap_or_default())
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let late = self.planned - self.due;
        (late > self.due).then(|| {
            format!("{late} of the storms' {} faults were due after the test's end; {}", self.planned, Self::ADVICE)
        })
    }

    /// Why the storms tested nothing, if so.
    pub fn vacuous(&self) -> Option<String> {
        let advice = if self.due < self.planned { Self::ADVICE } else { "use the hosts while the storm lasts" };
        (self.planned > 0 && self.effective == 0)
            .then(|| format!("none of the storms' {} faults had an effect; {advice}", self.planned))
    }
}
