//! Which entries survive when the journals of several masters go back to a snapshot.
//!
//! A snapshot can catch entries that only a minority holds. Whether they are committed depends on who wins the next election. So the
//! model starts from the longest journal, and from a shorter state once the masters have decided against its tail.

use stormglass_cache::master::offline::StoredJournal;
use stormglass_cache::master::state::{Standing, State};
use stormglass_cache::observe::EntryId;

use crate::base::SimTime;
use crate::oracle::evidence::ImportKind;
use crate::runner::{Runner, Simulated};

/// Restored journals that end at different entries.
pub(super) struct Tails {
    journals: Vec<StoredJournal>,
    /// When the incarnation began.
    at: SimTime,
}

impl Runner<'_, Simulated<'_>> {
    /// Starts the model from the journals that were just restored.
    pub(super) fn import_restored_journals(&mut self, at: SimTime) {
        let journals: Vec<StoredJournal> = self.journals().into_iter().map(|(_, journal)| journal).collect();
        self.system.auditor.tails = None;
        let Some(longest) = journals.iter().max_by_key(|journal| journal.last()) else { return };
        if !self.import_journal(longest, longest.last().index, at) {
            return;
        }

        let last = longest.last();
        if journals.iter().any(|journal| journal.last() != last) {
            self.system.auditor.tails = Some(Tails { journals, at });
        } else if let Some(committed) = &mut self.system.auditor.committed
            && longest.holds(committed.entry)
        {
            // The masters will commit the whole tail.
            committed.entry = last;
        }
    }

    /// A master has applied `entry`. If it is newer than the restore, the journals that hold it show which tail has survived.
    pub(super) fn follow_tails(&mut self, entry: EntryId) {
        let is_new = |tails: &Tails| tails.journals.iter().all(|journal| journal.last() < entry);
        if !self.system.auditor.tails.as_ref().is_some_and(is_new) {
            return;
        }

        // A later entry will do if this one is in a snapshot already.
        let holder = self.journals().into_iter().find(|(_, journal)| journal.holds(entry));
        let Some(now) = holder.and_then(|(_, journal)| self.replay(&journal, entry.index)) else { return };
        let Some(Tails { journals, at }) = self.system.auditor.tails.take() else { return };

        let with_survivor = |journal| Some((self.last_survivor(journal, &now, entry.index)?, journal));
        let kept = journals.iter().filter_map(with_survivor).max_by_key(|(survivor, _)| *survivor);
        let Some((survivor, journal)) = kept else { return };
        if journals.iter().all(|journal| journal.last() <= survivor) {
            return;
        }

        let evidence = &mut self.system.auditor.evidence;
        let imports = evidence.imports.get_or_insert_default();
        imports.retain(|import| import.at != at || !matches!(import.kind, ImportKind::Restore { .. }));
        evidence.resumed.retain(|(_, since)| *since != at);
        evidence.restored_unstored.retain(|(_, since)| *since != at);
        evidence.restored_empty_uploads.retain(|(_, since)| *since != at);
        evidence.inventories.retain(|inventory| inventory.at != at);
        self.system.auditor.mounts.clear();
        self.import_journal(journal, survivor.index, at);
    }

    /// The last entry of a restored journal that is part of `now`, a state at `index`. Its journal may have dropped those entries.
    fn last_survivor(&self, restored: &StoredJournal, now: &State, index: u64) -> Option<EntryId> {
        let survives = |id: &EntryId| {
            let mark = self.replay(restored, id.index).and_then(|then| then.mark(id.index));
            mark.is_some_and(|mark| now.judge(mark, index) == Standing::Ours)
        };
        Vec::from_iter(restored.ids()).into_iter().rfind(survives)
    }

    /// Starts the model from a journal's state at `index`. Returns whether it could be replayed.
    fn import_journal(&mut self, journal: &StoredJournal, index: u64, at: SimTime) -> bool {
        let Some(state) = self.replay(journal, index) else { return false };

        self.system.auditor.restored = index;
        self.system.auditor.evidence.resumed.extend(state.unfinished().map(|op| (op, at)));
        self.import_state(&state, 1, at);
        true
    }
}
