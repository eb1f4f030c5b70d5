//! The released results of the oracles, whose violations are the released ones.

use serde::{Deserialize, Serialize};

use super::convert_all;
use super::violation::Violation;
use crate::cache::oracle::judge as own;
use crate::cache::oracle::{OracleReport, RunRecord, Verdict};

/// What one oracle found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Finding {
    /// Broken promises.
    pub violations: Vec<Violation>,
    /// How many facts were held against the promise; 0 means that the oracle was idle.
    pub checks: u64,
    /// What a reader should know besides.
    pub notes: Vec<String>,
}

impl Finding {
    /// Counts one check; keeps the violation if it failed.
    pub fn check(&mut self, violation: Option<Violation>) {
        self.checks += 1;
        self.violations.extend(violation);
    }
}

impl From<own::Finding> for Finding {
    fn from(own::Finding { violations, checks, notes }: own::Finding) -> Self {
        Self { violations: convert_all(violations), checks, notes }
    }
}

/// The judgement over one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judgement {
    /// The one word.
    pub verdict: Verdict,
    /// The violations, the most severe first. Of those with one cause, only the first is listed.
    pub violations: Vec<Violation>,
    /// How often each of them was found.
    #[serde(default)]
    pub counts: Vec<u64>,
    /// What ran, and how much it checked.
    pub oracles: Vec<OracleReport>,
    /// What a reader should know besides.
    pub notes: Vec<String>,
}

/// Holds the record against every promise.
pub fn judge(record: &RunRecord) -> Judgement {
    let own::Judgement { verdict, violations, counts, oracles, notes } = own::judge(record);
    Judgement { verdict, violations: convert_all(violations), counts, oracles, notes }
}

/// One property and the function that checks it.
pub struct Oracle {
    /// The property's number.
    pub id: &'static str,
    /// The property in a few words.
    pub promise: &'static str,
    /// Whether every run on a healthy core must give it something to check.
    pub must_check: bool,
    /// Whether it compares what one cache said at different times: each life of a cache is judged by itself then.
    pub of_one_cache: bool,
    /// The check.
    pub check: fn(&RunRecord) -> Finding,
}

/// A function pointer cannot capture its oracle, so each place in the list has a function of its own.
const fn oracle_at<const PLACE: usize>() -> Oracle {
    let own::Oracle { id, promise, must_check, of_one_cache, .. } = own::ORACLES[PLACE];
    Oracle { id, promise, must_check, of_one_cache, check: |record| (own::ORACLES[PLACE].check)(record).into() }
}

macro_rules! oracles_at {
    ($($place:literal)+) => {
        &[$(oracle_at::<$place>()),+]
    };
}

/// The oracles, in the order of reports.
pub const ORACLES: &[Oracle] = oracles_at!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24);

const _: () = assert!(ORACLES.len() == own::ORACLES.len(), "add the new oracle's place to `ORACLES` above");
