//! The folder of a leader's term, and the steps that destroy files inside it.
//!
//! Each path that a leader changes leads through its folder, as in `FOLDER/../../file`. So the kernel refuses the change once the next
//! leader has taken the folder away, or the store's disk is gone.
//!
//! A check of a file's version is not enough, since the process can freeze after it. So a file is never destroyed under its name. One
//! rename moves it into a slot of the folder, where nobody else writes, and only there is it checked and unlinked. The name of a slot
//! lists the files that it may hold, so that the next leader can finish that check.

use std::io::{self, ErrorKind};

use super::names::{aside, parent, settle};
use super::version::identity;
use crate::master::conflict_url;
use crate::master::state::PERSISTENCE_DIR;
use crate::rt::chance;
use crate::rt::fs;
use crate::rt::fs::unix::{self, Rename, Type};

/// Separates the parts of a slot's name.
const SEPARATOR: char = '+';
/// The name at the top of the store for a file whose own name died with a leader. It gets the tag of a conflict copy.
const RESCUED: &str = "rescued";
/// How often a folder is emptied while a deposed leader keeps working in it.
const EMPTYINGS_MAX: usize = 100;

/// A term's folder as paths.
#[derive(Clone)]
pub(super) struct Folder {
    /// The directory of the store.
    pub root: String,
    pub path: String,
}

impl Folder {
    pub fn new(root: &str, name: &str) -> Self {
        Self { root: root.into(), path: format!("{root}/{PERSISTENCE_DIR}/{name}") }
    }

    /// The way to a path of the store that leads through this folder.
    pub fn via(&self, path: &str) -> String {
        format!("{}/../..{}", self.path, path.strip_prefix(&self.root).unwrap_or(path))
    }

    /// A new name in the folder. A file there with one of these identities may be unlinked.
    pub fn slot(&self, identities: &[&str]) -> String {
        let mut slot = format!("{}/{:08x}", self.path, chance::stream("slot").bits() as u32);
        for identity in identities {
            slot.push(SEPARATOR);
            slot.push_str(identity);
        }
        slot
    }

    /// A slot for a path on another file system within the store, from which no file can move into the folder.
    pub fn slot_beside(&self, path: &str) -> String {
        self.via(&aside(path))
    }

    /// Removes the file at `path` if it has this identity. Returns whether it has. Not synced.
    pub async fn remove(&self, path: &str, expected: &str) -> io::Result<bool> {
        let mut slot = self.slot(&[expected]);
        match fs::rename(&self.via(path), &slot).await {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                slot = self.slot_beside(path);
                fs::rename(&self.via(path), &slot).await?;
            }
            moved => moved?,
        }
        self.dispose(&slot, expected, path).await
    }

    /// Moves the file in `slot` to `path`, in place of the file with the identity `replaced`. Not synced.
    ///
    /// `AlreadyExists` and `NotFound` mean that the place has changed, and that the file is still in its slot.
    pub async fn install(&self, slot: &str, path: &str, replaced: Option<&str>) -> io::Result<()> {
        let place = self.via(path);
        let Some(replaced) = replaced else { return rename_to_free_name(slot, &place).await };

        match unix::rename(slot, &place, Rename::Exchange).await {
            Err(error) if error.kind() == ErrorKind::Unsupported => {}
            exchanged => {
                exchanged?;
                return self.dispose(slot, replaced, path).await.map(drop);
            }
        }

        // The name is free for a moment. This slot lists no identity, so the old version survives a crash in that moment.
        let old = aside(slot);
        fs::rename(&place, &old).await?;
        match rename_to_free_name(slot, &place).await {
            Ok(()) => self.dispose(&old, replaced, path).await.map(drop),
            Err(error) => self.put_back(&old, path).await.and(Err(error)),
        }
    }

    /// Unlinks the file in `slot` if it has the identity `expected`. Any other entry goes back to `path`, from which it has come.
    async fn dispose(&self, slot: &str, expected: &str, path: &str) -> io::Result<bool> {
        let found = unix::link_status(slot).await?;
        if found.kind != Type::Dir && identity(&found) == expected {
            fs::remove_file(slot).await?;
            return Ok(true);
        }

        self.put_back(slot, path).await?;
        Ok(false)
    }

    /// Moves the entry in `slot` to `path`, or to a conflict copy if that name is taken.
    async fn put_back(&self, slot: &str, path: &str) -> io::Result<()> {
        match rename_to_free_name(slot, &self.via(path)).await {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => self.keep_as_conflict(slot, path).await,
            moved => moved.and(settle(path, &self.root).await),
        }
    }

    async fn keep_as_conflict(&self, slot: &str, path: &str) -> io::Result<()> {
        let url = conflict_url(&format!("file://{path}"));
        let copy = url.trim_start_matches("file://");
        rename_to_free_name(slot, &self.via(copy)).await?;

        tracing::warn!(path, copy, "conflict: another program wrote this file while the cache changed it");
        settle(copy, &self.root).await
    }

    /// Removes the folder `name` of an earlier leader, which fences that leader. Keeps each file that it had no right to destroy.
    pub async fn take_away(&self, name: &str) -> io::Result<()> {
        let other = format!("{}/{name}", parent(&self.path));

        for _ in 0..EMPTYINGS_MAX {
            let emptied = async {
                self.empty(&other).await?;
                fs::remove_dir(&other).await
            };
            match emptied.await {
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => {}
                removed => return removed,
            }

            unix::status(&self.path).await?;
            if unix::status(&other).await.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                return Ok(());
            }
        }
        Err(ErrorKind::DirectoryNotEmpty.into())
    }

    async fn empty(&self, other: &str) -> io::Result<()> {
        for (name, _) in fs::read_dir(other).await? {
            // Its leader may still be at work on the slot, so that is checked in this folder.
            let slot = format!("{}/{name}", self.path);
            fs::rename(&format!("{other}/{name}"), &slot).await?;

            let found = unix::link_status(&slot).await?;
            if found.kind != Type::Dir && name.split(SEPARATOR).any(|part| part == identity(&found)) {
                fs::remove_file(&slot).await?;
            } else {
                self.keep_as_conflict(&slot, &format!("{}/{RESCUED}", self.root)).await?;
            }
        }
        Ok(())
    }
}

/// Renames the entry in a slot, and fails with `AlreadyExists` if `to` is taken.
pub(super) async fn rename_to_free_name(slot: &str, to: &str) -> io::Result<()> {
    match unix::rename(slot, to, Rename::NoReplace).await {
        Err(error) if error.kind() == ErrorKind::Unsupported => {}
        renamed => return renamed,
    }

    match unix::hard_link(slot, to).await {
        Ok(()) => fs::remove_file(slot).await,
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) => {
            // A directory has no hard links, and neither has every file system.
            if unix::link_status(to).await.is_ok() {
                return Err(ErrorKind::AlreadyExists.into());
            }
            fs::rename(slot, to).await
        }
        Err(error) => Err(error),
    }
}
