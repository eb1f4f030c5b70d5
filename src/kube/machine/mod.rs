//! A node's machine, for the cache and for users' pods: its sandboxes, containers, images and mounts, and its kubelet.
//!
//! [`Machine`] is the kubelet's container runtime and volume host. What a container runs, and where a disk is mounted, is up to the
//! [`Executor`]. The state belongs to the node: it outlives the kubelet, and what is in memory goes with the power.

mod grpc;
mod http;
pub mod plane;
mod propagation;
mod runtime;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

#[doc(hidden)]
pub use self::propagation::NodeMounts;
use crate::base::lock;
use crate::client::Client;
use crate::csi::disk::{DISK_DRIVER, DiskDriver};
use crate::csi::driver::CsiDrivers;
use crate::csi::host::Mounted;
use crate::csi::mount::{FileSystem, MountError, MountTable};
use crate::kubelet::config::KubeletConfig;
use crate::kubelet::run;
use crate::rt::backend::BoxFuture;
use crate::rt::chan::{oneshot, watch};
use crate::runtime::{
    Answer, ContainerId, ContainerRecord, ContainerSpec, ExecOutput, HttpGet, PodId, RuntimeError, SandboxId,
    SandboxStatus, Signal,
};
use crate::volume::cloud::MemoryCloud;

/// The device that every node has, and that a FUSE pod mounts as a `hostPath`.
#[doc(hidden)]
pub const FUSE_DEVICE: &str = "/dev/fuse";

/// How long a machine takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineTimes {
    /// To pull an image.
    pub pull: Duration,
    /// To make a container and start its first process.
    pub start: Duration,
    /// To run `mount` or `umount`: what others do meanwhile comes in between.
    pub mount: Duration,
}

impl Default for MachineTimes {
    /// An image that is near, and containerd's usual time.
    fn default() -> Self {
        Self { pull: Duration::from_secs(2), start: Duration::from_millis(300), mount: Duration::from_millis(15) }
    }
}

/// A container as its executor keeps it.
pub trait Listed: Send {
    /// As the runtime lists it.
    fn record(&self) -> &ContainerRecord;
    /// As it was asked for.
    fn spec(&self) -> &ContainerSpec;
}

/// What is on a machine.
pub struct State<E: Executor> {
    /// Oldest first.
    pub sandboxes: Vec<SandboxStatus>,
    /// The host name in each sandbox.
    pub hostnames: BTreeMap<SandboxId, String>,
    /// Oldest first.
    pub containers: Vec<E::Container>,
    /// The mount table.
    pub table: MountTable,
    /// What the executor keeps beside that.
    pub own: E::Own,
    images: BTreeSet<String>,
    /// Uids of the pods whose containers wait to start: Chaos Mesh's pod-failure.
    held: Vec<String>,
    /// Numbers sandboxes and containers.
    next: u32,
}

impl<E: Executor> State<E> {
    /// A container, until its sandbox is removed.
    pub fn container(&mut self, id: &ContainerId) -> Option<&mut E::Container> {
        self.containers.iter_mut().find(|container| container.record().id == *id)
    }

    /// The power goes, and sandboxes and mounts with it. The executor ends the containers.
    pub fn lose_power(&mut self) {
        self.sandboxes.iter_mut().for_each(|sandbox| sandbox.ready = false);
        self.table = MountTable::default();
    }
}

/// The part of a node that all executors have.
pub struct Base<E: Executor> {
    /// The node's name.
    pub name: String,
    /// Its number, from which its pods' addresses follow.
    pub number: u8,
    /// The cloud's disks.
    pub cloud: Arc<MemoryCloud>,
    /// CSI plugins that are registered with its kubelet.
    pub drivers: CsiDrivers,
    times: MachineTimes,
    state: Mutex<State<E>>,
    changed: watch::Sender<u64>,
}

impl<E: Executor> Base<E> {
    /// A machine with nothing on it.
    pub fn new(name: String, number: u8, cloud: Arc<MemoryCloud>, times: MachineTimes) -> Arc<Self> {
        let (sandboxes, hostnames, containers, table, own, images, held, next) = Default::default();
        let state = Mutex::new(State { sandboxes, hostnames, containers, table, own, images, held, next });
        Arc::new(Self {
            name,
            number,
            cloud,
            drivers: CsiDrivers::default(),
            times,
            state,
            changed: watch::channel(0).0,
        })
    }

