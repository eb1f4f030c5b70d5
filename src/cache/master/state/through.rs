//! How files below a writable mount reach its under-store, and what a change does there.
//!
//! A file that is completed below a writable mount is wanted there, by the mount's write type, until
//! the leader has written it; it is in the replicated state, so a new leader goes on with what the old one left. Removing
//! and renaming go through to the under-store first and into the journal after it.
//! A file that is wanted keeps its inode's version when it gets there: its content is the same.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::command::Outcome;
use super::hash::SetHash;
use super::path::FsPath;
use super::tree::{Inode, Kind};
use super::{Mount, State};
use crate::ufs::{self, writable};
use crate::wire::master::{Change, is_staged};
use crate::wire::{BlockId, FsError, FsResult, InodeId, MountOptions, UfsRef, WriteType};

/// Where files lie in the under-store while they are being written there, below the mount.
pub const PERSISTENCE_DIR: &str = ".alluxio_ufs_persistence";

/// What is to be done in the under-store before a change is journaled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// Remove a file, or the mark of an empty directory; or a directory with all below.
    Delete {
        /// Where.
        url: String,
        /// Whether with all below.
        dir: bool,
    },
    /// Rename a file, or a directory with all below.
    Rename {
        /// From where.
        from: String,
        /// Where to.
        to: String,
        /// Whether it is a directory.
        dir: bool,
    },
}

/// A file to be written to its under-store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// Where its bytes go first.
    pub temporary: String,
    /// Where it belongs now; a renaming changes that.
    pub target: String,
    /// Its blocks with their lengths.
    pub blocks: Vec<(BlockId, u64)>,
    /// Bytes.
    pub length: u64,
    /// By which write type.
    pub write: WriteType,
}

impl Wanted {
    /// Whether the entry at the file's place may be its own upload.
    pub(crate) const fn may_be(&self, found: &ufs::UfsEntry) -> bool {
        !found.dir && found.length == self.length
    }
}

/// The files that are wanted.
#[derive(Debug, Default, Clone)]
pub(super) struct WantedFiles {
    files: BTreeSet<InodeId>,
    hash: SetHash,
}

impl WantedFiles {
    pub fn insert(&mut self, file: InodeId) {
        if self.files.insert(file) {
            self.hash.add(&file);
        }
    }

    pub fn remove(&mut self, file: InodeId) -> bool {
        let was = self.files.remove(&file);
        if was {
            self.hash.remove(&file);
        }
        was
    }

    pub fn contains(&self, file: InodeId) -> bool {
        self.files.contains(&file)
    }

    pub fn iter(&self) -> impl Iterator<Item = InodeId> {
        self.files.iter().copied()
    }

    pub fn hash(&self) -> u128 {
        self.hash.get()
    }
}

impl State {
    /// Files that are wanted in their under-stores, oldest first.
    pub fn wanted(&self) -> impl Iterator<Item = InodeId> {
        self.wanted.iter()
    }

    /// How many there are.
    pub(crate) fn wanted_count(&self) -> usize {
        self.wanted.files.len()
    }

    /// Whether a file is one of them.
    pub(crate) fn is_wanted(&self, file: InodeId) -> bool {
        self.wanted.contains(file)
    }

    /// The directory that a `mkdir` is to make in the under-store, if it would succeed and the mount asks for that.
    pub(crate) fn directory_to_store(&self, change: &Change) -> Option<String> {
        let Change::Mkdir { path, recursive } = change else { return None };
        let path = FsPath::parse(path).ok()?;
        let options = &self.through(path)?.1.options;
        let is_asked = options.options.get(MountOptions::STORE_DIRECTORIES).map(|value| value == "true");
        if !is_asked.unwrap_or_else(|| crate::imitation::stores_directories(options)) {
            return None;
        }
        let (_, missing) = self.tree.descend(path).ok()?;
        self.target_of(path, true).filter(|_| !missing.is_empty() && (*recursive || !missing.contains('/')))
    }

