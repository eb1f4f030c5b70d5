//! Enters in the ledger which journals, blocks and objects a fault or a removed pod destroys. An audit comes first, so that the
//! destruction cannot hide an earlier loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_cache::wire::{BlockId, InodeId};

use super::Committed;
use super::storage::Place;
use super::unsynced::Vanished;
use crate::base::{ProcessId, SimTime};
use crate::oracle::Content;
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::fault_ledger::{Cause, Effect, Entry, FaultLedger, Layer, before};
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::Fault;
use crate::scenario::command::MastersCommand;
use crate::scenario::fault::StoreFailure;
use crate::scenario::target::Role;
use crate::world::disk::DiskId;

#[derive(Default)]
pub(super) struct Damage {
    /// By name.
    snapshots: BTreeMap<String, Snapshot>,
    /// Ledger entries of journals that go with their pods, by master. Each ends when the master starts on another journal.
    doomed: BTreeMap<String, usize>,
    /// The journals that a lone master left on a node when its pod was removed.
    left_behind: Vec<(Place, Snapshot)>,
    /// What the directories of ended containers held, before a kubelet could clean up.
    left: BTreeMap<(ProcessId, DiskId, Option<String>), BTreeSet<BlockId>>,
    /// For each fault that makes listings stale: its ledger entry, and the buckets' objects when it began.
    stale: Vec<(usize, BTreeSet<(String, u64)>)>,
    /// How each fault on a store makes it fail.
    pub failures: Vec<(Cause, StoreFailure)>,
    /// The directories of ended containers that are in the ledger.
    entered: BTreeSet<(ProcessId, DiskId, Option<String>)>,
    /// The container starts and ends, and the removed pods, that are taken into account.
    seen: (u64, usize),
}

/// What the harness knew when a volume snapshot was taken.
#[derive(Clone)]
struct Snapshot {
    at: SimTime,
    committed: Option<Committed>,
    contents: BTreeMap<InodeId, Content>,
}

/// What there was before a fault.
#[derive(Default)]
pub(in crate::runner) struct Before {
    blocks: Vec<(Place, BTreeSet<BlockId>)>,
    /// Before a restore: those of the blocks that were written or pinned.
    written: Vec<(Place, BTreeSet<BlockId>)>,
    objects: BTreeSet<(String, Content)>,
    /// How many blocks faults had damaged.
    damaged: usize,
    /// How often each member's storage had been replaced.
    storage: Vec<u32>,
}

impl Runner<'_, Simulated<'_>> {
    pub(in crate::runner) fn before_fault(&mut self, fault: &Fault) -> Before {
        if let Fault::StoreFails(fails) = fault {
            self.system.auditor.damage.failures.push((Cause::from(fault), fails.answers));
        }
        match fault {
            Fault::Registered(_) if fault.blocks() != Some(Layer::Power) => Before::default(),
            Fault::Overwrite(_) => Before { objects: self.seeded_objects(), ..Before::default() },
            Fault::StoreFails(fails) if fails.answers == StoreFailure::Stale => {
                let shown = (self.faults.ledger.entries.len(), self.bucket_objects());
                self.system.auditor.damage.stale.push(shown);
                Before::default()
            }
            Fault::PowerLoss(_)
            | Fault::Registered(_)
            | Fault::BitRot(_)
            | Fault::RestoreVolumes(_)
            | Fault::SnapshotVolumes(_) => {
                self.audit();

                let mut written = Vec::new();
                if matches!(fault, Fault::RestoreVolumes(_)) {
                    for place in &self.system.auditor.storage.stores {
                        written.push((place.clone(), place.written_blocks(&self.system.lab)));
                    }
                }
                Before {
                    written,
                    blocks: self
                        .system
                        .auditor
                        .storage
                        .stores
                        .iter()
                        .map(|place| (place.clone(), place.blocks(&self.system.lab)))
                        .collect(),
                    objects: BTreeSet::new(),
                    damaged: self.faults.damage.len(),
                    storage: self.cluster.members.iter().map(|member| member.storage).collect(),
                }
            }
            _ => Before::default(),
        }
    }

