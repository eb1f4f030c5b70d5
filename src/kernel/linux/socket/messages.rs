//! `sendmsg` and `recvmsg`, and their forms for several messages.

use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use libc::{IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET};
use stormglass_lab::base::ProcessId;

use super::options::HOPS;
use super::{Address, Options, Peer};
use crate::linux::descriptor::Description;
use crate::linux::fs::File;
use crate::linux::io::Buffers;
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::{Absent, Errno, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

/// Of `struct mmsghdr`, and the offset of its `msg_len`.
const ENTRY: usize = 64;
const ENTRY_LEN: usize = 56;
/// Of `struct cmsghdr`.
const HEADER: usize = 16;
/// `SCM_MAX_FD`.
const MOST_RIGHTS: usize = 253;

/// What a Unix socket carries beside its bytes.
#[derive(Default, Clone)]
pub struct Control {
    pub rights: Vec<Rc<Description>>,
    pub sender: Option<Peer>,
    /// The program that has passed a TCP or UDP socket. The network closes that socket when the program ends.
    socket_owner: Option<ProcessId>,
}

/// The control messages that a `recvmsg` returns.
struct ControlBuffer {
    bytes: Vec<u8>,
    room: usize,
    is_truncated: bool,
}

impl ControlBuffer {
    /// For the data of one more message.
    const fn room_for_data(&self) -> Option<usize> {
        self.room.checked_sub(self.bytes.len() + HEADER)
    }

    fn put(&mut self, level: i32, kind: i32, data: &[u8]) {
        let Some(room) = self.room_for_data() else {
            self.is_truncated = true;
            return;
        };
        let fitting = &data[..data.len().min(room)];
        self.is_truncated |= fitting.len() < data.len();

        self.bytes.extend((HEADER + fitting.len()).to_ne_bytes());
        self.bytes.extend([level, kind].map(i32::to_ne_bytes).concat());
        self.bytes.extend(fitting);
        self.bytes.resize(self.bytes.len().next_multiple_of(8).min(self.room), 0);
    }
}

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
    pub async fn sendmsg(&self, fd: Arg, header: Ptr, flags: i32) -> Result {
        let [name, name_len, vector, count, control, control_len] = header.read::<[Arg; 6]>()?;
        let control = self.read_control(control.ptr(), control_len.size())?;
        self.send(fd, Buffers::vector(vector, count)?, flags, (name.ptr(), name_len.int()), control).await
    }

    fn read_control(&self, messages: Ptr, total: usize) -> Result<Control> {
        let mut control = Control::default();
        let mut at = 0;

        while at + HEADER <= total {
            let len = messages.add(at).read::<u64>()? as usize;
            require((HEADER..=total - at).contains(&len), libc::EINVAL)?;
            let data = messages.add(at + HEADER);

            match messages.add(at + 8).read::<[i32; 2]>()? {
                [SOL_SOCKET, libc::SCM_RIGHTS] => {
                    let count = (len - HEADER) / 4;
                    require(control.rights.len() + count <= MOST_RIGHTS, libc::EINVAL)?;
                    for fd in data.read_all::<i32>(count)? {
                        let passed = self.files.by_number(fd)?;
                        if let Some(file) = passed.object_as::<File>() {
                            file.note_passed();
                        }
                        if passed.socket().is_ok_and(|socket| [libc::AF_INET, libc::AF_INET6].contains(&socket.domain))
                        {
                            control.socket_owner = Some(self.owner.process);
                        }
                        control.rights.push(passed);
                    }
                }
                [SOL_SOCKET, libc::SCM_CREDENTIALS] => {
                    control.sender = Some(data.read()?);
                    require(self.is_privileged() || control.sender == Some(self.as_peer()), libc::EPERM)?;
                }
                [IPPROTO_IP | IPPROTO_IPV6, _] => _ = self.ignore("`sendmsg` with a control message for IP")?,
                _ => return Err(Absent("an unknown control message", libc::EINVAL)),
            }
            at += len.next_multiple_of(8);
        }
        Ok(control)
    }

    pub(super) fn as_peer(&self) -> Peer {
        let [user, group] = self.user();
        [self.pid, user, group]
    }

    pub async fn recvmsg(&self, fd: Arg, header: Ptr, flags: i32) -> Result {
        let [name, _, vector, count, control, room] = header.read::<[Arg; 6]>()?;
        let description = self.files.get(fd)?;
        let options = &description.socket()?.options;
        let buffers = Buffers::vector(vector, count)?;
        let received = self.receive(fd, &buffers, flags, name.ptr(), header.add(8)).await?;
        if received.control.socket_owner.is_some_and(|owner| owner != self.owner.process) {
            return Err(Unsupported("a TCP or UDP socket from a program that was started separately"));
        }

        let mut messages = ControlBuffer { bytes: Vec::new(), room: room.size(), is_truncated: false };
        if let Some(Address::Inet(sender)) = received.sender {
            self.put_packet_details(&mut messages, options, sender.ip())?;
        }
        if let Some(sender) = received.control.sender.filter(|_| options.int((SOL_SOCKET, libc::SO_PASSCRED)) != 0) {
            messages.put(SOL_SOCKET, libc::SCM_CREDENTIALS, &sender.map(u32::to_ne_bytes).concat());
        }
        self.put_rights(&mut messages, received.control.rights, flags);
        control.ptr().write_bytes(&messages.bytes)?;

        // `msg_controllen` and `msg_flags`.
        let truncated =
            when(received.len > buffers.len(), libc::MSG_TRUNC) | when(messages.is_truncated, libc::MSG_CTRUNC);
        header.add(40).write([messages.bytes.len() as i32, 0, truncated | flags & libc::MSG_CMSG_CLOEXEC])?;
        Ok(if flags & libc::MSG_TRUNC == 0 { received.len.min(buffers.len()) } else { received.len })
    }

    /// The descriptors that do not fit are closed.
    fn put_rights(&self, messages: &mut ControlBuffer, rights: Vec<Rc<Description>>, flags: i32) {
        let on_exec = when(flags & libc::MSG_CMSG_CLOEXEC != 0, libc::O_CLOEXEC);
        let room = messages.room_for_data().unwrap_or(0);

        let mut numbers = Vec::new();
        for description in rights {
            if numbers.len() + 4 <= room
                && let Ok(fd) = self.files.share(description, on_exec)
            {
                numbers.extend((fd as i32).to_ne_bytes());
            } else {
                messages.is_truncated = true;
            }
        }

        if !numbers.is_empty() {
            messages.put(SOL_SOCKET, libc::SCM_RIGHTS, &numbers);
        }
    }

    /// Differs: every packet has the default hop limit and traffic class.
    fn put_packet_details(&self, messages: &mut ControlBuffer, options: &Options, sender: IpAddr) -> Result<()> {
        let mut put = |level, option, kind, data: &[u8]| {
            if options.int((level, option)) != 0 {
                messages.put(level, kind, data);
            }
        };
        let interface = if sender.is_loopback() { 1u32 } else { 2 }.to_ne_bytes();

        if let IpAddr::V6(own) = sender {
            put(IPPROTO_IPV6, libc::IPV6_RECVPKTINFO, libc::IPV6_PKTINFO, &[&own.octets()[..], &interface].concat());
            put(IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT, libc::IPV6_HOPLIMIT, &HOPS.to_ne_bytes());
            put(IPPROTO_IPV6, libc::IPV6_RECVTCLASS, libc::IPV6_TCLASS, &[0; 4]);
            return Ok(());
        }

        let own = if sender.is_loopback() { Ipv4Addr::LOCALHOST } else { self.address()? };
        put(
            IPPROTO_IPV6,
            libc::IPV6_RECVPKTINFO,
            libc::IPV6_PKTINFO,
            &[&own.to_ipv6_mapped().octets()[..], &interface].concat(),
        );
        put(IPPROTO_IP, libc::IP_PKTINFO, libc::IP_PKTINFO, &[interface, own.octets(), own.octets()].concat());
        put(IPPROTO_IP, libc::IP_RECVTTL, libc::IP_TTL, &HOPS.to_ne_bytes());
        put(IPPROTO_IP, libc::IP_RECVTOS, libc::IP_TOS, &[0]);
        Ok(())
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
