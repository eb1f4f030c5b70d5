//! Answers clients, workers and operators on the rpc port.
//!
//! Only a leader in office answers; everybody else says where the leader may be. A change is proposed by this master's own
//! group and never forwarded, so a deposed leader cannot slip one in. A read sees everything that was acknowledged before
//! it was asked.

use std::sync::{Arc, Mutex};

use stormglass_planted::Bug;
use stormglass_planted::{reachable, sometimes};

use super::backup::{self, BackupError};
use super::config::MasterConfig;
use super::fencing::Changes;
use super::group::Group;
use super::replica::Replica;
use super::state::{Command, Reply, Standing, State};
use super::term::Term;
use crate::base::lock;
use crate::imitation;
use crate::observe::Observer;
use crate::rt::time::{self, Duration, Instant};
use crate::stages;
use crate::ufs::UnderStore;
use crate::wire::master::{Change, MasterAnswer, MasterReply, MasterRequest, PosixChange, is_staged};
use crate::wire::{Attributes, BlockId, BlockInfo, FsError, FsResult, Mark, OpId, TierUsage, WorkerId};

/// How long an open waits to learn whether the under-store has a file whose blocks are gone.
const RECOVER_WITHIN: Duration = Duration::from_secs(2);

/// What the rpc port's handlers share.
pub(super) struct Service {
    pub(super) config: MasterConfig,
    pub(super) group: Arc<dyn Group>,
    pub(super) replica: Replica,
    pub(super) observer: Arc<Observer>,
    /// Reads the under-stores.
    pub(super) ufs: Arc<dyn UnderStore>,
    pub(super) changes: Changes,
    /// The term of office; none while this master does not lead.
    pub(super) office: Mutex<Option<Arc<Term>>>,
    pub(super) started: (Duration, Instant),
    /// Why the master ends, if it could not begin from its backup.
    pub(super) unusable: Mutex<Option<BackupError>>,
    /// The journal index at which this process restored a backup.
    pub(super) restored: Mutex<Option<u64>>,
}

/// An answer and the journal index that it reflects.
type Answered = FsResult<(u64, MasterAnswer)>;

impl Service {
    /// Answers one request.
    pub(super) async fn answer(&self, request: MasterRequest) -> MasterReply {
        let leading = self.leading();
        sometimes!(leading.is_err(), StandbyAsked);
        let term = match leading {
            Ok(term) => term,
            Err(_) if Bug::StandbyReads.is_planted() && reads(&request) => return self.answer_as_standby(request),
            Err(refused) => return MasterReply { index: 0, term: self.group.standing().term, result: Err(refused) },
        };
        match self.dispatch(&term, request).await {
            Ok((index, answer)) => MasterReply { index, term: term.number, result: Ok(answer) },
            Err(Refusal { index, error }) => MasterReply { index, term: term.number, result: Err(error) },
        }
    }

    /// The planted bug: answers from this member's own state, however old that is.
    fn answer_as_standby(&self, request: MasterRequest) -> MasterReply {
        let answered = match request {
            MasterRequest::Stat { path } => self.read(|state| state.stat(&path).map(MasterAnswer::Info)),
            MasterRequest::List { path } => self.read(|state| state.list(&path).map(MasterAnswer::Entries)),
            // Without a mark: a standby's can make the leader refuse all service, which would hide the stale reads.
            _ => {
                Ok((0, MasterAnswer::Leader { address: self.rpc_address(), masters: self.rpc_addresses(), mark: None }))
            }
        };
        let (index, result) = match answered {
            Ok((index, answer)) => (index, Ok(answer)),
            Err(Refusal { index, error }) => (index, Err(error)),
        };
        MasterReply { index, term: self.group.standing().term, result }
    }

