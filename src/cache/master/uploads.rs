//! The uploads of one term that are under way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use stormglass_planted::Bug;

use crate::base::lock;
use crate::rt::chan::Notify;
use crate::rt::time::{Duration, Instant};
use crate::wire::rpc::{Channel, WorkerProtocol};
use crate::wire::{BlockId, InodeId, WorkerAddress};

type Channels = BTreeMap<WorkerAddress, Channel<WorkerProtocol>>;

#[derive(Default)]
pub(super) struct Uploads {
    running: Mutex<BTreeMap<InodeId, Running>>,
    /// The wanted files whose object may be in place already: an earlier leader had them, or an attempt has failed.
    doubtful: Mutex<BTreeSet<InodeId>>,
    /// Counts the uploads that were given up.
    failures: AtomicU64,
    pub given_up: Notify,
    /// The directories of temporary objects, each with that count at the start of its last sweep.
    swept: Mutex<BTreeMap<String, u64>>,
    /// Connections to workers that no upload uses now.
    idle: Mutex<Vec<Channels>>,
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
    /// The blocks that it shares with older versions.
    shared: BTreeSet<BlockId>,
    /// Its blocks, if it has been replaced or removed. The workers keep them until the upload ends.
    freed: Vec<BlockId>,
}

impl Uploads {
    /// `wanted` are the files that earlier leaders have left.
    pub fn new(wanted: BTreeSet<InodeId>) -> Self {
        Self { doubtful: Mutex::new(wanted), ..Self::default() }
    }

    /// The file's object is about to be put in place.
    pub fn lands(&self, file: InodeId) {
        lock(&self.doubtful).insert(file);
    }

    /// The journal has that, or the store has refused it.
    pub fn settled(&self, file: InodeId) {
        lock(&self.doubtful).remove(&file);
    }

    /// No file is wanted any more.
    pub fn all_landed(&self) {
        lock(&self.doubtful).clear();
    }

    pub fn may_have_landed(&self, file: InodeId) -> bool {
        lock(&self.doubtful).contains(&file) && !Bug::LandingForgotten.is_planted()
    }

    /// An upload has ended, and may have left a temporary object.
    pub fn give_up(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        self.given_up.notify_one();
    }

    /// What to tell [`Self::swept`], unless `dir` has been swept since the last upload was given up.
    pub fn needs_sweep(&self, dir: &str) -> Option<u64> {
        Some(self.failures.load(Ordering::Relaxed)).filter(|now| lock(&self.swept).get(dir) != Some(now))
    }

    pub fn swept(&self, dir: &str, round: u64) {
        lock(&self.swept).insert(dir.into(), round);
    }

    pub fn channels(&self) -> Channels {
        lock(&self.idle).pop().unwrap_or_default()
    }

    /// Keeps connections for the next upload: a TLS handshake costs more than a small file.
    pub fn keep_channels(&self, channels: Channels) {
        lock(&self.idle).push(channels);
    }

    pub fn begin(&self, file: InodeId, shared: BTreeSet<BlockId>) {
        lock(&self.running).insert(file, Running { shared, ..Running::default() });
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
            if (*own == old || upload.successors.contains(&old)) && !Bug::BusyFileStarves.is_planted() {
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
        freed.retain(|block| {
            let reader =
                running.iter_mut().find(|(file, upload)| block.file() == **file || upload.shared.contains(block));
            reader.map(|(_, upload)| upload.freed.push(*block)).is_none()
        });
    }

    /// Notes whether the workers delivered all of a file.
    pub fn note_read(&self, file: InodeId, read: bool) {
        let mut unread = lock(&self.unread);
        if read {
            unread.remove(&file);
        } else {
            // The connections may lead to where the workers were.
            lock(&self.idle).clear();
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
