//! The operations of clients, in Jepsen's terms, and their two checks: registers are linearizable, and what was added to a set stays.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;

use serde::Deserialize;
use serde_json::Value;
use stormglass_lab::__private::{FailureKind, Reporting};
use stormglass_lab::history::{History, Model, Open, Operation};
use stormglass_lab::sim::Reporter;

/// Values that a message shows.
const SHOWN: usize = 5;
const NOTHING: &str = "null";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    #[serde(rename = "type")]
    stage: Stage,
    f: Option<Function>,
    #[serde(default)]
    process: Value,
    #[serde(default)]
    key: Value,
    #[serde(default, deserialize_with = "present")]
    value: Option<Value>,
    /// For the reader of the program's own log.
    #[serde(default, rename = "error")]
    _error: Value,
}

fn present<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(from).map(Some)
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stage {
    Invoke,
    Ok,
    /// It had no effect, and never will.
    Fail,
    /// Nobody knows.
    Info,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Function {
    Read,
    Write,
    Cas,
    Add,
    List,
}

/// Keys and values are JSON texts.
#[derive(Clone)]
enum Action {
    Read,
    Write(String),
    Cas(String, String),
    Add(String),
    List,
}

#[derive(Clone)]
struct Call {
    key: String,
    action: Action,
    /// The check needs to know that before it places the call.
    failed: Rc<Cell<bool>>,
    number: usize,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = &self.key;
        match &self.action {
            Action::Read => write!(f, "read {key}"),
            Action::Write(value) => write!(f, "write {key} = {value}"),
            Action::Cas(old, new) => write!(f, "cas {key} from {old} to {new}"),
            Action::Add(value) => write!(f, "add {value} to {key}"),
            Action::List => write!(f, "list {key}"),
        }
    }
}

#[derive(Clone, PartialEq)]
enum Answer {
    Done,
    Failed,
    Value(String),
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Done => "ok",
            Self::Failed => "fail",
            Self::Value(value) => value,
        })
    }
}

/// One register, which starts as `null`. Calls on sets pass through it, so that the timeline shows them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Register(String);

impl Model for Register {
    type Call = Call;
    type Answer = Answer;

    fn apply(&mut self, call: &Call) -> Answer {
        match &call.action {
            _ if call.failed.get() => return Answer::Failed,
            Action::Read => return Answer::Value(self.0.clone()),
            Action::Cas(old, _) if *old != self.0 => return Answer::Failed,
            Action::Write(new) | Action::Cas(_, new) => self.0.clone_from(new),
            Action::Add(_) | Action::List => {}
        }
        Answer::Done
    }

    fn key(call: &Call) -> String {
        let alone = call.failed.get() || matches!(call.action, Action::Add(_) | Action::List);
        if alone { format!("#{}", call.number) } else { call.key.clone() }
    }
}

#[derive(Default)]
struct Client {
    number: u64,
    open: Option<(Function, Call, Open<Call, Answer>)>,
}

#[derive(Default)]
pub struct Operations {
    /// Whether a program has opened the history.
    pub expected: bool,
    history: History<Call, Answer>,
    count: usize,
    /// By program and `process`.
    clients: BTreeMap<(u32, String), Client>,
    /// By the number of a `list`: its answer.
    lists: BTreeMap<usize, Vec<String>>,
}

impl Operations {
    pub fn add(&mut self, program: u32, line: Value) -> Result<(), String> {
        let Line { stage, f, process, key, value, .. } = Line::deserialize(line).map_err(|error| error.to_string())?;
        let number = self.clients.len() as u64;
        let client = self.clients.entry((program, process.to_string())).or_insert(Client { number, open: None });
        let value = || value.as_ref().ok_or("it needs a `value`");
        if stage == Stage::Invoke {
            if client.open.is_some() {
                return Err(
                    "the last `invoke` of its `process` has no `ok`, `fail` or `info`; give each thread its own".into(),
                );
            }
            let function = f.ok_or("an `invoke` needs an `f`")?;
            let action = match function {
                Function::Read => Action::Read,
                Function::List => Action::List,
                Function::Write => Action::Write(value()?.to_string()),
                Function::Add => Action::Add(value()?.to_string()),
                Function::Cas => match value()?.as_array().map(Vec::as_slice) {
                    Some([old, new]) => Action::Cas(old.to_string(), new.to_string()),
                    _ => return Err("the `value` of a `cas` is `[OLD, NEW]`".into()),
                },
            };
            let call = Call { key: key.to_string(), action, failed: Rc::default(), number: self.count };
            self.count += 1;
            client.open = Some((function, call.clone(), self.history.call(client.number, call)));
            return Ok(());
        }
        let (function, call, open) = client.open.take().ok_or("no `invoke` of its `process` came before it")?;
        let key = (!key.is_null()).then(|| key.to_string());
        if f.is_some_and(|f| f != function) || key.is_some_and(|key| key != *call.key) {
            return Err("its `f` or `key` is not that of its `invoke`".into());
        }
        call.failed.set(stage == Stage::Fail);
        match (stage, function) {
            (Stage::Info | Stage::Invoke, _) => {}
            (Stage::Fail, _) => open.returned(Answer::Failed),
            (Stage::Ok, Function::Read) => open.returned(Answer::Value(value()?.to_string())),
            (Stage::Ok, Function::List) => {
                let values = value()?.as_array().ok_or("the `value` of a `list` is an array")?;
                self.lists.insert(call.number, values.iter().map(ToString::to_string).collect());
                open.returned(Answer::Done);
            }
            (Stage::Ok, _) => open.returned(Answer::Done),
        }
        Ok(())
    }