    async fn dispatch(&self, term: &Term, request: MasterRequest) -> Result<(u64, MasterAnswer), Refusal> {
        term.may_answer(&request)?;
        if let Some(product) = imitation::product() {
            Box::pin(self.look_into_store(term, product, &request)).await?;
        }

        match request {
            MasterRequest::WhoLeads { seen } => {
                self.heard(term, seen).await?;
                Ok((0, self.who_leads()))
            }
            MasterRequest::Change { op, change: close @ Change::Complete { file, .. } } => {
                if imitation::is_on() {
                    term.past_safe_mode()?;
                }
                let done = self.change(term, op, close).await?;
                self.written_through(term, file).await?;
                Ok(done)
            }
            MasterRequest::Change { op, change: Change::Rename { from, to } } if is_staged(&from) => {
                let done = self.change(term, op, Change::Rename { from, to: to.clone() }).await?;
                term.wanted.notify_one();
                if let Ok(file) = self.replica.read(|state, _| state.stat(&to)) {
                    self.written_through(term, file.id).await?;
                }
                Ok(done)
            }
            MasterRequest::Change { op, change: share @ Change::Posix(PosixChange::Share { .. }) } => {
                self.allow_sharing(term).await?;
                self.change(term, op, share).await
            }
            MasterRequest::Change { op, change } => self.change(term, op, change).await,
            MasterRequest::Stat { path } => {
                self.loaded(term, &path, false).await?;
                self.sync(term, &path).await?;
                self.read(|state| state.stat(&path).map(MasterAnswer::Info))
            }
            MasterRequest::List { path } => {
                self.loaded(term, &path, true).await?;
                self.read(|state| state.list(&path).map(MasterAnswer::Entries))
            }
            MasterRequest::Blocks { path } => self.blocks(term, &path).await,
            MasterRequest::Workers => {
                term.past_safe_mode()?;
                Ok((0, MasterAnswer::Workers(term.workers.summaries().0)))
            }
            MasterRequest::WorkerId { address } => Ok((0, MasterAnswer::WorkerId(term.workers.worker_id(&address)))),
            MasterRequest::Register { worker, tiers, blocks, seen } => {
                term.reads.confirm().await?;
                self.heard(term, seen).await?;
                let command = term.workers.register(worker, tiers, &blocks);
                if seen.is_some() {
                    term.vouch();
                }
                Ok((0, MasterAnswer::Command(command, self.mark())))
            }
            MasterRequest::Heartbeat { worker, tiers, added, removed } => {
                Ok(self.heartbeat(term, worker, tiers, (&added, &removed)).await?)
            }
            MasterRequest::CommitBlock { worker, block, length } => {
                self.commit_block(term, worker, block, length).await
            }
            MasterRequest::Persisted { mut blocks } => {
                blocks.retain(|block| self.replica.read(|state, _| term.holds.may_evict(state, *block)));
                Ok((0, MasterAnswer::Persisted(blocks)))
            }
            MasterRequest::Mounts { secrets } => {
                self.confirm(term).await?;
                self.read(|state| {
                    Ok(MasterAnswer::Mounts(state.mounts().map(|(path, mount)| mount.info(path, secrets)).collect()))
                })
            }
            MasterRequest::Backup => {
                self.confirm(term).await?;
                self.read(|state| backup::of(state).map(MasterAnswer::Backup))
            }
            MasterRequest::QuorumInfo => Ok((0, MasterAnswer::Quorum(self.quorum_info()))),
            MasterRequest::Report => Ok((0, MasterAnswer::Report(self.report(term)))),
            MasterRequest::Describe { path, entries } => {
                self.sync(term, &path).await?;
                Ok((0, self.describe(term, &path, entries).await?))
            }
            MasterRequest::Free { path } => Ok((0, self.free(term, &path).await?)),
            MasterRequest::Query(query) => self.query(term, query).await,
            MasterRequest::Admin(request) => Ok(self.admin(term, request).await.map(|()| (0, MasterAnswer::Done))?),
        }
    }

    /// The term of office, if this master may answer now: it was confirmed as the leader, has heard of no other, and is sure
    /// of it. That alone does not make a read or a change safe.
    pub(super) fn leading(&self) -> FsResult<Arc<Term>> {
        let office = lock(&self.office).clone();
        let standing = self.group.standing();
        match (office, standing.unsure) {
            (Some(term), None) => Ok(term),
            (Some(_), Some(why)) => Err(FsError::Unavailable(why.into())),
            (None, _) if standing.leader == Some(self.config.id) => {
                Err(FsError::Unavailable("the new leader is catching up".into()))
            }
            (None, _) => {
                let leader = standing
                    .leader
                    .and_then(|id| self.config.members.get(&id).cloned().or_else(|| self.quorum().remove(&id)));
                Err(FsError::NotLeader { hint: leader.map(|peer| peer.rpc.to_string()) })
            }
        }
    }

    fn who_leads(&self) -> MasterAnswer {
        MasterAnswer::Leader { address: self.rpc_address(), masters: self.rpc_addresses(), mark: self.mark() }
    }

