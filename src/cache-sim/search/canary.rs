//! Canaries: storms with a planted bug, which show that a hunt would notice a real one.
//!
//! Rule: they are runs of their own and take no seed's place, and they fly only where they can be caught. One storm may miss its
//! canary; a hunt is blind only when so many have that it is no chance.

use stormglass_planted::Bug;

use crate::scenario::Scenario;
use crate::scenario::workload::Workload;
use crate::storm;

/// The most canaries that a hunt runs.
pub const MOST: u64 = Rules::CACHE.most_canaries.unwrap();

/// To catch it takes faults that move clients to a standby, clients that write and read, and an oracle that orders what they saw.
pub const BUG: Bug = Bug::StandbyReads;
use crate::driver::Rules;
/// Where they fly if no scenario of a hunt fits.
pub const HOME: &str = "goosefs-storm";

/// Whether the storms of a scenario have all that it takes.
pub fn fits(scenario: &Scenario) -> bool {
    let spec = &scenario.spec;
    // No bug can be planted in real Alluxio. Its canary is a calm run in which a written file vanishes.
    if scenario.upstream.is_some() {
        return spec.workload.writes() && storm::why_not_enumerable(scenario).is_none();
    }

    let stormy = spec.storm.as_ref().is_some_and(|storm| storm.faults.is_empty());
    let standbys = spec.tachyon.is_none() && scenario.runtime.masters() > 1;
    stormy
        && standbys
        && Workload { final_checks: Vec::new(), ..spec.workload.clone() } == Workload::default()
        && scenario.bugs().is_none()
}