    pub fn check(&self, reporter: &Reporter) {
        /// Fewer successful operations than this get a warning. So do fewer than half of all.
        const FEW: u64 = 10;

        let problems = match self.verdict() {
            Ok([(all_name, all), (succeeded_name, succeeded)]) => {
                reporter.count(all_name, all);
                reporter.count(succeeded_name, succeeded);

                if 2 * succeeded < all || (1..FEW).contains(&succeeded) {
                    reporter.count("runs with few successes", 1);
                    reporter.warn("few operations succeeded, so a pass shows little; raise `for`, or lower the storm's `faults_per_minute`".into());
                }
                return;
            }
            Err(problems) => problems,
        };

        // All of them: one may be a known bug, and must not hide the others.
        for problem in problems {
            match problem {
                Problem::Violated(what) => reporter.fail(what),
                Problem::Unchecked(why) => reporter.void(FailureKind::Unchecked, format!("nothing was checked: {why}")),
                Problem::Undecided(why) => {
                    reporter.void(FailureKind::Undecided, format!("the history is undecided: {why}"))
                }
            }
        }
    }

    /// The counts of operations; or else every violation, and each reason why the history shows too little.
    fn verdict(&self) -> Result<[(&'static str, u64); 2], Vec<Problem>> {
        let all = self.history.operations();
        let mut problems = Vec::new();

        let linearizable = self.history.check(&Register(NOTHING.into()));
        if let Some(wrong) = linearizable.as_ref().err().filter(|wrong| !wrong.undecided) {
            problems.push(Problem::Violated(wrong.to_string()));
        }

        let of_sets = || all.iter().filter(|one| matches!(one.call.action, Action::Add(_) | Action::List));
        let sets: BTreeSet<&String> = of_sets().map(|one| &one.call.key).collect();
        for key in sets {
            problems.extend(self.check_set(key, &Vec::from_iter(of_sets().filter(|one| one.call.key == *key))));
        }

        if let Some(wrong) = linearizable.err().filter(|wrong| wrong.undecided) {
            let why = format!("{} has too many operations without an answer; use more keys", wrong.key);
            problems.push(Problem::Undecided(why));
        }

        let succeeded = |action: fn(&Action) -> bool| {
            all.iter().filter(|one| action(&one.call.action) && is_ok(one)).count() as u64
        };
        let called = |action: fn(&Action) -> bool| all.iter().any(|one| action(&one.call.action));
        let on_register: fn(&Action) -> bool = |action| !matches!(action, Action::Add(_) | Action::List);
        let (reads, writes) = (
            succeeded(|action| matches!(action, Action::Read)),
            succeeded(|action| matches!(action, Action::Write(_) | Action::Cas(..))),
        );
        if called(on_register) && !reads_a_write(&all) {
            let advice = "raise `for`, or write and read in `checks`";
            problems.push(Problem::Unchecked(format!(
                "no key was read after a write\n  {reads} reads and {writes} writes succeeded; {advice}"
            )));
        }
        if self.expected && all.is_empty() {
            problems.push(Problem::Unchecked("the history is empty\n  a program opened it; flush each line".into()));
        }
        let counts = [("operations", all.len() as u64), ("operations succeeded", succeeded(|_| true))];

        if problems.is_empty() { Ok(counts) } else { Err(problems) }
    }

    /// A list has every value whose `add` succeeded before it began, or that an earlier list had; and only values that may have been added.
    /// Returns the first violation of each of the two rules.
    fn check_set(&self, key: &str, all: &[&Operation<Call, Answer>]) -> Vec<Problem> {
        let adds = || {
            all.iter()
                .filter_map(|one| if let Action::Add(value) = &one.call.action { Some((*one, value)) } else { None })
        };
        let lists = || all.iter().filter_map(|one| Some((*one, self.lists.get(&one.call.number)?)));
        let some = |values: &BTreeSet<&String>| {
            Vec::from_iter(values.iter().take(SHOWN).map(|value| value.as_str())).join(", ")
        };

        let mut problems = Vec::new();
        let mut has_lost = false;
        let mut has_strange = false;
        for (list, values) in lists() {
            let values: BTreeSet<&String> = values.iter().collect();
            let acknowledged =
                adds().filter(|(add, _)| is_ok(add) && add.returned < list.called).map(|(_, value)| value);
            let seen = lists().filter(|(other, _)| other.returned < list.called).flat_map(|(_, values)| values);
            let lost: BTreeSet<&String> = acknowledged.chain(seen).filter(|value| !values.contains(value)).collect();
            if !lost.is_empty() && !std::mem::replace(&mut has_lost, true) {
                let (count, at) = (lost.len(), list.at);
                problems.push(Problem::Violated(format!(
                    "acknowledged writes were lost\n  the list of {key} at {at:.6} lacks {count}: {}",
                    some(&lost)
                )));
            }
            let possible =
                adds().filter(|(add, _)| !add.call.failed.get() && add.called < list.returned).map(|(_, value)| value);
            let strange = &values - &possible.collect();
            if !strange.is_empty() && !std::mem::replace(&mut has_strange, true) {
                let what = "a list has values that were never added";
                problems.push(Problem::Violated(format!(
                    "{what}\n  the list of {key} at {:.6} has {}",
                    list.at,
                    some(&strange)
                )));
            }
        }
        match adds().filter(|(add, _)| is_ok(add)).map(|(add, _)| add.returned).max() {
            None => problems.push(Problem::Unchecked(format!("no `add` to {key} succeeded"))),
            Some(last) if lists().any(|(list, _)| list.called > last) => {}
            Some(_) => problems.push(Problem::Unchecked(format!("no `list` of {key} succeeded after the last `add`"))),
        }
        problems
    }
}

/// Whether a read succeeded on a key on which a write had succeeded before.
fn reads_a_write(all: &[Operation<Call, Answer>]) -> bool {
    let mut written = BTreeMap::new();
    for write in all.iter().filter(|one| is_ok(one) && matches!(one.call.action, Action::Write(_) | Action::Cas(..))) {
        written
            .entry(&write.call.key)
            .and_modify(|first| *first = write.returned.min(*first))
            .or_insert(write.returned);
    }
    let mut reads = all.iter().filter(|one| is_ok(one) && matches!(one.call.action, Action::Read));
    reads.any(|read| written.get(&read.call.key).is_some_and(|first| *first < read.called))
}

fn is_ok(operation: &Operation<Call, Answer>) -> bool {
    operation.answer.as_ref().is_some_and(|answer| *answer != Answer::Failed)
}

#[derive(Debug)]
enum Problem {
    Violated(String),
    /// The history shows nothing.
    Unchecked(String),
    /// The history is too hard to check.
    Undecided(String),
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each step is `PROCESS TYPE F [VALUE]`.
    fn judge(steps: &str) -> String {
        let mut operations = Operations::default();
        for step in steps.split("; ") {
            let words: Vec<&str> = step.split(' ').collect();
            let mut line = json!({"process": words[0], "type": words[1], "f": words[2], "key": "k"});
            words.get(3).inspect(|value| line["value"] = value.parse().unwrap());
            if let Err(why) = operations.add(1, line) {
                return why;
            }
        }
        format!("{:?}", operations.verdict())
    }

