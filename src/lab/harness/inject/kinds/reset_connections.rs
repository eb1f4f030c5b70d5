//! `reset_connections`: both ends of each connection get a reset.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::harness::link::Direction;
use crate::world::engine::Capability;

/// Reset the connections between hosts.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ResetConnections {}

impl Kind for ResetConnections {
    const NAME: &'static str = "reset_connections";
    const HITS: Hits = Hits::Link;
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const LASTS: Option<&'static str> = None;

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let pairs: BTreeSet<_> = strike.ways().iter().map(|way| (way.from.min(way.to), way.from.max(way.to))).collect();
        let reset =
            strike.subject.lab().map(|lab| pairs.into_iter().map(|(a, b)| lab.world.reset_connections(a, b)).sum());
        Begun::at_once("connections reset", reset.unwrap_or_default())
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::ConnectionReset]
    }
}
