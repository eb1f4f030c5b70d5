//! Where journals and blocks lie, also after their process or pod is gone.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::master::offline::StoredJournal;
use stormglass_cache::wire::BlockId;
use stormglass_cache::worker::store::block_named;
use stormglass_cache::worker::store::format::{Header, Origin, inspect};
use stormglass_kube::machine::Executor;

use crate::base::{HostId, ProcessId};
use crate::deployment::cluster::{Cluster, JOURNAL_DIR, by_disk};
use crate::deployment::kubernetes::{Container, Home, Kubernetes, Node, Part, backup_file, is_in_a_container};
use crate::scenario::target::Role;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// A directory with a journal or with blocks.
#[derive(Debug, Clone)]
pub(super) struct Place {
    /// The member or pod that uses it, or did last.
    pub owner: String,
    pub host: HostId,
    pub disk: DiskId,
    /// As the disk has it; none for a volume that is the journal's alone.
    pub dir: Option<String>,
    /// The UID of the pod and the process of its container, on Kubernetes.
    pub pod: Option<(String, ProcessId)>,
    /// Whether it goes with the pod.
    pub ephemeral: bool,
    /// Whether it goes with the power.
    pub volatile: bool,
}

impl Place {
    pub fn is(&self, other: &Self) -> bool {
        (self.disk, &self.dir) == (other.disk, &other.dir)
    }

    /// Whether it is on no volume, so that it goes with its container.
    pub fn is_in_a_container(&self) -> bool {
        self.pod.is_some() && self.dir.as_deref().is_some_and(is_in_a_container)
    }

    /// Whether its container runs. A bare host always gets its process back.
    pub fn attended(&self, lab: &Lab) -> bool {
        self.pod.as_ref().is_none_or(|(_, process)| lab.world.running(*process))
    }

    /// Visits each block file.
    pub fn each_block(&self, lab: &Lab, mut visit: impl FnMut(BlockId, &[u8])) {
        let _no_disk = lab.disks.look(self.disk, |disk| {
            let files = disk.files_of(self.dir.as_deref().unwrap_or_default());
            files
                .filter_map(|(name, bytes)| Some((block_named(name)?, bytes)))
                .for_each(|(block, bytes)| visit(block, bytes));
        });
    }

    pub fn blocks(&self, lab: &Lab) -> BTreeSet<BlockId> {
        let mut blocks = BTreeSet::new();
        self.each_block(lab, |block, _| blocks.extend([block]));
        blocks
    }

    /// The blocks that clients have written here or pinned for a later version of their file.
    pub fn written_blocks(&self, lab: &Lab) -> BTreeSet<BlockId> {
        let mut blocks = BTreeSet::new();
        self.each_block(lab, |block, bytes| {
            if Header::decode(block, bytes).is_ok_and(|header| header.origin == Origin::Written) {
                blocks.insert(block);
            }
        });
        blocks
    }

    /// Those of the `wanted` blocks that clients have written here, and that a power loss could take. Memory promises nothing.
    pub fn unsynced_blocks(&self, lab: &Lab, wanted: impl Fn(BlockId) -> bool) -> BTreeSet<BlockId> {
        let mut unsynced = BTreeSet::new();
        let Some(dir) = self.dir.as_deref().filter(|_| !self.volatile) else { return unsynced };

        let _no_disk = lab.disks.look(self.disk, |disk| {
            let durable = LazyCell::new(|| BTreeMap::from_iter(disk.durable_files_of(dir)));
            for (name, bytes) in disk.files_of(dir) {
                let Some(block) = block_named(name).filter(|block| wanted(*block)) else { continue };

                let is_durable =
                    durable.get(name).is_some_and(|kept| matches!(kept, Cow::Borrowed(_)) || **kept == *bytes);
                if !is_durable && inspect(block, bytes).is_ok_and(|(header, _)| header.origin == Origin::Written) {
                    unsynced.insert(block);
                }
            }
        });
        unsynced
    }

    /// The blocks that a power loss would leave intact, as copies of an object.
    pub fn durable_cached_blocks(&self, lab: &Lab) -> BTreeSet<BlockId> {
        let mut cached = BTreeSet::new();
        let Some(dir) = self.dir.as_deref() else { return cached };

        let _no_disk = lab.disks.look(self.disk, |disk| {
            for (name, bytes) in disk.durable_files_of(dir) {
                let Some(block) = block_named(name) else { continue };
                if inspect(block, &bytes).is_ok_and(|(header, _)| header.origin != Origin::Written) {
                    cached.insert(block);
                }
            }
        });
        cached
    }

    /// Reads the files of its journal as a power loss could leave them. None for memory, and for a volume that is the journal's alone.
    pub fn durable_journal<T>(&self, lab: &Lab, read: impl FnOnce(&BTreeMap<&str, &[u8]>) -> T) -> Option<T> {
        let dir = self.dir.as_deref().filter(|_| !self.volatile)?;

        let result = lab.disks.look(self.disk, |disk| {
            let files = ["log", "snapshots"].map(|name| disk.durable_files_of(&format!("{dir}/{name}")));
            read(&files.iter().flatten().map(|(name, bytes)| (*name, &bytes[..])).collect())
        });
        result.ok()
    }

