//! The system calls of sockets, over four protocols.

mod address;
mod dns;
mod interfaces;
mod messages;
mod netlink;
mod options;
mod ports;
mod tables;
mod tcp;
mod udp;
mod unix;

use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use libc::{AF_INET, AF_INET6, AF_UNIX, SOCK_DGRAM, SOCK_SEQPACKET, SOCK_STREAM};
use stormglass_lab::rt::net::lookup_host;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::world::engine::glass::net::{Ctx, Net, Standing};

use self::address::Address;
pub use self::address::encode_address;
use self::messages::Control;
use self::options::Options;
pub use self::ports::UsedPorts;
pub use self::tables::NET_TABLES;
pub use self::udp::Groups;
pub use self::unix::UnixNames;
use super::copies::Copies;
use super::descriptor::{Description, Object};
use super::io::{Buffers, Wait};
use super::process::Process;
use super::{Absent, Errno, Kernel, Result, require};
use crate::real::{Arg, Ptr};

const SOCKET_FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
const NOT_SUPPORTED: super::Error = Errno(libc::EOPNOTSUPP);

/// A process ID, a user and a group: `struct ucred`.
type Peer = [u32; 3];

/// What one call has received.
#[derive(Default)]
struct Received {
    /// Of the whole datagram, if it is one.
    len: usize,
    sender: Option<Address>,
    control: Control,
}

impl Received {
    /// Copies what fits of a datagram.
    fn datagram(payload: &[u8], into: &mut [u8], sender: Option<Address>) -> Self {
        let fits = payload.len().min(into.len());
        into[..fits].copy_from_slice(&payload[..fits]);
        Self { len: payload.len(), sender, control: Control::default() }
    }

    fn bytes(len: usize) -> Self {
        Self { len, ..Self::default() }
    }
}

/// What a protocol does. A call that would block fails with `EAGAIN`.
trait Protocol {
    fn events(&self, waker: &Waker) -> i32;
    fn bind(&self, process: &Process, address: Address, options: &Options) -> Result<()>;
    /// Starts to connect; `EINPROGRESS` if that takes time.
    fn connect(&self, process: &Process, address: Address, options: &Options) -> Result<()>;
    /// How connecting has ended.
    fn connected(&self) -> Result<()> {
        Ok(())
    }
    fn listen(&self, _process: &Process, _backlog: u32) -> Result<()> {
        Err(NOT_SUPPORTED)
    }
    fn is_listening(&self) -> bool {
        false
    }
    fn accept(&self) -> Result<(Rc<dyn Protocol>, Address)> {
        Err(NOT_SUPPORTED)
    }
    fn send(&self, process: &Process, bytes: &[u8], to: Option<Address>) -> Result;
    /// Only Unix sockets carry `control`. They take it out once it is sent.
    fn send_with(&self, process: &Process, bytes: &[u8], to: Option<Address>, _control: &mut Control) -> Result {
        self.send(process, bytes, to)
    }
    fn receive(&self, into: &mut [u8], peek: bool) -> Result<Received>;
    /// As [`Object::is_drained`].
    fn is_drained(&self) -> bool {
        false
    }
    /// The bytes that the peer has not taken yet.
    fn unsent(&self) -> usize {
        0
    }
    /// `SO_PEERCRED`.
    fn peer(&self) -> Option<Peer> {
        None
    }
    fn tcp_info(&self) -> Option<tcp::Info> {
        None
    }
    /// None unless it is an established TCP connection.
    fn standing(&self) -> Option<Standing> {
        None
    }
    fn available(&self) -> usize;
    fn shutdown(&self, reading: bool, writing: bool) -> Result<()>;
    fn address(&self, of_peer: bool) -> Result<Address>;
    /// `SO_ERROR`.
    fn take_error(&self) -> i32 {
        0
    }
    /// Joins or leaves a multicast group.
    fn join(&self, _group: std::net::Ipv4Addr, _joins: bool) -> Result<()> {
        Err(NOT_SUPPORTED)
    }
    /// Lets the options take effect.
    fn apply(&self, _options: &Options) {}
    /// As [`Object::copy`].
    fn copy(&self, _into: &Process, _copies: &mut Copies) -> Option<Rc<dyn Protocol>> {
        None
    }
}

