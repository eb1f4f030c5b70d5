//! `disk_stall`: a disk answers nothing until the fault ends.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::world::disk::DiskFault;

/// Stall all calls to a disk.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiskStall {}

impl Kind for DiskStall {
    const NAME: &'static str = "disk_stall";
    const HITS: Hits = Hits::Disk;
    const BLOCKS: Option<Layer> = Some(Layer::Disk);

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        Begun::later("calls stalled", strike.on_disks(&DiskFault::Stall))
    }
}
