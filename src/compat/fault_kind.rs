//! A released trait that nothing implements or calls any more.

use crate::cache::faults::{Begun, Strike};
use crate::cache::oracle::fault_ledger::Layer;
use crate::cache::scenario::check::FaultCheck;
use crate::cache::scenario::fault::{Draw, Hits};
use crate::world::engine::Capability;

/// Describes a kind of fault. An implementation cannot be registered.
pub trait FaultKind {
    /// Its fields in a scenario file.
    type Fields: Hits;

    /// Its key in a scenario file.
    const NAME: &'static str;
    /// What it blocks on its targets, for the ledger. Without this it excuses no delay.
    #[doc(hidden)]
    const BLOCKS: Option<Layer> = None;
    /// Whether it ends or undoes other faults rather than being one.
    const REMEDY: bool = false;
    /// Whether it is meant to end the leadership of a leader that it hits.
    const ENDS_LEADERSHIP: bool = false;
    /// Whether it hits what only Kubernetes has.
    const NEEDS_KUBERNETES: bool = false;
    /// How storms draw it; those without are for written scenarios.
    const DRAW: Option<Draw<Self::Fields>> = None;

    /// What an engine must be able to do. One that cannot leaves the fault out, by name.
    fn needs(_: &Self::Fields) -> Vec<Capability> {
        Vec::new()
    }

    /// Whether a disk under it takes no writes.
    fn refuses_writes(_: &Self::Fields) -> bool {
        false
    }

    /// Refuses fields that make no sense, beyond hosts that are not there.
    fn check(_: &Self::Fields, _: &mut FaultCheck<'_>) {}

    /// Begins it, and says what of it is to end and how its effect is told.
    fn begin(fields: &Self::Fields, strike: &mut Strike<'_>) -> Begun;
}
