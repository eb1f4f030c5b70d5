//! Socket options. One that is not listed here is absent.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::time::Duration;

use libc::*;
use stormglass_lab::__private::Reuse;
use stormglass_lab::world::engine::glass::net::{Keepalive, TcpOptions};

use super::tcp::SEGMENT;
use super::{NOT_SUPPORTED, Socket};
use crate::container::Container;
use crate::linux::process::Process;
use crate::linux::{Absent, Result, require};
use crate::real::{Arg, Ptr};
use crate::settings::TCP_SYSCTLS;

/// Level and name.
type Name = (i32, i32);

/// `net.core.rmem_max` and `wmem_max`, and the default size of a buffer.
const BUFFER: i32 = 212_992;
/// `net.ipv4.ip_default_ttl`.
pub const HOPS: i32 = 64;
/// Linux's `MAX_TCP_KEEPIDLE` and `MAX_TCP_KEEPINTVL`, in seconds.
const LONGEST_KEEPALIVE: i32 = 32_767;
/// Linux's `MAX_TCP_KEEPCNT`.
const MOST_PROBES: i32 = 127;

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
    ((IPPROTO_IP, IP_RECVTOS), 1, 0),
    ((IPPROTO_IP, IP_RECVTTL), 1, 0),
    ((IPPROTO_IPV6, IPV6_RECVPKTINFO), 1, 0),
    ((IPPROTO_IPV6, IPV6_RECVHOPLIMIT), 1, 0),
    ((IPPROTO_IPV6, IPV6_RECVTCLASS), 1, 0),
    ((SOL_SOCKET, SO_PASSCRED), 1, 0),
    ((SOL_SOCKET, SO_REUSEADDR), 1, 0),
    ((SOL_SOCKET, SO_REUSEPORT), 1, 0),
    // The network always behaves as these ask: it has no Nagle's algorithm, and delays no acknowledgement.
    ((IPPROTO_TCP, TCP_NODELAY), 1, 0),
    ((IPPROTO_TCP, TCP_QUICKACK), 1, 1),
];

/// The options that are only kept, each with its name for the report and its default.
const IGNORED: &[(Name, &str, i32)] = &[
    ((SOL_SOCKET, SO_BROADCAST), "SO_BROADCAST", 0),
    ((SOL_SOCKET, SO_DONTROUTE), "SO_DONTROUTE", 0),
    ((SOL_SOCKET, SO_OOBINLINE), "SO_OOBINLINE", 0),
    ((SOL_SOCKET, SO_PRIORITY), "SO_PRIORITY", 0),
    ((SOL_SOCKET, SO_RCVLOWAT), "SO_RCVLOWAT", 1),
    ((IPPROTO_TCP, TCP_CORK), "TCP_CORK", 0),
    ((IPPROTO_TCP, TCP_DEFER_ACCEPT), "TCP_DEFER_ACCEPT", 0),
    ((IPPROTO_TCP, TCP_FASTOPEN), "TCP_FASTOPEN", 0),
    ((IPPROTO_TCP, TCP_LINGER2), "TCP_LINGER2", 60),
    ((IPPROTO_TCP, TCP_MAXSEG), "TCP_MAXSEG", SEGMENT),
    ((IPPROTO_TCP, TCP_NOTSENT_LOWAT), "TCP_NOTSENT_LOWAT", 0),
    ((IPPROTO_TCP, TCP_SYNCNT), "TCP_SYNCNT", 6),
    ((IPPROTO_IP, IP_FREEBIND), "IP_FREEBIND", 0),
    ((IPPROTO_IP, IP_MTU_DISCOVER), "IP_MTU_DISCOVER", 1),
    ((IPPROTO_IP, IP_MULTICAST_ALL), "IP_MULTICAST_ALL", 1),
    ((IPPROTO_IP, IP_MULTICAST_IF), "IP_MULTICAST_IF", 0),
    ((IPPROTO_IP, IP_MULTICAST_LOOP), "IP_MULTICAST_LOOP", 1),
    ((IPPROTO_IP, IP_MULTICAST_TTL), "IP_MULTICAST_TTL", 1),
    ((IPPROTO_IP, IP_RECVERR), "IP_RECVERR", 0),
    ((IPPROTO_IP, IP_TOS), "IP_TOS", 0),
    ((IPPROTO_IP, IP_TTL), "IP_TTL", HOPS),
    ((IPPROTO_IPV6, IPV6_DONTFRAG), "IPV6_DONTFRAG", 0),
    ((IPPROTO_IPV6, IPV6_MTU), "IPV6_MTU", 1500),
    ((IPPROTO_IPV6, IPV6_MTU_DISCOVER), "IPV6_MTU_DISCOVER", 1),
    ((IPPROTO_IPV6, IPV6_MULTICAST_HOPS), "IPV6_MULTICAST_HOPS", 1),
    ((IPPROTO_IPV6, IPV6_MULTICAST_LOOP), "IPV6_MULTICAST_LOOP", 1),
    ((IPPROTO_IPV6, IPV6_RECVERR), "IPV6_RECVERR", 0),
    ((IPPROTO_IPV6, IPV6_TCLASS), "IPV6_TCLASS", 0),
    ((IPPROTO_IPV6, IPV6_UNICAST_HOPS), "IPV6_UNICAST_HOPS", HOPS),
];

