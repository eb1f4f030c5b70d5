//! `thaw`: resumes frozen processes, and ends no other fault.

use super::kind::Syntax;
use crate::scenario::Targets;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Targets;

    const NAME: &'static str = "thaw";
    const REMEDY: bool = true;
}
