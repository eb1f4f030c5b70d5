//! M1, M2, M3: the same seed gives the same trace, every injected fault had an effect, and what steps expect comes.
//!
//! The first two judge the run itself and not the system: a run that cannot be repeated, or whose storm was still air,
//! proves nothing. A fault that the engine cannot express is noted as skipped; a goal not reached is as bad as an inert
//! fault.

use super::coverage::Reason;
use super::evidence::Run;
use super::judge::Finding;
use super::record::{Core, Outage, RunRecord};
use super::tally::{Tally, alone};
use super::violation::Violation;

/// M1: all hashes of the seed agree, and whoever compared the runs found no other difference. With one hash nobody compared,
/// and nothing is checked.
pub fn determinism(record: &RunRecord) -> Finding {
    let mut finding = Finding::default();
    if let [first, others @ ..] = &record.trace_hashes[..] {
        for other in others {
            finding.check((first != other || record.trace_difference.is_some()).then(|| Violation::TraceDiffers {
                seed: record.seed,
                hashes: vec![format!("{first:032x}"), format!("{other:032x}")],
                difference: record.trace_difference.clone(),
            }));
        }
    }
    finding
}

/// M2: every fault acted, every goal was reached.
pub fn effects(record: &RunRecord) -> Finding {
    alone(record, tally_effects)
}

pub(super) fn tally_effects(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    for fault in &record.faults {
        if let Some(why) = &fault.skipped {
            finding.notes.push(format!("`{}` was skipped: {why}", fault.fault));
            continue;
        }
        if record.by_budget && fault.effects == 0 {
            finding.skip(Reason::StepMissed);
            finding.notes.push(format!("`{}` at {:.3} s hit nothing", fault.fault, fault.at));
            continue;
        }
        finding.check((fault.effects == 0).then(|| Violation::FaultWithoutEffect {
            fault: fault.fault.clone(),
            counted: fault.counted.clone(),
            at: fault.at,
        }));
    }
    for goal in &record.goals {
        finding.check((goal.reached == 0).then(|| Violation::GoalNotReached { goal: goal.name.clone() }));
    }
    finding
}

/// M3: every expectation came true. What takes a majority of masters is not owed while there is none.
pub(crate) fn expectations(record: &RunRecord) -> Finding {
    alone(record, tally_expectations)
}

pub(super) fn tally_expectations(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    for due in &record.due {
        let (Some(step), Some(seen)) = (&due.step, &due.instead) else {
            finding.checks += u64::from(due.step.is_some());
            continue;
        };
        let outages = if let Core::Beyond(outages) = &record.core { &outages[..] } else { &[] };
        let without = |outage: &&Outage| {
            outage.from < due.at
                && outage.until.is_none_or(|until| due.since < until && due.at.since(until) < record.bounds.leader)
        };
        if let Some(outage) = outages.iter().find(without).filter(|_| due.needs_core) {
            finding.skip(Reason::NoQuorum);
            finding.notes.push(format!("{step} was not met, which the faults excuse: {}", outage.why));
            continue;
        }
        finding.check(Some(Violation::ExpectNotMet {
            step: step.clone(),
            wanted: due.wanted.clone(),
            seen: seen.clone(),
            since: due.since,
            at: due.at,
        }));
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::observation::{FaultEffect, Goal};
    use crate::oracle::record::Due;
    use crate::oracle::testing::{at, outage};

    #[test]
    fn hashes_of_one_seed_agree() {
        for (trace_hashes, checks, violations) in
            [(vec![], 0, 0), (vec![7], 0, 0), (vec![7, 7], 1, 0), (vec![7, 8], 1, 1), (vec![7, 7, 8], 2, 1)]
        {
            let finding = determinism(&RunRecord { trace_hashes, ..RunRecord::default() });
            assert_eq!((finding.checks, finding.violations.len()), (checks, violations));
            assert!(finding.violations.iter().all(|found| found.name() == "TraceDiffers"));
        }
        let trace_difference = Some("`events` of the outcomes differs".to_string());
        let finding = determinism(&RunRecord { trace_hashes: vec![7, 7], trace_difference, ..RunRecord::default() });
        assert!(finding.violations[0].to_string().contains("`events`"), "equal traces, unequal reports");
    }

    #[test]
    fn a_fault_acts_or_says_that_it_was_skipped() {
        let fault = |effects, skipped: Option<&str>| FaultEffect {
            fault: "kill leader".into(),
            kind: "kill".into(),
            at: at(1),
            counted: "processes killed".into(),
            effects,
            skipped: skipped.map(String::from),
        };
        for (faults, checks, violations, notes) in [
            (vec![fault(1, None)], 1, 0, 0),
            (vec![fault(0, None)], 1, 1, 0),
            (vec![fault(0, Some("no such engine call"))], 0, 0, 1),
        ] {
            let finding = effects(&RunRecord { faults, ..RunRecord::default() });
            assert_eq!((finding.checks, finding.violations.len(), finding.notes.len()), (checks, violations, notes));
            assert!(finding.violations.iter().all(|found| found.name() == "FaultWithoutEffect"));
        }
    }

    #[test]
    fn an_expectation_that_is_not_met_is_told_with_what_there_was_unless_no_majority_could_meet_it() {
        let due = |instead: Option<&str>, needs_core| Due {
            step: Some("step 3, `expect a leader within 1m`".into()),
            wanted: "a leader".into(),
            instead: instead.map(String::from),
            since: at(10_000),
            at: at(70_000),
            needs_core,
        };
        let beyond = |from, until| Core::Beyond(vec![outage(from, until)]);
        for (due, core, checks, violations, notes) in [
            (due(None, true), Core::Kept, 1, 0, 0),
            (due(Some("nobody leads"), true), Core::Kept, 1, 1, 0),
            (due(Some("nobody leads"), true), beyond(5_000, Some(30_000)), 0, 0, 1),
            (due(Some("nobody leads"), true), beyond(5_000, Some(20_000)), 1, 1, 0),
            (due(Some("nobody leads"), true), beyond(5_000, None), 0, 0, 1),
            (due(Some("nobody leads"), true), beyond(5_000, Some(9_000)), 1, 1, 0),
            (due(Some("`ls` printed nothing"), false), beyond(5_000, None), 1, 1, 0),
        ] {
            let finding = expectations(&RunRecord { due: vec![due], core, ..RunRecord::default() });
            assert_eq!((finding.checks, finding.violations.len(), finding.notes.len()), (checks, violations, notes));
            for found in &finding.violations {
                assert_eq!(found.name(), "ExpectNotMet");
                assert!(
                    found.to_string().contains("step 3") && found.to_string().contains("10.000 to 70.000 s"),
                    "{found}"
                );
            }
        }
    }

    #[test]
    fn a_goal_is_reached() {
        for (reached, want) in [(1, &[][..]), (0, &["GoalNotReached"])] {
            let goals = vec![Goal { name: "failover seen".into(), reached }];
            let found = effects(&RunRecord { goals, ..RunRecord::default() }).violations;
            assert_eq!(found.iter().map(Violation::name).collect::<Vec<_>>(), want);
        }
    }
}
