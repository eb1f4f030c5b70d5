//! `restore_volumes`: disks are put back to a snapshot.

use super::VolumeImage;
use super::kind::Syntax;

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = VolumeImage;

    const NAME: &'static str = "restore_volumes";
}
