//! `out_of_memory`: the kernel kills a container at its limit.

use super::kind::{Draw, FaultKind};
use crate::oracle::fault_ledger::Layer;
use crate::sim::cluster::Cluster;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::Targets;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Targets;

    const NAME: &'static str = "out_of_memory";
    const BLOCKS: Option<Layer> = Some(Layer::Process);
    const NEEDS_KUBERNETES: bool = true;
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Targets>> = Some(|scene, dice, _| scene.pod(dice));

    fn begin(_: &Targets, strike: &mut Strike<'_>) -> Begun {
        Begun::at_once("processes killed", strike.count(Cluster::out_of_memory))
    }
}
