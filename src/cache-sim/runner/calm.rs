//! Ends what a storm's parameters do to the world, so that recovery is judged on healthy machines.

use std::collections::BTreeSet;

use super::Runner;
use super::Simulated;
use crate::base::HostId;
use crate::scenario::Parameters;
use crate::world::engine::Clock;

impl Runner<'_, Simulated<'_>> {
    /// Gives disks and links their default latency, and all hosts one time.
    pub(super) fn calm(&self) {
        let (world, disk) = (&self.system.lab.world, Parameters::default().disk);
        self.system.lab.disks.limit_latency(disk.latency.max.0, disk.sync.max.0);
        let hosts: BTreeSet<HostId> = self.cluster.members.iter().map(|member| member.host).collect();
        for &from in hosts.iter().filter(|_| !self.scenario.spec.links.is_empty()) {
            hosts.iter().for_each(|&to| world.set_link(from, to, None));
        }
        // No fault changes a host's drift. Clocks step to the one that is furthest ahead, so none goes back.
        let drifted = |clock: Clock| clock.drift_ppm * self.now().elapsed().as_millis() as i64;
        let ahead = hosts.iter().map(|host| world.clock(*host)).map(|clock| clock.offset_ns + drifted(clock)).max();
        for host in hosts {
            world.set_clock(host, Clock { drift_ppm: 0, offset_ns: ahead.unwrap_or(0) - drifted(world.clock(host)) });
        }
    }
}