struct Socket {
    domain: i32,
    kind: i32,
    options: Options,
    protocol: Rc<dyn Protocol>,
}

impl Object for Socket {
    fn events(&self, waker: &Waker) -> i32 {
        self.protocol.events(waker)
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        if into.is_empty() {
            return Ok(0);
        }
        self.protocol.receive(into, false).map(|received| received.len.min(into.len()))
    }

    fn is_drained(&self) -> bool {
        self.protocol.is_drained()
    }

    fn unsent(&self) -> Result {
        Ok(self.protocol.unsent())
    }

    fn write(&self, process: &Process, bytes: &[u8]) -> Result {
        self.protocol.send(process, bytes, None)
    }

    fn available(&self) -> Result {
        Ok(self.protocol.available())
    }

    fn timeout(&self, writing: bool) -> Option<Duration> {
        self.options.timeout(writing)
    }

    fn mode(&self) -> u32 {
        libc::S_IFSOCK | 0o777
    }

    fn copy(&self, into: &Process, copies: &mut Copies) -> Option<Box<dyn Object>> {
        let protocol = self.protocol.copy(into, copies)?;
        Some(Box::new(Self { domain: self.domain, kind: self.kind, options: self.options.clone(), protocol }))
    }
}

impl Description {
    /// Whether this call on it is the first step of a connection or of a lookup. musl binds its socket for DNS first.
    pub(super) fn leads_to_network(&self, call: i64) -> bool {
        let Ok(Socket { domain: AF_INET | AF_INET6, kind, .. }) = self.socket() else { return false };

        match call {
            libc::SYS_connect | libc::SYS_sendto | libc::SYS_sendmsg | libc::SYS_sendmmsg => true,
            libc::SYS_bind => *kind == SOCK_DGRAM,
            _ => false,
        }
    }

    /// None unless it is an established TCP connection.
    pub(super) fn standing(&self) -> Option<Standing> {
        self.socket().ok()?.protocol.standing()
    }

    fn socket(&self) -> Result<&Socket> {
        self.object_as().ok_or(Errno(libc::ENOTSOCK))
    }
}

