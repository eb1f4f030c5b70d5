//! Unix sockets, between the guests of one host: streams, datagrams and sequenced packets.
//!
//! Differs: a socket that is only held by a message in its own queue is never closed.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, SOCK_DGRAM, SOCK_STREAM};
use stormglass_lab::base::HostId;
use stormglass_lab::world::disk::FileId;

use super::{Address, Control, NOT_SUPPORTED, Options, Peer, Protocol, Received};
use crate::agent::ByteStream;
use crate::linux::copies::Copies;
use crate::linux::pipe::{Channel, when};
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, INVALID, Kernel, Result, require};

/// `net.core.wmem_default`.
const BUFFER: usize = 212_992;
/// What a queued message costs besides its payload: about Linux's `truesize`.
const OVERHEAD: usize = 768;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    File(FileId),
    Abstract(HostId, Vec<u8>),
}

/// The sockets that are bound.
#[derive(Default)]
pub struct UnixNames(RefCell<BTreeMap<Name, Weak<Unix>>>);

struct Link {
    socket: Weak<Unix>,
    name: Vec<u8>,
    /// Who had the other end when it listened or connected.
    owner: Peer,
    /// Of a connection: what comes in, and what goes out. Those of sequenced packets carry no bytes, only the ends.
    channels: Option<[Rc<Channel>; 2]>,
}

#[derive(Clone)]
struct Message {
    from: Vec<u8>,
    payload: Vec<u8>,
    control: Control,
}

struct Backlog {
    waiting: VecDeque<Rc<Unix>>,
    room: usize,
    owner: Peer,
}

#[derive(Default)]
pub struct Unix {
    this: Weak<Self>,
    kind: i32,
    name: RefCell<Vec<u8>>,
    link: RefCell<Option<Link>>,
    /// Once it listens.
    backlog: RefCell<Option<Backlog>>,
    messages: RefCell<VecDeque<Message>>,
    /// Of a stream: the bytes that have been read, and the control messages with the bytes that each came with.
    consumed: Cell<usize>,
    controls: RefCell<VecDeque<(Range<usize>, Control)>>,
    /// The peer closed with unread bytes.
    reset: Cell<bool>,
    /// Of a socket that has no connection.
    read_shut: Cell<bool>,
    queue: WaitQueue,
    /// The sockets that wait for room in its backlog or for its messages.
    senders: WaitQueue,
}

fn is_closed(channel: &Channel) -> bool {
    channel.reader_gone.get() || channel.writer_gone.get()
}

impl Unix {
    pub fn new(kind: i32) -> Rc<Self> {
        Rc::new_cyclic(|this| {
            let mut socket = Self::default();
            socket.this = this.clone();
            socket.kind = kind;
            socket
        })
    }

    pub fn pair(process: &Process, kind: i32) -> [Rc<Self>; 2] {
        let ends = [Self::new(kind), Self::new(kind)];
        ends[0].join(&ends[1], [process.as_peer(); 2]);
        ends
    }

    fn join(&self, other: &Self, [own_owner, other_owner]: [Peer; 2]) {
        let channel = |to: &Self, from: &Self| Channel::new(BUFFER, to.queue.clone(), from.queue.clone());
        let channels = (self.kind != SOCK_DGRAM).then(|| [channel(self, other), channel(other, self)]);

        other.link_to(self, own_owner, channels.clone().map(|[input, output]| [output, input]));
        self.link_to(other, other_owner, channels);
    }

    fn link_to(&self, peer: &Self, owner: Peer, channels: Option<[Rc<Channel>; 2]>) {
        self.link.replace(Some(Link { socket: peer.this.clone(), name: peer.name.borrow().clone(), owner, channels }));
        self.queue.wake();
    }

    fn channels(&self) -> Option<[Rc<Channel>; 2]> {
        self.link.borrow().as_ref()?.channels.clone()
    }

