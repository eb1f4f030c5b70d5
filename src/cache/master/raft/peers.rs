//! Answers the other masters on the journal port.
//!
//! Behind it stands openraft; before it stands a gate that keeps a master with a wiped journal from voting, and from
//! following outdated leaders, until it has caught up (see `joining`).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest};

use super::joining::{self, Plan};
use super::line::{ANOTHER_MEMBER, Addressed, Addressing, Line};
use super::membership;
use super::types::{LogId, Membership, Raft, Snapshot, SnapshotMeta, TypeConfig, Vote};
use super::versions::Versions;
use super::wire::{AppendReply, MemberStatus, RaftReply, RaftRequest, last_entry};
use super::{NodeId, Peer};
use crate::base::lock;
use crate::imitation;
use crate::master::config::MasterConfig;
use crate::observe::Observer;
use crate::rt::chan::Notify;
use crate::rt::chance;
use crate::rt::net::TcpListener;
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::wire::rpc::serve;

/// How often an empty master asks the others.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
/// A master that catches up and hears no leader for two elections, or for so long, asks whether there is anything to catch up with.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(10);
/// How long it waits for one answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// This member's side of the journal port.
pub struct Peers {
    id: NodeId,
    members: BTreeMap<NodeId, Peer>,
    /// To the other members.
    others: BTreeMap<NodeId, Line>,
    journal_dir: String,
    raft: Raft,
    observer: Arc<Observer>,
    gate: Mutex<Gate>,
    incoming: Mutex<Option<Incoming>>,
    /// The longest that a member waits, by chance, before it makes the group.
    patience: Duration,
    /// How long it waits before that, once.
    first_wait: Duration,
    /// How long it waits for a leader.
    leader_wait: Duration,
    /// After so long without a leader, a member asks whether it is still in the quorum.
    silence: Duration,
    /// When a leader last sent something.
    led: Mutex<Instant>,
    /// Masters that announced themselves to this leader and are not its voters.
    applicants: Mutex<BTreeMap<NodeId, Peer>>,
    applied: Notify,
}

/// What the other masters answered.
type Answers = BTreeMap<NodeId, (MemberStatus, Membership)>;

/// What this member may do.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Gate {
    /// Everything.
    Open,
    /// Nothing, until the others were asked.
    Asking,
    /// Follow a leader no older than `vote`, and vote only for `partner`; everything once the log reaches `log`.
    CatchingUp { vote: Vote, log: Option<LogId>, partner: Option<NodeId> },
}

/// A snapshot on its way in.
struct Incoming {
    meta: SnapshotMeta,
    length: u64,
    crc: u32,
    data: Vec<u8>,
}

impl Peers {
    /// For the configured member. `joined` is what the journal directory says.
    pub fn new(config: &MasterConfig, raft: Raft, observer: Arc<Observer>, joined: bool) -> Arc<Self> {
        let gate = if joined { Gate::Open } else { Gate::Asking };
        raft.runtime_config().elect(joined);
        observer.update(|facts| facts.may_vote = joined);
        let (id, members) = (config.id, config.members.clone());
        let others = members.iter().filter(|(other, _)| **other != id);
        let others = others.map(|(other, peer)| (*other, Line::new(*other, peer))).collect();
        let journal_dir = config.journal_dir.clone();
        // As far apart as election timeouts are.
        let apart = config.raft.election_max.saturating_sub(config.raft.election_min);
        let patience = if members.len() > 1 { apart } else { Duration::ZERO };
        let first_wait =
            if members.len() > 1 && imitation::is_on() { config.raft.election_min } else { Duration::ZERO };
        let leader_wait = LEADER_WAIT_MAX.min(config.raft.election_max * 2);
        Arc::new(Self {
            id,
            members,
            others,
            journal_dir,
            raft,
            observer,
            gate: Mutex::new(gate),
            incoming: Mutex::new(None),
            patience,
            first_wait,
            leader_wait,
            silence: config.raft.election_max,
            led: Mutex::new(Instant::now()),
            applicants: Mutex::default(),
            applied: Notify::default(),
        })
    }

