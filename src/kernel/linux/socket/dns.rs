//! The DNS server that every host has on loopback. It asks the world's resolver, so DNS faults reach it. It has A records only.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use stormglass_lab::rt::net::lookup_host;

pub const NAME_SERVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, 53), 53);

const HEADER: usize = 12;
const A: [u8; 2] = [0, 1];
const SERVER_FAILURE: u8 = 2;
const NO_SUCH_NAME: u8 = 3;
/// In seconds, as CoreDNS's default.
const TIME_TO_LIVE: u8 = 5;

/// The name that a query asks for, and where its question ends.
fn question(query: &[u8]) -> Option<(String, usize)> {
    let (mut labels, mut at) = (Vec::new(), HEADER);
    while let len @ 1.. = usize::from(*query.get(at)?) {
        labels.push(std::str::from_utf8(query.get(at + 1..=at + len)?).ok()?);
        at += 1 + len;
    }
    (query.len() >= at + 5).then(|| (labels.join("."), at + 5))
}

/// The answer to a query; none if it is malformed.
pub async fn answer(query: Vec<u8>) -> Option<Vec<u8>> {
    let (name, end) = question(&query)?;
    let (code, mut found) = match lookup_host(&format!("{name}:0")).await {
        Ok(found) => (0, found),
        Err(error) if error.kind() == ErrorKind::TimedOut => (SERVER_FAILURE, Vec::new()),
        Err(_) => (NO_SUCH_NAME, Vec::new()),
    };
    found.retain(|address| address.is_ipv4() && query[end - 4..end - 2] == A);
    // More would not fit in 512 bytes.
    found.truncate(512_usize.saturating_sub(end) / 16);
    let mut reply = query[..end].to_vec();
    reply[2..HEADER].copy_from_slice(&[0x85, 0x80 | code, 0, 1, 0, found.len() as u8, 0, 0, 0, 0]);
    for address in found {
        if let SocketAddr::V4(address) = address {
            reply.extend([0xc0, HEADER as u8, 0, 1, 0, 1, 0, 0, 0, TIME_TO_LIVE, 0, 4]);
            reply.extend(address.ip().octets());
        }
    }
    Some(reply)
}
