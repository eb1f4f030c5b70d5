//! What only some inodes have: POSIX attributes, and notes about their objects in the under-store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::State;
use super::command::Outcome;
use super::hash::SetHash;
use super::path::{FsPath, PATH_MAX};
use super::tree::{Stamp, Tree};
use crate::wire::master::{PosixChange, is_staged};
use crate::wire::{Attributes, BlockId, FileInfo, FsError, FsResult, InodeId, UfsRef};

#[derive(Debug, Default, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Extra {
    pub attributes: Attributes,
    /// The file is not persisted, and the object of a file that it replaced is still at its place.
    pub shadows: bool,
    /// The copy of its object that a rename under way has made, if that has another fingerprint.
    pub copy: Option<UfsRef>,
}

/// Holds no default values, so that equal states are encoded alike.
#[derive(Debug, Default, Clone)]
pub(super) struct Extras {
    all: BTreeMap<InodeId, Extra>,
    hash: SetHash,
}

impl Extras {
    pub fn edit<R>(&mut self, id: InodeId, change: impl FnOnce(&mut Extra) -> R) -> R {
        let mut extra = self.remove(id).unwrap_or_default();
        let result = change(&mut extra);
        if extra != Extra::default() {
            self.hash.add(&(id, &extra));
            self.all.insert(id, extra);
        }
        result
    }

    pub fn remove(&mut self, id: InodeId) -> Option<Extra> {
        self.all.remove(&id).inspect(|extra| self.hash.remove(&(id, extra)))
    }

    pub fn attributes(&self, id: InodeId) -> Attributes {
        self.all.get(&id).map(|extra| extra.attributes.clone()).unwrap_or_default()
    }

    pub fn shadows(&self, id: InodeId) -> bool {
        self.all.get(&id).is_some_and(|extra| extra.shadows)
    }

    pub fn iter(&self) -> impl Iterator<Item = (InodeId, &Extra)> {
        self.all.iter().map(|(id, extra)| (*id, extra))
    }

    pub fn hash(&self) -> u128 {
        self.hash.get()
    }

    /// Each belongs to an inode, and the hash is right.
    pub fn check(&self, tree: &Tree) -> Result<(), String> {
        let mut hash = SetHash::default();
        for (id, extra) in self.iter() {
            tree.get(id).ok_or_else(|| format!("inode {} has attributes and is gone", id.0))?;
            hash.add(&(id, extra));
        }
        if hash == self.hash { Ok(()) } else { Err("attributes: hash differs".into()) }
    }
}

impl State {
    /// `stat`, with the POSIX attributes.
    pub fn stat_posix(&self, path: &str) -> FsResult<(FileInfo, Attributes)> {
        self.stat(path).map(|info| (self.extras.attributes(info.id), info)).map(|(attributes, info)| (info, attributes))
    }

    pub(super) fn change_posix(
        &mut self,
        at: Stamp,
        change: &PosixChange,
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let (path, attributes) = match change {
            PosixChange::Make { path, attributes, .. } | PosixChange::Set { path, attributes, .. } => {
                (path, attributes)
            }
            PosixChange::Share { file, from, length, pinned } => {
                return self.share((*file, *from), (*length, *pinned), freed);
            }
        };
        if attributes.link.as_ref().is_some_and(|target| target.is_empty() || target.len() >= PATH_MAX) {
            return Err(FsError::Invalid("the target of a symbolic link is empty or too long".into()));
        }
        let path = FsPath::parse(path)?;
        if let Some(plain) = change.plain() {
            self.change(at, &plain, freed)?;
            let made = self.tree.walk(path)?.id;
            self.extras.edit(made, |extra| extra.attributes = attributes.clone());
            if attributes.link.is_some() {
                self.store_link(made);
            }
        } else {
            let id = self.tree.walk(path)?.id;
            self.writable(path)?;
            self.extras.edit(id, |extra| extra.attributes.update(attributes));
            if let PosixChange::Set { mtime_ms: Some(mtime_ms), .. } = *change {
                if let Some(file) = self.tree.get(id).filter(|_| self.wanted.contains(id)) {
                    self.replaces.keep_close_time(id, file.mtime_ms);
                }
                self.tree.edit(id, |inode| inode.mtime_ms = mtime_ms);
            }
        }
        Ok(Outcome::Info(self.tree.walk(path)?.info()))
    }

    /// Hands over what `source` gets from the inode that its rename replaces. Called before that is removed.
    pub(super) fn inherit(&mut self, source: InodeId, from: FsPath<'_>, replaced: Option<InodeId>) {
        let stored = |id| self.tree.get(id).is_some_and(|inode| !inode.is_dir() && inode.ufs.is_some());
        let shadows = !stored(source) && replaced.is_some_and(|old| stored(old) || self.extras.shadows(old));
        let attributes = replaced.filter(|_| is_staged(from.as_str())).map(|old| self.extras.attributes(old));
        self.extras.edit(source, |extra| {
            extra.shadows = shadows;
            attributes.iter().for_each(|old| extra.attributes.update(old));
        });
    }
}
