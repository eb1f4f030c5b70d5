//! Enters in the ledger which member each fault blocks, from its injection to its end.
//!
//! A fault may wait for its first effect. It is in force meanwhile, but is not in the ledger, does not count against fault tolerance,
//! and so excuses nothing.

use std::time::Duration;

use super::ledger::{Blocked, Layer, Ledger};
use super::{Aim, Injector, Ledgered};
use crate::base::{HostId, SimTime};
use crate::world::lab::Lab;

/// A ledger entry that has not ended.
pub(super) struct Blocking {
    entry: usize,
    fault: usize,
    member: usize,
    layer: Layer,
    host: HostId,
    generation: u64,
}

/// A fault that has had no effect yet.
pub(super) struct Waiting {
    number: usize,
    lasting: Duration,
    /// When that was last known.
    idle_at: SimTime,
}

impl Injector {
    pub(super) fn block(&self, subject: &mut impl Ledgered, aim: &Aim, fault: usize) {
        let (Some(layer), now) = (aim.blocks, subject.now()) else { return };
        for &member in &aim.members {
            if matches!(layer, Layer::Process | Layer::Scheduling) && !subject.runs(member) {
                continue;
            }
            let (host, generation) = (subject.host(member), subject.generation(member));
            let effect = Blocked { layer, member: subject.name(member), host }.into();
            let entry = subject.ledger(|ledger| ledger.open(&aim.cause, effect, now));
            self.0.borrow_mut().blocking.push(Blocking { entry, fault, member, layer, host, generation });
        }
    }

    /// Ends the ledger entries whose faults are over; all of them if everything is `healed`.
    pub fn unblock(&self, subject: &mut impl Ledgered, now: SimTime, healed: bool) {
        let mut blocking = std::mem::take(&mut self.0.borrow_mut().blocking);
        blocking.retain(|open| {
            let has_part = || self.0.borrow().all[open.fault].begun.parts.iter().any(|part| part.member == open.member);
            let lasts = !healed
                && subject.is_blocked(open.layer, open.member, open.host, open.generation).unwrap_or_else(has_part);
            if !lasts {
                subject.ledger(|ledger| {
                    let entry = &mut ledger.entries[open.entry];
                    // One that waited in vain never began.
                    (entry.from, entry.until) = (entry.from.min(now), now);
                });
            }
            lasts
        });
        self.0.borrow_mut().blocking = blocking;
    }

    /// The positions of the ledger entries that block a member now.
    pub fn open_entries(&self) -> Vec<usize> {
        self.0.borrow().blocking.iter().filter(|open| !self.waits(open.fault)).map(|open| open.entry).collect()
    }

    /// Keeps the last fault in force until it has an effect, for `wait` at most. It lasts for `lasting` from that effect.
    pub fn await_effect<E>(&self, ledger: &mut Ledger<E>, lasting: Duration, wait: Duration) {
        let Some(number) = self.count().checked_sub(1) else { return };
        let (at, metered) = {
            let active = &self.0.borrow().all[number];
            (active.at, active.begun.parts.iter().any(|part| part.meter.is_some()))
        };
        if metered {
            self.make_due(number, at + wait.max(lasting));
            self.0.borrow_mut().waiting.push(Waiting { number, lasting, idle_at: at });
            self.block_from(ledger, number, SimTime::NEVER);
        }
    }

    /// Starts the time of the waiting faults that have had an effect. Call it before anything asks what the faults excuse.
    pub fn start_clocks<E>(&self, lab: &Lab, ledger: &mut Ledger<E>, now: SimTime) {
        let all = std::mem::take(&mut self.0.borrow_mut().waiting);
        for waiting in all {
            if self.effects(waiting.number, Some(lab)) > 0 {
                self.make_due(waiting.number, now + waiting.lasting);
                self.block_from(ledger, waiting.number, waiting.idle_at);
            } else if !self.0.borrow().all[waiting.number].begun.parts.is_empty() {
                self.0.borrow_mut().waiting.push(Waiting { idle_at: now, ..waiting });
            }
        }
    }

    fn block_from<E>(&self, ledger: &mut Ledger<E>, number: usize, from: SimTime) {
        for open in self.0.borrow().blocking.iter().filter(|open| open.fault == number) {
            ledger.entries[open.entry].from = from;
        }
    }

    /// Whether any of these faults is past its wait.
    pub fn any_began(&self, mut faults: impl Iterator<Item = usize>) -> bool {
        faults.any(|number| !self.waits(number))
    }

    fn waits(&self, number: usize) -> bool {
        self.0.borrow().waiting.iter().any(|waiting| waiting.number == number)
    }
}
