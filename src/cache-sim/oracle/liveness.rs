//! L1 to L5: a master leads, every operation ends, the cluster recovers, nothing exits without a cause, and nothing hangs.
//!
//! The bounds apply while the faults are within tolerance, and again from the heal or from the end of the last outage.

use super::client_errors::lingers;
use super::coverage::Reason;
use super::deadlines::RESPONSE;
use super::evidence::{Run, Window};
use super::fault_ledger::{Entry, before};
use super::history::{Call, Operation, Outcome};
use super::judge::Finding;
use super::observation::Role;
use super::reach::{Needs, needs_no_worker};
use super::record::{Core, RunRecord};
use super::tally::{Tally, alone};
use super::violation::Violation;
use crate::base::SimTime;

/// Since when the system has all it needs, or why it never had.
pub(super) fn recovery_start(record: &RunRecord) -> Result<SimTime, Reason> {
    let healed = record.healed.ok_or(if record.taken_down { Reason::DeletedByUser } else { Reason::NotDue })?;
    match &record.core {
        Core::Kept => Ok(healed),
        Core::Beyond(outages) => {
            outages.iter().try_fold(healed, |well, outage| Ok(well.max(outage.until.ok_or(Reason::NoQuorum)?)))
        }
    }
}

/// L1: a leader within the bound. It shows by acknowledging a change, or by being seen to lead and to acknowledge.
pub fn leader(record: &RunRecord) -> Finding {
    alone(record, tally_leader)
}

pub(super) fn tally_leader(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    let bound = record.bounds.leader;
    for (window, gap) in &run.evidence.tolerated {
        let waited = gap.length();
        if gap.until == window.until && !waited.is_zero() && waited <= bound {
            finding.skip(Reason::NotDue);
        } else {
            finding.check((waited > bound).then_some(Violation::NoLeader { since: gap.from, waited, bound }));
        }
    }
    let Ok(since) = recovery_start(record).map_err(|reason| finding.skip(reason)) else { return finding };
    let bound = bound.saturating_sub(run.evidence.slow_votes);
    let leads = record.masters.iter().filter(|m| m.role == Role::Leader && m.acks_writes).map(|m| m.at);
    let acks = record.history.iter().filter(|op| op.acked_change()).filter_map(Operation::returned);
    let first = leads.chain(acks).filter(|t| *t >= since).min();
    let waited = first.unwrap_or(record.ended).since(since);
    if waited > bound && first.is_some_and(|at| at.since(run.ledger().backoff_end()) <= bound) {
        finding.skip(Reason::ControllerBackoff);
        return finding;
    }
    if first.is_none() && waited <= bound {
        finding.skip(Reason::NotDue);
        finding.notes.push(format!("the run ended {waited:?} after the end of the faults, before a leader was due"));
        return finding;
    }
    finding.check((waited > bound).then_some(Violation::NoLeader { since, waited, bound }));
    finding
}

/// L2: every operation ends within the bound, and if it fails, with a documented error.
pub fn completion(record: &RunRecord) -> Finding {
    alone(record, tally_completion)
}

pub(super) fn tally_completion(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    let (calm, calm_bound) = &run.evidence.calm;
    for op in &record.history {
        if let Outcome::Unknown { error, documented: false, .. } = &op.outcome {
            finding
                .check(Some(Violation::UndocumentedFailure { operation: Box::new(op.clone()), error: error.clone() }));
        }
        let ended = op.returned().unwrap_or(record.ended);
        // A read also needs the worker that has the block, whose loss is not tolerated.
        let calm = calm.iter().filter(|_| !matches!(op.call, Call::Read { .. }));
        let overlaps = |window: &&Window| window.from <= ended && op.invoked < window.until;
        let calm = calm.filter(overlaps);
        let in_storm = calm.map(|window| ended.min(window.until).since(op.invoked.max(window.from))).max();
        let in_storm = in_storm.max(is_untouched(run, op, ended).then(|| ended.since(op.invoked)));
        // A write-through close waits for a worker with its blocks before it fails.
        let needs_worker =
            matches!(op.call, Call::Complete { .. }) && run.evidence.silent_workers.iter().any(|own| overlaps(&own));
        let in_storm =
            in_storm.filter(|waited| !needs_worker || *waited <= *calm_bound || *waited > *calm_bound + RESPONSE);
        let (waited, bound) = match (in_storm, recovery_start(record)) {
            (Some(waited), _) if waited > *calm_bound => (waited, *calm_bound),
            (_, Ok(since)) if ended >= since => (ended.since(op.invoked.max(since)), record.bounds.operation),
            (Some(waited), _) => (waited, *calm_bound),
            (None, Err(reason)) if record.healed.is_some_and(|healed| ended >= healed) => {
                finding.skip(reason);
                continue;
            }
            (None, _) => {
                finding.skip(Reason::Blocked);
                continue;
            }
        };
        if op.returned().is_none() && waited <= bound {
            finding.skip(Reason::NotDue);
            continue;
        }
        let (losses, timeout) = &run.evidence.worker_power_losses;
        let times_out = |at: &SimTime| {
            ended <= *at + *timeout + bound && op.returned().is_none_or(|end| end.since(op.invoked) >= *timeout)
        };
        if waited > bound && losses.iter().find(|at| op.is_close_open_at(**at)).is_some_and(times_out) {
            finding.skip(Reason::Blocked);
            continue;
        }
        finding.check((waited > bound).then(|| Violation::OperationStuck {
            operation: Box::new(op.clone()),
            waited,
            bound,
        }));
    }
    finding
}

