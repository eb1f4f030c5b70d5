//! What images run: a container's command, arguments, environment and mounts become a program of the world.
//!
//! | images | module |
//! |---|---|
//! | Fluid's controllers, its node plugin, the tools of its operations | `fluid` |
//! | `alluxio/alluxio`, `goosefs/goosefs`, `jindofs/smartdata` | `cache` |
//! | `nginx`, `busybox` and their like: a shell, or a server that only waits | `app` |
//!
//! An image that is in none of them is in no registry either: pulling it fails, as for a slip in its name.

pub(super) mod app;
pub mod cache;
pub mod fluid;
mod outside;
mod outside_tools;
pub mod properties;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::master::Change;
use stormglass_kube::csi::mount::MountTable;
use stormglass_kube::fluid::api::Mount;
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::images::{self as names, Program as Kind};
use stormglass_kube::fluid::probe::Reads;
use stormglass_kube::runtime::{ContainerId, ContainerSpec, ExecOutput, Propagation};

use super::machine::{Machine, Part, Spot, mount_of, on_node, root_of};
use crate::deployment::cluster::Behaviour;
use crate::oracle::history::FIRST_MOUNT;
use crate::rt::backend::{search, world_now};
use crate::rt::signal;
use crate::scenario::mounts::is_writable;
use crate::scenario::properties::image_defaults;
use crate::scenario::{Parameters, Scenario};
use crate::workload::Recorder;

pub use super::machine::Log;
pub use fluid::FluidSetup;
pub(crate) use outside::{Outside, RealContainer, RealProgram, is_set_by_chart};
use outside_tools::LoggedProbe;

/// Fluid's own images.
const FLUID: [&str; 6] = [
    names::DATASET_CONTROLLER,
    names::CSI,
    names::REGISTRAR,
    names::runtime_controller(Flavor::Alluxio),
    names::runtime_controller(Flavor::GooseFs),
    names::runtime_controller(Flavor::Jindo),
];

/// With this annotation on any object of the manifests, every backup that masters start from is empty, and needs no file.
pub(crate) const EMPTY_BACKUP: &str = "stormglass/empty-backup";

/// A program that ends with an exit code.
pub type Program = Pin<Box<dyn Future<Output = i32> + Send>>;

/// A program and what it is.
pub struct Launched {
    /// The program.
    pub program: Program,
    /// What it is to the cache.
    pub part: Part,
}

/// A container about to start, or one in which a command is to run.
#[derive(Clone)]
pub struct Launch {
    /// Where.
    pub machine: Machine,
    /// Its name on the node.
    pub id: ContainerId,
    /// What was asked for.
    pub spec: ContainerSpec,
    /// Where its output goes.
    pub log: Log,
    /// The node's mounts as they were when it started: what its mounts without propagation go on showing.
    pub own_mounts: MountTable,
}

impl Launch {
    /// Called by each process of the container: short names are those of the pod's namespace.
    pub fn enter(&self) {
        search(&self.spec.pod.namespace);
    }

    /// The words of its first process: command, then arguments.
    pub fn words(&self) -> Vec<String> {
        self.spec.command.iter().chain(&self.spec.args).cloned().collect()
    }

    /// The node's path of one of the container's.
    pub fn on_node(&self, path: &str) -> String {
        on_node(&self.spec.mounts, &self.root(), path).0
    }

    /// Where one of the container's paths really is, and whether writes to it are refused.
    ///
    /// # Errors
    /// As [`Machine::find`].
    pub fn find(&self, path: &str) -> Result<(Spot, bool), Errno> {
        let (real, read_only) = on_node(&self.spec.mounts, &self.root(), path);
        let mount = mount_of(&self.spec.mounts, path);
        let own = mount.filter(|mount| mount.propagation == Propagation::Private).map(|_| &self.own_mounts);
        let (spot, place_read_only) = self.machine.find_in(own, &real)?;
        Ok((spot, read_only || place_read_only || mount.is_none() && self.spec.read_only_root))
    }

    /// Where the container's own files are on the node.
    pub fn root(&self) -> String {
        root_of(&self.spec, &self.id)
    }
}

/// Ends when the process is told to.
pub async fn until_terminated() -> i32 {
    if signal::terminated().await.is_err() {
        std::future::pending::<()>().await;
    }
    0
}

/// Whether the simulated registry has the image.
pub(crate) fn knows_image(image: &str) -> bool {
    let bare = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(name, _)| name);
    cache::flavor(image).is_some() || FLUID.contains(&bare) || app::known(image)
}

/// The registry of images.
pub struct Images {
    /// Defaults of the cache's images.
    pub parameters: Parameters,
    pub(crate) behaviour: Behaviour,
    /// What Fluid's scripts mount in the pod of a lone master; none if it starts the masters without scripts.
    scripted: Option<Vec<Change>>,
    /// The namespace and the names of the sets of the cache whose history is kept.
    subject: (String, [String; 3]),
    /// See [`EMPTY_BACKUP`].
    pub(super) has_empty_backups: bool,
    recorder: OnceLock<Arc<Recorder>>,
    fluid: OnceLock<Arc<FluidSetup>>,
    outside: OnceLock<Arc<LoggedProbe>>,
    mounts: AtomicU32,
}

