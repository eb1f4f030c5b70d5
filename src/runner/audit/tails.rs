//! Which entries survive when the journals of several masters go back to a snapshot.
//!
//! A snapshot can catch entries that only a minority holds. Whether they are committed depends on who wins the next election. So the
//! model starts from the longest journal, and from a shorter state once the masters have decided against its tail.

use crate::base::SimTime;
use crate::oracle::evidence::ImportKind;
use crate::runner::{Runner, Simulated};
use crate::stack::master::offline::StoredJournal;
use crate::stack::observe::EntryId;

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
        let is_new = |tails: &mut Tails| tails.journals.iter().all(|journal| journal.last() < entry);
        let Some(Tails { journals, at }) = self.system.auditor.tails.take_if(is_new) else { return };
        let Some((_, current)) = self.journals().into_iter().find(|(_, journal)| journal.holds(entry)) else { return };

        let with_survivor = journals.iter().filter_map(|journal| Some((last_common(journal, &current)?, journal)));
        let Some((survivor, journal)) = with_survivor.max_by_key(|(survivor, _)| *survivor) else { return };
        if journals.iter().all(|journal| journal.last() <= survivor) {
            return;
        }

        let evidence = &mut self.system.auditor.evidence;
        let imports = evidence.imports.get_or_insert_default();
        imports.retain(|import| import.at != at || !matches!(import.kind, ImportKind::Restore { .. }));
        evidence.resumed.retain(|(_, since)| *since != at);
        evidence.restored_unstored.retain(|(_, since)| *since != at);
        self.system.auditor.mounts.clear();
        self.import_journal(journal, survivor.index, at);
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

/// The last entry that both journals hold.
fn last_common(restored: &StoredJournal, current: &StoredJournal) -> Option<EntryId> {
    restored.ids().filter(|id| current.holds(*id)).last()
}
