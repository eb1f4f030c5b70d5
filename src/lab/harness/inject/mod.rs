//! Fault injection for the cache, users' hosts, pods and live runs: one registry of [`kinds`], one [`Injector`] and one [`ledger`].
//!
//! A fault reaches the system under test only through [`Subject`].

mod blocking;
pub mod kinds;
pub mod ledger;
mod overlaps;
mod part;
mod placed;
mod strike;
mod subject;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use self::blocking::{Blocking, Waiting};
use self::ledger::Cause;
use self::ledger::Layer;
use self::overlaps::Overlaps;
pub use self::overlaps::{Rule, Stacked};
pub use self::part::{Begun, EndedBy, Meter, Part};
pub use self::placed::Placed;
pub use self::strike::{Strike, Way};
pub use self::subject::{Ledgered, Subject};
use super::link::Direction;
use crate::base::{HostId, SimTime};
use crate::world::disk::{DiskId, FaultId};
use crate::world::lab::Lab;

/// When a fault ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lasts {
    /// After this time.
    For(Duration),
    /// At [`Injector::end`].
    UntilEnded,
    /// At a heal, which restarts no process and sets no clock back.
    UntilHealed,
}

/// A fault whose targets are resolved.
#[derive(Debug, Clone)]
pub struct Aim {
    /// The kind of the fault, and its text.
    pub cause: Cause,
    /// What it blocks on its members.
    pub blocks: Option<Layer>,
    /// Whom it hits.
    pub members: Vec<usize>,
    /// The other side of its links.
    pub peers: Vec<usize>,
    /// Which way, seen from the members.
    pub direction: Direction,
    /// When it ends.
    pub lasts: Lasts,
}

/// What became of one fault.
#[derive(Debug, Clone)]
pub struct Summary {
    /// The kind of the fault, and its text.
    pub cause: Cause,
    /// When it was injected.
    pub at: SimTime,
    /// The unit of `effects`.
    pub counted: &'static str,
    /// Its effects so far.
    pub effects: u64,
    /// Why it was left out.
    pub skipped: Option<String>,
}

/// A fault of which a part has ended, and the names of its members.
pub type Ended = (Cause, Vec<String>);

struct Active {
    cause: Cause,
    names: Vec<String>,
    at: SimTime,
    blocks: Option<Layer>,
    /// Its effects include those of the parts that have ended.
    begun: Begun,
    skipped: Option<String>,
}

impl Active {
    fn effects(&self, lab: Option<&Lab>) -> u64 {
        self.begun.effects + lab.map_or(0, |lab| self.begun.parts.iter().map(|part| part.effects(lab)).sum())
    }
}

#[derive(Default)]
struct State {
    /// By number.
    all: Vec<Active>,
    overlaps: Overlaps,
    blocking: Vec<Blocking>,
    waiting: Vec<Waiting>,
}

/// The faults of one run. Clones are the same one, and none is borrowed while a fault begins or ends.
#[derive(Clone, Default)]
pub struct Injector(Rc<RefCell<State>>);

impl Injector {
    /// Enters a fault in the ledger, and begins it. `begin` gets the fault's number, which this call also returns.
    pub fn inject<S: Ledgered>(&self, subject: &mut S, aim: &Aim, begin: impl FnOnce(&mut S, usize) -> Begun) -> usize {
        let (number, at) = (self.count(), subject.now());
        self.block(subject, aim, number);
        let mut begun = begin(subject, number);
        if let Lasts::For(time) = aim.lasts {
            begun.parts.iter_mut().for_each(|part| _ = part.until.get_or_insert(at + time));
        }
        let names = aim.members.iter().map(|member| subject.name(*member)).collect();
        self.0.borrow_mut().all.push(Active {
            cause: aim.cause.clone(),
            names,
            at,
            blocks: aim.blocks,
            begun,
            skipped: None,
        });
        number
    }

    /// Records a fault that the engine cannot express.
    pub fn skip(&self, cause: Cause, at: SimTime, why: String) {
        let begun = Begun::default();
        self.0.borrow_mut().all.push(Active { cause, names: Vec::new(), at, blocks: None, begun, skipped: Some(why) });
    }

    /// The number of the next fault.
    pub fn count(&self) -> usize {
        self.0.borrow().all.len()
    }

    /// Adds parts to a fault that has begun.
    pub fn extend(&self, number: usize, parts: Vec<Part>) {
        self.0.borrow_mut().all[number].begun.parts.extend(parts);
    }

    /// Makes what is left of a fault due at this time.
    pub fn make_due(&self, number: usize, at: SimTime) {
        self.0.borrow_mut().all[number].begun.parts.iter_mut().for_each(|part| part.until = Some(at));
    }

    /// When the next part of a fault is due to end.
    pub fn next_due(&self) -> Option<SimTime> {
        self.0.borrow().all.iter().flat_map(|active| &active.begun.parts).filter_map(|part| part.until).min()
    }

    /// Ends the parts that are due.
    pub fn expire(&self, subject: &mut dyn Subject, now: SimTime) -> Vec<Ended> {
        self.end_parts(subject, |_, part| part.until.is_some_and(|at| at <= now))
    }

