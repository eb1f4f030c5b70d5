//! The worker's standing with the leading master: registration, heartbeats, commits.
//!
//! Finds the leader, gets an id, registers with every committed block, then sends changes with each heartbeat. A heartbeat
//! that failed is said again; another leader, another term or the command to register starts from the beginning. A reply of an
//! older term than already seen comes from a deposed leader and is not obeyed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use stormglass_planted::Bug;
use stormglass_planted::thresholds::Threshold;

use super::WorkerError;
use super::config::WorkerConfig;
use super::store::{Keeps, Store};
use super::unanswered::Unanswered;
use crate::base::lock;
use crate::client::{Leader, LeaderFinder};
use crate::observe::WorkerFacts;
use crate::rt::chan::{Notify, watch};
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::ufs::{MountSource, UfsError, UfsFuture};
use crate::wire::master::{FREE_MAX, MasterAnswer, MasterRequest, Query, WorkerCommand};
use crate::wire::{BlockId, FsError, FsResult, InodeId, Mark, MountInfo, WorkerAddress, WorkerId};

/// Heartbeats between two questions about pinned blocks, unless a writer waits for space.
const PINS_EVERY: u64 = 5;

/// How many at once.
const PINS_MAX: usize = 1000;

/// Wait after a registration or a commit that failed.
const RETRY_WAIT: Duration = Duration::from_millis(200);

/// How often this worker and a lone master compare how far the journal is, however long the heartbeat interval. After a restart such a
/// master waits only for its safe mode to learn that its journal is an old one.
const WITNESS_EVERY: Duration = Duration::from_secs(1);

/// A registration with one leader.
#[derive(Clone)]
struct Standing {
    leader: Leader,
    worker: WorkerId,
}

/// Why a heartbeat was the last of its registration.
enum Over {
    /// Register again, with the same leader.
    Again,
    /// Look for the leader.
    Lost,
}

pub(super) struct Session {
    address: WorkerAddress,
    store: Arc<Store>,
    finder: LeaderFinder,
    /// Alluxio's worker commits blocks through another client than the one of its heartbeats.
    commit_service: Option<Box<LeaderFinder>>,
    lone_master: bool,
    heartbeat: Duration,
    call: Duration,
    give_up_after: Duration,
    standing: watch::Sender<Option<Standing>>,
    /// A commit found that the master does not know this worker.
    unknown: Notify,
    unanswered: Mutex<Unanswered>,
    /// A write has found no space since the last heartbeat.
    full: AtomicBool,
    /// The leader has shown that it leads since these blocks were kept.
    confirmed: Mutex<Keeps>,
    /// The cluster whose leader has answered last.
    cluster: Mutex<Option<u64>>,
}

impl Session {
    pub fn new(config: &WorkerConfig, store: Arc<Store>) -> Arc<Self> {
        let finder = LeaderFinder::new(config.masters.clone(), config.tuning.leader);
        Arc::new(Self {
            address: config.address.clone(),
            store,
            commit_service: finder.of_another_service(),
            finder,
            lone_master: config.masters.len() == 1,
            heartbeat: config.tuning.heartbeat,
            call: config.tuning.master_call,
            give_up_after: config.tuning.give_up_after,
            standing: watch::channel(None).0,
            unknown: Notify::new(),
            unanswered: Mutex::default(),
            full: AtomicBool::new(false),
            confirmed: Mutex::default(),
            cluster: Mutex::default(),
        })
    }

    /// Makes the next heartbeat ask which pinned blocks are uploaded.
    pub fn need_space(&self) {
        self.full.store(true, Ordering::Relaxed);
    }

    /// Keeps the standing up.
    ///
    /// # Errors
    /// [`WorkerError::NoMaster`] when no master answered for too long.
    pub async fn run(&self, facts: &Mutex<WorkerFacts>) -> Result<(), WorkerError> {
        let mut heard = Instant::now();
        let mut before: Option<Standing> = None;
        loop {
            let silent_until = heard + self.give_up_after;
            let leader = self.finder.find(silent_until).await.map_err(|_| WorkerError::NoMaster(heard.elapsed()))?;
            // The same leader in the same term has only been out of reach: it still knows this worker, or will say so.
            let same = |s: &Standing| s.leader.address == leader.address && s.leader.term == leader.term;
            let standing = match before.take().filter(same) {
                Some(standing) => Ok(standing),
                None => self.register(&leader).await,
            };
            match standing {
                Ok(standing) => {
                    self.standing.send_replace(Some(standing.clone()));
                    let over = self.beat(&standing, &mut heard, facts).await;
                    lock(facts).registered = false;
                    self.standing.send_replace(None);
                    if let Over::Lost = over {
                        self.finder.forget(&leader);
                        before = Some(standing);
                    }
                }
                Err(error) => {
                    tracing::info!(leader = %leader.address, %error, "cannot register");
                    self.finder.forget(&leader);
                    sleep(RETRY_WAIT).await;
                }
            }
            if heard.elapsed() >= self.give_up_after {
                return Err(WorkerError::NoMaster(heard.elapsed()));
            }
        }
    }

