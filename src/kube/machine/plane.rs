//! The programs of the control plane that are more than one call, for the cache and for users' pods.

use std::convert::Infallible;
use std::sync::Arc;

use crate::client::{Client, Informers};
use crate::csi::disk::DISK_DRIVER;
use crate::rt::task::Scope;
use crate::volume::cloud::MemoryCloud;
use crate::volume::driver::{self, DriverConfig};
use crate::volume::{attach_detach, bind_loop};

/// Where the API server listens.
pub const API: &str = "apiserver:6443";
/// Its port.
pub const API_PORT: u16 = 6443;

/// `kube-controller-manager`: the controllers of volumes, and those that `others` runs.
pub async fn controller_manager<F: Future<Output = Infallible>>(client: Client, others: impl FnOnce(Informers) -> F) {
    let (scope, informers) = (Scope::new(), Informers::new(client));
    let own = informers.clone();
    scope.spawn("persistentvolume-binder", async move { match bind_loop::run(own).await {} });
    let own = informers.clone();
    scope.spawn("attachdetach-controller", async move { match attach_detach::run(own, Default::default()).await {} });
    match others(informers).await {}
}

/// The controller of the cloud's CSI driver.
pub async fn disk_controller(client: Client, cloud: Arc<MemoryCloud>) {
    match driver::run(client, cloud, DriverConfig { name: DISK_DRIVER.into(), ..DriverConfig::default() }).await {}
}