    /// Locks the state.
    pub fn state(&self) -> MutexGuard<'_, State<E>> {
        lock(&self.state)
    }

    /// Tells those who wait that a container has begun, ended or gone.
    pub fn bump(&self) {
        self.changed.send_modify(|count| *count += 1);
    }

    /// How often that was told.
    pub fn turns(&self) -> u64 {
        *self.changed.borrow()
    }

    /// Listens to that.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Adds a hold on a pod, or takes one away.
    pub fn hold(&self, uid: &str, on: bool) {
        let mut state = self.state();
        match state.held.iter().position(|own| own == uid) {
            _ if on => state.held.push(uid.into()),
            Some(at) => drop(state.held.remove(at)),
            None => {}
        }
        drop(state);
        self.bump();
    }

    /// Whether the cloud has attached a disk to this node.
    pub fn has_disk(&self, handle: &str) -> bool {
        self.cloud.with(|disks, now| {
            disks.disks(now).get(handle).is_some_and(|disk| disk.attached.as_ref() == Some(&self.name))
        })
    }
}

/// Runs the containers of a node. It enters a container's exit in its record, and then calls [`Base::bump`].
pub trait Executor: Clone + Send + Sync + 'static {
    /// A container.
    type Container: Listed;
    /// See [`State::own`].
    type Own: Default + Send;

    /// Its node.
    fn base(&self) -> &Base<Self>;

    /// The address of a pod with `hostNetwork`.
    ///
    /// # Errors
    /// The executor has no such pods.
    fn host_address(&self, pod: &PodId) -> Result<IpAddr, RuntimeError>;

    /// Makes a container, and has its first process started. `started` is told whether the machine did that.
    ///
    /// # Errors
    /// Its image cannot run this spec.
    fn launch(
        &self,
        state: &State<Self>,
        record: ContainerRecord,
        spec: ContainerSpec,
        started: oneshot::Sender<bool>,
    ) -> Result<Self::Container, RuntimeError>;

    /// Signals a container that has not ended.
    fn signal(&self, container: &Self::Container, signal: Signal);

    /// Runs a command in a container.
    fn exec(&self, container: ContainerId, command: Vec<String>) -> Answer<'_, ExecOutput>;

    /// What a container wrote.
    ///
    /// # Errors
    /// The executor keeps no logs.
    fn log(container: &Self::Container, last: Option<usize>) -> Result<String, RuntimeError>;

    /// Whether the image registry has an image.
    fn has_image(&self, _name: &str) -> bool {
        true
    }

    /// A sandbox is stopped, and its containers were sent SIGKILL.
    fn stopped(&self, _sandbox: &SandboxId) {}

    /// These containers are forgotten.
    fn removed(_own: &mut Self::Own, _containers: Vec<Self::Container>) {}

    /// Whether a port accepts connections. None if the network is to tell.
    fn listens(&self, _ip: IpAddr, _port: u16) -> Option<Result<(), RuntimeError>> {
        None
    }

    /// The status of a probe. None if the network is to tell.
    fn answers(&self, _request: &HttpGet) -> Option<Result<u16, RuntimeError>> {
        None
    }

    /// Where a path of the node is on its host's disks.
    ///
    /// # Errors
    /// It is on none.
    fn on_disk(&self, path: &str) -> Result<String, MountError> {
        Ok(path.into())
    }

    /// Mounts a device or new memory. By default that is a line of the table only.
    fn mount(&self, fs: FileSystem, target: String, read_only: bool) -> Mounted<'_, ()> {
        Box::pin(async move {
            self.base().state().table.mount(fs, &target, read_only);
            Ok(())
        })
    }

    /// A mount of `fs` has left the table.
    fn unmounted(&self, _fs: Option<FileSystem>) -> Mounted<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// A node as its kubelet sees it.
#[derive(Clone)]
pub struct Machine<E>(pub E);

impl<E: Executor> Machine<E> {
    /// A kubelet for the node's next start.
    pub fn kubelet(self, config: KubeletConfig, shutdown: watch::Receiver<bool>) -> BoxFuture {
        Box::pin(async move {
            let (drivers, machine) = (self.0.base().drivers.clone(), Arc::new(self));
            drivers.register(Arc::new(DiskDriver::new(DISK_DRIVER, machine.clone())));
            let found = run::Machine { runtime: machine.clone(), host: machine, drivers, shutdown };
            match run::run(Client::new(plane::API), config, found).await {}
        })
    }
}
