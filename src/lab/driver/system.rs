//! A system under test, as the driver sees it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::execution::Finished;
use super::folder::{FailureFiles, File};
use super::repeat::Difference;
use crate::base::Seed;
use crate::harness::search::child::Surroundings;
use crate::harness::search::probe::Feedback;
use crate::harness::search::shrink::Pass;
use crate::harness::sites::{Small, Survey, UsualFailure};
use crate::harness::variation::Branch;

/// The cache, a scenario of executables, or a Rust test. Each run has a process of its own.
///
/// A *plan* is a mapping with a `seed` and `steps`. The methods for plans are about the system's first scenario.
pub trait SystemUnderTest: Sync {
    /// The system's own result of a run.
    type Outcome: Send;
    /// What a hunt's log keeps of a run.
    type Record: Record;

    /// Runs a seed.
    fn run(&self, input: &Input, start: &Start) -> Run<Self::Outcome>;

    /// The order in which the first `storms` scenarios take turns in a hunt. A cheap one may come several times.
    fn turns(&self, storms: usize) -> Vec<usize> {
        (0..storms).collect()
    }

    /// The failures of its first scenario that a hunt tries before any other run.
    fn usual_failures(&self) -> Vec<UsualFailure> {
        Vec::new()
    }

    /// Whether a variation changes the runs of this scenario.
    fn can_vary(&self, _scenario: usize) -> bool {
        true
    }

    /// Whether this run shares a boot that has failed before. A hunt that may choose its seeds leaves such runs out.
    fn has_failed_boot(&self, _input: &Input) -> bool {
        false
    }

    /// Whether a run with a signature counts towards `--until-failures`. Its folder is kept in any case.
    fn is_failure(&self, _outcome: &Self::Outcome) -> bool {
        true
    }

    /// Turns the first of two runs that differ into a run that says so.
    fn nondeterministic(&self, first: Self::Outcome, difference: Difference) -> Run<Self::Outcome>;

    /// The record of a run.
    fn record(&self, finished: &Finished<Self::Outcome>) -> Self::Record;

    /// The files of a failed run's folder; none if the run has left no plan.
    ///
    /// # Errors
    /// If the plan cannot be written as text.
    fn failure_files(
        &self,
        input: &Input,
        outcome: &Self::Outcome,
        signature: &str,
    ) -> io::Result<Option<FailureFiles>>;

    /// Whether a run's plan repeats a file that not everybody may read. Its failure folder is then private too.
    fn has_private_plan(&self, _input: &Input) -> bool {
        false
    }

    /// Runs a plan file, and writes its HTML report to `timeline`. None if the file cannot be read.
    fn replay(&self, plan: &Path, timeline: &Path) -> Option<Run<Self::Outcome>>;

    /// As [`Self::replay`], for a caller that reads only the ending. It needs none of the further runs that explain a failure.
    fn confirm(&self, plan: &Path, timeline: &Path) -> Option<Ending> {
        Some(self.replay(plan, timeline)?.ending)
    }

    /// The files of a failure folder that describe a run of its plan `name`.
    fn describe(&self, outcome: &Self::Outcome, name: &str) -> Vec<File>;

    /// Runs a plan; none if the plan is invalid.
    fn run_plan(&self, plan: &Value) -> Option<Run<Self::Outcome>>;

    /// Whether shrinking may arrive at this plan. A plan without a step that undoes another may fail on correct code too.
    fn may_shrink_to(&self, _plan: &Value) -> bool {
        true
    }

    /// Writes a plan file. With the outcome of its run, the file also gets what that run has learned.
    ///
    /// # Errors
    /// As std's.
    fn save_plan(&self, plan: &Value, outcome: Option<&Self::Outcome>, path: &Path) -> io::Result<()>;

    /// A step of a plan as its user reads it, and when it came in this run.
    fn step(&self, plan: &Value, index: usize, outcome: &Self::Outcome) -> (String, Duration);

    /// Shrinks what the driver does not know: the system's configuration.
    fn passes(&self) -> &[Pass] {
        &[]
    }
}

/// A run in a hunt's log.
pub trait Record: Serialize + DeserializeOwned {
    /// Equal for the records of one run with one result. Merged hunts are sorted by it.
    type Key: Ord;

