//! Requests to one member, which no other member answers.
//!
//! A name can lead to another master than the one it stands for, while DNS is stale or after an address was reused. That master's
//! vote or acknowledgement would count twice. So a request names its receiver, behind the bytes that protocol version 1 has.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::wire::{RaftProtocol, RaftReply, RaftRequest};
use super::{NodeId, Peer};
use crate::rt::time::{Duration, Instant};
use crate::wire::rpc::{Channel, Protocol, RpcError};

/// [`RaftProtocol`] with receivers.
pub(super) struct Addressing;

impl Protocol for Addressing {
    const NAME: &'static str = RaftProtocol::NAME;
    const VERSION: u16 = RaftProtocol::VERSION;
    const NEWEST: u16 = RaftProtocol::NEWEST;
    const SERVERS_ONLY: bool = RaftProtocol::SERVERS_ONLY;
    type Request = Addressed;
    type Response = RaftReply;

    fn spoken() -> u16 {
        crate::old_release::version()
    }

    fn version_of(request: &Addressed) -> u16 {
        if request.to.is_some() { 2 } else { 1 }
    }

    fn traced_as(request: &Addressed) -> Option<&'static str> {
        match request.request {
            RaftRequest::Vote(_) => Some("peer vote"),
            RaftRequest::SnapshotBegin { .. } => Some("peer snapshot-begin"),
            RaftRequest::SnapshotChunk { .. } => Some("peer snapshot-chunk"),
            RaftRequest::SnapshotEnd { .. } => Some("peer snapshot-end"),
            RaftRequest::Transfer { .. } => Some("peer transfer"),
            RaftRequest::Join(..) => Some("peer join"),
            RaftRequest::Append(_) | RaftRequest::PreVote(_) | RaftRequest::Status => None,
        }
    }
}

pub(super) struct Addressed {
    pub request: RaftRequest,
    /// None from and to a master that speaks only version 1.
    pub to: Option<NodeId>,
}

impl Serialize for Addressed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.to {
            Some(to) => (&self.request, to).serialize(serializer),
            None => self.request.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Addressed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Parts;
        impl<'de> Visitor<'de> for Parts {
            type Value = Addressed;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a request and its receiver")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Addressed, A::Error> {
                let request = parts.next_element()?.ok_or_else(|| serde::de::Error::invalid_length(0, &self))?;
                Ok(Addressed { request, to: parts.next_element().unwrap_or(None) })
            }
        }
        deserializer.deserialize_tuple(2, Parts)
    }
}

/// A channel to one member. Clones share it.
#[derive(Clone)]
pub(super) struct Line {
    to: NodeId,
    channel: Channel<Addressing>,
    /// Whether the member spoke only version 1 when it was last asked.
    old: Arc<AtomicBool>,
}

impl Line {
    pub fn new(to: NodeId, peer: &Peer) -> Self {
        Self { to, channel: Channel::new(peer.journal.to_string()), old: Arc::default() }
    }

    pub const fn address(&self, request: RaftRequest) -> Addressed {
        Addressed { request, to: Some(self.to) }
    }

    pub async fn call(&self, request: RaftRequest, within: Duration) -> Result<RaftReply, RpcError> {
        self.send(&mut self.address(request), within).await
    }

    /// Negotiates the protocol version with the process at the member's address. Does not check its identity.
    pub async fn greet(&self, within: Duration) -> Option<u16> {
        self.channel.ask_version(Instant::now() + within).await.ok()
    }

    /// The newest version that both sides speak. None if the member does not answer, or another master has its address.
    pub async fn version(&self, within: Duration) -> Option<u16> {
        // A greeting names no receiver, but a request does.
        let greeting = self.greet(within);
        let request = self.call(RaftRequest::Status, within);

        match futures_util::future::join(greeting, request).await {
            (version, Ok(RaftReply::Status(_))) => version,
            _ => None,
        }
    }

    pub async fn send(&self, request: &mut Addressed, within: Duration) -> Result<RaftReply, RpcError> {
        let deadline = Instant::now() + within;
        let mut old = self.old.load(Ordering::Relaxed) && self.channel.version(deadline).await? < 2;
        loop {
            self.old.store(old, Ordering::Relaxed);
            request.to = (!old).then_some(self.to);
            match self.channel.call(&*request, deadline - Instant::now()).await {
                // A master of version 1 closes the connection at a request that it cannot read.
                Err(RpcError::Closed(_)) if !old && self.channel.ask_version(deadline).await == Ok(1) => old = true,
                Ok(RaftReply::NotNow(why)) if why == ANOTHER_MEMBER => {
                    self.channel.disconnect();
                    return Ok(RaftReply::NotNow(why));
                }
                answered => return answered,
            }
        }
    }
}

/// The answer to a request for another member. The next request looks the name up again.
pub(super) const ANOTHER_MEMBER: &str = "another master has this address";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_without_a_receiver_has_the_bytes_of_version_1() {
        let request = || RaftRequest::SnapshotChunk { offset: 7, data: vec![1, 2, 3] };
        let old = postcard::to_vec(&request()).unwrap();
        for to in [None, Some(0), Some(300)] {
            let bytes = postcard::to_vec(&Addressed { request: request(), to }).unwrap();
            assert_eq!((bytes.starts_with(&old), bytes == old), (true, to.is_none()));
            let (read, rest) = postcard::take_from_bytes::<Addressed>(&bytes).unwrap();
            assert_eq!((read.to, rest), (to, &[][..]));
        }
    }
}
