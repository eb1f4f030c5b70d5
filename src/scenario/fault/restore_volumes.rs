//! `restore_volumes`: disks are put back to a snapshot, used or not.

use super::VolumeImage;
use super::kind::Syntax;

/// The registry entry of this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = VolumeImage;

    const NAME: &'static str = "restore_volumes";
    const NEEDS_KUBERNETES: bool = true;
}
