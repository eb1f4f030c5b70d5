//! `reset_connections`: what connects two groups is reset at both ends.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Hits, Syntax};
use super::{Direction, everyone};
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::Targets;

/// Connections that are reset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResetConnections {
    /// One side.
    pub from: Targets,
    /// The other side; all other hosts if not given.
    #[serde(default = "everyone")]
    pub to: Targets,
}

impl Hits for ResetConnections {
    fn target(&self) -> &Targets {
        &self.from
    }

    fn peers(&self) -> Option<(&Targets, Direction)> {
        Some((&self.to, Direction::Both))
    }
}

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = ResetConnections;

    const NAME: &'static str = "reset_connections";
    const DRAW: Option<Draw<ResetConnections>> =
        Some(|scene, dice, _| scene.link(dice).map(|(from, to)| ResetConnections { from, to }));

    fn action(_: &ResetConnections) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::reset_connections::ResetConnections {}))
    }
}