    fn other_end(&self) -> Result<Rc<Self>> {
        self.link.borrow().as_ref().ok_or(Errno(libc::ENOTCONN))?.socket.upgrade().ok_or(Errno(libc::ECONNREFUSED))
    }

    fn find(&self, process: &Process, address: Address) -> Result<Rc<Self>> {
        let name = match address {
            Address::Unix(name) if name.first() == Some(&0) => Name::Abstract(process.owner.host, name),
            Address::Unix(path) => Name::File(process.find_socket(&path)?),
            _ => return Err(INVALID),
        };

        self.find_named(&process.kernel, &name)
    }

    fn find_named(&self, kernel: &Kernel, name: &Name) -> Result<Rc<Self>> {
        let found = kernel.unix_sockets.0.borrow().get(name).and_then(Weak::upgrade);
        let found = found.ok_or(Errno(libc::ECONNREFUSED))?;
        require(found.kind == self.kind, libc::EPROTOTYPE).map(|()| found)
    }

    fn enter_backlog(&self, target: &Self, caller: Peer) -> Result<()> {
        let mut backlog = target.backlog.borrow_mut();
        let backlog = backlog.as_mut().filter(|_| !target.read_shut.get()).ok_or(Errno(libc::ECONNREFUSED))?;
        if backlog.waiting.len() >= backlog.room {
            target.senders.add(&self.queue.waker());
            return Err(AGAIN);
        }

        let accepted = Self::new(self.kind);
        accepted.name.replace(target.name.borrow().clone());
        self.join(&accepted, [caller, backlog.owner]);

        backlog.waiting.push_back(accepted);
        target.queue.wake();
        Ok(())
    }

    /// Whether another message fits. If not, `sender` is woken when that changes.
    fn takes_message_from(&self, sender: &Self) -> bool {
        let queued: usize = self.messages.borrow().iter().map(|message| message.payload.len() + OVERHEAD).sum();
        if queued >= BUFFER {
            self.senders.add(&sender.queue.waker());
        }
        queued < BUFFER
    }

    fn send_bytes(&self, bytes: &[u8], control: &mut Control) -> Result {
        let [_, output] = self.channels().ok_or(Errno(libc::ENOTCONN))?;
        let count = output.write(bytes)?;

        if count > 0 && (!control.rights.is_empty() || control.sender.is_some()) {
            let reader = self.other_end()?;
            let end = reader.consumed.get() + output.len();
            reader.controls.borrow_mut().push_back((end - count..end, std::mem::take(control)));
        }
        Ok(count)
    }

    /// A read ends with the bytes that came with a control message.
    fn receive_bytes(&self, into: &mut [u8], peek: bool) -> Result<Received> {
        let [input, _] = self.channels().ok_or(INVALID)?;
        require(input.len() > 0 || !self.reset.take(), libc::ECONNRESET)?;

        let mut controls = self.controls.borrow_mut();
        let start = self.consumed.get();
        let most = controls.front().map_or(into.len(), |(bytes, _)| into.len().min(bytes.end - start));
        let len = input.read(&mut into[..most], peek)?;

        let reached = controls.front().filter(|(bytes, _)| bytes.start < start + len).map(|(_, own)| own.clone());
        if !peek {
            self.consumed.set(start + len);
            controls.pop_front_if(|_| reached.is_some());
        }

        let mut control = reached.unwrap_or_default();
        control.sender = control.sender.or_else(|| self.peer());
        let sender = self.address(true).ok().filter(|name| *name != Address::Unix(Vec::new()));
        Ok(Received { len, sender, control })
    }
}

impl Kernel {
    /// Connects to the stream socket that is bound to a file, as root from outside of every container.
    pub fn connect_unix(&self, file: FileId) -> io::Result<Rc<dyn ByteStream>> {
        let socket = Unix::new(SOCK_STREAM);
        let target = socket.find_named(self, &Name::File(file))?;

        socket.enter_backlog(&target, [0; 3])?;
        Ok(socket)
    }
}

