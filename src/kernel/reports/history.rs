//! The operations of clients, in Jepsen's terms. Registers, sets, transactions and logs each have a module that checks them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use stormglass_lab::__private::{FailureKind, Finding, LostWrite, lost_write, mark_evidence, show_history};
use stormglass_lab::base::SimTime;
use stormglass_lab::history::{History, NoOrder, Open};
use stormglass_lab::rt::backend::world_now;
use stormglass_lab::sim::Reporter;

use super::calls::{Action, Answer, Call, Function, Recorded, is_ok, timing_of};
use super::evidence::Phases;
use super::logs::Logs;
use super::record::{Problem, Stage, brief};
use super::restores::Timed;
use super::sets::Sets;
use super::stalls::{self, Attempts};
use super::transactions::Transactions;
use super::{Loss, evidence, registers};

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

impl Line {
    fn value(&self) -> Result<&Value, &'static str> {
        self.value.as_ref().ok_or("it needs a `value`")
    }
}

struct Client {
    number: u64,
    open: Option<(Call, Open<Call, Answer>)>,
}

#[derive(Default)]
pub struct Operations {
    /// Whether a program has opened the history.
    pub expected: bool,
    pub is_closed: bool,
    history: History<Call, Answer>,
    count: usize,
    /// When each operation has ended; never, while it is open.
    ends: Vec<SimTime>,
    /// Whether a restore excuses what it may have undone. The caller then asks for the losses.
    pub excuses_restores: bool,
    pub losses: RefCell<Vec<Loss>>,
    /// The violations that built-in workloads have found, with the numbers of the operations that show them.
    pub findings: Vec<(Finding, Vec<usize>)>,
    /// By program and `process`.
    clients: BTreeMap<(u32, String), Client>,
    /// The host of each client, by its number.
    hosts: Vec<String>,
    phases: Phases,
    sets: Sets,
    pub transactions: Transactions,
    logs: Logs,
    is_shown: Cell<bool>,
}

/// An operation of a built-in workload. Nobody knows its outcome, unless it is ended.
pub struct Begun {
    pub number: usize,
    open: Open<Call, Answer>,
}

impl Operations {
    fn client(&mut self, host: &str, name: (u32, String)) -> &mut Client {
        self.clients.entry(name).or_insert_with(|| {
            self.hosts.push(host.into());
            Client { number: self.hosts.len() as u64 - 1, open: None }
        })
    }

    pub fn has_client_on(&self, host: &str) -> bool {
        self.hosts.iter().any(|own| own == host)
    }

    fn numbered(&mut self, key: &str, function: Function, action: Action) -> Call {
        self.count += 1;
        self.ends.push(SimTime::NEVER);
        Call { key: key.into(), function, action, number: self.count - 1 }
    }

    pub fn begin_built_in(&mut self, host: &str, name: &'static str, key: &str, changes_data: bool) -> Begun {
        self.expected = true;

        // No program has the number 0.
        let client = self.client(host, (0, host.into())).number;
        let call = self.numbered(key, Function::BuiltIn(name), Action::BuiltIn { changes_data });
        Begun { number: call.number, open: self.history.call(client, call) }
    }

    pub fn end_built_in(&mut self, begun: Begun, has_succeeded: bool) {
        self.ends[begun.number] = world_now();
        if has_succeeded {
            begun.open.returned(Answer::Done(None));
        }
    }

    /// Those of the clients, which have all ended by `end_of_load`.
    pub fn attempts(&self, end_of_load: SimTime) -> Attempts {
        let all = self.history.operations();
        let load = self.phases.first_of_load.unwrap_or(all.len())..self.phases.first_final.unwrap_or(all.len());
        stalls::attempts_in(&all[load.clone()], &self.ends[load], &self.hosts, end_of_load)
    }

    pub const fn begin_load(&mut self) {
        self.phases.first_of_load = Some(self.count);
    }

    pub const fn begin_final_reads(&mut self) {
        self.phases.first_final = Some(self.count);
        self.transactions.first_final = Some(self.count);
        self.logs.first_final = Some(self.count);
    }

    pub fn show_unchecked(&self) {
        if !self.is_shown.replace(true) {
            show_history(&self.history, None);
        }
    }

