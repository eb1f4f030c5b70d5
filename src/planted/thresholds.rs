//! Size thresholds of the cache that a run can lower, so that small workloads reach the code behind them.
//!
//! A threshold changes how work is split or buffered, never its result. Limits that refuse a request are not thresholds.

use std::cell::Cell;

macro_rules! registry {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $low:expr;)+) => {
        /// A size at which the cache splits, batches or evicts.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Threshold {
            $($(#[$doc])* $variant,)+
        }

        impl Threshold {
            /// All thresholds.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name in scenario files.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            const fn low(self) -> usize {
                match self { $(Self::$variant => $low,)+ }
            }
        }
    };
}

registry! {
    /// Bytes of one client read or write request.
    ClientChunk = "client_chunk", 24_000;
    /// Bytes of one under-store request of a worker.
    FetchPiece = "fetch_piece", 100_000;
    /// Bytes that a reader may be ahead of a fetch and still wait for it.
    FetchAhead = "fetch_ahead", 16_000;
    /// Blocks that a worker fetches at once.
    Fetches = "fetches", 1;
    /// Pinned blocks that a worker asks about at once.
    PinBatch = "pin_batch", 2;
    /// Blocks freed by one heartbeat reply.
    FreeBatch = "free_batch", 16;
    /// Files persisted at once.
    PersistBatch = "persist_batch", 1;
    /// Bytes of one request while a file is persisted or recomputed.
    CopyChunk = "copy_chunk", 3_000;
    /// Files recomputed at once.
    RecomputeBatch = "recompute_batch", 2;
    /// Entries of one page of a bucket listing.
    ListingPage = "listing_page", 2;
    /// Bytes of Raft entries kept in memory.
    LogCache = "log_cache", 512;
    /// Bytes of Raft entries read for one replication request.
    LogRead = "log_read", 512;
    /// Bytes of one snapshot transfer request.
    SnapshotChunk = "snapshot_chunk", 1_000;
    /// Leader terms that the state remembers.
    TermHistory = "term_history", 3;
    /// Commands of one shared journal write.
    SharedBatch = "shared_batch", 2;
    /// Bytes of one shared journal or checkpoint read.
    SharedRead = "shared_read", 1_000;
    /// Bytes of a write buffer that is kept for reuse.
    KeptBuffer = "kept_buffer", 128;
}

thread_local! {
    static LOWERED: Cell<u64> = const { Cell::new(0) };
    static CROSSED: [Cell<u64>; Threshold::ALL.len()] = const { [const { Cell::new(0) }; Threshold::ALL.len()] };
}

impl Threshold {
    /// The value in force: `usual` unless lowered.
    pub fn value(self, usual: usize) -> usize {
        if LOWERED.get() & 1 << self as u64 == 0 { usual } else { usual.min(self.low()) }
    }

    /// The value in force, for work of `size`. Counts a crossing if the work is larger.
    pub fn limit(self, usual: usize, size: usize) -> usize {
        let value = self.value(usual);
        if size > value {
            self.crossed();
        }
        value
    }

    /// Counts a crossing.
    pub fn crossed(self) {
        CROSSED.with(|all| all[self as usize].update(|count| count + 1));
    }

    /// Whether `size` is above the value in force. Counts a crossing if so.
    pub fn exceeded(self, usual: usize, size: usize) -> bool {
        size > self.limit(usual, size)
    }

    /// How many of `bytes` go into the next piece.
    pub fn piece(self, usual: u64, bytes: u64) -> u64 {
        bytes.min(self.limit(usual as usize, bytes as usize) as u64)
    }

    /// How often it was crossed on this thread since [`lower`].
    pub fn crossings(self) -> u64 {
        CROSSED.with(|all| all[self as usize].get())
    }
}

/// Restores the usual values when dropped.
#[must_use]
pub struct Lowered(());

impl Drop for Lowered {
    fn drop(&mut self) {
        LOWERED.set(0);
    }
}

/// Lowers these thresholds on this thread and resets the counts.
pub fn lower(thresholds: impl IntoIterator<Item = Threshold>) -> Lowered {
    LOWERED.set(thresholds.into_iter().fold(0, |set, one| set | 1 << one as u64));
    CROSSED.with(|all| all.iter().for_each(|count| count.set(0)));
    Lowered(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_threshold_is_lowered_and_only_for_the_run() {
        let lowered = lower([Threshold::PinBatch]);
        assert_eq!([2, 3].map(|size| Threshold::PinBatch.exceeded(1000, size)), [false, true]);
        assert_eq!((Threshold::PinBatch.crossings(), Threshold::FreeBatch.value(1000)), (1, 1000));
        drop(lowered);
        assert_eq!(Threshold::PinBatch.value(1000), 1000);
    }
}
