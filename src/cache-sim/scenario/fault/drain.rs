//! `drain`: a node is emptied for maintenance, as by `kubectl drain --ignore-daemonsets --delete-emptydir-data --force`.

use super::Pause;
use super::kind::{Draw, Syntax};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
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
}
