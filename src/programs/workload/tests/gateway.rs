//! The network as a test command sees it. It reaches the published ports on `localhost`, as it does on the user's machine.
//!
//! The gateway also records the calls of each pass, and in a control it fails those that have failed under the faults.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use stormglass_kernel::container::Gateway;
use stormglass_kernel::linux::Kernel;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::SocketKey;
use stormglass_lab::world::engine::World;

use super::calls::{Answer, Call};
use super::control::{Fate, Interruptions};
use super::marks::Marks;
use super::plugin::PORT_OF_MARKS;
use crate::scenario::TEST_RUNNER;
use crate::stage::{Stage, kernel};
use crate::workload::address_of;

/// The calls of the present pass.
#[derive(Default)]
struct Traffic {
    calls: Vec<Call>,
    /// By connection: the place in `calls` of its latest call, and what becomes of that call.
    latest: BTreeMap<SocketKey, (usize, Fate)>,
    interruptions: Option<Interruptions>,
}

pub struct TestGateway {
    world: Rc<dyn World>,
    kernel: Rc<Kernel>,
    runner: HostId,
    /// By the port of the machine: the host of the container, and its port.
    published: BTreeMap<u16, (HostId, u16)>,
    /// The service that the tests name. A test that is made for its container expects its ports on `localhost`.
    service: Option<HostId>,
    traffic: RefCell<Traffic>,
    pub marks: Marks,
}

impl TestGateway {
    pub fn new(sim: &Sim, stage: &Stage) -> Self {
        let scenario = &stage.scenario;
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
            traffic: RefCell::default(),
            marks: Marks::new(sim, stage),
        }
    }

    pub fn begin_pass(&self, interruptions: Option<Interruptions>) {
        self.traffic.replace(Traffic { interruptions, ..Traffic::default() });
    }

    pub fn end_pass(&self) -> Vec<Call> {
        self.traffic.take().calls
    }

    fn has_listener(&self, host: HostId, port: u16) -> bool {
        self.kernel.listeners(host).iter().any(|listener| listener.port == port)
    }
}

impl Gateway for TestGateway {
    fn forward(&self, port: u16) -> Option<SocketAddr> {
        if port == PORT_OF_MARKS {
            self.marks.add(&*self.world);
        }

        // A test may start a server of its own, such as a mock.
        if self.has_listener(self.runner, port) {
            return None;
        }

        let of_service = || self.service.filter(|host| self.has_listener(*host, port)).map(|host| (host, port));
        let (host, port) = self.published.get(&port).copied().or_else(of_service)?;
        Some(SocketAddr::new(address_of(&*self.world, host)?, port))
    }

    fn lets_connect(&self) -> bool {
        self.traffic.borrow_mut().interruptions.as_mut().is_none_or(Interruptions::lets_connect)
    }

    fn lets_send(&self, connection: SocketKey, bytes: &[u8]) -> bool {
        let Traffic { calls, latest, interruptions } = &mut *self.traffic.borrow_mut();

        if let Some((place, fate)) = latest.get(&connection)
            && calls[*place].answer.is_none()
        {
            calls[*place].add(bytes);
            return *fate != Fate::Refused;
        }

        let call = Call::begin(bytes, self.world.world_now().elapsed());
        let fate = interruptions.as_mut().map_or(Fate::Served, |interruptions| interruptions.fate_of(&call));
        latest.insert(connection, (calls.len(), fate));
        calls.push(call);
        fate != Fate::Refused
    }

    fn lets_receive(&self, connection: SocketKey, bytes: &mut [u8]) -> bool {
        let Traffic { calls, latest, .. } = &mut *self.traffic.borrow_mut();
        let Some((place, fate)) = latest.get(&connection) else { return true };
        let call = &mut calls[*place];

        // `100 Continue` is no answer yet.
        if call.answer.is_some() || Answer::of(bytes) == Answer::Status(100) {
            return true;
        }

        let is_let_in = match fate {
            Fate::Served => true,
            Fate::Fails(status) => Answer::replace_status(bytes, *status),
            Fate::Unanswered | Fate::Refused | Fate::NeverSent => false,
        };
        if is_let_in {
            call.answer = Some(Answer::of(bytes));
            call.ended = Some(self.world.world_now().elapsed());
        }
        is_let_in
    }
}
