//! Pins whole blocks again, for a new version of their file that shares them.
//!
//! What the master said before it knew that version must not unpin or free them. So each request has a number, and an answer of the
//! master counts only for blocks that were kept before it was asked for.

use std::sync::Arc;

use stormglass_planted::Bug;

use super::format::{Header, Origin, encode_table};
use super::{Meta, Store, StoreError, block_path};
use crate::base::lock;
use crate::rt::fs::OpenOptions;
use crate::wire::BlockId;

/// How many blocks had been kept at some time.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::worker) struct Keeps(u64);

impl Store {
    pub(in crate::worker) fn keeps(&self) -> Keeps {
        lock(&self.inner).keeps
    }

    /// Pins a block, also across a restart.
    pub(in crate::worker) async fn keep(self: &Arc<Self>, block: BlockId) -> Result<(), StoreError> {
        let (in_use, meta) = self.acquire(block).ok_or(StoreError::Gone)?;
        {
            let inner = &mut *lock(&self.inner);
            inner.keeps.0 += 1;
            inner.kept.insert(block, inner.keeps);
            inner.plan.set_pinned(block, true);
        }
        // A crash may have left the header of an adopted block unsynced.
        if (meta.origin != Origin::Written || meta.adopted) && !Bug::SharedBlockStaysCached.is_planted() {
            let table_crc = crc32c::crc32c(&encode_table(&meta.table));
            let header = Header { block, length: meta.length, origin: Origin::Written, table_crc };
            let file = OpenOptions::new().write(true).open(&block_path(&self.paths[in_use.dir], block)).await?;
            file.write_synced(&[(0, &header.encode().ok_or(StoreError::Fingerprint)?)]).await??;
            let written =
                Meta { length: meta.length, origin: header.origin, table: meta.table.clone(), adopted: false };
            lock(&self.inner).metas.entry(block).and_modify(|meta| *meta = Arc::new(written));
        }
        if lock(&self.inner).plan.holds(block) { Ok(()) } else { Err(StoreError::Gone) }
    }

    /// Lets a block be evicted, unless it was kept after `asked`.
    pub(in crate::worker) fn unpin(&self, block: BlockId, asked: Keeps) {
        let mut inner = lock(&self.inner);
        if inner.kept.get(&block) <= Some(&asked) {
            inner.plan.set_pinned(block, false);
        }
    }
}
