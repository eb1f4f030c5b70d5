//! A set of numbers on three replicas, over gRPC. Two replicas must store a number, and two must answer a lookup. Nothing here knows of the
//! simulator.
//!
//! With `REGISTRY_BUG` set, a replica resolves the names of its peers only once. Pods get new addresses when they move.
#![allow(clippy::disallowed_methods, clippy::disallowed_macros, reason = "an ordinary program")]

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::OnceCell;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status};

include!(concat!(env!("OUT_DIR"), "/registry.Registry.rs"));

pub use registry_client::RegistryClient;

/// Any error.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

const TIMEOUT: Duration = Duration::from_secs(2);

/// A number to add or to find.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Query {
    /// The number.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// Whether it comes from another replica.
    #[prost(bool, tag = "2")]
    pub local: bool,
}

/// Whether the number is in the set.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Answer {
    /// True if it is.
    #[prost(bool, tag = "1")]
    pub found: bool,
}

/// A client of the replica at `host:port`, which connects when it is used.
///
/// # Errors
/// If the address is malformed.
pub fn client(address: &str) -> Result<RegistryClient<Channel>, Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?.connect_timeout(TIMEOUT).timeout(3 * TIMEOUT);
    // Without keepalive, a connection to a node that lost power is never given up.
    let endpoint =
        endpoint.http2_keep_alive_interval(5 * TIMEOUT).keep_alive_timeout(TIMEOUT).keep_alive_while_idle(true);
    Ok(RegistryClient::new(endpoint.connect_lazy()))
}

struct Replica {
    /// Each by its name, with its client once there is one.
    peers: Vec<(String, OnceCell<RegistryClient<Channel>>)>,
    has_bug: bool,
}

impl Replica {
    async fn client_of(&self, name: &str) -> Result<RegistryClient<Channel>, Error> {
        if !self.has_bug {
            return client(name);
        }
        client(&tokio::net::lookup_host(name).await?.next().ok_or("no address")?.to_string())
    }

    /// The answer of the first peer that gives one.
    async fn ask_a_peer(&self, number: u64, adds: bool) -> Result<Answer, Status> {
        let mut peers = Vec::new();
        for (name, known) in &self.peers {
            peers.extend(known.get_or_try_init(|| self.client_of(name)).await.map(|peer| (name, peer.clone())));
        }
        for (name, mut peer) in peers {
            let query = Query { number, local: true };
            let asked = async { if adds { peer.add(query).await } else { peer.find(query).await } };
            match tokio::time::timeout(TIMEOUT, asked).await {
                Ok(Ok(answer)) => return Ok(answer.into_inner()),
                _ => eprintln!("WARN {name} does not answer"),
            }
        }
        Err(Status::unavailable("no peer answers"))
    }
}

#[tonic::async_trait]
impl registry_server::Registry for Replica {
    async fn add(&self, request: Request<Query>) -> Result<Response<Answer>, Status> {
        let Query { number, local } = request.into_inner();
        tokio::fs::File::create(number.to_string()).await?.sync_all().await?;
        tokio::fs::File::open(".").await?.sync_all().await?;
        Ok(Response::new(if local { Answer { found: true } } else { self.ask_a_peer(number, true).await? }))
    }

    async fn find(&self, request: Request<Query>) -> Result<Response<Answer>, Status> {
        let Query { number, local } = request.into_inner();
        let found = tokio::fs::try_exists(number.to_string()).await?;
        Ok(Response::new(if found || local { Answer { found } } else { self.ask_a_peer(number, false).await? }))
    }
}

/// Serves on port 7000, with its numbers in the working directory, until SIGTERM. The arguments are all replicas.
///
/// # Errors
/// If `HOSTNAME` is not set, or the port cannot be opened.
#[tokio::main]
pub async fn main() -> Result<(), Error> {
    let own = format!("{}.", std::env::var("HOSTNAME")?);
    let peers = std::env::args().skip(1).filter(|name| !name.starts_with(&own)).map(|name| (name, OnceCell::new()));
    let replica = Replica { peers: peers.collect(), has_bug: std::env::var_os("REGISTRY_BUG").is_some() };
    let mut terminated = signal(SignalKind::terminate())?;
    let server = Server::builder().add_service(registry_server::RegistryServer::new(replica));
    Ok(server.serve_with_shutdown("0.0.0.0:7000".parse()?, async { _ = terminated.recv().await }).await?)
}
