//! Puts files at their places in a directory: uploads, renames and copies. None of them replaces a version that it has not named.

use std::io::{self, ErrorKind};

use super::folder::{Folder, rename_to_free_name};
use super::modes::{apply, apply_to_new, attributes_of, shown_mode};
use super::names::{find, parent, settle};
use super::version::{fingerprint, identity, identity_in, is_version};
use crate::rt::fs::unix::{self, Rename, Status, Type};
use crate::rt::fs::{self, File};
use crate::ufs::Modes;
use crate::wire::Attributes;

/// A path, and the fingerprint of the version there that may be replaced.
#[derive(Clone, Copy)]
pub(super) struct Destination<'a> {
    pub path: &'a str,
    pub replaced: Option<&'a str>,
}

impl Destination<'_> {
    /// Fails if the path holds anything but the named version.
    async fn check(self) -> io::Result<()> {
        let found = match unix::link_status(self.path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            found => Some(found?),
        };

        match (found, self.replaced) {
            (None, None) => Ok(()),
            (Some(found), _) if found.kind == Type::Dir => Err(ErrorKind::IsADirectory.into()),
            (Some(found), Some(version)) if is_version(version, &fingerprint(&found)) => Ok(()),
            _ => Err(has_changed()),
        }
    }
}

fn has_changed() -> io::Error {
    ErrorKind::StaleNetworkFileHandle.into()
}

impl Folder {
    /// Moves a whole upload to its place. It stays an upload if that fails.
    pub async fn land(&self, upload: &str, to: Destination<'_>, modes: &Modes) -> io::Result<Status> {
        self.make_dirs(parent(to.path), &modes.above).await?;
        to.check().await?;

        // The directory of uploads is open to other users, so the file gets its mode only in the folder.
        let written = unix::link_status(upload).await?;
        let slot = self.slot_for(&written, to);
        fs::rename(&self.via(upload), &slot).await?;

        let landed = async {
            // It has the access control list of the directory of uploads so far.
            if written.kind == Type::File {
                unix::inherit_acl(&slot, parent(to.path)).await?;
            }
            apply_to_new(&slot, &modes.own).await?;
            self.move_into_place(&slot, &written, to).await
        };
        match landed.await {
            Ok(landed) => self.settled(to.path, landed).await,
            Err(error) => {
                if unix::link_status(&slot).await.is_ok_and(|left| identity(&left) == identity(&written)) {
                    fs::rename(&slot, &self.via(upload)).await?;
                }
                Err(error)
            }
        }
    }

    /// Gives the file at `from` a second name. That is a hard link where one can be made, which costs no bytes.
    pub async fn copy(&self, from: &str, to: Destination<'_>) -> io::Result<Status> {
        let source = find(from, false).await?;
        if is_link_of(to.path, &source).await {
            return self.settled(to.path, source).await;
        }
        to.check().await?;

        let slot = self.slot_for(&source, to);
        let copy = if unix::hard_link(&self.via(from), &slot).await.is_ok() {
            self.move_out_or_unlink(&slot, &source, to).await?
        } else {
            self.copy_into_place(from, &source, to).await?
        };
        self.settled(to.path, copy).await
    }

    /// Renames a file. Over another file it has both names for a moment, because `rename(2)` would destroy whatever it finds.
    pub async fn rename(&self, from: &str, to: Destination<'_>, modes: &Modes) -> io::Result<Status> {
        let source = find(from, false).await?;
        self.make_dirs(parent(to.path), &modes.above).await?;

        let is_moved = !is_link_of(to.path, &source).await && self.give_new_name(from, &source, to).await?;
        settle(to.path, &self.root).await?;
        if !is_moved {
            self.remove(from, &identity(&source)).await?;
        }
        if !is_moved || parent(from) != parent(to.path) {
            settle(from, parent(from)).await?;
        }
        Ok(status_now(to.path, source).await)
    }

