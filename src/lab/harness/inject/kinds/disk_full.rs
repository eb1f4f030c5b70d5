//! `disk_full`: writes beyond a few more bytes fail with `ENOSPC`.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::world::disk::DiskFault;

/// Fill a disk.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiskFull {
    /// Bytes that still fit, so that a write can be cut short.
    #[serde(default)]
    pub free: u64,
}

impl Kind for DiskFull {
    const NAME: &'static str = "disk_full";
    const HITS: Hits = Hits::Disk;
    const BLOCKS: Option<Layer> = Some(Layer::Disk);

    fn draw(rng: &mut Stream) -> Self {
        Self { free: (1 << rng.range(0..=14)) - 1 }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Begun::later("writes refused", strike.on_disks(&DiskFault::Full { free: self.free }))
    }
}
