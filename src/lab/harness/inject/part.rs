//! What an injected fault did to the world: parts that end one by one, each with the proof that it acted.

use std::any::Any;

use super::Subject;
use crate::base::SimTime;
use crate::world::disk::{DiskId, FaultId};
use crate::world::lab::Lab;

/// Ends a part. Returns the effects that only the end shows.
type End = Box<dyn FnOnce(&mut dyn Subject) -> u64>;

/// A number of the world that a fault moves.
pub struct Meter {
    before: u64,
    read: Box<dyn Fn(&Lab) -> u64>,
}

impl Meter {
    /// Counts from now on.
    pub fn new(lab: &Lab, read: impl Fn(&Lab) -> u64 + 'static) -> Self {
        Self { before: read(lab), read: Box::new(read) }
    }

    fn moved(&self, lab: &Lab) -> u64 {
        (self.read)(lab) - self.before
    }
}

/// Who ends a part before its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndedBy {
    /// A `heal`.
    Heal,
    /// A `thaw`, or a `heal`.
    Thaw,
    /// Nobody: what was stopped is started by `restart`, or at the end.
    Nobody,
}

/// What a fault does to one member until it ends.
pub struct Part {
    /// The member that it is on.
    pub member: usize,
    /// When it ends by itself.
    pub until: Option<SimTime>,
    /// Who else ends it.
    pub ended_by: EndedBy,
    /// The disk that it is about.
    pub disk: Option<DiskId>,
    pub(super) meter: Option<Meter>,
    /// The disk's fault, if that returns errors.
    pub(super) errors: Option<FaultId>,
    /// Whether the disk takes no writes at all.
    pub(super) refuses_writes: bool,
    end: End,
}

impl Part {
    /// Lasts as long as the fault, or until it is healed.
    pub fn new(member: usize, end: impl FnOnce(&mut dyn Subject) -> u64 + 'static) -> Self {
        let (ended_by, end) = (EndedBy::Heal, Box::new(end));
        Self { member, until: None, ended_by, disk: None, meter: None, errors: None, refuses_writes: false, end }
    }

    /// As [`Self::new`], with an end that needs the simulated world alone.
    pub fn in_lab(member: usize, end: impl FnOnce(&Lab) + 'static) -> Self {
        Self::new(member, |subject| {
            if let Some(lab) = subject.lab() {
                end(lab);
            }
            0
        })
    }

    /// As [`Self::new`], with an end that only the system's own [`Subject::finish`] can run.
    pub fn own(member: usize, end: impl Any) -> Self {
        Self::new(member, |subject| subject.finish(Box::new(end)))
    }

    /// The member stands still.
    pub fn pause(member: usize, end: impl FnOnce(&mut dyn Subject) -> u64 + 'static) -> Self {
        Self { ended_by: EndedBy::Thaw, ..Self::new(member, end) }
    }

    /// No heal ends it. It concerns the start of the program that was hit, and no later one.
    pub fn for_good(
        member: usize,
        until: Option<SimTime>,
        end: impl FnOnce(&mut dyn Subject) -> u64 + 'static,
    ) -> Self {
        Self { until, ended_by: EndedBy::Nobody, ..Self::new(member, end) }
    }

    /// Starts the member at `until`, unless something else has started it.
    pub fn restart(subject: &dyn Subject, member: usize, until: Option<SimTime>) -> Self {
        let generation = subject.generation(member);
        Self::for_good(member, until, move |subject| {
            subject.start(member, generation);
            0
        })
    }

    /// What it does is told by a meter, from now until it ends.
    pub fn metered(self, meter: impl Into<Option<Meter>>) -> Self {
        Self { meter: meter.into(), ..self }
    }

    /// It is about that disk.
    pub fn on_disk(self, disk: DiskId) -> Self {
        Self { disk: Some(disk), ..self }
    }

    /// What it did so far.
    pub fn effects(&self, lab: &Lab) -> u64 {
        self.meter.as_ref().map_or(0, |meter| meter.moved(lab))
    }

    /// Ends it; gives all that it did. What happens from now on is not its doing.
    pub fn end(self, subject: &mut dyn Subject) -> u64 {
        subject.lab().map_or(0, |lab| self.effects(lab)) + (self.end)(subject)
    }
}

/// What a fault did at once, and what of it is to end.
#[derive(Default)]
pub struct Begun {
    /// What its effect is counted in.
    pub counted: &'static str,
    /// As much as is known already.
    pub effects: u64,
    /// What lasts.
    pub parts: Vec<Part>,
}

impl Begun {
    /// Counted when it strikes.
    pub const fn at_once(counted: &'static str, effects: u64) -> Self {
        Self { counted, effects, parts: Vec::new() }
    }

    /// Counted while it lasts.
    pub const fn later(counted: &'static str, parts: Vec<Part>) -> Self {
        Self { counted, effects: 0, parts }
    }

    /// And this lasts.
    pub fn with(mut self, parts: Vec<Part>) -> Self {
        self.parts.extend(parts);
        self
    }
}
