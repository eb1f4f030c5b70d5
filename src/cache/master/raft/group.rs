//! The group that Raft makes of the masters: openraft behind [`Group`].

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use openraft::errors::{ClientWriteError, Fatal, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::raft::WriteOption;
use openraft::raft::WriteResult;
use openraft::storage::RaftLogStorage;
use openraft::{LinearizerOption, RaftMetrics, ServerState};
use stormglass_planted::Bug;

use super::disk_reads::DiskReads;
use super::machine::entry_id;
use super::types::StoredMembership;
use super::upkeep::Upkeep;
use super::versions::Versions;
use super::{LogReader, LogStore, Machine, Network, NodeId, Peer, Peers, Raft, TypeConfig, joining, membership};
use crate::base::lock;
use crate::journal::{Recovered, SnapshotStore};
use crate::master::MasterError;
use crate::master::config::MasterConfig;
use crate::master::group::{Group, Standing, Waiting, leads};
use crate::master::replica::Replica;
use crate::master::state::{Command, Reply};
use crate::observe::{Observer, Role, Voters};
use crate::rt::chan::{oneshot, watch};
use crate::rt::net::TcpListener;
use crate::rt::task::{JoinHandle, Scope};
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::rt::{Either, select2};
use crate::wire::{FsError, FsResult};

/// How often facts that change with every entry are noted. Leadership is noted at once.
const NOTE_INTERVAL: Duration = Duration::from_millis(100);
/// How long a master that is told to stop waits for each of handing over and Raft's end.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one confirmation may take. Heartbeats are repeated meanwhile.
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// Snapshots kept, the newest included, as Alluxio keeps.
const SNAPSHOTS_KEPT: usize = 3;

/// One master's part in the group.
struct RaftGroup {
    config: MasterConfig,
    raft: Raft,
    /// Raft's, at hand for every request.
    metrics: watch::Receiver<RaftMetrics<TypeConfig>>,
    log: LogReader,
    /// Of the log and of the snapshots.
    disk_reads: [DiskReads; 2],
    replica: Replica,
    observer: Arc<Observer>,
    versions: Arc<Versions>,
    /// Until it takes part: connections to the others go with the scope that it takes part in.
    peers: Mutex<Option<Arc<Peers>>>,
    /// Where the others connect, until it is served.
    port: Mutex<Option<TcpListener>>,
    /// The term of the last vote in the journal.
    voted: u64,
    /// When a master without peers last saw its journal on the disk.
    journal_seen: Mutex<Instant>,
}

/// How long a master without peers answers reads without looking at its disk. Moving a volume to another node takes longer.
const JOURNAL_LEASE: Duration = Duration::from_secs(1);

impl RaftGroup {
    /// No quorum fences a single master. If its volume was detached by force, a successor may be serving from it already.
    async fn confirm_journal(&self) -> FsResult<()> {
        let now = Instant::now();
        if self.config.members.len() > 1 || now < *lock(&self.journal_seen) + JOURNAL_LEASE {
            return Ok(());
        }
        if !matches!(super::joining::is_joined(&self.config.journal_dir).await, Ok(true)) {
            return Err(FsError::Unavailable(format!("the journal in {} is gone", self.config.journal_dir)));
        }
        *lock(&self.journal_seen) = now;
        Ok(())
    }
}

/// Recovers the journal and starts Raft. `port` is where the others connect.
///
/// # Errors
/// See [`MasterError`].
pub async fn open(
    config: &MasterConfig,
    port: TcpListener,
    observer: &Arc<Observer>,
) -> Result<(Arc<dyn Group>, Replica), MasterError> {
    let dir = config.journal_dir.clone();
    let (mut log, recovered) = LogStore::open(&format!("{dir}/log"), config.journal).await?;
    if recovered != Recovered::default() {
        tracing::warn!(?recovered, "the journal was not closed in good order");
    }
    let joined = joining::is_joined(&dir).await?;
    if !joined {
        log.forget_leader(config.id).await?;
    }
    let (voted, reader) = (log.voted(), log.get_log_reader().await);
    let snapshots = SnapshotStore::open(&format!("{dir}/snapshots"), SNAPSHOTS_KEPT).await.map_err(io::Error::from)?;
    let times = config.raft_config(joined).map_err(|e| MasterError::Config(e.to_string()))?;
    let (machine, replica) = Machine::recover(snapshots, observer.clone(), config.retry_cache).await?;
    let disk_reads = [reader.disk_reads(), machine.disk_reads()];
    let raft = Raft::new(config.id, Arc::new(times), Network::new(config.id), log, machine).await.map_err(stopped)?;
    let group = RaftGroup {
        config: config.clone(),
        metrics: raft.metrics(),
        log: reader,
        disk_reads,
        replica: replica.clone(),
        observer: observer.clone(),
        versions: Arc::new(Versions::new(config.id, raft.clone(), replica.clone(), observer.clone())),
        peers: Mutex::new(Some(Peers::new(config, raft.clone(), observer.clone(), joined))),
        port: Mutex::new(Some(port)),
        voted,
        journal_seen: Mutex::new(Instant::now()),
        raft,
    };
    Ok((Arc::new(group), replica))
}

impl Group for RaftGroup {
    fn standing(&self) -> Standing {
        let metrics = self.metrics.borrow();
        let alone = self.config.members.len() == 1;
        let acked = metrics.last_quorum_acked.map(|at| openraft::Instant::elapsed(&*at));
        let fresh = alone
            || Bug::ReadsUnconfirmed.is_planted()
            || acked.is_some_and(|age| age <= self.config.raft.election_max);
        Standing {
            term: metrics.current_term,
            leads: metrics.state == ServerState::Leader,
            leader: metrics.current_leader,
            unsure: (!fresh).then_some("no answer from a majority of the masters"),
        }
    }

    /// A member is heard of if it answered within the longest election timeout.
    fn heard(&self) -> Vec<NodeId> {
        let heard = self.metrics.borrow().heartbeat.clone().unwrap_or_default();
        let lately = |id: &NodeId| {
            let age = heard.get(id).copied().flatten().map(|at| openraft::Instant::elapsed(&*at));
            *id == self.config.id || age.is_some_and(|age| age <= self.config.raft.election_max)
        };
        heard.keys().copied().filter(|id| *id != self.config.id).chain([self.config.id]).filter(lately).collect()
    }

    fn voters(&self) -> Option<BTreeMap<NodeId, Peer>> {
        let alone = self.config.members.len() == 1;
        Some(membership::voters(&membership::latest(&self.raft))).filter(|voters| !alone && !voters.is_empty())
    }

    fn common_version(&self) -> BoxFuture<'_, u16> {
        Box::pin(self.versions.common())
    }

    fn has_member_below(&self, version: u16) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.versions.ask_members().await.into_iter().flatten().any(|spoken| spoken < version) })
    }

    fn remove(&self, member: NodeId) -> BoxFuture<'_, FsResult<()>> {
        Box::pin(membership::remove(&self.raft, member))
    }

    fn propose(&self, command: Command) -> BoxFuture<'_, FsResult<Reply>> {
        Box::pin(async move {
            match self.raft.client_write(command.into()).await {
                Ok(written) => Ok(written.data),
                Err(RaftError::APIError(error)) => Err(refusal(error)),
                Err(RaftError::Fatal(fatal)) => Err(FsError::Unavailable(fatal.to_string())),
            }
        })
    }

    fn write(&self, term: u64, commands: Vec<Waiting>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (commands, waiting): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
            // Those who wait keep an office that is over. What it let in is not for the next one to write.
            let begun = if leads(self, term) {
                let proposals = commands.into_iter().map(Into::into);
                let replies = self.raft.client_write_many(proposals, WriteOption::default()).await;
                replies.map_err(|fatal| FsError::Unavailable(fatal.to_string()))
            } else {
                Err(FsError::NotLeader { hint: None })
            };
            match begun {
                Ok(replies) => answer(waiting, replies).await,
                Err(error) => waiting.into_iter().for_each(|waiting| drop(waiting.send(Err(error.clone())))),
            }
        })
    }

    /// Raft's ReadIndex: the leader takes its commit index, hears from a majority that it still leads, and waits until it has
    /// applied that index.
    fn confirm(&self) -> BoxFuture<'_, FsResult<()>> {
        Box::pin(async move {
            self.confirm_journal().await?;
            let option = LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(ROUND_TIMEOUT);
            let linearizer = self.raft.get_read_linearizer(option).await.map_err(unconfirmed)?;
            match linearizer.try_await_ready(&self.raft, Some(ROUND_TIMEOUT)).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(state)) => Err(FsError::Unavailable(format!("still applying: {state}"))),
                Err(fatal) => Err(FsError::Unavailable(fatal.to_string())),
            }
        })
    }

    fn serve(&self, scope: &Scope) {
        if let (Some(port), Some(peers)) = (lock(&self.port).take(), lock(&self.peers).clone()) {
            scope.spawn("journal-port", peers.serve(port));
        }
    }

    fn join(&self, scope: &Scope) {
        let Some(peers) = lock(&self.peers).take() else { return };
        let member = peers.clone();
        let joining = scope.spawn("join", async move { peers.join().await });
        if self.config.members.len() > 1 {
            let versions = self.versions.clone();
            scope.spawn("membership", async move { member.keep_membership(&versions).await });
        }
        scope.spawn("join-end", watch_joining(joining, self.raft.clone()));
    }

    /// Keeps leadership and facts in step with Raft until it stops.
    fn follow<'a>(&'a self, leads: &'a mut (dyn FnMut(Option<u64>) + Send)) -> BoxFuture<'a, MasterError> {
        Box::pin(async move {
            let (mut standing, mut upkeep, duties) =
                (self.raft.server_metrics(), Upkeep::new(&self.config), Scope::new());
            loop {
                let term = {
                    // Marked as seen first: what changes from here on is looked at again.
                    drop(standing.borrow_and_update());
                    let now = self.metrics.borrow();
                    // What Raft tells first is from before it has read its journal.
                    if now.vote.leader_id().term >= self.voted {
                        self.replica.tell();
                        observe(&self.observer, &now);
                    }
                    if let Err(fatal) = &now.running_state {
                        return MasterError::Raft(fatal.to_string());
                    }
                    if let Some(error) = self.log.failure() {
                        return MasterError::Journal(error.into());
                    }
                    let reading_since = self.disk_reads.iter().filter_map(DiskReads::oldest).min();
                    if let Some(duty) = upkeep.due(&now, reading_since) {
                        // It may wait for the disk.
                        let raft = self.raft.clone();
                        duties.spawn("upkeep", async move { duty.carry_out(&raft).await });
                    }
                    (now.state == ServerState::Leader).then_some(now.current_term)
                };
                leads(term);
                if let Either::Left(Err(_)) = select2(standing.changed(), sleep(NOTE_INTERVAL)).await {
                    // Raft ends after an error of the journal, and that error is the cause to report.
                    let fatal = self.metrics.borrow().running_state.clone().err().map(|fatal| fatal.to_string());
                    let cause = self.log.failure().map(|error| error.to_string()).or(fatal);
                    return MasterError::Raft(cause.unwrap_or_else(|| "its task ended".into()));
                }
            }
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _stopped = self.raft.shutdown().await;
        })
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(hand_over(&self.raft))
    }

    fn elect(&self, target: NodeId) -> BoxFuture<'_, FsResult<()>> {
        Box::pin(async move {
            tracing::info!(target, "handing over");
            self.raft.trigger().transfer_leader(target).await.map_err(|fatal| FsError::Unavailable(fatal.to_string()))
        })
    }

    fn checkpoint(&self) -> BoxFuture<'_, FsResult<()>> {
        Box::pin(async {
            let (applied, since) = (self.metrics.borrow().last_applied, Instant::now());
            // A trigger is ignored while an earlier snapshot is being written.
            while self.metrics.borrow().snapshot < applied {
                if since.elapsed() > self.config.raft.snapshot_timeout {
                    return Err(FsError::Unavailable("the snapshot is not written yet".into()));
                }
                self.raft.trigger().snapshot().await.map_err(|fatal| FsError::Unavailable(fatal.to_string()))?;
                sleep(NOTE_INTERVAL).await;
            }
            Ok(())
        })
    }
}

