//! A node whose containers are guests. Its kubelet leaves orders, and `machines` carries them out between two slices of time.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use stormglass_kernel::settings::Tail;
use stormglass_kube::kube::csi::mount::is_within;
use stormglass_kube::kube::kubelet::config::{KubeletConfig, NodeConfig};
use stormglass_kube::kube::machine::{Base, Executor, Listed, Machine, MachineTimes, State};
use stormglass_kube::kube::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerSpec, ExecOutput, PodId, RuntimeError, SandboxId, Signal,
};
use stormglass_kube::kube::volume::cloud::MemoryCloud;
use stormglass_lab::Sim;
use stormglass_lab::base::lock;
use stormglass_lab::rt::chan::{oneshot, watch};
use stormglass_lab::sim::mistake;

use crate::machines::address_of;

pub const ZONE: &str = "zone-a";
pub const MOST_NODES: u8 = 100;

pub fn name_of_node(number: u8) -> String {
    format!("node-{number}")
}

/// What is left to do.
pub enum Order {
    Start(ContainerId, Box<ContainerSpec>, Tail, oneshot::Sender<bool>),
    Exec(ContainerId, Vec<String>, oneshot::Sender<ExecOutput>),
    Signal(ContainerId, Signal),
    Stop(SandboxId),
}

pub struct Container {
    pub record: ContainerRecord,
    spec: ContainerSpec,
    log: Tail,
}

impl Listed for Container {
    fn record(&self) -> &ContainerRecord {
        &self.record
    }

    fn spec(&self) -> &ContainerSpec {
        &self.spec
    }
}

/// One node. Clones are the same one.
#[derive(Clone)]
pub struct Node {
    pub base: Arc<Base<Self>>,
    pub address: Ipv4Addr,
    orders: Arc<Mutex<Vec<Order>>>,
}

impl Node {
    pub fn new(sim: &Sim, number: u8, cloud: Arc<MemoryCloud>) -> Self {
        let name = name_of_node(number);
        let address = address_of(sim, &name).unwrap_or_else(|| mistake("pods need the glass engine"));

        cloud.with(|disks, _| disks.add_machine(&name, ZONE));
        Self { base: Base::new(name, number, cloud, MachineTimes::default()), address, orders: Arc::default() }
    }

    /// Whether a container has a volume that shows this path of the node.
    pub fn shows_to_a_container(&self, path: &str) -> bool {
        let state = self.base.state();
        let mut mounts = state.containers.iter().flat_map(|container| &container.spec.mounts);
        mounts.any(|mount| is_within(path, &mount.source) || is_within(&mount.source, path))
    }

    pub fn take_orders(&self) -> Vec<Order> {
        std::mem::take(&mut *lock(&self.orders))
    }

    pub fn order(&self, order: Order) {
        lock(&self.orders).push(order);
    }

    pub async fn kubelet(self) {
        let config = NodeConfig { zone: Some(ZONE.into()), ..NodeConfig::new(&self.base.name, self.address.into()) };
        let (_never, shutdown) = watch::channel(false);
        Machine(self).kubelet(KubeletConfig::new(config), shutdown).await;
    }
}

impl Executor for Node {
    type Container = Container;
    type Own = ();

    fn base(&self) -> &Base<Self> {
        &self.base
    }

    fn host_address(&self, _: &PodId) -> Result<IpAddr, RuntimeError> {
        Ok(self.address.into())
    }

    fn launch(
        &self,
        _: &State<Self>,
        record: ContainerRecord,
        spec: ContainerSpec,
        started: oneshot::Sender<bool>,
    ) -> Result<Container, RuntimeError> {
        let log = Tail::default();
        self.order(Order::Start(record.id.clone(), Box::new(spec.clone()), log.clone(), started));

        // The container may be a plugin, for which the kubelet then looks.
        self.base.bump();
        Ok(Container { record, spec, log })
    }

    fn signal(&self, container: &Container, signal: Signal) {
        self.order(Order::Signal(container.record.id.clone(), signal));
    }

    fn exec(&self, container: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput> {
        Box::pin(async move {
            let (tell, told) = oneshot::channel();
            self.order(Order::Exec(container.clone(), command, tell));
            told.await.map_err(|_| RuntimeError::NotFound(container.0))
        })
    }

    fn log(container: &Container, last: Option<usize>) -> Result<String, RuntimeError> {
        let text = container.log.text();
        let lines: Vec<&str> = text.split_inclusive('\n').collect();
        Ok(lines[last.map_or(0, |last| lines.len().saturating_sub(last))..].concat())
    }

    fn stopped(&self, sandbox: &SandboxId) {
        self.order(Order::Stop(sandbox.clone()));
    }
}
