//! S2 without a crash: what a master or a worker has promised must be on its disk as a power loss would leave that.
//!
//! A missing sync loses data only if the power goes within milliseconds. Reading the durable state at each promise finds it at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_cache::master::offline::StoredJournal;
use stormglass_cache::observe::{EntryId, Role as Raft};
use stormglass_cache::wire::{BlockId, InodeId};

use super::storage::Place;
use super::unsynced::may_be_unacknowledged;
use crate::base::SimTime;
use crate::oracle::deadlines::SHORT;
use crate::oracle::{Call, Reason};
use crate::runner::{Runner, Simulated};
use crate::scenario::target::Role;
use crate::world::disk::DiskId;

/// The most checks of commits, and of completed files, in one run. Each reads whole directories.
const SAMPLES: u32 = 200;

/// What a master tells its peers that it has saved.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
struct Saved {
    term: u64,
    snapshot: u64,
}

#[derive(Default)]
pub(super) struct Promises {
    /// As last checked, by member.
    saved: BTreeMap<usize, Saved>,
    last_commit: (EntryId, SimTime),
    commits: u32,
    /// The operations of the history that were looked at.
    operations: usize,
    /// The completions among them that have no answer yet.
    completions: Vec<usize>,
    files: u32,
    /// The unsynced blocks that a stopped worker has left in a directory, until its successor registers.
    left: BTreeMap<(DiskId, Option<String>), BTreeSet<BlockId>>,
    /// The cluster's count of changes when those were read.
    changes: u64,
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn follow_promises(&mut self) {
        if !self.scenario.is_storm() {
            return;
        }

        for master in self.cluster.of(Role::Master) {
            self.check_vote_and_snapshot(master);
        }
        self.check_commit();
        for (file, path) in self.completed_files() {
            self.check_file(file, &path);
        }
        self.check_registrations();
        self.note_left_blocks();
    }

    fn check_promise(&mut self, is_kept: bool, what: &str, detail: impl FnOnce() -> String) {
        let at = self.now();
        let broken = (!is_kept).then(|| format!("{what}: at {at:.3} s {}", detail()));
        self.system.auditor.evidence.promises.push(broken);
    }

    fn check_vote_and_snapshot(&mut self, master: usize) {
        let member = &self.cluster.members[master];
        let (role, told) = member
            .observer
            .look(|facts| (facts.role, Saved { term: facts.term, snapshot: facts.snapshot.map_or(0, |id| id.index) }));
        let auditor = &mut self.system.auditor;
        if auditor.promises.saved.insert(master, told) == Some(told) || !member.running() || role == Raft::Down {
            return;
        }
        if auditor.outdated.iter().any(|old| Arc::ptr_eq(old, &member.observer)) {
            return auditor.skip("S2", Reason::OlderState);
        }

        let name = member.plan.name.clone();
        self.follow_storage();
        let lab = &self.system.lab;
        let place = self.system.auditor.storage.journals.get(&name).filter(|place| place.attended(lab));
        let read = |files: &BTreeMap<&str, &[u8]>| Saved {
            term: StoredJournal::voted_term(files),
            snapshot: StoredJournal::read(files).snapshot_index(),
        };
        let Some(durable) = place.and_then(|place| place.durable_journal(lab, read)) else { return };

        self.check_promise(durable.term >= told.term, "a vote", || {
            format!("{name} acts in term {}, and a power loss would take it back to term {}", told.term, durable.term)
        });
        self.check_promise(durable.snapshot >= told.snapshot, "a snapshot", || {
            let kept = durable.snapshot;
            format!(
                "{name} relies on a snapshot up to entry {}, and a power loss would leave one up to {kept}",
                told.snapshot
            )
        });
    }

    fn check_commit(&mut self) {
        let auditor = &mut self.system.auditor;
        let Some(committed) = auditor.committed.filter(|_| auditor.promises.commits < SAMPLES) else { return };
        let (last, checked_at) = auditor.promises.last_commit;
        if committed.entry == last || committed.at < checked_at + SHORT {
            return;
        }

        let lab = &self.system.lab;
        auditor.promises.last_commit.0 = committed.entry;
        if auditor.storage.journals.values().all(|place| place.journal_is_synced(lab)) {
            return;
        }
        auditor.promises.last_commit.1 = committed.at;
        auditor.promises.commits += 1;

        // Entries that were committed with the vote of a lost journal have fewer copies.
        if self.faults.ledger.journal_damage(SimTime::ZERO, lab.now()).is_some() {
            return auditor.skip("S2", Reason::Blocked);
        }

        let mut holds = BTreeMap::new();
        for (master, place) in &self.system.auditor.storage.journals {
            if let Some(last) = place.durable_journal(lab, |files| StoredJournal::read(files).last()) {
                holds.insert(master.clone(), last >= committed.entry);
            }
        }

        let configurations = self.configurations();
        let is_in_a_majority = |if_unreadable: bool| {
            let is_holder = |master: &&String| holds.get(*master).copied().unwrap_or(if_unreadable);
            let has_majority = |voters: &Vec<String>| voters.iter().filter(is_holder).count() * 2 > voters.len();
            configurations.iter().any(|sets| sets.iter().all(has_majority))
        };

        // A journal that cannot be read here is left to the audits.
        let is_kept = is_in_a_majority(false);
        if !is_kept && is_in_a_majority(true) {
            return self.system.auditor.skip("S2", Reason::NoReference);
        }

        self.check_promise(is_kept, "a commit", || {
            format!(
                "entry {} is applied, and a power loss would leave it in no majority of the journals",
                committed.entry.index
            )
        });
    }

