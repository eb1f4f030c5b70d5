//! A node whose containers are guests. Its kubelet leaves orders, and `machines` carries them out between two slices of time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use stormglass_kernel::settings::Tail;
use stormglass_kube::csi::mount::is_within;
use stormglass_kube::kubelet::config::{KubeletConfig, NodeConfig};
use stormglass_kube::machine::{Base, Executor, Listed, Machine, MachineTimes, State};
use stormglass_kube::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerSpec, ExecOutput, HttpGet, PodId, RuntimeError, SandboxId, Signal,
};
use stormglass_kube::volume::cloud::MemoryCloud;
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
    /// By sandbox: where its stand-ins pass each probe.
    stand_ins: Arc<Mutex<BTreeMap<SandboxId, BTreeSet<SocketAddr>>>>,
}

impl Node {
    pub fn new(sim: &Sim, number: u8, cloud: Arc<MemoryCloud>) -> Self {
        let name = name_of_node(number);
        let address = address_of(sim, &name).unwrap_or_else(|| mistake("pods need the glass engine"));

        cloud.with(|disks, _| disks.add_machine(&name, ZONE));
        let base = Base::new(name, number, cloud, MachineTimes::default());
        Self { base, address, orders: Arc::default(), stand_ins: Arc::default() }
    }

    pub fn answer_probes(&self, sandbox: &SandboxId, ports: BTreeSet<u16>) {
        let state = self.base.state();
        let Some(status) = state.sandboxes.iter().find(|status| status.sandbox.id == *sandbox) else { return };

        let addresses = ports.into_iter().map(|port| SocketAddr::new(status.sandbox.ip, port));
        lock(&self.stand_ins).entry(sandbox.clone()).or_default().extend(addresses);
    }

    fn has_stand_in_at(&self, ip: IpAddr, port: u16) -> bool {
        lock(&self.stand_ins).values().any(|addresses| addresses.contains(&SocketAddr::new(ip, port)))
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
        lock(&self.stand_ins).remove(sandbox);
        self.order(Order::Stop(sandbox.clone()));
    }

    fn listens(&self, ip: IpAddr, port: u16) -> Option<Result<(), RuntimeError>> {
        self.has_stand_in_at(ip, port).then_some(Ok(()))
    }

    fn answers(&self, request: &HttpGet) -> Option<Result<u16, RuntimeError>> {
        self.has_stand_in_at(request.ip, request.port).then_some(Ok(200))
    }
}
