//! The results of a hunt, or of several merged, added up.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::Seed;
use crate::driver::{self, Canary, Duties, Lead, Rules, RunRecord, Small, Summary};
use crate::harness::search::guide::Novelty;
use crate::harness::variation::Branch;
use crate::oracle::Verdict;
use crate::outcome::Outcome;
use crate::outcome::record::Record;
use crate::outcome::totals::{SMALL_RUNS, Sum, Totals};
use crate::scenario::ExpectedVerdict;

/// A verdict that `by_budget` accepts, and that the user does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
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
    pub coverage: Option<Sum>,
    /// If there is one, the seed alone does not reproduce the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variation: Vec<Branch>,
    /// The same holds for a small run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small: Option<Small>,
    /// Of a failed run, for the summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lead: Option<Lead>,
    /// The kinds of fault that the user has named for its storm.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<String>,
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

/// The shared summary, and what only the cache's tables need.
pub struct Results {
    pub summary: Summary,
    pub totals: Totals,
}

impl Default for Results {
    fn default() -> Self {
        Self { summary: Summary::new(Rules::CACHE), totals: Totals::default() }
    }
}

impl Results {
    /// Counts a run that ended at this time of its hunt.
    pub fn add(&mut self, run: &Logged, at: Duration) {
        let record = &run.record;
        let shared = RunRecord {
            verdict: record.verdict.as_failure(),
            signature: record.failure.clone(),
            lead: run.lead.clone(),
            injected: record.faults.clone(),
            named: run.named.iter().cloned().collect(),
            new: run.new.clone(),
            canary: record.canary.then_some(if record.is_caught() { Canary::Noticed } else { Canary::Missed }),
            ..RunRecord::default()
        };
        self.summary.add(&shared, at);
        if record.canary {
            return;
        }

        self.totals.add_record(record);
        if let Some(coverage) = &run.coverage {
            // A storm's minimum coverage is for its whole runs.
            self.totals.add(if run.small.is_some() { SMALL_RUNS } else { &record.scenario }, coverage);
            self.totals.pairs.add(record);
        }
    }

    /// Call it after the last run. `has_sites` says whether the runs are a whole enumeration.
    pub fn judge(&mut self, has_sites: bool) {
        self.summary.judge(Duties { has_sites, ..Duties::default() });

        if self.summary.failed() == 0 {
            for why in self.totals.shortfalls() {
                self.summary.add_shortfall(why);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::Replays;
    use crate::report::ci::{self, Case};
    use crate::report::{Paint, hunt};
    use crate::search::canary;
    use stormglass_planted::points::Point;

    fn record(verdict: Verdict, failure: Option<&str>, acted: u64) -> Record {
        let faults = [("kill".to_owned(), (10, acted))].into();
        let failure = failure.map(ToOwned::to_owned);
        let reached = [(Point::TailTorn.said().to_owned(), 2)].into();
        Record { scenario: "storm".into(), seed: Seed(7), canary: false, verdict, failure, faults, reached }
    }

    fn pass() -> Record {
        record(Verdict::Pass, None, 3)
    }

    fn canary(verdict: Verdict, failure: Option<&str>) -> Record {
        Record { canary: true, ..record(verdict, failure, 1) }
    }

    /// The records pass through the log's format.
    fn judged(records: &[Record]) -> Results {
        let mut results = Results::default();
        for record in records {
            results.add(&serde_json::from_value(serde_json::json!(record)).unwrap(), Duration::ZERO);
        }
        results.judge(false);
        results
    }

    fn markdown(results: &Results) -> String {
        ci::markdown_with(&results.summary, &results.totals, &Replays::new("sg", "failures"))
    }

    /// Checks that the reports for CI agree with the exit code.
    fn exit_code(records: &[Record]) -> u8 {
        let results = judged(records);
        let code = results.summary.verdict().exit_code();

        let cases = Case::of_hunt(&results.summary, &results.totals, &Replays::new("sg", "failures"));
        assert_eq!(cases.iter().any(|case| case.failure.is_some()), code != 0, "{cases:?}");
        assert_eq!(markdown(&results).contains("no failure"), code == 0);
        code
    }

    #[test]
    fn the_most_severe_failure_gives_the_exit_code() {
        let late = || record(Verdict::LivenessViolation, Some("late"), 0);
        let lost = || record(Verdict::SafetyViolation, Some("lost"), 0);
        let undeclared = || record(Verdict::Pass, Some("pass"), 3);

        for (records, code) in [
            (vec![undeclared()], 13),
            (vec![undeclared(), lost()], 10),
            (vec![], 13),
            (vec![pass(), pass()], 0),
            (vec![pass(), late()], 11),
            (vec![lost(), late(), late()], 10),
        ] {
            assert_eq!(exit_code(&records), code);
        }
    }

    #[test]
    fn a_fault_that_never_acts_is_a_finding_once_it_had_its_chances() {
        let idle = |runs| vec![record(Verdict::Pass, None, 0); runs];

        assert_eq!(exit_code(&idle(49)), 0);
        assert_eq!(exit_code(&idle(50)), 13);
        assert_eq!(exit_code(&[idle(50), vec![pass()]].concat()), 0);
    }

    #[test]
    fn markers_are_missed_only_in_the_parts_that_ran() {
        let totals = judged(&[pass(), pass()]).totals;
        assert_eq!(totals.reached[Point::TailTorn.said()], (2, 4));

        let missed = totals.missed_markers();
        assert!(missed.contains(&Point::SegmentBegun.said()) && !missed.contains(&Point::TailTorn.said()));
        assert!(!missed.contains(&Point::DetachForced.said()), "there was no Kubernetes");
    }

    #[test]
    fn a_canary_counts_for_itself_and_must_be_caught() {
        let mut records = vec![canary(Verdict::SafetyViolation, None); canary::MOST as usize];
        records.push(pass());
        assert_eq!((judged(&records).summary.runs, exit_code(&records)), (1, 13));

        records.push(canary(Verdict::Crash, Some("crashed")));
        assert_eq!(exit_code(&records), 13, "no oracle has fired");

        records.push(canary(Verdict::SafetyViolation, Some("lost")));
        assert_eq!(exit_code(&records), 0);
    }

    #[test]
    fn a_hunt_counts_its_storms_and_not_its_signatures() {
        let lost = vec![record(Verdict::SafetyViolation, Some("lost"), 1); 3];
        let text = markdown(&judged(&[lost, vec![pass(); 147]].concat()));

        assert!(text.starts_with("### stormglass: 3 failed\n"), "{text}");
        assert!(text.contains("<tr><td>hunt</td><td>150</td><td>3</td></tr>"), "{text}");
    }

    #[test]
    fn a_hunt_without_faults_says_so() {
        let calm = Record { faults: [].into(), ..pass() };

        for (record, end) in [(calm, "no fault was injected"), (pass(), "no failure")] {
            let Results { summary, totals } = judged(&[record]);
            assert!(hunt::headline(&summary, &totals, Duration::ZERO, Paint::PLAIN).ends_with(end));
        }
    }
}
