//! The operations of a client: on its own keys, on the keys of others, and on the registers that all clients share.

use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_kernel::settings::Settings;
use stormglass_lab::base::SimTime;
use stormglass_lab::rt::time::sleep;

use super::client::Client;
use super::model::{Change, Key};
use super::promise::Order;
use super::report::Wrong;
use crate::scenario::System;
use crate::workload::EndOfLoad;
use crate::workload::recovery::{Recovery, Stalls, Traffic};
use crate::workload::wire::Result;
use crate::workload::{host_name, say};

/// The mean pause between two operations of a client.
const PAUSE: Duration = Duration::from_millis(50);
/// A long run gets longer pauses, so that a client makes about so many operations at most.
const MOST_OPERATIONS: u32 = 5000;
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// Bytes of a value. One in twenty is long, so that it spans pages, or is too large for an object's metadata.
const SHORT_VALUES: RangeInclusive<u64> = 1..=60;
const LONG_VALUES: RangeInclusive<u64> = 3000..=12_000;
const LONG_OBJECTS: RangeInclusive<u64> = 150_000..=300_000;
/// Only so many of the latest keys are read and changed.
const LATEST: u64 = 100;
/// The clients then move on to a new register, which keeps its check short.
const SECONDS_PER_REGISTER: u64 = 5;

#[derive(Clone, Copy)]
pub enum Access {
    Read,
    Write,
    CompareAndSet,
}

/// One turn of a client. A number is the place of a key, or that of a register.
#[derive(Clone, Copy)]
enum Operation {
    Create { writer: Option<usize> },
    Overwrite(usize),
    Delete(usize),
    Get(usize),
    OnRegister(Access, u64),
}

impl Operation {
    const fn traffic(self) -> Traffic {
        match self {
            Self::Get(_) | Self::OnRegister(Access::Read, _) => Traffic::Reads,
            _ => Traffic::Writes,
        }
    }
}

impl Client {
    pub async fn make_load(mut self, index: usize, settings: Settings, until: EndOfLoad, recovery: Rc<Recovery>) {
        let duration = until.get().saturating_sub(self.workload.world.world_now().elapsed());

        // Each object is a request in the final reads, and a directory on most servers.
        let usual = if self.workload.system == System::S3 { 4 * PAUSE } else { PAUSE };
        let pause = usual.max(duration / MOST_OPERATIONS);

        let mut stalls = Stalls::new(recovery);
        while stalls.goes_on() {
            let operation = if stalls.is_load_over() { Operation::Create { writer: None } } else { self.draw(index) };
            self.attempt(operation, &mut stalls, &settings).await;

            // Wrong reads are most likely in an outage, so a read follows each write for as long as that lasts.
            if (stalls.is_stalled() || stalls.is_load_over())
                && operation.traffic() == Traffic::Writes
                && let Some(place) = self.pick_acknowledged_key()
            {
                self.attempt(Operation::Get(place), &mut stalls, &settings).await;
            }
            sleep(self.rng.duration(Duration::ZERO, 2 * pause)).await;
        }
    }

    async fn attempt(&mut self, operation: Operation, stalls: &mut Stalls, settings: &Settings) {
        let began = self.workload.world.world_now();
        let result = match operation {
            Operation::Create { writer } => self.create(writer).await.map(drop),
            Operation::Overwrite(place) => self.change(place, true).await,
            Operation::Delete(place) => self.change(place, false).await,
            Operation::Get(place) => self.get(place).await,
            Operation::OnRegister(access, register) => self.access(access, register).await,
        };
        stalls.note(operation.traffic(), began, &result);

        if let Err(error) = result {
            say(&self.workload.kernel, settings, &format!("an operation failed: {error}")).await;
            sleep(RETRY_AFTER).await;
        }
    }

    fn draw(&mut self, index: usize) -> Operation {
        let workload = self.workload.clone();

        if workload.has_registers() && self.rng.ratio(1, 3) {
            let access = [Access::Read, Access::Read, Access::Write, Access::CompareAndSet][self.rng.below(4) as usize];
            let register = workload.world.world_now().elapsed().as_secs() / SECONDS_PER_REGISTER;
            return Operation::OnRegister(access, register);
        }

        let age = self.draw_age();
        let Some(place) = workload.keys.borrow().len().checked_sub(age + 1) else {
            return Operation::Create { writer: None };
        };
        let is_own = workload.keys.borrow()[place].writer == Some(index);

        match self.rng.below(4) {
            0 => Operation::Get(place),
            1 if is_own && workload.can_delete() => Operation::Delete(place),
            // Nothing says that the request of an HTTP service replaces a value.
            2 if is_own && workload.system != System::Http => Operation::Overwrite(place),
            // A change would hide the loss of the earlier value, so half of the keys get none.
            _ => Operation::Create { writer: self.rng.ratio(1, 2).then_some(index) },
        }
    }

    /// A stale read is most likely to miss the newest keys.
    fn draw_age(&mut self) -> usize {
        let ages = if self.rng.ratio(1, 3) { 3 } else { LATEST };
        self.rng.below(ages) as usize
    }

