//! The programs of Fluid's pods: each of its controllers under leader election.
//!
//! Follows `cmd/*/app` of fluid-cloudnative/fluid. Of several replicas one works; upstream installs one and elects all the same, so
//! that two that live for a moment do not both work. A program that loses its lease ends, and its kubelet starts it again.

use std::convert::Infallible;
use std::sync::Arc;

use super::api::{AlluxioRuntime, DataBackup, DataLoad, Dataset, GooseFsRuntime, JindoRuntime};
use super::dataset::{self, DatasetConfig};
use super::flavor::Flavor;
use super::install::NAMESPACE;
use super::operation::{self, OperationConfig};
use super::probe::CacheProbe;
use super::runtime::{self, RoundError, RuntimeConfig, RuntimeKind};
use crate::base::boxed::{Boxed, boxed_call};
use crate::client::{Client, Election, ElectionConfig, Informers, LostLease};
use crate::controllers::garbage_collector::kinds::Objects;
use crate::controllers::manager::{self, ControllerManagerConfig};
use crate::rt::task::Scope;

/// Lease of `dataset-controller`.
pub(crate) const DATASET_LEASE: &str = "dataset.data.fluid.io";

/// Lease of a runtime controller: `alluxio.data.fluid.io`.
pub(crate) fn runtime_lease<K: RuntimeKind>() -> String {
    format!("{}.data.fluid.io", K::FLAVOR.word())
}

/// Why a controller's program ended.
#[derive(Debug, thiserror::Error)]
pub enum Ended {
    /// Somebody else may lead.
    #[error(transparent)]
    Lease(#[from] LostLease),
    /// The controller could not begin.
    #[error(transparent)]
    Round(#[from] RoundError),
}

/// `dataset-controller`: datasets, DataLoads and DataBackups. `identity` is the pod's name.
///
/// # Errors
/// When it has to end.
pub async fn dataset(
    client: Client,
    identity: &str,
    probe: Arc<dyn CacheProbe>,
    datasets: DatasetConfig,
    operations: OperationConfig,
) -> Result<Infallible, Ended> {
    boxed_call!(lead_datasets, (client: Client, identity: &'a str, probe: Arc<dyn CacheProbe>, datasets: DatasetConfig, operations: OperationConfig) -> Result<Infallible, Ended>).await
}

async fn lead_datasets(
    client: Client,
    identity: &str,
    probe: Arc<dyn CacheProbe>,
    datasets: DatasetConfig,
    operations: OperationConfig,
) -> Result<Infallible, Ended> {
    let election = Election::new(&client, NAMESPACE, DATASET_LEASE, identity, ElectionConfig::default());
    let work = async || {
        let scope = Scope::new();
        let (of_loads, of_backups) = (client.clone(), client.clone());
        let second = probe.clone();
        drop(scope.spawn("dataload", operation::run::<DataLoad>(of_loads, probe, operations)));
        drop(scope.spawn("databackup", operation::run::<DataBackup>(of_backups, second, operations)));
        dataset::run(client.clone(), datasets).await
    };
    election.lead(work).await.map_err(Ended::from)
}

/// `alluxioruntime-controller` and its like. `identity` is the pod's name.
///
/// # Errors
/// When it has to end.
pub async fn runtime<K: RuntimeKind>(
    client: Client,
    identity: &str,
    probe: Arc<dyn CacheProbe>,
    config: RuntimeConfig,
) -> Result<Infallible, Ended> {
    let election = Election::new(&client, NAMESPACE, &runtime_lease::<K>(), identity, ElectionConfig::default());
    election.lead(|| runtime::run::<K>(client, probe, config)).await?.map_err(Ended::from)
}

/// [`runtime()`] for the kind of a flavor, compiled in this package.
#[doc(hidden)]
#[inline(never)]
pub fn runtime_of(
    flavor: Flavor,
    client: Client,
    identity: &str,
    probe: Arc<dyn CacheProbe>,
    config: RuntimeConfig,
) -> Boxed<'_, Result<Infallible, Ended>> {
    match flavor {
        Flavor::Alluxio => Box::pin(runtime::<AlluxioRuntime>(client, identity, probe, config)),
        Flavor::GooseFs => Box::pin(runtime::<GooseFsRuntime>(client, identity, probe, config)),
        Flavor::Jindo => Box::pin(runtime::<JindoRuntime>(client, identity, probe, config)),
    }
}

/// Kubernetes' controller manager, whose garbage collector also watches Fluid's kinds.
#[doc(hidden)]
#[inline(never)]
pub fn controller_manager(informers: Informers, config: ControllerManagerConfig) -> Boxed<'static, Infallible> {
    let watched = |informers: &Informers, objects: Objects| {
        objects
            .with("Dataset", true, &informers.of::<Dataset>())
            .with("DataLoad", true, &informers.of::<DataLoad>())
            .with("DataBackup", true, &informers.of::<DataBackup>())
            .with("AlluxioRuntime", true, &informers.of::<AlluxioRuntime>())
            .with("GooseFSRuntime", true, &informers.of::<GooseFsRuntime>())
            .with("JindoRuntime", true, &informers.of::<JindoRuntime>())
    };
    Box::pin(manager::run(informers, config, watched))
}
