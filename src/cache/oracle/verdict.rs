//! The verdict of a run, and its stable exit code.
//!
//! | code | verdict |
//! |---|---|
//! | 0 | pass |
//! | 10 | safety violation |
//! | 11 | liveness violation: a deadline was missed, such as that of an `expect` step or of recovery |
//! | 12 | expected unavailability: the faults exceeded the cluster's fault tolerance, and no data loss was found |
//! | 13 | vacuous: a fault without effect, a scenario that could not continue, or nothing to check |
//! | 14 | nondeterministic: two runs of one seed differ |
//! | 15 | crash: a process or the harness panicked |
//! | 16 | over budget: the run or an oracle's search hit a timeout or a resource limit |
//! | 17 | skipped: the engine does not support one of the faults, and nothing else failed |
//! | 20 | data loss: the faults destroyed every copy that the configuration keeps |
//!
//! Code 1 is left to the operating system's failures; code 2 means bad input.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::driver::Verdict as Shared;

/// The verdict of a run. If several apply, the first of safety, crash, nondeterministic, over budget, liveness, vacuous
/// and data loss wins: a safety violation stands whatever else happened, and a truncated run says nothing about
/// liveness. A run that is vacuous because the engine skipped a fault counts as skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Every invariant held.
    Pass,
    /// A safety invariant was violated.
    Safety,
    /// Something did not happen in time.
    Liveness,
    /// The faults exceeded the cluster's fault tolerance, and no data loss was found.
    ExpectedUnavailability,
    /// The run proves nothing.
    Vacuous,
    /// Two runs of one seed differ.
    Nondeterministic,
    /// A panic.
    Crash,
    /// The run hit a timeout or a resource limit.
    OverBudget,
    /// No invariant was violated, but the engine skipped a fault that it does not support.
    Skipped,
    /// The faults destroyed every copy of some acknowledged data.
    DataLoss,
}

impl Verdict {
    /// All verdicts, the most severe first: of several, the first names the run, and the sweep.
    pub const BY_SEVERITY: &[Self] = &[
        Self::Safety,
        Self::Crash,
        Self::Nondeterministic,
        Self::OverBudget,
        Self::Liveness,
        Self::Vacuous,
        Self::DataLoss,
        Self::Skipped,
        Self::ExpectedUnavailability,
        Self::Pass,
    ];

    /// Its place in [`Self::BY_SEVERITY`].
    pub fn gravity(self) -> usize {
        Self::BY_SEVERITY.iter().take_while(|verdict| **verdict != self).count()
    }

    /// The process exit code; stable.
    pub const fn exit_code(self) -> u8 {
        self.shared().exit_code()
    }

    /// The same verdict in the type that all systems share.
    pub(crate) const fn shared(self) -> Shared {
        match self {
            Self::Pass => Shared::Pass,
            Self::Safety => Shared::SafetyViolation,
            Self::Liveness => Shared::LivenessViolation,
            Self::ExpectedUnavailability => Shared::ExpectedUnavailability,
            Self::Vacuous => Shared::Vacuous,
            Self::Nondeterministic => Shared::Nondeterministic,
            Self::Crash => Shared::Crash,
            Self::OverBudget => Shared::OverBudget,
            Self::Skipped => Shared::Skipped,
            Self::DataLoss => Shared::DataLoss,
        }
    }

    /// The verdict that a failed run gives to its hunt or sweep. A run that passes has missed what its scenario declares.
    pub(crate) const fn as_failure(self) -> Shared {
        if matches!(self, Self::Pass) { Shared::Vacuous } else { self.shared() }
    }

    /// Whether the system behaved as it should and the run shows it.
    pub const fn good(self) -> bool {
        matches!(self, Self::Pass | Self::ExpectedUnavailability)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shared().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_distinct_and_leave_one_and_two_alone() {
        let mut codes: Vec<u8> = Verdict::BY_SEVERITY.iter().map(|v| v.exit_code()).collect();
        codes.sort_unstable();
        codes.dedup();
        assert_eq!(codes, [0, 10, 11, 12, 13, 14, 15, 16, 17, 20]);
    }

    #[test]
    fn the_shared_rules_rank_the_verdicts_in_the_released_order() {
        for pair in Verdict::BY_SEVERITY.windows(2) {
            let [first, second] = [pair[0].shared(), pair[1].shared()];
            assert_eq!(crate::driver::Rules::CACHE.most_severe([second, first]), first);
        }
    }
}
