//! `hold`: what two groups send each other is kept back, and arrives when the fault ends.

use super::Partition;
use super::kind::{Draw, Syntax};
use crate::harness::inject::kinds::{self, Action};

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Partition;

    const NAME: &'static str = "hold";
    const DRAW: Option<Draw<Partition>> = Some(Partition::draw);

    fn action(_: &Partition) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::hold::Hold {}))
    }
}
