//! Which failures are the same: the broken promise, by which roles, with names, numbers and times taken out.

use serde_json::Value;

use crate::harness::search::failures::{self, dashed};
use crate::oracle::Violation;
use crate::outcome::{Outcome, Stuck, Table};

/// Fields of a violation that tell one cause from another, beside its name.
const TELLING: [&str; 10] =
    ["column", "field", "what", "object", "goal", "rule", "counted", "member", "worker", "message"];

/// How the counters of known bugs begin.
pub const KNOWN: &str = "known.";
/// The counter of the acknowledged files that known bugs have lost.
pub(crate) const LOST_TO_KNOWN: &str = "files.lost_to_known_bugs";

/// Notes a bug that the scenario lists as known, with the acknowledged files that this bug has lost.
pub(crate) fn note_known(outcome: &mut Outcome, bug: &str, violations: u64, lost: impl IntoIterator<Item = String>) {
    outcome.notes.push(format!("known bug, with {violations} of its violations: {bug}"));
    outcome.counters.insert(format!("{KNOWN}{bug}"), violations);

    for path in lost {
        outcome.notes.push(format!("data loss: {path} was acknowledged, and is lost to the known bug {bug}"));
        *outcome.counters.entry(LOST_TO_KNOWN.into()).or_default() += 1;
    }
}

/// A violation whose cause is that of a confirmed bug. The bug's name is then its signature.
pub(crate) struct Diagnosis {
    pub violation: Violation,
    pub bug: &'static str,
}

impl Diagnosis {
    const TITLE: &str = "confirmed bugs";

    /// For those that the outcome lists, by their numbers from 1.
    pub fn table(all: &[Self], outcome: &Outcome) -> Option<Table> {
        let mut rows = Vec::new();
        for (found, number) in outcome.violations.iter().zip(1..) {
            if let Some(own) = all.iter().find(|own| own.violation == *found) {
                rows.push(vec![format!("{number}"), found.name().into(), own.bug.into()]);
            }
        }

        let columns = ["NUMBER", "VIOLATION", "BUG"].map(String::from).into();
        (!rows.is_empty()).then(|| Table { title: Self::TITLE.into(), columns, rows })
    }

    fn of(outcome: &Outcome, found: &Violation) -> Option<String> {
        let number = (outcome.violations.iter().position(|own| own == found)? + 1).to_string();
        let table = outcome.tables.iter().find(|table| table.title == Self::TITLE)?;
        table.rows.iter().find(|row| row.first() == Some(&number))?.last().cloned()
    }
}

/// What a run's failure is called: `row-untrue-phase-dataset`. A word that can name a folder; none for a run that ended as
/// declared.
pub fn signature(outcome: &Outcome) -> Option<String> {
    if outcome.as_declared() {
        return None;
    }
    // The first is the one that the others may follow from, among those that gave the run its verdict.
    let gravest = outcome.violations.iter().find(|found| found.verdict() == outcome.verdict);
    if let Some(bug) = gravest.and_then(|found| Diagnosis::of(outcome, found)) {
        return Some(bug);
    }
    let name = gravest.or(outcome.violations.first()).map_or_else(|| dashed(&outcome.verdict.to_string()), of);
    // A cluster that never began is another story than one that ended.
    let never = name == "no-leader" && outcome.counters.get("raft.terms") == Some(&0);
    let name = if never { format!("{name}-ever") } else { name };
    let stuck = Stuck::of(outcome)
        .filter(|_| matches!(gravest, Some(Violation::NoLeader { .. } | Violation::NotRecovered { .. })));
    Some(stuck.map_or(name.clone(), |stuck| format!("{name}-waits-for-{}", role(&stuck.what))))
}

/// The signature, and what shrinking must keep besides: the top directory that the failure is about, and the kind of fault that lost data.
pub(crate) fn cause(outcome: &Outcome) -> Option<String> {
    let signature = signature(outcome)?;
    let (path, fault) = match (outcome.violations.first(), outcome.coverage.losses.first()) {
        (Some(violation), _) => (violation.operations().first().map(|operation| operation.call.path()), None),
        (None, Some(loss)) => {
            (loss.what.split_whitespace().find(|word| word.starts_with('/')), loss.fault.split(' ').next())
        }
        (None, None) => (None, None),
    };
    let top = path.and_then(|path| path.split('/').nth(1));
    Some(format!("{signature} {} {}", top.unwrap_or_default(), fault.unwrap_or_default()))
}

pub(crate) fn of(violation: &Violation) -> String {
    // Lists of known bugs have the signature of an exit without its error.
    if let Violation::UnexplainedExit { event, at } = violation
        && let Some((exit, _)) = event.split_once(Violation::WITH_ERROR)
    {
        return of(&Violation::UnexplainedExit { event: exit.into(), at: *at });
    }

    let fields = serde_json::to_value(violation).unwrap_or_default();
    if let Violation::Crashed { message } = violation
        && let Some((_, place)) = message.rsplit_once(", panicked at ")
    {
        return format!("crashed-at-{}", dashed(place));
    }
    let telling = TELLING.iter().filter_map(|field| fields.get(field).and_then(Value::as_str)).map(role);
    let telling = telling.chain(uncaused_event(violation));
    let name = violation.name().chars().fold(String::new(), |mut name, letter| {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('-');
        }
        name.push(letter.to_ascii_lowercase());
        name
    });
    let parts: Vec<String> =
        std::iter::once(name).chain(telling).chain(detail(violation)).filter(|part| !part.is_empty()).collect();
    parts.join("-")
}

