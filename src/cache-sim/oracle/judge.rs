//! All oracles over one record, and the one word that follows.
//!
//! An oracle that found nothing to check says so in the report; for those that every run must feed, that makes the run
//! vacuous. Nothing here decides what is right: see the oracle's own file.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::coverage::{Coverage, LossKind};
use super::evidence::{Evidence, ImportKind, Run};
use super::record::{Core, RunRecord};
use super::registry::{Context, REGISTRY};
use super::tally::Tally;
use super::verdict::Verdict;
use super::violation::Violation;
use super::{incarnations, liveness};
use crate::base::SimTime;
use crate::driver::Rules;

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

pub use super::registry::ORACLES;

/// One line of the report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OracleReport {
    /// The property's number, such as `S1`.
    pub id: String,
    /// The property in a few words.
    pub promise: String,
    /// Facts checked; 0 is reported as vacuous.
    pub checks: u64,
    /// Violations found.
    pub violations: u64,
}

/// The judgement over one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Judgement {
    /// The one word.
    #[serde(with = "crate::oracle::verdict")]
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
    assess(Run::new(record, &Evidence::of(record))).0
}

/// Checks every invariant, and tells how much was checked.
pub(crate) fn assess(run: Run<'_>) -> (Judgement, Coverage) {
    assess_reviewed(run, &mut |_, _| {})
}

/// Gets the ID and all violations of each oracle, before those with one cause are merged. It may add and remove some.
pub(crate) type Review<'a> = &'a mut dyn FnMut(&str, &mut Vec<Violation>);

pub(crate) fn assess_reviewed(run: Run<'_>, review: Review<'_>) -> (Judgement, Coverage) {
    let record = run.record;
    let mut coverage = Coverage::default();
    let mut judgement =
        Judgement { verdict: Verdict::Pass, violations: vec![], counts: vec![], oracles: vec![], notes: vec![] };
    judgement.violations.extend(record.crashes.iter().map(|message| Violation::Crashed { message: message.clone() }));
    review("", &mut judgement.violations);
    judgement
        .violations
        .extend(record.over_budget.iter().map(|what| Violation::BudgetExhausted { what: what.clone() }));
    let incarnations = incarnations::split(run);
    let mut idle = Vec::new();
    let began = |at: &SimTime| format!("at {at:.3} s the cluster re-bootstrapped: empty, or from a backup or snapshot");
    judgement.notes.extend(record.lives.iter().map(began));
    for entry in REGISTRY {
        let oracle = &entry.oracle;
        let mut tally = entry.tally(&Context { run, incarnations: &incarnations, found: &judgement.violations });
        run.evidence.skipped.iter().filter(|(id, _)| *id == oracle.id).for_each(|(_, reason)| tally.skip(*reason));
        if let (None, true, Err(reason)) = (&record.final_tree, entry.needs_scan, liveness::recovery_start(record)) {
            tally.skip(reason);
        }
        review(oracle.id, &mut tally.finding.violations);
        let Tally { finding, skipped, losses, files, operations } = tally;
        coverage.skipped.extend((!skipped.is_empty()).then(|| (oracle.id.to_owned(), skipped)));
        coverage.losses.extend(losses);
        coverage.files += files;
        coverage.operations += operations;
        judgement.oracles.push(OracleReport {
            id: oracle.id.into(),
            promise: oracle.promise.into(),
            checks: finding.checks,
            violations: finding.violations.len() as u64,
        });
        if finding.checks == 0 && oracle.must_check && !coverage.skipped.contains_key(oracle.id) {
            idle.push(format!("{} ({})", oracle.id, oracle.promise));
        }
        judgement.violations.extend(finding.violations);
        judgement.notes.extend(finding.notes.into_iter().map(|note| format!("{}: {note}", oracle.id)));
    }
    // Whatever else was found tells more: often it is why.
    if !idle.is_empty() && judgement.violations.is_empty() {
        let asked = if record.history.is_empty() { ": no client sent a request" } else { "" };
        let what = format!("{} had nothing to check{asked}", idle.join(" and "));
        // A drawn storm can keep every client away. A hunt counts such runs against the storm's minimum coverage.
        if record.by_budget && (record.taken_down || record.core != Core::Kept) {
            judgement.notes.push(what);
        } else {
            judgement.violations.push(Violation::NothingChecked { what });
        }
    }
    coverage.within_tolerance =
        record.core == Core::Kept && coverage.losses.iter().all(|loss| loss.kind != LossKind::Metadata);
    coverage.restored = run.imports().any(|import| matches!(import.kind, ImportKind::Restore { .. }));
    coverage.restore.clone_from(&run.evidence.restore);
    coverage.losses.sort_by_key(|loss| (loss.kind, loss.at));
    judgement.verdict = verdict(record, &judgement.violations, !coverage.losses.is_empty());
    judgement.violations.sort_by_key(|found| Reverse(Rules::CACHE.rank(verdict_of(record, found))));
    (judgement.violations, judgement.counts) = by_cause(judgement.violations);
    (judgement, coverage)
}

