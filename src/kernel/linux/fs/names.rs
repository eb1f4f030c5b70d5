//! Calls that add, move and remove names.

use stormglass_lab::rt::backend::{Files, Timed};
use stormglass_lab::world::disk::FileId;

use super::layers::Node;
use super::path::{Place, parent};
use crate::linux::process::Process;
use crate::linux::{Errno, Result, require};
use crate::real::{Arg, Ptr};

impl Process {
    /// Waits for a change of the name at `path`.
    async fn change(&self, path: &str, timed: Timed<()>) -> Result {
        if timed.result.is_ok() {
            self.touch_parent(path);
        }
        self.kernel.finish(timed).await?;
        self.sync_name(path).await
    }

    /// With `dirsync`, waits until a changed name is durable.
    pub(super) async fn sync_name(&self, path: &str) -> Result {
        match self.on_disk(path).filter(|_| self.settings.dirsync) {
            Some((path, _)) => {
                self.kernel.finish_sync(self.kernel.disks.sync_dir_begin(self.host(), parent(&path))).await
            }
            None => Ok(0),
        }
    }

    pub(super) fn touch_parent(&self, path: &str) {
        self.node_at(parent(path)).into_iter().for_each(|node| self.kernel.touch(node.id));
    }

    /// The path on the host of a name that must be new.
    fn to_create(&self, path: &str) -> Result<String> {
        // A linked guest does not see the generated directories in `/`, so it may make its own.
        let hidden =
            |node: &Node| node.is_directory() && self.settings.image.is_none() && self.container.mounts.is_empty();
        let read_only = self.on_disk(path).is_none_or(|(_, read_only)| read_only);
        require(
            !self.node_at(path).is_ok_and(|node| read_only || node.fixed.is_some() && !hidden(&node)),
            libc::EEXIST,
        )?;
        self.to_change(path)
    }

    pub async fn mkdir(&self, place: Place, mode: Arg) -> Result {
        let path = self.resolve(place, false)?;
        let timed = self.kernel.disks.create_dir(self.host(), &self.to_create(&path)?);
        if timed.result.is_ok() {
            self.note_created(&path, libc::S_IFDIR, mode.int() as u32)?;
        }
        self.change(&path, timed).await
    }

    /// Copies up what is about to be removed or replaced, so that the disk checks the call.
    fn to_remove(&self, path: &str) -> Result<String> {
        require(self.container.mount_of(path).is_none_or(|(_, rest)| !rest.is_empty()), libc::EBUSY)?;
        let on_disk = self.to_change(path)?;
        if self.lower(path).is_some() {
            require(self.lower_names(path).is_empty(), libc::ENOTEMPTY)?;
            self.copy_up(path)?;
        }
        Ok(on_disk)
    }

    pub async fn unlink(&self, place: Place, flags: i32) -> Result {
        let (path, disks) = (self.resolve(place, false)?, &self.kernel.disks);
        let (on_disk, directory) = (self.to_remove(&path)?, flags & libc::AT_REMOVEDIR != 0);
        let timed =
            if directory { disks.remove_dir(self.host(), &on_disk) } else { disks.remove_file(self.host(), &on_disk) };
        timed.result.is_ok().then(|| self.hide(&path));
        self.change(&path, timed).await
    }

    pub async fn rename(&self, from: Place, to: Place, flags: u32) -> Result {
        let (from, to) = (self.resolve(from, false)?, self.resolve(to, false)?);
        if flags & !libc::RENAME_NOREPLACE != 0 {
            return self.lacks("`RENAME_EXCHANGE`", libc::EINVAL);
        }
        require(flags == 0 || self.node_at(&to).is_err(), libc::EEXIST)?;
        // As in overlayfs; `mv` then copies it.
        require(!self.lower(&from).is_some_and(|node| node.is_directory()), libc::EXDEV)?;
        if self.settings.auto_da_alloc && self.node_at(&to).is_ok() {
            let _not_a_file = self.open_file(&self.to_remove(&from)?, 0).result.map(|file| file.flushes.set(true));
        }
        let timed = self.kernel.disks.rename(self.host(), &self.to_remove(&from)?, &self.to_remove(&to)?);
        if timed.result.is_ok() {
            self.touch_parent(&from);
            self.hide(&from);
        }
        self.change(&to, timed).await?;
        if parent(&from) == parent(&to) { Ok(0) } else { self.sync_name(&from).await }
    }

    pub async fn link(&self, from: Place, to: Place, flags: i32) -> Result {
        let file = self.copy_up(&self.resolve(from, flags & libc::AT_SYMLINK_FOLLOW != 0)?)?.id;
        let to = self.resolve(to, false)?;
        self.change(&to, self.kernel.disks.link(self.host(), file, &self.to_create(&to)?)).await
    }

    pub async fn symlink(&self, target: Ptr, place: Place) -> Result {
        let (target, path) = (target.c_string()?, self.resolve(place, false)?);
        require(!target.is_empty(), libc::ENOENT)?;
        let attributes = self.new_attributes(libc::S_IFLNK | 0o777);
        self.change(&path, self.kernel.disks.create_node(self.host(), &self.to_create(&path)?, attributes, &target))
            .await
    }

    pub fn readlink(&self, place: Place, into: Ptr, room: usize) -> Result {
        let node = self.node_at(&self.resolve(place, false)?)?;
        require(node.kind() == libc::S_IFLNK, libc::EINVAL)?;
        let target = self.content(&node)?.bytes(0, room as u64)?;
        into.write_bytes(&target).map(|()| target.len())
    }

    /// The file that names a Unix socket.
    pub fn create_socket_file(&self, path: &[u8]) -> Result<FileId> {
        let path = self.resolve_from(&self.directory.borrow(), path, false)?;
        require(self.node_at(&path).is_err(), libc::EADDRINUSE)?;
        let attributes = self.new_attributes(libc::S_IFSOCK | 0o777 & !self.umask.get());
        self.kernel.disks.create_node(self.host(), &self.to_change(&path)?, attributes, &[]).result?;
        Ok(self.node_at(&path)?.id)
    }

    /// Puts a directory and those above it on the disk, and returns its path without links.
    fn make_directories(&self, path: &str) -> Result<String> {
        path.split('/').filter(|name| !name.is_empty()).try_fold(String::from("/"), |above, name| {
            let path = self.resolve_from(&above, name.as_bytes(), true)?;
            if self.node_at(&path).is_err() {
                self.copy_up(&above)?;
                self.put(&path, self.new_attributes(libc::S_IFDIR | 0o755), None)?;
            }
            Ok(path)
        })
    }

    /// Puts the guest's directories and files on its disk, durably and in no time, where they are missing.
    pub fn preload(&self) -> Result<()> {
        // A full or failing disk must not keep every program from starting.
        let _ = self.make_directories("/tmp");
        self.directory.replace(self.make_directories(&self.settings.directory)?);
        for (path, content) in &self.settings.files {
            let (directory, name) = (self.make_directories(parent(path))?, path.rsplit('/').next().unwrap_or_default());
            let path = self.resolve_from(&directory, name.as_bytes(), false)?;
            if self.node_at(&path).is_ok_and(|node| node.fixed.is_none()) || self.on_disk(&path).is_none() {
                continue;
            }
            self.copy_up(&directory)?;
            self.put(&path, self.new_attributes(libc::S_IFREG | 0o644), Some(content)).map_err(
                |error| match error {
                    Errno(libc::ENOSPC) => error,
                    _ => Errno(libc::EIO),
                },
            )?;
        }
        Ok(())
    }
}