    /// How far the journal is, for others to remember. The mark of an old journal would later make the latest one look old.
    fn mark(&self) -> Option<Mark> {
        let in_doubt = lock(&self.office).as_ref().is_some_and(|term| term.in_doubt());
        self.replica.read(State::mark).filter(|_| !in_doubt)
    }

    /// Somebody was told `seen` once. If that is of this cluster and not in this journal, the journal is an old one: from
    /// now on nothing is answered, for whatever was would contradict what was acknowledged.
    async fn heard(&self, term: &Term, seen: Option<Mark>) -> FsResult<()> {
        let Some(seen) = seen else { return Ok(()) };
        let serves_any_journal = Bug::JournalRollbackUnnoticed.is_planted() || imitation::product().is_some();
        if serves_any_journal || self.judge(seen) != Standing::Lost {
            return Ok(());
        }
        // All that is committed is applied after this: what is missing still was lost.
        self.confirm(term).await?;
        if self.judge(seen) != Standing::Lost {
            return Ok(());
        }
        let applied = self.replica.read(|_, index| index);
        let why = format!(
            "the journal in {} is an old one: it reaches {applied}, and a client was told {} of this cluster; put the \
             latest journal back, or start the masters with empty journals to form a new cluster",
            self.config.journal_dir, seen.index
        );
        tracing::error!(%why, "refuses to serve");
        reachable!(OldJournalRefused);
        Err(term.refuse(why))
    }

    fn judge(&self, seen: Mark) -> Standing {
        self.replica.read(|state, index| state.judge(seen, index))
    }

    pub(super) fn rpc_address(&self) -> String {
        self.config.members.get(&self.config.id).map(|peer| peer.rpc.to_string()).unwrap_or_default()
    }

    pub(super) fn rpc_addresses(&self) -> Vec<String> {
        self.config.members.values().map(|peer| peer.rpc.to_string()).collect()
    }

    /// Looks at the state; the index is that of the state it saw. Call [`Self::confirm`] first.
    pub(super) fn read(
        &self,
        look: impl FnOnce(&State) -> FsResult<MasterAnswer>,
    ) -> Result<(u64, MasterAnswer), Refusal> {
        self.replica.read(|state, index| match look(state) {
            Ok(answer) => Ok((index, answer)),
            Err(error) => Err(Refusal { index, error }),
        })
    }

    /// A read may be answered after this: leadership was confirmed after the read arrived.
    pub(super) async fn confirm(&self, term: &Term) -> FsResult<()> {
        term.reads.confirm().await
    }

    /// What an operation answered when it was applied, if it was.
    fn recall(&self, op: OpId) -> Option<Reply> {
        self.replica.read(|state, _| state.recall(op))
    }

    pub(super) async fn change(&self, term: &Term, op: OpId, change: Change) -> Result<(u64, MasterAnswer), Refusal> {
        if let Some(reply) = self.recall(op) {
            return answered(reply);
        }
        if let Change::Unmount { path } = &change
            && self.replica.read(|state, _| state.goes_through(path))
        {
            return answered(Box::pin(self.unmount(term, op, path.clone())).await?);
        }
        if matches!(change, Change::Mount { .. }) {
            return answered(Box::pin(self.mount(term, op, change)).await?);
        }
        // A change that is journaled after a mount must see it, or it would bypass the under-store.
        drop(term.mounting.lock().await);
        if let Change::Posix(PosixChange::Set { path, attributes, .. }) = &change
            && *attributes != Attributes::default()
            && self.directories_keep_attributes()
            && self.replica.read(|state, _| state.keeps_attributes(path))
        {
            return answered(Box::pin(self.set_attributes(term, (op, change.clone()), path, attributes)).await?);
        }
        let plain = match &change {
            Change::Posix(posix) => posix.plain(),
            _ => None,
        };
        let plain = plain.unwrap_or_else(|| change.clone());
        if matches!(&plain, Change::Create { path, .. } if is_staged(path)) {
            term.leases.expect_one();
        }
        if self.replica.read(|state, _| paths(&plain).any(|path| state.goes_through(path))) {
            let is_link =
                matches!(&change, Change::Posix(PosixChange::Make { attributes, .. }) if attributes.link.is_some());
            let reply = self.change_below_mount(term, op, change, &plain).await?;
            if is_link {
                term.wanted.notify_one();
            }
            return answered(reply);
        }
        for path in paths(&plain) {
            if self.replica.read(|state, _| matches!(state.unloaded(path, true), Ok(Some(_)))) {
                self.loaded(term, path, true).await?;
            }
        }
        let done = answered(self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await?);
        match plain {
            Change::Complete { .. } => term.wanted.notify_one(),
            Change::Derive { .. } => term.derived.notify_one(),
            _ => {}
        }
        done
    }

