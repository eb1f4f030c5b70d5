//! `sendmsg` and `recvmsg`, and their forms for several messages.

use std::net::IpAddr;

use super::Address;
use crate::linux::io::Buffers;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, Unsupported};
use crate::real::{Arg, Ptr};

/// Of `struct mmsghdr`, and the offset of its `msg_len`.
const ENTRY: usize = 64;
const ENTRY_LEN: usize = 56;
/// Of a control message with a `struct in_pktinfo`.
const PACKET_INFO: usize = 28;

/// Repeats `step` for each entry. An error after the first is not told.
async fn each(list: Ptr, count: Arg, step: impl AsyncFn(Ptr, bool) -> Result) -> Result {
    let count = (count.int() as usize).min(libc::UIO_MAXIOV as usize);
    for (done, entry) in (0..count).map(|index| list.add(ENTRY * index)).enumerate() {
        match step(entry, done == 0).await {
            Ok(len) => entry.add(ENTRY_LEN).write(len as u32)?,
            Err(Errno(_)) if done > 0 => return Ok(done),
            Err(error) => return Err(error),
        }
    }
    Ok(count)
}

impl Process {
    /// Control messages for IP only tune a packet, and are ignored.
    pub async fn sendmsg(&self, fd: Arg, header: Ptr, flags: i32) -> Result {
        let [name, name_len, vector, count, control, control_len] = header.read::<[Arg; 6]>()?;
        let mut at = 0;
        while at + 16 <= control_len.size() {
            let [len, level] = control.ptr().add(at).read::<[Arg; 2]>()?;
            if ![libc::IPPROTO_IP, libc::IPPROTO_IPV6].contains(&level.int()) {
                return Err(Unsupported("control messages"));
            }
            at += len.size().clamp(16, 1 << 16).next_multiple_of(8);
        }
        self.sendto(fd, Buffers::vector(vector, count)?, flags, name.ptr(), name_len.int()).await
    }

    pub async fn recvmsg(&self, fd: Arg, header: Ptr, flags: i32) -> Result {
        let [name, _, vector, count, control, room] = header.read::<[Arg; 6]>()?;
        let buffers = Buffers::vector(vector, count)?;
        let (count, sender) = self.receive(fd, &buffers, flags, name.ptr(), header.add(8)).await?;
        let (mut used, mut told) = (0, if count > buffers.len() { libc::MSG_TRUNC } else { 0 });
        if let Some(Address::Inet(sender)) = sender.filter(|_| self.wants_packet_info(fd)) {
            let (index, own) = match sender.ip() {
                IpAddr::V4(ip) if ip.is_loopback() => (1, ip),
                _ => (2, self.address()?),
            };
            let (own, kind) = (u32::from_ne_bytes(own.octets()), libc::IP_PKTINFO as u32);
            if room.size() < PACKET_INFO {
                told |= libc::MSG_CTRUNC;
            } else {
                control.ptr().write([PACKET_INFO as u32, 0, libc::IPPROTO_IP as u32, kind, index, own, own])?;
                used = room.size().min(PACKET_INFO.next_multiple_of(8));
            }
        }
        // `msg_controllen` and `msg_flags`.
        header.add(40).write([used as u32, 0, told as u32])?;
        Ok(if flags & libc::MSG_TRUNC == 0 { count.min(buffers.len()) } else { count })
    }

    fn wants_packet_info(&self, fd: Arg) -> bool {
        self.files
            .get(fd)
            .is_ok_and(|open| open.socket().is_ok_and(|own| own.options.int((libc::IPPROTO_IP, libc::IP_PKTINFO)) != 0))
    }

    pub async fn sendmmsg(&self, fd: Arg, list: Ptr, count: Arg, flags: i32) -> Result {
        each(list, count, async |entry, _| self.sendmsg(fd, entry, flags).await).await
    }

    /// Differs: with a timeout it returns as soon as no more messages wait.
    pub async fn recvmmsg(&self, fd: Arg, list: Ptr, count: Arg, flags: i32, timeout: Ptr) -> Result {
        let waits_once = flags & libc::MSG_WAITFORONE != 0 || timeout.given().is_some();
        let later = if waits_once { libc::MSG_DONTWAIT } else { 0 };
        each(list, count, async |entry, first| self.recvmsg(fd, entry, if first { flags } else { flags | later }).await)
            .await
    }
}
