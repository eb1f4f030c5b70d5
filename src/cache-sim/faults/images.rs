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
        // The journals in a snapshot of hosts are of one moment.
        if cluster.kubernetes.is_none() && members.iter().any(|member| cluster.of(Role::Master).contains(member)) {
            for disk in volumes(cluster, &Vec::from_iter(cluster.of(Role::Master))) {
                self.0.remove(&(disk, name.into()));
            }
        }
        let taken = volumes(cluster, members)
            .into_iter()
            .filter_map(|disk| Some(((disk, name.to_string()), lab.disks.snapshot(disk).ok()?)));
        let taken: Vec<_> = taken.collect();
        let count = taken.len() as u64;
        self.0.extend(taken);
        count
    }

    /// Those of the members of which there is such a snapshot.
    pub fn holders(&self, cluster: &Cluster, members: &[usize], name: &str) -> Vec<usize> {
        let has =
            |member: &usize| volumes(cluster, &[*member]).iter().any(|disk| self.0.contains_key(&(*disk, name.into())));
        members.iter().copied().filter(has).collect()
    }

    /// Puts each volume of the members back to its image, and the journals there with it: these begin anew for whoever judges
    /// them. Gives how many held something else.
    pub fn restore(&self, lab: &Lab, cluster: &mut Cluster, members: &[usize], name: &str) -> u64 {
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
        let changed = |member: usize| volumes(cluster, &[member]).iter().any(|disk| restored.contains(disk));
        let (masters, holders) = (cluster.of(Role::Master), self.holders(cluster, members, name));
        // A master that has been down since the snapshot goes back with the others.
        let all = masters.clone().all(|master| holders.contains(&master)) && masters.clone().any(changed);
        for member in Vec::from_iter(holders.into_iter().filter(|own| changed(*own) || all && masters.contains(own))) {
            cluster.members[member].storage += 1;
        }
        restored.len() as u64
    }
}

/// Why the disks of these hosts cannot go back to a snapshot now.
pub(crate) fn cannot_restore(cluster: &Cluster, members: &[usize]) -> Option<&'static str> {
    let masters = cluster.of(Role::Master);
    let restored = masters.clone().filter(|master| members.contains(master)).count();
    let running = masters.clone().filter(|master| cluster.members[*master].running()).count();
    match () {
        () if cluster.kubernetes.is_some() => None,
        () if members.iter().any(|member| cluster.members[*member].running()) => {
            Some("a disk cannot be replaced under its process; stop that first")
        }
        // Old journals could outvote a newer one, and Raft promises nothing then.
        () if (1..masters.len()).contains(&restored) && running * 2 <= masters.len() => {
            Some("restore all masters in one step and from one snapshot, or some while a majority runs")
        }
        () => None,
    }
}

/// The world's disks behind the members' volumes, each once.
fn volumes(cluster: &Cluster, members: &[usize]) -> Vec<DiskId> {
    let members = members.iter().map(|member| &cluster.members[*member]);
    let Some(kubernetes) = &cluster.kubernetes else {
        let has_journal = cluster.programs().journal_host().is_none();
        let keeps = |role| role == Role::Worker || role == Role::Master && has_journal;
        return members.filter(|own| keeps(own.plan.role) && !own.memory).filter_map(|own| own.disk).collect();
    };
    let handles = members.flat_map(|member| &member.volumes);
    let mut disks: Vec<DiskId> = handles.filter_map(|handle| kubernetes.volumes().get(handle).copied()).collect();
    disks.sort_unstable();
    disks.dedup();
    disks
}