    pub fn add(&mut self, (host, program): (&str, u32), line: Value) -> Result<(), String> {
        let line = Line::deserialize(line).map_err(|error| error.to_string())?;
        if self.is_closed {
            return Ok(());
        }

        let name = (program, line.process.to_string());
        let client = self.client(host, name.clone());
        let number = client.number;

        match (line.stage, client.open.take()) {
            (Stage::Invoke, None) => {
                let call = self.invoke(number, &line)?;
                let open = self.history.call(number, call.clone());
                self.clients.insert(name, Client { number, open: Some((call, open)) });
                Ok(())
            }
            (Stage::Invoke, Some(_)) => {
                Err("the last `invoke` of its `process` has no `ok`, `fail` or `info`; give each thread its own".into())
            }
            (_, None) => Err("no `invoke` of its `process` came before it".into()),
            (_, Some((call, open))) => {
                self.ends[call.number] = world_now();
                if let Some(answer) = self.answer(number, &call, &line)? {
                    open.returned(answer);
                }
                Ok(())
            }
        }
    }

    fn invoke(&mut self, client: u64, line: &Line) -> Result<Call, String> {
        let function = line.f.ok_or("an `invoke` needs an `f`")?;
        let key = line.key.to_string();
        let text = |value: &Value| value.to_string().into();

        let action = match function {
            Function::Read => Action::Read,
            Function::List => Action::List,
            Function::Write => Action::Write(text(line.value()?)),
            Function::Cas => match line.value()?.as_array().map(Vec::as_slice) {
                Some([old, new]) => Action::Cas(text(old), text(new)),
                _ => return Err("the `value` of a `cas` is `[OLD, NEW]`".into()),
            },
            Function::Add => {
                self.sets.add(self.count, line.value()?);
                Action::Add(text(line.value()?))
            }
            Function::Txn => {
                self.transactions.invoke(self.count, line.value()?)?;

                let has =
                    |access: &str| line.value.iter().flat_map(Value::as_array).flatten().any(|one| one[0] == access);
                Action::Transaction { text: brief(line.value()?).into(), reads: has("r"), appends: has("append") }
            }
            Function::Append => {
                self.logs.append(&key, self.count, line.value()?)?;
                Action::Append(brief(line.value()?).into())
            }
            Function::Poll => {
                self.logs.seek(&key, client, line.value().unwrap_or(&Value::Null))?;
                Action::Poll
            }
            Function::BuiltIn(_) => unreachable!("no line has this `f`"),
        };
        Ok(self.numbered(&key, function, action))
    }

    /// None if nobody knows the outcome.
    fn answer(&mut self, client: u64, call: &Call, line: &Line) -> Result<Option<Answer>, String> {
        let written_key = line.key.to_string();
        let has_other_key = !line.key.is_null() && written_key != *call.key;
        if has_other_key || line.f.is_some_and(|f| f != call.function) {
            return Err("its `f` or `key` is not that of its `invoke`".into());
        }

        Ok(Some(match (line.stage, call.function) {
            (Stage::Info | Stage::Invoke, _) => return Ok(None),
            (Stage::Fail, _) => Answer::Failed,
            (Stage::Mismatch, Function::Cas) => Answer::Mismatch,
            (Stage::Mismatch, _) => return Err("only a `cas` can end with `mismatch`".into()),
            (Stage::Ok, Function::Read) => Answer::Value(line.value()?.to_string().into()),
            (Stage::Ok, Function::List) => {
                let values = line.value()?.as_array().ok_or("the `value` of a `list` is an array")?;
                if self.logs.has(&call.key) {
                    self.logs.listed(&call.key, call.number, values);
                } else {
                    self.sets.listed(call.number, values);
                }
                Answer::Done(None)
            }
            (Stage::Ok, Function::Poll) => {
                let values =
                    line.value()?.as_array().ok_or("the `value` of a `poll` that has succeeded is an array")?;
                self.logs.polled(&call.key, client, call.number, values);
                Answer::Done(Some(brief(line.value()?).into()))
            }
            (Stage::Ok, Function::Txn) => {
                self.transactions.succeed(call.number, line.value()?)?;
                Answer::Done(Some(brief(line.value()?).into()))
            }
            (Stage::Ok, _) => Answer::Done(None),
        }))
    }

