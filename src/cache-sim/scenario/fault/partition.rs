//! `partition`: the network between two groups is cut, both ways or one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::everyone;
use super::kind::{Draw, Syntax, hits};
use super::scene::{self, Scene};
use crate::base::Stream;
use crate::harness::inject::kinds::{self, Action};
pub use crate::harness::link::Direction;
use crate::scenario::{Span, Targets};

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

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Partition;

    const NAME: &'static str = "partition";
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn action(_: &Partition) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::partition::Partition {}))
    }
}