    /// Ends the cuts, disk faults and pauses of these members. Stopped programs stay stopped.
    pub fn heal(&self, subject: &mut dyn Subject, members: &[usize]) -> Vec<Ended> {
        self.end_parts(subject, |_, part| part.ended_by != EndedBy::Nobody && members.contains(&part.member))
    }

    /// Ends the pauses of these members.
    pub fn thaw(&self, subject: &mut dyn Subject, members: &[usize]) -> Vec<Ended> {
        self.end_parts(subject, |_, part| part.ended_by == EndedBy::Thaw && members.contains(&part.member))
    }

    /// Ends one fault, and returns all its effects.
    pub fn end(&self, subject: &mut dyn Subject, number: usize) -> u64 {
        self.end_of(subject, number, |_| true);
        self.effects(number, None)
    }

    /// Ends the parts that `due` picks. It also gets the number of the part's fault.
    pub fn end_parts(&self, subject: &mut dyn Subject, due: impl Fn(usize, &Part) -> bool) -> Vec<Ended> {
        let (mut ended, mut from) = (Vec::new(), 0);
        let next = |from: usize| {
            let all = &self.0.borrow().all;
            (from..all.len()).find(|&number| all[number].begun.parts.iter().any(|part| due(number, part)))
        };
        while let Some(number) = next(from) {
            self.end_of(subject, number, |part| due(number, part));
            let active = &self.0.borrow().all[number];
            ended.push((active.cause.clone(), active.names.clone()));
            from = number + 1;
        }
        ended
    }

    fn end_of(&self, subject: &mut dyn Subject, number: usize, due: impl Fn(&Part) -> bool) {
        let parts: Vec<Part> = self.0.borrow_mut().all[number].begun.parts.extract_if(.., |part| due(part)).collect();
        let effects: u64 = parts.into_iter().map(|part| part.end(subject)).sum();
        self.0.borrow_mut().all[number].begun.effects += effects;
    }

    /// The effects of a fault so far.
    pub fn effects(&self, number: usize, lab: Option<&Lab>) -> u64 {
        self.0.borrow().all[number].effects(lab)
    }

    /// What became of each fault so far.
    pub fn summaries(&self, lab: Option<&Lab>) -> Vec<Summary> {
        let summary = |active: &Active| Summary {
            cause: active.cause.clone(),
            at: active.at,
            counted: active.begun.counted,
            effects: active.effects(lab),
            skipped: active.skipped.clone(),
        };
        self.0.borrow().all.iter().map(summary).collect()
    }

    /// Whether no part of any fault is left.
    pub fn is_idle(&self) -> bool {
        self.0.borrow().all.iter().all(|active| active.begun.parts.is_empty())
    }

    /// Whether a fault that blocks one of these layers lasts on the member.
    pub fn blocks(&self, member: usize, layers: &[Layer]) -> bool {
        let lasts = |active: &Active| {
            active.begun.parts.iter().any(|part| part.member == member)
                && active.blocks.is_some_and(|layer| layers.contains(&layer))
        };
        self.0.borrow().all.iter().any(lasts)
    }

    /// The disks on which a fault returns errors.
    pub fn errors_of(&self, number: usize) -> Vec<(DiskId, FaultId)> {
        self.0.borrow().all[number].begun.parts.iter().filter_map(|part| part.disk.zip(part.errors)).collect()
    }

    /// Whether a fault makes a disk return errors.
    pub fn disk_fails(&self, disk: DiskId) -> bool {
        self.any_part(|part| part.disk == Some(disk) && part.errors.is_some())
    }

    /// Whether a fault is on a disk.
    pub fn on_disk(&self, disk: DiskId) -> bool {
        self.any_part(|part| part.disk == Some(disk))
    }

    /// Whether a disk takes no writes: it is full, stalled, or fails every write or sync.
    pub fn disk_refuses(&self, disk: DiskId) -> bool {
        self.any_part(|part| part.disk == Some(disk) && part.refuses_writes)
    }

    fn any_part(&self, picks: impl Fn(&Part) -> bool) -> bool {
        let all = &self.0.borrow().all;
        self.any_began((0..all.len()).filter(|number| all[*number].begun.parts.iter().any(&picks)))
    }

    /// Whether a partition or a hold keeps the member from others.
    pub fn cut_off(&self, member: usize) -> bool {
        self.any_began(self.0.borrow().overlaps.cuts_of(member))
    }

    /// Whether any member was ever cut off.
    pub fn cut_anyone(&self) -> bool {
        self.0.borrow().overlaps.cut_anyone()
    }

    /// Whether two hosts hear each other, as far as partitions and holds go.
    pub fn talk(&self, a: HostId, b: HostId) -> bool {
        !self.any_began(self.0.borrow().overlaps.cuts_between(a, b))
    }

    fn overlaps<R>(&self, change: impl FnOnce(&mut Overlaps) -> R) -> R {
        change(&mut self.0.borrow_mut().overlaps)
    }
}
