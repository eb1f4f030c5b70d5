//! `hold`: links deliver their segments when the fault ends.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Rule, Strike};
use crate::harness::link::Direction;
use crate::world::engine::Capability;

/// Hold the traffic of links.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Hold {}

impl Kind for Hold {
    const NAME: &'static str = "hold";
    const HITS: Hits = Hits::Link;
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const ON_REQUEST: bool = true;

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Begun::later("segments held", strike.on_links(Rule::Hold))
    }

    fn needs(&self, direction: Direction) -> Vec<Capability> {
        vec![if direction == Direction::Both { Capability::Hold } else { Capability::OneWayHold }]
    }
}
