//! The control plane, as programs on a host of its own.
//!
//! Each is a process that can be killed and started again like any other; only etcd, the objects themselves, outlives them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::desk::{Desk, Order};
use crate::kube::apiserver::ApiServer;
use crate::kube::client::{Client, Informers};
use crate::kube::controllers::endpoints::dns::{self, DnsConfig};
use crate::kube::controllers::endpoints::records::DnsSink;
use crate::kube::controllers::manager::ControllerManagerConfig;
use crate::kube::controllers::node_lifecycle::NodeLifecycleConfig;
use crate::kube::csi::disk::DISK_DRIVER;
use crate::kube::fluid::controller::controller_manager;
use crate::kube::release::Release;
use crate::kube::scheduler::{self, SchedulerConfig};
use crate::kube::volume::attach_detach::{self, AttachDetachConfig};
use crate::kube::volume::cloud::MemoryCloud;
use crate::kube::volume::driver::DriverConfig;
use crate::kube::volume::{bind_loop, driver};
use crate::rt::backend::BoxFuture;
use crate::rt::task::Scope;
use crate::rt::time::Duration;
pub use crate::scenario::control::Component;

/// Where the API server listens.
pub const API: &str = "apiserver:6443";
/// Its port.
pub const API_PORT: u16 = 6443;

/// What the programs share.
pub struct Plane {
    /// The objects.
    pub server: Arc<ApiServer>,
    /// The cloud's disks.
    pub cloud: Arc<MemoryCloud>,
    /// Where names are told.
    pub desk: Desk,
    /// Which Kubernetes it is.
    pub release: Release,
    /// The namespace of the dataset.
    pub namespace: String,
}

/// Tells the world's resolver. Clients of the cache that run in no pod are in the dataset's namespace.
struct Resolver {
    desk: Desk,
    namespace: String,
}

impl Resolver {
    fn tell(&self, name: &str, addresses: &[IpAddr]) {
        let short = name.strip_suffix(&self.namespace).and_then(|rest| rest.strip_suffix('.'));
        for name in [Some(name), short].into_iter().flatten() {
            self.desk.leave(Order::Resolve(name.into(), addresses.to_vec()));
        }
    }
}

impl DnsSink for Resolver {
    fn publish(&self, name: &str, addresses: &[IpAddr], _: Duration) {
        self.tell(name, addresses);
    }

    fn withdraw(&self, name: &str) {
        self.tell(name, &[]);
    }
}

impl Plane {
    /// The program of a component, for its next start.
    pub fn program(&self, component: Component, ip: IpAddr) -> BoxFuture {
        let client = Client::new(API);
        match component {
            Component::ApiServer => {
                let serve = self.server.clone().run(SocketAddr::new(ip, API_PORT));
                Box::pin(async move {
                    if let Err(error) = serve.await {
                        tracing::error!(%error, "the API server ends");
                    }
                })
            }
            Component::Scheduler => {
                Box::pin(async { match scheduler::run(client, SchedulerConfig::default()).await {} })
            }
            Component::ControllerManager => Box::pin(controllers(client, self.release)),
            Component::DiskController => {
                let config = DriverConfig { name: DISK_DRIVER.into(), ..DriverConfig::default() };
                let cloud = self.cloud.clone();
                Box::pin(async { match driver::run(client, cloud, config).await {} })
            }
            Component::Dns => {
                let sink = Arc::new(Resolver { desk: self.desk.clone(), namespace: self.namespace.clone() });
                Box::pin(async { match dns::run(client, DnsConfig::default(), sink).await {} })
            }
        }
    }
}

async fn controllers(client: Client, release: Release) {
    let (scope, informers) = (Scope::new(), Informers::new(client));
    let own = informers.clone();
    scope.spawn("persistentvolume-binder", async move { match bind_loop::run(own).await {} });
    let own = informers.clone();
    scope.spawn("attachdetach-controller", async move {
        match attach_detach::run(own, AttachDetachConfig::default()).await {}
    });
    let config = ControllerManagerConfig {
        node_lifecycle: NodeLifecycleConfig::of(release),
        ..ControllerManagerConfig::default()
    };
    match controller_manager(informers, config).await {}
}
