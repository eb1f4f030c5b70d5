//! UDP sockets, on the engine's datagrams.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::task::Waker;

use libc::{EPOLLERR, EPOLLIN, EPOLLOUT};
use stormglass_lab::__private::SocketDetails;
use stormglass_lab::base::HostId;
use stormglass_lab::world::engine::glass::net::{Owner, UdpKey, UdpState};

use super::address::{Address, wildcard};
use super::{Options, Protocol, Received, dns};
use crate::linux::copies::Copies;
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, Kernel, Result, require};

/// The members of multicast groups: how many sockets of a host have joined.
#[derive(Default)]
pub struct Groups(RefCell<BTreeMap<(Ipv4Addr, HostId), usize>>);

/// The address of the DNS server, and what it has answered.
type Answer = (SocketAddr, Vec<u8>);

pub struct Udp {
    kernel: Rc<Kernel>,
    owner: Owner,
    domain: i32,
    /// None until it is bound.
    key: Cell<Option<UdpKey>>,
    /// The address that the program bound.
    bound: Cell<Option<IpAddr>>,
    queue: WaitQueue,
    answers: Rc<RefCell<VecDeque<Answer>>>,
    groups: RefCell<BTreeSet<Ipv4Addr>>,
    read_shut: Cell<bool>,
    write_shut: Cell<bool>,
}

impl Udp {
    pub fn new(process: &Process, domain: i32) -> Self {
        let (key, bound, queue, answers, groups) = Default::default();
        Self {
            kernel: process.kernel.clone(),
            owner: process.owner,
            domain,
            key,
            bound,
            queue,
            answers,
            groups,
            read_shut: Cell::new(false),
            write_shut: Cell::new(false),
        }
    }

    /// It also asks the engine to wake the queue at the next change.
    fn state(&self) -> Option<UdpState> {
        let key = self.key.get()?;
        self.kernel.net(|net, _| Ok(net.udp_state(key, &self.queue.waker())?)).ok()
    }

    /// Binds to a free port if need be.
    fn bound_key(&self, process: &Process) -> Result<UdpKey> {
        if self.key.get().is_none() {
            self.bind(process, Address::Inet(wildcard(self.domain)), &Options::default())?;
        }
        self.key.get().ok_or(AGAIN)
    }

    fn ask_name_server(&self, process: &Process, server: SocketAddr, query: Vec<u8>) {
        let asker = dns::Asker::of(process);
        let (answers, queue) = (self.answers.clone(), self.queue.clone());
        crate::real::spawn(&*self.kernel.world, "dns", async move {
            let answer = asker.answer(&query, dns::Transport::Udp).await;
            answers.borrow_mut().extend(answer.map(|answer| (server, answer)));
            queue.wake();
        });
    }

    /// Each member's host gets a datagram of its own, so the faults of its link reach it.
    fn multicast(&self, key: UdpKey, group: SocketAddr, bytes: &[u8]) -> Result<()> {
        for ((_, host), _) in
            self.kernel.groups.0.borrow().iter().filter(|((own, _), count)| *own == group.ip() && **count > 0)
        {
            self.kernel.tell_net(|net, cx| {
                let _ =
                    net.address(*host).map(|ip| net.udp_send(cx, key, Some((ip, group.port()).into()), bytes.to_vec()));
            })?;
        }
        Ok(())
    }
}

impl Drop for Udp {
    fn drop(&mut self) {
        self.groups.clone().into_inner().into_iter().for_each(|group| _ = self.join(group, false));
        let _ = self.kernel.net(|net, _| Ok(self.key.get().map(|key| net.udp_close(key))));
    }
}

