//! What a hunt's log keeps of one run of the cache.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::signature::signature;
use crate::base::Seed;
use crate::oracle::Verdict;
use crate::outcome::Outcome;

/// What is kept of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The scenario, as the command that shows the run again names it.
    pub scenario: String,
    /// Its seed.
    pub seed: Seed,
    /// Whether a bug was planted to see whether the hunt bites.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub canary: bool,
    /// How it ended.
    #[serde(with = "crate::oracle::verdict")]
    pub verdict: Verdict,
    /// What its failure is called; none if it ended as declared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// By kind of fault: how many were injected, and how many of them acted.
    pub faults: BTreeMap<String, (u64, u64)>,
    /// Points that the code has passed, and how often.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reached: BTreeMap<String, u64>,
}

impl Record {
    /// Whether it is a canary whose bug was noticed. A run that crashed or was killed has not shown that an oracle fires.
    pub(crate) fn is_caught(&self) -> bool {
        self.canary && self.failure.is_some() && self.verdict == Verdict::SafetyViolation
    }

    /// Of a run.
    pub(crate) fn of(scenario: &str, outcome: &Outcome, canary: bool) -> Self {
        let mut faults: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for effect in outcome.faults.iter().filter(|effect| effect.skipped.is_none()) {
            let (injected, acted) = faults.entry(effect.kind.clone()).or_default();
            *injected += 1;
            *acted += u64::from(effect.effects > 0);
        }
        Self {
            scenario: scenario.to_owned(),
            seed: outcome.seed,
            canary,
            verdict: outcome.verdict,
            failure: signature(outcome),
            faults,
            reached: outcome.reached.clone(),
        }
    }
}
