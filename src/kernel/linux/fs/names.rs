//! Calls that add, move and remove names.

use stormglass_lab::rt::backend::{Files, Timed};
use stormglass_lab::world::disk::FileId;

use super::fuse::ON_A_MOUNT;
use super::layers::Node;
use super::path::{Ending, Place, parent};
use crate::container::below;
use crate::container::volumes::OPEN_TO_ALL;
use crate::linux::process::Process;
use crate::linux::{Absent, Errno, Result, require};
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

    /// Waits for the new name at `path`.
    async fn add_name(&self, path: &str, timed: Timed<()>) -> Result {
        if timed.result.is_ok() {
            self.notify_name(path, libc::IN_CREATE | self.node_at(path)?.event_flag(), 0);
        }
        self.change(path, timed).await
    }

    /// The path for a new name that is no directory's.
    fn resolve_new_file(&self, place: Place) -> Result<String> {
        let (path, ending) = self.resolve_name(place)?;
        require(ending == Ending::Name || self.node_at(&path).is_ok(), libc::ENOENT)?;
        Ok(path)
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
        let read_only = self.is_read_only(path);
        require(
            !self.node_at(path).is_ok_and(|node| read_only || node.fixed.is_some() && !hidden(&node)),
            libc::EEXIST,
        )?;

        if self.node_at(path).is_err() {
            self.check_new_name(path)?;
        }
        self.to_change(path)
    }

    /// A name is added and removed by a write to its directory. A read-only file system refuses that first.
    pub(super) fn check_new_name(&self, path: &str) -> Result<()> {
        if self.is_read_only(path) {
            return Ok(());
        }
        let may_write = self.grants(self.user(), &self.node_at(parent(path))?, libc::W_OK | libc::X_OK);
        self.refuse_unless(may_write, libc::EACCES, || format!("create {path}"))
    }

    /// In a directory with the sticky bit, only the owners of the file and of the directory may remove a name.
    fn check_removal(&self, node: &Node, path: &str) -> Result<()> {
        if self.is_read_only(path) {
            return Ok(());
        }
        let directory = self.node_at(parent(path))?;
        let action = || format!("remove or rename {path}");
        self.refuse_unless(self.grants(self.user(), &directory, libc::W_OK | libc::X_OK), libc::EACCES, action)?;

        let is_sticky = directory.attributes.mode & libc::S_ISVTX != 0;
        self.refuse_unless(
            !is_sticky || self.acts_as_owner(node) || self.acts_as_owner(&directory),
            libc::EPERM,
            action,
        )
    }

    pub async fn mkdir(&self, place: Place, mode: Arg) -> Result {
        let (path, _) = self.resolve_name(place)?;
        let timed = self.kernel.disks.create_dir(self.host(), &self.to_create(&path)?);
        if timed.result.is_ok() {
            self.note_created(&path, libc::S_IFDIR, mode.int() as u32)?;
        }
        self.add_name(&path, timed).await
    }

    pub async fn mknod(&self, place: Place, mode: u32) -> Result {
        let kind = match mode & libc::S_IFMT {
            0 => libc::S_IFREG,
            kind @ (libc::S_IFREG | libc::S_IFIFO | libc::S_IFSOCK) => kind,
            _ => return Err(Absent("a device", libc::EPERM)),
        };

        let path = self.resolve_new_file(place)?;
        let attributes = self.attributes_at(&path, kind | mode & !libc::S_IFMT & !self.umask.get());
        self.add_name(&path, self.kernel.disks.create_node(self.host(), &self.to_create(&path)?, attributes, &[])).await
    }

    /// Copies up what is about to be removed or replaced, so that the disk checks the call.
    pub(super) fn to_remove(&self, path: &str) -> Result<String> {
        require(self.container.mount_point_of(path).is_none_or(|at| at != path), libc::EBUSY)?;
        let on_disk = self.to_change(path)?;
        if self.lower(path).is_some() {
            require(self.lower_names(path).is_empty(), libc::ENOTEMPTY)?;
            self.copy_up(path)?;
        }
        Ok(on_disk)
    }

    pub async fn unlink(&self, place: Place, flags: i32) -> Result {
        let (path, ending) = self.resolve_name(place)?;
        let node = self.node_at(&path)?;
        let removes_directory = flags & libc::AT_REMOVEDIR != 0;
        match ending {
            Ending::Dot if removes_directory => return Err(Errno(libc::EINVAL)),
            Ending::DotDot if removes_directory => return Err(Errno(libc::ENOTEMPTY)),
            Ending::Slash => require(node.is_directory(), libc::ENOTDIR)?,
            _ => {}
        }
        self.check_removal(&node, &path)?;
        require(removes_directory || !node.is_directory(), libc::EISDIR)?;

        let disks = &self.kernel.disks;
        let on_disk = self.to_remove(&path)?;
        let timed = if removes_directory {
            disks.remove_dir(self.host(), &on_disk)
        } else {
            disks.remove_file(self.host(), &on_disk)
        };
        if timed.result.is_ok() {
            self.hide(&path);
            self.kernel.notify_unlinked(&node);
            self.notify_name(&path, libc::IN_DELETE | node.event_flag(), 0);
        }
        self.change(&path, timed).await
    }

    pub async fn rename(&self, from: Place, to: Place, flags: u32) -> Result {
        let (from, from_ending) = self.resolve_name(from)?;
        let (to, to_ending) = self.resolve_name(to)?;
        let moved = self.node_at(&from)?;
        let replaced = self.node_at(&to).ok();

        for ending in [from_ending, to_ending] {
            require(![Ending::Dot, Ending::DotDot].contains(&ending), libc::EBUSY)?;
            require(ending != Ending::Slash || moved.is_directory(), libc::ENOTDIR)?;
        }
        if flags & !libc::RENAME_NOREPLACE != 0 {
            return self.lacks("`RENAME_EXCHANGE`", libc::EINVAL);
        }
        require(flags == 0 || replaced.is_none(), libc::EEXIST)?;
        if replaced.as_ref().is_some_and(|node| node.id == moved.id) {
            return Ok(0);
        }

        let above = self.node_at(parent(&from))?;
        let is_mount = moved.fixed.is_none() && above.fixed.is_none() && moved.id.disk != above.id.disk;
        require(!is_mount, libc::EBUSY)?;
        self.require_one_mount(parent(&from), parent(&to))?;

        self.check_removal(&moved, &from)?;
        match &replaced {
            Some(node) => self.check_removal(node, &to)?,
            None => self.check_new_name(&to)?,
        }
        // Its entry `..` changes.
        if moved.is_directory() && parent(&from) != parent(&to) {
            self.check_access(&moved, &from, libc::W_OK)?;
        }

        // As in overlayfs; `mv` then copies it.
        require(!self.lower(&from).is_some_and(|node| node.is_directory()), libc::EXDEV)?;
        // ext4 writes a file back when it replaces another, with the stores into its mappings.
        if replaced.is_some() && self.kernel.mirrors.has(moved.id) {
            self.open_file(&self.to_remove(&from)?, 0).result?.collect_mapped(0..usize::MAX, false)?;
        }
        if self.settings.auto_da_alloc && replaced.is_some() {
            let _not_a_file = self.open_file(&self.to_remove(&from)?, 0).result.map(|file| file.flushes.set(true));
        }
        let timed = self.kernel.disks.rename(self.host(), &self.to_remove(&from)?, &self.to_remove(&to)?);
        if timed.result.is_ok() {
            self.touch_parent(&from);
            self.hide(&from);
            self.notify_moved([&from, &to], &moved, replaced.as_ref());
        }
        self.change(&to, timed).await?;
        if parent(&from) == parent(&to) { Ok(0) } else { self.sync_name(&from).await }
    }

    /// No name moves from one mount to another, even if both show the same file system.
    fn require_one_mount(&self, one: &str, other: &str) -> Result<()> {
        require(self.container.mount_point_of(one) == self.container.mount_point_of(other), libc::EXDEV)
    }

    pub async fn link(&self, from: Place, to: Place, flags: i32) -> Result {
        let from = self.resolve(from, flags & libc::AT_SYMLINK_FOLLOW != 0)?;
        let node = self.node_at(&from)?;

        // `fs.protected_hardlinks`, which the usual distributions switch on.
        let is_open = node.kind() == libc::S_IFREG && self.grants(self.user(), &node, libc::R_OK | libc::W_OK);
        self.refuse_unless(is_open || self.acts_as_owner(&node), libc::EPERM, || format!("link to {from}"))?;

        let file = self.copy_up(&from)?.id;
        let to = self.resolve_new_file(to)?;
        self.require_one_mount(&from, parent(&to))?;
        self.add_name(&to, self.kernel.disks.link(self.host(), file, &self.to_create(&to)?)).await
    }

    pub async fn symlink(&self, target: Ptr, place: Place) -> Result {
        let target = target.c_string()?;
        let path = self.resolve_new_file(place)?;
        require(!target.is_empty(), libc::ENOENT)?;
        let attributes = self.attributes_at(&path, libc::S_IFLNK | 0o777);
        self.add_name(&path, self.kernel.disks.create_node(self.host(), &self.to_create(&path)?, attributes, &target))
            .await
    }

    pub fn readlink(&self, place: Place, into: Ptr, room: usize) -> Result {
        let (node, _) = self.find(place, libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH)?;
        require(node.kind() == libc::S_IFLNK, libc::EINVAL)?;
        let target = self.content(&node)?.bytes(0, room as u64)?;
        into.write_bytes(&target).map(|()| target.len())
    }

    /// The file that names a Unix socket.
    pub fn create_socket_file(&self, path: &[u8]) -> Result<FileId> {
        let path = self.resolve_at(libc::AT_FDCWD, path, false)?;
        require(self.node_at(&path).is_err(), libc::EADDRINUSE)?;
        self.check_new_name(&path)?;
        let attributes = self.attributes_at(&path, libc::S_IFSOCK | 0o777 & !self.umask.get());
        self.kernel.disks.create_node(self.host(), &self.to_change(&path)?, attributes, &[]).result?;
        self.notify_name(&path, libc::IN_CREATE, 0);
        Ok(self.node_at(&path)?.id)
    }

    /// Puts a directory and those above it on the disk, and returns its path without links.
    fn make_directories(&self, path: &str) -> Result<String> {
        let of_deployment = self.container.runtime.as_ref().and_then(|runtime| runtime.working_directory.as_deref());
        let is_for_root = self.settings.strict_files && of_deployment.is_some_and(|own| below(own, path) == Some(""));

        path.split('/').filter(|name| !name.is_empty()).try_fold(String::from("/"), |above, name| {
            let path = self.resolve_from(&above, name.as_bytes(), true)?;
            if self.node_at(&path).is_err() {
                let mut attributes = self.new_attributes(libc::S_IFDIR | 0o755);
                if path == "/tmp" {
                    attributes.mode |= OPEN_TO_ALL;
                }
                if path == "/tmp" || is_for_root {
                    attributes.owner = [0; 2];
                }

                self.copy_up(&above)?;
                self.put(&path, attributes, None)?;
            }
            Ok(path)
        })
    }

    /// A new disk belongs to the first user of its host. A container runtime leaves it to root, as `strict_files` does.
    fn take_new_disks(&self) -> Result<()> {
        let is_container = self.container.runtime.is_some();
        if !self.container.root.is_empty() || is_container && self.settings.strict_files {
            return Ok(());
        }

        let disks = &self.kernel.disks;
        for (at, _) in disks.mounts(self.host()).iter().filter(|(at, _)| at != "/") {
            let root = disks.find(self.host(), at)?;
            if disks.status(root)?.attributes.is_none() {
                disks.set_attributes(root, self.new_attributes(libc::S_IFDIR | 0o755))?;
                self.kernel.refusals.lent.borrow_mut().extend(is_container.then_some(root));
            }
        }
        Ok(())
    }

    /// Puts the guest's directories and files on its disk, durably and in no time, where they are missing.
    pub fn preload(&self) -> Result<()> {
        // A full or failing disk must not keep every program from starting.
        let _ = self.make_directories("/tmp");
        match self.make_directories(&self.settings.directory) {
            // An executable enters it when it starts, since the daemon must be asked.
            Err(ON_A_MOUNT) if self.settings.image.is_some() => {}
            other => _ = self.enter(other?)?,
        }

        self.take_new_disks()?;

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
