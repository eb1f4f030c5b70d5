//! The leader's registry of workers, with the clock, the chance and the state that it needs.
//!
//! Lock order: the registry's lock, then the replica's.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use super::holds::Holds;
use super::registry::{Known, Registry, RegistryTimes};
use super::replica::Replica;
use super::state::State;
use super::uploads::Uploads;
use crate::base::{Stream, lock};
use crate::observe::Observer;
use crate::rt::chance;
use crate::rt::time::{Duration, Instant, sleep};
use crate::wire::master::{Described, WorkerCommand, WorkerSummary};
use crate::wire::{BlockId, FsResult, TierUsage, WorkerAddress, WorkerId};

/// The workers, as one term's leader knows them.
pub(super) struct Workers {
    registry: Mutex<Registry>,
    /// Those that have asked for their id and not registered since.
    expected: Mutex<BTreeSet<WorkerId>>,
    /// Since when every worker has had its data directory, once an operator has said that all have registered.
    present_since_ms: Mutex<Option<u64>>,
    chance: Mutex<Stream>,
    replica: Replica,
    uploads: Arc<Uploads>,
    observer: Arc<Observer>,
    /// The registry's time 0.
    began: Instant,
    /// The longest that this leader can have listened for workers. A freeze adds at most one round of detection.
    listened: Mutex<Duration>,
}

impl Workers {
    pub(super) fn new(times: RegistryTimes, replica: Replica, uploads: Arc<Uploads>, observer: Arc<Observer>) -> Self {
        Self {
            registry: Mutex::new(Registry::new(times)),
            expected: Mutex::default(),
            present_since_ms: Mutex::default(),
            chance: Mutex::new(chance::stream("worker-ids")),
            replica,
            uploads,
            observer,
            began: Instant::now(),
            listened: Mutex::default(),
        }
    }

    /// First contact.
    pub(super) fn worker_id(&self, address: &WorkerAddress) -> WorkerId {
        let id = self.with(|registry, now| registry.worker_id(address, now, &mut lock(&self.chance)));
        lock(&self.expected).insert(id);
        id
    }

    /// A worker's full state. What is applied must include all that was committed before the worker asked: blocks that
    /// the state does not know are dropped by the worker.
    pub(super) fn register(&self, worker: WorkerId, tiers: Vec<TierUsage>, blocks: &[BlockId]) -> WorkerCommand {
        // A worker asks for its id before each attempt. An attempt that it gave up on can arrive after the next, with an older state.
        if !lock(&self.expected).remove(&worker) {
            return WorkerCommand::Register;
        }
        self.change(|registry, now| {
            self.replica.read(|state, _| registry.register(worker, tiers, blocks, now, |block| known(state, block)))
        })
    }

    /// A worker's changes; see [`Self::register`] for blocks that the state does not know.
    pub(super) fn heartbeat(
        &self,
        worker: WorkerId,
        tiers: Vec<TierUsage>,
        (added, removed): (&[BlockId], &[BlockId]),
    ) -> WorkerCommand {
        self.change(|registry, now| {
            self.replica
                .read(|state, _| registry.heartbeat(worker, tiers, (added, removed), now, |block| known(state, block)))
        })
    }

    /// Whether the state knows all of these.
    pub(super) fn knows_all(&self, blocks: &[BlockId]) -> bool {
        self.replica.read(|state, _| blocks.iter().all(|block| state.block_length(*block).is_some()))
    }

    /// A worker holds a block whose length was just journaled.
    pub(super) fn commit(&self, worker: WorkerId, block: BlockId) -> FsResult<()> {
        self.with(|registry, _| {
            let known = self.replica.read(|state, _| known(state, block));
            registry.commit(worker, block, known)
        })
    }

    /// These blocks may go: nobody loses a byte by it.
    pub(super) fn free(&self, blocks: &[BlockId]) {
        self.with(|registry, _| registry.free(blocks));
    }

