//! UDP. Each datagram draws its own latency and loss, so datagrams overtake each other.
//!
//! Follows Linux: a full receive buffer drops, and a connected socket hears of a closed port. Differs: no broadcast, multicast or fragments.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::task::Waker;

use super::address::{covers, is_wildcard, overlap, route, shown, v4};
use super::hosts::EPHEMERAL;
use super::link::Cause;
use super::sharing::{Reuse, spread};
use super::slab::{Slab, SlabKey};
use super::{Ctx, Kind, Net, NetEvent, NetTrace, NetWhat, Owner};
use crate::base::HostId;
use crate::rt::errno;

/// The largest payload over IPv4.
const LARGEST: usize = 65_507;
/// What a queued datagram costs besides its payload: about Linux's `truesize`.
const OVERHEAD: usize = 768;
/// `net.core.rmem_default`.
const RECEIVE_BUFFER: usize = 212_992;

/// Names a UDP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UdpKey(SlabKey);

/// What a program can see of a UDP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct UdpState {
    /// Its own address.
    pub local: SocketAddr,
    /// What it is connected to.
    pub peer: Option<SocketAddr>,
    /// The length of the next datagram.
    pub next: Option<usize>,
    /// An error waits to be told.
    pub failed: bool,
}

#[derive(Debug)]
struct Socket {
    owner: Owner,
    serial: u64,
    addr: SocketAddrV4,
    reuse: Reuse,
    peer: Option<SocketAddrV4>,
    queue: VecDeque<(SocketAddrV4, Vec<u8>)>,
    queued: usize,
    buffer: usize,
    refused: bool,
    waker: Option<Waker>,
}

#[derive(Debug)]
struct Packet {
    sender: SlabKey,
    serial: u64,
    hosts: (HostId, HostId),
    from: SocketAddrV4,
    to: SocketAddrV4,
    /// None for the ICMP error on its way back.
    payload: Option<Vec<u8>>,
}

impl Packet {
    fn line(&self, what: NetWhat) -> NetTrace {
        let payload = self.payload.as_deref().unwrap_or_default();
        let (bytes, digest) = (payload.len() as u64, crc32c::crc32c(payload).into());
        NetTrace { what, conn: self.serial, from: self.hosts.0, to: self.hosts.1, bytes, digest }
    }
}

/// All UDP sockets, and the datagrams on their way.
#[derive(Debug, Default)]
pub struct Udp {
    sockets: Slab<Socket>,
    packets: Slab<Packet>,
    /// How many ephemeral ports were given out.
    ports: usize,
}

impl Udp {
    pub fn close_all(&mut self, gone: impl Fn(Owner) -> bool) {
        for key in self.sockets.keys_where(|socket| gone(socket.owner)) {
            self.sockets.remove(key);
        }
    }

    fn get(&mut self, socket: UdpKey) -> io::Result<&mut Socket> {
        self.sockets.get_mut(socket.0).ok_or_else(|| errno::error(errno::EBADF))
    }

    /// As in Linux: a connected socket comes first, then one with its own address, and then the newest. `SO_REUSEPORT` spreads senders.
    fn receiver(&self, mut keys: Vec<SlabKey>, sender: u64) -> Option<SlabKey> {
        let rank = |key: &SlabKey| self.sockets.get(*key).map(|own| (own.peer.is_some(), !is_wildcard(*own.addr.ip())));
        let best = keys.iter().map(rank).max()?;
        keys.retain(|key| rank(key) == best);

        let newest = *keys.iter().max_by_key(|key| self.sockets.get(**key).map(|own| own.serial))?;
        if self.sockets.get(newest)?.reuse.port { spread(&keys, sender) } else { Some(newest) }
    }

    fn is_free(&self, host: HostId, addr: SocketAddrV4, reuse: Reuse) -> bool {
        let conflicts = |other: &Socket| {
            other.owner.host == host && overlap(other.addr, addr) && !reuse.shares_with(other.reuse, false)
        };
        self.sockets.keys_where(conflicts).is_empty()
    }
}

