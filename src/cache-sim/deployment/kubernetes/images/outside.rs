//! Other programs in the containers of the cache and its applications: real Alluxio, which the runner starts.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::images::Program as Kind;
use stormglass_kube::fluid::operation::program::load;
use stormglass_kube::fluid::probe::{Capacity, Content};
use stormglass_kube::machine::NodeMounts;
use stormglass_kube::runtime::ExecOutput;

use super::properties::Properties;
use super::{Launch, Launched, Program, app, cache, until_terminated};
use crate::deployment::kubernetes::machine::{Machine, Part};
use crate::rt::fs;

type Later<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Words = Vec<String>;
type Complaint = dyn Fn(&Launch, &str) + Send + Sync;

/// Stands for a server, such as nginx, that does not use its volumes by itself.
const WAITS: [&str; 3] = ["bash", "-c", "trap exit TERM; sleep 100000000 & wait"];

/// The properties that say where the cluster and its files are.
const PLACES: [&str; 8] = [
    "master.journal.folder",
    "master.rpc.port",
    "master.web.port",
    "master.rpc.addresses",
    "master.embedded.journal.port",
    "master.embedded.journal.addresses",
    "worker.rpc.port",
    "worker.web.port",
];

/// Whether a JVM takes a property from its container's environment. Fluid's own chart passes no watermarks.
pub(crate) fn is_set_by_chart(name: &str) -> bool {
    PLACES.contains(&name) || name.starts_with("worker.tieredstore.level") && !name.contains(".watermark.")
}

#[derive(PartialEq, Eq)]
pub(crate) enum RealProgram {
    Master,
    Worker,
    Fuse,
    JobMaster,
    JobWorker,
    Application(Words),
}

pub(crate) struct RealVolume {
    pub at: String,
    /// Its directory on the node's disks; none if it is on a FUSE mount.
    pub on_disk: Option<String>,
    pub read_only: bool,
}

/// A container, as its manifest or Fluid's chart has set it up.
pub(crate) struct RealContainer {
    pub launch: Launch,
    pub program: RealProgram,
    /// The node's directory behind its root.
    pub root: String,
    pub volumes: Vec<RealVolume>,
    pub node_mounts: NodeMounts<Machine>,
    /// Its addresses and paths, without the prefix.
    pub properties: Vec<(String, String)>,
}

/// The programs, and what Fluid finds when it asks.
pub(crate) struct Outside {
    pub run: Box<dyn Fn(RealContainer) -> Program + Send + Sync>,
    pub cannot_start: Box<Complaint>,
    /// Runs a command in the container with this ID.
    pub exec: Box<dyn Fn(String, Words) -> Later<ExecOutput> + Send + Sync>,
    /// Makes a request of the Java client.
    pub ask: Box<dyn Fn(Words) -> Later<Result<Words, String>> + Send + Sync>,
    /// Without these, the containers of FUSE daemons and of the job service only wait.
    pub has_mount: bool,
    pub has_jobs: bool,
    pub has_short_circuit: bool,
    /// By path: the request that makes each mount; none for a directory of the root under-store.
    pub mounts: BTreeMap<String, Option<Words>>,
    pub content: Content,
    pub capacity: Capacity,
}

impl Outside {
    /// The program that a container really runs, if it runs one.
    pub(super) fn program_of(&self, launch: &Launch) -> Option<RealProgram> {
        let words = launch.words();
        let image = &launch.spec.image;
        if self.has_mount && app::known(image) {
            let words =
                if words.is_empty() || app::waits(image, &words) { WAITS.map(String::from).into() } else { words };
            return Some(RealProgram::Application(words));
        }

        match (cache::flavor(image).and(cache::role(&words))?, words[0].as_str()) {
            (cache::Role::Master, _) => Some(RealProgram::Master),
            (cache::Role::Worker, _) => Some(RealProgram::Worker),
            (cache::Role::Fuse, _) => self.has_mount.then_some(RealProgram::Fuse),
            (cache::Role::Job, "job-master") => self.has_jobs.then_some(RealProgram::JobMaster),
            (cache::Role::Job, _) => self.has_jobs.then_some(RealProgram::JobWorker),
        }
    }