    /// The same for those of `blocks` that no pending version of their file shares, and that are under no hold.
    pub(super) fn free_persisted(&self, mut blocks: Vec<BlockId>, holds: &Holds) {
        self.with(|registry, _| {
            self.replica.read(|state, _| blocks.retain(|block| holds.may_evict(state, *block)));
            registry.free(&blocks);
        });
    }

    /// Registered and not lost.
    pub(super) fn is_live(&self, worker: WorkerId) -> bool {
        self.with(|registry, _| registry.is_live(worker))
    }

    /// Where each of these blocks is.
    pub(super) fn locations(&self, blocks: impl Iterator<Item = BlockId>) -> Vec<Vec<WorkerAddress>> {
        self.with(|registry, _| blocks.map(|block| registry.locations(block)).collect())
    }

    /// Whether it is no use to wait for a worker that has this block.
    pub(super) fn is_gone(&self, block: BlockId) -> bool {
        let listened = *lock(&self.listened);
        self.with(|registry, now| registry.is_gone(block, now.min(listened)))
    }

    /// Every worker of the cluster has registered.
    pub(super) fn expect_no_more(&self, since_ms: u64) {
        *lock(&self.present_since_ms) = Some(since_ms);
    }

    /// Whether every directory that was in use at this time has been reported. A worker may run on an empty one while its disk is away.
    pub(super) fn has_all_disks_of(&self, at_ms: u64) -> bool {
        lock(&self.present_since_ms).is_some_and(|since_ms| since_ms <= at_ms)
    }

    /// Whether the block is known to be on no worker. Unlike [`Self::is_gone`], this does not follow from waiting.
    pub(super) fn is_destroyed(&self, block: BlockId) -> bool {
        let knows_all = lock(&self.present_since_ms).is_some();
        self.with(|registry, _| registry.is_on_none(block, knows_all))
    }

    /// Adds to each row how many bytes of its blocks the workers have.
    pub(super) fn with_cached(&self, rows: Vec<(Described, Vec<(BlockId, u64)>)>) -> Vec<Described> {
        let mut places =
            self.locations(rows.iter().flat_map(|(_, blocks)| blocks).map(|(block, _)| *block)).into_iter();
        let row = |(described, blocks): (Described, Vec<(BlockId, u64)>)| {
            let held = blocks.iter().filter(|_| places.next().is_some_and(|workers| !workers.is_empty()));
            Described { cached: held.map(|(_, length)| length).sum(), ..described }
        };
        rows.into_iter().map(row).collect()
    }

    /// Live and lost workers, each in address order.
    pub(super) fn summaries(&self) -> (Vec<WorkerSummary>, Vec<WorkerSummary>) {
        self.with(|registry, now| (registry.live(now), registry.lost(now)))
    }

    /// Looks for silent workers, for ever.
    pub(super) async fn detect_lost(&self, interval: Duration) {
        loop {
            *lock(&self.listened) += interval;
            sleep(interval).await;
            for lost in self.change(|registry, now| registry.detect(now)) {
                tracing::warn!(worker = lost.0, "worker is lost");
            }
            assert_eq!(lock(&self.registry).check(), Ok(()));
        }
    }

    /// Runs `f` on the registry, which has heard of all freed blocks.
    fn with<R>(&self, f: impl FnOnce(&mut Registry, Duration) -> R) -> R {
        let mut registry = lock(&self.registry);
        let mut freed = self.replica.take_freed();
        if !freed.is_empty() {
            self.uploads.keep_back(&mut freed);
            registry.free(&freed);
        }
        f(&mut registry, self.began.elapsed())
    }

    /// The same for what changes who lives and what they use. Reads, which are many, change neither.
    fn change<R>(&self, f: impl FnOnce(&mut Registry, Duration) -> R) -> R {
        let (result, totals) = self.with(|registry, now| (f(registry, now), registry.totals()));
        self.observer.update(|facts| (facts.live_workers, facts.cached) = totals);
        result
    }
}

fn known(state: &State, block: BlockId) -> Known {
    if state.block_length(block).is_some() { Known::Yes } else { Known::No }
}