    pub(in crate::runner) fn after_fault(&mut self, fault: &Fault, members: &[usize], before: Before) {
        let (cause, now) = (Cause::from(fault), self.now());
        let hit = |place: &Place| members.iter().any(|member| self.cluster.members[*member].host == place.host);
        let effects: Vec<Effect> = match fault {
            Fault::DeletePod(_) | Fault::Drain(_) => return self.follow_pods(Some(&cause)),
            Fault::SnapshotVolumes(image) => {
                if !members.iter().any(|member| self.cluster.of(Role::Master).contains(member)) {
                    return;
                }
                let snapshot = Snapshot {
                    at: now,
                    committed: self.system.auditor.committed,
                    contents: self.system.workload.recorder().contents(),
                };
                self.system.auditor.damage.snapshots.insert(image.name.clone(), snapshot);
                return self.system.auditor.keep_checkpoint();
            }
            Fault::Overwrite(_) => self
                .seeded_objects()
                .difference(&before.objects)
                .map(|(url, _)| Effect::ObjectReplaced(url.clone()))
                .collect(),
            Fault::BitRot(_) => vec![Effect::BlocksDestroyed(
                self.faults.damage[before.damaged..].iter().map(|damage| damage.block).collect(),
            )],
            // Only memory. What a disk loses was not synced, and the power loss does not excuse that.
            _ if fault.blocks() == Some(Layer::Power) => {
                for (place, blocks) in before.blocks.iter().filter(|(place, _)| !place.volatile && hit(place)) {
                    let blocks = blocks - &place.blocks(&self.system.lab);
                    let vanished = Vanished { worker: &place.owner, host: place.host, blocks, at: now };
                    let recorder = self.system.workload.recorder();
                    recorder.look(|history| vanished.blame_earlier_faults(&mut self.faults.ledger, history));
                }

                let journals =
                    self.system.auditor.storage.journals.values().filter(|place| place.volatile && hit(place));
                let blocks = before.blocks.into_iter().filter(|(place, _)| place.volatile && hit(place));
                let journals = journals.map(|place| Effect::JournalDestroyed(place.owner.clone()));
                journals.chain(blocks.map(|(_, blocks)| Effect::BlocksDestroyed(blocks))).collect()
            }
            Fault::RestoreVolumes(image) => {
                let lab = &self.system.lab;
                let gone = before.blocks.iter().flat_map(|(place, blocks)| blocks - &place.blocks(lab));
                // A shared block counts as a copy only with its pin, and the snapshot may have the block without it.
                let unpinned = before.written.iter().flat_map(|(place, blocks)| blocks - &place.written_blocks(lab));

                let mut effects = vec![Effect::BlocksDestroyed(gone.chain(unpinned).collect())];
                effects.extend(self.roll_back(&image.name, &before.storage));
                effects
            }
            _ => return,
        };
        effects.into_iter().for_each(|effect| self.faults.ledger.add(&cause, effect, now));
        self.audit();
    }

    /// Call before the journals of all masters are erased.
    pub(in crate::runner) fn note_format(&mut self) {
        self.audit();
        let (cause, now) = (Cause::other(MastersCommand::FORMAT), self.now());
        for master in &self.system.auditor.evidence.masters {
            self.faults.ledger.add(&cause, Effect::JournalDestroyed(master.clone()), now);
        }
        self.system.auditor.storage.backup = None;
    }

    pub(in crate::runner) fn journals_are_blank(&self) -> bool {
        self.journals().iter().all(|(_, journal)| journal.is_blank())
    }

    /// Masters without metadata start from this file from now on.
    pub(in crate::runner) fn note_backup(&mut self, disk: DiskId, path: &str) {
        self.system.auditor.storage.backup = Some((disk, path.into()));
    }

    /// The URL and the length of every object in a bucket.
    fn bucket_objects(&self) -> BTreeSet<(String, u64)> {
        let buckets = self.scenario.spec.under_stores.iter().filter(|store| store.is_bucket());
        let objects = buckets.flat_map(|store| self.objects_at(&store.url, &store.url));
        objects.map(|object| (object.path, object.length)).collect()
    }