    /// Whether a power loss would leave its journal as it is.
    pub fn journal_is_synced(&self, lab: &Lab) -> bool {
        let dirs = ["log", "snapshots"].map(|name| format!("{}/{name}", self.dir.as_deref().unwrap_or_default()));
        lab.disks.look(self.disk, |disk| dirs.iter().all(|dir| disk.is_synced(dir))).unwrap_or(true)
    }

    pub fn journal(&self, lab: &Lab) -> Option<StoredJournal> {
        let read = lab.disks.look(self.disk, |disk| match &self.dir {
            Some(dir) => {
                let (log, snapshots) = (format!("{dir}/log"), format!("{dir}/snapshots"));
                StoredJournal::read(&disk.files_of(&log).chain(disk.files_of(&snapshots)).collect())
            }
            None => StoredJournal::read(
                &disk.walk().iter().filter_map(|(path, bytes)| Some((path.as_str(), (*bytes)?))).collect(),
            ),
        });
        read.ok()
    }
}

#[derive(Default)]
pub(super) struct Storage {
    /// Each master's current journal.
    pub journals: BTreeMap<String, Place>,
    /// Every block directory that any worker has used.
    pub stores: Vec<Place>,
    /// The file that the latest master was told to start from.
    pub backup: Option<(DiskId, String)>,
    known: BTreeSet<ProcessId>,
}

impl Storage {
    /// The directories of a cluster on bare hosts; nothing on Kubernetes.
    pub fn new(lab: &Lab, cluster: &Cluster) -> Self {
        let mut storage = Self::default();
        for member in cluster.members.iter().filter(|_| cluster.kubernetes.is_none()) {
            let place = |dir: &str| {
                let ((disk, dir), owner) = (locate(lab, member.host, dir)?, member.plan.name.clone());
                Some(Place {
                    owner,
                    host: member.host,
                    disk,
                    dir: Some(dir),
                    pod: None,
                    ephemeral: false,
                    volatile: member.memory,
                })
            };
            match member.plan.role {
                Role::Master if cluster.programs().journal_host().is_none() => {
                    storage.journals.extend(place(JOURNAL_DIR).map(|place| (place.owner.clone(), place)));
                }
                Role::Worker => storage.stores.extend(member.store.iter().filter_map(|dir| place(dir))),
                _ => {}
            }
        }
        storage
    }

    /// Notes the directories of the containers that have started. Returns the journals that masters have left.
    pub fn refresh(&mut self, lab: &Lab, kubernetes: &Kubernetes, masters: &[String]) -> Vec<Place> {
        let mut left = Vec::new();
        for node in &kubernetes.nodes {
            let mut backup = None;
            node.machine.containers(|all| {
                for container in all {
                    let Some(process) = container.process.filter(|process| !self.known.contains(process)) else {
                        continue;
                    };
                    let place = |dir: &str| place_of(lab, kubernetes, node, container, dir);
                    match &container.part {
                        Part::Master(_, home) if masters.contains(&container.spec.pod.name) => {
                            let new = match home.get() {
                                None => continue,
                                Some(Home::Disk(dir) | Home::Memory(dir)) => place(dir),
                                Some(Home::Volume(handle)) => place("/")
                                    .zip(kubernetes.volumes().get(handle))
                                    .map(|(place, disk)| Place { disk: *disk, dir: None, ..place }),
                            };
                            let Some(new) = new else { continue };
                            left.extend(
                                self.journals.insert(new.owner.clone(), new.clone()).filter(|old| !old.is(&new)),
                            );
                            backup = Some(backup_file(&container.spec).map(|file| container.mounted_at(&file)));
                        }
                        Part::Worker(dirs)
                            if kubernetes.is_subject(&container.spec.pod.namespace, &container.spec.pod.name) =>
                        {
                            let Some(dirs) = dirs.get() else { continue };
                            for new in dirs.iter().filter_map(|dir| place(dir)) {
                                self.stores.retain(|old| !old.is(&new));
                                self.stores.push(new);
                            }
                        }
                        _ => {}
                    }
                    self.known.insert(process);
                }
            });
            if let Some(file) = backup {
                self.backup =
                    file.and_then(|file| locate(lab, node.machine.id.host, &node.machine.on_disk(&file).ok()?));
            }
        }
        left
    }
}

/// The disk that a host's path is on, and the path there.
fn locate(lab: &Lab, host: HostId, path: &str) -> Option<(DiskId, String)> {
    let (disk, mut paths) = by_disk(lab, host, &[path.to_owned()]).pop_first()?;
    Some((disk, paths.pop()?))
}

fn place_of(lab: &Lab, kubernetes: &Kubernetes, node: &Node, container: &Container, path: &str) -> Option<Place> {
    let (host, pod) = (node.machine.id.host, &container.spec.pod);
    let (disk, dir) = locate(lab, host, path)?;
    let volume = kubernetes.volumes().values().any(|volume| *volume == disk);
    Some(Place {
        owner: pod.name.clone(),
        host,
        disk,
        pod: Some((pod.uid.clone(), container.process?)),
        ephemeral: !volume && path.contains(&pod.uid),
        // Apart from volumes, a node mounts only memory beside its root disk.
        volatile: !volume && dir != path,
        dir: Some(dir),
    })
}
