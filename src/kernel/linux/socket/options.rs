//! Socket options. One that is not listed here is unsupported.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::time::Duration;

use libc::*;
use stormglass_lab::world::engine::glass::net::{Keepalive, TcpOptions};

use crate::linux::process::Process;
use crate::linux::{Errno, Error, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

/// Level and name.
type Name = (i32, i32);

/// `net.core.rmem_max` and `wmem_max`, and the default size of a buffer.
const BUFFER: i32 = 212_992;

/// Each option with the number of its `int`s and their default.
const KNOWN: &[(Name, usize, i32)] = &[
    ((SOL_SOCKET, SO_KEEPALIVE), 1, 0),
    ((SOL_SOCKET, SO_LINGER), 2, 0),
    ((SOL_SOCKET, SO_SNDBUF), 1, BUFFER),
    ((SOL_SOCKET, SO_RCVBUF), 1, BUFFER),
    ((SOL_SOCKET, SO_RCVTIMEO), 4, 0),
    ((SOL_SOCKET, SO_SNDTIMEO), 4, 0),
    ((IPPROTO_TCP, TCP_KEEPIDLE), 1, 7200),
    ((IPPROTO_TCP, TCP_KEEPINTVL), 1, 75),
    ((IPPROTO_TCP, TCP_KEEPCNT), 1, 9),
    ((IPPROTO_TCP, TCP_USER_TIMEOUT), 1, 0),
    ((IPPROTO_IPV6, IPV6_V6ONLY), 1, 0),
    ((IPPROTO_IP, IP_PKTINFO), 1, 0),
    // The rest is only kept: the network has no TIME_WAIT, Nagle's algorithm, delayed acknowledgements or routers.
    ((SOL_SOCKET, SO_REUSEADDR), 1, 0),
    ((SOL_SOCKET, SO_REUSEPORT), 1, 0),
    ((SOL_SOCKET, SO_BROADCAST), 1, 0),
    ((SOL_SOCKET, SO_PRIORITY), 1, 0),
    ((IPPROTO_TCP, TCP_NODELAY), 1, 0),
    ((IPPROTO_TCP, TCP_QUICKACK), 1, 1),
    ((IPPROTO_TCP, TCP_CORK), 1, 0),
    ((IPPROTO_TCP, TCP_DEFER_ACCEPT), 1, 0),
    ((IPPROTO_TCP, TCP_FASTOPEN), 1, 0),
    ((IPPROTO_TCP, TCP_MAXSEG), 1, 1448),
    ((IPPROTO_TCP, TCP_NOTSENT_LOWAT), 1, 0),
    ((SOL_SOCKET, SO_OOBINLINE), 1, 0),
    ((IPPROTO_IP, IP_MTU_DISCOVER), 1, 1),
    ((IPPROTO_IP, IP_MULTICAST_ALL), 1, 1),
    ((IPPROTO_IP, IP_MULTICAST_IF), 1, 0),
    ((IPPROTO_IP, IP_RECVERR), 1, 0),
    ((IPPROTO_IP, IP_RECVTOS), 1, 0),
    ((IPPROTO_IPV6, IPV6_MULTICAST_HOPS), 1, 1),
    ((IPPROTO_IPV6, IPV6_RECVERR), 1, 0),
    ((IPPROTO_IP, IP_TTL), 1, 64),
    ((IPPROTO_IP, IP_TOS), 1, 0),
    ((IPPROTO_IP, IP_MULTICAST_TTL), 1, 1),
    ((IPPROTO_IP, IP_MULTICAST_LOOP), 1, 1),
    ((IPPROTO_IPV6, IPV6_UNICAST_HOPS), 1, 64),
    ((IPPROTO_IPV6, IPV6_TCLASS), 1, 0),
    ((IPPROTO_IPV6, IPV6_MULTICAST_LOOP), 1, 1),
];

fn known(name: Name) -> Result<(usize, i32)> {
    // As on an older kernel: programs probe for these.
    require(name.0 != IPPROTO_UDP && name != (SOL_SOCKET, SO_INCOMING_NAPI_ID), ENOPROTOOPT)?;
    let found = KNOWN.iter().find(|(known, ..)| *known == name);
    found.map(|(_, len, default)| (*len, *default)).ok_or(Unsupported("this option"))
}

/// The options that were set.
#[derive(Default, Clone)]
pub struct Options(RefCell<BTreeMap<Name, [i32; 4]>>);

impl Options {
    fn set(&self, name: Name) -> Option<[i32; 4]> {
        self.0.borrow().get(&name).copied()
    }

    pub fn int(&self, name: Name) -> i32 {
        self.set(name).map_or_else(|| known(name).map_or(0, |(_, default)| default), |value| value[0])
    }

    pub fn timeout(&self, writing: bool) -> Option<Duration> {
        let [seconds, high, micros, _] = self.set((SOL_SOCKET, if writing { SO_SNDTIMEO } else { SO_RCVTIMEO }))?;
        let time = Duration::from_secs(u64::from(seconds as u32)) + Duration::from_micros(micros as u64);
        (high == 0 && !time.is_zero()).then_some(time)
    }

    pub fn receive_buffer(&self) -> Option<u32> {
        self.set((SOL_SOCKET, SO_RCVBUF)).map(|size| size[0] as u32)
    }

    pub fn tcp(&self) -> TcpOptions {
        let seconds = |name| Duration::from_secs(self.int((IPPROTO_TCP, name)) as u64);
        let (idle, interval, count) =
            (seconds(TCP_KEEPIDLE), seconds(TCP_KEEPINTVL), self.int((IPPROTO_TCP, TCP_KEEPCNT)) as u32);
        let mut options = TcpOptions::default();
        options.keepalive = (self.int((SOL_SOCKET, SO_KEEPALIVE)) != 0).then_some(Keepalive { idle, interval, count });
        options.user_timeout = Some(seconds(TCP_USER_TIMEOUT) / 1000).filter(|limit| !limit.is_zero());
        options.abort = self.set((SOL_SOCKET, SO_LINGER)).is_some_and(|[on, seconds, ..]| on != 0 && seconds == 0);
        options.send_buffer = self.set((SOL_SOCKET, SO_SNDBUF)).map(|size| size[0] as u32);
        options.receive_buffer = self.receive_buffer();
        options
    }

    /// What to bind on the network for `address`. `::1` is a host's only IPv6 address.
    pub fn binding(&self, address: SocketAddr) -> SocketAddr {
        let only_v6 = address.ip() == Ipv6Addr::UNSPECIFIED && self.int((IPPROTO_IPV6, IPV6_V6ONLY)) != 0;
        if only_v6 { (Ipv6Addr::LOCALHOST, address.port()).into() } else { address }
    }

    /// The error of a `bind`. Linux would have let these sockets share the port.
    pub fn bind_error(&self, error: std::io::Error) -> Error {
        match Error::from(error) {
            Errno(EADDRINUSE) if self.int((SOL_SOCKET, SO_REUSEPORT)) != 0 => {
                Unsupported("a port shared by SO_REUSEPORT")
            }
            other => other,
        }
    }
}

impl Process {
    pub fn setsockopt(&self, fd: Arg, name: Name, from: Ptr, len: i32) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        if let (IPPROTO_IP, change @ (IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP)) = name {
            return socket.protocol.join(from.read::<[u8; 4]>()?.into(), change == IP_ADD_MEMBERSHIP).map(|()| 0);
        }
        let (ints, _) = known(name)?;
        require(len as usize >= 4 * ints, EINVAL)?;
        let mut value = [0; 4];
        value[..ints].copy_from_slice(&from.read_all(ints)?);
        match name {
            // Linux doubles it, for its own bookkeeping.
            (SOL_SOCKET, SO_SNDBUF) => value[0] = (2 * value[0].clamp(0, BUFFER)).max(4608),
            (SOL_SOCKET, SO_RCVBUF) => value[0] = (2 * value[0].clamp(0, BUFFER)).max(2304),
            (IPPROTO_TCP, TCP_KEEPIDLE | TCP_KEEPINTVL | TCP_KEEPCNT) => require(value[0] > 0, EINVAL)?,
            (IPPROTO_IP, IP_TTL) => require((1..=255).contains(&value[0]), EINVAL)?,
            _ => {}
        }
        socket.options.0.borrow_mut().insert(name, value);
        socket.protocol.apply(&socket.options);
        Ok(0)
    }

    pub fn getsockopt(&self, fd: Arg, name: Name, into: Ptr, len: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        let value = match name {
            (SOL_SOCKET, SO_ERROR) => vec![socket.protocol.take_error()],
            (SOL_SOCKET, SO_TYPE) => vec![socket.kind],
            (SOL_SOCKET, SO_DOMAIN) => vec![socket.domain],
            (SOL_SOCKET, SO_ACCEPTCONN) => vec![socket.protocol.is_listening().into()],
            // Differs: these are the caller's own.
            (SOL_SOCKET, SO_PEERCRED) => [self.pid].into_iter().chain(self.user.get()).map(|id| id as i32).collect(),
            (SOL_SOCKET, SO_PROTOCOL) if socket.domain == AF_UNIX => vec![0],
            (SOL_SOCKET, SO_PROTOCOL) => vec![if socket.kind == SOCK_STREAM { IPPROTO_TCP } else { IPPROTO_UDP }],
            _ => {
                let (ints, default) = known(name)?;
                socket.options.set(name).unwrap_or([default; 4])[..ints].to_vec()
            }
        };
        let bytes: Vec<u8> = value.iter().flat_map(|int| int.to_ne_bytes()).take(len.read::<u32>()? as usize).collect();
        into.write_bytes(&bytes)?;
        len.write(bytes.len() as u32).map(|()| 0)
    }
}
