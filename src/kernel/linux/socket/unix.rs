//! Unix sockets, between the guests of one host. Differs: the queues of listeners and of datagrams have no limit.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, SOCK_STREAM};
use stormglass_lab::base::HostId;
use stormglass_lab::world::disk::FileId;

use super::{Address, NOT_SUPPORTED, Options, Protocol};
use crate::linux::pipe::{Channel, when};
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, INVALID, Result, Unsupported, require};

/// `net.core.wmem_default`.
const BUFFER: usize = 212_992;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    File(FileId),
    Abstract(HostId, Vec<u8>),
}

/// The sockets that are bound.
#[derive(Default)]
pub struct UnixNames(RefCell<BTreeMap<Name, Weak<Unix>>>);

struct Peer {
    socket: Weak<Unix>,
    name: Vec<u8>,
    /// Of a stream: what comes in, and what goes out.
    channels: Option<[Rc<Channel>; 2]>,
}

pub struct Unix {
    this: Weak<Self>,
    kind: i32,
    name: RefCell<Vec<u8>>,
    peer: RefCell<Option<Peer>>,
    /// The connections to accept, once it listens.
    backlog: RefCell<Option<VecDeque<Rc<Self>>>>,
    /// Each with its sender's name.
    datagrams: RefCell<VecDeque<(Vec<u8>, Vec<u8>)>>,
    /// The peer closed with unread bytes.
    reset: Cell<bool>,
    queue: WaitQueue,
}

impl Unix {
    pub fn new(kind: i32) -> Rc<Self> {
        let (name, peer, backlog, datagrams, reset, queue) = Default::default();
        Rc::new_cyclic(|this| Self { this: this.clone(), kind, name, peer, backlog, datagrams, reset, queue })
    }

    pub fn pair(kind: i32) -> [Rc<Self>; 2] {
        let ends = [Self::new(kind), Self::new(kind)];
        ends[0].join(&ends[1]);
        ends
    }

    fn join(&self, other: &Self) {
        let channel = |to: &Self, from: &Self| Channel::new(BUFFER, to.queue.clone(), from.queue.clone());
        let channels = (self.kind == SOCK_STREAM).then(|| [channel(self, other), channel(other, self)]);
        other.set_peer(self, channels.clone().map(|[input, output]| [output, input]));
        self.set_peer(other, channels);
    }

    fn set_peer(&self, peer: &Self, channels: Option<[Rc<Channel>; 2]>) {
        self.peer.replace(Some(Peer { socket: peer.this.clone(), name: peer.name.borrow().clone(), channels }));
        self.queue.wake();
    }

    fn channels(&self) -> Option<[Rc<Channel>; 2]> {
        self.peer.borrow().as_ref()?.channels.clone()
    }

    fn find(&self, process: &Process, address: Address) -> Result<Rc<Self>> {
        let name = match address {
            Address::Unix(name) if name.first() == Some(&0) => Name::Abstract(process.host(), name),
            Address::Unix(path) => Name::File(process.find_path(&path)?),
            _ => return Err(INVALID),
        };
        let found = process.kernel.unix_sockets.0.borrow().get(&name).and_then(Weak::upgrade);
        let found = found.ok_or(Errno(libc::ECONNREFUSED))?;
        require(found.kind == self.kind, libc::EPROTOTYPE).map(|()| found)
    }
}

impl Drop for Unix {
    fn drop(&mut self) {
        let Some(Peer { socket, channels: Some([input, output]), .. }) = self.peer.take() else { return };
        socket.upgrade().inspect(|peer| peer.reset.set(input.len() > 0));
        input.close(false);
        output.close(true);
    }
}

