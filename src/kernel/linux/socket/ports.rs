//! The ports that accepted connections keep after their listener has gone: while they are open, and in `TIME_WAIT`.
//!
//! Differs: a connection that this host has begun leaves its port at once.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::Reuse;
use stormglass_lab::base::SimTime;

use crate::linux::{Result, require};

/// `TCP_TIMEWAIT_LEN`.
const TIME_WAIT: Duration = Duration::from_secs(60);

/// The address of a listener, and what its connections have made of it.
pub struct UsedPort {
    address: SocketAddr,
    reuse: Reuse,
    open_connections: Cell<u32>,
    lingers_until: Cell<SimTime>,
}

impl UsedPort {
    pub fn note_accepted(&self) {
        self.open_connections.update(|count| count + 1);
    }

    /// Only the side that closes first goes into `TIME_WAIT`.
    pub fn note_closed(&self, now: SimTime, is_first: bool) {
        self.open_connections.update(|count| count - 1);
        if is_first {
            self.lingers_until.set(now + TIME_WAIT);
        }
    }

    fn is_in_use(&self, now: SimTime) -> bool {
        self.open_connections.get() > 0 || now < self.lingers_until.get()
    }
}

#[derive(Default)]
pub struct UsedPorts(RefCell<Vec<Rc<UsedPort>>>);

impl UsedPorts {
    pub fn clear(&self) {
        self.0.take();
    }

    /// Fails if earlier connections keep the address, and the two sockets do not both allow its reuse.
    pub fn require_free(&self, address: SocketAddr, reuse: Reuse, now: SimTime) -> Result<()> {
        let mut all = self.0.borrow_mut();
        all.retain(|port| Rc::strong_count(port) > 1 || port.is_in_use(now));

        let conflicts = |other: &Rc<UsedPort>| {
            let [own_ip, other_ip] = [address.ip(), other.address.ip()];
            let overlaps = own_ip == other_ip || own_ip.is_unspecified() || other_ip.is_unspecified();
            let is_shared = reuse.address && other.reuse.address || reuse.port && other.reuse.port;
            other.address.port() == address.port() && overlaps && other.is_in_use(now) && !is_shared
        };
        require(!all.iter().any(conflicts), libc::EADDRINUSE)
    }

    pub fn add(&self, address: SocketAddr, reuse: Reuse) -> Rc<UsedPort> {
        let port = Rc::new(UsedPort { address, reuse, open_connections: Cell::new(0), lingers_until: Cell::default() });
        self.0.borrow_mut().push(port.clone());
        port
    }
}
