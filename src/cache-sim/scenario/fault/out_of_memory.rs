//! `out_of_memory`: the kernel kills a container at its limit.

use super::kind::{Draw, Syntax};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::Targets;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Targets;

    const NAME: &'static str = "out_of_memory";
    const BLOCKS: Option<Layer> = Some(Layer::Process);
    const NEEDS_KUBERNETES: bool = true;
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Targets>> = Some(|scene, dice, _| scene.pod(dice));
}
