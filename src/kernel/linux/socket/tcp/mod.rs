//! TCP sockets, on the engine's connections.

mod failing;

use std::cell::{Cell, OnceCell, RefCell};
use std::mem::offset_of;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, tcp_info};
use stormglass_lab::__private::SocketDetails;
use stormglass_lab::io::ReadBuf;
use stormglass_lab::rt::backend::SocketKey;
use stormglass_lab::world::engine::glass::net::{Ctx, Net, Owner, Readiness, Standing, TcpOptions};

use super::address::{Address, wildcard};
use super::ports::UsedPort;
use super::{Options, Protocol, Received, dns};
use crate::container::{Contact, Gateway, Peer};
use crate::linux::copies::Copies;
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, INVALID, Kernel, Result, require};

/// The maximum segment size on Ethernet.
pub const SEGMENT: i32 = 1448;

#[derive(Clone, Copy)]
enum State {
    New,
    Bound(SocketKey),
    Listening(SocketKey),
    /// Connecting, connected or dead.
    Stream(SocketKey),
}

/// The states that `TCP_INFO` and `/proc/net/tcp` show, with Linux's numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Established = 1,
    SynSent = 2,
    FinWait = 5,
    Closed = 7,
    CloseWait = 8,
    Listening = 10,
}

pub struct Info {
    pub phase: Phase,
    round_trip: Duration,
    retransmissions: u32,
    /// Unacknowledged segments, or a listener's waiting connections.
    queued: u64,
}

impl Info {
    /// `struct tcp_info`, up to `tcpi_total_retrans`. The network has no congestion control, so those fields have Linux's first values.
    pub fn words(&self) -> Vec<i32> {
        let round_trip = self.round_trip.as_micros() as i32;
        let fields = [
            (offset_of!(tcp_info, tcpi_state), self.phase as i32 | (self.retransmissions.min(255) as i32) << 16),
            (offset_of!(tcp_info, tcpi_rto), round_trip.saturating_add(200_000)),
            (offset_of!(tcp_info, tcpi_snd_mss), SEGMENT),
            (offset_of!(tcp_info, tcpi_rcv_mss), SEGMENT),
            (offset_of!(tcp_info, tcpi_unacked), self.queued as i32),
            (offset_of!(tcp_info, tcpi_pmtu), 1500),
            (offset_of!(tcp_info, tcpi_rtt), round_trip),
            (offset_of!(tcp_info, tcpi_rttvar), round_trip / 2),
            (offset_of!(tcp_info, tcpi_snd_ssthresh), i32::MAX),
            (offset_of!(tcp_info, tcpi_snd_cwnd), 10),
            (offset_of!(tcp_info, tcpi_advmss), SEGMENT),
        ];

        let mut words = vec![0; offset_of!(tcp_info, tcpi_total_retrans) / 4 + 1];
        for (offset, value) in fields {
            words[offset / 4] = value;
        }
        words
    }
}

pub struct Tcp {
    kernel: Rc<Kernel>,
    owner: Owner,
    domain: i32,
    state: Cell<State>,
    /// The address that the program bound.
    bound: Cell<Option<IpAddr>>,
    /// Of a socket that the program bound, and of the connections that it accepts.
    port: RefCell<Option<Rc<UsedPort>>>,
    is_accepted: bool,
    /// Whether it has sent its FIN before the peer's came.
    has_closed_first: Cell<bool>,
    /// Whether `SO_LINGER` turns its close into a reset.
    aborts: Cell<bool>,
    read_shut: Cell<bool>,
    /// Whether `service_fails` has ended it for the client.
    is_cut_off: Cell<bool>,
    tuned: Cell<bool>,
    /// A `connect` has begun, and no later one has told how it ended.
    connecting: Cell<bool>,
    queue: WaitQueue,
    /// The waker of `queue`.
    waker: Waker,
    /// The DNS server is no host of the engine. With a connection to it, `state` only holds the local port.
    name_server: OnceCell<Rc<dns::Connection>>,
    /// Of a connection that the program has opened.
    contact: RefCell<Option<Rc<Contact>>>,
    /// Of a connection from a test command to another host.
    gateway: OnceCell<Rc<dyn Gateway>>,
}

