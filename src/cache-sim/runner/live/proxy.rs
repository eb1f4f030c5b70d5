//! The links of a live run: a TCP proxy before each port. A connection names its sender in its first bytes.
//!
//! A cut holds bytes back and delivers them when it ends, as TCP's retransmission would.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use futures_util::future::try_join;
use stormglass_cache::wire::rpc::{PREAMBLE_BYTES, sender};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::base::lock;
use crate::rt::chan::mpsc;
use crate::rt::chance;
use crate::rt::net::{OwnedReadHalf, OwnedWriteHalf, TcpListener, TcpStream};
use crate::rt::task::Scope;
use crate::rt::time::{Duration, Instant, sleep, sleep_until};
use crate::world::engine::Latency;

/// The name of every client in the harness.
pub const CLIENTS: &str = "clients";
/// Between two looks whether a cut has ended.
const POLL: Duration = Duration::from_millis(10);
/// One direction holds so many reads of so many bytes.
const WINDOW: (usize, usize) = (64, 64 << 10);

/// One fault on some links.
pub struct Rule {
    /// From whom to whom. The link of the clients is there once for each.
    pub ways: Vec<(String, String)>,
    /// None for a cut.
    pub latency: Option<Latency>,
    /// How often it held something back.
    pub hits: u64,
}

/// The rules in force, by the number of their fault.
#[derive(Default)]
pub struct Network(pub Mutex<BTreeMap<usize, Rule>>);

impl Network {
    fn is_cut(&self, way: &(String, String)) -> bool {
        lock(&self.0).values().any(|rule| rule.latency.is_none() && rule.ways.contains(way))
    }

    /// Counts a hit for each rule on a way, and returns the delay.
    fn apply(&self, way: &(String, String)) -> Duration {
        let mut rules = lock(&self.0);
        let delays = rules.values_mut().filter(|rule| rule.ways.contains(way)).map(|rule| {
            rule.hits += 1;
            rule.latency.map_or(Duration::ZERO, |latency| latency.draw(&mut chance::stream("latency")))
        });
        delays.max().unwrap_or_default()
    }

    async fn until_open(&self, way: &(String, String)) {
        while self.is_cut(way) {
            sleep(POLL).await;
        }
    }

    /// Passes connections on to the member `name`, which listens at `behind`.
    pub async fn serve(self: Arc<Self>, listener: TcpListener, name: String, behind: SocketAddr) {
        let connections = Scope::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn("proxy", self.clone().connect(stream, name.clone(), behind));
        }
    }

    async fn connect(self: Arc<Self>, mut near: TcpStream, name: String, behind: SocketAddr) -> io::Result<()> {
        let mut preamble = [0; PREAMBLE_BYTES];
        near.read_exact(&mut preamble).await?;
        let from = sender(&preamble).unwrap_or_default().to_owned();
        let (there, back) = ((from.clone(), name.clone()), (name, from));
        // A handshake needs both directions.
        for way in [&there, &back] {
            sleep(self.apply(way)).await;
            self.until_open(way).await;
        }
        let mut far = TcpStream::connect(behind).await?;
        far.write_all(&preamble).await?;
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        try_join(self.pump(near_in, far_out, &there), self.pump(far_in, near_out, &back)).await.map(drop)
    }

    async fn pump(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf, way: &(String, String)) -> io::Result<()> {
        let (queue, mut queued) = mpsc::channel(WINDOW.0);
        let read = async move {
            let mut buffer = vec![0; WINDOW.1];
            // A reset reaches the other side as the end of the stream, and no sooner than the bytes before it.
            while let Ok(length @ 1..) = from.read(&mut buffer).await
                && queue.send((Instant::now() + self.apply(way), buffer[..length].to_vec())).await.is_ok()
            {}
            Ok(())
        };
        let write = async {
            while let Some((due, bytes)) = queued.recv().await {
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                self.until_open(way).await;
                to.write_all(&bytes).await?;
            }
            self.until_open(way).await;
            to.shutdown().await
        };
        try_join(read, write).await.map(drop)
    }
}
