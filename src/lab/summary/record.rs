//! What a summary needs to know of one run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{ACCEPTED_LOSS, Lead, Verdict};
use crate::base::Seed;
use crate::driver::{self, Input, OnExt4, Small};
use crate::harness::search::guide::Novelty;
use crate::harness::variation::Branch;
use crate::sim::covered::Covered;
use crate::sim::gaps::Gaps;
use crate::sim::tally::StormTally;

/// One run. The logs of executables and of Rust tests have this type, and the cache converts its own.
#[expect(missing_docs, reason = "the names say it")]
#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    /// Logs of older releases have none.
    #[serde(default)]
    pub seed: Option<Seed>,
    /// If there is one, the seed alone does not reproduce the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variation: Vec<Branch>,
    /// The same holds for a calm run and a try.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small: Option<Small>,
    pub verdict: Verdict,
    pub signature: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lead: Option<Lead>,
    /// Whether only a server has failed that the user depends on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_dependency: bool,
    /// Whether its failure also shows without its faults. It is then vacuous, and has no signature.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_excused: bool,
    pub storms: StormTally,
    /// By kind: how many faults were injected, and how many have acted. Storms of hosts and pods count theirs in `covered`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub injected: BTreeMap<String, (u64, u64)>,
    /// The kinds of fault that the user has named for its storm.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub named: BTreeSet<String>,
    pub counts: BTreeMap<String, u64>,
    /// Whether each marker was reached.
    pub markers: BTreeMap<String, bool>,
    pub warnings: BTreeSet<String>,
    /// How often each known bug came.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known: BTreeMap<String, u64>,
    /// Its plan file, if that did not fail the same way again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrepeatable: Option<String>,
    /// With a corpus: the behaviours that no run before it had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Novelty>,
    #[serde(default, skip_serializing_if = "Gaps::is_empty")]
    pub gaps: Gaps,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_ext4: Option<OnExt4>,
    #[serde(default)]
    pub covered: Covered,
    /// A canary is no run of the scenario, and nothing else of it counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<Canary>,
    /// By the kind of fault: the longest stall of a client, in milliseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub stalls: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_clock_step: Option<NeedsClockStep>,
    /// Whether the hunt has left the seed out. Nothing else of it counts then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_skipped: bool,
}

impl Record {
    pub(super) fn seed_and_variation(&self) -> (Seed, String) {
        let plain = Input::new(0, self.seed.unwrap_or_default());
        let input = Input { variation: Some(self.variation.clone()), small: self.small.clone(), ..plain };
        (input.seed, input.variation_text().unwrap_or_default())
    }
}

impl driver::Record for Record {
    type Key = (Seed, String, Verdict, Option<String>, Option<Canary>);

    fn key(&self, seed: Seed) -> Self::Key {
        (
            self.seed.unwrap_or(seed),
            json!([self.variation, self.small]).to_string(),
            self.verdict,
            self.signature.clone(),
            self.canary,
        )
    }

    fn has_failed(&self) -> bool {
        self.signature.as_ref().is_some_and(|signature| signature != ACCEPTED_LOSS) && !self.is_of_dependency
    }

    fn is_canary(&self) -> bool {
        self.canary.is_some()
    }

    fn is_caught(&self) -> bool {
        self.canary == Some(Canary::Noticed)
    }
}

/// What came of a canary: a run with a planted bug, or one in which the servers lose all their data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Canary {
    /// It never came to the loss, or it has no result.
    #[serde(rename = "none")]
    Inconclusive,
    /// No check has failed.
    Missed,
    /// A check has failed.
    Noticed,
}

impl Canary {
    /// Of a run in which the servers have lost all their data.
    pub const fn of(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Pass | Verdict::Vacuous => Self::Missed,
            Verdict::SafetyViolation | Verdict::LivenessViolation | Verdict::DataLoss => Self::Noticed,
            // A server that cannot start without its data says nothing about the checks.
            _ => Self::Inconclusive,
        }
    }
}

/// Whether a failure goes away without the steps of clocks that stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NeedsClockStep(pub bool);

impl fmt::Display for NeedsClockStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0 {
            "it fails this way only with the clock change (`clock_step`)"
        } else {
            "it also fails without the clock change (`clock_step`)"
        })
    }
}