impl Tcp {
    pub fn new(process: &Process, domain: i32) -> Self {
        Self::with(process.kernel.clone(), process.owner, domain, State::New)
    }

    fn with(kernel: Rc<Kernel>, owner: Owner, domain: i32, state: State) -> Self {
        let (queue, state) = (WaitQueue::default(), Cell::new(state));
        let (bound, read_shut, tuned) = Default::default();
        Self {
            kernel,
            owner,
            domain,
            state,
            bound,
            port: RefCell::default(),
            is_accepted: false,
            has_closed_first: Cell::new(false),
            aborts: Cell::new(false),
            read_shut,
            is_cut_off: Cell::new(false),
            tuned,
            connecting: Cell::new(false),
            waker: queue.waker(),
            queue,
            name_server: OnceCell::new(),
            contact: RefCell::default(),
            gateway: OnceCell::new(),
        }
    }

    fn connect_to_name_server(&self, process: &Process, server: SocketAddr, options: &Options) -> Result<()> {
        if self.key().is_none() {
            self.bind(process, Address::Inet(wildcard(self.domain)), options)?;
        }
        let local = if server.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { process.address()? };
        self.bound.set(Some(local.into()));

        self.name_server.get_or_init(|| dns::Connection::new(server, self.queue.clone()));
        self.queue.wake();
        Ok(())
    }

    /// Tells its contact what has just happened.
    fn note(&self, event: impl FnOnce(&Contact, Duration)) {
        if let Some(contact) = &*self.contact.borrow() {
            event(contact, self.kernel.world.world_now().elapsed());
        }
    }

    fn note_if_intact(&self) {
        let State::Stream(key) = self.state.get() else { return };
        self.note(|contact, now| {
            if self.kernel.net(|net, _| Ok(SocketDetails(net).is_intact(key))) == Ok(true) {
                contact.note_intact(now);
            }
        });
    }

    fn note_if_failed<T>(&self, result: Result<T>) -> Result<T> {
        if result.as_ref().is_err_and(|error| *error != AGAIN) {
            self.note(Contact::note_failure);
        }
        result
    }

    fn close_contact(&self) {
        self.note_if_intact();
        let Some(contact) = self.contact.take() else { return };
        let state = self.stream(0).map(|key| self.readiness(key)).unwrap_or_default();
        contact.note_close(self.kernel.world.world_now().elapsed(), state.read_closed || state.dead);
    }

    fn key(&self) -> Option<SocketKey> {
        match self.state.get() {
            State::New => None,
            State::Bound(key) | State::Listening(key) | State::Stream(key) => Some(key),
        }
    }

    fn stream(&self, errno: i32) -> Result<SocketKey> {
        if let State::Stream(key) = self.state.get() { Ok(key) } else { Err(Errno(errno)) }
    }

    /// It also asks the engine to wake the queue at the next change.
    fn readiness(&self, key: SocketKey) -> Readiness {
        self.kernel.net(|net, _| Ok(net.readiness(key, &self.waker))).unwrap_or_default()
    }

    fn poll<T>(
        &self,
        poll: impl FnOnce(&mut Net, &mut Ctx<'_>, &mut Context<'_>) -> Poll<std::io::Result<T>>,
    ) -> Result<T> {
        self.kernel.net(|net, cx| match poll(net, cx, &mut Context::from_waker(&self.waker)) {
            Poll::Ready(result) => Ok(result?),
            Poll::Pending => Err(AGAIN),
        })
    }
}

impl Drop for Tcp {
    fn drop(&mut self) {
        self.close_contact();
        if let Some((port, key)) = self.port.take().filter(|_| self.is_accepted).zip(self.key()) {
            // A close with unread bytes resets the connection, which leaves nothing behind.
            let now = self.readiness(key);
            let is_first = self.has_closed_first.get() || !now.read_closed && now.waiting == 0;
            port.note_closed(self.kernel.world.world_now(), is_first && !now.dead && !self.aborts.get());
        }
        let _ = self.kernel.net(|net, cx| Ok(self.key().map(|key| net.close(cx, key))));
    }
}

