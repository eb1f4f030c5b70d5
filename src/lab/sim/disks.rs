//! The file systems and the extra disks of a test's hosts.

use super::Sim;
use super::tell::mistake;
use crate::rt::backend::Files;
use crate::world::disk::{DiskConfig, DiskId, FileSystemKind};

impl Sim {
    /// Sets the file system of every disk, which decides what a power loss can undo. The default is [`FileSystemKind::Posix`].
    /// Call it first: a change makes all earlier writes durable.
    pub fn filesystem(&self, kind: FileSystemKind) {
        self.lab.disks.set_kind(kind);
    }

    /// Mounts a new, empty disk at the absolute `path` of a host. The host's disk faults and power losses hit it too.
    pub fn add_disk(&self, host: &str, path: &str) {
        let names: Vec<&str> = path.split('/').filter(|name| !["", "."].contains(name)).collect();
        if !path.starts_with('/') || names.is_empty() || names.contains(&"..") {
            mistake(&format!("a disk needs an absolute path below `/`, without `..`; {path:?} is none"));
        }

        let id = self.with(host, |host| host.id);
        let disks = &self.lab.disks;

        // The mount point is a durable directory of the disk above.
        let mut at = String::new();
        for name in names {
            let parent = format!("{at}/");
            at = format!("{parent}{name}");

            let made = disks.create_dir(id, &at).result;
            let _may_exist = made.and_then(|()| disks.sync_end(disks.sync_dir_begin(id, &parent).result?));
        }

        let disk = disks.add_disk(DiskConfig::default());
        if disks.mount(id, &at, disk).is_err() {
            mistake(&format!("`{host}` has a disk at {at} already"));
        }
        self.with(host, |host| host.volumes.push(disk));
    }

    /// The hosts that mount a disk, whether or not their faults hit it.
    pub(super) fn hosts_with(&self, disk: DiskId) -> Vec<String> {
        let mut names = Vec::new();
        for (name, host) in self.hosts.borrow().iter() {
            if self.lab.disks.mounts(host.id).iter().any(|(_, mounted)| *mounted == disk) {
                names.push(name.clone());
            }
        }
        names
    }
}
