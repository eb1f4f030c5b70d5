//! openraft's way to the other masters: the rpc layer, with its deadlines.
//!
//! Each target has three connections, so that heartbeats never queue behind entries, nor entries behind a snapshot. A
//! snapshot goes in chunks; one that was broken off goes on where it stopped. Nothing is retried here: openraft does.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::pin::pin;
use std::sync::Mutex;

use bytes::Bytes;
use futures_util::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use stormglass_planted::thresholds::Threshold;

use super::appends::commits_along;
use super::line::Line;
use super::types::{LogId, Snapshot, TypeConfig, Vote};
use super::wire::{AppendReply, RaftReply, RaftRequest, last_entry};
use super::{NodeId, Peer};
use crate::base::lock;
use crate::rt::time::{Duration, sleep, timeout};
use crate::rt::{Either, select2};
use crate::wire::rpc::{FRAME_MAX, RpcError};

/// A snapshot's chunk is never longer, in bytes.
const CHUNK_MAX: usize = FRAME_MAX / 2;
/// Chunks that may be answered without progress before a transfer is given up.
const STALLS_MAX: u32 = 8;

/// The shortest deadline for a follower to sync entries. openraft would give it one heartbeat interval, and send the same
/// entries to a slower disk for ever.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The shortest deadline for a voter to sync its vote. openraft would give it less than the shortest election timeout, and a slower
/// disk would then lose every election, also those that last long enough.
const VOTE_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between the probes of a connection that waits for the answer to a part of a snapshot.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Makes connections to the other masters, and keeps them.
pub struct Network {
    id: NodeId,
    channels: Mutex<BTreeMap<(NodeId, String, Purpose), Line>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Entries,
    Heartbeats,
    Snapshots,
}

/// One use of one target.
pub struct Connection {
    id: NodeId,
    target: NodeId,
    line: Line,
}

impl Network {
    /// For the member `id`. Nothing is connected yet.
    pub fn new(id: NodeId) -> Self {
        Self { id, channels: Mutex::default() }
    }

    fn connection(&self, target: NodeId, peer: &Peer, purpose: Purpose) -> Connection {
        let mut channels = lock(&self.channels);
        let line =
            channels.entry((target, peer.journal.to_string(), purpose)).or_insert_with(|| Line::new(target, peer));
        Connection { id: self.id, target, line: line.clone() }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: NodeId, node: &Peer) -> Connection {
        self.connection(target, node, Purpose::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Peer) -> Connection {
        self.connection(target, node, Purpose::Heartbeats)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Peer) -> Connection {
        self.connection(target, node, Purpose::Snapshots)
    }
}

type Failure = RPCError<TypeConfig>;

impl Connection {
    async fn ask(&self, request: RaftRequest, kind: RPCTypes, within: Duration) -> Result<RaftReply, Failure> {
        self.answered(self.line.call(request, within).await, kind, within)
    }

    fn answered(
        &self,
        answered: Result<RaftReply, RpcError>,
        kind: RPCTypes,
        within: Duration,
    ) -> Result<RaftReply, Failure> {
        match answered {
            Ok(RaftReply::NotNow(why)) => Err(Unreachable::from_string(why).into()),
            Ok(reply) => Ok(reply),
            Err(RpcError::Timeout) => {
                let (id, target) = (self.id, self.target);
                Err(Timeout { action: kind, id, target, timeout: within }.into())
            }
            // openraft repeats a network error at once, but waits a little after this one.
            // Told by the name of its type, whichever package that stands in.
            Err(error) => Err(Unreachable::from_string(error.to_string()).into()),
        }
    }

    /// Sends one part of a snapshot. Its deadline is long, since the follower may have much to write.
    async fn send_part(&self, request: RaftRequest, within: Duration) -> Result<RaftReply, Failure> {
        let answer = pin!(self.ask(request, RPCTypes::InstallSnapshot, within));
        let probes = pin!(self.keep_probing(within));

        match select2(answer, probes).await {
            Either::Left(answer) => answer,
            Either::Right(never) => match never {},
        }
    }

