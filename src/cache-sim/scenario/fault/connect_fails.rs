//! `connect_fails`: no new connection begins between two groups; those that stand go on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene;
use super::{Direction, everyone};
pub use crate::harness::inject::kinds::connect_fails::ConnectFailure;
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::{Role, Span, Targets};

/// Failing connection attempts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectFails {
    /// One side.
    pub from: Targets,
    /// The other side; all other hosts if not given.
    #[serde(default = "everyone")]
    pub to: Targets,
    /// Which way connections cannot be opened: `out`, from `from` to `to`.
    #[serde(default)]
    pub direction: Direction,
    /// How they fail.
    pub how: ConnectFailure,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(ConnectFails: from -> to by direction, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = ConnectFails;

    const NAME: &'static str = "connect_fails";
    const DRAW: Option<Draw<ConnectFails>> = Some(|scene, dice, lasting| {
        let from = scene.caller(dice)?;
        let to = scene.peers(&from, dice);
        let direction = match scene::direction(dice) {
            // Nobody connects to a mount.
            Direction::In if scene.role(&from) == Some(Role::Fuse) => Direction::Both,
            direction => direction,
        };
        let how = if dice.ratio(1, 2) { ConnectFailure::Refused } else { ConnectFailure::Dropped };
        Some(ConnectFails { from, to, direction, how, lasting: Some(lasting) })
    });

    fn action(links: &ConnectFails) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::connect_fails::ConnectFails { how: links.how }))
    }
}
