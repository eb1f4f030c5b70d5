//! `partition`: links drop every segment.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Rule, Strike};
use crate::harness::link::Direction;
use crate::world::engine::Capability;

/// Partition the network.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Partition {}

impl Kind for Partition {
    const NAME: &'static str = "partition";
    const HITS: Hits = Hits::Link;
    const BLOCKS: Option<Layer> = Some(Layer::Network);

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Begun::later("segments stopped", strike.on_links(Rule::Drop))
    }

    fn needs(&self, direction: Direction) -> Vec<Capability> {
        vec![if direction == Direction::Both { Capability::Partition } else { Capability::OneWayPartition }]
    }
}
