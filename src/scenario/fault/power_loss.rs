//! `power_loss`: a host goes dark, and what was not synced may be lost.

use super::Stop;
use super::kind::{Draw, Syntax};
use super::scene;
use crate::oracle::fault_ledger::Layer;
use crate::world::engine::Capability;

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Stop;

    const NAME: &'static str = "power_loss";
    const BLOCKS: Option<Layer> = Some(Layer::Power);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Stop>> = Some(|scene, dice, lasting| {
        Some(Stop { target: scene.machine(dice)?, restart_after: scene::back(dice, lasting) })
    });

    fn needs(_: &Stop) -> Vec<Capability> {
        vec![Capability::SilentPowerLoss]
    }
}
