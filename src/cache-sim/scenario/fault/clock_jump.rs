//! `clock_jump`: a wall clock is stepped; monotonic time never goes back.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use crate::base::time::nanos;
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::{Span, Targets};

/// A wall clock that is stepped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClockJump {
    /// Hosts whose clock jumps.
    pub target: Targets,
    /// Size of the jump.
    pub by: Span,
    /// Back instead of forward.
    #[serde(default)]
    pub back: bool,
}

hits!(ClockJump: target);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = ClockJump;

    const NAME: &'static str = "clock_jump";
    const DRAW: Option<Draw<ClockJump>> = Some(|scene, dice, lasting| {
        let back = dice.ratio(1, 2);
        if scene.on_kubernetes() {
            // As far as nodes with NTP are apart: Fluid compares the times of two nodes to see whether a master lost its mounts.
            let by = Span::millis(dice.range(1..=500));
            return Some(ClockJump { target: scene.node(dice)?, by, back });
        }
        Some(ClockJump { target: scene.program(dice)?, by: lasting, back })
    });

    fn action(jump: &ClockJump) -> Option<Box<dyn Action>> {
        let by = i64::try_from(nanos(jump.by.0)).unwrap_or(i64::MAX);
        Some(Box::new(kinds::clock_jump::ClockJump { seconds: 0, nanos: if jump.back { -by } else { by } }))
    }
}
