//! A block being written: into a file of its own, durable before anybody can read it.
//!
//! Written, synced, renamed into place, directory synced: after [`NewBlock::seal`] the block survives power loss; before,
//! a restart drops it. Dropping a `NewBlock` gives its space back.

use std::sync::Arc;

use stormglass_planted::Bug;
use stormglass_planted::always;

use super::format::{HEADER_BYTES, Header, Origin, Summer, encode_table};
use super::{InUse, Meta, StoreError, block_path, blocks_dir, temp_path};
use crate::base::lock;
use crate::rt::fs::{self, File, OpenOptions};

/// A block that is not whole yet.
pub struct NewBlock {
    claim: Claim,
    file: File,
    summer: Summer,
    /// Bytes set aside.
    room: u64,
}

/// The place of a block in the plan; given back when dropped unsealed.
struct Claim {
    /// A block that is dropped meanwhile keeps its place, or this writer would seal or drop the next block with its id.
    place: InUse,
    sealed: bool,
}

impl Claim {
    /// Quotas count only the blocks' own bytes, so the disk can be full below the quota. Eviction lets the next write succeed.
    fn failed(&self, error: std::io::Error, bytes: u64) -> StoreError {
        if error.kind() == std::io::ErrorKind::StorageFull {
            lock(&self.place.store.inner).plan.evict(self.place.dir, bytes + HEADER_BYTES as u64);
            self.place.store.sweep.notify_one();
        }
        error.into()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if !self.sealed {
            self.place.store.drop_block(self.place.block);
        }
    }
}

impl NewBlock {
    pub(super) async fn create(place: InUse, room: u64) -> Result<Self, StoreError> {
        let (block, path) = (place.block, temp_path(&place.store.paths[place.dir], place.block));
        let claim = Claim { place, sealed: false };
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&path).await?;
        Ok(Self { claim, file, summer: Summer::new(block), room })
    }

    /// Bytes so far.
    pub fn length(&self) -> u64 {
        self.summer.length()
    }

    /// Adds bytes at the end. If the future is dropped or fails, the block is as long as before.
    ///
    /// # Errors
    /// No room to grow, or the disk's.
    pub async fn append(&mut self, data: &[u8]) -> Result<(), StoreError> {
        let length = self.length() + data.len() as u64;
        if length > self.room {
            self.claim.place.store.grow(self.claim.place.block, length - self.room).await?;
            self.room = length;
        }
        let dir = &self.claim.place.store.paths[self.claim.place.dir];
        crate::reserve::admit(dir, data.len() as u64).await.map_err(|error| self.claim.failed(error, self.room))?;
        self.file
            .write_all_at(HEADER_BYTES as u64 + self.length(), data)
            .await
            .map_err(|error| self.claim.failed(error, self.room))?;
        self.summer.append(data);
        Ok(())
    }

    /// Whether the bytes at `offset` are `data`, all of them written already. No bytes are there always.
    ///
    /// # Errors
    /// The disk's.
    pub async fn has(&self, offset: u64, data: &[u8]) -> Result<bool, StoreError> {
        if data.is_empty() || offset.saturating_add(data.len() as u64) > self.length() {
            return Ok(data.is_empty());
        }
        let mut written = vec![0; data.len()];
        self.file.read_exact_at(HEADER_BYTES as u64 + offset, &mut written).await?;
        Ok(written == data)
    }

    /// Makes the block durable, then readable. Blocks that clients wrote are pinned: there may be no other copy.
    /// Not safe to drop half-way: the block may then be found after a restart.
    ///
    /// # Errors
    /// The disk's; the block is dropped then.
    pub async fn seal(mut self, origin: Origin) -> Result<(), StoreError> {
        let (block, length) = (self.claim.place.block, self.length());
        let root = self.claim.place.store.paths[self.claim.place.dir].clone();
        let table = self.summer.into_table();
        let sums = encode_table(&table);
        let header = Header { block, length, origin, table_crc: crc32c::crc32c(&sums) };
        let head = header.encode().ok_or(StoreError::Fingerprint)?;
        let (pieces, durable) =
            ([(HEADER_BYTES as u64 + length, &sums[..]), (0, &head[..])], !Bug::UnsyncedBlock.is_planted());
        if durable {
            self.file.write_synced(&pieces).await.map_err(|error| self.claim.failed(error, length))??;
        } else {
            for (offset, piece) in pieces {
                self.file.write_all_at(offset, piece).await.map_err(|error| self.claim.failed(error, length))?;
            }
        }
        fs::rename(&temp_path(&root, block), &block_path(&root, block)).await?;
        if durable && !Bug::BlockNameUnsynced.is_planted() {
            fs::sync_dir(&blocks_dir(&root)).await?;
        }
        let mut inner = lock(&self.claim.place.store.inner);
        let pinned = header.origin == Origin::Written && !Bug::LatePin.is_planted();
        if !inner.plan.seal(block, pinned) {
            return Err(StoreError::Gone);
        }
        self.claim.sealed = true;

        let reserved = inner.plan.reserved(block);
        always!(length <= reserved, "block {block:?} has {length} bytes, but only {reserved} count against the quota");

        inner.metas.insert(block, Arc::new(Meta { length, origin: header.origin, table, adopted: false }));
        drop(inner);
        self.claim.place.store.sweep.notify_one();
        Ok(())
    }
}
