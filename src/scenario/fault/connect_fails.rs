//! `connect_fails`: no new connection begins between two groups; those that stand go on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene;
use super::{Direction, everyone};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::{Role, Span, Targets};
use crate::world::engine::Capability;

/// How a connection attempt fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConnectFailure {
    /// Answered with RST, as by a firewall that rejects: the connect fails at once.
    Refused,
    /// Dropped, as by a firewall that drops: the connect fails after 127 s, or whenever its caller gives up.
    Dropped,
}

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

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = ConnectFails;

    const NAME: &'static str = "connect_fails";
    const BLOCKS: Option<Layer> = Some(Layer::Network);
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

    fn needs(_: &ConnectFails) -> Vec<Capability> {
        vec![Capability::ConnectFault]
    }
}
