//! Another program in the containers of Alluxio's masters and workers: real Alluxio, which the runner starts.
//!
//! Differs: the other containers of the image only wait, and Fluid's questions are answered from what the masters have logged.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use super::cache::{self, Role};
use super::properties::Properties;
use super::{Launch, Launched, Log, Program, until_terminated};
use crate::base::lock;
use crate::cache::deployment::kubernetes::machine::{Container, Machine, Part};
use crate::kube::fluid::probe::{Answer, CacheProbe, Capacity, Content, PodRef, ProbeError, UnderStoreMount};
use crate::rt::fs;

/// A container of a master or a worker, as Fluid's chart has set it up.
pub(crate) struct Server {
    /// Its name on the node.
    pub container: String,
    pub is_master: bool,
    pub node: String,
    pub namespace: String,
    /// The node's directories behind its root, and behind each mount point.
    pub root: String,
    pub mounts: Vec<(String, String)>,
    /// The properties that say where the cluster and its files are.
    pub properties: Vec<(&'static str, String)>,
    pub log: Log,
}

/// The program, and what Fluid finds when it asks.
pub(crate) struct Outside {
    pub run: Box<dyn Fn(Server) -> Program + Send + Sync>,
    pub mounts: Vec<String>,
    pub content: Content,
    pub capacity: Capacity,
}

const PLACES: [&str; 9] = [
    "master.journal.type",
    "master.journal.folder",
    "master.rpc.port",
    "master.web.port",
    "master.rpc.addresses",
    "master.embedded.journal.port",
    "master.embedded.journal.addresses",
    "worker.rpc.port",
    "worker.web.port",
];

impl Outside {
    pub(super) fn launch(self: &Arc<Self>, launch: &Launch) -> Launched {
        let part = match cache::role(&launch.words()) {
            Some(Role::Master) => Part::Master(Arc::default(), Arc::default()),
            Some(Role::Worker) => Part::Worker(Arc::new(OnceLock::new())),
            _ => return Launched { part: Part::Other, program: Box::pin(until_terminated()) },
        };
        let (outside, launch, own) = (self.clone(), launch.clone(), part.clone());
        let program = async move {
            match prepare(&launch, &own).await {
                Ok(server) => (outside.run)(server).await,
                Err(why) => cache::told(&launch, Err(why)),
            }
        };
        Launched { part, program: Box::pin(program) }
    }
}

/// Makes the container's directories, and tells `part` where its journal or its blocks are.
async fn prepare(launch: &Launch, part: &Part) -> Result<Server, String> {
    let is_master = matches!(part, Part::Master(..));
    let (role, host, variable) = match is_master {
        true => ("master", "master.hostname", "ALLUXIO_MASTER_HOSTNAME"),
        false => ("worker", "worker.hostname", "ALLUXIO_WORKER_HOSTNAME"),
    };
    let (spec, all) = (&launch.spec, Properties::from_java(&launch.spec.env, "alluxio", role));
    let mut properties = Vec::from_iter(PLACES.into_iter().filter_map(|name| Some((name, all.get(name)?.to_owned()))));
    properties.extend(spec.env.iter().find(|own| own.name == variable).map(|own| (host, own.value.clone())));
    let mut directories = vec![launch.real("/tmp")?];
    if let Part::Master(_, home) = part {
        let folder = all.need("master.journal.folder")?;
        directories.push(launch.real(folder)?);
        let _ = home.set(launch.home(folder, &directories[1]));
    }
    if let Part::Worker(store) = part {
        let (levels, paths): (Vec<_>, Vec<_>) = cache::java_levels(&all)?.into_iter().unzip();
        let quotas = Vec::from_iter(levels.iter().flat_map(|level| &level.quotas).map(u64::to_string));
        properties.push(("worker.tieredstore.level0.dirs.path", paths.concat().join(",")));
        properties.push(("worker.tieredstore.level0.dirs.quota", quotas.join(",")));
        for path in paths.concat() {
            directories.push(launch.real(&path)?);
        }
        let _ = store.set(directories[1..].to_vec());
    }
    for directory in &directories {
        fs::create_dir_all_synced(directory).await.map_err(|error| format!("{directory}: {error}"))?;
    }
    let real = |path: &str| launch.real(path).map(|real| real.trim_end_matches('/').to_owned());
    let mounts = spec.mounts.iter().map(|mount| Ok((mount.target.clone(), real(&mount.target)?)));
    Ok(Server {
        container: launch.id.0.clone(),
        is_master,
        node: launch.machine.id.node.clone(),
        namespace: spec.pod.namespace.clone(),
        root: real("/")?,
        mounts: mounts.collect::<Result<_, String>>()?,
        properties,
        log: launch.log.clone(),
    })
}

/// As `ExecProbe`, it answers only while the pod that is asked runs and some master serves.
pub(super) struct LoggedProbe(pub Arc<Outside>, pub Arc<Mutex<BTreeMap<String, Machine>>>);

impl LoggedProbe {
    /// The pod of a running master that is picked by its name, and by whether it serves.
    fn master(&self, picks: impl Fn(&str, bool) -> bool) -> Option<String> {
        let picked = |container: &Container| {
            let Part::Master(observer, _) = &container.part else { return None };
            let name = &container.spec.pod.name;
            (container.runs() && picks(name, observer.look(|facts| facts.serving.is_some()))).then(|| name.clone())
        };
        lock(&self.1).values().find_map(|machine| machine.containers(|all| all.iter().find_map(picked)))
    }

    fn answer<T: Send + 'static>(&self, pod: &PodRef, with: impl FnOnce(String) -> T) -> Answer<'static, T> {
        let leader = self.master(|name, _| name == pod.name).and_then(|_| self.master(|_, serves| serves));
        Box::pin(std::future::ready(leader.map(with).ok_or_else(|| ProbeError::Unreachable(pod.name.clone()))))
    }
}

impl CacheProbe for LoggedProbe {
    fn ready<'a>(&'a self, master: &'a PodRef) -> Answer<'a, ()> {
        self.answer(master, drop)
    }

    fn mounts<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Vec<String>> {
        self.answer(master, |_| self.0.mounts.clone())
    }

    fn mount<'a>(&'a self, master: &'a PodRef, _: &'a UnderStoreMount) -> Answer<'a, ()> {
        self.ready(master)
    }

    fn unmount<'a>(&'a self, master: &'a PodRef, _: &'a str) -> Answer<'a, ()> {
        self.ready(master)
    }

    fn count<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Content> {
        self.answer(master, |_| self.0.content)
    }

    fn capacity<'a>(&'a self, master: &'a PodRef) -> Answer<'a, Capacity> {
        self.answer(master, |_| self.0.capacity)
    }

    fn leader<'a>(&'a self, master: &'a PodRef) -> Answer<'a, String> {
        self.answer(master, |leader| leader)
    }

    fn backup_info<'a>(&'a self, master: &'a PodRef, _: &'a str) -> Answer<'a, Content> {
        self.count(master)
    }

    fn free<'a>(&'a self, master: &'a PodRef) -> Answer<'a, ()> {
        self.ready(master)
    }
}
