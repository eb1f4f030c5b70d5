//! The unchanged beginning of a large file. It stays in the cache's blocks, and the spool holds only what follows it.
//!
//! The next version is staged at the first write, so that its head outlasts a replacement of the old one. Whatever fails here, the file
//! is copied whole instead.

use std::ops::Range;
use std::sync::Arc;

use super::Posix;
use super::file::Content;
use super::publish::Staged;
use super::source::Source;
use super::spool::Spool;
use crate::fuse::data::CHUNK;
use crate::fuse::{Errno, NodeId};
use crate::wire::master::{Change, PosixChange};
use crate::wire::{BlockInfo, FsError, FsResult, InodeId};

pub(super) struct Head {
    /// The lengths of its blocks.
    blocks: Vec<u64>,
    /// The old version and the next one. A publication that got no answer may have put that in place.
    versions: [InodeId; 2],
    /// The next version, until the first attempt to publish it.
    pub staged: Option<Staged>,
}

impl Head {
    pub fn length(&self) -> u64 {
        self.blocks.iter().sum()
    }

    /// How much of it a version of `length` bytes shares. Short last blocks are written again with the new bytes once these are half as
    /// many. So a file has few short blocks, and each byte is copied a logarithmic number of times.
    pub fn shared_by(&self, length: u64, block_size: u64) -> u64 {
        let mut end = self.length();
        for block in self.blocks.iter().rev() {
            let tiny = *block < shortest_head(block_size) / 16;
            if *block >= block_size || !tiny && *block > 2 * (length - end) {
                break;
            }
            end -= block;
        }
        end
    }
}

/// Copying less than this costs less than the requests that share it.
fn shortest_head(block_size: u64) -> u64 {
    (block_size / 16).clamp(1, CHUNK)
}

impl Posix {
    /// Stages a version that shares the cached blocks of `source` before `offset`, if that is worth it.
    pub(super) async fn share(&self, node: NodeId, source: &Source, offset: u64) -> Option<Head> {
        let shortest = shortest_head(self.fuse.block_size());
        if source.whole_blocks(offset) < shortest {
            return None;
        }
        let staged = self.stage(node).await.ok()?;
        let shared = self.set_head(&staged, source.inode(), offset, false).await.unwrap_or_default();
        let cached = shared.iter().take_while(|block| !block.locations.is_empty());
        let blocks: Vec<u64> = cached.map(|block| block.length).collect();
        if blocks.iter().sum::<u64>() < shortest {
            self.discard(staged).await;
            return None;
        }
        Some(Head { blocks, versions: [source.inode(), staged.info.id], staged: Some(staged) })
    }

    /// Returns the blocks of the head, with their locations from after the change.
    async fn set_head(&self, staged: &Staged, from: InodeId, length: u64, pinned: bool) -> FsResult<Vec<BlockInfo>> {
        let (file, path) = (staged.info.id, &staged.path);
        self.change(Change::Posix(PosixChange::Share { file, from, length, pinned })).await?;
        let (info, mut blocks) = self.client().blocks(path, self.client().deadline()).await?;
        blocks.retain(|block| block.id.file() != file);
        if info.id == file { Ok(blocks) } else { Err(FsError::NotFound(path.into())) }
    }

    /// Makes the first `length` bytes of a staged version as durable as written ones.
    pub(super) async fn pin_head(&self, staged: &Staged, length: u64) -> Result<(), Errno> {
        let blocks = self.set_head(staged, staged.info.id, length, true).await?;
        let whole = blocks.iter().map(|block| block.length).sum::<u64>() == length;
        if whole && self.fuse.data().workers.keep(&blocks, self.fuse.data().times.worker).await {
            Ok(())
        } else {
            Err(Errno::EIO)
        }
    }

    /// The file as it is now, if that has the head, and otherwise as it was `opened`.
    pub(super) async fn head_source(
        &self,
        node: NodeId,
        head: &Head,
        opened: Option<&Arc<Source>>,
    ) -> Result<Arc<Source>, Errno> {
        let now = self.source(node).await.ok().filter(|source| head.versions.contains(&source.inode()));
        now.or(opened.cloned()).ok_or(Errno::ESTALE)
    }

    /// Puts the head into the spool too. What follows the first `keep` bytes of the file may be left out.
    pub(super) async fn unshare(&self, node: NodeId, content: &mut Content, keep: u64) -> Result<(), Errno> {
        let (Some(head), Some(tail)) = (&content.head, &content.spool) else { return Ok(()) };
        let source = self.head_source(node, head, content.source.as_ref()).await?;
        let (start, mut whole) = (head.length(), self.copy(&source, 0..head.length().min(keep)).await?);
        while whole.length() < keep.min(start + tail.length()) {
            let bytes = tail.read(whole.length() - start, CHUNK).await?;
            whole.write(&self.spool_dir, whole.length(), &bytes).await?;
        }
        self.unstage(content).await;
        (content.spool, content.head, content.source) = (Some(whole), None, None);
        Ok(())
    }

    /// Removes the staged version that will not be published.
    pub(super) async fn unstage(&self, content: &mut Content) {
        if let Some(staged) = content.head.as_mut().and_then(|head| head.staged.take()) {
            self.discard(staged).await;
        }
    }

    /// A new spool with a range of `source`.
    pub(super) async fn copy(&self, source: &Source, range: Range<u64>) -> Result<Spool, Errno> {
        let mut spool = Spool::default();
        while range.start + spool.length() < range.end {
            let bytes = source.piece(self.fuse.data(), range.start + spool.length()..range.end).await?;
            spool.write(&self.spool_dir, spool.length(), &bytes).await?;
        }
        Ok(spool)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const BLOCK: u64 = 16 << 20;

    fn empty() -> Head {
        Head { blocks: Vec::new(), versions: [InodeId(1), InodeId(2)], staged: None }
    }

    /// Appends as a mount does. Returns how many old bytes were written again.
    fn append(head: &mut Head, bytes: u64) -> u64 {
        let (old, length) = (head.length(), head.length() + bytes);
        let shared = head.shared_by(length, BLOCK);
        while head.length() > shared {
            head.blocks.pop();
        }
        while head.length() < length {
            head.blocks.push(BLOCK.min(length - head.length()));
        }
        old - shared
    }

    #[test]
    fn a_small_append_copies_nothing_of_a_large_last_block() {
        for first in [BLOCK, 1_000_000_000] {
            let mut head = empty();
            append(&mut head, first);
            assert_eq!([100, 100, 100].map(|bytes| append(&mut head, bytes)), [0, 100, 200], "{first}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn appends_leave_few_short_blocks_and_copy_little(sizes in prop::collection::vec((1u64..64, 0u32..20), 1..400)) {
            let (mut head, mut copied) = (empty(), 0);
            for (factor, shift) in &sizes {
                copied += append(&mut head, factor << shift);
                let short = head.blocks.iter().skip_while(|block| **block == BLOCK).count();
                prop_assert!(short <= 10, "{:?}", head.blocks);
            }
            prop_assert!(copied <= 16 * head.length() + sizes.len() as u64 * (64 << 10));
        }
    }
}
