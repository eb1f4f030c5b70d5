//! Requests and replies over one TCP connection: length-delimited postcard frames, many requests at once.
//!
//! The rule: every request has a deadline, and it travels with the request. A connection on which a deadline passed may
//! be dead without knowing it (TCP gives up on a cut link only after minutes), so it is closed and everything that
//! waited on it fails. Whatever a peer sends, the worst outcome is a closed connection and a line in the log.
//!
//! It retries nothing: whether a request may be repeated is known to its caller only.
//!
//! | file | what |
//! |---|---|
//! | `frame` | bytes of a frame, greeting, request, reply; no I/O |
//! | `link` | the write side that both ends share |
//! | `client` | [`Channel`] |
//! | `server` | [`serve`] |
//! | `keys`, `secure`, `transport` | authentication and TLS: [`secure()`] |

mod client;
mod frame;
mod inbox;
mod keys;
mod link;
mod secure;
mod server;
mod spare;
mod transport;
#[cfg(test)]
mod tests;

pub use client::Channel;
pub use frame::FrameError;
pub use keys::{Credentials, Role};
pub(crate) use secure::crypto;
pub use secure::{PREAMBLE_BYTES, secure, sender};
pub use server::{Context, Handler, Limits, serve, serve_with};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::FsError;
use super::master::{Admin, Change, MasterReply, MasterRequest, Query};
use super::worker::{WorkerReply, WorkerRequest};
use crate::old_release;

/// Longest frame that either side accepts, in bytes, without its length field.
pub(crate) const FRAME_MAX: usize = 8 << 20;

/// A language that a client and a server share. Both greet with name and version before the first request.
pub trait Protocol: Send + Sync + 'static {
    /// Names the protocol in the greeting.
    const NAME: &'static str;
    /// The oldest version that this build speaks. A connection for requests greets with it.
    const VERSION: u16;
    /// The newest one. Later versions only add messages, which are sent after the peer has named such a version.
    const NEWEST: u16 = Self::VERSION;
    /// Whether a client's key cannot even connect.
    const SERVERS_ONLY: bool = false;
    /// Whether a connection on loopback goes without TLS. It authenticates all the same.
    const PLAIN_ON_LOOPBACK: bool = false;
    /// What a client asks.
    type Request: Serialize + DeserializeOwned + Send + 'static;
    /// What a server answers.
    type Response: Serialize + DeserializeOwned + Send + 'static;

    /// The answer to a request that a client's key does not permit.
    fn refuse_client(request: &Self::Request) -> Option<Self::Response> {
        let _ = request;
        None
    }

    /// The newest version that the calling process speaks.
    #[doc(hidden)]
    fn spoken() -> u16 {
        Self::NEWEST
    }

    /// The version that added a request.
    #[doc(hidden)]
    fn version_of(_request: &Self::Request) -> u16 {
        Self::VERSION
    }

    /// What a trace calls a request. Periodic requests have no name, and neither have those that a client's operation shows.
    #[doc(hidden)]
    fn traced_as(_request: &Self::Request) -> Option<&'static str> {
        None
    }
}

/// Clients, workers and operators to a master's rpc port.
#[derive(Debug, Clone, Copy)]
pub struct MasterProtocol;

impl Protocol for MasterProtocol {
    const NAME: &'static str = "master";
    const VERSION: u16 = 1;
    const NEWEST: u16 = 5;
    type Request = MasterRequest;
    type Response = MasterReply;

    fn spoken() -> u16 {
        old_release::version()
    }

    fn version_of(request: &MasterRequest) -> u16 {
        request.version()
    }

    fn traced_as(request: &MasterRequest) -> Option<&'static str> {
        match request {
            MasterRequest::WorkerId { .. } => Some("master worker-id"),
            MasterRequest::Register { .. } => Some("master register"),
            MasterRequest::CommitBlock { .. } => Some("master commit-block"),
            MasterRequest::Free { .. } => Some("master free"),
            MasterRequest::Admin(_) => Some("master admin"),
            MasterRequest::Backup | MasterRequest::Query(Query::Backup { .. }) => Some("master backup"),
            _ => None,
        }
    }

    fn refuse_client(request: &MasterRequest) -> Option<MasterReply> {
        use MasterRequest as R;
        let permitted = match request {
            R::Change { change, .. } => !matches!(change, Change::Mount { .. } | Change::Unmount { .. }),
            R::Mounts { secrets } => !secrets,
            R::Admin(admin) => matches!(admin, Admin::Persist { .. } | Admin::Reload { .. }),
            R::Query(query) => !matches!(query, Query::Backup { .. }),
            R::WhoLeads { .. }
            | R::Stat { .. }
            | R::List { .. }
            | R::Blocks { .. }
            | R::Describe { .. }
            | R::Free { .. }
            | R::Workers
            | R::QuorumInfo
            | R::Report => true,
            R::WorkerId { .. }
            | R::Register { .. }
            | R::Heartbeat { .. }
            | R::CommitBlock { .. }
            | R::Persisted { .. }
            | R::Backup => false,
        };
        let refusal = || FsError::Invalid("permission denied: this needs the servers' key".into());
        (!permitted).then(|| MasterReply { index: 0, term: 0, result: Err(refusal()) })
    }
}

/// Clients to a worker's rpc port.
#[derive(Debug, Clone, Copy)]
pub struct WorkerProtocol;

impl Protocol for WorkerProtocol {
    const NAME: &'static str = "worker";
    const PLAIN_ON_LOOPBACK: bool = true;
    const VERSION: u16 = 1;
    const NEWEST: u16 = 2;
    type Request = WorkerRequest;
    type Response = WorkerReply;

    /// Version 2 came with version 3 of the masters' protocol.
    fn spoken() -> u16 {
        if old_release::version() >= 3 { Self::NEWEST } else { Self::VERSION }
    }

    fn version_of(request: &WorkerRequest) -> u16 {
        if matches!(request, WorkerRequest::Keep { .. }) { 2 } else { 1 }
    }

    fn traced_as(request: &WorkerRequest) -> Option<&'static str> {
        Some(match request {
            WorkerRequest::Read { .. } => "worker read",
            WorkerRequest::Write { .. } => "worker write",
            WorkerRequest::Commit { .. } => "worker commit",
            WorkerRequest::Discard { .. } => "worker discard",
            WorkerRequest::Keep { .. } => "worker keep",
        })
    }
}

/// Why a call has no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// No connection: unknown host, refused, unreachable. The request was never sent.
    #[error("cannot connect to {address}: {reason}")]
    Connect {
        /// The address as configured.
        address: String,
        /// The socket's error.
        reason: String,
    },
    /// No reply in time. The request may have been carried out, or may be yet.
    #[error("no reply in time")]
    Timeout,
    /// The connection ended first. The request may have been carried out, or may be yet.
    #[error("connection closed: {0}")]
    Closed(String),
    /// The two sides do not speak the same protocol or version.
    #[error("the peer speaks another protocol: {0}")]
    Protocol(String),
    /// The peer sent what cannot be read; the connection is closed.
    #[error("malformed frame: {0}")]
    Malformed(FrameError),
    /// The request or its reply is longer than [`FRAME_MAX`].
    #[error("frame is longer than {FRAME_MAX} bytes")]
    TooLarge,
}

impl RpcError {
    /// Whether the same call may succeed later or elsewhere.
    pub fn retryable(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Timeout | Self::Closed(_))
    }
}