    /// Returns whether the file has also lost its old name.
    async fn give_new_name(&self, from: &str, source: &Status, to: Destination<'_>) -> io::Result<bool> {
        to.check().await?;
        if to.replaced.is_none() {
            match unix::rename(&self.via(from), &self.via(to.path), Rename::NoReplace).await {
                Err(error) if error.kind() == ErrorKind::Unsupported => {}
                Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(has_changed()),
                renamed => return renamed.map(|()| true),
            }
        }

        let mut slot = self.slot_for(source, to);
        let mut linked = unix::hard_link(&self.via(from), &slot).await;
        if linked.as_ref().is_err_and(|error| error.kind() == ErrorKind::CrossesDevices) {
            slot = self.slot_beside(to.path);
            linked = unix::hard_link(&self.via(from), &slot).await;
        }

        match linked {
            Ok(()) if is_link_of(&slot, source).await => {
                let installed = self.install_over(&slot, to).await;
                unlink_if_left(&slot, source).await;
                installed.map(|()| false)
            }
            Ok(()) => fs::remove_file(&slot).await.and(Err(has_changed())),
            // The file system has no hard links, or the file is another user's.
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) => {
                unix::require_writable(parent(from)).await?;
                if let Some(replaced) = to.replaced {
                    self.remove(to.path, identity_in(replaced)).await?;
                }
                rename_to_free_name(&self.via(from), &self.via(to.path)).await.map(|()| true)
            }
            Err(error) => Err(error),
        }
    }

    /// `rename(2)` of a directory can replace only an empty directory.
    pub async fn rename_directory(&self, from: &str, to: &str, modes: &Modes) -> io::Result<()> {
        find(from, true).await?;
        self.make_dirs(parent(to), &modes.above).await?;
        fs::rename(&self.via(from), &self.via(to)).await?;

        settle(to, &self.root).await?;
        if parent(from) == parent(to) { Ok(()) } else { settle(from, parent(from)).await }
    }

    /// Makes a directory. One that another program has made loses the access that the cache does not give.
    pub async fn make_dir(&self, path: &str, modes: &Modes) -> io::Result<()> {
        let wanted: Vec<Attributes> = [&modes.own].into_iter().chain(&modes.above).cloned().collect();
        self.make_dirs(path, &wanted).await?;

        let found = attributes_of(&unix::status(path).await?);
        let denied = shown_mode(&found, true) & !shown_mode(&modes.own, true) & 0o077;
        if denied != 0 && modes.own.mode.is_some() {
            let narrowed = Attributes { mode: Some(shown_mode(&found, true) & !denied), ..found };
            apply_to_new(&self.via(path), &narrowed).await?;
        }
        settle(path, &self.root).await
    }

    /// Sets the mode and owner of a directory, or with a `version` of that file.
    pub async fn set_attributes(&self, path: &str, version: Option<&str>, wanted: &Attributes) -> io::Result<Status> {
        let found = find(path, version.is_none()).await?;
        if version.is_some_and(|version| !is_version(version, &fingerprint(&found))) {
            return Err(has_changed());
        }

        apply(&self.via(path), wanted).await?;
        Ok(status_now(path, found).await)
    }

    /// Makes the directories at and above `dir` that are missing. `wanted` begins with the attributes of `dir`. Not synced.
    async fn make_dirs(&self, mut dir: &str, wanted: &[Attributes]) -> io::Result<()> {
        let mut missing = Vec::new();
        loop {
            match unix::status(dir).await {
                Ok(found) if found.kind == Type::Dir => break,
                Ok(_) => return Err(ErrorKind::NotADirectory.into()),
                Err(error) if error.kind() != ErrorKind::NotFound || dir.len() <= self.root.len() => return Err(error),
                Err(_) => missing.push(self.via(dir)),
            }
            dir = parent(dir);
        }

        for (height, dir) in missing.iter().enumerate().rev() {
            match fs::create_dir(dir).await {
                Ok(()) => apply_to_new(dir, &wanted.get(height).cloned().unwrap_or_default()).await?,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// A slot for `file`, and afterwards for the version that it replaces.
    fn slot_for(&self, file: &Status, to: Destination<'_>) -> String {
        self.slot(&[&identity(file), to.replaced.map(identity_in).unwrap_or_default()])
    }

    async fn install_over(&self, slot: &str, to: Destination<'_>) -> io::Result<()> {
        match self.install(slot, to.path, to.replaced.map(identity_in)).await {
            Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound) => Err(has_changed()),
            installed => installed,
        }
    }

    /// Moves `file` out of its slot. Returns the file that has come to the place, which is a copy on another file system.
    async fn move_into_place(&self, slot: &str, file: &Status, to: Destination<'_>) -> io::Result<Status> {
        match self.install_over(slot, to).await {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                let copy = self.copy_into_place(slot, file, to).await?;
                fs::remove_file(slot).await?;
                Ok(copy)
            }
            installed => installed.map(|()| *file),
        }
    }

    async fn move_out_or_unlink(&self, slot: &str, file: &Status, to: Destination<'_>) -> io::Result<Status> {
        let moved = self.move_into_place(slot, file, to).await;
        unlink_if_left(slot, file).await;
        moved
    }

    /// Copies the bytes of `file`, which is at `from`. Not synced.
    async fn copy_into_place(&self, from: &str, file: &Status, to: Destination<'_>) -> io::Result<Status> {
        let slot = self.slot_beside(to.path);
        let copied = async {
            if file.kind == Type::Link {
                let target = unix::read_link(from).await?;
                unix::symlink(target.to_str().ok_or(ErrorKind::InvalidData)?, &slot).await?;
            } else {
                unix::copy(from, &slot).await?;
                File::open(&slot).await?.sync_all().await?;
            }
            apply_to_new(&slot, &attributes_of(&unix::link_status(from).await?)).await?;
            unix::link_status(&slot).await
        };
        let copy = match copied.await {
            Ok(copy) => copy,
            Err(error) => {
                let _may_not_exist = fs::remove_file(&slot).await;
                return Err(error);
            }
        };

        let installed = self.install_over(&slot, to).await;
        unlink_if_left(&slot, &copy).await;
        installed.map(|()| copy)
    }

    async fn settled(&self, path: &str, file: Status) -> io::Result<Status> {
        // The status comes first, since a sync leaves other programs much time.
        let now = status_now(path, file).await;
        settle(path, &self.root).await?;
        Ok(now)
    }
}

/// Whether `path` is a name of this very file.
async fn is_link_of(path: &str, file: &Status) -> bool {
    unix::link_status(path).await.is_ok_and(|found| found.device == file.device && identity(&found) == identity(file))
}

/// Removes a spare name of `file`. A slot that holds any other file is left to the next leader.
async fn unlink_if_left(slot: &str, file: &Status) {
    if is_link_of(slot, file).await {
        let _goes_with_its_folder = fs::remove_file(slot).await;
    }
}

/// The status of `file` after a change. If another program has replaced it at once, that version must not pass for ours.
async fn status_now(path: &str, file: Status) -> Status {
    unix::link_status(path).await.ok().filter(|now| identity(now) == identity(&file)).unwrap_or(file)
}
