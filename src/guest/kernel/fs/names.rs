//! Calls that add, move and remove names.

use stormglass_lab::rt::backend::{Files, Timed};
use stormglass_lab::world::disk::FileId;

use super::path::{Place, is_link, parent};
use crate::cpu::{Arg, Ptr};
use crate::kernel::process::Process;
use crate::kernel::{Errno, Result, require};

impl Process {
    /// Waits for a change of the name at `path`.
    async fn change(&self, path: &str, timed: Timed<()>) -> Result {
        if timed.result.is_ok() {
            self.touch_parent(path);
        }
        self.kernel.finish(timed).await.map(|()| 0)
    }

    pub(super) fn touch_parent(&self, path: &str) {
        self.kernel.disks.find(self.host(), parent(path)).into_iter().for_each(|id| self.kernel.touch(id));
    }

    pub async fn mkdir(&self, place: Place, mode: Arg) -> Result {
        let path = self.resolve(place, false)?;
        let timed = self.kernel.disks.create_dir(self.host(), &path);
        if timed.result.is_ok() {
            self.note_created(&path, libc::S_IFDIR, mode.int() as u32)?;
        }
        self.change(&path, timed).await
    }

    pub async fn unlink(&self, place: Place, flags: i32) -> Result {
        let (path, disks) = (self.resolve(place, false)?, &self.kernel.disks);
        let directory = flags & libc::AT_REMOVEDIR != 0;
        self.change(
            &path,
            if directory { disks.remove_dir(self.host(), &path) } else { disks.remove_file(self.host(), &path) },
        )
        .await
    }

    pub async fn rename(&self, from: Place, to: Place, flags: u32) -> Result {
        let (from, to) = (self.resolve(from, false)?, self.resolve(to, false)?);
        if flags & !libc::RENAME_NOREPLACE != 0 {
            return self.lacks("`RENAME_EXCHANGE`", libc::EINVAL);
        }
        require(flags == 0 || self.status_at(&to).is_err(), libc::EEXIST)?;
        let timed = self.kernel.disks.rename(self.host(), &from, &to);
        timed.result.is_ok().then(|| self.touch_parent(&from));
        self.change(&to, timed).await
    }

    pub async fn link(&self, from: Place, to: Place, flags: i32) -> Result {
        let file = self.status_at(&self.resolve(from, flags & libc::AT_SYMLINK_FOLLOW != 0)?)?.id;
        let to = self.resolve(to, false)?;
        self.change(&to, self.kernel.disks.link(self.host(), file, &to)).await
    }

    pub async fn symlink(&self, target: Ptr, place: Place) -> Result {
        let (target, path) = (target.c_string()?, self.resolve(place, false)?);
        require(!target.is_empty(), libc::ENOENT)?;
        let attributes = self.kernel.new_attributes(libc::S_IFLNK | 0o777);
        self.change(&path, self.kernel.disks.create_node(self.host(), &path, attributes, &target)).await
    }

    pub fn readlink(&self, place: Place, into: Ptr, room: usize) -> Result {
        let status = self.status_at(&self.resolve(place, false)?)?;
        require(is_link(&status), libc::EINVAL)?;
        let target = self.kernel.disks.content(status.id, |target| target[..target.len().min(room)].to_vec())?;
        into.write_bytes(&target).map(|()| target.len())
    }

    /// The file that names a Unix socket.
    pub fn create_socket_file(&self, path: &[u8]) -> Result<FileId> {
        let path = self.resolve_from(&self.directory.borrow(), path, false)?;
        require(self.status_at(&path).is_err(), libc::EADDRINUSE)?;
        let attributes = self.kernel.new_attributes(libc::S_IFSOCK | 0o777 & !self.umask.get());
        self.kernel.disks.create_node(self.host(), &path, attributes, &[]).result?;
        Ok(self.status_at(&path)?.id)
    }

    /// Puts the guest's directories and files on its disk, durably and in no time, where they are missing.
    pub fn preload(&self) -> Result<()> {
        let (disks, settings) = (&self.kernel.disks, &self.settings);
        let sync = |path: &str| disks.sync_end(disks.sync_dir_begin(self.host(), path).result?);
        let make_directories = |path: &str| -> Result<()> {
            let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
            for directory in ends.map(|end| &path[..end]).filter(|path| path.len() > 1 && self.status_at(path).is_err())
            {
                disks.create_dir(self.host(), directory).result?;
                sync(parent(directory))?;
            }
            Ok(())
        };
        // A full or failing disk must not keep every program from starting.
        let _ = make_directories("/tmp");
        make_directories(&settings.directory)?;
        for (path, content) in settings.files.iter().filter(|(path, _)| self.status_at(path).is_err()) {
            make_directories(parent(path))?;
            let attributes = self.kernel.new_attributes(libc::S_IFREG | 0o644);
            disks.create_node(self.host(), path, attributes, content).result?;
            require(self.status_at(path)?.len == content.len() as u64, libc::ENOSPC)?;
            sync(parent(path)).map_err(|_| Errno(libc::EIO))?;
        }
        Ok(())
    }
}
