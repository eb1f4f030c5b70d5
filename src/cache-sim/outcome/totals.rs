//! Adds up what the runs of a hunt or a sweep checked, skipped and lost, per scenario and per oracle.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_planted::points::{Part, Point};

use super::record::Record;
use crate::base::Seed;
use crate::oracle::coverage::{Fraction, LossKind, Reason, Skipped};
use crate::oracle::{Coverage, Verdict};
use crate::outcome::{LEADER_CHANGES, Outcome, STATUS_COMPARED};
use crate::scenario::MinimumCoverage;

/// Percent. Up to 4 % of storms lose their quorum for good, and a sample of 100 varies around that.
const STATUS_MINIMUM: u8 = 85;
/// Fewer runs of a storm are too small a sample to hold against its minimum.
const SAMPLE: u64 = 100;

/// The row of the small runs of all scenarios.
pub(crate) const SMALL_RUNS: &str = "small runs";

/// The counts of one oracle.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    /// The violated ones included.
    pub checked: u64,
    pub violated: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: Skipped,
}

/// The sum over some runs. A hunt's log has one for each run.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sum {
    /// Runs in which the durability of a file was checked, of all runs.
    pub runs: Fraction,
    pub files: Fraction,
    pub operations: Fraction,
    pub restores: Fraction,
    pub within_tolerance: Fraction,
    /// Runs in which the leader changed before the heal, of those with several masters.
    pub failovers: Fraction,
    pub leader_changes: u64,
    /// Storms in which every status field was compared, of those that ended with a dataset.
    pub status: Fraction,
    pub oracles: BTreeMap<String, Facts>,
    /// Runs in which a fact was skipped, by reason.
    pub runs_skipping: Skipped,
    /// By the kind of fault or command that caused them.
    pub losses: BTreeMap<String, BTreeMap<LossKind, u64>>,
    pub minimum: MinimumCoverage,
}

fn add_counts<K: Ord + Copy>(to: &mut BTreeMap<K, u64>, from: &BTreeMap<K, u64>) {
    from.iter().for_each(|(key, count)| *to.entry(*key).or_default() += count);
}

impl Sum {
    pub fn of(outcome: &Outcome, minimum: MinimumCoverage) -> Self {
        let Coverage { skipped, files, operations, within_tolerance, restored, losses, restore: _ } = &outcome.coverage;
        let mut sum = Self { files: *files, operations: *operations, minimum, ..Self::default() };
        sum.runs.count(files.part > 0);
        sum.restores.count(*restored);
        if let Some(&changes) = outcome.counters.get(LEADER_CHANGES) {
            sum.failovers.count(changes > 0);
            sum.leader_changes = changes;
        }
        if let Some(&compared) = outcome.counters.get(STATUS_COMPARED) {
            sum.status.count(compared > 0);
        }
        sum.within_tolerance.count(*within_tolerance);
        for oracle in &outcome.oracles {
            let skipped = skipped.get(&oracle.id).cloned().unwrap_or_default();
            sum.runs_skipping.extend(skipped.keys().map(|reason| (*reason, 1)));
            sum.oracles
                .insert(oracle.id.clone(), Facts { checked: oracle.checks, violated: oracle.violations, skipped });
        }
        for loss in losses {
            let words = if loss.fault.starts_with("kubectl ") { 2 } else { 1 };
            let kind: Vec<&str> = loss.fault.split(' ').take(words).collect();
            *sum.losses.entry(kind.join(" ")).or_default().entry(loss.kind).or_default() += 1;
        }
        sum
    }

    fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.files += other.files;
        self.operations += other.operations;
        self.within_tolerance += other.within_tolerance;
        self.restores += other.restores;
        self.failovers += other.failovers;
        self.leader_changes += other.leader_changes;
        self.status += other.status;
        self.minimum = other.minimum;
        add_counts(&mut self.runs_skipping, &other.runs_skipping);
        for (id, facts) in &other.oracles {
            let own = self.oracles.entry(id.clone()).or_default();
            own.checked += facts.checked;
            own.violated += facts.violated;
            add_counts(&mut own.skipped, &facts.skipped);
        }
        other.losses.iter().for_each(|(fault, lost)| add_counts(self.losses.entry(fault.clone()).or_default(), lost));
    }

    /// The facts skipped for one reason.
    pub fn skipped(&self, reason: Reason) -> u64 {
        self.oracles.values().filter_map(|facts| facts.skipped.get(&reason)).sum()
    }
}

