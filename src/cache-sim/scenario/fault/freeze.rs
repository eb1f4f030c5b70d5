//! `freeze`: a process stands still and is not told; its kernel goes on acknowledging.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::short::{or_targets, target_alone};
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::{Span, Targets};

/// A target and a duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Pause {
    /// Target hosts.
    pub target: Targets,
    /// Duration. Default: until thawed or healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

target_alone!(Pause, |target| Pause { target, lasting: None });

hits!(Pause: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Pause;

    const NAME: &'static str = "freeze";
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.program(dice)?, lasting: Some(lasting) }));

    fn action(_: &Pause) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::freeze::Freeze {}))
    }
}