/// Whether the masters had a quorum during the operation, and no fault hit anything that it depends on. It then has the
/// bound of a calm time, whatever the faults do elsewhere.
fn is_untouched(run: Run<'_>, op: &Operation, ended: SimTime) -> bool {
    let has_quorum = |(window, _): &(Window, Window)| window.from <= op.invoked && ended <= window.until;
    if !run.evidence.tolerated.iter().any(has_quorum) {
        return false;
    }

    // A read may wait for a block that was destroyed at any earlier time.
    let is_read = matches!(op.call, Call::Read { .. });
    let since = before(op.invoked, lingers(run));
    let needs = Needs::of_client(run, op.client, !needs_no_worker(op));

    let has_ended = |entry: &Entry| entry.until < since && (entry.effect.layer().is_some() || !is_read);
    run.ledger().during(SimTime::ZERO, ended).all(|entry| has_ended(entry) || !needs.is_hit(run, entry))
}

/// L3: what is due after the heal comes. The first that does not is told: without it the others cannot come.
pub(super) fn tally_recovery(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    for due in record.due.iter().filter(|due| due.step.is_none()) {
        let well = if due.needs_core { recovery_start(record) } else { Ok(due.since) };
        let Ok(well) = well.map_err(|reason| finding.skip(reason)) else { continue };
        let Some(seen) = &due.instead else {
            finding.check(None);
            continue;
        };
        // Only an outage during the wait itself shortens it.
        if well > due.since && due.at.since(well) < record.bounds.leader && record.core != Core::Kept {
            finding.skip(Reason::NoQuorum);
            continue;
        }
        finding.check(Some(Violation::NotRecovered {
            wanted: due.wanted.clone(),
            seen: seen.clone(),
            since: due.since,
            at: due.at,
        }));
        return finding;
    }

    for check in &run.evidence.final_checks {
        let failed = |seen: &String| Violation::FinalCheckFailed {
            script: check.script.clone(),
            seen: seen.clone(),
            since: check.since,
            at: check.until,
        };
        finding.check(check.failure.as_ref().map(failed));
    }
    finding
}

/// L4: every exit of a process and every removal of a pod has a cause.
pub(super) fn tally_exits(run: Run<'_>) -> Tally {
    let mut tally = Tally::default();
    for exit in &run.evidence.exits {
        // With the time of the first, a crash loop is one violation with a count.
        let first =
            || run.evidence.exits.iter().find(|other| !other.explained && other.what == exit.what).unwrap_or(exit).at;
        tally.check((!exit.explained).then(|| exit.unexplained_at(first())));
    }
    tally
}