/// A member that cannot join has to start again.
async fn watch_joining(joining: JoinHandle<io::Result<()>>, raft: Raft) {
    if let Ok(Err(error)) = joining.await {
        tracing::error!(%error, "cannot join the other masters");
        let _stopped = raft.shutdown().await;
    }
}

fn stopped(error: impl ToString) -> MasterError {
    MasterError::Raft(error.to_string())
}

async fn hand_over(raft: &Raft) {
    let target = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        let votes = |id| metrics.membership_config.voter_ids().any(|voter| voter == id);
        let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id && votes(**id));
        others.filter_map(|(id, matched)| matched.map(|matched| (matched, *id))).max().map(|(_, id)| id)
    };
    if let Some(target) = target {
        tracing::info!(target, "handing over");
        let mut metrics = raft.metrics();
        let handed = async {
            let _sent = raft.trigger().transfer_leader(target).await;
            let _gone = metrics.wait_for(|m| m.current_leader == Some(target)).await;
        };
        let _late = timeout(STOP_TIMEOUT, handed).await;
    }
    let _late = timeout(STOP_TIMEOUT, raft.shutdown()).await;
}

fn observe(observer: &Observer, metrics: &RaftMetrics<TypeConfig>) {
    let note = |known: &mut Voters, now: &StoredMembership| {
        let since = now.log_id().as_ref().map(entry_id);
        if known.since != since {
            *known = Voters { since, sets: now.get_joint_config().clone() };
        }
    };
    observer.update_quorum(|quorum| {
        note(&mut quorum.committed, &metrics.committed_membership_config);
        note(&mut quorum.latest, &metrics.membership_config);
    });
    observer.update(|facts| {
        // The vote is the durable one, and only what is durable is promised; a leader's term is, by its election.
        let voted = metrics.vote.leader_id();
        facts.term = match metrics.state {
            ServerState::Leader => metrics.current_term,
            // It has heard who leads the others, and may forget him as it starts again.
            _ if !facts.may_vote => 0,
            _ => voted.term,
        };
        // A committed vote names the leader that was heard of, for whom this member need not have voted.
        let own = !metrics.vote.is_committed() && voted.term == facts.term && voted.term > 0;
        facts.voted_for = own.then_some(voted.voted_for);
        facts.role = match metrics.state {
            _ if metrics.running_state.is_err() => Role::Down,
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Down,
        };
        facts.leader = metrics.current_leader;
        facts.last_log = metrics.last_log_index;
        // What a later term committed is told with that term, not before: a slow disk may keep the vote for long, and a member that
        // has not joined tells none, though it may have taken a snapshot over.
        if metrics.current_term == facts.term && facts.term > 0 {
            facts.committed = metrics.local_committed.as_ref().map(entry_id);
        }
        facts.snapshot = metrics.snapshot.as_ref().map(entry_id);
        facts.purged = metrics.purged.as_ref().map(entry_id);
    });
}

