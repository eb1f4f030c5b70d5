//! `drain`: a node is emptied for maintenance, as by `kubectl drain --ignore-daemonsets --delete-emptydir-data --force`.

use super::Pause;
use super::kind::{Draw, FaultKind};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::kubernetes::Barrier;
use crate::sim::scenario::check::FaultCheck;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Pause;

    const NAME: &'static str = "drain";
    const BLOCKS: Option<Layer> = Some(Layer::Placement);
    const NEEDS_KUBERNETES: bool = true;
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.node(dice)?, lasting: Some(lasting) }));

    fn check(drain: &Pause, check: &mut FaultCheck<'_>) {
        let fine = check.on_nodes(&drain.target);
        check.field(
            "target",
            fine,
            "only nodes are drained",
            "write node/0, a node's name, zone/NAME, or a master or worker for its node",
        );
    }

    fn begin(_: &Pause, strike: &mut Strike<'_>) -> Begun {
        let parts = strike.on_nodes(Barrier::Cordon);
        let (nodes, now) = (strike.nodes(), strike.site.lab.now());
        let kubernetes = strike.site.cluster.kubernetes.as_mut();
        let evicted = kubernetes.map_or(0, |own| nodes.iter().map(|(_, node)| own.drain(*node, now)).sum());
        Begun::at_once("pods evicted", evicted).with(parts)
    }
}
