//! `hold`: what two groups send each other is kept back, and arrives when the fault ends.

use super::kind::{Draw, FaultKind};
use super::{Direction, Partition};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::world::engine::Capability;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Partition;

    const NAME: &'static str = "hold";
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn needs(hold: &Partition) -> Vec<Capability> {
        vec![if hold.direction == Direction::Both { Capability::Hold } else { Capability::OneWayHold }]
    }

    fn begin(hold: &Partition, strike: &mut Strike<'_>) -> Begun {
        let number = strike.number;
        let parts = strike.on_links(
            (&hold.to, hold.direction),
            |counters| counters.held,
            move |site, way| {
                site.lab.world.hold(way.from, way.to);
                site.faults.close(way, number);
            },
            move |site, way| {
                site.lab.world.release(way.from, way.to);
                site.faults.open(way, number);
            },
        );
        Begun::later("segments held", parts)
    }
}
