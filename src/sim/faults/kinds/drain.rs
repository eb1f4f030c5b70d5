//! `drain`: a node is emptied for maintenance, as by `kubectl drain --ignore-daemonsets --delete-emptydir-data --force`.

use super::Pause;
use super::kind::{Draw, FaultKind};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::kubernetes::Barrier;
use crate::sim::scenario::Role;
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
        let fine = check.only(&drain.target, Role::Node);
        check.field("target", fine, "only nodes are drained", "write nodes, node/0 or a node's name");
    }

    fn begin(_: &Pause, strike: &mut Strike<'_>) -> Begun {
        let parts = strike.on_nodes(Barrier::Cordon);
        let kubernetes = strike.site.cluster.kubernetes.iter();
        let evicted = kubernetes.flat_map(|k| strike.nodes().into_iter().map(|(_, node)| k.evict(node))).sum();
        Begun::at_once("pods evicted", evicted).with(parts)
    }
}
