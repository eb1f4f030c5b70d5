//! `disk_error`: reads, writes or syncs fail with `EIO`.

use serde::{Deserialize, Serialize};

use super::{HostFault, Strike};
use crate::base::Stream;
use crate::harness::value::Odds;
use crate::sim::Sim;
use crate::world::disk::{self, DiskFault, Pages};

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Calls {
    Read,
    Write,
    /// The unsynced data is lost, as on Linux.
    Sync,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskError {
    calls: Calls,
    odds: Odds,
}

impl HostFault for DiskError {
    const NAME: &'static str = "disk_error";

    fn draw(rng: &mut Stream) -> Self {
        let calls = [Calls::Read, Calls::Write, Calls::Sync][rng.below(3) as usize];
        Self { calls, odds: Odds { num: 1, den: 1 << rng.range(0..=3) } }
    }

    fn inject(self, sim: &Sim, strike: Strike) {
        let (under, odds) = (String::new(), disk::Odds { num: self.odds.num, den: self.odds.den, limit: u64::MAX });
        let fault = match self.calls {
            Calls::Read => DiskFault::ReadError { under, odds },
            Calls::Write => DiskFault::WriteError { under, odds },
            Calls::Sync => DiskFault::SyncError { under, odds, pages: Pages::Lost },
        };
        sim.disk_fault(&strike.target, fault).lasts(strike.lasting);
    }
}