impl Unix {
    fn poll_result(&self, waker: &Waker, result: Result) -> Poll<io::Result<usize>> {
        if result == Err(AGAIN) {
            self.queue.add(waker);
            return Poll::Pending;
        }
        Poll::Ready(Ok(result?))
    }
}

impl ByteStream for Unix {
    fn poll_read(&self, waker: &Waker, into: &mut [u8]) -> Poll<io::Result<usize>> {
        self.poll_result(waker, self.receive_bytes(into, false).map(|received| received.len))
    }

    fn poll_write(&self, waker: &Waker, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_result(waker, self.send_bytes(bytes, &mut Control::default()))
    }
}

impl Drop for Unix {
    fn drop(&mut self) {
        self.senders.wake();
        let Some(Link { socket, channels: Some([input, output]), .. }) = self.link.take() else { return };

        if let Some(peer) = socket.upgrade() {
            peer.reset.set(input.len() > 0 || !self.messages.borrow().is_empty());
        }
        input.close(false);
        output.close(true);
    }
}

impl Protocol for Unix {
    /// Only the streams of `socketpair` are known to stay within a family.
    fn copy(&self, _: &Process, copies: &mut Copies) -> Option<Rc<dyn Protocol>> {
        let link = self.link.borrow();
        let link = link.as_ref().filter(|link| link.name.is_empty() && self.name.borrow().is_empty())?;
        if self.kind != SOCK_STREAM || !self.controls.borrow().is_empty() {
            return None;
        }

        let mut copy_of = |end: &Self| copies.once(end, |_| Some(Self::new(SOCK_STREAM)));
        let own = copy_of(self)?;
        if own.link.borrow().is_none() {
            let peer = link.socket.upgrade().map_or_else(|| Some(Self::new(SOCK_STREAM)), |peer| copy_of(&peer))?;
            own.join(&peer, [link.owner; 2]);

            for (channel, original) in own.channels()?.iter().zip(self.channels()?) {
                channel.take_state_of(&original);
            }
        }
        Some(own)
    }

    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        let shut = when(self.read_shut.get(), EPOLLIN | EPOLLRDHUP);
        if let Some(backlog) = &*self.backlog.borrow() {
            return shut | when(!backlog.waiting.is_empty(), EPOLLIN);
        }

        let has_message = !self.messages.borrow().is_empty();
        let may_send = self.other_end().ok().is_none_or(|peer| peer.takes_message_from(self));
        if self.kind == SOCK_DGRAM {
            return shut | when(has_message, EPOLLIN) | when(may_send, EPOLLOUT);
        }