    /// The report follows the write of the first loss. `evidence` has the numbers of the operations that show a loss.
    pub fn add_loss(&self, loss: Loss, evidence: &[usize]) {
        let mut losses = self.losses.borrow_mut();
        if losses.is_empty()
            && let Some(lost) = self.lost_write(&self.history.operations(), evidence)
        {
            lost.note();
        }
        losses.push(loss);
    }

    /// The first acknowledged change among the operations that show a violation, and the last other one.
    fn lost_write(&self, all: &[Recorded], evidence: &[usize]) -> Option<LostWrite> {
        let answered = || evidence.iter().copied().filter(|number| all[*number].answer.is_some());
        let write = answered().find(|number| is_ok(&all[*number]) && all[*number].call.action.changes_data())?;
        lost_write(&self.history, write, answered().rfind(|number| *number != write))
    }

    pub fn check(&self, reporter: &Reporter) {
        /// Fewer successful operations than this get a warning. So do fewer than half of all.
        const FEW: u64 = 10;

        let all = self.history.operations();
        let (problems, unread) = self.verdict(&all);

        let restores = if self.excuses_restores { reporter.restores() } else { Vec::new() };
        let timed = Timed { all: &all, ends: &self.ends };
        let (mut problems, loss) = timed.excuse(problems, &restores, |all| self.problems(all).0);
        if let Some((text, evidence)) = loss {
            self.add_loss(Loss::of_restore(text), &evidence);
        }
        if !self.losses.borrow().is_empty() {
            reporter.count("writes between a snapshot and its restore", timed.excused_writes(&restores));
        }
        problems.extend(
            self.findings.iter().map(|(finding, evidence)| Problem::Violated(finding.clone(), evidence.clone())),
        );

        let last_fault = reporter.time_of_last_fault().map(|ended| [reporter.start_of_last_fault(), ended]);
        reporter.note_covered(|covered| evidence::note(&all, &self.hosts, self.phases, last_fault, covered));

        let succeeded = all.iter().filter(|one| is_ok(one)).count() as u64;
        reporter.count("operations", all.len() as u64);
        reporter.count("operations succeeded", succeeded);

        if problems.is_empty() {
            reporter.count("appends without a final read", unread);
            if unread > 0 {
                reporter.warn("some lists were not read in `checks`, so a loss of their appends would not show".into());
            }

            if 2 * succeeded < all.len() as u64 || (1..FEW).contains(&succeeded) {
                reporter.count("runs with few successes", 1);
                reporter.warn("few operations succeeded, so a pass shows little; raise `for`".into());
            }
        }

        // All of them: one may be a known bug, and must not hide the others.
        for problem in problems {
            match problem {
                Problem::Violated(finding, evidence) => {
                    mark_evidence(&self.history, &evidence);
                    let lost_write = self.lost_write(&all, &evidence).map(Box::new);
                    reporter.report_finding(Finding { lost_write, ..finding });
                }
                Problem::Unchecked(why) => reporter.void(FailureKind::Unchecked, format!("nothing was checked: {why}")),
                Problem::Undecided(why) => {
                    reporter.void(FailureKind::Undecided, format!("the history is undecided: {why}"))
                }
            }
        }
    }

    /// Every violation and each reason why the history shows too little, and how many appends no final read has checked.
    fn verdict(&self, all: &[Recorded]) -> (Vec<Problem>, u64) {
        let (mut problems, first_wrong, unread) = self.problems(all);
        self.is_shown.set(true);
        show_history(&self.history, first_wrong.as_ref());

        if self.expected && all.is_empty() {
            problems.push(Problem::Unchecked("the history is empty\n  a program opened it; flush each line".into()));
        }
        (problems, unread)
    }

    /// What all checks find in these operations, the calls of the first wrong register, and the appends without a final read.
    fn problems(&self, all: &[Recorded]) -> (Vec<Problem>, Option<NoOrder<Call, Answer>>, u64) {
        let (mut problems, first_wrong) = registers::check(all);

        let timings = Vec::from_iter(all.iter().map(timing_of));
        let (of_transactions, unread) = self.transactions.check(&timings);
        problems.extend(of_transactions);
        problems.extend(self.logs.check(&timings));
        problems.extend(self.sets.check(all, self.phases.first_final, |key| self.logs.has(key)));

        (problems, first_wrong, unread)
    }
}

#[cfg(test)]
mod tests;