/// Answers each in its turn. When Raft stops, the replies end before all are answered.
async fn answer(
    waiting: Vec<oneshot::Sender<FsResult<Reply>>>,
    replies: impl Stream<Item = Result<WriteResult<TypeConfig>, Fatal<TypeConfig>>>,
) {
    let mut replies = pin!(replies.fuse());
    for waiting in waiting {
        let reply = match replies.next().await {
            Some(Ok(Ok(written))) => Ok(written.response),
            Some(Ok(Err(error))) => Err(refusal(error)),
            Some(Err(fatal)) => Err(FsError::Unavailable(fatal.to_string())),
            None => Err(FsError::Unavailable("raft stopped".into())),
        };
        let _gone = waiting.send(reply);
    }
}

fn refusal(error: ClientWriteError<TypeConfig>) -> FsError {
    match error {
        ClientWriteError::ForwardToLeader(to) | ClientWriteError::LogEntryDiscarded(to) => not_leader(to),
        other => FsError::Unavailable(other.to_string()),
    }
}

fn unconfirmed(error: RaftError<TypeConfig, LinearizableReadError<TypeConfig>>) -> FsError {
    match error {
        RaftError::APIError(LinearizableReadError::ForwardToLeader(to)) => not_leader(to),
        other => FsError::Unavailable(other.to_string()),
    }
}

/// Somebody else leads, whom openraft names if it knows.
fn not_leader(to: ForwardToLeader<TypeConfig>) -> FsError {
    FsError::NotLeader { hint: to.leader_node.map(|node| node.rpc.to_string()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_answered_when_raft_stops_between_them() {
        // Polled once more after its end, it panics.
        let none = futures_util::stream::unfold((), |()| async { None });
        let (waiting, answers): (Vec<_>, Vec<_>) = (0..3).map(|_| oneshot::channel()).unzip();
        futures_util::FutureExt::now_or_never(answer(waiting, none)).unwrap();
        for mut answer in answers {
            assert!(matches!(answer.try_recv(), Ok(Err(FsError::Unavailable(_)))));
        }
    }
}