/// The words of an event that nothing explains, as lists of known bugs have them.
fn uncaused_event(violation: &Violation) -> Option<String> {
    match violation {
        Violation::UnexplainedExit { event, at }
        | Violation::UnexplainedPodRemoval { event, at }
        | Violation::UnexplainedVoterRemoval { event, at } => {
            Some(role(&format!("{event} without a cause at {at:.3} s: no fault or command explains it")))
        }
        _ => None,
    }
}

/// Which check of an oracle failed, where one violation stands for several.
fn detail(violation: &Violation) -> Option<String> {
    Some(match violation {
        Violation::NotRecovered { wanted, .. } => role(wanted),
        Violation::FinalCheckFailed { script, .. } => dashed(&format!("{script} passes")),
        Violation::NotConverged { seen, .. } => role(seen),
        Violation::ProgramBroken { program, .. } if program == "edits" || program == "twin" => program.clone(),
        Violation::UnexplainedClientError { seen } => {
            // The workload does not tell causes apart, and the last call does.
            let (error, last) = seen.split_once(" for client ")?;
            let call = last.split('`').nth(3).and_then(|call| call.split(' ').next()).unwrap_or("nothing");
            dashed(&format!("{error} after {call}"))
        }
        Violation::SuccessWithoutEffect { seen } | Violation::InodeChanged { seen } => role(seen),
        Violation::NotDurable { seen } => dashed(seen.split_once(':')?.0),
        Violation::ProgramBroken { program, seen } => role(&format!("{program} {seen}")),
        Violation::LostAckedBytes { error, .. } | Violation::CompleteWithoutBytes { error, .. } => {
            role(error.split_once(" s ").map_or("unreadable", |(_, why)| why))
        }
        // Who it was, and for real Alluxio the error that led there.
        Violation::UnexplainedExit { event, .. } => {
            let (who, error) = event.split_once(" exited")?;
            dashed(&format!("{} {}", role(who), role(error.strip_prefix(" after ").unwrap_or_default())))
        }
        // A pod's deleter.
        Violation::UnexplainedPodRemoval { event, .. } => dashed(event.split_once("-controller: pod ")?.0),
        Violation::ExpectNotMet { wanted, .. } => role(wanted),
        _ => return None,
    })
}

/// What tells runs with one signature apart: the oracles that fired, and the last kind of fault before the failure.
pub(crate) fn variant(outcome: &Outcome) -> String {
    let at = outcome.violation_times.first().copied().unwrap_or(outcome.ended);
    let fault =
        outcome.faults.iter().rfind(|fault| fault.effects > 0 && fault.at <= at).map(|fault| fault.kind.as_str());
    let oracles = outcome.oracles.iter().filter(|oracle| oracle.violations > 0).map(|oracle| oracle.id.as_str());
    format!("{}; {}", oracles.collect::<Vec<_>>().join(" "), fault.unwrap_or_default())
}

/// The words of a text that are no names, numbers or paths: `hbase-master-0` is a `master`.
fn role(text: &str) -> String {
    const ROLES: [&str; 5] = ["master", "worker", "fuse", "node", "loader"];
    failures::signature(text, |word| ROLES.iter().find(|role| word.contains(**role)).map(ToString::to_string))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::SimTime;
    use crate::oracle::Verdict;
    use crate::outcome::tests::sample;

    fn with(violation: Violation) -> Option<String> {
        signature(&Outcome { verdict: violation.verdict(), violations: vec![violation], ..sample() })
    }

    #[test]
    fn names_numbers_and_times_make_no_difference_and_roles_do() {
        let back = |member: &str, now| Violation::TermWentBack { member: member.into(), was: 7, now, at: SimTime(now) };
        assert_eq!(with(back("hbase-master-0", 1)), Some("term-went-back-master".into()));
        assert_eq!(with(back("hbase-master-0", 1)), with(back("set-master-2", 5)));
        let crashed = |message: &str| with(Violation::Crashed { message: message.into() });
        assert_eq!(
            crashed("12.3 a-worker-0 main: index out of bounds\nat x"),
            crashed("99.1 b-worker-1 main: index out of bounds")
        );
        assert_ne!(crashed("index out of bounds"), crashed("no entry found"));
    }

    #[test]
    fn events_and_fields_are_in_the_signatures_that_users_have_stored() {
        let at = SimTime::from_secs(12);
        let invalid = |field: &str| Violation::InvalidApiObject {
            object: "pod".into(),
            field: field.into(),
            shown: String::new(),
            why: String::new(),
            at,
        };

        assert_eq!(
            of(&Violation::UnexplainedExit { event: "hbase-worker-0 exited".into(), at }),
            "unexplained-exit-worker-exited-without-a-cause-at-worker"
        );
        assert_eq!(
            of(&Violation::UnexplainedVoterRemoval { event: "hbase-master-0 was removed from the quorum".into(), at }),
            "unexplained-voter-removal-master-was-removed-from-the-quorum"
        );
        assert_ne!(of(&invalid("spec.nodeName")), of(&invalid("status.phase")));
    }

    #[test]
    fn whether_there_ever_was_a_leader_tells_two_failures_apart() {
        let nobody = Violation::NoLeader { since: SimTime(1), waited: Duration::ZERO, bound: Duration::ZERO };
        let named = |terms| {
            let counters = [("raft.terms".to_owned(), terms)].into();
            signature(&Outcome { verdict: nobody.verdict(), violations: vec![nobody.clone()], counters, ..sample() })
        };
        assert_eq!((named(3), named(0)), (Some("no-leader".into()), Some("no-leader-ever".into())));
    }

    #[test]
    fn a_run_that_ended_as_declared_has_none() {
        assert_eq!(signature(&sample()), None);
        let silent = Outcome { verdict: Verdict::OverBudget, ..sample() };
        assert_eq!(signature(&silent), Some("over-budget".into()));
    }
}