    /// The files whose completion was acknowledged since the last call.
    fn completed_files(&mut self) -> Vec<(InodeId, String)> {
        let promises = &mut self.system.auditor.promises;
        let mut completed = Vec::new();
        if promises.files >= SAMPLES {
            return completed;
        }

        self.system.workload.recorder().look(|history| {
            promises.completions.extend(promises.operations..history.len());
            promises.operations = history.len();

            promises.completions.retain(|position| {
                let op = &history[*position];
                let Call::Complete { file, path, .. } = &op.call else { return false };
                if op.acked_change() {
                    completed.push((*file, path.clone()));
                }
                op.returned().is_none()
            });
        });
        promises.files += completed.len() as u32;
        completed
    }

    fn check_file(&mut self, file: InodeId, path: &str) {
        let lab = &self.system.lab;
        // A cache in memory promises nothing.
        let stores = Vec::from_iter(self.system.auditor.storage.stores.iter().filter(|place| !place.volatile));
        if stores.is_empty() {
            return;
        }

        // Any other copy may be the acknowledged one, also a copy in memory.
        let is_safe = |block: &BlockId| {
            self.system.auditor.storage.stores.iter().any(|place| {
                place.blocks(lab).contains(block) && place.unsynced_blocks(lab, |own| own == *block).is_empty()
            })
        };
        let exposed = stores.iter().find_map(|place| {
            let unsynced = place.unsynced_blocks(lab, |block| block.file() == file);
            Some((place, unsynced.into_iter().find(|block| !is_safe(block))?))
        });
        let Some((place, block)) = exposed else { return self.system.auditor.evidence.promises.push(None) };

        let recorder = self.system.workload.recorder();
        let worker = place.owner.clone();
        if recorder.look(|history| {
            may_be_unacknowledged((&worker, place.host), block, lab.now(), &self.faults.ledger, history)
        }) {
            return self.system.auditor.skip("S2", Reason::Blocked);
        }
        self.check_promise(false, "a written block", || {
            format!("{path} is complete, and a power loss of {worker} would take its block {}", block.sequence())
        });
    }

    fn note_left_blocks(&mut self) {
        let auditor = &mut self.system.auditor;
        if std::mem::replace(&mut auditor.promises.changes, self.cluster.changes()) == self.cluster.changes() {
            return;
        }

        let workers = &self.cluster.members[self.cluster.of(Role::Worker)];
        let is_stopped = |place: &&Place| {
            workers.iter().any(|worker| {
                worker.plan.name == place.owner
                    && worker.process.is_none_or(|process| !self.system.lab.world.running(process))
            })
        };
        for place in auditor.storage.stores.iter().filter(is_stopped) {
            let blocks = place.unsynced_blocks(&self.system.lab, |_| true);
            auditor.promises.left.insert((place.disk, place.dir.clone()), blocks);
        }
    }

    /// A worker registers with the blocks that it has found, and a client's retry then counts on them.
    fn check_registrations(&mut self) {
        for host in self.system.auditor.logs.registered.take() {
            self.follow_storage();
            let stores = self.system.auditor.storage.stores.iter();
            let own: Vec<Place> =
                stores.filter(|place| place.host == host && place.attended(&self.system.lab)).cloned().collect();

            for place in own {
                let Some(left) = self.system.auditor.promises.left.remove(&(place.disk, place.dir.clone())) else {
                    continue;
                };
                let mut unsynced = place.unsynced_blocks(&self.system.lab, |block| left.contains(&block));

                // A worker may end while it marks a cached block as written. It has promised nothing yet, and a retry
                // of that request syncs the mark. The check of the completed file still requires that mark.
                if !unsynced.is_empty() {
                    unsynced = &unsynced - &place.durable_cached_blocks(&self.system.lab);
                }

                self.check_promise(unsynced.is_empty(), "a registered block", || {
                    format!(
                        "{} has registered, and a power loss would take {} of its written blocks",
                        place.owner,
                        unsynced.len()
                    )
                });
            }
        }
    }
}
