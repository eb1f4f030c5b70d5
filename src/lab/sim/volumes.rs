//! `snapshot_volumes` and `restore_volumes`, on hosts and on pods.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::past::Restore;
use super::step::{Act, Detail};
use super::{Fault, Sim};
use crate::base::SimTime;
use crate::world::disk::{DiskId, DiskImage};

/// The snapshot that always exists. It has the volumes before their first use.
pub const EMPTY_SNAPSHOT: &str = "empty";

#[derive(Default, Clone)]
pub(super) struct Snapshot {
    at: SimTime,
    images: Rc<Vec<(DiskId, DiskImage)>>,
    /// The power loss of the target in which it was taken.
    outage: Option<u64>,
}

/// By target and name.
pub(super) type Snapshots = BTreeMap<(String, String), Snapshot>;

/// The volumes of a target.
pub struct Volumes {
    /// The disks that a snapshot takes.
    pub disks: Vec<DiskId>,
    /// Kills the processes that use a disk, before it is replaced.
    pub stop_users: StopUsers,
}

type StopUsers = Rc<dyn Fn(&Sim, DiskId)>;

impl Sim {
    /// The number of the power loss in which a host is now; none if the host has power, or if the target is no host.
    fn current_outage(&self, target: &str) -> Option<u64> {
        let is_host = self.hosts.borrow().contains_key(target);
        let (count, is_off) = is_host.then(|| self.power_losses(target))?;
        is_off.then_some(count)
    }

    fn snapshot(&self, target: &str, disks: &[DiskId]) -> Snapshot {
        let images = disks.iter().filter_map(|disk| Some((*disk, self.lab.disks.snapshot(*disk).ok()?)));
        Snapshot { at: self.lab.now(), images: Rc::new(images.collect()), outage: self.current_outage(target) }
    }

    /// Returns how many volumes it has put back. Even an idle volume changes, since a snapshot lacks what was not synced.
    fn restore(&self, target: &str, snapshot: &Snapshot, stop_users: &StopUsers) -> u64 {
        // A host that has had no power since its snapshot has nothing to lose.
        if snapshot.outage.is_some() && snapshot.outage == self.current_outage(target) {
            return 0;
        }

        let mut restored = 0;
        for (disk, image) in snapshot.images.iter() {
            stop_users(self, *disk);
            restored += u64::from(self.lab.disks.restore(*disk, image).is_ok());
        }

        if restored > 0 {
            self.reporter.add_restore(Restore { target: target.into(), snapshot: snapshot.at, at: self.lab.now() });
        }
        restored
    }

    /// For volumes that no deployment has filled. Returns how many it has emptied.
    fn empty(&self, target: &str, volumes: &Volumes) -> u64 {
        let mut emptied = 0;
        for disk in &volumes.disks {
            (volumes.stop_users)(self, *disk);
            emptied += u64::from(self.lab.disks.wipe(*disk).is_ok());
        }

        if emptied > 0 {
            self.reporter.add_restore(Restore { target: target.into(), snapshot: SimTime::ZERO, at: self.lab.now() });
        }
        emptied
    }

    /// Takes a snapshot of these volumes now, and restores it when the fault ends.
    #[doc(hidden)]
    pub fn restore_volumes(&self, target: &str, volumes: Volumes) -> Fault<'_> {
        let snapshot = self.snapshot(target, &volumes.disks);
        let name = target.to_owned();
        self.fault("restore_volumes", &[target], move |sim| sim.restore(&name, &snapshot, &volumes.stop_users))
    }

    /// Carries out `snapshot_volumes` or `restore_volumes` on these volumes.
    #[doc(hidden)]
    pub fn carry_out_on_volumes(&self, act: &Act, volumes: Volumes) {
        let key = |name: &String| (act.target.clone(), name.clone());

        let effects = match &act.detail {
            Detail::SnapshotVolumes { name } => {
                let snapshot = self.snapshot(&act.target, &volumes.disks);
                self.snapshots.borrow_mut().insert(key(name), snapshot.clone());
                snapshot.images.len() as u64
            }
            Detail::RestoreVolumes { name: Some(name) } => {
                let snapshot = self.snapshots.borrow().get(&key(name)).cloned();
                match snapshot {
                    None if name == EMPTY_SNAPSHOT => self.empty(&act.target, &volumes),
                    _ => self.restore(&act.target, &snapshot.unwrap_or_default(), &volumes.stop_users),
                }
            }
            _ => return self.restore_volumes(&act.target, volumes).lasts(act.lasting.unwrap_or_default().0),
        };
        self.fault(act.kind.name, &[&act.target], move |_| effects).end();
    }

    /// Takes a snapshot of all disks of a host, for a later restore by this name. It changes nothing else in the run.
    #[doc(hidden)]
    pub fn keep_snapshot(&self, host: &str, name: &str) {
        let disks = self.disks_of(host).into_iter();
        let images = disks.filter_map(|disk| Some((disk, self.lab.disks.unnoticed_snapshot(disk).ok()?)));

        let snapshot = Snapshot { at: self.lab.now(), images: Rc::new(images.collect()), outage: None };
        self.snapshots.borrow_mut().insert((host.into(), name.into()), snapshot);
    }

    /// Puts a kept snapshot back on a host without power. No oracle hears of it, so it excuses no loss.
    #[doc(hidden)]
    pub fn restore_unnoticed(&self, host: &str, name: &str) {
        let snapshot = self.snapshots.borrow().get(&(host.into(), name.into())).cloned().unwrap_or_default();
        for (disk, image) in snapshot.images.iter() {
            let _exists = self.lab.disks.restore(*disk, image);
        }
    }

    /// The volumes of a host are its disks beside the root. If it has none, they are its root.
    pub(super) fn snapshot_or_restore_host(&self, act: &Act) {
        let disks =
            self.with(&act.target, |host| if host.volumes.is_empty() { host.disks() } else { host.volumes.clone() });
        self.carry_out_on_volumes(act, Volumes { disks, stop_users: Rc::new(Self::restart_hosts_with) });
    }

    fn restart_hosts_with(&self, disk: DiskId) {
        for name in self.hosts_with(disk) {
            for process in self.all_running(&name) {
                self.lab.world.kill(process);
            }
            self.after(Duration::ZERO, move |sim| sim.start(&name));
        }
    }
}
