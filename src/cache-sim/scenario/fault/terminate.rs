//! `terminate`: a process is asked to end, and killed after its grace.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene;
use super::short::{or_targets, target_alone};
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::{Span, Targets};

/// A process that receives SIGTERM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Terminate {
    /// Target hosts.
    pub target: Targets,
    /// Grace period before it is killed. Default: 30 s, as in Kubernetes.
    #[serde(default = "grace")]
    pub grace: Span,
    /// Delay before it restarts. Default: it stays down until a `restart` step or the heal phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_after: Option<Span>,
}

/// Kubernetes' default.
const GRACE: Span = Span::secs(30);

const fn grace() -> Span {
    GRACE
}

target_alone!(Terminate, |target| Terminate { target, grace: GRACE, restart_after: None });

hits!(Terminate: target, for restart_after);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Terminate;

    const NAME: &'static str = "terminate";
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Terminate>> = Some(|scene, dice, lasting| {
        let grace = scene::whole(Span(dice.duration(Duration::ZERO, GRACE.0)));
        Some(Terminate { target: scene.program(dice)?, grace, restart_after: scene::back(dice, lasting) })
    });

    fn action(stop: &Terminate) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::terminate::Terminate { grace: Some(stop.grace) }))
    }
}
