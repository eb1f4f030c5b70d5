//! Compares the replay of a plan with the run that the plan was saved from.

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_lab::__private::driver::version;

use crate::Outcome;
use crate::scenario::Recorded;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Likeness {
    /// It has the same trace and the same result.
    Identical,
    /// It has taken another course to the same signature.
    SameFailure,
    /// It has taken another course, and neither run has failed.
    SamePass,
    /// It has another result.
    NotReproduced,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replay {
    pub likeness: Likeness,
    recorded_failure: Option<String>,
    /// The build that has saved the plan, if that is another one.
    other_build: Option<String>,
}

impl Replay {
    pub fn of(outcome: &Outcome, recorded: &Recorded) -> Self {
        let failure = outcome.signature().filter(|_| outcome.answer.failure.is_some());

        let likeness = match &failure {
            _ if failure != recorded.failure => Likeness::NotReproduced,
            _ if outcome.trace_hash() == recorded.trace => Likeness::Identical,
            Some(_) => Likeness::SameFailure,
            None => Likeness::SamePass,
        };
        let other_build = Some(recorded.stormglass.clone()).filter(|build| build != version());
        Self { likeness, recorded_failure: recorded.failure.clone(), other_build }
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.likeness, &self.recorded_failure) {
            (Likeness::Identical, _) => return f.write_str("replay: identical to the recorded run"),
            (Likeness::SameFailure, _) => f.write_str("replay: the same failure, with another trace")?,
            (Likeness::SamePass, _) => f.write_str("replay: no failure, as recorded, with another trace")?,
            (Likeness::NotReproduced, Some(signature)) => {
                write!(f, "replay: not reproduced; the recorded run failed as {signature}")?
            }
            (Likeness::NotReproduced, None) => {
                f.write_str("replay: not reproduced; the recorded run had no failure")?
            }
        }

        match &self.other_build {
            Some(build) => write!(f, "; the plan is of stormglass {build}"),
            None => Ok(()),
        }
    }
}