    /// What a wanted file's writing needs; none if it is not wanted any more.
    pub fn wanted_file(&self, file: InodeId) -> Option<Wanted> {
        let inode = self.tree.get(file).filter(|_| self.wanted.contains(file))?;
        let Kind::File { length, .. } = inode.kind else { return None };
        let path = self.tree.path_of(file);
        let (_, mount) = self.through(FsPath::parse(&path).ok()?)?;
        let temporary = self.temporary_of(&path, file)?;
        let blocks = self.blocks(&path).ok()?.1;
        let write = mount.options.write_type();
        Some(Wanted { temporary, target: self.target(file)?, blocks, length, write })
    }

    /// How the URLs of a mount's temporary objects begin. Another cluster may write to the same store.
    pub(super) fn temporaries_of(&self, mount: &Mount) -> Option<String> {
        writable::below(
            &mount.url,
            &format!("{PERSISTENCE_DIR}/{:x}-", self.offices.cluster().unwrap_or_default()),
            false,
        )
    }

    /// The same for each writable mount.
    pub(crate) fn temporaries(&self) -> Vec<String> {
        self.mounts()
            .filter(|(_, mount)| !mount.read_only)
            .filter_map(|(_, mount)| self.temporaries_of(mount))
            .collect()
    }

    /// The path of a wanted file; the root's if it is wanted no more.
    pub(crate) fn path_of(&self, file: InodeId) -> String {
        if self.wanted.contains(file) { self.tree.path_of(file) } else { "/".into() }
    }

    /// Whether changes of `path` go through to an under-store.
    pub fn goes_through(&self, path: &str) -> bool {
        FsPath::parse(path).is_ok_and(|path| self.through(path).is_some())
    }

    /// Refuses a new name under which the under-store could not keep what is written here: nobody is to learn that from a
    /// file that is never persisted.
    ///
    /// # Errors
    /// `Invalid`, whatever else is wrong with the change.
    pub fn storable(&self, change: &Change) -> FsResult<()> {
        let (path, dir) = match change {
            Change::Mkdir { path, .. } => (path, true),
            Change::Create { path, .. } | Change::Rename { to: path, .. } => (path, false),
            _ => return Ok(()),
        };
        let Ok(path) = FsPath::parse(path) else { return Ok(()) };
        let stays_here = |(_, mount): (&str, &Mount)| mount.options.write_type() == WriteType::MustCache;
        let Some(url) = self.target_of(path, dir).filter(|_| !self.through(path).is_some_and(stays_here)) else {
            return Ok(());
        };
        if path.as_str().split('/').any(|part| part == PERSISTENCE_DIR) {
            return Err(FsError::Invalid(format!(
                "{PERSISTENCE_DIR} is kept for files on their way to the under-store"
            )));
        }
        Ok(writable::check(&url)?)
    }

