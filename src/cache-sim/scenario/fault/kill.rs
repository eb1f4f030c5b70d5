//! `kill`: a process ends at once, and its kernel resets its connections.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene;
use super::short::{or_targets, target_alone};
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::{Span, Targets};

/// A process or host that is stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Stop {
    /// Target hosts.
    pub target: Targets,
    /// Delay before it restarts. Default: it stays down until a `restart` step or the heal phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_after: Option<Span>,
}

target_alone!(Stop, |target| Stop { target, restart_after: None });

hits!(Stop: target, for restart_after);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Stop;

    const NAME: &'static str = "kill";
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Stop>> = Some(|scene, dice, lasting| {
        Some(Stop { target: scene.program(dice)?, restart_after: scene::back(dice, lasting) })
    });

    fn action(_: &Stop) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::kill::Kill {}))
    }
}