    async fn register(&self, leader: &Leader) -> FsResult<Standing> {
        let worker = match self.ask(leader, MasterRequest::WorkerId { address: self.address.clone() }).await? {
            MasterAnswer::WorkerId(worker) => worker,
            other => return Err(unexpected(&other)),
        };
        let keeps = self.store.keeps();
        let register = MasterRequest::Register {
            worker,
            tiers: self.store.usage(),
            blocks: self.store.report_all(),
            seen: self.finder.seen(),
        };
        match self.ask(leader, register).await? {
            MasterAnswer::Command(WorkerCommand::Register, _) => {
                Err(FsError::Unavailable("the master forgot the worker meanwhile".to_owned()))
            }
            MasterAnswer::Command(command, mark) => {
                self.note(mark);
                tracing::info!(leader = %leader.address, term = leader.term, worker = worker.0, "registered");
                self.obey(command, keeps);
                Ok(Standing { leader: leader.clone(), worker })
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Notes how far the leader's journal is. A new cluster may have begun from a backup, so what the old one said of blocks is void.
    fn note(&self, mark: Option<Mark>) {
        self.finder.note(mark);

        let Some(Mark { cluster, .. }) = mark else { return };
        let before = lock(&self.cluster).replace(cluster);
        if before.is_some_and(|before| before != cluster) {
            self.store.pin_all();
        }
    }

    /// Heartbeats until the registration is over.
    async fn beat(&self, standing: &Standing, heard: &mut Instant, facts: &Mutex<WorkerFacts>) -> Over {
        let (mut asked, mut freed_up_to) = (None, None);
        // Blocks that are to be freed or unpinned hold their space, so a backlog of either does not wait for the interval.
        let (mut more_to_free, mut more_to_unpin) = (false, false);
        for beats in 0u64.. {
            *lock(facts) = WorkerFacts { registered: true, tiers: self.store.usage() };
            let pause = if more_to_free || more_to_unpin { Duration::ZERO } else { self.heartbeat };
            if let Some(over) = self.pause(standing, pause).await {
                return over;
            }
            let (mut delta, keeps) = (self.store.take_delta(), self.store.keeps());
            lock(&self.unanswered).correct(&mut delta, Instant::now(), |block| self.store.claim(block));
            let request = MasterRequest::Heartbeat {
                worker: standing.worker,
                tiers: self.store.usage(),
                added: delta.added.iter().copied().collect(),
                removed: delta.removed.iter().copied().collect(),
            };
            match self.ask(&standing.leader, request).await {
                Ok(MasterAnswer::Command(WorkerCommand::Register, _)) => return Over::Again,
                Ok(MasterAnswer::Command(command, mark)) => {
                    self.note(mark);
                    *heard = Instant::now();
                    // A repeated batch is no progress.
                    let end = end_of_full_batch(&command);
                    more_to_free = std::mem::replace(&mut freed_up_to, end) != end && end.is_some();
                    self.obey(command, keeps);
                    if Bug::LatePin.is_planted() {
                        self.store.pin_late();
                    }
                    if self.full.swap(false, Ordering::Relaxed) || more_to_unpin || beats % PINS_EVERY == 0 {
                        (asked, more_to_unpin) = self.release(standing, asked).await;
                    }
                }
                other => {
                    lock(&self.unanswered).note(&delta, Instant::now());
                    self.store.merge_back(delta);
                    tracing::debug!(leader = %standing.leader.address, answer = ?other, "heartbeat failed");
                    return Over::Lost;
                }
            }
        }
        Over::Lost
    }

    /// Waits until the next heartbeat is due, which is at once if a lone master no longer answers in its term.
    async fn pause(&self, standing: &Standing, mut left: Duration) -> Option<Over> {
        loop {
            let part = if self.lone_master { left.min(WITNESS_EVERY) } else { left };
            if timeout(part, self.unknown.notified()).await.is_ok() {
                return Some(Over::Again);
            }
            left -= part;
            if left.is_zero() {
                return None;
            }
            let asked = Instant::now();
            match self.ask(&standing.leader, MasterRequest::WhoLeads { seen: self.finder.seen() }).await {
                Ok(MasterAnswer::Leader { mark, .. }) => self.finder.note(mark),
                _ => return None,
            }
            left = left.saturating_sub(asked.elapsed());
        }
    }

    /// Asks about some of the pinned blocks, those after `asked`, and lets go of those that an under-store has by now. Gives
    /// the last one asked about, if there are more, and whether to go on at once because this batch released any.
    async fn release(&self, standing: &Standing, asked: Option<BlockId>) -> (Option<BlockId>, bool) {
        let blocks = self.store.pinned(asked, Threshold::PinBatch.value(PINS_MAX));
        let last = blocks.last().copied().filter(|_| Threshold::PinBatch.exceeded(PINS_MAX, blocks.len() + 1));
        if blocks.is_empty() {
            return (None, false);
        }
        // A deposed leader may not know the file that a block was kept for. Only a leader answers this query.
        let keeps = self.store.keeps();
        if *lock(&self.confirmed) != keeps {
            if self.ask(&standing.leader, MasterRequest::Query(Query::Locate { inode: InodeId(0) })).await.is_err() {
                return (asked, false);
            }
            *lock(&self.confirmed) = keeps;
        }
        match self.ask(&standing.leader, MasterRequest::Persisted { blocks }).await {
            Ok(MasterAnswer::Persisted(blocks)) => {
                blocks.iter().for_each(|block| self.store.unpin(*block, keeps));
                (last, last.is_some() && !blocks.is_empty())
            }
            other => {
                tracing::debug!(answer = ?other, "which blocks are persisted is not known");
                (last, false)
            }
        }
    }

    fn obey(&self, command: WorkerCommand, asked: Keeps) {
        if let WorkerCommand::Free(blocks) = command {
            blocks.into_iter().for_each(|block| self.store.free_as_of(block, asked));
        }
    }

    /// Tells the master of a whole block until it knows or refuses. A refused block is dropped.
    ///
    /// # Errors
    /// The refusal.
    pub async fn commit_at_last(&self, block: BlockId, length: u64) -> FsResult<()> {
        if let Some(service) = &self.commit_service {
            Box::pin(service.reach(self.give_up_after)).await;
        }
        loop {
            let standing = self.standing().await;
            if self.store.length(block) != Some(length) {
                return Err(FsError::Unknown(format!("block {}: it went before it was committed", block.0)));
            }
            let request = MasterRequest::CommitBlock { worker: standing.worker, block, length };
            match self.ask(&standing.leader, request).await {
                Ok(_) => {
                    self.store.committed(block);
                    return Ok(());
                }
                Err(error) if error.retryable() => tracing::debug!(block = block.0, %error, "commit failed"),
                // Worker registrations do not outlive their leader (Alluxio #14308): register and try again.
                Err(FsError::Unknown(what)) if what.starts_with("worker") => self.unknown.notify_one(),
                Err(refusal) => {
                    self.store.drop_block(block);
                    return Err(refusal);
                }
            }
            sleep(RETRY_WAIT).await;
        }
    }

    /// The registration; waits for one.
    async fn standing(&self) -> Standing {
        let mut changes = self.standing.subscribe();
        loop {
            if let Some(standing) = self.standing.borrow().clone() {
                return standing;
            }
            // The sender lives as long as the session.
            let _ = changes.changed().await;
        }
    }

    /// One call to a leader. What is not its answer as the leader of its term is an error that can be retried.
    async fn ask(&self, leader: &Leader, request: MasterRequest) -> FsResult<MasterAnswer> {
        let called = leader.channel.call(request, self.call).await;
        let reply = called.map_err(|error| FsError::Unavailable(error.to_string()))?;
        // A follower may be far ahead with a term that it made up while it was cut off.
        if matches!(reply.result, Err(FsError::NotLeader { .. })) {
            return reply.result;
        }
        if !self.finder.believe(reply.term) || reply.term != leader.term {
            return Err(FsError::NotLeader { hint: None });
        }
        reply.result
    }
}

impl MountSource for Session {
    fn mounts(&self) -> UfsFuture<'_, Vec<MountInfo>> {
        Box::pin(async move {
            let standing = self.standing().await;
            let reason = match self.ask(&standing.leader, MasterRequest::Mounts { secrets: true }).await {
                Ok(MasterAnswer::Mounts(mounts)) => return Ok(mounts),
                Ok(other) => unexpected(&other).to_string(),
                Err(error) => error.to_string(),
            };
            Err(UfsError::Unavailable { url: "the mounts".to_owned(), reason })
        })
    }
}

/// The last block of an order to free as many as one reply holds: the master may have more.
fn end_of_full_batch(command: &WorkerCommand) -> Option<BlockId> {
    match command {
        WorkerCommand::Free(blocks) if blocks.len() >= Threshold::FreeBatch.value(FREE_MAX) => blocks.last().copied(),
        _ => None,
    }
}

fn unexpected(answer: &MasterAnswer) -> FsError {
    FsError::Unavailable(format!("the master's answer is of another kind: {answer:?}"))
}
