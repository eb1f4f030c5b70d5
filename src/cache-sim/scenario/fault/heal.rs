//! `heal`: faults end; what was stopped stays so.

use super::kind::Syntax;
use crate::scenario::Targets;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Targets;

    const NAME: &'static str = "heal";
    const REMEDY: bool = true;
}
