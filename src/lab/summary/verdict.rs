//! The verdicts of all systems, with their exit codes and their names.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::sim::failure::FailureKind;

/// The verdict of a run, or of many runs. The least severe comes first, as executables rank them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "docs/reference/verdicts.md describes them")]
pub enum Verdict {
    #[default]
    Pass,
    ExpectedUnavailability,
    Skipped,
    DataLoss,
    Vacuous,
    OverBudget,
    LivenessViolation,
    Crash,
    SafetyViolation,
    Nondeterministic,
    /// The scenario cannot be carried out.
    BadInput,
}

impl Verdict {
    /// The verdicts that a run can have, by exit code.
    pub const OF_RUNS: [Self; 10] = [
        Self::Pass,
        Self::SafetyViolation,
        Self::LivenessViolation,
        Self::ExpectedUnavailability,
        Self::Vacuous,
        Self::Nondeterministic,
        Self::Crash,
        Self::OverBudget,
        Self::Skipped,
        Self::DataLoss,
    ];

    /// Whether the system behaved as it should, and the run shows it.
    pub const fn is_good(self) -> bool {
        matches!(self, Self::Pass | Self::ExpectedUnavailability)
    }

    /// The verdict that a failed run gives to its hunt or sweep. A run that passes has missed what its scenario declares.
    pub const fn as_failure(self) -> Self {
        if matches!(self, Self::Pass) { Self::Vacuous } else { self }
    }

    /// The exit code of a command with this verdict.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::BadInput => 2,
            Self::SafetyViolation => 10,
            Self::LivenessViolation => 11,
            Self::ExpectedUnavailability => 12,
            Self::Vacuous => 13,
            Self::Nondeterministic => 14,
            Self::Crash => 15,
            Self::OverBudget => 16,
            Self::Skipped => 17,
            Self::DataLoss => 20,
        }
    }
}

impl From<FailureKind> for Verdict {
    fn from(kind: FailureKind) -> Self {
        match kind {
            FailureKind::Violation => Self::SafetyViolation,
            FailureKind::Crash => Self::Crash,
            FailureKind::Stuck => Self::LivenessViolation,
            FailureKind::Stopped | FailureKind::Undecided => Self::OverBudget,
            FailureKind::Mistake => Self::BadInput,
            FailureKind::Unchecked => Self::Vacuous,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pass => "pass",
            Self::ExpectedUnavailability => "expected unavailability",
            Self::Skipped => "skipped",
            Self::DataLoss => "data loss",
            Self::BadInput => "bad input",
            Self::SafetyViolation => "safety violation",
            Self::LivenessViolation => "liveness violation",
            Self::Vacuous => "vacuous",
            Self::Nondeterministic => "nondeterministic",
            Self::Crash => "crash",
            Self::OverBudget => "over budget",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::summary::Rules;

    #[test]
    fn exit_codes_are_distinct_and_leave_one_and_two_alone() {
        assert_eq!(Verdict::OF_RUNS.map(Verdict::exit_code), [0, 10, 11, 12, 13, 14, 15, 16, 17, 20]);
    }

    #[test]
    fn each_system_ranks_the_verdicts_as_the_manual_says() {
        for (rules, most_severe_first) in [
            (Rules::CACHE, [10, 15, 14, 16, 11, 13, 20, 17, 12, 0]),
            (Rules::PROGRAMS, [14, 10, 15, 11, 16, 13, 20, 17, 12, 0]),
        ] {
            let mut verdicts = Verdict::OF_RUNS;
            verdicts.sort_by_key(|verdict| std::cmp::Reverse(rules.rank(*verdict)));
            assert_eq!(verdicts.map(Verdict::exit_code), most_severe_first);
        }
    }
}
