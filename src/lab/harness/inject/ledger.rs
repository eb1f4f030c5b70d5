//! The fault ledger: what each fault blocked, and when. A system may enter effects of its own.
//!
//! Only the harness writes it. Only an entry here excuses a crash, a loss or a delay, and only for its target and its time.

use crate::base::{HostId, SimTime};
use crate::harness::step_kinds::StepKind;

/// What a fault blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layer {
    /// The process is ended.
    Process,
    /// The process is paused.
    Scheduling,
    /// The host has no power.
    Power,
    /// The host's links or its resolver.
    Network,
    /// The member's disk.
    Disk,
    /// A server that it depends on answers badly.
    Service,
    /// The node repels pods.
    Placement,
}

/// The effect that the [`Injector`](super::Injector) enters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocked {
    /// What is blocked.
    pub layer: Layer,
    /// The member's name.
    pub member: String,
    /// Its host at that time.
    pub host: HostId,
}

/// The step that an entry traces to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// The fault or the command, as its plan has it.
    pub step: String,
    /// The key of the fault, such as `kill`. It is empty if the step is no fault.
    pub kind: String,
    /// Whether the step asks to discard data. Discarded data is not lost data.
    pub discards: bool,
}

impl Cause {
    /// A fault of this kind, as reports print it.
    pub fn fault(kind: &str, step: impl ToString) -> Self {
        Self { step: step.to_string(), kind: kind.into(), discards: false }
    }

    /// A command or an event that discards nothing.
    pub fn other(step: impl ToString) -> Self {
        Self::fault("", step)
    }

    /// The row of the fault in the table of steps. A fault that only the cache has lacks one.
    pub fn step_kind(&self) -> Option<&'static StepKind> {
        StepKind::of_any_form(&self.kind)
    }
}

/// One effect of one step.
#[derive(Debug, Clone)]
pub struct Entry<E> {
    /// The step.
    pub cause: Cause,
    /// What it did.
    pub effect: E,
    /// When that began.
    pub from: SimTime,
    /// [`SimTime::NEVER`] while it lasts.
    pub until: SimTime,
}

/// The entries of a run.
#[derive(Debug, Clone)]
pub struct Ledger<E> {
    /// In the order in which they were made.
    pub entries: Vec<Entry<E>>,
}

impl<E> Default for Ledger<E> {
    fn default() -> Self {
        Self { entries: Vec::new() }
    }
}

impl<E> Ledger<E> {
    /// Adds an effect without duration.
    pub fn add(&mut self, cause: &Cause, effect: E, at: SimTime) {
        self.entries.push(Entry { cause: cause.clone(), effect, from: at, until: at });
    }

    /// Adds an effect that lasts until its `until` is set. Returns its position.
    pub fn open(&mut self, cause: &Cause, effect: E, from: SimTime) -> usize {
        self.entries.push(Entry { cause: cause.clone(), effect, from, until: SimTime::NEVER });
        self.entries.len() - 1
    }

    /// The entries that overlap this time, the latest first.
    pub fn during(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = &Entry<E>> {
        self.entries.iter().rev().filter(move |entry| entry.from <= until && from <= entry.until)
    }

    /// The latest entry with this effect in this time.
    pub fn find(&self, effect: &E, from: SimTime, until: SimTime) -> Option<&Entry<E>>
    where
        E: PartialEq,
    {
        self.during(from, until).find(|entry| entry.effect == *effect)
    }
}