    /// Answers for ever.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        let handler = move |Addressed { request, to }, _| {
            let peers = Arc::clone(&self);
            async move {
                if to.is_none_or(|to| to == peers.id) { peers.answer(request).await } else { not_now(ANOTHER_MEMBER) }
            }
        };
        serve::<Addressing>(listener, handler).await;
    }

    /// Brings an empty master into the group; ready when it is a full member.
    ///
    /// # Errors
    /// When the mark of a member cannot be written, and when it has heard of the leader of a group that is gone: it forgets him as it starts.
    pub async fn join(&self) -> std::io::Result<()> {
        let mut warned = false;
        // Nobody is let in yet: this is what lies on disk.
        let found = self.position().await;
        while *lock(&self.gate) != Gate::Open {
            let (heard, own) = self.position().await;
            let answers = self.ask_others().await;
            let plan = match *lock(&self.gate) {
                // A leader has reached this master meanwhile.
                Gate::CatchingUp { vote, log, .. } => Plan::CatchUp { vote, log },
                Gate::Asking | Gate::Open => joining::plan_among(self.members.len(), own, &answers),
            };
            match plan {
                Plan::Form if own.is_none() && heard.leader_id.term > 0 => {
                    let why = format!("the masters begin anew, and this one has heard of {heard}; it must restart");
                    return Err(std::io::Error::other(why));
                }
                Plan::Form => {
                    self.open().await?;
                    self.form().await;
                    return Ok(());
                }
                Plan::CatchUp { vote, log } => {
                    tracing::info!(%vote, "empty journal: catching up before voting");
                    *lock(&self.gate) = Gate::CatchingUp { vote, log, partner: joining::partner(self.id, &answers) };
                    if self.catch_up(found).await? {
                        return Ok(());
                    }
                    tracing::warn!("those who had data lost it meanwhile");
                    *lock(&self.gate) = Gate::Asking;
                }
                Plan::Wait if !warned && any_has_entries(&answers) => {
                    warned = true;
                    tracing::error!(
                        "empty journal in a group that has data, and too few members answer that kept theirs"
                    );
                }
                Plan::Wait => {}
            }
            sleep(ASK_INTERVAL).await;
        }
        self.form_if_first().await;
        Ok(())
    }

    /// A member that joined, but stopped before the group was formed, takes that up again.
    async fn form_if_first(&self) {
        while self.position().await.1.is_none() {
            let others = self.ask_others().await;
            if others.len() == self.others.len() && !any_has_entries(&others) {
                self.form().await;
                return;
            }
            if any_has_entries(&others) {
                return;
            }
            sleep(ASK_INTERVAL).await;
        }
    }

    /// Whoever's time ends first makes the group, once all others are ready to vote, and asks for their votes: so the first
    /// leader is as open as that of every later election, which Ratis holds from the start. Two at once do no harm: both
    /// make the same group, and only one wins the term.
    async fn form(&self) {
        let mut times = chance::stream("forming");
        let mut wait = self.first_wait;
        loop {
            sleep(std::mem::take(&mut wait) + times.duration(Duration::ZERO, self.patience)).await;
            let others = self.ask_others().await;
            if any_has_entries(&others) {
                return;
            }
            if others.values().filter(|(other, _)| other.joined).count() == self.others.len() {
                break;
            }
        }
        match self.raft.initialize(self.members.clone()).await {
            Ok(()) => tracing::info!("formed the group"),
            Err(error) => tracing::info!(%error, "the group exists already"),
        }
    }

    /// Ready when it has what was to be had: true; or when that is nowhere any more: false. What Raft has accepted it may still lose with the
    /// power, so only what is synced counts: since the start, or `found` then.
    async fn catch_up(&self, found: (Vote, Option<LogId>)) -> std::io::Result<bool> {
        let mut progress = self.raft.watch_log_progress();
        loop {
            let target = lock(&self.gate).clone();
            let Gate::CatchingUp { vote, log, .. } = target else { return Ok(true) };
            let own = self.position().await.1;
            let synced = progress.get().map_or(found, |synced| (synced.vote, synced.last_log_id.max(found.1)));
            if own.min(synced.1) >= log && (synced.0 >= vote || found.0 >= vote) {
                tracing::info!("caught up: voting again");
                return self.open().await.map(|()| true);
            }
            match timeout(self.leader_wait, progress.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Ok(true),
                Err(_) if own.is_none() => {
                    if joining::plan_among(self.members.len(), own, &self.ask_others().await) == Plan::Form {
                        return Ok(false);
                    }
                }
                Err(_) => {}
            }
        }
    }

    async fn open(&self) -> std::io::Result<()> {
        joining::mark_joined(&self.journal_dir).await?;
        *lock(&self.gate) = Gate::Open;
        self.observer.update(|facts| facts.may_vote = true);
        self.raft.runtime_config().elect(true);
        Ok(())
    }

    /// Keeps this master in the quorum, and as the leader lets others in. Never ends.
    pub(super) async fn keep_membership(&self, versions: &Versions) {
        loop {
            let _quiet = timeout(self.silence / 2, self.applied.notified()).await;
            let applicants = std::mem::take(&mut *lock(&self.applicants));
            if self.raft.is_leader() {
                membership::lead(&self.raft, versions, applicants).await;
                continue;
            }
            let (quiet, members) = (lock(&self.led).elapsed(), membership::latest(&self.raft));
            // Nobody tells a master that it was removed.
            let silent = quiet > self.silence;
            let unformed = self.may_vote() && members.voter_ids().next().is_none();
            let voted = self.raft.metrics().borrow().current_term > 0;
            if unformed && (silent || voted && quiet > self.silence / 2) {
                self.finish_forming().await;
            } else if silent || members.non_write_voter_ids().any(|learner| learner == self.id) {
                self.ask_others().await;
            }
        }
    }

    /// The master that formed the group went silent before it sent the first entry. Without that entry nobody else can stand for election.
    async fn finish_forming(&self) {
        let answers = self.ask_others().await;
        let (vote, None) = self.position().await else { return };
        let joined = || answers.values().map(|(other, _)| other).filter(|other| other.joined);
        let majority = |others: usize| (others + 1) * 2 > self.members.len();
        if vote.leader_id.term == 0 {
            if majority(joined().count()) && joined().any(|other| other.vote.leader_id.term > 0) {
                let _formed_meanwhile = self.raft.initialize(self.members.clone()).await;
            }
        } else if majority(joined().filter(|other| other.vote.leader_id == vote.leader_id).count()) {
            // openraft refuses `initialize` after a vote. That master has won the term, and its first entry is known.
            let _stopped = self.raft.append_entries(joining::first_entry(vote, &self.members)).await;
        }
    }

    /// Announces this master to the configured ones, and to any further voters that those know.
    async fn ask_others(&self) -> Answers {
        let mut answers = self.ask(&self.others).await;
        let voters = answers.values().flat_map(|(_, quorum)| membership::voters(quorum));
        let further = voters.filter(|(id, _)| !self.members.contains_key(id));
        let further = further.map(|(id, peer)| (id, Line::new(id, &peer))).collect();
        answers.extend(self.ask(&further).await);
        answers
    }

    async fn ask(&self, others: &BTreeMap<NodeId, Line>) -> Answers {
        let own = self.members.get(&self.id).cloned().unwrap_or_default();
        let asked = others.iter().map(|(id, other)| async {
            match other.call(RaftRequest::Join(self.id, own.clone()), ASK_TIMEOUT).await {
                Ok(RaftReply::Join(status, quorum)) => Some((*id, (status, quorum))),
                _ => None,
            }
        });
        futures_util::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// This member's vote and last entry; those of a new one if Raft has stopped.
    async fn position(&self) -> (Vote, Option<LogId>) {
        let (own, _) = self.status().await;
        (own.vote, own.last)
    }

    /// The vote that Raft has last published.
    fn vote(&self) -> Vote {
        self.raft.metrics().borrow().vote
    }

    async fn answer(&self, request: RaftRequest) -> RaftReply {
        match request {
            RaftRequest::Append(append) => self.append(append).await,
            RaftRequest::Vote(candidacy) if self.may_vote_for(candidacy.vote.leader_id.voted_for) => {
                reply(self.raft.vote(candidacy.request(self.vote())).await, RaftReply::Vote)
            }
            RaftRequest::PreVote(candidacy) if self.may_vote_for(candidacy.vote.leader_id.voted_for) => {
                reply(self.raft.pre_vote(candidacy.request(self.vote())).await, RaftReply::Vote)
            }
            RaftRequest::Vote(_) | RaftRequest::PreVote(_) => not_now("has not joined yet"),
            RaftRequest::SnapshotBegin { vote, meta, length, crc } => self.snapshot_begin(vote, meta, length, crc),
            RaftRequest::SnapshotChunk { offset, data } => self.snapshot_chunk(offset, &data),
            RaftRequest::SnapshotEnd { vote } => self.snapshot_end(vote).await,
            RaftRequest::Transfer { from, to, last } => {
                let request = TransferLeaderRequest::new(from, to, last);
                reply(self.raft.handle_transfer_leader(request).await, RaftReply::Transferred)
            }
            RaftRequest::Status => RaftReply::Status(self.status().await.0),
            RaftRequest::Join(id, peer) => {
                let (status, quorum) = self.status().await;
                let voters = membership::voters(&quorum);
                // The others could not reach a leader whose own address has changed.
                let reachable = voters.get(&self.id) == self.members.get(&self.id);
                if self.raft.is_leader() && reachable && voters.get(&id) != Some(&peer) {
                    lock(&self.applicants).insert(id, peer);
                    self.applied.notify_one();
                }
                RaftReply::Join(status, quorum)
            }
        }
    }

    async fn status(&self) -> (MemberStatus, Membership) {
        let joined = self.may_vote();
        let known = self.raft.with_raft_state(|state| {
            (*state.vote_ref(), state.log_ids.last().copied(), state.membership_state.effective().membership().clone())
        });
        let (vote, last, quorum) = known.await.unwrap_or((Vote::new(0, self.id), None, Membership::default()));
        (MemberStatus { joined, vote, last }, quorum)
    }

    fn may_vote_for(&self, candidate: NodeId) -> bool {
        self.may_vote() || matches!(*lock(&self.gate), Gate::CatchingUp { partner, .. } if partner == Some(candidate))
    }

    fn may_vote(&self) -> bool {
        *lock(&self.gate) == Gate::Open
    }

    /// Whether a leader with this vote may be followed; if not, the answer to it.
    fn admit(&self, vote: &Vote) -> Result<(), Refused> {
        match &*lock(&self.gate) {
            Gate::Open => Ok(()),
            Gate::Asking => Err(Refused::NotYet),
            Gate::CatchingUp { vote: newest, .. } if vote >= newest => Ok(()),
            Gate::CatchingUp { vote: newest, .. } => Err(Refused::Outdated(*newest)),
        }
    }

    /// Alluxio's empty master follows the first leader that reaches it, and asks nobody. That saves the journal in a rolling
    /// restart, where the name of the next master has stopped resolving by the time that this one starts.
    fn follow_unasked(&self, append: &AppendEntriesRequest<TypeConfig>) {
        let mut gate = lock(&self.gate);
        if *gate == Gate::Asking && append.leader_commit.is_some() {
            *gate = Gate::CatchingUp { vote: append.vote, log: append.leader_commit, partner: None };
        }
    }

    async fn append(&self, append: AppendEntriesRequest<TypeConfig>) -> RaftReply {
        if imitation::is_on() {
            self.follow_unasked(&append);
        }

        match self.admit(&append.vote) {
            Ok(()) => {
                *lock(&self.led) = Instant::now();
                let last = last_entry(&append);
                let appended = self.raft.append_entries(append).await;
                reply(appended, |result| RaftReply::Append(AppendReply::new(result, last)))
            }
            Err(Refused::NotYet) => not_now("has not joined yet"),
            Err(Refused::Outdated(newer)) => RaftReply::Append(AppendReply::HigherVote(newer)),
        }
    }

    fn snapshot_begin(&self, vote: Vote, meta: SnapshotMeta, length: u64, crc: u32) -> RaftReply {
        match self.admit(&vote) {
            Ok(()) => {}
            Err(Refused::NotYet) => return not_now("has not joined yet"),
            Err(Refused::Outdated(newer)) => return RaftReply::Installed(SnapshotResponse::new(newer)),
        }
        let mut incoming = lock(&self.incoming);
        match &*incoming {
            Some(known) if known.meta == meta && known.length == length && known.crc == crc => {}
            _ => *incoming = Some(Incoming { meta, length, crc, data: Vec::new() }),
        }
        RaftReply::SnapshotAt(incoming.as_ref().map_or(0, |incoming| incoming.data.len() as u64))
    }

    fn snapshot_chunk(&self, offset: u64, data: &[u8]) -> RaftReply {
        let mut incoming = lock(&self.incoming);
        let Some(snapshot) = &mut *incoming else { return not_now("no snapshot was announced") };
        let have = snapshot.data.len() as u64;
        if offset == have && have.saturating_add(data.len() as u64) <= snapshot.length {
            snapshot.data.extend_from_slice(data);
        }
        RaftReply::SnapshotAt(snapshot.data.len() as u64)
    }

    async fn snapshot_end(&self, vote: Vote) -> RaftReply {
        if self.admit(&vote).is_err() {
            return not_now("has not joined yet");
        }
        let Some(snapshot) = lock(&self.incoming).take_if(|s| s.data.len() as u64 == s.length) else {
            let have = lock(&self.incoming).as_ref().map(|s| s.data.len() as u64);
            return have.map_or_else(|| not_now("no snapshot was announced"), RaftReply::SnapshotAt);
        };
        if crc32c::crc32c(&snapshot.data) != snapshot.crc {
            tracing::warn!("a snapshot arrived damaged");
            return not_now("the snapshot arrived damaged");
        }
        let snapshot = Snapshot { meta: snapshot.meta, snapshot: Bytes::from(snapshot.data) };
        reply(self.raft.install_full_snapshot(vote, snapshot).await, RaftReply::Installed)
    }
}

/// Why a leader is not followed.
enum Refused {
    NotYet,
    Outdated(Vote),
}

fn any_has_entries(answers: &Answers) -> bool {
    answers.values().any(|(other, _)| other.last.is_some())
}

fn not_now(why: &str) -> RaftReply {
    RaftReply::NotNow(why.into())
}

fn reply<T, E: std::fmt::Display>(answered: Result<T, E>, wrap: impl FnOnce(T) -> RaftReply) -> RaftReply {
    answered.map_or_else(|error| RaftReply::NotNow(error.to_string()), wrap)
}
