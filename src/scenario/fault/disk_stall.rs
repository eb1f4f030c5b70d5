//! `disk_stall`: a disk answers nothing until the fault ends.

use super::Pause;
use super::kind::{Draw, Syntax};
use crate::oracle::fault_ledger::Layer;

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Pause;

    const NAME: &'static str = "disk_stall";
    const BLOCKS: Option<Layer> = Some(Layer::Disk);
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.disk(dice)?, lasting: Some(lasting) }));

    fn refuses_writes(_: &Pause) -> bool {
        true
    }
}