    /// None if the container runs what it runs with our own cache.
    pub(super) fn launch(self: &Arc<Self>, launch: &Launch) -> Option<Launched> {
        let outside = self.clone();
        let launch = launch.clone();

        if Kind::of(&launch.spec.image, &launch.spec.args) == Some(Kind::DataLoad(Flavor::Alluxio)) {
            let environment = launch.spec.env.iter().map(|own| (own.name.clone(), own.value.clone())).collect();
            let program =
                async move { cache::told(&launch, load(&environment, &*outside).await.map_err(|why| why.to_string())) };
            return Some(Launched { part: Part::Other, program: Box::pin(program) });
        }
        let Some(program) = self.program_of(&launch) else {
            return cache::flavor(&launch.spec.image)
                .map(|_| Launched { part: Part::Other, program: Box::pin(until_terminated()) });
        };

        let part = match program {
            RealProgram::Master => Part::Master(Arc::default(), Arc::default()),
            RealProgram::Worker => Part::Worker(Arc::new(OnceLock::new())),
            RealProgram::Fuse => Part::Fuse,
            _ => Part::Other,
        };
        let own = part.clone();
        let program = async move {
            match outside.prepare(&launch, program, &own).await {
                Ok(container) => (outside.run)(container).await,
                Err(why) => {
                    (outside.cannot_start)(&launch, &why);
                    cache::told(&launch, Err(why))
                }
            }
        };
        Some(Launched { part, program: Box::pin(program) })
    }

    /// Makes the container's directories, and tells `part` where its journal or its blocks are.
    async fn prepare(&self, launch: &Launch, program: RealProgram, part: &Part) -> Result<RealContainer, String> {
        let real = |path: &str| launch.real(path).map(|real| real.trim_end_matches('/').to_owned());
        let role = match program {
            RealProgram::Master => "master",
            RealProgram::Worker => "worker",
            _ => "fuse",
        };
        let all = Properties::from_java(&launch.spec.env, "alluxio", role);
        let paths_of = |level: usize| all.list(&format!("worker.tieredstore.level{level}.dirs.path"));
        let tiers = || all.parse("worker.tieredstore.levels").map(|count| (0..count).flat_map(paths_of));

        let mut directories = vec![real("/tmp")?];
        let mut volumes = Vec::new();
        for mount in &launch.spec.mounts {
            let at = mount.target.trim_end_matches('/').to_owned();
            volumes.push(RealVolume { on_disk: real(&at).ok(), at, read_only: mount.read_only });
        }

        match part {
            Part::Master(_, home) => {
                let folder = all.need("master.journal.folder")?;
                directories.push(launch.real(folder)?);
                let _ = home.set(launch.home(folder, &directories[1]));
            }
            Part::Worker(store) => {
                for path in tiers()? {
                    directories.push(launch.real(&path)?);
                }
                let _ = store.set(directories[1..].to_vec());
            }
            Part::Fuse => {
                // As the image's entry point does.
                launch.machine.clear_dead_fuses(&launch.on_node(&mount_point(launch)));
                for path in tiers()?.filter(|_| self.has_short_circuit) {
                    directories.push(path.clone());
                    volumes.push(RealVolume { at: path.clone(), on_disk: Some(path), read_only: false });
                }
            }
            _ if program == RealProgram::JobMaster => directories.push(real(all.need("master.journal.folder")?)?),
            _ => {}
        }
        for directory in &directories {
            fs::create_dir_all_synced(directory).await.map_err(|error| format!("{directory}: {error}"))?;
        }

        let mut properties = all.those(is_set_by_chart);
        properties.extend(own_places(launch, &program).into_iter().map(|(name, value)| (name.into(), value)));
        let node_mounts = NodeMounts::new(launch.machine.base.clone(), launch.spec.mounts.clone());
        Ok(RealContainer { launch: launch.clone(), program, root: real("/")?, volumes, node_mounts, properties })
    }
}

fn mount_point(launch: &Launch) -> String {
    launch.words().get(1).cloned().unwrap_or_default()
}

/// What Fluid's chart tells a container through its own variables and arguments.
fn own_places(launch: &Launch, program: &RealProgram) -> Vec<(&'static str, String)> {
    let node = launch.machine.id.ip.to_string();
    let master = launch.spec.env.iter().find(|own| own.name == "ALLUXIO_MASTER_HOSTNAME");
    match program {
        RealProgram::Master | RealProgram::JobMaster => {
            Vec::from_iter(master.map(|own| ("master.hostname", own.value.clone())))
        }
        RealProgram::Worker | RealProgram::JobWorker => vec![("worker.hostname", node)],
        RealProgram::Fuse => vec![
            ("user.hostname", node),
            ("fuse.mount.point", mount_point(launch)),
            ("fuse.mount.alluxio.path", "/".into()),
        ],
        RealProgram::Application(_) => Vec::new(),
    }
}
