//! A node's mount table, as the kubelet uses it. The data of volumes is on disks that `machines` mounts on the pods' own hosts.

use std::collections::BTreeMap;

use stormglass_kube::kube::csi::host::{FileBytes, Mounted, VolumeHost};
use stormglass_kube::kube::csi::mount::{FileSystem, Mount, MountError, below, is_within};

use crate::node::{Node, State};

impl Node {
    fn at_once<T: Send + 'static>(&self, change: impl FnOnce(&mut State) -> Result<T, MountError>) -> Mounted<'_, T> {
        Box::pin(std::future::ready(self.with(change)))
    }
}

impl VolumeHost for Node {
    fn mounts(&self) -> Mounted<'_, Vec<(Mount, bool)>> {
        self.at_once(|state| Ok(state.mounts.mounts().iter().map(|mount| (mount.clone(), true)).collect()))
    }

    fn mount_device(&self, device: String, target: String, read_only: bool) -> Mounted<'_, ()> {
        let device =
            if self.has_disk(&device) { Ok(FileSystem::Device(device)) } else { Err(MountError::NotFound(device)) };
        self.at_once(|state| Ok(_ = state.mounts.mount(device?, &target, read_only)))
    }

    fn mount_tmpfs(&self, target: String, limit: Option<u64>) -> Mounted<'_, ()> {
        self.at_once(|state| Ok(_ = state.mounts.mount_tmpfs(&target, limit)))
    }

    fn bind(&self, source: String, target: String, read_only: bool) -> Mounted<'_, ()> {
        self.at_once(|state| state.mounts.bind(&source, &target, read_only).map(drop))
    }

    fn unmount(&self, target: String) -> Mounted<'_, ()> {
        self.at_once(|state| state.mounts.unmount(&target))
    }

    fn make_dir(&self, path: String) -> Mounted<'_, ()> {
        self.at_once(|state| Ok(_ = state.directories.insert(path)))
    }

    fn exists(&self, path: String) -> Mounted<'_, bool> {
        self.at_once(|state| {
            Ok(state.directories.iter().chain(state.files.keys()).any(|known| is_within(known, &path)))
        })
    }

    fn remove_tree(&self, path: String) -> Mounted<'_, ()> {
        self.at_once(|state| {
            state.directories.retain(|known| !is_within(known, &path));
            state.files.retain(|known, _| !is_within(known, &path));
            Ok(())
        })
    }

    fn write_files(&self, dir: String, files: BTreeMap<String, FileBytes>) -> Mounted<'_, ()> {
        self.at_once(|state| {
            state.files.extend(files.into_iter().map(|(name, bytes)| (below(&dir, &name), bytes.0)));
            Ok(())
        })
    }
}
