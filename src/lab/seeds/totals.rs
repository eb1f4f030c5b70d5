//! The runs of a test, added up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::Seed;
use crate::driver;
use crate::harness::report::hunt::{Learning, Report, Section};
use crate::harness::search::guide::Novelty;
use crate::sim::covered::Covered;
use crate::sim::gaps::Gaps;
use crate::sim::tally::StormTally;

/// One run in the log.
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub seed: u64,
    /// As JSON; empty without a corpus.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub variation: String,
    pub failure: Option<String>,
    pub acted: BTreeMap<String, (u64, u64)>,
    #[serde(default)]
    pub storms: StormTally,
    pub reached: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub warnings: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Novelty>,
    #[serde(default, skip_serializing_if = "Gaps::is_empty")]
    pub gaps: Gaps,
    #[serde(default)]
    pub covered: Covered,
}

impl driver::Record for Record {
    type Key = (u64, String, Option<String>);

    fn key(&self, _: Seed) -> Self::Key {
        (self.seed, self.variation.clone(), self.failure.clone())
    }

    fn has_failed(&self) -> bool {
        self.failure.is_some()
    }
}

#[derive(Default)]
pub(super) struct Totals {
    pub runs: u64,
    acted: BTreeMap<String, (u64, u64)>,
    pub storms: StormTally,
    /// By marker: the runs that reached it.
    pub reached: BTreeMap<String, u64>,
    pub warnings: BTreeSet<String>,
    /// By signature: how many runs, and the lowest seed with its variation.
    pub failures: BTreeMap<String, (u64, (u64, String))>,
    pub learning: Learning,
    pub sites: Option<crate::driver::SiteCoverage>,
    pub gaps: Gaps,
    covered: Covered,
}

impl Totals {
    /// Counts a run that ended at this time of the hunt.
    pub fn add(&mut self, record: &Record, at: Duration) {
        self.runs += 1;
        self.storms += record.storms;
        self.gaps.extend(&record.gaps);
        self.covered.add(&record.covered);
        for (kind, (injected, effects)) in &record.acted {
            let sum = self.acted.entry(kind.clone()).or_default();
            *sum = (sum.0 + injected, sum.1 + effects);
        }
        record.reached.keys().for_each(|name| *self.reached.entry(name.clone()).or_default() += 1);
        self.warnings.extend(record.warnings.iter().cloned());
        self.learning.runs.extend(record.new.clone().map(|new| (at, new)));
        if let Some(signature) = &record.failure {
            let run = (record.seed, record.variation.clone());
            let (count, lowest) = self.failures.entry(signature.clone()).or_insert((0, run.clone()));
            (*count, *lowest) = (*count + 1, run.min(lowest.clone()));
        }
    }

    /// The HTML report of a test's hunt, in a program with these markers.
    pub fn report(&self, test: &str, markers: &BTreeSet<&str>, problem: Option<String>) -> Report<'_> {
        let failures: Vec<_> = self.failures.iter().map(|(signature, (runs, _))| (signature.as_str(), *runs)).collect();
        let acted = self
            .acted
            .iter()
            .map(|(kind, (injected, acted))| vec![kind.clone(), injected.to_string(), acted.to_string()]);
        let missed =
            markers.iter().filter(|name| !self.reached.contains_key(**name)).map(|name| vec![(*name).to_owned()]);
        let reached = self.reached.iter().map(|(name, runs)| vec![name.clone(), runs.to_string()]);
        Report {
            headline: format!(
                "{test}: {} runs, {} failed",
                self.runs,
                failures.iter().map(|(_, runs)| runs).sum::<u64>()
            ),
            problems: problem.into_iter().collect(),
            failures,
            learning: &self.learning,
            sections: vec![
                Section::new("The test's own faults", &["FAULT", "INJECTED", "EFFECTS"], acted),
                Section::new("Evidence", &["ALL RUNS"], self.covered.lines().into_iter().map(|line| vec![line])),
                Section::new("Markers never reached", &["MARKER"], missed),
                Section::new("Markers reached", &["MARKER", "RUNS"], reached),
            ],
        }
    }

    /// Why the runs prove nothing, if so.
    pub fn vacuous(&self, must_reach: &[&str]) -> Option<String> {
        let idle = self.acted.iter().find(|(_, (_, effects))| *effects == 0);
        let idle = idle.map(|(kind, (injected, _))| {
            format!(
                "`{kind}` was injected {injected} times and never had an effect; inject it while the target is in use"
            )
        });
        let missed = must_reach.iter().find(|name| !self.reached.contains_key(**name));
        let missed = missed.map(|name| format!("none of {} seeds reached the marker \"{name}\"", self.runs));
        (self.runs == 0)
            .then(|| "no seed ran; give this shard or this hunt more seeds or time".into())
            .or(idle)
            .or(missed)
            .or_else(|| self.covered.missing().into_iter().next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_without_an_effect_or_a_marker_are_vacuous() {
        let totals = |effects| Totals {
            runs: 9,
            acted: [("kill".into(), (3, 3)), ("partition".into(), (7, effects))].into(),
            reached: [("seen".into(), 1)].into(),
            ..Totals::default()
        };
        assert_eq!(totals(1).vacuous(&["seen"]), None);
        assert!(
            totals(0).vacuous(&[]).unwrap().starts_with("`partition` was injected 7 times and never had an effect")
        );
        assert_eq!(totals(1).vacuous(&["rare"]).unwrap(), "none of 9 seeds reached the marker \"rare\"");
        assert!(Totals::default().vacuous(&[]).is_some());
    }
}