    /// An outage fills the latest places with keys in doubt, for which any answer is right.
    fn pick_acknowledged_key(&mut self) -> Option<usize> {
        let age = self.draw_age();
        let keys = self.workload.keys.borrow();
        let is_acknowledged = |place: &usize| keys[*place].changes.iter().any(Change::is_acknowledged);

        (0..keys.len()).rev().filter(is_acknowledged).take(age + 1).last()
    }

    /// Writes a new key, and returns its place.
    pub async fn create(&mut self, writer: Option<usize>) -> Result<usize> {
        let place = self.workload.keys.borrow().len();
        let name = format!("sg{}k{place}", self.workload.number);

        self.workload.keys.borrow_mut().push(Key { name, writer, changes: Vec::new() });
        self.change(place, true).await.map(|()| place)
    }

    /// Gives a key a new value, or deletes it.
    pub async fn change(&mut self, place: usize, is_put: bool) -> Result {
        let workload = self.workload.clone();
        let lengths = match workload.system {
            System::Http => 1..=1,
            _ if self.rng.ratio(19, 20) => SHORT_VALUES,
            System::S3 => LONG_OBJECTS,
            _ => LONG_VALUES,
        };

        let name = workload.keys.borrow()[place].name.clone();
        let value = is_put.then(|| workload.keys.borrow()[place].next_value(self.rng.range(lengths) as usize));
        let begun = workload.begin_operation(if is_put { "put" } else { "delete" }, &name, true);
        workload.keys.borrow_mut()[place].changes.push(Change {
            value: value.clone(),
            began: workload.world.world_now(),
            acknowledged: SimTime::NEVER,
            member: String::new(),
            number: begun.number,
        });

        let result = match &value {
            Some(value) => self.call(async |session| session.put(&name, value).await).await,
            None => self.call(async |session| session.delete(&name).await).await,
        };
        workload.kernel.reports().end_operation(begun, result.is_ok());

        let key = &mut workload.keys.borrow_mut()[place];
        if result.is_err() || !is_put {
            key.writer = None;
        }

        let ((), member) = result?;
        workload.note_write_on(&member);
        if let Some(change) = key.changes.last_mut() {
            change.acknowledged = workload.world.world_now();
            change.member = member;
        }
        Ok(())
    }

    pub async fn get(&mut self, place: usize) -> Result {
        let workload = self.workload.clone();
        let name = workload.keys.borrow()[place].name.clone();
        let began = workload.world.world_now();

        let begun = workload.begin_operation("get", &name, false);
        let number = begun.number;
        let result = self.call(async |session| session.get(&name).await).await;
        workload.kernel.reports().end_operation(begun, result.is_ok());

        let (seen, member) = result?;
        let key = &mut workload.keys.borrow_mut()[place];
        if let Some((damage, missed)) = key.judge(seen.as_deref(), began) {
            key.writer = None;

            // Even a stale read must have a value that somebody wrote.
            if workload.promise.borrow().order != Order::None || missed.is_empty() {
                let wrong = Wrong { damage, key: name, seen, missed, member, at: workload.world.world_now(), number };
                workload.findings.borrow_mut().early.push(wrong);
            }
        }
        Ok(())
    }

    /// The check of the history's registers judges these operations.
    pub async fn access(&mut self, access: Access, register: u64) -> Result {
        let workload = self.workload.clone();
        let host = host_name(&*workload.world);
        let report = |line: Value| workload.kernel.reports().add_line(&host, line);

        let key = format!("sg{}r{register}", workload.number);
        let old = workload.registers.borrow_mut().entry(register).or_default().clone();
        let new = format!("{:x}", self.rng.bits() >> 16);

        let result = match access {
            Access::Read => {
                report(json!({"type": "invoke", "f": "read", "key": key}));
                let answer = self.call(async |session| session.get(&key).await).await;
                answer.map(|(value, _)| json!({"type": "ok", "value": value}))
            }
            Access::CompareAndSet if workload.system.has_compare_and_set() && !old.is_empty() => {
                report(json!({"type": "invoke", "f": "cas", "key": key, "value": [old, new]}));
                let answer = self.call(async |session| session.compare_and_set(&key, &old, &new).await).await;
                answer.map(|(is_set, _)| json!({"type": if is_set { "ok" } else { "mismatch" }}))
            }
            Access::Write | Access::CompareAndSet => {
                report(json!({"type": "invoke", "f": "write", "key": key, "value": new}));
                self.call(async |session| session.put(&key, &new).await).await.map(|_| json!({"type": "ok"}))
            }
        };

        let end = result.clone().unwrap_or_else(|_| json!({"type": "info"}));
        if let Some(value) = end["value"].as_str().filter(|value| value.chars().all(|c| c.is_ascii_hexdigit())) {
            workload.registers.borrow_mut().insert(register, value.into());
        }
        report(end);
        result.map(drop)
    }
}
