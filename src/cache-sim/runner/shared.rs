//! The fault budget of masters that share a journal: one of them and the journal's store are enough to serve, and ZooKeeper is
//! needed to choose another.

use super::core::largest_group;
use crate::base::HostId;
use crate::deployment::cluster::{Cluster, Life};
use crate::faults::Faults;
use crate::scenario::target::Role;

/// What is missing.
pub(super) enum Lack {
    /// Nobody can write the journal: nothing can be acknowledged.
    Journal(String),
    /// Whoever leads may serve on, and nobody could take his place.
    Choice(String),
}

/// Whether anything is missing. None where masters have journals of their own.
pub(super) fn lack(cluster: &Cluster, faults: &Faults) -> Option<Option<Lack>> {
    let store = store(cluster)?;
    let host = |i: usize| cluster.members[i].host;
    let name = &cluster.members[store].plan.name;
    let free = cluster.of(Role::Master).filter(|&i| cluster.members[i].is_free());
    let able: Vec<usize> = free.filter(|&i| reaches(cluster, faults, i, store)).collect();
    if able.is_empty() {
        return Some(Some(Lack::Journal(format!("no master could reach the journal on {name}"))));
    }
    if faults.spoils(store) {
        return Some(Some(Lack::Choice(format!("the journal's store, {name}, returned injected errors"))));
    }
    let all = cluster.of(Role::ZooKeeper).count();
    let up = cluster.of(Role::ZooKeeper).filter(|&i| cluster.members[i].life == Life::Up);
    let reached = up.filter(|&server| able.iter().any(|&master| faults.talk(host(master), host(server))));
    let hosts: Vec<HostId> = reached.map(host).collect();
    let together = largest_group(&hosts, |a, b| faults.talk(a, b));
    Some(
        (together * 2 <= all)
            .then(|| Lack::Choice(format!("{together} of {all} servers of ZooKeeper could choose a master"))),
    )
}

/// Whether a master can write the journal that it shares. None where masters have journals of their own.
pub(super) fn writes(cluster: &Cluster, faults: &Faults, master: usize) -> Option<bool> {
    let store = store(cluster)?;
    Some(cluster.members[master].life == Life::Up && reaches(cluster, faults, master, store))
}

/// The host of the journal.
fn store(cluster: &Cluster) -> Option<usize> {
    let host = cluster.programs().journal_host()?;
    cluster.of(Role::UnderStore).find(|&i| cluster.members[i].plan.name == host)
}

fn reaches(cluster: &Cluster, faults: &Faults, master: usize, store: usize) -> bool {
    cluster.members[store].life == Life::Up && faults.talk(cluster.members[master].host, cluster.members[store].host)
}
