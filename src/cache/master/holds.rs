//! The stored files whose blocks no worker may evict, because their under-store may lack them.
//!
//! A master cannot tell a restore from a restart. So each term begins with a hold on every stored file of a writable mount, and
//! `comparison` lifts the hold of each file whose object it finds. Nothing of this is journaled.
//!
//! Lock order: this lock is a leaf.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::{Mutex, OnceLock};

use stormglass_planted::Bug;

use super::state::State;
use crate::base::lock;
use crate::rt::chan::Notify;
use crate::ufs::UfsEntry;
use crate::ufs::local::version::identity_in;
use crate::wire::master::{Described, Lack};
use crate::wire::{BlockId, InodeId};

#[derive(Default)]
pub(super) struct Holds {
    files: Mutex<Files>,
    /// The identities of all stored files, as of the first object that looked like a copy.
    originals: OnceLock<BTreeSet<String>>,
    /// Wakes the comparison.
    pub changed: Notify,
}

#[derive(Default)]
struct Files {
    /// The files that wait for their comparison. A missing file can wait for another one.
    unchecked: BTreeSet<InodeId>,
    missing: BTreeMap<InodeId, Lack>,
    /// The files of earlier terms that this leader has not found in their store. Only those can come from a restored journal.
    unconfirmed: BTreeSet<InodeId>,
    /// The blocks that were found in an object, with the fingerprint of that object.
    equal: BTreeSet<(String, BlockId)>,
}

impl Holds {
    /// Holds the stored files that earlier leaders have left.
    pub fn new(inherited: Vec<InodeId>) -> Self {
        let holds = Self::default();
        lock(&holds.files).unconfirmed.extend(&inherited);
        holds.doubt(inherited);
        holds
    }

    pub fn is_unconfirmed(&self, file: InodeId) -> bool {
        lock(&self.files).unconfirmed.contains(&file)
    }

    /// Holds these files until they have been compared with their under-store.
    pub fn doubt(&self, files: impl IntoIterator<Item = InodeId>) {
        if !Bug::MissingObjectUnnoticed.is_planted() {
            lock(&self.files).unchecked.extend(files);
            self.changed.notify_one();
        }
    }

    /// The under-store has the file, or the file is gone.
    pub fn lift(&self, file: InodeId) {
        let mut files = lock(&self.files);
        files.unchecked.remove(&file);
        files.missing.remove(&file);
        files.unconfirmed.remove(&file);
    }

    /// Notes what a comparison has found, unless the hold was lifted meanwhile. Returns whether that is news.
    pub fn note_missing(&self, file: InodeId, lack: Lack) -> bool {
        let mut files = lock(&self.files);
        let is_news = files.unchecked.remove(&file) && files.missing.insert(file, lack) != Some(lack);
        if is_news {
            self.changed.notify_one();
        }
        is_news
    }

    /// Whether the journal knows `found` as some stored file. Files that were uploaded together can have one time and length, and one
    /// that was renamed over the other is no copy of it.
    pub fn is_another_file(&self, state: &State, found: &UfsEntry) -> bool {
        let originals = self.originals.get_or_init(|| {
            let objects = state.written_through_below("/").into_iter().filter_map(|file| state.object_of(file));
            objects.map(|(_, object)| identity_in(&object.fingerprint).to_owned()).collect()
        });
        originals.contains(identity_in(&found.fingerprint))
    }

    pub fn note_equal(&self, fingerprint: &str, block: BlockId) {
        lock(&self.files).equal.insert((fingerprint.into(), block));
    }

    pub fn was_found_equal(&self, fingerprint: &str, block: BlockId) -> bool {
        lock(&self.files).equal.contains(&(fingerprint.into(), block))
    }

    pub fn is_held(&self, file: InodeId) -> bool {
        let files = lock(&self.files);
        files.unchecked.contains(&file) || files.missing.contains_key(&file)
    }

    pub fn lack_of(&self, file: InodeId) -> Option<Lack> {
        lock(&self.files).missing.get(&file).copied()
    }

    /// Whether an under-store is known to have the block, and no pending file needs it.
    pub fn may_evict(&self, state: &State, block: BlockId) -> bool {
        state.persisted(block) && !state.files_with(block).any(|file| self.is_held(file))
    }

    pub fn has_unchecked(&self) -> bool {
        !lock(&self.files).unchecked.is_empty()
    }

    pub fn unchecked(&self) -> Vec<InodeId> {
        lock(&self.files).unchecked.iter().copied().collect()
    }

    /// The missing files that follow `after`, in the order of their inodes.
    pub fn missing(&self, after: Option<InodeId>) -> Vec<(InodeId, Lack)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        lock(&self.files).missing.range((from, Bound::Unbounded)).map(|(file, lack)| (*file, *lack)).collect()
    }

    /// Lifts the holds of the missing files that a user has removed or replaced.
    pub fn forget_removed(&self, state: &State) {
        lock(&self.files).missing.retain(|file, _| state.object_of(*file).is_some());
    }

    /// Makes a listing show a missing file as not persisted.
    pub fn correct(&self, rows: &mut [Described]) {
        let files = lock(&self.files);
        for row in rows {
            if files.missing.contains_key(&row.info.id) {
                row.info.ufs = None;
            }
        }
    }
}