/// The number of an option's `int`s, and their default.
fn known(name: Name) -> Result<(usize, i32)> {
    if let Some((_, len, default)) = KNOWN.iter().find(|(known, ..)| *known == name) {
        return Ok((*len, *default));
    }
    let ignored = IGNORED.iter().find(|(ignored, ..)| *ignored == name);
    ignored.map(|(.., default)| (1, *default)).ok_or(Absent("", ENOPROTOOPT))
}

impl Socket {
    fn require_level(&self, level: i32) -> Result<()> {
        require(self.domain != AF_UNIX || level == SOL_SOCKET, EOPNOTSUPP)
    }
}

/// The options that were set, by the program or by the `sysctls` of its container.
#[derive(Default, Clone)]
pub struct Options {
    values: RefCell<BTreeMap<Name, [i32; 4]>>,
    retries: Option<u32>,
    syn_retries: Option<u32>,
}

impl Options {
    /// What a new socket in this container has.
    pub fn in_container(container: &Container) -> Self {
        let Some(runtime) = &container.runtime else { return Self::default() };
        let number = |name: &str| runtime.sysctls.get(name)?.trim().parse::<u32>().ok();
        let [idle, interval, probes, retries, syn_retries] = TCP_SYSCTLS.map(number);

        let mut values = BTreeMap::new();
        for (option, value) in [(TCP_KEEPIDLE, idle), (TCP_KEEPINTVL, interval), (TCP_KEEPCNT, probes)] {
            if let Some(value @ 1..) = value.and_then(|value| i32::try_from(value).ok()) {
                values.insert((IPPROTO_TCP, option), [value, 0, 0, 0]);
            }
        }
        Self { values: values.into(), retries, syn_retries }
    }

    fn set(&self, name: Name) -> Option<[i32; 4]> {
        self.values.borrow().get(&name).copied()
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
        options.retries = self.retries;
        options.syn_retries = self.syn_retries;
        options
    }

    /// What to bind on the network for `address`. `::1` is a host's only IPv6 address.
    pub fn binding(&self, address: SocketAddr) -> SocketAddr {
        let only_v6 = address.ip() == Ipv6Addr::UNSPECIFIED && self.int((IPPROTO_IPV6, IPV6_V6ONLY)) != 0;
        if only_v6 { (Ipv6Addr::LOCALHOST, address.port()).into() } else { address }
    }

    pub fn reuse(&self) -> Reuse {
        Reuse { address: self.int((SOL_SOCKET, SO_REUSEADDR)) != 0, port: self.int((SOL_SOCKET, SO_REUSEPORT)) != 0 }
    }

    /// How long a `close` waits.
    pub fn linger(&self) -> Option<Duration> {
        let [on, seconds, ..] = self.set((SOL_SOCKET, SO_LINGER))?;
        (on != 0 && seconds > 0).then(|| Duration::from_secs(seconds as u64))
    }
}

impl Process {
    pub fn setsockopt(&self, fd: Arg, name: Name, from: Ptr, len: i32) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        socket.require_level(name.0)?;

        if let (IPPROTO_IP, change @ (IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP)) = name {
            return socket.protocol.join(from.read::<[u8; 4]>()?.into(), change == IP_ADD_MEMBERSHIP).map(|()| 0);
        }
        let (ints, _) = known(name)?;
        let mut value = [0; 4];
        if name.0 == IPPROTO_IP && len == 1 {
            value[0] = from.read::<u8>()?.into();
        } else {
            require(len as usize >= 4 * ints, EINVAL)?;
            value[..ints].copy_from_slice(&from.read_all(ints)?);
        }

        match name {
            // Linux doubles it, for its own bookkeeping.
            (SOL_SOCKET, SO_SNDBUF) => value[0] = (2 * value[0].clamp(0, BUFFER)).max(4608),
            (SOL_SOCKET, SO_RCVBUF) => value[0] = (2 * value[0].clamp(0, BUFFER)).max(2304),
            (IPPROTO_TCP, TCP_KEEPIDLE | TCP_KEEPINTVL) => {
                require((1..=LONGEST_KEEPALIVE).contains(&value[0]), EINVAL)?;
            }
            (IPPROTO_TCP, TCP_KEEPCNT) => require((1..=MOST_PROBES).contains(&value[0]), EINVAL)?,
            (IPPROTO_IP, IP_TTL) => require((1..=255).contains(&value[0]), EINVAL)?,
            _ => {}
        }
        if let Some((_, text, _)) = IGNORED.iter().find(|(own, _, default)| *own == name && *default != value[0]) {
            self.ignore(&format!("`{text}`"))?;
        }

        socket.options.values.borrow_mut().insert(name, value);
        socket.protocol.apply(&socket.options);
        Ok(0)
    }

    pub fn getsockopt(&self, fd: Arg, name: Name, into: Ptr, len: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let socket = description.socket()?;
        socket.require_level(name.0)?;

        let value = match name {
            (SOL_SOCKET, SO_ERROR) => vec![socket.protocol.take_error()],
            (SOL_SOCKET, SO_TYPE) => vec![socket.kind],
            (SOL_SOCKET, SO_DOMAIN) => vec![socket.domain],
            (SOL_SOCKET, SO_ACCEPTCONN) => vec![socket.protocol.is_listening().into()],
            (SOL_SOCKET, SO_PEERCRED) => {
                socket.protocol.peer().unwrap_or([0, u32::MAX, u32::MAX]).map(|id| id as i32).into()
            }
            (IPPROTO_TCP, TCP_INFO) => socket.protocol.tcp_info().ok_or(NOT_SUPPORTED)?.words(),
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
