//! `partition`: the network between two groups is cut, both ways or one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::everyone;
use super::kind::{Draw, FaultKind, hits};
use crate::base::Stream;
pub use crate::harness::link::Direction;
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::{Span, Targets};
use crate::sim::storm::{Scene, scene};
use crate::world::engine::Capability;

/// A network partition between two groups. A host in both groups can still reach itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// One side.
    pub from: Targets,
    /// The other side; all other hosts if not given.
    #[serde(default = "everyone")]
    pub to: Targets,
    /// Direction of the affected traffic.
    #[serde(default)]
    pub direction: Direction,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

impl Partition {
    /// One as storms bring it.
    pub(super) fn draw(scene: &Scene, dice: &mut Stream, lasting: Span) -> Option<Self> {
        let (from, to) = scene.link(dice)?;
        Some(Self { from, to, direction: scene::direction(dice), lasting: Some(lasting) })
    }
}

hits!(Partition: from -> to by direction, for lasting);

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Partition;

    const NAME: &'static str = "partition";
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn needs(cut: &Partition) -> Vec<Capability> {
        let both = cut.direction == Direction::Both;
        vec![if both { Capability::Partition } else { Capability::OneWayPartition }]
    }

    fn begin(cut: &Partition, strike: &mut Strike<'_>) -> Begun {
        let number = strike.number;
        let parts = strike.on_links(
            (&cut.to, cut.direction),
            |counters| counters.blocked,
            move |site, way| {
                site.lab.world.block(way.from, way.to);
                site.faults.close(way, number);
            },
            move |site, way| {
                site.lab.world.unblock(way.from, way.to);
                site.faults.open(way, number);
            },
        );
        Begun::later("segments stopped", parts)
    }
}