    /// The entries of the mount point below which a stale listing of `url` differs from the truth.
    pub(super) fn stale_below(&self, point: &str, url: &str) -> BTreeSet<String> {
        let (stale, ledger) = (&self.system.auditor.damage.stale, &self.faults.ledger);
        let lasts = |position: usize| {
            ledger
                .entries
                .get(position)
                .is_some_and(|entry| entry.effect.layer() == Some(Layer::Service) && entry.until == SimTime::NEVER)
        };
        if !stale.iter().any(|(position, _)| lasts(*position)) {
            return BTreeSet::new();
        }
        // Faults that overlap all show what the first one saw.
        let (now, dir) = (self.bucket_objects(), format!("{}/", url.trim_end_matches('/')));
        let changed = stale.iter().flat_map(|(_, shown)| shown.symmetric_difference(&now));
        let names = changed.filter_map(|(object, _)| object.strip_prefix(&dir)?.split('/').next());
        names.map(|name| format!("{}/{name}", point.trim_end_matches('/'))).collect()
    }

    /// The objects that the scenario put into its under-stores, by URL.
    fn seeded_objects(&self) -> BTreeSet<(String, Content)> {
        let mut all = BTreeSet::new();
        for store in &self.scenario.spec.under_stores {
            let files = self
                .cluster
                .store_of(&self.system.lab, &store.url)
                .into_iter()
                .flat_map(|server| server.files_below(&store.url));
            all.extend(files.map(|(rest, content)| (format!("{}{rest}", store.url.trim_end_matches('/')), content)));
        }
        all
    }

    /// If every journal went back to the snapshot, a new incarnation starts from it. Otherwise those that did count as destroyed.
    fn roll_back(&mut self, snapshot: &str, storage: &[u32]) -> Vec<Effect> {
        let masters = self.cluster.of(Role::Master);
        let restored: Vec<usize> =
            masters.clone().filter(|master| self.cluster.members[*master].storage != storage[*master]).collect();
        let Some(snapshot) =
            self.system.auditor.damage.snapshots.get(snapshot).filter(|_| restored.len() == masters.len()).cloned()
        else {
            return self.cluster.names(&restored).into_iter().map(Effect::JournalDestroyed).collect();
        };
        self.system.auditor.outdated = masters.map(|master| self.cluster.members[master].observer.clone()).collect();
        vec![self.start_from(snapshot)]
    }

    /// A lone master shows the former cluster `name`. That is a rollback if it has returned to a journal that it left on a node.
    pub(super) fn follow_return(&mut self, name: u64) {
        self.follow_storage();
        let auditor = &mut self.system.auditor;
        let returned = |(place, snapshot): &(Place, Snapshot)| {
            snapshot.committed.is_some_and(|then| then.cluster == name)
                && auditor.storage.journals.values().any(|now| now.is(place))
        };
        let Some(position) = auditor.damage.left_behind.iter().rposition(returned) else { return };
        let moved = |entry: &&Entry| matches!(entry.effect, Effect::JournalDestroyed(_));
        let Some(cause) = self.faults.ledger.entries.iter().rfind(moved).map(|entry| entry.cause.clone()) else {
            return;
        };
        let (_, snapshot) = auditor.damage.left_behind.remove(position);
        self.supersede();
        self.system.observers.returns(name);
        let effect = self.start_from(snapshot);
        self.faults.ledger.add(&cause, effect, self.system.lab.now());
        self.audit();
    }

    fn start_from(&mut self, snapshot: Snapshot) -> Effect {
        let at = self.now() + ROLLBACK_TAKES;
        self.system.auditor.next_incarnation();
        self.system.auditor.committed = snapshot.committed.map(|committed| Committed { at, ..committed });
        self.system.auditor.former.retain(|old| snapshot.committed.is_none_or(|back| back.cluster != old.cluster));
        self.system.auditor.events.clear();
        self.system.workload.recorder().rewind(snapshot.contents);
        self.import_restored_journals(at);
        Effect::RolledBack(snapshot.at)
    }

