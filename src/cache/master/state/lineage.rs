//! How files came about: those that are no more than others put together can be made again when their blocks are lost.
//!
//! Tachyon 0.5 calls this a dependency and starts the program that made the files, whichever that was. Differs: here the program is
//! `cat`, so that what is made again is the same to the byte. A file that is in an under-store needs none of this. Once what a file came from is deleted, it cannot be
//! made again.

use std::collections::{BTreeMap, BTreeSet};

use super::hash::SetHash;
use super::path::FsPath;
use super::tree::{Kind, Tree};
use super::{FileBlocks, State};
use crate::wire::{FsError, FsResult, InodeId};

/// Files that one is made of, at most.
const INPUTS_MAX: usize = 64;

/// For each file that was made of others, those others in order.
#[derive(Debug, Default, Clone)]
pub(super) struct Lineages {
    inputs: BTreeMap<InodeId, Vec<InodeId>>,
    /// The same the other way: a file, and one that came from it.
    uses: BTreeSet<(InodeId, InodeId)>,
    hash: SetHash,
}

impl Lineages {
    pub fn is_empty(&self) -> bool {
        self.inputs.is_empty()
    }

    pub fn insert(&mut self, file: InodeId, inputs: Vec<InodeId>) {
        self.hash.add(&(file, &inputs));
        self.uses.extend(inputs.iter().map(|input| (*input, file)));
        self.inputs.insert(file, inputs);
    }

    /// Forgets how files came about that are `gone` from the tree, and how those did that cannot be made again without them.
    pub fn remove(&mut self, mut gone: Vec<InodeId>, tree: &Tree) {
        while let Some(file) = gone.pop() {
            if let Some(inputs) = self.inputs.remove(&file) {
                self.hash.remove(&(file, &inputs));
                for input in inputs {
                    self.uses.remove(&(input, file));
                }
            }
            if tree.get(file).is_none_or(|inode| inode.ufs.is_none()) {
                let users = self.uses.range((file, InodeId(0))..=(file, InodeId(u64::MAX)));
                gone.extend(users.map(|(_, user)| *user));
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (InodeId, &Vec<InodeId>)> {
        self.inputs.iter().map(|(file, inputs)| (*file, inputs))
    }

    pub fn hash(&self) -> u128 {
        self.hash.get()
    }
}

impl State {
    /// Notes that a file is those at `inputs`, one after the other.
    pub(super) fn derive(&mut self, path: FsPath<'_>, inputs: &[String]) -> FsResult<()> {
        let file = self.tree.walk(path)?;
        let (id, Kind::File { length, completed: true, .. }) = (file.id, &file.kind) else {
            return Err(FsError::Invalid(format!("{} is no whole file", path.as_str())));
        };
        if !self.shares.head(id).is_empty() {
            return Err(FsError::Invalid(format!("{} shares blocks with an older version", path.as_str())));
        }
        if inputs.is_empty() || inputs.len() > INPUTS_MAX {
            return Err(FsError::Invalid(format!("a file is made of 1 to {INPUTS_MAX} others, not {}", inputs.len())));
        }
        let (mut ids, mut sum) = (Vec::new(), 0u64);
        for input in inputs {
            let inode = self.tree.walk(FsPath::parse(input)?)?;
            let Kind::File { length, completed: true, .. } = inode.kind else {
                return Err(FsError::Invalid(format!("{input} is no whole file")));
            };
            // What it came from must be there when it is needed. So no file comes from itself, whatever is between.
            if inode.id == id || inode.ufs.is_none() && !self.lineages.inputs.contains_key(&inode.id) {
                return Err(FsError::Invalid(format!("{input} may be lost itself: it is in no under-store")));
            }
            sum = sum.saturating_add(length);
            ids.push(inode.id);
        }
        if sum != *length {
            return Err(FsError::Invalid(format!("{} has {length} bytes, and these {sum}", path.as_str())));
        }
        if self.lineages.inputs.contains_key(&id) {
            return Err(FsError::AlreadyExists(format!("lineage of {}", path.as_str())));
        }
        self.lineages.insert(id, ids);
        Ok(())
    }

    /// Files that can be made again, and what of.
    pub fn derived(&self) -> impl Iterator<Item = (InodeId, &Vec<InodeId>)> {
        self.lineages.iter().filter(|(file, _)| self.tree.get(*file).is_some_and(|inode| inode.ufs.is_none()))
    }

    /// A file by its number, and its blocks.
    pub fn file(&self, id: InodeId) -> Option<FileBlocks> {
        let inode = self.tree.get(id).filter(|inode| !inode.is_dir())?;
        Some((inode.info(), self.blocks_of(inode)))
    }
}