#[doc(hidden)]
impl Net {
    /// Port 0 picks a free one. Errors: `AddrInUse`, `AddrNotAvailable`.
    pub fn udp_bind(&mut self, owner: Owner, addr: SocketAddr) -> io::Result<UdpKey> {
        self.udp_bind_reusing(owner, addr, Reuse::default())
    }

    pub(super) fn udp_bind_reusing(&mut self, owner: Owner, addr: SocketAddr, reuse: Reuse) -> io::Result<UdpKey> {
        let mut addr = v4(addr)?;
        self.hosts.get(owner.host).ok_or_else(|| errno::error(errno::ENETDOWN))?.has(*addr.ip())?;
        if addr.port() == 0 {
            self.udp.ports += 1;
            let mut ports = EPHEMERAL.cycle().skip(self.udp.ports % EPHEMERAL.len()).take(EPHEMERAL.len());
            let free =
                ports.find(|port| self.udp.is_free(owner.host, SocketAddrV4::new(*addr.ip(), *port), Reuse::default()));
            addr.set_port(free.ok_or_else(|| errno::error(errno::EADDRINUSE))?);
        } else if !self.udp.is_free(owner.host, addr, reuse) {
            return Err(errno::error(errno::EADDRINUSE));
        }
        self.serial += 1;
        let (serial, queue, buffer) = (self.serial, VecDeque::new(), RECEIVE_BUFFER);
        let socket =
            Socket { owner, serial, addr, reuse, peer: None, queue, queued: 0, buffer, refused: false, waker: None };
        Ok(UdpKey(self.udp.sockets.insert(socket)))
    }

    /// Sets the only peer.
    pub fn udp_connect(&mut self, socket: UdpKey, to: SocketAddr) -> io::Result<()> {
        let socket = self.udp.get(socket)?;
        let host = self.hosts.get(socket.owner.host).ok_or_else(|| errno::error(errno::ENETDOWN))?;
        let (source, to) = route(host.ip, v4(to)?);
        if is_wildcard(*socket.addr.ip()) {
            socket.addr.set_ip(source);
        }
        socket.peer = Some(to);
        Ok(())
    }

    /// `SO_RCVBUF`, in bytes.
    pub fn udp_set_buffer(&mut self, socket: UdpKey, bytes: usize) {
        self.udp.get(socket).into_iter().for_each(|socket| socket.buffer = bytes);
    }

    /// The socket's state. `waker` is woken when something arrives.
    pub fn udp_state(&mut self, socket: UdpKey, waker: &Waker) -> io::Result<UdpState> {
        let socket = self.udp.get(socket)?;
        socket.waker = Some(waker.clone());
        let next = socket.queue.front().map(|(_, payload)| payload.len());
        Ok(UdpState { local: shown(socket.addr), peer: socket.peer.map(shown), next, failed: socket.refused })
    }

    /// `SO_ERROR`.
    pub fn udp_take_error(&mut self, socket: UdpKey) -> io::Result<()> {
        if std::mem::take(&mut self.udp.get(socket)?.refused) { Err(errno::error(errno::ECONNREFUSED)) } else { Ok(()) }
    }

    /// The next datagram and its sender; with `peek` it stays.
    pub fn udp_receive(&mut self, socket: UdpKey, peek: bool) -> io::Result<Option<(SocketAddr, Vec<u8>)>> {
        self.udp_take_error(socket)?;
        let socket = self.udp.get(socket)?;
        let next = if peek { socket.queue.front().cloned() } else { socket.queue.pop_front() };
        socket.queued -= next.as_ref().filter(|_| !peek).map_or(0, |(_, payload)| payload.len() + OVERHEAD);
        Ok(next.map(|(from, payload)| (shown(from), payload)))
    }

