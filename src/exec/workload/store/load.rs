//! The operations of a client: on its own keys, on the keys of others, and on the registers that all clients share.

use std::ops::RangeInclusive;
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
use crate::workload::wire::Result;
use crate::workload::{host_name, say};

/// The mean pause between two operations of a client.
const PAUSE: Duration = Duration::from_millis(50);
/// A long run gets longer pauses, so that a client makes about so many operations at most.
const MOST_OPERATIONS: u32 = 5000;
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// After the faults, a client waits so long for the end of its stall. The final reads report a system that stays down.
const LONGEST_OVERTIME: Duration = Duration::from_secs(60);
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

impl Client {
    pub async fn make_load(mut self, index: usize, settings: Settings, until: EndOfLoad) {
        let workload = self.workload.clone();
        let now = || workload.world.world_now().elapsed();

        // Each object is a request in the final reads, and a directory on most servers.
        let usual = if workload.system == System::S3 { 4 * PAUSE } else { PAUSE };
        let pause = usual.max(until.get().saturating_sub(now()) / MOST_OPERATIONS);

        let mut is_stalled = false;
        while now() < until.get() || is_stalled && now() < until.get() + LONGEST_OVERTIME {
            let result =
                if now() < until.get() { self.operate(index).await } else { self.create(None).await.map(drop) };
            is_stalled = result.is_err();

            if let Err(error) = result {
                say(&workload.kernel, &settings, &format!("an operation failed: {error}")).await;
                sleep(RETRY_AFTER).await;
            }
            sleep(self.rng.duration(Duration::ZERO, 2 * pause)).await;
        }
    }

    async fn operate(&mut self, index: usize) -> Result {
        let workload = self.workload.clone();

        if workload.has_registers() && self.rng.ratio(1, 3) {
            let access = [Access::Read, Access::Read, Access::Write, Access::CompareAndSet][self.rng.below(4) as usize];
            let register = workload.world.world_now().elapsed().as_secs() / SECONDS_PER_REGISTER;
            return self.access(access, register).await;
        }

        // A stale read is most likely to miss the newest keys.
        let age = if self.rng.ratio(1, 3) { self.rng.below(3) } else { self.rng.below(LATEST) };
        let Some(place) = workload.keys.borrow().len().checked_sub(age as usize + 1) else {
            return self.create(None).await.map(drop);
        };
        let is_own = workload.keys.borrow()[place].writer == Some(index);

        match self.rng.below(4) {
            0 => self.get(place).await,
            1 if is_own && workload.can_delete() => self.change(place, false).await,
            // Nothing says that the request of an HTTP service replaces a value.
            2 if is_own && workload.system != System::Http => self.change(place, true).await,
            _ => {
                // A change would hide the loss of the earlier value, so half of the keys get none.
                let writer = self.rng.ratio(1, 2).then_some(index);
                self.create(writer).await.map(drop)
            }
        }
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
