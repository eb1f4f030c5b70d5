//! Blocks that a new version of a file shares with an older one, so that an append copies only the end of the file.
//!
//! Such a file is its head, which is the shared blocks, followed by blocks of its own. A block keeps the id of the file that it was
//! written for, and is freed with the last file that has it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_planted::Bug;
use stormglass_planted::always;

use super::State;
use super::command::Outcome;
use super::hash::SetHash;
use super::tree::Kind;
use crate::wire::{BlockId, FsError, FsResult, InodeId};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Head {
    /// With their lengths, which can be below the block size.
    blocks: Vec<(BlockId, u64)>,
    /// Whether the workers must keep them until the file is persisted. Otherwise they are only not freed.
    pinned: bool,
    stored: Option<StoredHead>,
}

/// An object in the under-store that begins like a file.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct StoredHead {
    pub fingerprint: String,
    /// How many bytes are the same.
    pub length: u64,
}

#[derive(Debug, Default, Clone)]
pub(super) struct Shares {
    /// Whether a block was ever shared, which shows that all masters speak protocol version 3.
    pub begun: bool,
    heads: BTreeMap<InodeId, Head>,
    /// The length of each block of a head, and the files that have it there.
    users: BTreeMap<BlockId, (u64, Vec<InodeId>)>,
    hash: SetHash,
}

impl Shares {
    pub fn insert(&mut self, file: InodeId, head: Head) {
        for (block, length) in &head.blocks {
            self.users.entry(*block).or_insert((*length, Vec::new())).1.push(file);
        }
        self.hash.add(&(file, &head));
        self.heads.insert(file, head);
    }

    fn remove(&mut self, file: InodeId) -> Option<Head> {
        let head = self.heads.remove(&file)?;
        self.hash.remove(&(file, &head));
        for (block, _) in &head.blocks {
            always!(
                self.users(*block).contains(&file),
                "file {} shares block {} but is not among its users",
                file.0,
                block.0
            );

            let last = self.users.get_mut(block).is_some_and(|(_, files)| {
                files.retain(|user| *user != file);
                files.is_empty()
            });
            if last {
                self.users.remove(block);
            }
        }
        Some(head)
    }

    pub fn head(&self, file: InodeId) -> &[(BlockId, u64)] {
        self.heads.get(&file).map_or(&[], |head| &head.blocks)
    }

    /// Bytes of the file's head.
    pub fn length(&self, file: InodeId) -> u64 {
        self.head(file).iter().fold(0, |sum, (_, length)| sum.saturating_add(*length))
    }

    /// Whether the file has a head that workers may evict. It cannot be completed then.
    pub fn is_loose(&self, file: InodeId) -> bool {
        self.heads.get(&file).is_some_and(|head| !head.pinned)
    }

    /// The length of a block that is in a head.
    pub fn block_length(&self, block: BlockId) -> Option<u64> {
        self.users.get(&block).map(|(length, _)| *length)
    }

    /// The files that have the block in their heads.
    pub(super) fn users(&self, block: BlockId) -> &[InodeId] {
        self.users.get(&block).map_or(&[], |(_, files)| files)
    }

    pub fn iter(&self) -> impl Iterator<Item = (InodeId, &Head)> {
        self.heads.iter().map(|(file, head)| (*file, head))
    }

    /// The index of users lists exactly the blocks of the heads.
    pub(super) fn check_users(&self) -> Result<(), String> {
        let mut in_heads = BTreeSet::new();
        for (file, head) in &self.heads {
            in_heads.extend(head.blocks.iter().map(|(block, _)| (*block, *file)));
        }

        let mut in_index = BTreeSet::new();
        for (block, (_, files)) in &self.users {
            in_index.extend(files.iter().map(|file| (*block, *file)));
        }

        match in_heads.symmetric_difference(&in_index).next() {
            Some((block, file)) => {
                Err(format!("file {} and block {} disagree on whether it is shared", file.0, block.0))
            }
            None => Ok(()),
        }
    }

    pub fn hash(&self) -> u128 {
        self.hash.get().wrapping_add(u128::from(self.begun))
    }
}

impl State {
    pub(crate) fn shares_blocks(&self) -> bool {
        self.shares.begun
    }

    /// Makes the leading committed blocks of `from`, up to `length` bytes, the head of the incomplete `file`. If `from` is `file`, that
    /// shortens its head.
    pub(super) fn share(
        &mut self,
        (file, from): (InodeId, InodeId),
        (length, pinned): (u64, bool),
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let [new, old] =
            [file, from].map(|id| self.tree.get(id).ok_or_else(|| FsError::NotFound(format!("file {}", id.0))));
        let (new, old) = (new?, old?);
        let mut blocks = match (&new.kind, &old.kind) {
            (Kind::File { completed: false, .. }, _) if file == from => self.shares.head(file).to_vec(),
            (Kind::File { completed: false, .. }, Kind::File { completed: true, .. }) => self.blocks_of(old),
            _ => return Err(FsError::Invalid("only an incomplete file can share the blocks of a complete one".into())),
        };
        let mut shared = 0;
        let fits = blocks.iter().take_while(|(block, bytes)| {
            let fits = self.blocks.get(*block).is_some() && *bytes <= length - shared;
            shared += if fits { *bytes } else { 0 };
            fits
        });
        let count = fits.count();
        blocks.truncate(count);
        let stored = match &old.ufs {
            Some(object) => Some(StoredHead { fingerprint: object.fingerprint.clone(), length: shared }),
            None => self.stored_head(from).map(|stored| StoredHead { length: stored.length.min(shared), ..stored }),
        };
        let before = self.shares.remove(file);
        self.shares.begun = true;
        if !blocks.is_empty() {
            self.shares.insert(file, Head { blocks, pinned, stored });
        }
        self.free_unused(before.into_iter().flat_map(|head| head.blocks), freed);
        Ok(Outcome::Done)
    }

