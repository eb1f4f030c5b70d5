//! The canary of a hunt: all servers lose all their data. Checks that do not notice that would notice no smaller loss.

use stormglass_lab::__private::EMPTY_SNAPSHOT;
use stormglass_lab::Sim;

use super::Stage;

impl Stage {
    /// Keeps the servers' disks as a deployment has filled them. Call it before any time has passed.
    /// Pods get their volumes later, and those start empty.
    pub fn keep_empty_disks(&self, sim: &Sim) {
        if self.cluster().is_none() {
            for host in self.servers() {
                sim.keep_snapshot(&host, EMPTY_SNAPSHOT);
            }
        }
    }

    pub fn wipe(&self, sim: &Sim) {
        if let Some(cluster) = self.cluster() {
            cluster.wipe_volumes(sim);
            return sim.fault("wipe", &["all"], |_| 1).end();
        }

        let servers = self.servers();
        let outages = Vec::from_iter(servers.iter().map(|host| sim.power_loss(host)));
        for host in &servers {
            sim.restore_unnoticed(host, EMPTY_SNAPSHOT);
        }
        for outage in outages {
            outage.end();
        }
    }
}
