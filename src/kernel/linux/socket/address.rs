//! Socket addresses in the kernel's formats.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libc::{AF_INET, AF_INET6, AF_UNIX};

use crate::linux::{Errno, INVALID, Result, Unsupported, require};
use crate::real::Ptr;

/// Of `struct sockaddr_storage`.
const LONGEST: i32 = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// An IPv4 address is never in its mapped form.
    Inet(SocketAddr),
    /// A path; an abstract name, which begins with NUL; or nothing.
    Unix(Vec<u8>),
    Netlink(u32),
    /// `AF_UNSPEC`, which ends a connection.
    None,
}

/// A `sockaddr_in` or `sockaddr_in6`.
pub fn encode_address(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    match address.ip() {
        IpAddr::V4(ip) => [&(AF_INET as u16).to_ne_bytes()[..], &port, &ip.octets(), &[0; 8]].concat(),
        IpAddr::V6(ip) => [&(AF_INET6 as u16).to_ne_bytes()[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat(),
    }
}

/// The wildcard address of a domain, with port 0.
pub fn wildcard(domain: i32) -> SocketAddr {
    if domain == AF_INET { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() }
}

impl Address {
    /// Reads an address for a socket of `domain`.
    pub fn read(at: Ptr, len: i32, domain: i32) -> Result<Self> {
        require((2..=LONGEST).contains(&len), libc::EINVAL)?;
        let family = i32::from(at.read::<u16>()?);
        let ip: IpAddr = match (domain, family, len) {
            (_, libc::AF_UNSPEC, _) => return Ok(Self::None),
            (libc::AF_NETLINK, libc::AF_NETLINK, 12..) => return Ok(Self::Netlink(at.add(4).read()?)),
            (AF_UNIX, AF_UNIX, _) => {
                let mut name = at.add(2).with_bytes(len as usize - 2, <[u8]>::to_vec)?;
                name.truncate(name.iter().position(|byte| *byte == 0).filter(|end| *end > 0).unwrap_or(name.len()));
                return Ok(Self::Unix(name));
            }
            (AF_INET, AF_INET, 16..) => at.add(4).read::<[u8; 4]>()?.into(),
            (AF_INET6, AF_INET6, 24..) => Ipv6Addr::from(at.add(8).read::<[u8; 16]>()?).to_canonical(),
            (AF_INET, _, 16..) | (AF_INET6, _, 24..) => return Err(Errno(libc::EAFNOSUPPORT)),
            _ => return Err(INVALID),
        };
        Ok(Self::Inet(SocketAddr::new(ip, u16::from_be(at.add(2).read()?))))
    }

    /// Writes as much as `len` has room for, and the whole length to `len`. A null pointer asks for nothing.
    pub fn write(&self, into: Ptr, len: Ptr, domain: i32) -> Result<()> {
        let Some(into) = into.given() else { return Ok(()) };
        let bytes = match self {
            Self::Inet(SocketAddr::V4(v4)) if domain == AF_INET6 => {
                encode_address((v4.ip().to_ipv6_mapped(), v4.port()).into())
            }
            Self::Inet(address) => encode_address(*address),
            Self::Netlink(port) => [libc::AF_NETLINK as u32, *port, 0].map(u32::to_ne_bytes).concat(),
            Self::None => vec![0; 2],
            Self::Unix(name) => {
                let end: &[u8] = if name.first().is_some_and(|first| *first != 0) { &[0] } else { &[] };
                [&(AF_UNIX as u16).to_ne_bytes()[..], name, end].concat()
            }
        };
        into.write_bytes(&bytes[..bytes.len().min(len.read::<u32>()? as usize)])?;
        len.write(bytes.len() as u32)
    }

    /// As an address of the simulated network. Of IPv6 that has only `::` and `::1`; others give `errno`.
    pub fn inet(self, errno: i32) -> Result<SocketAddr> {
        let Self::Inet(address) = self else { return Err(Errno(libc::EAFNOSUPPORT)) };
        match address.ip() {
            IpAddr::V4(Ipv4Addr::BROADCAST) => Err(Unsupported("broadcast")),
            IpAddr::V6(ip) if !ip.is_unspecified() && !ip.is_loopback() => Err(Errno(errno)),
            _ => Ok(address),
        }
    }
}
