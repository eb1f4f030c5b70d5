//! A node whose containers are guests. Its kubelet leaves orders, and `machines` carries them out between two slices of time.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use stormglass_guest::lab::base::lock;
use stormglass_guest::lab::rt::chan::{oneshot, watch};
use stormglass_kube::kube::kubelet::config::{KubeletConfig, NodeConfig};
use stormglass_kube::kube::machine::{Base, Executor, Listed, Machine, MachineTimes, State};
use stormglass_kube::kube::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerSpec, ExecOutput, PodId, RuntimeError, SandboxId, Signal,
};
use stormglass_kube::kube::volume::cloud::MemoryCloud;

pub const ZONE: &str = "zone-a";

/// What is left to do.
pub enum Order {
    Start(ContainerId, Box<ContainerSpec>, oneshot::Sender<bool>),
    Signal(ContainerId, Signal),
    Stop(SandboxId),
    /// The pod needs something that is not simulated.
    Refuse(String),
}

pub struct Container {
    pub record: ContainerRecord,
    spec: ContainerSpec,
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
    orders: Arc<Mutex<Vec<Order>>>,
}

impl Node {
    pub fn new(number: u8, cloud: Arc<MemoryCloud>) -> Self {
        let name = format!("node-{number}");
        cloud.with(|disks, _| disks.add_machine(&name, ZONE));
        Self { base: Base::new(name, number, cloud, MachineTimes::default()), orders: Arc::default() }
    }

    pub fn take_orders(&self) -> Vec<Order> {
        std::mem::take(&mut *lock(&self.orders))
    }

    fn order(&self, order: Order) {
        lock(&self.orders).push(order);
    }

    fn refuse<T>(&self, what: String) -> Result<T, RuntimeError> {
        self.order(Order::Refuse(what.clone()));
        Err(RuntimeError::Unavailable(what))
    }

    pub async fn kubelet(self, ip: Ipv4Addr) {
        let config = NodeConfig { zone: Some(ZONE.into()), ..NodeConfig::new(&self.base.name, ip.into()) };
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

    fn host_address(&self, pod: &PodId) -> Result<IpAddr, RuntimeError> {
        self.refuse(format!("pod {pod} has `hostNetwork`"))
    }

    fn launch(
        &self,
        _: &State<Self>,
        record: ContainerRecord,
        spec: ContainerSpec,
        started: oneshot::Sender<bool>,
    ) -> Result<Container, RuntimeError> {
        self.order(Order::Start(record.id.clone(), Box::new(spec.clone()), started));
        Ok(Container { record, spec })
    }

    fn signal(&self, container: &Container, signal: Signal) {
        self.order(Order::Signal(container.record.id.clone(), signal));
    }

    fn exec(&self, _: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput> {
        let program = command.into_iter().next().unwrap_or_default();
        Box::pin(
            async move { self.refuse(format!("a probe, a hook or `kubectl exec` runs `{program}` in a container")) },
        )
    }

    fn log(_: &Container, _: Option<usize>) -> Result<String, RuntimeError> {
        Err(RuntimeError::Unavailable("use `guest::output` with the pod's name".into()))
    }

    fn stopped(&self, sandbox: &SandboxId) {
        self.order(Order::Stop(sandbox.clone()));
    }
}
