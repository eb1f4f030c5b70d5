//! The check of registers: each key is linearizable, and starts as `null`.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::__private::{Finding, linearize};
use stormglass_lab::history::{Model, NoOrder};

use super::calls::{Action, Answer, Call, Recorded, Text, is_ok};
use super::record::Problem;

const NOTHING: &str = "null";
/// The name that all violations of a register shared in earlier releases.
const NO_ORDER: &str = "no linearization exists for the calls";
const EMPTY_READ: &str = "no linearization for an empty read";
const UNKNOWN_VALUE: &str = "no linearization for an unknown value";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Register(Text);

impl Model for Register {
    type Call = Call;
    type Answer = Answer;

    fn apply(&mut self, call: &Call) -> Answer {
        match &call.action {
            Action::Cas(old, _) if *old != self.0 => Answer::Mismatch,
            Action::Write(new) | Action::Cas(_, new) => {
                self.0 = new.clone();
                Answer::Done(None)
            }
            _ => Answer::Value(self.0.clone()),
        }
    }
}

/// The value that an operation may have written.
const fn written(operation: &Recorded) -> Option<&Text> {
    match (&operation.call.action, &operation.answer) {
        (Action::Write(new) | Action::Cas(_, new), None | Some(Answer::Done(_))) => Some(new),
        _ => None,
    }
}

/// The value that an operation may have found.
const fn found(operation: &Recorded) -> Option<&Text> {
    match (&operation.call.action, &operation.answer) {
        (Action::Read, Some(Answer::Value(value))) | (Action::Cas(value, _), None | Some(Answer::Done(_))) => {
            Some(value)
        }
        _ => None,
    }
}

/// The calls of one key, with fewer that lack an answer. Each of those multiplies the orders that the search may try.
///
/// A write whose value nobody has found may as well never have happened. The only write of a value that somebody has
/// found has happened before that answer.
fn settled(calls: &[&Recorded]) -> Vec<Recorded> {
    let mut writers: BTreeMap<&Text, usize> = BTreeMap::new();
    let mut first_found: BTreeMap<&Text, u64> = BTreeMap::new();
    let mut last_mismatch = 0;
    for call in calls {
        if let Some(value) = written(call) {
            *writers.entry(value).or_default() += 1;
        }
        if let Some(value) = found(call) {
            let first = first_found.entry(value).or_insert(call.returned);
            *first = call.returned.min(*first);
        }
        if call.answer == Some(Answer::Mismatch) {
            last_mismatch = call.returned.max(last_mismatch);
        }
    }

    let mut kept = Vec::new();
    for &call in calls {
        let value = written(call);
        match (&call.answer, value, value.and_then(|value| first_found.get(value))) {
            (Some(_), ..) => kept.push(call.clone()),
            (None, None, _) => {}
            // A mismatch finds any other value, without saying which.
            (None, Some(_), None) if call.called > last_mismatch => {}
            (None, Some(value), Some(&found_at))
                if writers[value] == 1 && **value != *NOTHING && (call.called..u64::MAX).contains(&found_at) =>
            {
                kept.push(Recorded { answer: Some(Answer::Done(None)), returned: found_at, ..call.clone() });
            }
            (None, ..) => kept.push(call.clone()),
        }
    }
    kept
}

/// What is wrong with the call that had to come next. It is the name of the violation, so it never changes.
fn name_of(wrong: &NoOrder<Call, Answer>, calls: &[&Recorded]) -> &'static str {
    let was_written = |value: &Text| calls.iter().any(|call| written(call) == Some(value));

    match wrong.first_stuck().and_then(|call| call.answer.as_ref()) {
        Some(Answer::Value(value)) if **value == *NOTHING => EMPTY_READ,
        Some(Answer::Value(value)) if was_written(value) => "no linearization for a stale read",
        Some(Answer::Value(_)) => UNKNOWN_VALUE,
        _ => "no linearization for a wrong comparison",
    }
}

/// The reads that no order explains: of nothing after an acknowledged write, and of a value that nobody wrote.
fn impossible_reads<'a>(calls: &[&'a Recorded]) -> Vec<(&'static str, &'a Recorded)> {
    let values = BTreeSet::from_iter(calls.iter().filter_map(|call| written(call)));
    let first_write = calls.iter().filter(|call| written(call).is_some()).map(|call| call.returned).min();

    let mut reads = Vec::new();
    for &call in calls {
        match &call.answer {
            Some(Answer::Value(value)) if values.contains(value) => {}
            Some(Answer::Value(value)) if **value != *NOTHING => reads.push((UNKNOWN_VALUE, call)),
            Some(Answer::Value(_)) if first_write.is_some_and(|first| first < call.called) => {
                reads.push((EMPTY_READ, call))
            }
            _ => {}
        }
    }
    reads
}

