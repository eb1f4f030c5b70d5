//! `disk_read_only`: a file system is remounted read-only, as ext4 does after an error with `errors=remount-ro`.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::world::disk::DiskFault;

/// Remount a disk read-only: writes fail with EROFS. Effective if a write failed.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiskReadOnly {}

impl Kind for DiskReadOnly {
    const NAME: &'static str = "disk_read_only";
    const HITS: Hits = Hits::Disk;
    const BLOCKS: Option<Layer> = Some(Layer::Disk);
    /// On a real host it lasts until an operator repairs the file system.
    const ON_REQUEST: bool = true;

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Begun::later("writes refused", strike.on_disks(&DiskFault::ReadOnly))
    }
}
