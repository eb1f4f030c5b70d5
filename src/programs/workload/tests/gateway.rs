//! The network as a test command sees it. It reaches the published ports on `localhost`, as it does on the user's machine.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use stormglass_kernel::container::Gateway;
use stormglass_kernel::linux::Kernel;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::world::engine::World;

use crate::Scenario;
use crate::scenario::TEST_RUNNER;
use crate::stage::kernel;
use crate::workload::address_of;

pub struct TestGateway {
    world: Rc<dyn World>,
    kernel: Rc<Kernel>,
    runner: HostId,
    /// By the port of the machine: the host of the container, and its port.
    published: BTreeMap<u16, (HostId, u16)>,
    /// The service that the tests name. A test that is made for its container expects its ports on `localhost`.
    service: Option<HostId>,
    /// How many messages the present run of the command has sent.
    pub sent: Cell<u64>,
    /// No message leaves after so many.
    pub most: Cell<Option<u64>>,
}

impl TestGateway {
    pub fn new(sim: &Sim, scenario: &Scenario) -> Self {
        let mut published = BTreeMap::new();
        for container in &scenario.deployment.containers {
            for (outer, inner) in &container.published {
                published.entry(*outer).or_insert((sim.machine(&container.host).0, *inner));
            }
        }

        Self {
            world: sim.lab().world.clone(),
            kernel: kernel(sim),
            runner: sim.machine(TEST_RUNNER).0,
            published,
            service: scenario.container_of_tests().map(|container| sim.machine(&container.host).0),
            sent: Cell::new(0),
            most: Cell::new(None),
        }
    }

    fn has_listener(&self, host: HostId, port: u16) -> bool {
        self.kernel.listeners(host).iter().any(|listener| listener.port == port)
    }
}

impl Gateway for TestGateway {
    fn forward(&self, port: u16) -> Option<SocketAddr> {
        // A test may start a server of its own, such as a mock.
        if self.has_listener(self.runner, port) {
            return None;
        }

        let of_service = || self.service.filter(|host| self.has_listener(*host, port)).map(|host| (host, port));
        let (host, port) = self.published.get(&port).copied().or_else(of_service)?;
        Some(SocketAddr::new(address_of(&*self.world, host)?, port))
    }

    fn lets_send(&self) -> bool {
        self.sent.update(|sent| sent + 1);
        self.most.get().is_none_or(|most| self.sent.get() <= most)
    }
}
