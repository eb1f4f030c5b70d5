//! UDP sockets, on the engine's datagrams.

use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::Waker;

use libc::{EPOLLERR, EPOLLIN, EPOLLOUT};
use stormglass_lab::world::engine::glass::net::{Owner, UdpKey, UdpState};

use super::address::{Address, wildcard};
use super::{Options, Protocol};
use crate::kernel::pipe::when;
use crate::kernel::process::Process;
use crate::kernel::wait::WaitQueue;
use crate::kernel::{AGAIN, Errno, Kernel, Result, Unsupported, require};

pub struct Udp {
    kernel: Rc<Kernel>,
    owner: Owner,
    domain: i32,
    /// None until it is bound.
    key: Cell<Option<UdpKey>>,
    /// The address that the program bound.
    bound: Cell<Option<IpAddr>>,
    queue: WaitQueue,
}

impl Udp {
    pub fn new(process: &Process, domain: i32) -> Self {
        let (key, bound, queue) = Default::default();
        Self { kernel: process.kernel.clone(), owner: process.owner, domain, key, bound, queue }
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
}

impl Drop for Udp {
    fn drop(&mut self) {
        let _ = self.kernel.net(|net, _| Ok(self.key.get().map(|key| net.udp_close(key))));
    }
}

impl Protocol for Udp {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        EPOLLOUT | self.state().map_or(0, |state| when(state.next.is_some(), EPOLLIN) | when(state.failed, EPOLLERR))
    }

    fn bind(&self, _: &Process, address: Address, options: &Options) -> Result<()> {
        require(self.key.get().is_none(), libc::EINVAL)?;
        let address = address.inet(libc::EADDRNOTAVAIL)?;
        let binding = options.binding(address);
        self.key.set(Some(
            self.kernel.net(|net, _| net.udp_bind(self.owner, binding).map_err(|error| options.bind_error(error)))?,
        ));
        self.bound.set(Some(address.ip()));
        self.state();
        Ok(())
    }

    fn connect(&self, process: &Process, address: Address, _: &Options) -> Result<()> {
        let (to, key) = (address.inet(libc::ENETUNREACH)?, self.bound_key(process)?);
        self.bound.set(None);
        self.kernel.net(|net, _| Ok(net.udp_connect(key, to)?))
    }

    fn send(&self, process: &Process, bytes: &[u8], to: Option<Address>) -> Result {
        let (to, key) = (to.map(|to| to.inet(libc::ENETUNREACH)).transpose()?, self.bound_key(process)?);
        self.kernel.net(|net, cx| Ok(net.udp_send(cx, key, to, bytes.to_vec())?)).map(|()| bytes.len())
    }

    fn receive(&self, into: &mut [u8], peek: bool) -> Result<(usize, Option<Address>)> {
        let key = self.key.get().ok_or(AGAIN)?;
        let (from, payload) = self.kernel.net(|net, _| net.udp_receive(key, peek)?.ok_or(AGAIN))?;
        let fits = payload.len().min(into.len());
        into[..fits].copy_from_slice(&payload[..fits]);
        Ok((payload.len(), Some(Address::Inet(from))))
    }

    fn available(&self) -> usize {
        self.state().and_then(|state| state.next).unwrap_or(0)
    }

    fn shutdown(&self, _: bool, _: bool) -> Result<()> {
        Err(Unsupported("a UDP socket"))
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
