//! `power_loss`: a host goes dark, and what was not synced may be lost.

use super::Stop;
use super::kind::{Draw, Syntax};
use super::scene;
use crate::harness::inject::kinds::{self, Action};

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Stop;

    const NAME: &'static str = "power_loss";
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Stop>> = Some(|scene, dice, lasting| {
        Some(Stop { target: scene.machine(dice)?, restart_after: scene::back(dice, lasting) })
    });

    fn action(_: &Stop) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::power_loss::PowerLoss {}))
    }
}
