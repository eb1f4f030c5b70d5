//! Fluid's own images: controllers, the node plugin, and the tools of its operations.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::FutureExt;
use stormglass_kube::client::Client;
use stormglass_kube::csi::fluid::{FluidPlugin, FluidPluginConfig};
use stormglass_kube::fluid::controller::{self, Ended};
use stormglass_kube::fluid::dataset::DatasetConfig;
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::images::Program as Kind;
use stormglass_kube::fluid::node::OwnNode;
use stormglass_kube::fluid::operation::{OperationConfig, program};
use stormglass_kube::fluid::probe::CacheProbe;
use stormglass_kube::fluid::runtime::RuntimeConfig;
use stormglass_kube::machine;

use super::{Images, Launch, Launched, Program, cache, until_terminated};
use crate::deployment::kubernetes::machine::Part;
use crate::deployment::kubernetes::plane::API;
use crate::deployment::kubernetes::probe::ExecProbe;
use crate::deployment::kubernetes::tool::ClientTool;
use crate::rt::task::Scope;
use crate::rt::{Either, select2, signal};

/// What Fluid's programs are given beside what their charts write.
pub struct FluidSetup {
    /// How they ask the cache.
    pub probe: Arc<ExecProbe>,
    /// Numbers of the runtime controllers.
    pub runtime: RuntimeConfig,
    /// Numbers of the operations.
    pub operations: OperationConfig,
    /// Numbers of the node plugin.
    pub plugin: FluidPluginConfig,
}

/// Starts a container of Fluid's.
pub fn launch(images: &Arc<Images>, kind: Kind, launch: &Launch) -> Result<Launched, String> {
    let (part, program): (Part, Program) = match kind {
        Kind::DatasetController | Kind::RuntimeController(_) => {
            (Part::Other, Box::pin(until_told(launch.clone(), work(images.clone(), kind, launch.clone()))))
        }
        Kind::Registrar | Kind::JobService(_) => (Part::Other, Box::pin(until_terminated())),
        Kind::CsiPlugin => (Part::CsiPlugin, Box::pin(plugin(images.clone(), launch.clone()))),
        Kind::DataLoad(flavor) | Kind::DataBackup(flavor) => {
            let loads = matches!(kind, Kind::DataLoad(_));
            (Part::Other, Box::pin(operation(images.clone(), flavor, loads, launch.clone())))
        }
        Kind::Master(flavor) | Kind::Worker(flavor) | Kind::Fuse(flavor) => {
            return cache::launch(images, flavor, launch);
        }
    };
    Ok(Launched { part, program })
}

/// The exit code of a controller that ends by itself or is told to.
fn until_told(launch: Launch, work: impl Future<Output = Option<Ended>>) -> impl Future<Output = i32> {
    select2(work, signal::terminated()).map(move |ended| match ended {
        Either::Right(_) => 0,
        Either::Left(ended) => {
            launch.log.write(&format!("{}\n", ended.map_or_else(|| "not set up".into(), |ended| ended.to_string())));
            1
        }
    })
}

async fn work(images: Arc<Images>, kind: Kind, launch: Launch) -> Option<Ended> {
    let setup = images.fluid()?;
    let (client, pod) = (Client::new(API), launch.spec.pod.name.clone());
    let probe: Arc<dyn CacheProbe> = match images.outside.get() {
        Some(logged) => logged.clone(),
        None => setup.probe.clone(),
    };
    launch.log.write(&format!("{} starts\n", launch.spec.pod.name));
    let ended = match kind {
        Kind::DatasetController => {
            controller::dataset(client, &pod, probe, DatasetConfig::default(), setup.operations).await
        }
        Kind::RuntimeController(flavor) => controller::runtime_of(flavor, client, &pod, probe, setup.runtime).await,
        _ => return None,
    };
    ended.err()
}

/// Registers with the node's kubelet, and looks for broken mounts as long as it runs.
async fn plugin(images: Arc<Images>, launch: Launch) -> i32 {
    let Some(setup) = images.fluid() else { return 1 };
    let api = Arc::new(OwnNode::new(Client::new(API), &launch.machine.id.node));
    let plugin = FluidPlugin::new(setup.plugin.clone(), Arc::new(machine::Machine(launch.machine.clone())), api);
    launch.machine.drivers.register(Arc::new(plugin.clone()));
    let scope = Scope::new();
    scope.spawn("fuse-recovery", plugin.run_recovery());
    until_terminated().await
}

async fn operation(images: Arc<Images>, flavor: Flavor, loads: bool, launch: Launch) -> i32 {
    let environment: BTreeMap<String, String> =
        launch.spec.env.iter().map(|variable| (variable.name.clone(), variable.value.clone())).collect();
    let options = match cache::client_of(&images, flavor, &launch).await {
        Ok(options) => options,
        Err(why) => {
            launch.log.write(&format!("{why}\n"));
            return 1;
        }
    };
    let tool = ClientTool::new(options, launch.clone());
    let done =
        if loads { program::load(&environment, &tool).await } else { program::back_up(&environment, &tool).await };
    match done {
        Ok(()) => 0,
        Err(failure) => {
            launch.log.write(&format!("{failure}\n"));
            1
        }
    }
}
