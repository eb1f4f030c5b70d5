//! What an injected fault did to the world: parts that end one by one, each with the proof that it acted.

use super::Faults;
use crate::base::SimTime;
use crate::deployment::cluster::Cluster;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// Where faults begin and end.
pub struct Site<'a> {
    /// The world.
    pub lab: &'a Lab,
    /// The cluster that is hit.
    pub cluster: &'a mut Cluster,
    /// What other faults are doing to it.
    pub faults: &'a mut Faults,
}

/// Ends a part. Gives what the end itself shows of the fault's effect.
type End = Box<dyn FnOnce(&mut Site<'_>) -> u64>;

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
    /// Which.
    pub member: usize,
    /// When it ends by itself.
    pub until: Option<SimTime>,
    /// Who else ends it.
    pub ended_by: EndedBy,
    /// The disk that it is about.
    pub disk: Option<DiskId>,
    pub(super) meter: Option<Meter>,
    end: End,
}

impl Part {
    /// Lasts as long as the fault, or until it is healed.
    pub fn new(member: usize, end: impl FnOnce(&mut Site<'_>) -> u64 + 'static) -> Self {
        Self { member, until: None, ended_by: EndedBy::Heal, disk: None, meter: None, end: Box::new(end) }
    }

    /// The member stands still.
    pub fn pause(member: usize, end: impl FnOnce(&mut Site<'_>) -> u64 + 'static) -> Self {
        Self { ended_by: EndedBy::Thaw, ..Self::new(member, end) }
    }

    /// No heal ends it. It concerns the start of the program that was hit, and no later one.
    pub fn for_good(member: usize, until: Option<SimTime>, end: impl FnOnce(&mut Site<'_>) -> u64 + 'static) -> Self {
        Self { until, ended_by: EndedBy::Nobody, ..Self::new(member, end) }
    }

    /// What it does is told by a meter, from now until it ends.
    pub fn metered(self, meter: Meter) -> Self {
        Self { meter: Some(meter), ..self }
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
    pub fn end(self, site: &mut Site<'_>) -> u64 {
        self.effects(site.lab) + (self.end)(site)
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

/// A fault that was injected.
pub struct Active {
    /// In the scenario's words.
    pub fault: String,
    /// Names of the hosts it was aimed at.
    pub hosts: Vec<String>,
    /// When.
    pub at: SimTime,
    /// Whether a disk under it takes no writes.
    pub refuses_writes: bool,
    /// What it did, and what is to end; counted are the parts that have ended.
    pub begun: Begun,
    /// Why it was left out, if the engine cannot express it.
    pub skipped: Option<String>,
}
