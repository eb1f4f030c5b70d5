//! What the cache alone holds: files that are not in an under-store.

use super::State;
use super::command::Outcome;
use super::path::FsPath;
use super::tree::Kind;
use crate::wire::master::{LEASED_PREFIX, is_staged};
use crate::wire::{BlockId, FsError, FsResult, InodeId};

impl State {
    /// Bytes of the blocks that no worker may evict.
    pub(crate) fn unstored_bytes(&self, may_evict: impl Fn(BlockId) -> bool) -> u64 {
        self.blocks.iter().filter(|(block, _)| !may_evict(*block)).map(|(_, length)| length).sum()
    }

    /// The complete files at and below `path` that no under-store has.
    pub(crate) fn unstored_files(&self, path: &str) -> FsResult<Vec<InodeId>> {
        let (mut open, mut found) = (vec![self.tree.walk(FsPath::parse(path)?)?], Vec::new());
        while let Some(inode) = open.pop() {
            match &inode.kind {
                Kind::Dir { children, .. } => open.extend(children.values().filter_map(|id| self.tree.get(*id))),
                Kind::File { completed: true, .. } if inode.ufs.is_none() && !is_staged(&inode.name) => {
                    found.push(inode.id);
                }
                Kind::File { .. } => {}
            }
        }
        Ok(found)
    }

    /// The staged files with a lease among the inodes from `first` on, and the id that the next new inode will get.
    pub(crate) fn leased_from(&self, first: InodeId) -> (Vec<InodeId>, InodeId) {
        let unstored = self.tree.iter_from(first).filter(|inode| !inode.is_dir() && inode.ufs.is_none());
        let leased = unstored.filter(|inode| inode.name.starts_with(LEASED_PREFIX));

        (leased.map(|inode| inode.id).collect(), InodeId(self.tree.next()))
    }

    /// Where an inode is now, if it still exists.
    pub(crate) fn locate(&self, inode: InodeId) -> Option<String> {
        let path = self.tree.get(inode).map(|_| self.tree.path_of(inode))?;
        Some(if path.is_empty() { "/".into() } else { path })
    }

    /// Whether the object at a file's place is an older version of it.
    pub(crate) fn shadows(&self, file: InodeId) -> bool {
        self.extras.shadows(file)
    }

    /// Whether a file is a symbolic link.
    pub(crate) fn is_link(&self, file: InodeId) -> bool {
        self.extras.attributes(file).link.is_some()
    }

    /// An older version of a wanted file is about to come to its place.
    pub(super) fn shadow(&mut self, file: InodeId) -> FsResult<Outcome> {
        if !self.is_wanted(file) {
            return Err(FsError::NotFound(format!("file {} that is wanted in an under-store", file.0)));
        }
        self.extras.edit(file, |extra| extra.shadows = true);
        Ok(Outcome::Done)
    }
}