    /// The object that the file's place had when its head was shared.
    pub(crate) fn stored_head(&self, file: InodeId) -> Option<StoredHead> {
        self.shares.heads.get(&file)?.stored.clone()
    }

    /// The blocks that the file shares with its older versions.
    pub(crate) fn shared_blocks(&self, file: InodeId) -> impl Iterator<Item = BlockId> {
        self.shares.head(file).iter().map(|(block, _)| *block)
    }

    /// The blocks without which a pending file cannot be uploaded: those that no older object of it has.
    pub(crate) fn needed_blocks(&self, file: InodeId) -> Vec<BlockId> {
        let (stored, mut end) = (self.stored_head(file).map_or(0, |stored| stored.length), 0);
        let head = self.shares.head(file).iter().copied().skip_while(|(_, length)| {
            end += length;
            end <= stored
        });
        head.chain(self.blocks.of(file, 0)).map(|(block, _)| block).collect()
    }

    /// The blocks that any file shares with an older version.
    #[doc(hidden)]
    pub fn all_shared_blocks(&self) -> impl Iterator<Item = BlockId> {
        self.shares.users.keys().copied()
    }

    /// The file that a block was written for, and the files that share it.
    pub(crate) fn files_with(&self, block: BlockId) -> impl Iterator<Item = InodeId> {
        self.shares.users(block).iter().copied().chain([block.file()])
    }

    /// Whether the block's file has been stored, and no pending file needs it: a worker may evict it.
    pub fn persisted(&self, block: BlockId) -> bool {
        let users = self.shares.users(block);
        let stored = |file: InodeId| self.tree.get(file).map(|inode| inode.ufs.is_some());
        let spares = |file: &InodeId| self.shares.is_loose(*file) || stored(*file) == Some(true);
        // A staged version may be a dead mount's, and must not pin what was stored once.
        let was_stored = |file: &InodeId| stored(*file) == Some(true) || self.stored_head(*file).is_some();
        stored(block.file()).unwrap_or_else(|| users.iter().any(was_stored)) && users.iter().all(spares)
            || !users.is_empty() && Bug::SharedBlockEvicted.is_planted()
    }

    /// Frees the blocks of a file that is gone, except those that another file has.
    pub(super) fn free_file(&mut self, file: InodeId, freed: &mut Vec<BlockId>) {
        let mut blocks = self.shares.remove(file).map(|head| head.blocks).unwrap_or_default();
        blocks.extend(self.blocks.of(file, 0));
        self.free_unused(blocks, freed);
    }

    /// The same for a file that stays, and is read from its under-store from now on.
    pub(super) fn uncache(&mut self, file: InodeId, freed: &mut Vec<BlockId>) {
        let own = self.blocks.of(file, 0).map(|(block, _)| block);
        for block in self.shared_blocks(file).chain(own).collect::<Vec<_>>() {
            let others = self.shares.users(block).iter().any(|user| *user != file);
            if !others && (block.file() == file || self.tree.get(block.file()).is_none()) {
                self.blocks.remove(block, freed);
            }
        }
    }

    fn free_unused(&mut self, blocks: impl IntoIterator<Item = (BlockId, u64)>, freed: &mut Vec<BlockId>) {
        for (block, _) in blocks {
            if self.shares.users(block).is_empty() && self.tree.get(block.file()).is_none() {
                self.blocks.remove(block, freed);
            }
        }
    }

    /// Each head belongs to a file, fits it, and is committed unless the file is persisted.
    pub(super) fn check_shares(&self) -> Result<(), String> {
        let mut again = Shares { begun: self.shares.begun, ..Shares::default() };
        for (file, head) in self.shares.iter() {
            again.insert(file, head.clone());
            let inode = self.tree.get(file).ok_or_else(|| format!("file {} shares blocks and is gone", file.0))?;
            let fits = match inode.kind {
                Kind::File { length, completed, .. } => !completed || head.pinned && self.shares.length(file) <= length,
                Kind::Dir { .. } => false,
            };
            let known = |(block, length): &(BlockId, u64)| {
                let committed = self.blocks.get(*block).map_or(inode.ufs.is_some(), |held| held == *length);
                committed && block.file() != file && self.shares.block_length(*block) == Some(*length)
            };
            if !fits || !head.blocks.iter().all(known) {
                return Err(format!("the blocks that file {} shares do not fit it", file.0));
            }
        }
        if again.hash() == self.shares.hash() { Ok(()) } else { Err("shared blocks: hash differs".into()) }
    }
}