    /// Journals a command of a term: ready when it is committed and applied here.
    pub(super) async fn journal(&self, term: &Term, command: Command) -> FsResult<Reply> {
        stages::journaling(command.stage(), term.writes.propose(&*self.group, command)).await
    }

    async fn blocks(&self, term: &Term, path: &str) -> Result<(u64, MasterAnswer), Refusal> {
        term.past_safe_mode()?;
        self.loaded(term, path, false).await?;
        self.sync(term, path).await?;
        self.await_move(term, path).await?;
        if let Ok((_, Attributes { link: Some(target), .. })) = self.replica.read(|state, _| state.stat_posix(path)) {
            return Err(FsError::Invalid(format!("{path} is a symbolic link to {target}")).into());
        }
        if let Ok((info, blocks)) = self.replica.read(|state, _| state.blocks(path))
            && term.workers.locations(blocks.iter().map(|(id, _)| *id)).iter().any(Vec::is_empty)
        {
            self.revalidate(term, path, &info).await?;
            // If the store does not answer, the client learns that a block has no location.
            let _best_effort = time::timeout(RECOVER_WITHIN, Box::pin(self.recover_pending(term, info.id))).await;
        }
        let (index, found) = self.replica.read(|state, index| (index, state.blocks(path)));
        let (info, blocks) = found.map_err(|error| Refusal { index, error })?;
        let places = term.workers.locations(blocks.iter().map(|(id, _)| *id));
        let blocks = blocks.into_iter().zip(places);
        let blocks = blocks.map(|((id, length), locations)| BlockInfo { id, length, locations }).collect();
        Ok((index, MasterAnswer::Blocks { info, blocks }))
    }

    async fn heartbeat(
        &self,
        term: &Term,
        worker: WorkerId,
        tiers: Vec<TierUsage>,
        changes: (&[BlockId], &[BlockId]),
    ) -> Answered {
        // A leader that was deposed unawares must not make a worker drop what the new leader knows.
        let unknown = !term.workers.knows_all(changes.0);
        sometimes!(unknown, UnknownBlocksTold);
        if unknown && !Bug::FreedByDeposed.is_planted() {
            self.confirm(term).await?;
        }
        Ok((0, MasterAnswer::Command(term.workers.heartbeat(worker, tiers, changes), self.mark())))
    }

    async fn commit_block(
        &self,
        term: &Term,
        worker: WorkerId,
        block: BlockId,
        length: u64,
    ) -> Result<(u64, MasterAnswer), Refusal> {
        if !term.workers.is_live(worker) {
            return Err(FsError::Unknown(format!("worker {}", worker.0)).into());
        }
        let done = answered(self.journal(term, Command::CommitBlock { block, length }).await?)?;
        term.workers.commit(worker, block)?;
        Ok(done)
    }
}

/// The names that a change makes or removes.
pub(super) fn paths(change: &Change) -> impl Iterator<Item = &str> + Send {
    let [first, second] = match change {
        Change::Mkdir { path, .. } | Change::Create { path, .. } | Change::Delete { path, .. } => [Some(path), None],
        Change::Rename { from, to } => [Some(from), Some(to)],
        Change::Complete { .. }
        | Change::Mount { .. }
        | Change::Unmount { .. }
        | Change::Derive { .. }
        | Change::Posix(_) => [None, None],
    };
    first.into_iter().chain(second).map(String::as_str)
}

/// What a standby answers with the planted bug.
fn reads(request: &MasterRequest) -> bool {
    matches!(request, MasterRequest::WhoLeads { .. } | MasterRequest::Stat { .. } | MasterRequest::List { .. })
}

/// An error and the journal index that it reflects; 0 where the journal plays no part.
pub(super) struct Refusal {
    index: u64,
    error: FsError,
}

impl From<FsError> for Refusal {
    fn from(error: FsError) -> Self {
        Self { index: 0, error }
    }
}

fn answered(reply: Reply) -> Result<(u64, MasterAnswer), Refusal> {
    let index = reply.index;
    reply.result.map(|outcome| (index, outcome.into())).map_err(|error| Refusal { index, error })
}

/// The host's wall clock, milliseconds since the epoch.
pub(crate) fn wall_ms() -> u64 {
    u64::try_from(time::wall().as_millis()).unwrap_or(u64::MAX)
}
