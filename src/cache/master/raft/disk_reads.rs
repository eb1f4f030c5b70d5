//! Tracks the reads that wait for the journal's disk, so that a leader notices when that disk stalls.

use std::sync::{Arc, Mutex, Weak};

use crate::base::lock;
use crate::rt::time::Instant;

/// When each read began, the oldest first. Clones share the list.
#[derive(Clone, Default)]
pub(super) struct DiskReads(Arc<Mutex<Vec<Weak<Instant>>>>);

impl DiskReads {
    /// The read counts as under way until the result is dropped, so a cancelled read ends too.
    pub fn begin(&self) -> Arc<Instant> {
        let began = Arc::new(Instant::now());

        let mut reads = lock(&self.0);
        reads.retain(|read| read.strong_count() > 0);
        reads.push(Arc::downgrade(&began));
        began
    }

    /// When the oldest unfinished read began.
    pub fn oldest(&self) -> Option<Instant> {
        lock(&self.0).iter().find_map(Weak::upgrade).map(|began| *began)
    }
}
