//! `thaw`: frozen processes go on; nothing else is mended.

use super::kind::Syntax;
use crate::scenario::Targets;

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Targets;

    const NAME: &'static str = "thaw";
    const REMEDY: bool = true;
}
