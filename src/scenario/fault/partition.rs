//! `partition`: the network between two groups is cut, both ways or one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::everyone;
use super::kind::{Draw, Syntax, hits};
use super::scene::{self, Scene};
use crate::base::Stream;
pub use crate::harness::link::Direction;
use crate::oracle::fault_ledger::Layer;
use crate::scenario::{Span, Targets};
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

impl Syntax for Kind {
    type Fields = Partition;

    const NAME: &'static str = "partition";
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn needs(cut: &Partition) -> Vec<Capability> {
        let both = cut.direction == Direction::Both;
        vec![if both { Capability::Partition } else { Capability::OneWayPartition }]
    }
}