    /// Sends to `to`, or to the peer.
    pub fn udp_send(
        &mut self,
        cx: &mut Ctx<'_>,
        key: UdpKey,
        to: Option<SocketAddr>,
        payload: Vec<u8>,
    ) -> io::Result<()> {
        let socket = self.udp.get(key)?;
        let to = to.map(v4).transpose()?.or(socket.peer).ok_or_else(|| errno::error(errno::EDESTADDRREQ))?;
        let (host, serial, mut from) = (socket.owner.host, socket.serial, socket.addr);
        let (source, to) = route(self.hosts.get(host).ok_or_else(|| errno::error(errno::ENETDOWN))?.ip, to);
        if to.port() == 0 || from.ip().is_loopback() && self.hosts.owner(host, *to.ip()) != Some(host) {
            return Err(errno::error(errno::EINVAL));
        }
        if payload.len() > LARGEST {
            return Err(errno::error(errno::EMSGSIZE));
        }
        self.udp_take_error(key)?;
        if is_wildcard(*from.ip()) {
            from.set_ip(source);
        }
        if self.hosts.owner(host, *to.ip()) != Some(host) {
            self.dials.note_dial(host, to);
        }
        if let Some(target) = self.hosts.owner(host, *to.ip()) {
            let packet =
                |payload| Packet { sender: key.0, serial, hosts: (host, target), from, to, payload: Some(payload) };
            let link = self.links.id(host, target);
            if self.links.duplicates(link) {
                self.launch(cx, packet(payload.clone()));
            }
            self.launch(cx, packet(payload));
        }
        Ok(())
    }

    /// Closes the socket.
    pub fn udp_close(&mut self, socket: UdpKey) {
        self.udp.sockets.remove(socket.0);
    }

    fn launch(&mut self, cx: &mut Ctx<'_>, packet: Packet) {
        let link = self.links.id(packet.hosts.0, packet.hosts.1);
        match self.links.send(link, cx.now, packet.payload.as_ref().map_or(0, Vec::len) as u64) {
            Ok(arrival) => cx.at(arrival, NetEvent::new(Kind::Datagram, self.udp.packets.insert(packet), 0, 0)),
            Err(cause) => cx.note(packet.line(cause.what())),
        }
    }

    pub(super) fn on_datagram(&mut self, cx: &mut Ctx<'_>, event: NetEvent) {
        let Some(packet) = self.udp.packets.get(event.key) else { return };
        let (source, target) = packet.hosts;
        let link = self.links.id(source, target);
        let fate = self.links.arrive(link, event);
        if fate == Err(Cause::Held) {
            return cx.note(packet.line(NetWhat::Held));
        }
        let Some(packet) = self.udp.packets.remove(event.key) else { return };
        match fate {
            Err(cause) => cx.note(packet.line(cause.what())),
            Ok(()) if !self.is_on(target) => cx.note(packet.line(NetWhat::Silence)),
            Ok(()) if packet.payload.is_some() => self.take_datagram(cx, packet),
            Ok(()) => {
                cx.note(packet.line(NetWhat::Unreachable));
                if let Some(socket) = self.udp.sockets.get_mut(packet.sender).filter(|s| s.peer == Some(packet.to)) {
                    socket.refused = true;
                    socket.waker.take().into_iter().for_each(Waker::wake);
                }
            }
        }
    }

    fn take_datagram(&mut self, cx: &mut Ctx<'_>, packet: Packet) {
        let (source, target) = packet.hosts;
        let takes = |socket: &Socket| {
            (socket.owner.host, socket.addr.port()) == (target, packet.to.port())
                && covers(*socket.addr.ip(), *packet.to.ip())
                && socket.peer.is_none_or(|peer| peer == packet.from)
        };
        let found = self.udp.receiver(self.udp.sockets.keys_where(takes), packet.serial);
        match found.and_then(|key| self.udp.sockets.get_mut(key)) {
            None => self.launch(cx, Packet { hosts: (target, source), payload: None, ..packet }),
            Some(socket) if socket.queued >= socket.buffer => cx.note(packet.line(NetWhat::BacklogFull)),
            Some(socket) => {
                cx.note(packet.line(NetWhat::Data));
                if source != target {
                    self.dials.note_accepted(source);
                }
                let payload = packet.payload.unwrap_or_default();
                socket.queued += payload.len() + OVERHEAD;
                socket.queue.push_back((packet.from, payload));
                socket.waker.take().into_iter().for_each(Waker::wake);
            }
        }
    }
}
