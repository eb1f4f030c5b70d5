//! What a kubelet has asked of its node. The kubelet only writes this state; `machines` makes it true, between two slices of time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use stormglass_guest::lab::base::lock;
use stormglass_guest::lab::rt::chan::watch;
use stormglass_kube::kube::client::Client;
use stormglass_kube::kube::csi::disk::{DISK_DRIVER, DiskDriver};
use stormglass_kube::kube::csi::driver::CsiDrivers;
use stormglass_kube::kube::csi::mount::MountTable;
use stormglass_kube::kube::kubelet::config::{KubeletConfig, NodeConfig};
use stormglass_kube::kube::kubelet::run::{self, Machine};
use stormglass_kube::kube::runtime::{ContainerId, ContainerSpec, Image, SandboxId, SandboxStatus, Signal};
use stormglass_kube::kube::volume::cloud::MemoryCloud;

pub const ZONE: &str = "zone-a";

/// What is left to do.
pub enum Order {
    Start(ContainerId, Box<ContainerSpec>),
    Signal(ContainerId, Signal),
    Stop(SandboxId),
    /// The pod needs something that is not simulated.
    Refuse(String),
}

#[derive(Default)]
pub struct State {
    pub sandboxes: Vec<SandboxStatus>,
    pub hostnames: BTreeMap<SandboxId, String>,
    pub images: BTreeMap<String, Image>,
    pub orders: Vec<Order>,
    pub mounts: MountTable,
    /// The node's own directories, and the files of ConfigMaps and Secrets.
    pub directories: BTreeSet<String>,
    pub files: BTreeMap<String, Vec<u8>>,
    /// Numbers sandboxes and containers.
    pub count: u32,
}

/// One node. Clones are the same one.
#[derive(Clone)]
pub struct Node {
    pub name: String,
    pub number: u8,
    pub cloud: Arc<MemoryCloud>,
    state: Arc<Mutex<State>>,
    /// Tells the kubelet that orders were carried out, or a container has ended.
    pub changed: watch::Sender<()>,
}

impl Node {
    pub fn new(number: u8, cloud: Arc<MemoryCloud>) -> Self {
        let name = format!("node-{number}");
        cloud.with(|disks, _| disks.add_machine(&name, ZONE));
        Self { name, number, cloud, state: Arc::default(), changed: watch::channel(()).0 }
    }

    pub fn with<R>(&self, change: impl FnOnce(&mut State) -> R) -> R {
        change(&mut lock(&self.state))
    }

    /// Waits until `look` finds something.
    pub async fn until<R>(&self, mut look: impl FnMut(&mut State) -> Option<R>) -> R {
        let mut changes = self.changed.subscribe();
        loop {
            if let Some(found) = self.with(&mut look) {
                return found;
            }
            let _ = changes.changed().await;
        }
    }

    /// Whether the cloud has attached the disk to this node.
    pub fn has_disk(&self, handle: &str) -> bool {
        self.cloud.with(|disks, now| {
            disks.disks(now).get(handle).is_some_and(|disk| disk.attached.as_ref() == Some(&self.name))
        })
    }

    pub async fn kubelet(self, ip: Ipv4Addr) {
        let config = NodeConfig { zone: Some(ZONE.into()), ..NodeConfig::new(&self.name, ip.into()) };
        let (node, drivers, (_never, shutdown)) = (Arc::new(self), CsiDrivers::default(), watch::channel(false));
        drivers.register(Arc::new(DiskDriver::new(DISK_DRIVER, node.clone())));
        let machine = Machine { runtime: node.clone(), host: node, drivers, shutdown };
        match run::run(Client::new(crate::plane::API), KubeletConfig::new(config), machine).await {}
    }
}
