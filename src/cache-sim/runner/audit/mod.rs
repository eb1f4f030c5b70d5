//! Gathers the oracles' evidence without asking the system: it reads journals, worker disks and under-stores directly.
//!
//! | module | job |
//! |---|---|
//! | `storage` | where journals and blocks lie |
//! | `stores` | what became of the objects in the under-stores |
//! | `damage` | what a fault or a removed pod destroys |
//! | `unsynced` | which copies of blocks nobody had acknowledged |
//! | `causes` | why a pod was removed |
//! | `exits` | why a process exited |
//! | `errors` | the error with which it exited |
//! | `claims` | whether a reported success took effect |
//! | `promises` | whether what was acknowledged would survive a power loss |
//! | `imports` | what mounts, backups and snapshots bring into the namespace |
//! | `inventories` | what a later incarnation finds in the stores |
//! | `undone` | which files a restore has forgotten, and which of them the stores have |
//! | `tails` | which entries of restored journals survive |
//! | `quorum` | which masters vote |
//! | `tolerance` | when the faults were within tolerance |
//! | `end_state` | what must hold once the load has ended |

mod causes;
mod claims;
mod damage;
mod end_state;
mod errors;
mod exits;
mod imports;
mod inventories;
mod logs;
mod promises;
mod quorum;
mod storage;
mod stores;
mod tails;
mod tolerance;
mod undone;
mod unseen_pods;
mod unsynced;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_cache::master::offline::StoredJournal;
use stormglass_cache::master::state::State;
use stormglass_cache::observe::{EntryId, NamespaceEvent, Observer};
use stormglass_cache::wire::{BlockId, InodeId};
use stormglass_cache::worker::store::format::{Origin, inspect};

use super::Runner;
use crate::base::SimTime;
use crate::deployment::cluster::Cluster;
use crate::deployment::cluster::Member;
use crate::oracle::evidence::{Audit, Checkpoint, Copies, Evidence};
use crate::oracle::reach::Place;
use crate::oracle::shared_store::is_shared;
use crate::oracle::{LogId, Operation, Reason};
use crate::runner::Simulated;
use crate::scenario::target::Role;
use crate::world::lab::Lab;

pub(super) use self::logs::Logs;

/// The last entry that any master of a cluster applied, and when that was seen.
#[derive(Debug, Clone, Copy)]
struct Committed {
    cluster: u64,
    entry: EntryId,
    at: SimTime,
}

#[derive(Default)]
pub(super) struct Auditor {
    evidence: Evidence,
    storage: storage::Storage,
    causes: causes::Causes,
    processes: exits::Processes,
    claims: claims::Claims,
    promises: promises::Promises,
    damage: damage::Damage,
    logs: Logs,
    tolerance: tolerance::Tolerance,
    quorum: quorum::Quorum,
    undone: undone::Undone,
    incarnation: u32,
    committed: Option<Committed>,
    /// Clusters that another has replaced.
    former: Vec<Committed>,
    /// The namespace at the last audit of this incarnation.
    checkpoint: Option<Checkpoint>,
    /// Files that waited to be persisted at the last audit, and whose blocks were all within reach.
    unpersisted: Vec<String>,
    /// Observers of processes from before a rollback.
    outdated: Vec<Arc<Observer>>,
    /// Every master reports each event, and again when it replays its journal.
    events: BTreeSet<NamespaceEvent>,
    /// The index up to which a restored snapshot already has the events.
    restored: u64,
    /// Restored journals, until the masters have decided between their tails.
    tails: Option<tails::Tails>,
    /// URLs by mount point.
    mounts: BTreeMap<String, String>,
    /// The mount points and URLs of all incarnations.
    ever_mounted: BTreeSet<(String, String)>,
    /// Whether a directory of a writable mount was listed a second time.
    has_relisted: bool,
    /// When the masters last moved to protocol version 4.
    guarded_since: Option<SimTime>,
    /// A delete or rename that was still under way in the under-store at the last audit.
    unfinished: Option<String>,
    /// The blocks that files shared with their older versions then.
    shared: BTreeSet<BlockId>,
}

