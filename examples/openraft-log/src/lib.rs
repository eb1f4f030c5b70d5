//! A replicated list of lines: openraft with a store on one file, and JSON over TCP.
//!
//! What makes it fit for a simulated world is one line, `AsyncRuntime = Seam`. Outside of a world that is tokio.

mod store;

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{BasicNode, Config, RaftNetworkFactory, RaftNetworkV2, SnapshotPolicy};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use store::{Machine, Snapshot, Store};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::rt::raft::Seam;
use tokio::time::timeout;

openraft::declare_raft_types!(
    /// A line goes in, its place comes out.
    pub Types: D = String, R = u64, AsyncRuntime = Seam,
);

type Raft = openraft::Raft<Types, Machine>;
type LogId = openraft::alias::LogIdOf<Types>;
type Vote = openraft::alias::VoteOf<Types>;

#[derive(Debug, Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    Write(String),
    Read,
}

/// Why a follower has refused entries. openraft leaves the form on the wire to the application.
#[derive(Debug, Serialize, Deserialize)]
enum Refusal {
    Conflict(LogId),
    HigherVote(Vote),
}

impl From<AppendError<Types>> for Refusal {
    fn from(error: AppendError<Types>) -> Self {
        match error {
            AppendError::Conflict { log_id, .. } => Self::Conflict(log_id),
            AppendError::HigherVote(vote) => Self::HigherVote(vote),
        }
    }
}

impl From<Refusal> for AppendError<Types> {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Conflict(log_id) => Self::Conflict { log_id, hint: None },
            Refusal::HigherVote(vote) => Self::HigherVote(vote),
        }
    }
}

/// Runs member `id` of a group, which keeps its log in `/data`. `careful` is for tests: without it nothing is kept.
///
/// # Errors
/// Of its disk, its port, and openraft.
pub async fn serve(id: u64, members: Vec<String>, careful: bool) -> io::Result<()> {
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 1000,
        election_timeout_max: 2000,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    };
    let config = Arc::new(config.validate().map_err(io::Error::other)?);
    let store = Store::open(careful).await?;
    let machine = Machine::default();
    let raft = Raft::new(id, config, Network, store, machine.clone()).await.map_err(io::Error::other)?;
    let nodes: BTreeMap<u64, BasicNode> =
        (0..).zip(members).map(|(id, address)| (id, BasicNode::new(address))).collect();
    // A group that is there already refuses, and goes on.
    let _ = raft.initialize(nodes).await;
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(answer(raft.clone(), machine.clone(), stream));
    }
}

async fn answer(raft: Raft, machine: Machine, mut stream: TcpStream) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(&mut stream).read_line(&mut line).await?;
    let reply = match serde_json::from_str(&line)? {
        Request::Append(request) => {
            json(raft.append_entries(request).await.map(|appended| appended.map_err(Refusal::from)))
        }
        Request::Vote(request) => json(raft.vote(request).await),
        Request::Write(line) => json(raft.client_write(line).await.map(|written| written.data)),
        Request::Read => json(raft.ensure_linearizable(openraft::ReadPolicy::ReadIndex).await.map(|_| machine.lines())),
    };
    stream.write_all(reply?.as_bytes()).await
}

fn json<T: Serialize, E: ToString>(result: Result<T, E>) -> io::Result<String> {
    Ok(serde_json::to_string(&result.map_err(|error| error.to_string()))? + "\n")
}

async fn ask<T: DeserializeOwned>(address: &str, request: &Request, within: Duration) -> io::Result<T> {
    let asking = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all((serde_json::to_string(request)? + "\n").as_bytes()).await?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await?;
        serde_json::from_str::<Result<T, String>>(&line)?.map_err(io::Error::other)
    };
    timeout(within, asking).await?
}

/// Adds a line, and gives its place.
///
/// # Errors
/// If this member does not lead, or does not know in time. The line may be added all the same.
pub async fn write(member: &str, line: &str) -> io::Result<u64> {
    ask(member, &Request::Write(line.to_owned()), Duration::from_secs(3)).await
}

/// All lines.
///
/// # Errors
/// If this member does not lead.
pub async fn read(member: &str) -> io::Result<Vec<String>> {
    ask(member, &Request::Read, Duration::from_secs(3)).await
}

struct Network;

struct Link(String);

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, _target: u64, node: &BasicNode) -> Link {
        Link(node.addr.clone())
    }
}

impl Link {
    async fn ask<T: DeserializeOwned>(&self, request: Request, option: &RPCOption) -> Result<T, RPCError<Types>> {
        ask(&self.0, &request, option.soft_ttl()).await.map_err(|error| Unreachable::new(&error).into())
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Snapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let appended: Result<Option<LogId>, Refusal> = self.ask(Request::Append(request), &option).await?;
        Ok(appended.map_err(AppendError::from))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(Request::Vote(request), &option).await
    }

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: openraft::alias::SnapshotOf<Types, Snapshot>,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(Unreachable::from_string("there are no snapshots").into())
    }
}
