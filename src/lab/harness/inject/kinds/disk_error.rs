//! `disk_error`: reads, writes or syncs fail with `EIO`.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::harness::value::Odds;
use crate::world::disk::{self, DiskFault, Pages};

/// Calls that a broken disk fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiskCall {
    /// Reads.
    Read,
    /// Writes.
    Write,
    /// Syncs of files and directories; the data then may or may not be durable, as on Linux.
    Sync,
}

/// Fail disk calls.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiskError {
    /// Which calls.
    #[serde(alias = "calls")]
    pub on: DiskCall,
    /// Probability that a call fails.
    pub odds: Odds,
}

impl Kind for DiskError {
    const NAME: &'static str = "disk_error";
    const HITS: Hits = Hits::Disk;
    const BLOCKS: Option<Layer> = Some(Layer::Disk);

    fn draw(rng: &mut Stream) -> Self {
        let on = [DiskCall::Read, DiskCall::Write, DiskCall::Sync][rng.below(3) as usize];
        Self { on, odds: Odds { num: 1, den: 1 << rng.range(0..=3) } }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let (under, odds) = (String::new(), disk::Odds { num: self.odds.num, den: self.odds.den, limit: u64::MAX });
        let fault = match self.on {
            DiskCall::Read => DiskFault::ReadError { under, odds },
            DiskCall::Write => DiskFault::WriteError { under, odds },
            // As ext4 since Linux 4.13: the pages are marked clean, and what they held is lost.
            DiskCall::Sync => DiskFault::SyncError { under, odds, pages: Pages::Lost },
        };
        Begun::later("calls failed", strike.on_disks(&fault))
    }
}
