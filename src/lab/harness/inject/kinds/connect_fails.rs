//! `connect_fails`: no new connection begins; those that exist go on.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Rule, Strike};
use crate::harness::link::Direction;
use crate::world::engine::{Capability, SynPolicy};

/// How a connection attempt fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ConnectFailure {
    /// Answered with RST, as by a firewall that rejects: the connect fails at once.
    Refused,
    /// Dropped, as by a firewall that drops: the connect fails after 127 s, or whenever its caller gives up.
    Dropped,
}

/// Fail new connections.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConnectFails {
    /// How they fail.
    pub how: ConnectFailure,
}

impl Kind for ConnectFails {
    const NAME: &'static str = "connect_fails";
    const HITS: Hits = Hits::Link;
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const ON_REQUEST: bool = true;

    fn draw(rng: &mut Stream) -> Self {
        Self { how: if rng.ratio(1, 2) { ConnectFailure::Refused } else { ConnectFailure::Dropped } }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let policy = match self.how {
            ConnectFailure::Refused => SynPolicy::Refuse,
            ConnectFailure::Dropped => SynPolicy::Drop,
        };
        Begun::later("connects refused or dropped", strike.on_links(Rule::Connects(policy)))
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::ConnectFault]
    }
}
