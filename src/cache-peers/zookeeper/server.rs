//! One server of the ensemble.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::tree::{Tree, Watcher};
use super::wire;
use crate::base::lock;
use crate::rt::chan::mpsc::{UnboundedSender, unbounded_channel};
use crate::rt::net::{self, OwnedReadHalf, TcpListener, TcpStream};
use crate::rt::task::Scope;
use crate::rt::time::{Instant, sleep, timeout};
use crate::rt::{Either, select2};

/// Where clients connect.
pub const CLIENT_PORT: u16 = 2181;
/// Where the servers connect to each other.
pub const PEER_PORT: u16 = 2888;

/// `tickTime`, of the sample configuration.
const TICK: Duration = Duration::from_secs(2);
/// A server that was silent for so long is not there. Differs: `syncLimit` is 5 ticks.
const SILENT: Duration = Duration::from_secs(4);
/// A longer message is damage.
const FRAME_MAX: usize = 1 << 20;

/// What all servers share. It outlives their hosts, for a majority of them keeps it on disk.
pub struct Ensemble {
    state: Mutex<State>,
    /// The servers' names.
    members: Vec<String>,
}

#[derive(Default)]
struct State {
    tree: Tree,
    /// The server that counts the sessions' time.
    leader: Option<usize>,
    /// How often a leader with a majority has counted that time.
    rounds: u64,
    connections: u64,
    /// To the clients that may be told of a change.
    clients: BTreeMap<Watcher, UnboundedSender<Bytes>>,
    expired: u64,
}

/// What a server knows of the others.
struct Member {
    ensemble: Arc<Ensemble>,
    own: usize,
    heard: Mutex<Vec<Option<Instant>>>,
}

impl Ensemble {
    /// Servers on hosts of these names.
    pub fn new(members: Vec<String>) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), members })
    }

    /// Loses all nodes and sessions, as an ensemble that is set up again on empty disks. Its clients are disconnected.
    pub fn wipe(&self) {
        let mut state = lock(&self.state);
        state.tree = Tree::default();
        state.clients.clear();
    }

    /// Sessions that expired so far.
    pub fn expired(&self) -> u64 {
        lock(&self.state).expired
    }

    /// The program of the server `own`, on its host's address, until its process dies.
    ///
    /// # Errors
    /// Those of binding and accepting.
    pub async fn run(self: Arc<Self>, own: usize, ip: IpAddr) -> io::Result<()> {
        let heard = Mutex::new(vec![None; self.members.len()]);
        let member = Arc::new(Member { ensemble: self, own, heard });
        let peers = TcpListener::bind(SocketAddr::new(ip, PEER_PORT)).await?;
        let clients = TcpListener::bind(SocketAddr::new(ip, CLIENT_PORT)).await?;
        let scope = Scope::new();
        scope.spawn("zookeeper-echo", echo(peers));
        for other in (0..member.ensemble.members.len()).filter(|other| *other != own) {
            scope.spawn("zookeeper-peer", member.clone().ask(other));
        }
        scope.spawn("zookeeper-tick", member.clone().tick());
        let connections = Scope::new();
        loop {
            let (stream, _) = clients.accept().await?;
            connections.spawn("zookeeper-client", member.clone().client(stream));
        }
    }

    /// Tells clients what their watches saw.
    fn tell(state: &mut State) {
        for (watcher, event, path) in state.tree.take_fired() {
            if let Some(client) = state.clients.get(&watcher) {
                let _gone = client.send(wire::event(event, &path));
            }
        }
    }
}

/// Answers the other servers.
async fn echo(port: TcpListener) -> io::Result<()> {
    let connections = Scope::new();
    loop {
        let (mut stream, _) = port.accept().await?;
        connections.spawn("zookeeper-echo", async move {
            while let Ok(byte) = stream.read_u8().await
                && stream.write_u8(byte).await.is_ok()
            {}
        });
    }
}

impl Member {
    /// Asks another server again and again whether it is there.
    async fn ask(self: Arc<Self>, other: usize) {
        let server = format!("{}:{PEER_PORT}", self.ensemble.members[other]);
        loop {
            if let Ok(Ok(mut stream)) = timeout(SILENT, net::connect(&server)).await {
                while let Ok(Ok(_)) = timeout(SILENT, ask(&mut stream)).await {
                    lock(&self.heard)[other] = Some(Instant::now());
                    sleep(TICK / 2).await;
                }
            }
            sleep(TICK / 2).await;
        }
    }