impl Auditor {
    pub fn new(lab: &Lab, cluster: &Cluster, logs: Logs) -> Self {
        let names = |role| cluster.names(&cluster.of(role).collect::<Vec<_>>());
        let place = |member: &Member| Place { name: member.plan.name.clone(), host: member.host };
        let places = |role| cluster.members[cluster.of(role)].iter().map(place).collect();

        Self {
            evidence: Evidence {
                mount_places: places(Role::Fuse),
                worker_places: places(Role::Worker),
                masters: names(Role::Master),
                workers: names(Role::Worker),
                bystanders: [names(Role::Fuse), names(Role::UnderStore)].concat(),
                imports: Some(Vec::new()),
                ..Evidence::default()
            },
            storage: storage::Storage::new(lab, cluster),
            logs,
            ..Self::default()
        }
    }

    /// The cluster that was seen to commit an entry at this time.
    pub fn cluster_committing_at(&self, at: SimTime) -> Option<u64> {
        self.committed.filter(|committed| committed.at == at).map(|committed| committed.cluster)
    }

    pub fn last_warning(&self, host: crate::base::HostId) -> Option<String> {
        self.logs.warnings.borrow().get(&host).map(|(at, message)| format!("{message} (at {at:.3} s)"))
    }

    /// Counts a fact of `oracle` as skipped.
    pub fn skip(&mut self, oracle: &'static str, reason: Reason) {
        self.evidence.skipped.push((oracle, reason));
    }

    /// Keeps the namespace of the last audit, for the model to check.
    fn keep_checkpoint(&mut self) {
        let Some(checkpoint) = self.checkpoint.take() else { return };

        // The model starts from the tail of a restored journal. Until a leader commits that tail, an audit reads an earlier state.
        if checkpoint.index < self.restored {
            return self.skip("S1", Reason::OlderState);
        }
        self.evidence.checkpoints.push(checkpoint);
    }