/// One problem of each kind, and the calls of the first violation.
pub fn check(all: &[Recorded]) -> (Vec<Problem>, Option<NoOrder<Call, Answer>>) {
    let mut keys: BTreeMap<&Text, Vec<&Recorded>> = BTreeMap::new();
    for call in all.iter().filter(|one| one.call.action.is_on_register() && one.answer != Some(Answer::Failed)) {
        keys.entry(&call.call.key).or_default().push(call);
    }

    let mut problems = Vec::new();
    let mut names = BTreeSet::new();
    let mut first_wrong = None;
    let mut undecided = None;
    for (key, calls) in &keys {
        let settled = settled(calls);
        let Err(mut wrong) = linearize(key.to_string(), &Vec::from_iter(&settled), &Register(NOTHING.into())) else {
            continue;
        };
        if wrong.undecided {
            undecided.get_or_insert(key);
            continue;
        }

        // The report shows the calls as the clients have seen them.
        for call in wrong.order.iter_mut().chain(&mut wrong.stuck) {
            call.clone_from(&all[call.call.number]);
        }
        wrong.stuck.retain(|call| call.answer.is_some());

        let name = name_of(&wrong, calls);
        if names.insert(name) {
            let finding = Finding { wider_name: Some(NO_ORDER.into()), ..Finding::new(name, wrong.to_string()) };
            // No write is lost if a read finds a value that nobody wrote.
            let write = wrong.last_change(&Register(NOTHING.into())).filter(|_| name != UNKNOWN_VALUE);
            let evidence = write.into_iter().chain(wrong.first_stuck());
            problems.push(Problem::Violated(finding, evidence.map(|operation| operation.call.number).collect()));
        }
        first_wrong.get_or_insert(wrong);

        // The search ends at the key's first violation, which may be a known bug.
        for (name, read) in impossible_reads(calls) {
            if names.insert(name) {
                let text = format!(
                    "{name}\n  {:?} at {:.6} got {:?}",
                    read.call,
                    read.at,
                    read.answer.as_ref().unwrap_or(&Answer::Failed)
                );
                let finding = Finding { wider_name: Some(NO_ORDER.into()), ..Finding::new(name, text) };
                problems.push(Problem::Violated(finding, vec![read.call.number]));
            }
        }
    }

    if let Some(key) = undecided {
        problems.push(Problem::Undecided(format!("{key} has too many operations without an answer; use more keys")));
    }
    problems.extend(why_unchecked(all, &keys).map(Problem::Unchecked));
    (problems, first_wrong)
}

/// Registers show nothing unless a read has succeeded on a key on which a write had succeeded before.
fn why_unchecked(all: &[Recorded], keys: &BTreeMap<&Text, Vec<&Recorded>>) -> Option<String> {
    let is_read = |one: &Recorded| is_ok(one) && matches!(one.call.action, Action::Read);
    let is_write = |one: &Recorded| is_ok(one) && written(one).is_some();

    let reads_a_write = |calls: &Vec<&Recorded>| {
        let first_write = calls.iter().filter(|one| is_write(one)).map(|one| one.returned).min();
        calls.iter().any(|one| is_read(one) && first_write.is_some_and(|first| first < one.called))
    };
    if !all.iter().any(|one| one.call.action.is_on_register()) || keys.values().any(reads_a_write) {
        return None;
    }

    let reads = all.iter().filter(|one| is_read(one)).count();
    let writes = all.iter().filter(|one| is_write(one)).count();
    let advice = "raise `for`, or write and read in `checks`";
    Some(format!("no key was read after a write\n  {reads} reads and {writes} writes succeeded; {advice}"))
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::{Seed, SimTime, Stream};

    use super::super::calls::Function;
    use super::*;

    fn draw(rng: &mut Stream, number: usize) -> Recorded {
        let mut value = || -> Text { [NOTHING, "1", "2", "3"][rng.below(4) as usize].into() };
        let [first, second] = [value(), value()];

        let (function, action, answer) = match rng.below(4) {
            0 => (Function::Read, Action::Read, Answer::Value(first)),
            1 => (Function::Write, Action::Write(first), Answer::Done(None)),
            2 => (Function::Cas, Action::Cas(first, second), Answer::Done(None)),
            _ => (Function::Cas, Action::Cas(first, second), Answer::Mismatch),
        };
        let answer = rng.ratio(1, 2).then_some(answer);

        // No two moments are the same.
        let called = 16 * number as u64;
        let returned = if answer.is_some() { called + 16 * rng.below(3) + 1 + number as u64 } else { u64::MAX };
        let call = Call { key: "k".into(), function, action, number };
        Recorded { client: 0, call, answer, called, returned, at: SimTime::ZERO }
    }

    #[test]
    fn settling_the_unanswered_calls_changes_no_verdict() {
        let fits =
            |calls: &[Recorded]| linearize(String::new(), &Vec::from_iter(calls), &Register(NOTHING.into())).is_ok();

        let mut fitting = 0;
        for seed in 0..5000 {
            let rng = &mut Seed(seed).stream("test", 0);
            let calls = Vec::from_iter((0..6).map(|number| draw(rng, number)));

            assert_eq!(fits(&settled(&Vec::from_iter(&calls))), fits(&calls), "{calls:?}");
            fitting += u32::from(fits(&calls));
        }
        assert!((500..4500).contains(&fitting), "{fitting}");
    }
}
