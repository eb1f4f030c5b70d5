//! Sockets that share a port, and the other details of sockets that only the simulated kernel asks for.

use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::time::Duration;

use super::address::{covers, is_wildcard, overlap};
use super::conn::{Holder, Phase};
use super::handshake::Listener;
use super::hosts::Host;
use super::slab::{Slab, SlabKey};
use super::{Net, Owner, Target, UdpKey};
use crate::base::HostId;
use crate::rt::backend::SocketKey;

/// The options with which a socket was bound.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Reuse {
    /// `SO_REUSEADDR`.
    pub address: bool,
    /// `SO_REUSEPORT`.
    pub port: bool,
}

impl Reuse {
    /// Whether a socket may have the address of another one.
    pub(super) const fn shares_with(self, other: Self, other_listens: bool) -> bool {
        self.port && other.port || self.address && other.address && !other_listens
    }
}

impl Host {
    /// The listener that takes a SYN to `addr`. Those that share the port take turns by the connection's serial number.
    pub(super) fn listener(&self, listeners: &Slab<Listener>, addr: SocketAddrV4, serial: u64) -> Option<SlabKey> {
        let takes = |(bound, key): &&(SocketAddrV4, SlabKey)| {
            bound.port() == addr.port()
                && covers(*bound.ip(), *addr.ip())
                && listeners.get(*key).is_some_and(Listener::listens)
        };

        let mut found: Vec<_> = self.listening.iter().filter(takes).collect();
        if found.iter().any(|(bound, _)| !is_wildcard(*bound.ip())) {
            found.retain(|(bound, _)| !is_wildcard(*bound.ip()));
        }
        spread(&found, serial).map(|(_, key)| *key)
    }
}

/// One of several sockets, by a hash of a number, as Linux hashes the addresses.
pub(super) fn spread<T: Copy>(sockets: &[T], number: u64) -> Option<T> {
    let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    Some(sockets[(hash as usize).checked_rem(sockets.len())?])
}

impl Net {
    /// Whether a TCP socket other than `own` keeps a socket from this address.
    pub(super) fn is_taken(&self, host: HostId, addr: SocketAddrV4, reuse: Reuse, own: Option<SlabKey>) -> bool {
        let bound = self.hosts.get(host).into_iter().flat_map(|host| &host.listening);
        let rivals = bound.filter(|(other, key)| overlap(*other, addr) && Some(*key) != own);

        rivals
            .filter_map(|(_, key)| self.listeners.get(*key))
            .any(|other| !reuse.shares_with(other.reuse, other.listens()))
    }
}

/// The network as the kernel sees it.
pub struct SocketDetails<'a>(pub &'a mut Net);

impl SocketDetails<'_> {
    /// Notes that the programs of a host have their sockets on another host, so that their ends close those sockets.
    pub fn lend_network(&mut self, lender: HostId, to: HostId) {
        self.0.lenders.insert(to, lender);
    }

    /// Binds a TCP socket.
    pub fn bind(&mut self, owner: Owner, addr: SocketAddr, reuse: Reuse) -> io::Result<SocketKey> {
        self.0.bind_reusing(owner, addr, reuse)
    }

    /// Binds a UDP socket.
    pub fn udp_bind(&mut self, owner: Owner, addr: SocketAddr, reuse: Reuse) -> io::Result<UdpKey> {
        self.0.udp_bind_reusing(owner, addr, reuse)
    }

    /// Of several sockets that `SO_REUSEADDR` has bound to one port, only the first can listen.
    pub fn may_listen(&self, socket: SocketKey) -> bool {
        let Target::Listener(key) = Target::of(socket) else { return false };
        self.0.listeners.get(key).is_some_and(|own| !self.0.is_taken(own.owner.host, own.addr, own.reuse, Some(key)))
    }

    /// Whether the connection is up, and a read would wait. It registers no waker.
    pub fn is_drained(&mut self, stream: SocketKey) -> bool {
        let Some((conn, side)) = self.0.held(stream) else { return false };
        let input = &conn.flow[1 - side];
        conn.end[side].phase == Phase::Up && input.readable() == 0 && !input.fin_delivered()
    }

    /// Whether a program has each end open, and each has got all that the other has written. Only a judge may know that.
    pub fn is_intact(&mut self, stream: SocketKey) -> bool {
        let Some((conn, _)) = self.0.held(stream) else { return false };
        let are_ends_up = conn.end.iter().all(|end| end.phase == Phase::Up && matches!(end.holder, Holder::Program(_)));
        are_ends_up && conn.flow.iter().all(|flow| !flow.fin && flow.delivered == flow.written)
    }

    /// The bytes that were written and not acknowledged.
    pub fn unacknowledged(&mut self, stream: SocketKey) -> u64 {
        self.0.held(stream).map_or(0, |(conn, side)| conn.flow[side].written.saturating_sub(conn.flow[side].acked))
    }

    /// The last round trip, and the retransmissions since the last acknowledgement.
    pub fn timing(&mut self, stream: SocketKey) -> (Duration, u32) {
        self.0
            .held(stream)
            .map(|(conn, side)| (conn.flow[side].round_trip, conn.flow[side].attempts))
            .unwrap_or_default()
    }
}