        let Some([input, output]) = self.channels() else { return EPOLLOUT | EPOLLHUP };
        when(input.len() > 0 || has_message, EPOLLIN)
            | when(is_closed(&input), EPOLLIN | EPOLLRDHUP)
            | when(output.has_room() && may_send || output.reader_gone.get(), EPOLLOUT)
            | when(is_closed(&input) && is_closed(&output), EPOLLHUP)
            | when(self.reset.get(), EPOLLERR)
    }

    fn bind(&self, process: &Process, address: Address, _: &Options) -> Result<()> {
        let Address::Unix(mut text) = address else { return Err(INVALID) };
        if text.is_empty() {
            text = format!("\0{:05x}", process.kernel.next_id()).into();
        }
        require(self.name.borrow().is_empty(), libc::EINVAL)?;
        let name = match text.first() {
            Some(0) => Name::Abstract(process.owner.host, text.clone()),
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
        if self.kind == SOCK_DGRAM {
            self.link_to(&target, [0, u32::MAX, u32::MAX], None);
            return Ok(());
        }
        require(self.link.borrow().is_none(), libc::EISCONN)?;
        require(!self.is_listening(), libc::EINVAL)?;

        self.enter_backlog(&target, process.as_peer())
    }

    fn listen(&self, process: &Process, room: u32) -> Result<()> {
        require(self.kind != SOCK_DGRAM, libc::EOPNOTSUPP)?;
        require(!self.name.borrow().is_empty() && self.link.borrow().is_none(), libc::EINVAL)?;

        let waiting = self.backlog.take().map(|old| old.waiting).unwrap_or_default();
        self.backlog.replace(Some(Backlog { waiting, room: room as usize, owner: process.as_peer() }));
        self.senders.wake();
        Ok(())
    }

    fn is_listening(&self) -> bool {
        self.backlog.borrow().is_some()
    }

    fn accept(&self) -> Result<(Rc<dyn Protocol>, Address)> {
        let refusal = if self.kind == SOCK_DGRAM { NOT_SUPPORTED } else { INVALID };
        let next = self.backlog.borrow_mut().as_mut().ok_or(refusal)?.waiting.pop_front();
        let accepted = next.ok_or(if self.read_shut.get() { INVALID } else { AGAIN })?;
        self.senders.wake();

        let peer = accepted.address(true)?;
        Ok((accepted, peer))
    }

    fn send(&self, process: &Process, bytes: &[u8], to: Option<Address>) -> Result {
        self.send_with(process, bytes, to, &mut Control::default())
    }

    fn send_with(&self, process: &Process, bytes: &[u8], to: Option<Address>, control: &mut Control) -> Result {
        if self.kind == SOCK_STREAM {
            return self.send_bytes(bytes, control);
        }
        require(bytes.len() <= BUFFER, libc::EMSGSIZE)?;
        require(self.channels().is_none_or(|[_, output]| !is_closed(&output)), libc::EPIPE)?;

        let target = match to.filter(|_| self.kind == SOCK_DGRAM) {
            Some(to) => self.find(process, to)?,
            None => self.other_end()?,
        };
        require(target.takes_message_from(self), libc::EAGAIN)?;

        control.sender.get_or_insert(process.as_peer());
        let message =
            Message { from: self.name.borrow().clone(), payload: bytes.to_vec(), control: std::mem::take(control) };
        target.messages.borrow_mut().push_back(message);
        target.queue.wake();
        Ok(bytes.len())
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<Received> {
        if self.kind == SOCK_STREAM {
            return self.receive_bytes(into, peek);
        }
        require(self.kind == SOCK_DGRAM || self.channels().is_some(), libc::ENOTCONN)?;

        let next = if peek { self.messages.borrow().front().cloned() } else { self.messages.borrow_mut().pop_front() };
        let Some(Message { from, payload, control }) = next else {
            require(!self.reset.take(), libc::ECONNRESET)?;
            let has_ended = self.read_shut.get() || self.channels().is_some_and(|[input, _]| is_closed(&input));
            return if has_ended { Ok(Received::default()) } else { Err(AGAIN) };
        };

        self.senders.wake();
        Ok(Received {
            control,
            ..Received::datagram(&payload, into, (!from.is_empty()).then_some(Address::Unix(from)))
        })
    }

    fn available(&self) -> usize {
        let next = self.messages.borrow().front().map(|message| message.payload.len());
        next.or_else(|| self.channels().map(|[input, _]| input.len())).unwrap_or(0)
    }

    fn unsent(&self) -> usize {
        self.channels().map_or(0, |[_, output]| output.len())
    }

    fn peer(&self) -> Option<Peer> {
        self.link.borrow().as_ref().map(|link| link.owner)
    }

    fn shutdown(&self, reading: bool, writing: bool) -> Result<()> {
        let Some([input, output]) = self.channels() else {
            self.read_shut.update(|shut| shut || reading);
            self.queue.wake();
            return Ok(());
        };

        if reading {
            input.close(false);
        }
        if writing {
            output.close(true);
        }
        Ok(())
    }

    fn address(&self, of_peer: bool) -> Result<Address> {
        let peer = || self.link.borrow().as_ref().map(|link| link.name.clone()).ok_or(Errno(libc::ENOTCONN));
        Ok(Address::Unix(if of_peer { peer()? } else { self.name.borrow().clone() }))
    }

    fn take_error(&self) -> i32 {
        when(self.reset.take(), libc::ECONNRESET)
    }
}