impl Protocol for Udp {
    fn copy(&self, into: &Process, _: &mut Copies) -> Option<Rc<dyn Protocol>> {
        self.key.get().is_none().then(|| Rc::new(Self::new(into, self.domain)) as _)
    }

    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        EPOLLOUT
            | when(!self.answers.borrow().is_empty() || self.read_shut.get(), EPOLLIN)
            | self.state().map_or(0, |state| when(state.next.is_some(), EPOLLIN) | when(state.failed, EPOLLERR))
    }

    fn bind(&self, _: &Process, address: Address, options: &Options) -> Result<()> {
        require(self.key.get().is_none(), libc::EINVAL)?;
        let address = address.inet(libc::EADDRNOTAVAIL)?;
        let binding = if address.ip().is_multicast() {
            (Ipv4Addr::UNSPECIFIED, address.port()).into()
        } else {
            options.binding(address)
        };
        self.key.set(Some(
            self.kernel.net(|net, _| Ok(SocketDetails(net).udp_bind(self.owner, binding, options.reuse())?))?,
        ));
        self.bound.set(Some(address.ip()));
        self.state();
        Ok(())
    }

    fn connect(&self, process: &Process, address: Address, _: &Options) -> Result<()> {
        if address == Address::None {
            // Differs: it loses a port that it has bound, too.
            return self.kernel.tell_net(|net, _| self.key.take().into_iter().for_each(|key| net.udp_close(key)));
        }
        let (to, key) = (address.inet(libc::ENETUNREACH)?, self.bound_key(process)?);
        process.require_route(to)?;
        self.bound.set(None);
        self.kernel.net(|net, _| Ok(net.udp_connect(key, to)?))
    }

    fn send(&self, process: &Process, bytes: &[u8], to: Option<Address>) -> Result {
        require(!self.write_shut.get(), libc::EPIPE)?;
        let (to, key) = (to.map(|to| to.inet(libc::ENETUNREACH)).transpose()?, self.bound_key(process)?);
        if let Some(to) = to {
            process.require_route(to)?;
        }

        match to.or_else(|| self.state()?.peer) {
            Some(to) if process.is_name_server(to) => self.ask_name_server(process, to, bytes.to_vec()),
            Some(group) if group.ip().is_multicast() => self.multicast(key, group, bytes)?,
            _ => self.kernel.net(|net, cx| Ok(net.udp_send(cx, key, to, bytes.to_vec())?))?,
        }
        Ok(bytes.len())
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<Received> {
        if self.read_shut.get() && self.available() == 0 {
            return Ok(Received::default());
        }

        let key = self.key.get().ok_or(AGAIN)?;
        let answer = if peek { self.answers.borrow().front().cloned() } else { self.answers.borrow_mut().pop_front() };
        let (from, payload) = match answer {
            Some(answer) => answer,
            None => self.kernel.net(|net, _| net.udp_receive(key, peek)?.ok_or(AGAIN))?,
        };
        Ok(Received::datagram(&payload, into, Some(Address::Inet(from))))
    }

    fn available(&self) -> usize {
        self.answers.borrow().front().map(|(_, answer)| answer.len()).or_else(|| self.state()?.next).unwrap_or(0)
    }

    fn join(&self, group: Ipv4Addr, joins: bool) -> Result<()> {
        require(group.is_multicast(), libc::EINVAL)?;
        let (mut own, mut all) = (self.groups.borrow_mut(), self.kernel.groups.0.borrow_mut());
        let count = all.entry((group, self.owner.host)).or_default();
        if joins {
            require(own.insert(group), libc::EADDRINUSE).map(|()| *count += 1)
        } else {
            require(own.remove(&group), libc::EADDRNOTAVAIL).map(|()| *count -= 1)
        }
    }

    /// As in Linux, it acts even where it fails for lack of a peer.
    fn shutdown(&self, reading: bool, writing: bool) -> Result<()> {
        self.read_shut.update(|shut| shut || reading);
        self.write_shut.update(|shut| shut || writing);
        self.queue.wake();
        self.address(true).map(drop)
    }

    fn address(&self, of_peer: bool) -> Result<Address> {
        let state = self.state();
        if of_peer {
            return state.and_then(|state| state.peer).map(Address::Inet).ok_or(Errno(libc::ENOTCONN));
        }
        let own = state.map_or(wildcard(self.domain), |state| state.local);
        Ok(Address::Inet(SocketAddr::new(self.bound.get().unwrap_or(own.ip()), own.port())))
    }

    fn take_error(&self) -> i32 {
        match self.key.get().map(|key| self.kernel.net(|net, _| Ok(net.udp_take_error(key)?))) {
            Some(Err(Errno(errno))) => errno,
            _ => 0,
        }
    }

    fn apply(&self, options: &Options) {
        if let Some((key, size)) = self.key.get().zip(options.receive_buffer()) {
            let _ = self.kernel.tell_net(|net, _| net.udp_set_buffer(key, size as usize));
        }
    }
}