/// L5: no deadlock, as the engine tells it.
pub fn deadlock(record: &RunRecord) -> Finding {
    let mut finding = Finding::default();
    let pending = record.history.iter().filter(|op| op.outcome == Outcome::Pending).count();
    let stuck = record.deadlock.clone().map(|tasks| Violation::Deadlock { pending, tasks });
    finding.check(stuck);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::observation::MasterObservation;
    use crate::oracle::record::Due;
    use crate::oracle::testing::{History, at, master, outage};

    fn names(finding: Finding) -> Vec<&'static str> {
        finding.violations.iter().map(Violation::name).collect()
    }
    fn healed(ended: u64) -> RunRecord {
        RunRecord { healed: Some(at(10_000)), ended: at(ended), ..RunRecord::default() }
    }

    #[test]
    fn somebody_leads_within_the_bound() {
        let leads = |t| MasterObservation { role: Role::Leader, acks_writes: true, ..master(t, 1, 2) };
        for (seen, ended, want) in [
            (vec![leads(54_000)], 99_000, &[][..]),
            (vec![leads(56_000)], 99_000, &["NoLeader"]),
            (vec![leads(9_000)], 99_000, &["NoLeader"]),
            (vec![], 54_000, &[]),
            (vec![MasterObservation { acks_writes: false, ..leads(11_000) }], 99_000, &["NoLeader"]),
        ] {
            assert_eq!(names(leader(&RunRecord { masters: seen, ..healed(ended) })), want);
        }
        let mut h = History::default();
        h.mkdir("/a").span(9_000, 12_000).acked(4);
        assert_eq!(names(leader(&RunRecord { history: h.ops, ..healed(99_000) })), [""; 0]);
    }

    #[test]
    fn nothing_is_promised_without_a_majority() {
        let core = Core::Beyond(vec![outage(1, None), outage(5, Some(9))]);
        let mut h = History::default();
        h.mkdir("/a");
        let record = RunRecord { core, history: h.ops, ..healed(900_000) };
        assert_eq!(names(leader(&record)), [""; 0]);
        assert_eq!(names(completion(&record)), [""; 0]);
        assert_eq!(leader(&record).checks, 0);
    }

    #[test]
    fn bounds_count_from_the_end_of_the_last_outage() {
        let core = Core::Beyond(vec![outage(1, Some(50_000)), outage(60_000, Some(70_000))]);
        for (ended, want) in [(114_000, &[][..]), (116_000, &["NoLeader"])] {
            let record = RunRecord { core: core.clone(), ..healed(ended) };
            assert_eq!(names(leader(&record)), want, "{ended}");
        }
    }

    #[test]
    fn operations_end_in_time_with_a_documented_error() {
        for (span, want) in
            [(Some((0, 159_000)), &[][..]), (Some((0, 161_000)), &["OperationStuck"]), (None, &["OperationStuck"])]
        {
            let mut h = History::default();
            match span {
                Some((from, to)) => drop(h.mkdir("/a").span(from, to)),
                None => drop(h.mkdir("/a")),
            }
            assert_eq!(names(completion(&RunRecord { history: h.ops, ..healed(200_000) })), want);
        }
        let mut h = History::default();
        h.mkdir("/a").outcome(Outcome::Unknown { returned: at(1), error: "broken pipe".into(), documented: false });
        assert_eq!(names(completion(&RunRecord { history: h.ops, ..healed(200_000) })), ["UndocumentedFailure"]);
        let mut h = History::default();
        h.mkdir("/a");
        assert_eq!(names(completion(&RunRecord { history: h.ops, ..healed(20_000) })), [""; 0], "not due yet");
    }

    #[test]
    fn the_first_thing_that_does_not_come_after_the_heal_is_told() {
        let due = |wanted: &str, until, instead: Option<&str>| Due {
            step: None,
            wanted: wanted.into(),
            instead: instead.map(String::from),
            since: at(10_000),
            at: at(until),
            needs_core: true,
        };
        let apart = || vec![due("a", 99_000, Some("nobody leads")), due("b", 99_000, Some("nothing"))];
        for (due, core, want) in [
            (vec![due("a", 20_000, None)], Core::Kept, &[][..]),
            (apart(), Core::Kept, &["NotRecovered"]),
            (apart(), Core::Beyond(vec![outage(1, Some(2_000))]), &["NotRecovered"]),
            (apart(), Core::Beyond(vec![outage(1, Some(98_000))]), &[]),
            (apart(), Core::Beyond(vec![outage(1, None)]), &[]),
        ] {
            assert_eq!(names(alone(&RunRecord { due, core, ..healed(200_000) }, tally_recovery)), want);
        }
    }

    #[test]
    fn masters_that_are_never_brought_back_do_not_excuse_that() {
        let (wanted, instead) = ("every master runs".into(), Some("master-0 does not run".into()));
        let due = vec![Due { step: None, wanted, instead, since: at(10_000), at: at(900_000), needs_core: false }];
        let record = RunRecord { due, core: Core::Beyond(vec![outage(1, None)]), ..healed(900_000) };
        assert_eq!(names(alone(&record, tally_recovery)), ["NotRecovered"]);
    }

    #[test]
    fn the_engine_reports_a_deadlock() {
        assert_eq!(names(deadlock(&RunRecord::default())), [""; 0]);
        let record =
            RunRecord { deadlock: Some(vec!["master-0 raft: waits for a lock".into()]), ..RunRecord::default() };
        assert_eq!(names(deadlock(&record)), ["Deadlock"]);
    }
}