/// The sums by scenario, and what only the cache's reports say of a hunt.
#[derive(Debug, Default)]
pub struct Totals {
    pub scenarios: BTreeMap<String, Sum>,
    pub pairs: super::pairs::Pairs,
    pub verdicts: BTreeMap<Verdict, u64>,
    /// By signature: the scenario and the seed of the first run that failed so.
    pub first_failures: BTreeMap<String, (String, Seed)>,
    /// By coverage marker: the runs that reached it, and how often they did.
    pub reached: BTreeMap<String, (u64, u64)>,
}

impl Totals {
    /// Of single runs, which have no minimum to reach.
    pub fn of(outcomes: &[Outcome]) -> Self {
        let mut totals = Self::default();
        outcomes.iter().for_each(|outcome| totals.add(&outcome.path, &Sum::of(outcome, MinimumCoverage::default())));
        totals
    }

    pub fn add(&mut self, scenario: &str, run: &Sum) {
        self.scenarios.entry(scenario.to_owned()).or_default().add(run);
    }

    /// Counts a run of a hunt that is no canary.
    pub(crate) fn add_record(&mut self, record: &Record) {
        *self.verdicts.entry(record.verdict).or_default() += 1;

        for (marker, times) in &record.reached {
            let (runs, all_times) = self.reached.entry(marker.clone()).or_default();
            *runs += 1;
            *all_times += times;
        }
        if let Some(signature) = &record.failure {
            self.first_failures.entry(signature.clone()).or_insert_with(|| (record.scenario.clone(), record.seed));
        }
    }

    /// The coverage markers that no run has reached, of the parts that ran.
    pub(crate) fn missed_markers(&self) -> Vec<&'static str> {
        let is_reached = |point: &&Point| self.reached.contains_key(point.said());
        let parts: BTreeSet<Part> = Point::ALL.iter().filter(is_reached).map(|point| point.part()).collect();

        let missed = Point::ALL.iter().filter(|point| parts.contains(&point.part()) && !is_reached(point));
        missed.map(|point| point.said()).collect()
    }

    pub(crate) fn overall(&self) -> Sum {
        let mut all = Sum::default();
        self.scenarios.values().for_each(|sum| all.add(sum));
        all
    }

    /// Why the hunt is vacuous, if it is.
    pub(crate) fn shortfalls(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (scenario, sum) in self.scenarios.iter().filter(|(_, sum)| sum.runs.of >= SAMPLE) {
            let status = if sum.status.of < SAMPLE { 0 } else { sum.minimum.runs.min(STATUS_MINIMUM) };
            let figures = [
                (sum.runs, sum.minimum.runs, "runs checked durability"),
                (sum.files, sum.minimum.files, "files were checked"),
                (sum.operations, sum.minimum.operations, "operations were replayed"),
                (sum.status, status, "runs with a dataset compared every status field"),
                (sum.restores, sum.minimum.restores, "runs restored metadata"),
            ];
            for (Fraction { part, of }, minimum, what) in
                figures.into_iter().filter(|(got, minimum, _)| !got.reaches(*minimum))
            {
                found.push(format!("{scenario}: {part} of {of} {what}, below its minimum of {minimum} %"));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::tests::sample;

    #[test]
    fn a_hundred_runs_below_the_minimum_are_vacuous() {
        let minimum = MinimumCoverage { runs: 95, ..MinimumCoverage::default() };
        for (checked, runs, vacuous) in [(0, 99, false), (94, 100, true), (95, 100, false)] {
            let mut totals = Totals::default();
            for run in 0..runs {
                let mut outcome = sample();
                outcome.coverage.files.count(run < checked);
                totals.add("storm", &Sum::of(&outcome, minimum));
            }
            assert_eq!(totals.shortfalls().len(), usize::from(vacuous), "{checked} of {runs}");
            assert_eq!(totals.overall().oracles["S1"].checked, 1200 * runs);
        }
    }
}