    #[test]
    fn each_check_fires_and_only_then() {
        let (written, added) = ("a invoke write 1; a ok write", "a invoke add 1; a ok add");
        for (before, after, want) in [
            (written, "b invoke read; b ok read 1", "Ok("),
            (written, "b invoke read; b ok read null", "no linearization"),
            (written, "a invoke write 2; a info write; b invoke read; b ok read 1; b invoke read; b ok read 2", "Ok("),
            (written, "a invoke write 2; a fail write; b invoke read; b ok read 2", "no linearization"),
            (written, "a invoke cas [1,2]; a ok cas; b invoke read; b ok read 2", "Ok("),
            (written, "a invoke cas [5,2]; a ok cas; b invoke read; b ok read 2", "no linearization"),
            (written, "b invoke read; b info read", "0 reads and 1 writes"),
            ("b invoke read; b ok read null", written, "no key was read after a write"),
            (written, "b invoke read; b ok read", "needs a `value`"),
            (written, "b ok read 1", "no `invoke`"),
            (written, "b invoke read; b invoke read", "give each thread its own"),
            (added, "a invoke add 2; a info add; b invoke list; b ok list [1]", "Ok("),
            (added, "b invoke list; b ok list []", "were lost"),
            (added, "a invoke add 2; b invoke list; b ok list [1,2]; b invoke list; b ok list [1]", "were lost"),
            (added, "a invoke add 2; a fail add; b invoke list; b ok list [1,2]", "never added"),
            (added, "b invoke list; a invoke add 2; a ok add; b ok list [1]", "after the last `add`"),
            ("a invoke add 1; a info add", "b invoke list; b ok list []", "no `add`"),
        ] {
            let said = judge(&format!("{before}; {after}"));
            assert!(said.contains(want), "{after}: {said}");
        }
    }
}