    /// A host that has lost power resets its old connection only when more bytes arrive on it. The reset ends all calls on that connection.
    async fn keep_probing(&self, within: Duration) -> Infallible {
        loop {
            sleep(PROBE_INTERVAL).await;

            // A probe may queue behind a chunk on a slow link, so its own deadline must not close the connection early.
            let _only_sent = timeout(PROBE_INTERVAL, self.line.call(RaftRequest::Status, within)).await;
        }
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot, option: &RPCOption) -> Result<Reply, Failure> {
        let Snapshot { meta, snapshot: data } = snapshot;
        let (length, crc) = (data.len() as u64, crc32c::crc32c(&data));
        let within = option.soft_ttl();
        let ask = |request| self.send_part(request, within);
        let mut reply = ask(RaftRequest::SnapshotBegin { vote, meta, length, crc }).await?;
        let mut furthest = 0;
        let mut stalls = 0;
        loop {
            let at = match reply {
                RaftReply::SnapshotAt(at) if at <= length => at,
                RaftReply::Installed(response) => return Ok(response),
                other => return Err(strange(&other)),
            };
            stalls = if at > furthest { 0 } else { stalls + 1 };
            if stalls > STALLS_MAX {
                return Err(NetworkError::from_string("the snapshot makes no progress").into());
            }
            furthest = furthest.max(at);
            reply = if at < length {
                ask(RaftRequest::SnapshotChunk { offset: at, data: chunk(&data, at, option).to_vec() }).await?
            } else {
                ask(RaftRequest::SnapshotEnd { vote }).await?
            };
        }
    }
}

type Reply = SnapshotResponse<TypeConfig>;
type Appended = Result<AppendResult<TypeConfig>, Failure>;

fn chunk<'a>(data: &'a Bytes, at: u64, option: &RPCOption) -> &'a [u8] {
    let size = option.snapshot_chunk_size().unwrap_or(CHUNK_MAX).clamp(1, CHUNK_MAX);
    let size = Threshold::SnapshotChunk.limit(size, data.len());
    let rest = &data[at as usize..];
    &rest[..rest.len().min(size)]
}

/// Drops the second half of the entries; `last` is then the last one that stays. False if there is nothing to halve.
fn halve(request: &mut RaftRequest, last: &mut Option<LogId>) -> bool {
    let RaftRequest::Append(append) = request else { return false };
    if append.entries.len() < 2 {
        return false;
    }
    append.entries.truncate(append.entries.len() / 2);
    *last = last_entry(append);
    true
}

fn strange(reply: &RaftReply) -> Failure {
    NetworkError::from_string(format!("an answer to something else: {reply:?}")).into()
}

impl RaftNetworkV2<TypeConfig> for Connection {
    type SnapshotData = Bytes;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<TypeConfig>, option: RPCOption) -> Appended {
        let previous = rpc.prev_log_id;
        let mut last = last_entry(&rpc);
        let mut request = self.line.address(RaftRequest::Append(rpc));
        let reply = loop {
            match self.line.send(&mut request, option.soft_ttl()).await {
                // Too long for a frame: the first half, and openraft sends the rest.
                Err(RpcError::TooLarge) if halve(&mut request.request, &mut last) => {}
                answered => break self.answered(answered, RPCTypes::AppendEntries, option.soft_ttl())?,
            }
        };
        match (reply, previous) {
            (RaftReply::Append(AppendReply::Accepted), _) => Ok(Ok(last)),
            (RaftReply::Append(AppendReply::AcceptedUpTo(accepted)), _) => Ok(Ok(accepted)),
            (RaftReply::Append(AppendReply::Conflict), Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (RaftReply::Append(AppendReply::HigherVote(vote)), _) => Ok(Err(AppendError::HigherVote(vote))),
            (other, _) => Err(strange(&other)),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, Failure>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        // openraft allows one request a heartbeat's time.
        let heartbeat = option.hard_ttl();
        stream_append_sequential(self, commits_along(input, heartbeat), RPCOption::new(heartbeat.max(APPEND_TIMEOUT)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failure> {
        match self.ask(RaftRequest::Vote(rpc.into()), RPCTypes::Vote, option.soft_ttl().max(VOTE_TIMEOUT)).await? {
            RaftReply::Vote(response) => Ok(response),
            other => Err(strange(&other)),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failure> {
        match self.ask(RaftRequest::PreVote(rpc.into()), RPCTypes::Vote, option.soft_ttl().max(VOTE_TIMEOUT)).await? {
            RaftReply::Vote(response) => Ok(response),
            other => Err(strange(&other)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        match select2(pin!(cancel), pin!(self.send_snapshot(vote, snapshot, &option))).await {
            Either::Left(closed) => Err(closed.into()),
            Either::Right(sent) => sent.map_err(StreamingError::from),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Failure> {
        let (from, to, last) = (*request.from_leader(), *request.to_node_id(), request.last_log_id().copied());
        let transfer = RaftRequest::Transfer { from, to, last };
        match self.ask(transfer, RPCTypes::TransferLeader, option.soft_ttl()).await? {
            RaftReply::Transferred(response) => Ok(response),
            other => Err(strange(&other)),
        }
    }
}
