//! Snapshots of the cloud's disks or of hosts' own, and disks that are put back to them.

use std::collections::BTreeMap;

use crate::deployment::cluster::Cluster;
use crate::scenario::Role;
use crate::world::disk::{DiskId, DiskImage};
use crate::world::lab::Lab;

/// All that were taken: by disk and name.
#[derive(Default)]
pub(super) struct VolumeImages(BTreeMap<(DiskId, String), DiskImage>);

impl VolumeImages {
    /// Takes one of each volume of the members. Gives how many.
    pub fn take(&mut self, lab: &Lab, cluster: &Cluster, members: &[usize], name: &str) -> u64 {
        let taken = volumes(cluster, members)
            .into_iter()
            .filter_map(|disk| Some(((disk, name.to_string()), lab.disks.snapshot(disk).ok()?)));
        let taken: Vec<_> = taken.collect();
        let count = taken.len() as u64;
        self.0.extend(taken);
        count
    }

    /// Puts each volume of the members back to its image, and the journals there with it: these begin anew for whoever judges
    /// them. Gives how many held something else. A host's own disk cannot be replaced under its running process.
    pub fn restore(&self, lab: &Lab, cluster: &mut Cluster, members: &[usize], name: &str) -> u64 {
        let can = |member: &usize| cluster.kubernetes.is_some() || !cluster.members[*member].running();
        let members = &Vec::from_iter(members.iter().copied().filter(can));
        let put_back = |disk: &DiskId| {
            let Some(image) = self.0.get(&(*disk, name.to_string())) else { return false };
            // After an earlier restore, two different states can have seen the same number of changes.
            let state = || {
                let owned = |(path, bytes): (String, Option<&[u8]>)| (path, bytes.map(<[u8]>::to_vec));
                lab.disks.look(*disk, |now| (now.changes(), now.walk().into_iter().map(owned).collect::<Vec<_>>())).ok()
            };
            let before = state();
            lab.disks.restore(*disk, image).is_ok() && before != state()
        };
        let restored: Vec<DiskId> = volumes(cluster, members).into_iter().filter(put_back).collect();
        for &member in members {
            if volumes(cluster, &[member]).iter().any(|disk| restored.contains(disk)) {
                cluster.members[member].storage += 1;
            }
        }
        restored.len() as u64
    }
}

/// The world's disks behind the members' volumes, each once.
fn volumes(cluster: &Cluster, members: &[usize]) -> Vec<DiskId> {
    let members = members.iter().map(|member| &cluster.members[*member]);
    let Some(kubernetes) = &cluster.kubernetes else {
        let servers = members.filter(|member| matches!(member.plan.role, Role::Master | Role::Worker));
        return servers.filter_map(|member| member.disk).collect();
    };
    let handles = members.flat_map(|member| &member.volumes);
    let mut disks: Vec<DiskId> = handles.filter_map(|handle| kubernetes.volumes().get(handle).copied()).collect();
    disks.sort_unstable();
    disks.dedup();
    disks
}
