//! `delete_pod`: pods are deleted as by `kubectl delete pod`; whoever made them makes new ones.

use super::kind::{Draw, Syntax};
use crate::scenario::Targets;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Targets;

    const NAME: &'static str = "delete_pod";
    const NEEDS_KUBERNETES: bool = true;
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Targets>> = Some(|scene, dice, _| scene.pod(dice));
}
