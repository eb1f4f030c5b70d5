//! The control plane, as programs on a host of its own.
//!
//! Each is a process that can be killed and started again like any other; only etcd, the objects themselves, outlives them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use stormglass_kube::apiserver::ApiServer;
use stormglass_kube::client::Client;
use stormglass_kube::controllers::endpoints::dns::{self, DnsConfig};
use stormglass_kube::controllers::endpoints::records::DnsSink;
use stormglass_kube::controllers::manager::ControllerManagerConfig;
use stormglass_kube::controllers::node_lifecycle::NodeLifecycleConfig;
use stormglass_kube::fluid::controller::controller_manager;
pub use stormglass_kube::machine::plane::API;
use stormglass_kube::machine::plane::{self, API_PORT};
use stormglass_kube::release::Release;
use stormglass_kube::scheduler::{self, SchedulerConfig};
use stormglass_kube::volume::cloud::MemoryCloud;

use super::desk::{Desk, Order};
use crate::rt::backend::BoxFuture;
use crate::rt::time::Duration;
pub use crate::scenario::control::Component;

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
            Component::ControllerManager => {
                let config = ControllerManagerConfig {
                    node_lifecycle: NodeLifecycleConfig::of(self.release),
                    ..ControllerManagerConfig::default()
                };
                Box::pin(plane::controller_manager(client, |informers| controller_manager(informers, config)))
            }
            Component::DiskController => Box::pin(plane::disk_controller(client, self.cloud.clone())),
            Component::Dns => {
                let sink = Arc::new(Resolver { desk: self.desk.clone(), namespace: self.namespace.clone() });
                Box::pin(async { match dns::run(client, DnsConfig::default(), sink).await {} })
            }
        }
    }
}