    /// Its key. `seed` is for a record of an older release, which names none.
    fn key(&self, seed: Seed) -> Self::Key;

    /// Whether it has a failure signature.
    fn has_failed(&self) -> bool;

    /// Whether it had a bug planted, to show that the hunt would notice one.
    fn is_canary(&self) -> bool {
        false
    }

    /// Whether it is a canary whose bug was noticed.
    fn is_caught(&self) -> bool {
        false
    }
}

/// What to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// The place of a scenario among the system's.
    pub scenario: usize,
    /// Its seed.
    pub seed: Seed,
    /// Changes the seed's storm. A run with a variation gives feedback, even if the variation is empty.
    pub variation: Option<Vec<Branch>>,
    /// A run in place of the seed's storm. It has no variation.
    pub small: Option<Small>,
    /// Whether to plant the canary's bug.
    pub is_canary: bool,
}

impl Input {
    /// A seed's own run.
    pub const fn new(scenario: usize, seed: Seed) -> Self {
        Self { scenario, seed, variation: None, small: None, is_canary: false }
    }

    /// The same seed, changed by what [`Self::variation_text`] has returned.
    ///
    /// # Errors
    /// If that is no such text.
    pub fn varied_by(self, text: &str) -> serde_json::Result<Self> {
        if text.trim_start().starts_with('{') {
            return Ok(Self { small: Some(crate::erased::from_json(text)?), ..self });
        }
        Ok(Self { variation: Some(crate::erased::from_json(text)?), ..self })
    }

    /// The branches of its variation.
    pub fn branches(&self) -> &[Branch] {
        self.variation.as_deref().unwrap_or_default()
    }

    /// Its variation or its small run as JSON; none if the seed alone gives the run.
    pub fn variation_text(&self) -> Option<String> {
        if let Some(small) = &self.small {
            return Some(serde_json::json!(small).to_string());
        }

        let branches = self.branches();
        (!branches.is_empty()).then(|| serde_json::json!(branches).to_string())
    }
}

/// How a run starts.
#[derive(Debug, Default, Clone)]
pub struct Start {
    /// Whether it starts from nothing, and shares no work with other runs.
    pub is_fresh: bool,
    /// Whether it gets another working directory and environment.
    pub is_elsewhere: bool,
    /// Where its trace goes.
    pub trace: Option<PathBuf>,
}

impl Start {
    /// The working directory and the variables of its process.
    pub fn surroundings(&self) -> Surroundings {
        if !self.is_elsewhere {
            return Surroundings::default();
        }

        let env = vec![("STORMGLASS_NOISE".into(), "x".repeat(997)), ("TZ".into(), "Pacific/Chatham".into())];
        Surroundings { dir: Some("/".into()), env, memory: None }
    }
}

/// What came of a run.
#[derive(Debug)]
pub struct Run<Outcome> {
    /// What it means for a hunt.
    pub ending: Ending,
    /// None if it has left no trace.
    pub fingerprint: Option<Fingerprint>,
    /// For the corpus.
    pub feedback: Option<Feedback>,
    /// Of a calm run or a try.
    pub survey: Option<Survey>,
    /// The system's own result.
    pub outcome: Outcome,
}

/// How a run has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// As it should.
    Passed,
    /// With a failure.
    Failed {
        /// The name of its folder.
        signature: String,
        /// What shrinking must keep: the signature, and maybe more.
        cause: String,
    },
    /// It could not be carried out, for this reason. It shows nothing about the system, and ends the hunt.
    Void(String),
}

impl Ending {
    /// A failure whose cause is its signature.
    pub fn failed(signature: String) -> Self {
        Self::Failed { cause: signature.clone(), signature }
    }

    /// The signature of its failure.
    pub fn signature(&self) -> Option<&str> {
        match self {
            Self::Failed { signature, .. } => Some(signature),
            Self::Passed | Self::Void(_) => None,
        }
    }
}

/// What two runs of one seed must agree on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fingerprint {
    /// The hash of the trace.
    pub trace_hash: String,
    /// The rest of the result, by field.
    pub result: Value,
}
