//! `mount --bind`, its remount and its `umount`, for a directory in a volume of a container.

use super::path::Place;
use crate::container::{Bind, Capability, below};
use crate::linux::process::Process;
use crate::linux::{Absent, INVALID, Result, Unsupported, require};

fn is_below(directory: &str, path: &str) -> bool {
    below(directory, path).is_some_and(|rest| !rest.is_empty())
}

impl Process {
    fn has_fuse_mount_below(&self, directory: &str) -> bool {
        self.fuse_mounts().iter().any(|mount| is_below(directory, &mount.at))
    }

    /// `at` is the resolved path of a directory that is on no FUSE mount.
    pub(super) fn bind_directory(&self, source: Place, at: String, is_recursive: bool) -> Result {
        require(self.has_capability(Capability::Administer), libc::EPERM)?;
        let source = self.resolve(source, true)?;
        require(self.node_at(&source)?.is_directory(), libc::ENOTDIR)?;

        let has_bind_below = self.container.binds().iter().any(|bind| is_below(&source, &bind.at));
        if is_recursive && (has_bind_below || self.has_fuse_mount_below(&source)) {
            return Err(Unsupported("a recursive bind mount of a directory that has mounts below it"));
        }

        // Only a volume has all its files on a disk.
        let in_volume = self.on_disk(&source).filter(|_| self.container.mount_point_of(&source).is_some() && at != "/");
        let (directory, read_only) =
            in_volume.ok_or(Absent("a bind mount of a directory outside of a volume", libc::EPERM))?;

        self.tell("mounts", at.clone());
        if !self.container.add_bind(Bind { at, directory: directory.into(), read_only, on_node: None }) {
            return Err(Unsupported("the propagation of a bind mount of a volume that is no `hostPath`"));
        }
        Ok(0)
    }

    fn bind_at(&self, at: &str) -> Result<Bind> {
        let bind = self.container.bind_of(at).filter(|bind| bind.at == at).ok_or(INVALID)?;
        require(self.has_capability(Capability::Administer), libc::EPERM).map(|()| bind)
    }

    pub(super) fn remount_directory(&self, at: &str, read_only: bool) -> Result {
        self.container.remount_bind(&self.bind_at(at)?, read_only);
        Ok(0)
    }

    /// Differs: an open file does not keep the mount busy.
    pub(super) fn unmount_directory(&self, at: &str, flags: i32) -> Result {
        let bind = self.bind_at(at)?;
        let mut inner = self.container.binds();
        inner.retain(|other| is_below(at, &other.at));

        let holds_fuse_mount = self.has_fuse_mount_below(at);
        require(inner.is_empty() && !holds_fuse_mount || flags & libc::MNT_DETACH != 0, libc::EBUSY)?;
        if holds_fuse_mount {
            return Err(Unsupported("a lazy unmount of a directory with a FUSE mount below it"));
        }

        self.tell("unmounts", at.into());
        for leaving in inner.iter().rev().chain([&bind]) {
            self.container.remove_bind(leaving);
        }
        Ok(0)
    }
}