    /// The new name that a change makes in a local directory, and its URL there.
    pub(crate) fn local_place<'a>(&self, change: &'a Change) -> Option<(&'a str, String)> {
        let (Change::Mkdir { path, .. } | Change::Create { path, .. } | Change::Rename { to: path, .. }) = change
        else {
            return None;
        };
        let parsed = FsPath::parse(path).ok()?;
        let (point, mount) = self.through(parsed)?;
        let stored = mount.options.write_type() != WriteType::MustCache && writable::local_path(&mount.url).is_some();
        let dir = match change {
            Change::Rename { from, .. } => self.stat(from).is_ok_and(|source| source.dir),
            _ => matches!(change, Change::Mkdir { .. }),
        };
        // The journal refuses what conflicts with a known file or directory, and gives the right error.
        match self.tree.walk(parsed) {
            Ok(known) if dir && !known.is_dir() => return None,
            Err(FsError::NotADirectory(_)) => return None,
            _ => {}
        }
        let dir = dir || self.tree.walk(parsed).is_ok_and(Inode::is_dir);
        Some((path.as_str(), self.target_of(parsed, dir).filter(|_| stored && point != path)?))
    }

    /// The directories down to `path` that were made through the cache and never listed, from the top: the parent's path and URL, and
    /// the name.
    pub(crate) fn unlisted_down_to(&self, path: &str) -> Vec<(super::Unloaded, String)> {
        let (mut found, mut at) = (Vec::new(), FsPath::parse(path).ok());
        let own = |path: &FsPath<'_>| self.tree.walk(*path).is_ok_and(|dir| dir.is_dir() && dir.ufs.is_none());
        while let Some((parent, name)) = at.filter(own).and_then(FsPath::split) {
            let listed = self.tree.walk(parent).ok().and_then(|dir| Some(dir.ufs.as_ref()?.url.clone()));
            let Some(url) = listed.or_else(|| self.target_of(parent, true)) else { return Vec::new() };
            found.push((super::Unloaded { dir: parent.as_str().into(), url }, name.to_owned()));
            at = Some(parent);
        }
        found.reverse();
        found
    }

    /// What `change` does in an under-store.
    ///
    /// # Errors
    /// The change's own, if it is one that would be refused.
    pub fn effect(&self, change: &Change) -> FsResult<Option<Effect>> {
        match change {
            Change::Delete { path, recursive } => {
                let path = FsPath::parse(path)?;
                let id = self.may_delete(path, *recursive)?;
                let has_object = |inode: &&Inode| stored(inode) || self.extras.shadows(id);
                let stored = self.tree.get(id).filter(has_object).filter(|_| self.through(path).is_some());
                let Some(inode) = stored else { return Ok(None) };
                // What an empty directory has below by now is not known here, and stays.
                let dir = inode.is_dir() && *recursive;
                Ok(self.target(id).map(|url| Effect::Delete { url, dir }))
            }
            Change::Rename { from, to } => {
                let (from, to) = (FsPath::parse(from)?, FsPath::parse(to)?);
                let Some(moving) = self.may_rename(from, to)? else { return Ok(None) };
                // The object of an older version moves too: it is the only copy that outlives a worker.
                let has_object = |inode: &&Inode| stored(inode) || self.extras.shadows(inode.id);
                let stored = self.tree.get(moving.source).filter(has_object).filter(|_| self.through(to).is_some());
                let Some(inode) = stored else { return Ok(None) };
                let urls = self.target(moving.source).zip(self.target_of(to, inode.is_dir()));
                Ok(urls.map(|(from, to)| Effect::Rename { from, to, dir: inode.is_dir() }))
            }
            _ => Ok(None),
        }
    }

    /// Where the files are that are known at `path` and below and stand in an under-store, and of which version.
    pub fn stored_below(&self, path: &str) -> Vec<UfsRef> {
        self.stored_files(path).into_iter().map(|(_, ufs)| ufs).collect()
    }

    /// The same, with their inodes.
    pub(crate) fn stored_files(&self, path: &str) -> Vec<(InodeId, UfsRef)> {
        let top = FsPath::parse(path).ok().and_then(|path| self.tree.walk(path).ok());
        let (mut open, mut found) = (Vec::from_iter(top), Vec::new());
        while let Some(inode) = open.pop() {
            match inode.children() {
                Some(children) => open.extend(children.values().filter_map(|id| self.tree.get(*id))),
                None => found.extend(inode.ufs.as_deref().map(|ufs| (inode.id, ufs.clone()))),
            }
        }
        found
    }

    /// The file at `url` holds what `file` holds.
    pub(super) fn persist(
        &mut self,
        file: InodeId,
        url: &str,
        fingerprint: &str,
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let Some(wanted) = self.wanted_file(file) else {
            return Err(FsError::NotFound(format!("file {} that is wanted in an under-store", file.0)));
        };
        if wanted.target != url {
            return Err(FsError::Invalid(format!("file {} belongs at {}, not at {url}", file.0, wanted.target)));
        }
        let ufs = UfsRef { url: url.into(), fingerprint: fingerprint.into() };
        self.tree.edit(file, |inode| inode.ufs = Some(Box::new(ufs)));
        self.wanted.remove(file);
        self.replaces.landed(file);
        self.extras.edit(file, |extra| extra.shadows = false);
        if wanted.write == WriteType::Through {
            self.uncache(file, freed);
        }
        Ok(Outcome::Done)
    }

    /// A file was completed: it is wanted if its mount says so.
    pub(super) fn want(&mut self, file: InodeId) {
        let path = self.tree.path_of(file);
        let through = FsPath::parse(&path).ok().and_then(|path| self.through(path));
        let ready = |inode: &Inode| inode.ufs.is_none() && matches!(inode.kind, Kind::File { completed: true, .. });
        let ready = self.tree.get(file).is_some_and(ready) && !is_staged(&path);
        if ready && through.is_some_and(|(_, mount)| mount.options.write_type() != WriteType::MustCache) {
            self.wanted.insert(file);
        }
    }

    /// A complete file is wanted whatever its mount's write type, unless it is persisted.
    pub(super) fn want_anyway(&mut self, file: InodeId) -> FsResult<Outcome> {
        let inode = self.tree.get(file).ok_or_else(|| FsError::NotFound(format!("file {}", file.0)))?;
        let storable =
            self.target(file).is_some_and(|url| writable::check(&url).is_ok() && !url.contains(PERSISTENCE_DIR));
        match inode.kind {
            Kind::File { completed: true, .. } if inode.ufs.is_some() => {}
            Kind::File { completed: true, .. } if storable => self.wanted.insert(file),
            Kind::File { completed: true, .. } => {
                return Err(FsError::Invalid("it has no writable under-store".into()));
            }
            _ => return Err(FsError::Invalid("it is not a complete file".into())),
        }
        Ok(Outcome::Done)
    }

    /// The metadata sync interval of the mount that `path` lies on.
    pub(crate) fn sync_interval(&self, path: &str) -> Option<std::time::Duration> {
        self.mounts.resolve(FsPath::parse(path).ok()?)?.1.options.sync_interval()
    }

    /// Notes the copies that a rename has made.
    pub(super) fn copied(&mut self, copies: &[(InodeId, UfsRef)]) -> Outcome {
        for (file, copy) in copies.iter().filter(|(file, _)| self.tree.get(*file).is_some()) {
            self.extras.edit(*file, |extra| extra.copy = Some(copy.clone()));
        }
        Outcome::Done
    }

    /// What was renamed, and all below, lies at other places of the under-store now.
    pub(super) fn moved(&mut self, to: &str) {
        let top = FsPath::parse(to).and_then(|path| self.tree.walk(path)).map(|inode| inode.id);
        let Ok(top) = top else { return };
        let mut open = vec![top];
        while let Some(id) = open.pop() {
            let target = self.target(id);
            if let Some(inode) = self.tree.get(id) {
                open.extend(inode.children().into_iter().flat_map(|children| children.values().copied()));
            }
            let has = self.tree.get(id).is_some_and(|inode| inode.ufs.is_some());
            if let Some(url) = target.filter(|_| has) {
                let copy = self.extras.edit(id, |extra| extra.copy.take()).filter(|copy| copy.url == url);
                self.tree.edit(id, |inode| {
                    if let Some(ufs) = &mut inode.ufs {
                        **ufs = copy.unwrap_or_else(|| UfsRef { url, fingerprint: ufs.fingerprint.clone() });
                    }
                });
            }
        }
    }

    /// The writable mount that `path` lies on.
    pub(super) fn through(&self, path: FsPath<'_>) -> Option<(&str, &Mount)> {
        self.mounts.resolve(path).filter(|(_, mount)| !mount.read_only && writable::is(&mount.url))
    }

    /// Where an inode belongs in its under-store.
    pub(super) fn target(&self, id: InodeId) -> Option<String> {
        let path = self.tree.path_of(id);
        let dir = self.tree.get(id)?.is_dir();
        self.target_of(FsPath::parse(if path.is_empty() { "/" } else { &path }).ok()?, dir)
    }

    fn target_of(&self, path: FsPath<'_>, dir: bool) -> Option<String> {
        let (point, mount) = self.through(path)?;
        let rest = path.as_str().strip_prefix(point.trim_end_matches('/'))?.trim_start_matches('/');
        writable::below(&mount.url, rest, dir)
    }
}

/// Whether the under-store has it, or may have something below it.
fn stored(inode: &Inode) -> bool {
    inode.is_dir() || inode.ufs.is_some()
}

#[cfg(test)]
mod tests;
