//! `disk_full`: writes beyond a few more bytes fail with `ENOSPC`.

use serde::{Deserialize, Serialize};

use super::{HostFault, Strike};
use crate::base::Stream;
use crate::sim::Sim;
use crate::world::disk::DiskFault;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskFull {
    /// Bytes that still fit, so that a write can be cut short.
    free: u64,
}

impl HostFault for DiskFull {
    const NAME: &'static str = "disk_full";

    fn draw(rng: &mut Stream) -> Self {
        Self { free: (1 << rng.range(0..=14)) - 1 }
    }

    fn inject(self, sim: &Sim, strike: Strike) {
        sim.disk_fault(&strike.target, DiskFault::Full { free: self.free }).lasts(strike.lasting);
    }
}