    fn next_incarnation(&mut self) {
        self.keep_checkpoint();
        self.undone.end_incarnation();
        self.incarnation += 1;
        self.restored = 0;
        self.tails = None;
        self.mounts.clear();
        self.quorum = quorum::Quorum::default();
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Call after every slice of time, after [`Self::follow_pods`].
    pub(super) fn gather_evidence(&mut self) {
        self.follow_dead_mounts();
        self.follow_removed_pods();
        self.follow_exits();
        self.follow_backoffs();
        self.follow_claims();
    }

    /// Notes what the masters have committed, and which of them vote.
    pub(super) fn follow_journals(&mut self) {
        self.follow_masters();
        self.follow_quorum();
        self.follow_promises();
    }

    /// Everything that clients have asked, and what leaders have done in their place.
    pub(super) fn history(&self) -> Vec<Operation> {
        let mut history = self.system.workload.history();
        self.system.auditor.logs.add_expiries(&mut history);
        history
    }

    /// Audits once more and returns all evidence.
    pub(super) fn evidence(&mut self) -> Evidence {
        self.follow_masters();
        self.audit();
        self.system.auditor.keep_checkpoint();
        self.note_restores();
        Evidence {
            serves_old_journals: self.scenario.imitated().is_some(),
            shows_its_stores: self.scenario.shows_its_stores(),
            restore: self.restored_files(),
            stores: self.store_logs(),
            shared_store: self.shared_store_evidence(),
            ledger: self.faults.ledger.clone(),
            whole_since: self.system.recovery.whole_since,
            observed: self.system.registered.take_findings(),
            occupied: self.system.workload.recorder().occupied(),
            client_errors: self
                .scenario
                .is_storm()
                .then(|| self.system.workload.errors(self.scenario, &self.cluster, self.slowed(), self.slow_stores())),
            ..std::mem::take(&mut self.system.auditor.evidence)
        }
    }

    fn follow_masters(&mut self) {
        let at = self.now();
        let mut events = Vec::new();
        for index in self.cluster.of(Role::Master) {
            let observer = &self.cluster.members[index].observer;
            if self.system.auditor.outdated.iter().any(|old| Arc::ptr_eq(old, observer)) {
                continue;
            }
            let own = observer.take_events();
            let (cluster, applied, serves) =
                observer.look(|facts| (facts.cluster, facts.applied, facts.serving.is_some()));
            let cluster = own.back().map_or(cluster, |event| event.cluster);
            let Some(seen) = cluster.zip(applied).map(|(cluster, entry)| Committed { cluster, entry, at }) else {
                continue;
            };
            if self.cluster.members[index].running()
                && self.system.auditor.former.iter().any(|old| old.cluster == seen.cluster)
            {
                self.follow_return(seen.cluster);
            }
            match self.system.auditor.committed {
                Some(known) if known.cluster == seen.cluster && known.entry >= seen.entry => {}
                Some(known) if known.cluster == seen.cluster => self.system.auditor.committed = Some(seen),
                // A cluster counts from its first state on.
                _ if !serves && own.is_empty()
                    || self.system.auditor.former.iter().any(|old| old.cluster == seen.cluster) =>
                {
                    continue;
                }
                _ => self.new_cluster(seen),
            }
            self.follow_tails(seen.entry);
            events.extend(own);
        }
        events.into_iter().for_each(|event| self.import(event));
        self.system.auditor.logs.end_slice();
    }

    fn new_cluster(&mut self, new: Committed) {
        self.follow_storage();
        if self.system.auditor.committed.is_some() {
            self.supersede();
            self.system.auditor.next_incarnation();
        }
        self.system.auditor.committed = Some(new);
    }

    /// Another cluster takes the place of this one.
    fn supersede(&mut self) {
        let Some(old) = self.system.auditor.committed.take() else { return };
        let audit = Audit { superseded: true, ..self.empty_audit(old) };
        self.system.auditor.evidence.audits.push(audit);
        self.system.auditor.former.push(old);
    }

    fn empty_audit(&self, Committed { entry: EntryId { term, index }, .. }: Committed) -> Audit {
        let (at, incarnation, committed) = (self.now(), self.system.auditor.incarnation, LogId { term, index });
        Audit {
            at,
            entries: self.faults.ledger.entries.len(),
            incarnation,
            committed,
            holders: Vec::new(),
            unsynced: Vec::new(),
            blank: Vec::new(),
            configurations: self.configurations(),
            inconsistent: None,
            superseded: false,
            files: BTreeMap::new(),
        }
    }

    /// Reads the journals at the last committed entry, and looks for the bytes of every file that clients wrote.
    pub(super) fn audit(&mut self) {
        self.follow_storage();
        let Some(committed) = self.system.auditor.committed else { return };
        let (mut audit, mut found) = (self.empty_audit(committed), None::<State>);
        let journals = self.journals();
        let blank = journals.iter().filter(|(_, journal)| journal.is_blank());
        audit.blank = blank.flat_map(|(masters, _)| masters.clone()).collect();
        for (masters, journal) in journals.into_iter().filter(|(_, journal)| journal.holds(committed.entry)) {
            let state =
                self.replay(&journal, committed.entry.index).filter(|state| state.cluster() == Some(committed.cluster));
            let Some(state) = state else { continue };
            if found.as_ref().is_some_and(|other| other.state_hash() != state.state_hash()) {
                let (one, others) = (masters.join(", "), audit.holders.join(", "));
                audit.inconsistent = Some(format!("the journals of {one} and of {others} replay to different states"));
            }
            audit.holders.extend(masters);
            found = Some(state);
        }
        let unsynced =
            self.system.auditor.storage.journals.values().filter(|place| !place.journal_is_synced(&self.system.lab));
        audit.unsynced = unsynced.map(|place| place.owner.clone()).collect();
        if let Some(state) = found {
            let checkpoint = imports::checkpoint(&state, committed.entry.index, committed.at);
            audit.inconsistent = state.check().err().map(|broken| broken.to_string()).or(audit.inconsistent);
            audit.files = self.copies(&state, &checkpoint);
            let wanted = state.wanted().filter_map(|file| audit.files.get(&file));
            let within_reach = wanted.filter(|copies| copies.missing.is_empty() && copies.unattended.is_empty());
            self.system.auditor.unpersisted = within_reach.map(|copies| copies.path.clone()).collect();

            // The shared directory has only empty files to upload, and no block of them can be out of reach.
            let targets = state.wanted().filter_map(|file| Some(state.wanted_file(file)?.target));
            self.system.auditor.unpersisted.extend(targets.filter(|url| is_shared(url)));

            self.system.auditor.unfinished = state.first_intent().map(str::to_owned);
            self.system.auditor.shared = state.all_shared_blocks().collect();
            self.system.auditor.checkpoint = Some(checkpoint);
            self.system.auditor.undone.latest = Some(state);
        }
        self.system.auditor.evidence.audits.push(audit);
    }

    /// Call before the final scan. A file that was missing at the last audit may be whole by now, and must then be readable.
    pub(super) fn audit_missing_files(&mut self) {
        let last = self.system.auditor.evidence.audits.last();
        if last.is_some_and(|audit| !audit.files.values().all(Copies::intact)) {
            self.audit();
        }
    }

    /// Audits, and returns whether any file that clients wrote still has all its bytes.
    pub(super) fn has_a_file(&mut self) -> bool {
        self.audit();
        let mut files = self.system.auditor.evidence.audits.last().into_iter().flat_map(|audit| audit.files.values());
        files.any(|copies| copies.missing.is_empty() && copies.unattended.is_empty() || copies.object == Some(true))
    }

    /// Each journal, with the masters that use it.
    fn journals(&self) -> Vec<(Vec<String>, StoredJournal)> {
        if let Some(files) = self.cluster.programs().shared_journal_files() {
            let files = files.iter().map(|(name, bytes)| (name.as_str(), &bytes[..])).collect();
            return vec![(self.system.auditor.evidence.masters.clone(), StoredJournal::read(&files))];
        }
        let own = self.system.auditor.storage.journals.values();
        own.filter_map(|place| Some((vec![place.owner.clone()], place.journal(&self.system.lab)?))).collect()
    }

    fn replay(&self, journal: &StoredJournal, index: u64) -> Option<State> {
        journal.replay(index, usize::try_from(self.scenario.spec.parameters.master.retry_cache).unwrap_or(usize::MAX))
    }

    fn copies(&self, state: &State, tree: &Checkpoint) -> BTreeMap<InodeId, Copies> {
        let recorder = self.system.workload.recorder();
        let complete =
            tree.entries.iter().filter(|(_, seen)| !seen.dir && seen.completed && recorder.is_written(seen.id));
        let files: BTreeMap<InodeId, _> =
            complete.filter_map(|(path, seen)| Some((seen.id, (path, state.blocks(path).ok()?)))).collect();

        let stored = state.mounts().flat_map(|(path, mount)| self.objects_at(path, &mount.url));
        let stored: BTreeMap<String, _> = stored.filter_map(|object| Some((object.path, object.written?))).collect();
        let mut has_object = BTreeMap::new();
        let mut needed = BTreeSet::new();
        for (file, (path, (info, blocks))) in &files {
            let object = info.ufs.as_ref().map(|ufs| {
                stored.get(*path).is_some_and(|(etag, bytes)| {
                    *etag == ufs.fingerprint
                        && bytes.len() as u64 == info.length
                        && recorder.object_holds(etag, bytes, *file)
                })
            });
            has_object.insert(*file, object);

            if object != Some(true) {
                // A power loss can undo the removal of a block that the journal has released. That file is no copy any
                // more.
                needed.extend(
                    blocks.iter().map(|(block, _)| *block).filter(|block| state.block_length(*block).is_some()),
                );
            }
        }

        let shared: BTreeSet<BlockId> = state.all_shared_blocks().collect();
        // Whether a running worker has the block, for those with an intact copy.
        let mut intact: BTreeMap<BlockId, bool> = BTreeMap::new();
        for place in &self.system.auditor.storage.stores {
            let attended = place.attended(&self.system.lab);
            place.each_block(&self.system.lab, |block, bytes| {
                // A shared block that still counts as cached is dropped at its first read error.
                let lasts = |origin| origin == Origin::Written || !shared.contains(&block);
                if needed.contains(&block)
                    && inspect(block, bytes).is_ok_and(|(header, health)| health.is_ok() && lasts(header.origin))
                {
                    *intact.entry(block).or_default() |= attended;
                }
            });
        }
        let mut all = BTreeMap::new();
        for (file, (path, (_, blocks))) in files {
            let those = |state| {
                blocks.iter().map(|(block, _)| *block).filter(|block| intact.get(block).copied() == state).collect()
            };
            let object = has_object[&file];
            let owed = state.wanted_file(file).is_some_and(|wanted| wanted.write.waits());
            all.insert(
                file,
                Copies {
                    path: path.clone(),
                    missing: those(None),
                    unattended: those(Some(false)),
                    object,
                    owed,
                    leaving: state.is_leaving(path),
                },
            );
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_namespace_from_before_the_restored_tail_goes_unchecked() {
        let evidence_of = |index| {
            let checkpoint = Some(Checkpoint { index, ..Checkpoint::default() });
            let mut auditor = Auditor { restored: 73, checkpoint, ..Auditor::default() };
            auditor.next_incarnation();

            (auditor.evidence.checkpoints.len(), auditor.evidence.skipped.clone())
        };

        assert_eq!(evidence_of(72), (0, vec![("S1", Reason::OlderState)]));
        assert_eq!(evidence_of(73), (1, vec![]));
    }
}