impl Kernel {
    /// Acts on the network. A dead process reaches it no more: the engine has closed its sockets, or the power is gone.
    pub(super) fn net<R>(&self, act: impl FnOnce(&mut Net, &mut Ctx<'_>) -> Result<R>) -> Result<R> {
        let glass = self.world.as_glass().filter(|_| self.world.alive());
        glass.ok_or(Errno(libc::ENETDOWN))?.network(act)
    }

    fn tell_net(&self, act: impl FnOnce(&mut Net, &mut Ctx<'_>)) -> Result<()> {
        self.net(|net, cx| {
            act(net, cx);
            Ok(())
        })
    }
}

impl Process {
    fn add_socket(&self, domain: i32, kind: i32, protocol: Rc<dyn Protocol>, options: Options) -> Result {
        self.files
            .add(Socket { domain, kind: kind & !SOCKET_FLAGS, options, protocol }, kind & SOCKET_FLAGS | libc::O_RDWR)
    }

    pub fn socket(&self, domain: i32, kind: i32, protocol: i32) -> Result {
        let protocol: Rc<dyn Protocol> = match (domain, kind & !SOCKET_FLAGS, protocol) {
            (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Rc::new(tcp::Tcp::new(self, domain)),
            (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Rc::new(udp::Udp::new(self, domain)),
            (AF_UNIX, kind @ (SOCK_STREAM | SOCK_DGRAM | SOCK_SEQPACKET), 0 | AF_UNIX) => unix::Unix::new(kind),
            (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => Rc::new(netlink::Netlink::default()),
            // As without CAP_NET_RAW. Java's `isReachable` then tries TCP.
            (AF_INET | AF_INET6, libc::SOCK_RAW, _) | (libc::AF_PACKET, ..) => {
                return Err(Absent("raw packets", libc::EPERM));
            }
            (AF_INET | AF_INET6 | AF_UNIX | libc::AF_NETLINK, ..) => return Err(Absent("", libc::EPROTONOSUPPORT)),
            _ => return Err(Absent("", libc::EAFNOSUPPORT)),
        };
        self.add_socket(domain, kind, protocol, Options::in_container(&self.container))
    }

    pub fn socketpair(&self, domain: i32, kind: i32, into: Ptr) -> Result {
        require(domain == AF_UNIX, libc::EOPNOTSUPP)?;
        require(matches!(kind & !SOCKET_FLAGS, SOCK_STREAM | SOCK_DGRAM | SOCK_SEQPACKET), libc::ESOCKTNOSUPPORT)?;
        let [one, other] = unix::Unix::pair(self, kind & !SOCKET_FLAGS)
            .map(|end| self.add_socket(domain, kind, end, Options::default()));
        into.write([one? as i32, other? as i32]).map(|()| 0)
    }

    pub async fn bind(&self, fd: Arg, address: Ptr, len: i32) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        socket.protocol.bind(self, Address::read(address, len, socket.domain)?, &socket.options)?;
        socket.protocol.apply(&socket.options);
        Ok(0)
    }

    pub fn listen(&self, fd: Arg, backlog: i32) -> Result {
        /// `net.core.somaxconn`. Linux queues one more than it is asked for.
        const MOST: u32 = 4096;
        self.files.get(fd)?.socket()?.protocol.listen(self, (backlog as u32).min(MOST) + 1)?;

        self.note_listening();
        Ok(0)
    }

    pub async fn accept(&self, fd: Arg, address: Ptr, len: Ptr, flags: i32) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;

        // Without a free descriptor the connection stays in the queue, which is why some servers then spin.
        self.files.next_free(0)?;
        let wait = Wait { what: "a connection", ..Wait::READ };
        let (protocol, peer) = self.block_on(&description, wait, || socket.protocol.accept()).await?;
        self.note_accepted_connection();
        peer.write(address, len, socket.domain)?;
        protocol.apply(&socket.options);
        self.add_socket(socket.domain, socket.kind | flags, protocol, socket.options.clone())
    }

    pub async fn connect(&self, fd: Arg, address: Ptr, len: i32) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        let address = Address::read(address, len, socket.domain)?;

        // A Unix socket waits for room in the listener's queue.
        let start = || socket.protocol.connect(self, address.clone(), &socket.options);
        let started = self.block_on(&description, Wait { what: "a listener", ..Wait::WRITE }, start).await;
        socket.protocol.apply(&socket.options);
        if !matches!(started, Err(Errno(libc::EINPROGRESS | libc::EALREADY))) || description.has(libc::O_NONBLOCK) {
            return started.map(|()| 0);
        }
        match self
            .block_on(&description, Wait { what: "a handshake", ..Wait::WRITE }, || socket.protocol.connected())
            .await
        {
            Err(super::AGAIN) => Err(Errno(libc::EINPROGRESS)),
            ended => ended.map(|()| 0),
        }
    }

    /// `close`. With `SO_LINGER`, the last one of a TCP socket waits until the peer has its bytes.
    pub async fn close_lingering(&self, fd: Arg) -> Result {
        /// Between two looks. Nothing wakes a task at an acknowledgement.
        const PAUSE: Duration = Duration::from_millis(5);

        let description = self.files.get(fd)?;
        self.close(fd.int())?;

        if let Ok(socket) = description.socket()
            && let Some(limit) = socket.options.linger()
            && socket.domain != AF_UNIX
            && Rc::strong_count(&description) == 1
        {
            let delivered = async {
                while socket.protocol.unsent() > 0 {
                    sleep(PAUSE).await;
                }
            };
            let _closes_anyway = self.within(Some(limit), delivered).await;
        }
        Ok(0)
    }

    pub fn shutdown(&self, fd: Arg, how: i32) -> Result {
        require((libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how), libc::EINVAL)?;
        self.files.get(fd)?.socket()?.protocol.shutdown(how != libc::SHUT_WR, how != libc::SHUT_RD).map(|()| 0)
    }

    pub fn socket_name(&self, fd: Arg, of_peer: bool, into: Ptr, len: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        socket.protocol.address(of_peer)?.write(into, len, socket.domain).map(|()| 0)
    }

    pub async fn sendto(&self, fd: Arg, buffers: Buffers, flags: i32, to: Ptr, len: i32) -> Result {
        self.send(fd, buffers, flags, (to, len), Control::default()).await
    }

    async fn send(&self, fd: Arg, buffers: Buffers, flags: i32, (to, len): (Ptr, i32), mut control: Control) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        if flags & (libc::MSG_OOB | libc::MSG_FASTOPEN) != 0 {
            return Err(Absent("`MSG_OOB` or `MSG_FASTOPEN`", libc::EOPNOTSUPP));
        }

        let to = to.given().filter(|_| len != 0).map(|to| Address::read(to, len, socket.domain)).transpose()?;
        let send =
            |done| self.feed(&buffers, done, |bytes| socket.protocol.send_with(self, bytes, to.clone(), &mut control));
        self.transfer(&description, Wait { never: flags & libc::MSG_DONTWAIT != 0, ..Wait::WRITE }, buffers.len(), send)
            .await
    }

    async fn receive(&self, fd: Arg, buffers: &Buffers, flags: i32, from: Ptr, len: Ptr) -> Result<Received> {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        // Nobody can send urgent data, and no error is queued.
        require(flags & libc::MSG_OOB == 0, libc::EINVAL)?;
        require(flags & libc::MSG_ERRQUEUE == 0, libc::EAGAIN)?;

        let wait = Wait { never: flags & libc::MSG_DONTWAIT != 0, ..Wait::READ };
        let peek = flags & libc::MSG_PEEK != 0;
        let mut wanted = if flags & libc::MSG_WAITALL != 0 && socket.kind == SOCK_STREAM { buffers.len() } else { 0 };
        if peek {
            self.await_bytes(&description, wait, std::mem::take(&mut wanted)).await?;
        }

        let mut last = Received::default();
        let step = |done| {
            // Descriptors end a read.
            if !last.control.rights.is_empty() {
                return Ok(0);
            }
            buffers.scatter(done, |into| {
                last = socket.protocol.receive(into, peek)?;
                Ok(last.len)
            })
        };
        last.len = self.transfer(&description, wait, wanted, step).await?;

        match &last.sender {
            Some(sender) => sender.write(from, len, socket.domain)?,
            None => from.given().map_or(Ok(()), |_| len.write(0u32))?,
        }
        Ok(last)
    }

    /// Waits until a TCP socket has so many bytes, or will get no more. A signal or a timeout is an error only if it has none.
    async fn await_bytes(&self, description: &Description, wait: Wait, count: usize) -> Result<()> {
        let socket = description.socket()?;
        let is_over =
            || socket.domain == AF_UNIX || socket.events(Waker::noop()) & (libc::EPOLLRDHUP | libc::EPOLLHUP) != 0;

        let waited = self
            .block_on(description, wait, || require(socket.protocol.available() >= count || is_over(), libc::EAGAIN))
            .await;
        if socket.protocol.available() > 0 { Ok(()) } else { waited }
    }

    pub async fn recvfrom(&self, fd: Arg, buffers: Buffers, flags: i32, from: Ptr, len: Ptr) -> Result {
        let count = self.receive(fd, &buffers, flags, from, len).await?.len;
        Ok(if flags & libc::MSG_TRUNC == 0 { count.min(buffers.len()) } else { count })
    }

    /// Writes at most `room` addresses of a name; there are none for an unknown name.
    pub async fn look_up(&self, name: &str, into: Ptr, room: usize) -> Result {
        if name == self.hostname() || self.container.aliases.iter().any(|alias| alias == name) {
            return into.write(self.address()?.to_bits()).map(|()| 1);
        }
        let found = match lookup_host(&format!("{name}:0")).await {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            other => other?,
        };
        let addresses = found.iter().filter_map(|address| match address {
            std::net::SocketAddr::V4(address) => Some(address.ip().to_bits()),
            std::net::SocketAddr::V6(_) => None,
        });
        addresses.take(room).try_fold(0, |count, address| into.add(4 * count).write(address).map(|()| count + 1))
    }
}
