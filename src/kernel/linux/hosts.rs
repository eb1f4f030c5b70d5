//! What the processes of one host share, from its boot to its next power loss.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_lab::base::{HostId, SimTime};

use super::Kernel;
use super::socket::UsedPorts;

#[derive(Default)]
pub struct Host {
    /// The host's monotonic time at its boot.
    pub booted: SimTime,
    /// The latest reading of the monotonic clock, in nanoseconds. No process may read an earlier time after it.
    pub reading: Rc<Cell<u64>>,
    /// How many executables run.
    pub executables: Cell<u32>,
    pub ports: UsedPorts,
}

#[derive(Default)]
pub struct Hosts(RefCell<BTreeMap<HostId, Rc<Host>>>);

impl Kernel {
    pub(super) fn host(&self, id: HostId) -> Rc<Host> {
        let booted = self.clocks_of(id).map(|clocks| clocks.booted()).unwrap_or_default();
        let mut hosts = self.hosts.0.borrow_mut();

        match hosts.get(&id) {
            Some(host) if host.booted == booted => host.clone(),
            _ => hosts.entry(id).insert_entry(Rc::new(Host { booted, ..Host::default() })).get().clone(),
        }
    }

    /// The host gets a new network namespace, in which no earlier connection lingers.
    pub fn renew_network(&self, id: HostId) {
        self.host(id).ports.clear();
    }
}