    fn hears(&self, other: usize) -> bool {
        other == self.own || lock(&self.heard)[other].is_some_and(|at| at.elapsed() < SILENT)
    }

    fn serves(&self) -> bool {
        let all = self.ensemble.members.len();
        (0..all).filter(|other| self.hears(*other)).count() * 2 > all
    }

    /// Counts the sessions' time, while this server leads.
    async fn tick(self: Arc<Self>) {
        let mut last = Instant::now();
        let mut latest_round = (0, last);
        loop {
            sleep(TICK / 2).await;
            let now = Instant::now();
            let serves = self.serves();
            let mut state = lock(&self.ensemble.state);

            // A server with bad links cannot depose a leader that the majority follows.
            if latest_round.0 != state.rounds {
                latest_round = (state.rounds, now);
            }
            let has_stopped = |leader: usize| !self.hears(leader) && now - latest_round.1 >= TICK;

            match state.leader {
                Some(leader) if leader == self.own && !serves => state.leader = None,
                Some(leader) if leader == self.own => {
                    state.rounds += 1;
                    let expired = state.tree.age(now - last);
                    state.expired += expired as u64;
                    Ensemble::tell(&mut state);
                }
                leader if serves && leader.is_none_or(has_stopped) => {
                    state.leader = Some(self.own);
                    state.tree.count_anew();
                }
                _ => {}
            }
            last = now;
        }
    }

    async fn client(self: Arc<Self>, stream: TcpStream) {
        let (mut input, mut output) = stream.into_split();
        let mut bytes = BytesMut::new();
        let Some(hello) = frame(&mut input, &mut bytes).await.and_then(wire::hello) else { return };
        // A client that has seen more than this server is sent away, to try another.
        if !self.serves() || hello.seen > lock(&self.ensemble.state).tree.zxid {
            return;
        }
        let timeout = hello.timeout.clamp(2 * TICK, 20 * TICK);
        let (tell, mut told) = unbounded_channel();
        let (session, watcher) = {
            let mut state = lock(&self.ensemble.state);
            let known = if hello.session == 0 { Some(state.tree.begin(timeout)) } else { Some(hello.session) };
            let session = known.filter(|id| state.tree.hear(*id).is_some());
            state.connections += 1;
            let watcher = state.connections;
            state.clients.insert(watcher, tell);
            (session, watcher)
        };
        let _gone = Gone { ensemble: &self.ensemble, watcher };
        let welcome = session.map_or_else(|| wire::welcome(0, Duration::ZERO), |id| wire::welcome(id, timeout));
        if output.write_all(&welcome).await.is_err() {
            return;
        }
        let Some(session) = session else { return };
        loop {
            let (answer, ends) = match select2(frame(&mut input, &mut bytes), told.recv()).await {
                Either::Left(Some(frame)) if self.serves() => {
                    let mut state = lock(&self.ensemble.state);
                    let answer = wire::answer(&mut state.tree, session, watcher, frame);
                    Ensemble::tell(&mut state);
                    drop(state);
                    let Some((answer, ends)) = answer else { return };
                    // Whoever changes what he watches hears of that first.
                    let mut all = BytesMut::new();
                    while let Ok(event) = told.try_recv() {
                        all.extend_from_slice(&event);
                    }
                    all.extend_from_slice(&answer);
                    (all.freeze(), ends)
                }
                Either::Right(Some(event)) => (event, false),
                _ => return,
            };
            if output.write_all(&answer).await.is_err() || ends {
                return;
            }
        }
    }
}

/// Takes a client's watches with its connection.
struct Gone<'a> {
    ensemble: &'a Ensemble,
    watcher: Watcher,
}

impl Drop for Gone<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.ensemble.state);
        state.clients.remove(&self.watcher);
        state.tree.forget(self.watcher);
    }
}

async fn ask(stream: &mut TcpStream) -> io::Result<u8> {
    stream.write_u8(1).await?;
    stream.read_u8().await
}

/// The next message; what has come of it is kept in `bytes`.
async fn frame(input: &mut OwnedReadHalf, bytes: &mut BytesMut) -> Option<Bytes> {
    loop {
        if let Some(head) = bytes.first_chunk() {
            let length = usize::try_from(i32::from_be_bytes(*head)).ok().filter(|length| *length <= FRAME_MAX)?;
            if bytes.len() >= 4 + length {
                return Some(bytes.split_to(4 + length).freeze().split_off(4));
            }
        }
        if input.read_buf(bytes).await.ok()? == 0 {
            return None;
        }
    }
}