impl Images {
    /// The images, with the scenario's parameters as their defaults.
    pub fn new(scenario: &Scenario) -> Self {
        let parameters = image_defaults(scenario);
        let mount = |mount: &Mount| Change::Mount {
            path: mount.path(),
            url: mount.mount_point.clone(),
            read_only: !is_writable(mount),
            options: scenario.options_of(mount),
        };
        let scripted = scenario.profile().filter(|_| scenario.has_master_scripts());
        let (flavor, meta) = (scenario.runtime.flavor(), scenario.runtime.metadata());
        let sets = [flavor.master(&meta.name), flavor.worker(&meta.name), flavor.fuse(&meta.name)];
        Self {
            parameters,
            behaviour: Behaviour(scenario.profile()),
            scripted: scripted.map(|_| scenario.dataset.spec.mounts.iter().map(mount).collect()),
            subject: (meta.namespace.clone(), sets),
            has_empty_backups: scenario
                .objects()
                .iter()
                .any(|object| object["metadata"]["annotations"][EMPTY_BACKUP] == "true"),
            recorder: OnceLock::new(),
            fluid: OnceLock::new(),
            outside: OnceLock::new(),
            mounts: AtomicU32::new(0),
        }
    }

    /// Fluid's programs are given this.
    pub fn set_up_fluid(&self, setup: FluidSetup) {
        let _ = self.fluid.set(Arc::new(setup));
    }

    /// From now on the cache's image runs another program, on these machines.
    pub(super) fn replace_cache(&self, outside: Outside, machines: Arc<Mutex<BTreeMap<String, Machine>>>) {
        let _ = self.outside.set(Arc::new(LoggedProbe(Arc::new(outside), machines)));
    }

    fn fluid(&self) -> Option<Arc<FluidSetup>> {
        self.fluid.get().cloned()
    }

    /// From now on mounts write into this history.
    pub fn keep_history(&self, recorder: &Arc<Recorder>) {
        let _ = self.recorder.set(recorder.clone());
    }

    /// The history, if it is kept yet.
    pub fn recorder(&self) -> Option<Arc<Recorder>> {
        self.recorder.get().cloned()
    }

    /// Whether a pod belongs to the cache that the oracles follow.
    pub fn is_subject(&self, namespace: &str, pod: &str) -> bool {
        self.subject.0 == namespace
            && self.subject.1.iter().any(|set| pod.rsplit_once('-').is_some_and(|(own, _)| own == set))
    }

    /// The history of a FUSE pod's cache, and the number of a new mount in it. Nobody reads that of another cache.
    pub fn history(&self, launch: &Launch) -> Option<(u32, Arc<Recorder>)> {
        let own = self.is_subject(&launch.spec.pod.namespace, &launch.spec.pod.name);
        let recorder = if own { self.recorder()? } else { Recorder::new(Arc::new(world_now), Vec::new()) };
        Some((FIRST_MOUNT + self.mounts.fetch_add(1, Ordering::Relaxed), recorder))
    }

    /// What all clients have read so far.
    pub fn reads(&self) -> Reads {
        let bytes = self.recorder.get().map(|recorder| recorder.bytes_read()).unwrap_or_default();
        Reads { cached: bytes.get("cached").copied().unwrap_or(0), all: bytes.values().sum() }
    }

    /// Whether a registry has the image.
    pub fn known(&self, image: &str) -> bool {
        knows_image(image)
    }

    /// The program of a container.
    ///
    /// # Errors
    /// Its command cannot be started.
    pub fn launch(self: &Arc<Self>, launch: &Launch) -> Result<Launched, String> {
        if let Some(launched) = self.outside.get().and_then(|outside| outside.0.launch(launch)) {
            return Ok(launched);
        }
        if let Some(kind) = Kind::of(&launch.spec.image, &launch.spec.args) {
            return fluid::launch(self, kind, launch);
        }
        match cache::flavor(&launch.spec.image) {
            Some(flavor) => cache::launch(self, flavor, launch),
            None => Ok(app::launch(launch)),
        }
    }

    /// Runs a command in a container.
    pub fn exec(
        self: &Arc<Self>,
        launch: Launch,
        command: Vec<String>,
    ) -> Pin<Box<dyn Future<Output = ExecOutput> + Send>> {
        if let Some(point) = cache::unmounted_by(&launch, &command) {
            return Box::pin(async move {
                launch.machine.unmount_fuse_of(&launch.on_node(&point), &launch.id.0);
                ExecOutput { code: 0, stdout: String::new(), stderr: String::new() }
            });
        }

        match self.outside.get().filter(|outside| outside.0.program_of(&launch).is_some()) {
            Some(outside) => (outside.0.exec)(launch.id.0, command),
            None => Box::pin(app::exec(self.clone(), launch, command)),
        }
    }
}
