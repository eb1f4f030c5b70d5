//! `hold`: what two groups send each other is kept back, and arrives when the fault ends.

use super::kind::{Draw, Syntax};
use super::{Direction, Partition};
use crate::oracle::fault_ledger::Layer;
use crate::world::engine::Capability;

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Partition;

    const NAME: &'static str = "hold";
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn needs(hold: &Partition) -> Vec<Capability> {
        vec![if hold.direction == Direction::Both { Capability::Hold } else { Capability::OneWayHold }]
    }
}
