//! The twin of a run repeats the clients' steps without the faults. If the same changes succeed in both, both must end
//! alike.
//!
//! The comparison needs no model of the cache, so it does not share a mistake with the oracles.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::InodeId;

use super::{End, Runner, Simulated};
use crate::oracle::evidence::Evidence;
use crate::oracle::fault_ledger::Effect;
use crate::oracle::history::{self, FIRST_MOUNT, PROBE};
use crate::oracle::model::within;
use crate::oracle::{Call, Operation, RunRecord, Verdict, Violation};
use crate::outcome::Outcome;
use crate::scenario::{Scenario, Span, Spec, Step};
use crate::workload::probe::PROBED;
use crate::workload::programs::edits;
use crate::workload::turns::Turn;

/// The marker of a run whose final state was compared.
const COMPARED: &str = "compared with its twin";
/// What stands for a workload in the violation.
const TWIN: &str = "twin";
/// The answers of the namespace. A step that ends with one of them has a known effect.
const REFUSALS: [Errno; 8] = [
    Errno::ENOENT,
    Errno::EEXIST,
    Errno::ENOTEMPTY,
    Errno::EISDIR,
    Errno::ENOTDIR,
    Errno::EINVAL,
    Errno::EBUSY,
    Errno::EXDEV,
];

/// What the clients of a run did and left, or why that cannot be compared.
pub(super) struct Ending(Result<Done, &'static str>);

struct Done {
    turns: Vec<Turn>,
    /// The acknowledged changes, in the order of the journal.
    changes: Vec<Call>,
    tree: BTreeMap<String, Entry>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entry {
    Directory,
    File { length: u64, is_completed: bool, is_stored: Option<bool> },
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::File { length, is_completed, is_stored } = self else { return f.write_str("a directory") };

        let kind = if *is_completed { "a file" } else { "an incomplete file" };
        let place = match is_stored {
            Some(true) => " with its object",
            Some(false) => " without its object",
            None => "",
        };
        write!(f, "{kind} of {length} bytes{place}")
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Lets the clients of a twin take their steps. The twin is not compared if they need more than half of its time.
    pub(super) fn repeat_steps(&mut self) -> Result<(), End> {
        self.wait_for(self.scenario.spec.limits.time.0 / 2, |runner| runner.system.workload.over()).map(drop)
    }
}

impl Ending {
    pub fn of(runner: &Runner<'_, Simulated<'_>>, record: &RunRecord, evidence: &Evidence) -> Self {
        Self(Done::of(runner, record, evidence))
    }
}

impl Done {
    fn of(runner: &Runner<'_, Simulated<'_>>, record: &RunRecord, evidence: &Evidence) -> Result<Self, &'static str> {
        let changes_the_data = |effect: &Effect| {
            matches!(effect, Effect::RolledBack(_) | Effect::JournalDestroyed(_) | Effect::ObjectReplaced(_))
        };
        if !record.lives.is_empty() || runner.faults.ledger.entries.iter().any(|own| changes_the_data(&own.effect)) {
            return Err("a fault has replaced data");
        }

        let workload = &runner.system.workload;
        let turns = workload.turns().taken().ok_or("a client was interrupted")?;
        if !workload.errnos().iter().all(|errno| REFUSALS.contains(errno)) {
            return Err("a step has failed");
        }

        Ok(Self { turns, changes: changes(&record.history)?, tree: tree(record, evidence)? })
    }
}

fn changes(history: &[Operation]) -> Result<Vec<Call>, &'static str> {
    let mut acknowledged = Vec::new();
    for op in history.iter().filter(|op| op.call.changes() && op.client != PROBE) {
        let history::Outcome::Acked { index, .. } = op.outcome else { return Err("a change got no answer") };
        if op.client >= FIRST_MOUNT {
            return Err("a pod has changed files");
        }

        if op.acked_change() {
            acknowledged.push((index, without_numbers(&op.call)));
        }
    }

    acknowledged.sort_by_key(|(index, _)| *index);
    Ok(acknowledged.into_iter().map(|(_, call)| call).collect())
}

/// The numbers of inodes and of contents depend on the order of unrelated changes.
fn without_numbers(call: &Call) -> Call {
    let mut call = call.clone();
    if let Call::Complete { file, content, .. } = &mut call {
        *file = InodeId(0);
        content.version = 0;
    }
    call
}

fn tree(record: &RunRecord, evidence: &Evidence) -> Result<BTreeMap<String, Entry>, &'static str> {
    let scanned = record.final_tree.as_ref().ok_or("the run has no final state")?;
    let audited = evidence.audits.last().map(|audit| &audit.files);

    let mut entries = BTreeMap::new();
    for (path, seen) in &scanned.entries {
        // The harness makes these, at times that differ between the two runs.
        if path.ends_with(PROBED) || edits::is_shared_with_another_program(path) {
            continue;
        }

        let is_stored = audited.and_then(|files| files.get(&seen.id)).map(|copies| copies.object == Some(true));
        let file = Entry::File { length: seen.length, is_completed: seen.completed, is_stored };
        entries.insert(path.clone(), if seen.dir { Entry::Directory } else { file });
    }
    Ok(entries)
}

