//! Mount propagation between a node and a container that runs a real program.
//!
//! | `mountPropagation` | the container sees | the node sees |
//! |---|---|---|
//! | `None` | the mounts at and below the volume's source when the container started | nothing |
//! | `HostToContainer` | also the later ones | nothing |
//! | `Bidirectional` | also the later ones | what the container mounts and unmounts in the volume |

use std::sync::Arc;

use super::{Base, Executor};
use crate::csi::mount::{FileSystem, Mount, MountTable, below, is_within};
use crate::rt::mounts::{self as kernel, FuseMount};
use crate::runtime::{ContainerMount, Propagation};

/// The FUSE mounts of a node, as the volumes of one container reach them.
pub struct NodeMounts<E: Executor> {
    node: Arc<Base<E>>,
    volumes: Vec<ContainerMount>,
    at_start: MountTable,
}

/// `path`, moved from below one directory to below another.
fn moved(path: &str, from: &str, to: &str) -> String {
    below(to, &path[from.trim_end_matches('/').len()..])
}

const fn session_of(mount: &Mount) -> Option<u64> {
    match mount.place.fs {
        FileSystem::Fuse { session, .. } => Some(session),
        _ => None,
    }
}

impl<E: Executor> NodeMounts<E> {
    /// For a container that starts now.
    pub fn new(node: Arc<Base<E>>, volumes: Vec<ContainerMount>) -> Self {
        let at_start = node.state().table.clone();
        Self { node, volumes, at_start }
    }

    /// Whether the daemon of the container's latest mount has gone.
    pub fn is_disconnected(&self) -> bool {
        let Some((_, latest)) = kernel::Propagation::mounts(self).pop() else { return false };
        !self.node.state().table.answers(&FileSystem::Fuse { session: latest.session, server: String::new() })
    }

    /// The node's path of a container's path, if mounts there reach the node.
    fn shared_path(&self, path: &str) -> Option<String> {
        let holders = self.volumes.iter().filter(|volume| is_within(path, &volume.target));
        let volume = holders.max_by_key(|volume| volume.target.len())?;
        (volume.propagation == Propagation::Bidirectional).then(|| moved(path, &volume.target, &volume.source))
    }

    /// The mounts in one volume, each with its number on the node.
    fn in_volume(&self, volume: &ContainerMount, now: &MountTable) -> Vec<(u64, FuseMount)> {
        let mut found = Vec::new();

        // The volume itself is a bind mount. It stays, whatever the node unmounts.
        let holders = self.at_start.mounts().iter().filter(|mount| is_within(&volume.source, &mount.target));
        let base = holders.max_by_key(|mount| (mount.target.len(), mount.id));
        if let Some(base) = base
            && let Some(session) = session_of(base)
        {
            let directory = moved(&volume.source, &base.target, &base.place.path);
            let read_only = volume.read_only || base.place.read_only;
            found.push((base.id, FuseMount { at: below(&volume.target, ""), session, directory, read_only }));
        }

        let table = if volume.propagation == Propagation::Private { &self.at_start } else { now };
        for mount in table.mounts() {
            if let Some(session) = session_of(mount)
                && is_within(&mount.target, &volume.source)
                && base.is_none_or(|base| mount.id > base.id)
            {
                // `readOnly` is not recursive.
                let read_only = mount.place.read_only;
                let at = moved(&mount.target, &volume.source, &volume.target);
                found.push((mount.id, FuseMount { at, session, directory: mount.place.path.clone(), read_only }));
            }
        }
        found
    }
}

impl<E: Executor> kernel::Propagation for NodeMounts<E> {
    fn mounts(&self) -> Vec<(u64, FuseMount)> {
        let state = self.node.state();
        let mut all = Vec::new();
        for (volume, index) in self.volumes.iter().zip(0..) {
            // Two volumes may show one mount.
            all.extend(self.in_volume(volume, &state.table).into_iter().map(|(id, mount)| (id << 16 | index, mount)));
        }
        all.sort_by_key(|(id, _)| *id);
        all
    }

    fn mount(&self, mount: &FuseMount) -> bool {
        let Some(target) = self.shared_path(&mount.at) else { return false };
        self.node.state().table.mount_session(mount.session, &mount.directory, &target, mount.read_only);
        true
    }

    fn unmount(&self, at: &str) {
        if let Some(target) = self.shared_path(at) {
            let _the_node_was_first = self.node.state().table.unmount(&target);
        }
    }

    fn is_mounted(&self, session: u64) -> bool {
        self.node.state().table.mounts().iter().any(|mount| session_of(mount) == Some(session))
    }

    fn disconnect(&self, session: u64) {
        self.node.state().table.fuse_died(session);
    }
}
