//! `connect_fails`: no new connection begins between two groups; those that stand go on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, FaultKind, hits};
use super::{Direction, everyone};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::{Role, Span, Targets};
use crate::sim::storm::scene;
use crate::world::engine::{Capability, SynPolicy};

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

impl FaultKind for Kind {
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

    fn begin(links: &ConnectFails, strike: &mut Strike<'_>) -> Begun {
        let policy = match links.how {
            ConnectFailure::Refused => SynPolicy::Refuse,
            ConnectFailure::Dropped => SynPolicy::Drop,
        };
        let number = strike.number;
        let parts = strike.on_links(
            (&links.to, links.direction),
            |counters| counters.syns,
            move |site, way| site.faults.doors.shut(site.lab, (way.from, way.to), number, policy),
            move |site, way| site.faults.doors.open(site.lab, (way.from, way.to), number),
        );
        Begun::later("connects refused or dropped", parts)
    }
}
