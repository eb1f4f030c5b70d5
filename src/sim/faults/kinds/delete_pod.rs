//! `delete_pod`: pods are deleted as by `kubectl delete pod`; whoever made them makes new ones.

use super::kind::{Draw, FaultKind};
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::Targets;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Targets;

    const NAME: &'static str = "delete_pod";
    const NEEDS_KUBERNETES: bool = true;
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Targets>> = Some(|scene, dice, _| scene.pod(dice));

    fn begin(_: &Targets, strike: &mut Strike<'_>) -> Begun {
        Begun::at_once("pods deleted", strike.count(|cluster, _, member| cluster.delete_pod(member)))
    }
}
