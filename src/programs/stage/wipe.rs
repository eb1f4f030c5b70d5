//! The canary of a hunt: all servers lose all their data. Checks that do not notice that would notice no smaller loss.

use stormglass_lab::Sim;
use stormglass_lab::world::disk::{DiskId, DiskImage};

use super::Stage;

/// The disks of the servers before their first start, with what a deployment has put on them.
pub struct FreshDisks(Vec<(DiskId, DiskImage)>);

impl Stage {
    /// Call it before any time has passed. Pods get their volumes later, and those start empty.
    pub fn fresh_disks(&self, sim: &Sim) -> FreshDisks {
        let hosts = if self.cluster().is_some() { Vec::new() } else { self.servers() };
        let disks = hosts.iter().flat_map(|host| sim.disks_of(host));

        FreshDisks(disks.filter_map(|disk| Some((disk, sim.unnoticed_snapshot(disk)?))).collect())
    }

    pub fn wipe(&self, sim: &Sim, fresh: &FreshDisks) {
        if let Some(cluster) = self.cluster() {
            cluster.wipe_volumes(sim);
            return sim.fault("wipe", &["all"], |_| 1).end();
        }

        let outages = Vec::from_iter(self.servers().iter().map(|host| sim.power_loss(host)));
        for (disk, image) in &fresh.0 {
            let _exists = sim.lab().disks.restore(*disk, image);
        }
        for outage in outages {
            outage.end();
        }
    }
}
