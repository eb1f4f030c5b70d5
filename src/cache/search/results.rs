//! The results of a hunt, or of several merged, added up.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::Seed;
use crate::cache::oracle::Verdict;
use crate::cache::outcome::Outcome;
use crate::cache::outcome::campaign::{Campaign, Record};
use crate::cache::outcome::totals::{SMALL_RUNS, Sum, Totals};
use crate::cache::scenario::ExpectedVerdict;
use crate::driver::{self, SiteCoverage, Small};
use crate::harness::report::hunt::Learning;
use crate::harness::search::guide::Novelty;
use crate::harness::variation::Branch;

/// A verdict that `by_budget` accepts, and that the user does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailOn {
    /// Faults destroyed every copy of some data.
    DataLoss,
}

impl FailOn {
    /// The outcome, as a failure if it has the verdict.
    pub fn apply(fail_on: Option<Self>, outcome: Outcome) -> Outcome {
        let refused = fail_on == Some(Self::DataLoss)
            && outcome.verdict == Verdict::DataLoss
            && outcome.expected == ExpectedVerdict::ByBudget;
        if refused { Outcome { expected: ExpectedVerdict::Pass, ..outcome } } else { outcome }
    }
}

/// One run, in the log and in JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct Logged {
    #[serde(flatten)]
    pub record: Record,
    /// Logs of older releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) coverage: Option<Sum>,
    /// If there is one, the seed alone does not reproduce the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variation: Vec<Branch>,
    /// The same holds for a small run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) small: Option<Small>,
    /// With a corpus: the behaviours that no run before it had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Novelty>,
}

impl driver::Record for Logged {
    type Key = (String, Seed, bool, String, Verdict, Option<String>);

    fn key(&self, _: Seed) -> Self::Key {
        let Record { scenario, seed, canary, verdict, failure, .. } = &self.record;
        (
            scenario.clone(),
            *seed,
            *canary,
            serde_json::json!([self.variation, self.small]).to_string(),
            *verdict,
            failure.clone(),
        )
    }

    fn has_failed(&self) -> bool {
        self.record.failure.is_some()
    }

    fn is_canary(&self) -> bool {
        self.record.canary
    }

    fn is_caught(&self) -> bool {
        self.record.is_caught()
    }
}

#[derive(Default)]
pub struct Results {
    pub campaign: Campaign,
    pub(crate) totals: Totals,
    pub learning: Learning,
    /// What the enumeration has covered.
    pub(crate) sites: Option<SiteCoverage>,
}

impl Results {
    /// Counts a run that ended at this time of its hunt.
    pub fn add(&mut self, run: &Logged, at: Duration) {
        self.learning.runs.extend(run.new.clone().map(|new| (at, new)));
        self.campaign.add(&run.record);
        if let Some(coverage) = run.coverage.as_ref().filter(|_| !run.record.canary) {
            // A storm's minimum coverage is for its whole runs.
            self.totals.add(if run.small.is_some() { SMALL_RUNS } else { &run.record.scenario }, coverage);
            self.totals.pairs.add(&run.record);
        }
    }

    /// The exit code of a hunt with these results.
    pub fn exit_code(&self) -> u8 {
        match self.campaign.exit_code() {
            0 if !self.totals.shortfalls().is_empty() => Verdict::Vacuous.exit_code(),
            0 if self.totals.refused_losses > 0 => Verdict::DataLoss.exit_code(),
            code => code,
        }
    }
}
