//! `disk_stall`: a disk answers nothing until the fault ends.

use super::Pause;
use super::kind::{Draw, Syntax};
use crate::harness::inject::kinds::{self, Action};

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Pause;

    const NAME: &'static str = "disk_stall";
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.disk(dice)?, lasting: Some(lasting) }));

    fn refuses_writes(_: &Pause) -> bool {
        true
    }

    fn action(_: &Pause) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::disk_stall::DiskStall {}))
    }
}