/// When each violation first showed.
pub(crate) fn times(violations: &[Violation], record: &RunRecord) -> Vec<SimTime> {
    violations.iter().map(|found| found.time_in(record)).collect()
}

/// The first violation of each cause, and how many there were.
fn by_cause(all: Vec<Violation>) -> (Vec<Violation>, Vec<u64>) {
    let mut causes: Vec<(Violation, u64)> = Vec::new();
    for found in all {
        match causes.iter_mut().find(|(first, _)| first.cause() == found.cause()) {
            Some((_, count)) => *count += 1,
            None => causes.push((found, 1)),
        }
    }
    causes.into_iter().unzip()
}

/// The verdict that one violation gives this run. What a fault without effect would have brought about, nobody knows.
fn verdict_of(record: &RunRecord, found: &Violation) -> Verdict {
    let inert = |until: SimTime| record.faults.iter().any(|fault| fault.effects == 0 && fault.at <= until);
    if !record.by_budget && found.waited_until().is_some_and(inert) { Verdict::Vacuous } else { found.verdict() }
}

/// Which of several verdicts wins; see [`Verdict`].
fn verdict(record: &RunRecord, violations: &[Violation], lost: bool) -> Verdict {
    // Beyond the budget a correct cluster refuses service, whether or not a majority came back later.
    let calm = match record.core {
        _ if lost => Verdict::DataLoss,
        Core::Beyond(_) => Verdict::ExpectedUnavailability,
        Core::Kept => Verdict::Pass,
    };
    let found =
        violations.iter().map(|found| verdict_of(record, found)).max_by_key(|verdict| Rules::CACHE.rank(*verdict));
    let skipped = record.faults.iter().any(|fault| fault.skipped.is_some());
    match found.unwrap_or(calm) {
        // What a storm that was not let loose would have shown, nobody knows.
        Verdict::Pass | Verdict::Vacuous | Verdict::ExpectedUnavailability if skipped => Verdict::Skipped,
        verdict => verdict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::history::{Answer, Refusal};
    use crate::oracle::observation::{FaultEffect, Goal};
    use crate::oracle::record::Due;
    use crate::oracle::testing::{History, at, outage, seen};

    fn good() -> RunRecord {
        let mut h = History::default();
        h.mkdir("/d").span(0, 1).acked_with(1, Answer::Info(seen("/d", 1, true)));
        h.create("/d/f").span(2, 3).acked_with(2, Answer::Info(seen("/d/f", 2, false)));
        RunRecord { history: h.ops, ended: at(100), ..RunRecord::default() }
    }

    #[test]
    fn a_good_run_passes_and_says_who_was_idle() {
        let judgement = judge(&good());
        assert_eq!((judgement.verdict, judgement.violations), (Verdict::Pass, vec![]));
        let idle: Vec<&str> = judgement.oracles.iter().filter(|o| o.checks == 0).map(|o| o.id.as_str()).collect();
        assert_eq!(
            idle,
            [
                "S2", "S5", "S6", "S7", "S9", "S10", "S11", "S12", "S13", "S14", "S15", "S16", "S17", "L1", "L2", "L3",
                "L4", "L6", "M1", "M2", "M3"
            ]
        );
    }

    #[test]
    fn a_storm_upon_a_cache_that_never_was_proves_nothing() {
        for (taken_down, want) in [(false, Verdict::Vacuous), (true, Verdict::Pass)] {
            assert_eq!(judge(&RunRecord { by_budget: true, taken_down, ..RunRecord::default() }).verdict, want);
        }
    }

    #[test]
    fn an_answer_that_was_on_its_way_while_another_life_began_is_of_neither() {
        let lives = [at(5)];
        for (asked, answered, sure) in [(1, 4, true), (4, 5, false), (4, 9, false), (5, 9, true)] {
            let mut h = History::default();
            h.create("/f").span(asked, answered).acked(1);
            assert_eq!(!incarnations::straddles(&h.ops[0], &lives), sure, "{asked} to {answered}");
        }
    }

    #[test]
    fn an_empty_run_is_vacuous() {
        let judgement = judge(&RunRecord::default());
        assert_eq!(judgement.verdict, Verdict::Vacuous);
        assert!(judgement.violations.iter().all(|found| found.name() == "NothingChecked"));
    }

    #[test]
    fn the_gravest_finding_names_the_run() {
        let mut lossy = good();
        let mut h = History { ops: lossy.history };
        h.stat("/d/f").span(4, 5).acked_with(3, Answer::Refused(Refusal::NotFound));
        lossy.history = h.ops;
        let crash = vec!["master-0 panicked".to_string()];
        let back = Core::Beyond(vec![outage(50, Some(60))]);
        let beyond = Core::Beyond(vec![outage(50, None)]);
        for (record, want) in [
            (RunRecord { crashes: crash.clone(), ..lossy }, Verdict::SafetyViolation),
            (RunRecord { crashes: crash, trace_hashes: vec![1, 2], ..good() }, Verdict::Crash),
            (RunRecord { trace_hashes: vec![1, 2], ..good() }, Verdict::Nondeterministic),
            (RunRecord { over_budget: Some("events".into()), deadlock: Some(vec![]), ..good() }, Verdict::OverBudget),
            (RunRecord { deadlock: Some(vec![]), ..good() }, Verdict::LivenessViolation),
            (RunRecord { core: back, ..good() }, Verdict::ExpectedUnavailability),
            (RunRecord { core: beyond, ..good() }, Verdict::ExpectedUnavailability),
        ] {
            let judgement = judge(&record);
            assert_eq!(judgement.verdict, want);
            assert!(judgement.violations.first().is_none_or(|first| first.verdict() == want), "it comes first");
        }
    }

    #[test]
    fn a_cache_that_was_made_anew_owes_nothing_of_the_one_before() {
        let later = |index, again: bool| {
            let mut h = History { ops: good().history };
            h.stat("/d/f").span(5_000, 5_001).acked_with(index, Answer::Refused(Refusal::NotFound));
            h.mkdir("/e").span(5_002, 5_003).acked(index + 1);
            // Asked of the one, answered by the other.
            h.stat("/e").span(3_000, 5_004).acked_with(index, Answer::Refused(Refusal::NotFound));
            let lives = again.then(|| at(4_000)).into_iter().collect();
            judge(&RunRecord { history: h.ops, lives, ..good() }).violations
        };
        assert!(later(1, false).iter().any(|found| found.name() == "StaleRead"));
        assert_eq!(later(1, true), []);
        // Each life keeps its own order.
        let mut h = History { ops: good().history };
        h.mkdir("/e").span(5_000, 5_001).acked(2);
        h.stat("/e").span(5_002, 5_003).acked_with(1, Answer::Refused(Refusal::NotFound));
        let found = judge(&RunRecord { history: h.ops, lives: vec![at(4_000)], ..good() }).violations;
        assert!(found.iter().any(|found| found.name() == "StaleRead"), "{found:?}");
    }

    #[test]
    fn a_run_without_one_of_its_faults_is_skipped_unless_something_is_wrong() {
        let skipped = FaultEffect {
            fault: "partition".into(),
            kind: "partition".into(),
            at: at(1),
            counted: String::new(),
            effects: 0,
            skipped: Some("x cannot: partition".into()),
        };
        let goals = vec![Goal { name: "a new leader".into(), reached: 0 }];
        let faults = vec![skipped];
        for (record, want) in [
            (RunRecord { faults: faults.clone(), ..good() }, Verdict::Skipped),
            (RunRecord { faults: faults.clone(), goals, ..good() }, Verdict::Skipped),
            (RunRecord { faults: faults.clone(), deadlock: Some(vec![]), ..good() }, Verdict::LivenessViolation),
            (RunRecord { faults, crashes: vec!["x".into()], ..good() }, Verdict::Crash),
        ] {
            assert_eq!(judge(&record).verdict, want);
        }
    }

    #[test]
    fn what_repeats_is_counted() {
        let row = |object: &str, column: &str| Violation::RowUntrue {
            object: object.into(),
            column: column.into(),
            shown: "False".into(),
            truth: "True".into(),
            since: at(1),
            at: at(2),
        };
        let stuck = || Violation::Deadlock { pending: 1, tasks: vec![] };
        let (found, counts) = by_cause(vec![row("a", "Ready"), stuck(), row("b", "Ready"), row("a", "Phase")]);
        assert_eq!((found, counts), (vec![row("a", "Ready"), stuck(), row("a", "Phase")], vec![2, 1, 1]));
    }

    #[test]
    fn what_did_not_come_in_time_is_a_failure_unless_a_fault_before_it_did_nothing() {
        let fault = |effects, ms| FaultEffect {
            fault: "kill leader".into(),
            kind: "kill".into(),
            at: at(ms),
            counted: "processes killed".into(),
            effects,
            skipped: None,
        };
        let due = |step: Option<&str>| Due {
            step: step.map(String::from),
            wanted: "another leader".into(),
            instead: Some("m0 leads".into()),
            since: at(10),
            at: at(50),
            needs_core: true,
        };
        for (faults, want) in [
            (vec![], Verdict::LivenessViolation),
            (vec![fault(1, 5)], Verdict::LivenessViolation),
            (vec![fault(1, 5), fault(0, 6)], Verdict::Vacuous),
            (vec![fault(0, 60)], Verdict::LivenessViolation),
        ] {
            for step in [Some("step 2, `expect another leader`"), None] {
                let (due, faults) = (vec![due(step)], faults.clone());
                let judgement = judge(&RunRecord { due, faults, healed: Some(at(10)), ..good() });
                assert_eq!(judgement.verdict, want, "{:?}", judgement.violations);
                let declared = |found: &Violation| found.is_called("GoalNotReached");
                assert!(judgement.violations.iter().any(declared), "as files of before declare it");
            }
        }
    }

    #[test]
    fn a_run_that_crashed_or_was_cut_short_says_so() {
        let names = |record| judge(&record).violations.iter().map(Violation::name).collect::<Vec<_>>();
        assert_eq!(names(RunRecord { crashes: vec!["boom".into()], ..good() }), ["Crashed"]);
        assert_eq!(names(RunRecord { over_budget: Some("events".into()), ..good() }), ["BudgetExhausted"]);
    }
}