/// Compares a run that has passed with its twin. `run` plays the twin, with the order of the clients' steps.
pub(super) fn compare(
    plan: &Scenario,
    outcome: &mut Outcome,
    ending: Ending,
    run: impl FnOnce(&Scenario, Vec<Turn>) -> (Outcome, Option<Ending>),
) {
    let has_faults = outcome.faults.iter().any(|fault| fault.effects > 0);
    if outcome.verdict != Verdict::Pass || !has_faults {
        return;
    }

    match difference(plan, outcome, ending, run) {
        Ok(found) => note_comparison(outcome, found),
        Err(why) => outcome.notes.push(format!("the run was not compared with its twin, because {why}")),
    }
}

/// # Errors
/// Why the two runs cannot be compared.
fn difference(
    plan: &Scenario,
    outcome: &Outcome,
    ending: Ending,
    run: impl FnOnce(&Scenario, Vec<Turn>) -> (Outcome, Option<Ending>),
) -> Result<Option<String>, String> {
    if plan.spec.steps.iter().any(|step| matches!(step, Step::Run(_))) {
        return Err("it has commands".into());
    }
    if !outcome.coverage.hazards().is_empty() {
        return Err("it has met a known hazard".into());
    }
    let own = ending.0?;

    let (calm, twin) = run(&without_faults(plan), own.turns.clone());
    if let Some(violation) =
        calm.violations.first().filter(|_| matches!(calm.verdict, Verdict::SafetyViolation | Verdict::Crash))
    {
        return Ok(Some(format!("the same steps fail without a fault: {violation}")));
    }

    let twin = twin.ok_or("the twin did not start")?.0?;
    if own.turns != twin.turns {
        return Err("the twin did not take all steps".into());
    }
    if let Some(change) = first_unmatched(&own.changes, &twin.changes) {
        return Err(format!("the changes differ from `{change}` on"));
    }

    Ok(first_difference(&own.tree, &twin.tree))
}

fn without_faults(plan: &Scenario) -> Scenario {
    let mut spec = Spec { steps: Vec::new(), ..plan.spec.clone() };
    spec.workload.final_checks.clear();
    spec.workload.tail = Span::default();
    spec.workload.operations = None;

    Scenario { spec, ..plan.clone() }
}

/// None if both have the same changes, in the same order wherever their paths overlap.
fn first_unmatched<'c>(own: &'c [Call], others: &'c [Call]) -> Option<&'c Call> {
    let mut left: Vec<&Call> = others.iter().collect();

    for change in own {
        match left.iter().position(|other| overlap(change, other)) {
            Some(place) if left[place] == change => left.remove(place),
            _ => return Some(change),
        };
    }
    left.first().copied()
}

fn overlap(one: &Call, other: &Call) -> bool {
    paths(one).iter().any(|own| paths(other).iter().any(|path| within(own, path) || within(path, own)))
}

fn paths(call: &Call) -> [&str; 2] {
    match call {
        Call::Rename { from, to } => [from, to],
        Call::Mkdir { path, .. }
        | Call::Create { path }
        | Call::Complete { path, .. }
        | Call::Delete { path, .. }
        | Call::Stat { path }
        | Call::List { path }
        | Call::Read { path, .. } => [path, path],
    }
}

fn first_difference(own: &BTreeMap<String, Entry>, twin: &BTreeMap<String, Entry>) -> Option<String> {
    let all: BTreeSet<&String> = own.keys().chain(twin.keys()).collect();
    let path = all.into_iter().find(|path| own.get(*path) != twin.get(*path))?;
    let words = |entry: Option<&Entry>| entry.map_or("absent".into(), Entry::to_string);

    Some(format!(
        "in the end {path} is {}; after the same changes without a fault, it is {}",
        words(own.get(path)),
        words(twin.get(path))
    ))
}

/// The comparison is one fact of S14.
fn note_comparison(outcome: &mut Outcome, difference: Option<String>) {
    outcome.reached.insert(COMPARED.into(), 1);
    for oracle in outcome.oracles.iter_mut().filter(|oracle| oracle.id == "S14") {
        oracle.checks += 1;
        oracle.violations += u64::from(difference.is_some());
    }

    if let Some(seen) = difference {
        outcome.verdict = Verdict::SafetyViolation;
        outcome.violations = vec![Violation::ProgramBroken { program: TWIN.into(), seen }];
        outcome.violation_counts = vec![1];
        outcome.violation_times = vec![outcome.ended];
    }
}

#[cfg(test)]
mod tests;