    /// When each incarnation after a rollback began.
    pub(in crate::runner) fn rollbacks(&self) -> impl Iterator<Item = SimTime> {
        let entries = self.faults.ledger.entries.iter().filter(|entry| matches!(entry.effect, Effect::RolledBack(_)));
        entries.map(|entry| entry.from + ROLLBACK_TAKES)
    }

    /// Notes the directories of new containers. A journal that a removed pod left behind is as good as destroyed.
    pub(super) fn follow_storage(&mut self) {
        let (now, auditor) = (self.system.lab.now(), &mut self.system.auditor);
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        for left in auditor.storage.refresh(&self.system.lab, kubernetes, &auditor.evidence.masters) {
            if let Some(entry) = auditor.damage.doomed.remove(&left.owner) {
                self.faults.ledger.entries[entry].until = now;
            } else if let Some(cause) = left.pod.as_ref().and_then(|(pod, _)| auditor.causes.removal_of(pod)) {
                self.faults.ledger.add(cause, Effect::JournalDestroyed(left.owner.clone()), now);
                if let Some(committed) = auditor.committed.filter(|_| auditor.evidence.masters.len() == 1) {
                    let contents = self.system.workload.recorder().contents();
                    auditor.damage.left_behind.push((left, Snapshot { at: now, committed: Some(committed), contents }));
                }
            }
        }
    }

    /// Enters what a removed pod held once its container has ended, before the kubelet cleans up. A directory that is on
    /// no volume goes with its container, whatever becomes of the pod.
    pub(super) fn follow_removed_pods(&mut self) {
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        let seen =
            (kubernetes.nodes.iter().map(|node| node.machine.turns()).sum(), self.system.auditor.causes.removals());
        if std::mem::replace(&mut self.system.auditor.damage.seen, seen) == seen {
            return;
        }
        self.follow_storage();
        let (now, auditor, ledger) = (self.system.lab.now(), &mut self.system.auditor, &mut self.faults.ledger);
        let journals = auditor.storage.journals.values().map(|place| (place, true));
        let mut ended = Vec::new();
        let mut at_risk = false;
        for (place, journal) in journals.chain(auditor.storage.stores.iter().map(|place| (place, false))) {
            let Some((pod, process)) = place.pod.as_ref().filter(|_| !place.attended(&self.system.lab)) else {
                continue;
            };
            let blocks = auditor.damage.left.entry((*process, place.disk, place.dir.clone())).or_insert_with(|| {
                at_risk |= place.ephemeral;
                place.blocks(&self.system.lab)
            });
            let directory = (*process, place.disk, place.dir.clone());
            if auditor.damage.entered.contains(&directory) {
                continue;
            }
            let cause = match auditor.causes.removal_of(pod) {
                Some(removal) => removal.clone(),
                None if place.is_in_a_container() => end_of_container(ledger, place, now),
                None => continue,
            };

            ended.push(directory);
            if !journal {
                let effect = if place.ephemeral { Effect::BlocksDestroyed } else { Effect::BlocksStranded };
                ledger.open(&cause, effect(std::mem::take(blocks)), now);
            } else if place.ephemeral {
                let open = || ledger.open(&cause, Effect::JournalDestroyed(place.owner.clone()), now);
                auditor.damage.doomed.entry(place.owner.clone()).or_insert_with(open);
            }
        }
        if at_risk || !ended.is_empty() {
            auditor.damage.entered.extend(ended);
            self.audit();
        }
    }
}

/// The fault that has just ended the container of a place. Without one, L4 judges the exit, and the files are gone all
/// the same.
fn end_of_container(ledger: &FaultLedger, place: &Place, now: SimTime) -> Cause {
    let ends_it = |entry: &&Entry| {
        entry.effect.hits(&place.owner, place.host)
            && matches!(entry.effect.layer(), Some(Layer::Process | Layer::Power | Layer::Disk))
    };

    match ledger.during(before(now, RESPONSE), now).find(ends_it) {
        Some(entry) => entry.cause.clone(),
        None => Cause::other(format!("the exit of {}", place.owner)),
    }
}

/// What was seen at the instant of a rollback belongs to the incarnation before it.
const ROLLBACK_TAKES: Duration = Duration::from_nanos(1);
