//! The uploads of one term that are under way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crate::base::lock;
use crate::rt::time::{Duration, Instant};
use crate::stack::wire::{BlockId, InodeId};

#[derive(Default)]
pub(super) struct Uploads {
    running: Mutex<BTreeMap<InodeId, Running>>,
    /// The directories of temporary objects that hold none of an upload that was given up.
    pub swept: Mutex<BTreeSet<String>>,
    /// Since when the workers have not delivered a block of a wanted file.
    pub unread: Mutex<BTreeMap<InodeId, Instant>>,
    /// How many uploads only wait for the lock of their path.
    pub waiting: AtomicUsize,
    /// Counts the pieces that under-stores have taken.
    pub steps: AtomicU64,
}

#[derive(Default)]
struct Running {
    /// The later versions of the file, the newest last. A rename that was refused leaves one that does not count.
    successors: Vec<InodeId>,
    /// Its blocks, if it has been replaced or removed. The workers keep them until the upload ends.
    freed: Vec<BlockId>,
}

impl Uploads {
    pub fn begin(&self, file: InodeId) {
        lock(&self.running).insert(file, Running::default());
    }

    /// Returns the blocks that can go now.
    pub fn end(&self, file: InodeId) -> Vec<BlockId> {
        lock(&self.running).remove(&file).unwrap_or_default().freed
    }

    /// Whether the file or an older version of it is being uploaded.
    pub fn is_running(&self, file: InodeId) -> bool {
        lock(&self.running).iter().any(|(own, upload)| *own == file || upload.successors.contains(&file))
    }

    /// `new` is about to replace `old`, as its next version.
    pub fn succeeds(&self, old: InodeId, new: InodeId) {
        for (own, upload) in lock(&self.running).iter_mut() {
            if *own == old || upload.successors.contains(&old) {
                upload.successors = vec![old, new];
            }
        }
    }

    /// The file that is being uploaded, and those that may have taken its place.
    pub fn versions(&self, file: InodeId) -> Vec<InodeId> {
        let later = lock(&self.running).get(&file).map(|upload| upload.successors.clone());
        [file].into_iter().chain(later.unwrap_or_default()).collect()
    }

    /// Takes out the blocks that an upload still reads.
    pub fn keep_back(&self, freed: &mut Vec<BlockId>) {
        let mut running = lock(&self.running);
        freed.retain(|block| running.get_mut(&block.file()).map(|upload| upload.freed.push(*block)).is_none());
    }

    /// Notes whether the workers delivered all of a file.
    pub fn note_read(&self, file: InodeId, read: bool) {
        let mut unread = lock(&self.unread);
        if read {
            unread.remove(&file);
        } else {
            unread.entry(file).or_insert_with(Instant::now);
        }
    }

    pub fn unread_for(&self, file: InodeId) -> Duration {
        lock(&self.unread).get(&file).map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub fn progress(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
    }
}