impl Protocol for Unix {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        if self.kind != SOCK_STREAM {
            return EPOLLOUT | when(!self.datagrams.borrow().is_empty(), EPOLLIN);
        }
        if let Some(backlog) = &*self.backlog.borrow() {
            return when(!backlog.is_empty(), EPOLLIN);
        }
        let Some([input, output]) = self.channels() else { return EPOLLOUT | EPOLLHUP };
        let closed = |channel: &Channel| channel.reader_gone.get() || channel.writer_gone.get();
        when(input.len() > 0, EPOLLIN)
            | when(closed(&input), EPOLLIN | EPOLLRDHUP)
            | when(output.has_room() || output.reader_gone.get(), EPOLLOUT)
            | when(closed(&input) && closed(&output), EPOLLHUP)
            | when(self.reset.get(), EPOLLERR)
    }

    fn bind(&self, process: &Process, address: Address, _: &Options) -> Result<()> {
        let Address::Unix(mut text) = address else { return Err(INVALID) };
        if text.is_empty() {
            text = format!("\0{:05x}", process.kernel.next_id()).into();
        }
        require(self.name.borrow().is_empty(), libc::EINVAL)?;
        let name = match text.first() {
            Some(0) => Name::Abstract(process.host(), text.clone()),
            _ => Name::File(process.create_socket_file(&text)?),
        };
        let mut names = process.kernel.unix_sockets.0.borrow_mut();
        names.retain(|_, socket| socket.strong_count() > 0);
        require(!names.contains_key(&name), libc::EADDRINUSE)?;
        names.insert(name, self.this.clone());
        self.name.replace(text);
        Ok(())
    }

    fn connect(&self, process: &Process, address: Address, _: &Options) -> Result<()> {
        let target = self.find(process, address)?;
        if self.kind != SOCK_STREAM {
            self.set_peer(&target, None);
            return Ok(());
        }
        require(self.peer.borrow().is_none(), libc::EISCONN)?;
        require(target.is_listening(), libc::ECONNREFUSED)?;
        let accepted = Self::new(self.kind);
        accepted.name.replace(target.name.borrow().clone());
        self.join(&accepted);
        target.backlog.borrow_mut().get_or_insert_default().push_back(accepted);
        target.queue.wake();
        Ok(())
    }

    fn listen(&self, _: u32) -> Result<()> {
        require(self.kind == SOCK_STREAM, libc::EOPNOTSUPP)?;
        require(!self.name.borrow().is_empty() && self.peer.borrow().is_none(), libc::EINVAL)?;
        self.backlog.borrow_mut().get_or_insert_default();
        Ok(())
    }

    fn is_listening(&self) -> bool {
        self.backlog.borrow().is_some()
    }

    fn accept(&self) -> Result<(Rc<dyn Protocol>, Address)> {
        let refusal = if self.kind == SOCK_STREAM { INVALID } else { NOT_SUPPORTED };
        let accepted = self.backlog.borrow_mut().as_mut().ok_or(refusal)?.pop_front().ok_or(AGAIN)?;
        let peer = accepted.address(true)?;
        Ok((accepted, peer))
    }

    fn send(&self, process: &Process, bytes: &[u8], to: Option<Address>) -> Result {
        if self.kind == SOCK_STREAM {
            return self.channels().ok_or(Errno(libc::ENOTCONN))?[1].write(bytes);
        }
        require(bytes.len() <= BUFFER, libc::EMSGSIZE)?;
        let peer = || {
            self.peer.borrow().as_ref().ok_or(Errno(libc::ENOTCONN))?.socket.upgrade().ok_or(Errno(libc::ECONNREFUSED))
        };
        let target = to.map_or_else(peer, |to| self.find(process, to))?;
        target.datagrams.borrow_mut().push_back((self.name.borrow().clone(), bytes.to_vec()));
        target.queue.wake();
        Ok(bytes.len())
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<(usize, Option<Address>)> {
        if self.kind == SOCK_STREAM {
            let [input, _] = self.channels().ok_or(INVALID)?;
            require(input.len() > 0 || !self.reset.take(), libc::ECONNRESET)?;
            return Ok((input.read(into, peek)?, None));
        }
        let mut datagrams = self.datagrams.borrow_mut();
        let (from, payload) = if peek { datagrams.front().cloned() } else { datagrams.pop_front() }.ok_or(AGAIN)?;
        let fits = payload.len().min(into.len());
        into[..fits].copy_from_slice(&payload[..fits]);
        Ok((payload.len(), (!from.is_empty()).then_some(Address::Unix(from))))
    }

    fn available(&self) -> usize {
        let next = self.datagrams.borrow().front().map(|(_, payload)| payload.len());
        next.or_else(|| self.channels().map(|[input, _]| input.len())).unwrap_or(0)
    }

    fn shutdown(&self, reading: bool, writing: bool) -> Result<()> {
        let [input, output] = self.channels().ok_or(Unsupported("a Unix socket that is no connected stream"))?;
        reading.then(|| input.close(false));
        writing.then(|| output.close(true));
        Ok(())
    }

    fn address(&self, of_peer: bool) -> Result<Address> {
        let peer = || self.peer.borrow().as_ref().map(|peer| peer.name.clone()).ok_or(Errno(libc::ENOTCONN));
        Ok(Address::Unix(if of_peer { peer()? } else { self.name.borrow().clone() }))
    }

    fn take_error(&self) -> i32 {
        when(self.reset.take(), libc::ECONNRESET)
    }
}