impl Protocol for Tcp {
    fn copy(&self, into: &Process, _: &mut Copies) -> Option<Rc<dyn Protocol>> {
        self.key().is_none().then(|| Rc::new(Self::new(into, self.domain)) as _)
    }

    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        if let Some(connection) = self.name_server.get() {
            return connection.events();
        }

        let now = match self.state.get() {
            State::New | State::Bound(_) => return EPOLLOUT | EPOLLHUP,
            State::Listening(key) => return when(self.readiness(key).waiting > 0, EPOLLIN),
            State::Stream(key) => self.readiness(key),
        };
        self.note(|contact, time| {
            contact.note_listening();
            if now.failed && contact.is_in_handshake() {
                contact.note_failure(time);
            } else if !now.connecting && self.connecting.get() {
                contact.note_handshake(time);
            }
        });

        let (read_closed, write_closed) =
            (now.read_closed || now.dead || self.read_shut.get(), now.write_closed || now.dead);
        when(now.waiting > 0, EPOLLIN)
            | when(read_closed, EPOLLIN | EPOLLRDHUP)
            | when(now.writable || write_closed, EPOLLOUT)
            | when(read_closed && write_closed, EPOLLHUP)
            | when(now.failed, EPOLLERR)
    }

    fn bind(&self, _: &Process, address: Address, options: &Options) -> Result<()> {
        require(self.key().is_none(), libc::EINVAL)?;
        let address = address.inet(libc::EADDRNOTAVAIL)?;
        let binding = options.binding(address);
        let ports = &self.kernel.host(self.owner.host).ports;
        let now = self.kernel.world.world_now();
        ports.require_free(binding, options.reuse(), now)?;

        let key = self.kernel.net(|net, _| Ok(SocketDetails(net).bind(self.owner, binding, options.reuse())?))?;
        let port = self.kernel.net(|net, _| Ok(net.local(key)?))?.port();
        self.port.replace(Some(ports.add(SocketAddr::new(binding.ip(), port), options.reuse())));
        self.state.set(State::Bound(key));
        self.bound.set(Some(address.ip()));
        Ok(())
    }

    fn connect(&self, process: &Process, address: Address, options: &Options) -> Result<()> {
        let mut to = address.inet(libc::ENETUNREACH)?;
        require(self.name_server.get().is_none(), libc::EISCONN)?;
        if process.is_name_server(to) && matches!(self.state.get(), State::New | State::Bound(_)) {
            return self.connect_to_name_server(process, to, options);
        }

        process.require_route(to)?;

        let is_local = |address: SocketAddr| address.ip().to_canonical().is_loopback() || address.ip().is_unspecified();
        if let Some(gateway) = &process.container.gateway {
            if is_local(to) {
                to = gateway.forward(to.port()).unwrap_or(to);
            }
            if !is_local(to) {
                self.gateway.get_or_init(|| gateway.clone());
            }
        }

        match self.state.get() {
            State::New | State::Bound(_) => {}
            State::Stream(key) if self.readiness(key).connecting => return Err(Errno(libc::EALREADY)),
            State::Stream(_) if self.connecting.get() => return self.connected(),
            State::Stream(_) | State::Listening(_) => return Err(Errno(libc::EISCONN)),
        }

        self.close_contact();
        if let IpAddr::V4(ip) = to.ip().to_canonical() {
            self.contact.replace(Some(self.kernel.open_contact(self.owner, Peer::Address(ip))));
        }

        let is_let_out = require(self.gateway.get().is_none_or(|gateway| gateway.lets_connect()), libc::ECONNREFUSED);
        let key = is_let_out
            .and_then(|()| self.kernel.net(|net, cx| Ok(net.connect_from(cx, self.owner, self.key(), to)?)));
        let key = self.note_if_failed(key)?;
        self.state.set(State::Stream(key));
        self.readiness(key);
        self.connecting.set(true);
        Err(Errno(libc::EINPROGRESS))
    }

    fn connected(&self) -> Result<()> {
        let key = self.stream(libc::ENOTCONN)?;
        let mut ended = self.poll(|net, _, context| net.poll_connected(key, context));
        self.connecting.set(ended == Err(AGAIN));
        if ended.is_ok() && self.readiness(key).dead {
            // `SO_ERROR` has taken the reason.
            ended = Err(Errno(libc::ECONNABORTED));
        }

        if ended.is_err_and(|error| error != AGAIN) {
            // The socket may try again.
            self.kernel.tell_net(|net, cx| net.close(cx, key))?;
            self.state.set(State::New);
        } else if ended.is_ok() {
            self.note(Contact::note_handshake);
        }
        self.note_if_failed(ended)
    }

    fn listen(&self, _: &Process, backlog: u32) -> Result<()> {
        require(self.name_server.get().is_none(), libc::EINVAL)?;
        let key = match self.state.get() {
            State::New => self.kernel.net(|net, _| Ok(net.bind(self.owner, wildcard(self.domain))?))?,
            State::Bound(key) | State::Listening(key) => key,
            State::Stream(_) => return Err(INVALID),
        };
        self.kernel.net(|net, _| require(SocketDetails(net).may_listen(key), libc::EADDRINUSE))?;
        self.state.set(State::Listening(key));
        self.kernel.tell_net(|net, cx| net.set_backlog(cx, key, backlog))?;
        self.readiness(key);
        Ok(())
    }

    fn is_listening(&self) -> bool {
        matches!(self.state.get(), State::Listening(_))
    }

    fn accept(&self) -> Result<(Rc<dyn Protocol>, Address)> {
        let State::Listening(key) = self.state.get() else { return Err(INVALID) };
        let (key, peer) = self.poll(|net, cx, context| net.poll_accept(cx, key, context))?;

        let mut accepted = Self::with(self.kernel.clone(), self.owner, self.domain, State::Stream(key));
        accepted.is_accepted = true;
        accepted.port = self.port.clone();
        if let Some(port) = &*self.port.borrow() {
            port.note_accepted();
        }
        Ok((Rc::new(accepted), Address::Inet(peer)))
    }

    fn send(&self, process: &Process, bytes: &[u8], _: Option<Address>) -> Result {
        if let Some(connection) = self.name_server.get() {
            return connection.send(process, bytes);
        }

        let key = self.stream(libc::EPIPE)?;
        require(!self.readiness(key).connecting, libc::EAGAIN)?;
        require(self.gateway.get().is_none_or(|gateway| gateway.lets_send(key, bytes)), libc::ECONNRESET)?;
        require(!self.is_cut_off.get(), libc::ECONNRESET)?;
        if self.truncates(key, bytes) {
            return Ok(bytes.len());
        }

        self.note_if_intact();
        self.note(Contact::note_request);
        let sent = self.note_if_failed(self.poll(|net, cx, context| net.poll_write(cx, key, context, bytes)))?;
        if sent < bytes.len() {
            // An edge-triggered program waits for room now.
            self.readiness(key);
        }
        Ok(sent)
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<Received> {
        if let Some(connection) = self.name_server.get() {
            return connection.receive(into, peek).map(Received::bytes);
        }

        let key = self.stream(libc::ENOTCONN)?;
        if self.is_cut_off.get() {
            return self.discard(key);
        }
        if peek && self.available() > 0 {
            return self.kernel.net(|net, _| Ok(Received::bytes(net.peek(key, into))));
        }

        let mut buffer = ReadBuf::new(into);
        let read = self.note_if_failed(self.poll(|net, cx, context| net.poll_read(cx, key, context, &mut buffer)));
        let len = buffer.filled().len();
        match read {
            Err(AGAIN) if self.read_shut.get() => {}
            Err(error) => {
                self.note(|contact, _| contact.note_listening());
                return Err(error);
            }
            Ok(()) if len == 0 => self.note(Contact::note_failure),
            Ok(()) if self.refuses(key, &into[..len]) => return self.discard(key),
            Ok(()) => {
                let is_let_in = self.gateway.get().is_none_or(|gateway| gateway.lets_receive(key, &mut into[..len]));
                require(is_let_in, libc::ECONNRESET)?;
                self.note(Contact::note_answer);
                self.note_if_intact();
            }
        }
        Ok(Received::bytes(len))
    }

    fn is_drained(&self) -> bool {
        let State::Stream(key) = self.state.get() else { return false };
        !self.read_shut.get() && self.kernel.net(|net, _| Ok(SocketDetails(net).is_drained(key))) == Ok(true)
    }

    fn available(&self) -> usize {
        if let Some(connection) = self.name_server.get() {
            return connection.available();
        }

        self.stream(0).map_or(0, |key| self.readiness(key).waiting as usize)
    }

    fn unsent(&self) -> usize {
        match self.state.get() {
            State::Stream(key) if !self.readiness(key).dead => {
                self.kernel.net(|net, _| Ok(SocketDetails(net).unacknowledged(key) as usize)).unwrap_or(0)
            }
            _ => 0,
        }
    }

    fn tcp_info(&self) -> Option<Info> {
        let closed = Info { phase: Phase::Closed, round_trip: Duration::ZERO, retransmissions: 0, queued: 0 };
        let key = match self.state.get() {
            _ if self.name_server.get().is_some() => return Some(Info { phase: Phase::Established, ..closed }),
            State::New | State::Bound(_) => return Some(closed),
            State::Listening(key) => {
                return Some(Info { phase: Phase::Listening, queued: self.readiness(key).waiting, ..closed });
            }
            State::Stream(key) => key,
        };

        let phase = match self.readiness(key) {
            Readiness { dead: true, .. } | Readiness { read_closed: true, write_closed: true, .. } => Phase::Closed,
            Readiness { connecting: true, .. } => Phase::SynSent,
            Readiness { read_closed: true, .. } => Phase::CloseWait,
            Readiness { write_closed: true, .. } => Phase::FinWait,
            _ => Phase::Established,
        };
        let (round_trip, retransmissions) = self.kernel.net(|net, _| Ok(SocketDetails(net).timing(key))).ok()?;
        Some(Info { phase, round_trip, retransmissions, queued: self.unsent().div_ceil(SEGMENT as usize) as u64 })
    }

    fn standing(&self) -> Option<Standing> {
        let State::Stream(key) = self.state.get() else { return None };
        self.kernel.world.as_glass()?.network(|net, _| net.standing_of(key))
    }

    fn shutdown(&self, reading: bool, writing: bool) -> Result<()> {
        if let Some(connection) = self.name_server.get() {
            connection.shutdown(reading, writing);
            return Ok(());
        }

        if let State::Listening(key) = self.state.get() {
            if reading {
                // It wakes those who accept.
                self.kernel.tell_net(|net, cx| net.close(cx, key))?;
                self.state.set(State::New);
                self.queue.wake();
            }
            return Ok(());
        }
        let key = self.stream(libc::ENOTCONN)?;
        require(!self.readiness(key).dead, libc::ENOTCONN)?;
        self.read_shut.update(|shut| shut || reading);
        if writing {
            self.has_closed_first.update(|first| first || !self.readiness(key).read_closed);
            self.kernel.net(|net, cx| Ok(net.shutdown(cx, key)?))?;
        }
        self.queue.wake();
        Ok(())
    }

    fn address(&self, of_peer: bool) -> Result<Address> {
        if of_peer && let Some(connection) = self.name_server.get() {
            return Ok(Address::Inet(connection.server));
        }

        let address = match (self.state.get(), of_peer) {
            (State::Stream(key), true) => self.kernel.net(|net, _| Ok(net.peer(key)?))?,
            (_, true) => return Err(Errno(libc::ENOTCONN)),
            (State::New, _) => wildcard(self.domain),
            (State::Stream(key), _) => self.kernel.net(|net, _| Ok(net.local(key)?))?,
            (State::Bound(key) | State::Listening(key), _) => {
                let own = self.kernel.net(|net, _| Ok(net.local(key)?))?;
                SocketAddr::new(self.bound.get().unwrap_or(own.ip()), own.port())
            }
        };
        Ok(Address::Inet(address))
    }

    fn take_error(&self) -> i32 {
        self.stream(0).and_then(|key| self.kernel.net(|net, _| Ok(net.take_error(key)))).ok().flatten().unwrap_or(0)
    }

    fn apply(&self, options: &Options) {
        let (Ok(key), options) = (self.stream(0), options.tcp()) else { return };
        self.aborts.set(options.abort);
        if self.tuned.get() || options != TcpOptions::default() {
            self.tuned.set(true);
            let _ = self.kernel.tell_net(|net, cx| net.set_options(cx, key, options));
        }
    }
}
