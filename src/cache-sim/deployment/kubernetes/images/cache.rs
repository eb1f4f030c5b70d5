//! The cache's own images: what `alluxio/alluxio`, `goosefs/goosefs` and `jindofs/smartdata` run, told by their arguments.
//!
//! The cache is one; a flavor is a dialect of its configuration. A container reads what its chart gave it, environment or
//! file, and starts the same masters, workers and fuses that run for real. Everything that no chart sets comes from the
//! scenario's parameters, which stand for the defaults of the image.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use stormglass_cache::client::{ClientOptions, FileSystemClient};
use stormglass_cache::fuse::FuseOptions;
use stormglass_cache::master::raft::{NodeId, Peer};
use stormglass_cache::master::{Master, MasterConfig};
use stormglass_cache::observe::Observer;
use stormglass_cache::wire::master::Change;
use stormglass_cache::wire::{Medium, WorkerAddress};
use stormglass_cache::worker::Worker;
use stormglass_cache::worker::config::WorkerConfig;
use stormglass_cache::worker::store::plan::Level;
use stormglass_cache::worker::store::{LevelConfig, blocks_dir};
use stormglass_kube::csi::mount::{FileSystem, is_within};
use stormglass_kube::fluid::chart::{JOURNAL_BACKUP, unmount_command};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::runtime::ContainerSpec;

use super::properties::Properties;
use super::{Images, Launch, Launched};
use crate::deployment::cluster::{client_options, master_config, server_stores, web_options, worker_tuning};
use crate::deployment::kubernetes::fuse_server;
use crate::deployment::kubernetes::machine::{Home, Part, Spot};
use crate::rt::fs;
use crate::rt::time::{Instant, sleep_until};
use crate::rt::{Either, select2, signal};
use crate::scenario::Parameters;
use crate::scenario::properties::{DURABLE_COPIES, applied, settings};

/// Election timeout of a master that is alone: Alluxio overrides its defaults with 500 ms to 1 s.
const ALONE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(1));

/// Of the startup probe in Fluid's chart.
const PROBE_DELAY: Duration = Duration::from_secs(5);
const PROBE_PERIOD: Duration = Duration::from_secs(20);
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// Alluxio's default watermarks, in thousandths.
const HIGH_PERMILLE: u64 = 950;
const LOW_PERMILLE: u64 = 700;

/// Linux's memory that looks like a directory, on every node.
const MEMORY: &str = "/dev/shm";

/// Which cache an image is of.
pub fn flavor(image: &str) -> Option<Flavor> {
    let name = image.rsplit('/').next()?.split([':', '@']).next()?;
    match name {
        "alluxio" => Some(Flavor::Alluxio),
        "goosefs" => Some(Flavor::GooseFs),
        "smartdata" => Some(Flavor::Jindo),
        _ => None,
    }
}

/// A role of the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Master,
    Worker,
    Fuse,
    /// Alluxio's job service, which has nothing to do here.
    Job,
}

pub(super) fn role(args: &[String]) -> Option<Role> {
    match args.first()?.as_str() {
        "master-only" | "master" | "namespace" => Some(Role::Master),
        "worker-only" | "worker" | "storage" => Some(Role::Worker),
        "fuse" => Some(Role::Fuse),
        "job-master" | "job-worker" => Some(Role::Job),
        _ => None,
    }
}

/// Starts a container of the cache.
///
/// # Errors
/// It has no such role, or needs the node's network.
pub fn launch(images: &Arc<Images>, flavor: Flavor, launch: &Launch) -> Result<Launched, String> {
    let words = launch.words();
    let role = role(&words).ok_or_else(|| format!("exec: {:?}: no such role of the cache", words.first()))?;
    let (images, launch) = (images.clone(), launch.clone());
    Ok(match role {
        Role::Master => {
            let observer = Arc::new(Observer::default());
            let home = Arc::new(OnceLock::new());
            let (seen, at) = (observer.clone(), home.clone());
            let program = async move { told(&launch.clone(), master(images, flavor, launch, seen, at).await) };
            Launched { part: Part::Master(observer, home), program: Box::pin(program) }
        }
        Role::Worker => {
            let store = Arc::new(OnceLock::new());
            let seen = store.clone();
            let program = async move { told(&launch.clone(), worker(images, flavor, launch, seen).await) };
            Launched { part: Part::Worker(store), program: Box::pin(program) }
        }
        Role::Fuse => Launched {
            part: Part::Fuse,
            program: Box::pin(async move { told(&launch.clone(), fuse(images, flavor, launch).await) }),
        },
        Role::Job => Launched { part: Part::Other, program: Box::pin(super::until_terminated()) },
    })
}

pub(super) fn told(launch: &Launch, ended: Result<(), String>) -> i32 {
    match ended {
        Ok(()) => 0,
        Err(why) => {
            launch.log.write(&format!("{why}\n"));
            tracing::error!(%why, "the program ends");
            1
        }
    }
}

impl Launch {
    /// The properties of a role.
    async fn properties(&self, flavor: Flavor, role: &str, section: &str) -> Result<Properties, String> {
        if flavor != Flavor::Jindo {
            return Ok(Properties::from_java(&self.spec.env, flavor.word(), role));
        }
        let path = self.real("/etc/jindofs/jindofsx.cfg")?;
        let bytes = fs::read(&path).await.map_err(|error| format!("/etc/jindofs/jindofsx.cfg: {error}"))?;
        Properties::from_jindo(&String::from_utf8_lossy(&bytes), section)
    }

    /// The image's parameters, with those that the properties of a role set.
    async fn parameters(&self, images: &Images, flavor: Flavor, role: &str) -> Result<Parameters, String> {
        if flavor == Flavor::Jindo {
            return Ok(images.parameters.clone());
        }
        let properties = self.properties(flavor, role, "").await?;
        let own = settings(images.behaviour.0, |name| properties.get(name))
            .map_err(|(name, help)| format!("invalid property {name}: {help}"))?;
        Ok(applied(&images.parameters, &own))
    }

    /// The path of the node's disk behind a path of the container.
    pub(in crate::deployment::kubernetes) fn real(&self, path: &str) -> Result<String, String> {
        match self.machine.find(&self.on_node(path)) {
            Ok(Spot::Disk(path)) => Ok(path),
            Ok(Spot::Fuse(..)) => Err(format!("{path} is a fuse")),
            Err(errno) => Err(format!("{path}: {errno}")),
        }
    }

    /// As [`Self::real`], for a directory in which a server must write.
    fn writable(&self, path: &str) -> Result<String, String> {
        if matches!(self.find(path), Ok((_, true))) {
            return Err(format!("{path}: Read-only file system"));
        }
        self.real(path)
    }

    /// What the container's path is on, which is at `real` on the node's host.
    pub(super) fn home(&self, path: &str, real: &str) -> Home {
        let on = self.machine.look_at_table(|table| table.resolve(&self.on_node(path)));
        match on.map(|place| place.fs) {
            Ok(FileSystem::Device(handle)) => Home::Volume(handle),
            Ok(FileSystem::Host) if !is_within(real, MEMORY) => Home::Disk(real.into()),
            _ => Home::Memory(real.into()),
        }
    }

    fn listen(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.machine.id.ip.into(), port)
    }

    /// The masters' rpc addresses, for the programs that are no masters.
    pub(super) async fn masters(&self, flavor: Flavor) -> Result<Vec<String>, String> {
        let properties = self.properties(flavor, "fuse", "jindofsx-client").await?;
        let name = if flavor == Flavor::Jindo { "fs.jindofsx.namespace.rpc.address" } else { "master.rpc.addresses" };
        let masters = properties.list(name);
        if !masters.is_empty() {
            return Ok(masters);
        }
        // One master is named by its host and port.
        match (properties.get("master.hostname"), properties.get("master.rpc.port")) {
            (Some(host), Some(port)) => Ok(vec![format!("{host}:{port}")]),
            _ => Err(format!("property {name} is not set")),
        }
    }
}

/// What a master's configuration comes to.
struct Seat {
    id: NodeId,
    members: BTreeMap<NodeId, Peer>,
    rpc: u16,
    journal: u16,
    dir: String,
}

/// The place of the master on `host` (its pod's name) among `rpcs`, whose journals are at `journals`; alone without those.
fn seat(host: &str, rpc: u16, rpcs: &[String], journals: &[String], dir: String) -> Result<Seat, String> {
    let host_of = |address: &str| address.split(':').next().unwrap_or_default().to_owned();
    let port_of = |address: &str| address.split(':').nth(1).and_then(|port| port.parse().ok());
    let peer = |rpc: &String, journal: &str| Peer { rpc: rpc.as_str().into(), journal: journal.into() };
    if journals.is_empty() {
        let own = rpcs.first().ok_or("no address of a master is set")?;
        // Nobody else is in the group: whatever port is free will do.
        let members = BTreeMap::from([(1, peer(own, &format!("{}:0", host_of(own))))]);
        return Ok(Seat { id: 1, members, rpc, journal: 0, dir });
    }
    let own = journals.iter().position(|address| host_of(address) == host);
    let own = own.ok_or_else(|| format!("{host} is none of the masters {}", journals.join(",")))?;
    let journal = port_of(&journals[own]).ok_or_else(|| format!("{} has no port", journals[own]))?;
    let pair = |(i, (rpc, journal)): (usize, (&String, &String))| {
        let journal = journal.split(':').take(2).collect::<Vec<_>>().join(":");
        (i as NodeId + 1, peer(rpc, &journal))
    };
    let members = rpcs.iter().zip(journals).enumerate().map(pair).collect();
    Ok(Seat { id: own as NodeId + 1, members, rpc, journal, dir })
}

async fn seat_of(launch: &Launch, flavor: Flavor) -> Result<Seat, String> {
    let own = &launch.spec.pod.name;
    let properties = launch.properties(flavor, "master", "jindofsx-namespace").await?;
    if flavor == Flavor::Jindo {
        let rpcs = launch.masters(flavor).await?;
        let journals = properties.list("namespace.backend.raft.initial-conf");
        let dir = properties.need("namespace.meta-dir")?.to_owned();
        return seat(own, properties.parse("namespace.rpc.port")?, &rpcs, &journals, dir);
    }
    let rpcs = properties.list("master.rpc.addresses");
    let embedded = properties.get("master.journal.type").is_some_and(|kind| kind.eq_ignore_ascii_case("EMBEDDED"));
    let journals = if embedded { properties.list("master.embedded.journal.addresses") } else { Vec::new() };
    let folder = properties.need("master.journal.folder")?;
    let dir = folder.strip_prefix("file://").unwrap_or(folder).to_owned();
    seat(own, properties.parse("master.rpc.port")?, &rpcs, &journals, dir)
}

/// The backup that a master without metadata starts from: Fluid's, or the one that a property names.
pub(crate) fn backup_file(spec: &ContainerSpec) -> Option<String> {
    let of_fluid = spec.env.iter().find(|env| env.name == JOURNAL_BACKUP).map(|env| env.value.clone());
    of_fluid.or_else(|| {
        let properties = Properties::from_java(&spec.env, flavor(&spec.image)?.word(), "master");
        let file = properties.get("master.journal.init.from.backup")?;
        Some(file.strip_prefix("file://").unwrap_or(file).to_owned())
    })
}

async fn master(
    images: Arc<Images>,
    flavor: Flavor,
    launch: Launch,
    observer: Arc<Observer>,
    home: Arc<OnceLock<Home>>,
) -> Result<(), String> {
    let seat = seat_of(&launch, flavor).await?;
    let dir = launch.writable(&seat.dir)?;
    let _ = home.set(launch.home(&seat.dir, &dir));
    let mut parameters = launch.parameters(&images, flavor, "master").await?;
    parameters.master.block_size = launch.parameters(&images, flavor, "fuse").await?.master.block_size;
    let alone = seat.members.len() == 1;
    let bind = (launch.listen(seat.rpc), launch.listen(seat.journal));
    let mut config = master_config(&parameters, MasterConfig::new(seat.id, seat.members, bind, dir));
    if alone {
        config.raft.heartbeat = ALONE.0 / 4;
        (config.raft.election_min, config.raft.election_max) = ALONE;
    }
    let backup = backup_file(&launch.spec).filter(|_| !images.has_empty_backups);
    config.init_from_backup = backup.map(|file| launch.real(&file)).transpose()?;
    launch.log.write(&format!("{} master starts on {}\n", flavor.word(), bind.0));
    let master = Master::new(config, server_stores(web_options()), observer);
    let life = images.behaviour.run_master(master, alone, images.scripted.is_some());
    let pod = &launch.spec.pod;
    let ended = match images.scripted.as_deref().filter(|_| alone && images.is_subject(&pod.namespace, &pod.name)) {
        Some(mounts) => {
            let own = ClientOptions { masters: vec![bind.0.to_string()], ..client_of(&images, flavor, &launch).await? };
            let Either::Left(ended) = select2(life, startup_probe(own, mounts)).await;
            ended
        }
        None => life.await,
    };
    ended.map_err(|error| error.to_string())
}

/// Fluid's `mount.sh` in the pod of a lone master, until it succeeds once.
async fn startup_probe(master: ClientOptions, mounts: &[Change]) -> Infallible {
    let (mut due, client) = (Instant::now() + PROBE_DELAY, FileSystemClient::new(master));
    loop {
        sleep_until(due).await;
        let mut mounted = true;
        for mount in mounts {
            mounted &= client.change(mount.clone(), due + PROBE_TIMEOUT).await.answer().is_ok();
        }
        if mounted {
            std::future::pending::<()>().await;
        }
        due += PROBE_PERIOD;
    }
}

fn java_levels(properties: &Properties) -> Result<Vec<(Level, Vec<String>)>, String> {
    let count: usize = properties.parse("worker.tieredstore.levels")?;
    let level = |i: usize| {
        let name = |rest: &str| format!("worker.tieredstore.level{i}.{rest}");
        let medium = match properties.need(&name("alias"))? {
            "MEM" => Medium::Mem,
            "SSD" => Medium::Ssd,
            "HDD" => Medium::Hdd,
            other => return Err(format!("`{other}` is no medium")),
        };
        let watermark = |rest: &str, default: u64| match properties.get(&name(rest)) {
            Some(_) => properties.permille(&name(rest)),
            None => Ok(default),
        };
        let high_permille = watermark("watermark.high.ratio", HIGH_PERMILLE)?;

        let level = Level {
            medium,
            high_permille,
            low_permille: watermark("watermark.low.ratio", LOW_PERMILLE)?.min(high_permille),
            quotas: quotas(&properties.list(&name("dirs.quota")))?,
        };
        Ok((level, properties.list(&name("dirs.path"))))
    };
    (0..count).map(level).collect()
}

fn quotas(words: &[String]) -> Result<Vec<u64>, String> {
    words.iter().map(|word| word.parse().map_err(|_| format!("`{word}` is no number of bytes"))).collect()
}

/// JindoFS's file does not say what medium a directory is on; the path does.
fn jindo_levels(properties: &Properties) -> Result<Vec<(Level, Vec<String>)>, String> {
    let paths = properties.list("storage.data-dirs");
    let memory = paths.iter().any(|path| path.starts_with(MEMORY));
    let high_permille = properties.permille("storage.watermark.high.ratio")?;

    let level = Level {
        medium: if memory { Medium::Mem } else { Medium::Ssd },
        high_permille,
        low_permille: properties.permille("storage.watermark.low.ratio")?.min(high_permille),
        quotas: quotas(&properties.list("storage.data-dirs.capacities"))?,
    };
    Ok(vec![(level, paths)])
}

async fn worker(
    images: Arc<Images>,
    flavor: Flavor,
    launch: Launch,
    store: Arc<OnceLock<Vec<String>>>,
) -> Result<(), String> {
    let properties = launch.properties(flavor, "worker", "jindofsx-storage").await?;
    let (port, levels) = match flavor {
        Flavor::Jindo => (properties.parse("storage.rpc.port")?, jindo_levels(&properties)?),
        Flavor::Alluxio | Flavor::GooseFs => (properties.parse("worker.rpc.port")?, java_levels(&properties)?),
    };
    let mut config_levels = Vec::new();
    for (level, paths) in levels {
        let paths = paths.iter().map(|path| launch.writable(path)).collect::<Result<_, _>>()?;
        config_levels.push(LevelConfig { level, paths });
    }
    let dirs = config_levels.iter().flat_map(|level: &LevelConfig| &level.paths);
    let _ = store.set(dirs.map(|dir| blocks_dir(dir)).collect());
    let (listen, parameters) = (launch.listen(port), launch.parameters(&images, flavor, "worker").await?);
    let config = WorkerConfig {
        address: WorkerAddress(listen.to_string()),
        listen,
        masters: launch.masters(flavor).await?,
        levels: config_levels,
        tuning: images.behaviour.worker(&parameters, worker_tuning(&parameters)),
        web: web_options(),
    };
    launch.log.write(&format!("{} worker starts on {listen}\n", flavor.word()));
    let run = async {
        images.behaviour.start_worker().await;
        Worker::run_with(config, server_stores(web_options())).await.map_err(|error| error.to_string())
    };
    match select2(run, signal::terminated()).await {
        Either::Left(ended) => ended.map(drop),
        Either::Right(_) => Ok(()),
    }
}

/// How programs of this container reach the masters.
///
/// # Errors
/// The container does not know them.
pub async fn client_of(images: &Images, flavor: Flavor, launch: &Launch) -> Result<ClientOptions, String> {
    let own = client_options(&launch.parameters(images, flavor, "fuse").await?, launch.masters(flavor).await?);
    Ok(images.behaviour.client(own))
}

/// The mount point of a FUSE container, if the command is its `preStop` hook.
pub(super) fn unmounted_by(launch: &Launch, command: &[String]) -> Option<String> {
    let flavor = flavor(&launch.spec.image)?;
    let words = launch.words();
    let point = words.get(1).filter(|_| role(&words) == Some(Role::Fuse))?;

    (command == unmount_command(flavor, point)).then(|| point.clone())
}

async fn fuse(images: Arc<Images>, flavor: Flavor, launch: Launch) -> Result<(), String> {
    let client = client_of(&images, flavor, &launch).await?;
    let words = launch.words();
    let point = words.get(1).ok_or("no mount point is given")?;
    let parameters = launch.parameters(&images, flavor, "fuse").await?;
    let durable_copies = match flavor {
        Flavor::Jindo => 1,
        _ => Properties::from_java(&launch.spec.env, flavor.word(), "fuse").parse(DURABLE_COPIES).unwrap_or(1),
    };
    let options = FuseOptions {
        durable_copies,
        block_size: parameters.master.block_size.get(),
        local_host: Some(launch.machine.id.ip.to_string()),
        attr_bound: parameters.client.attribute_cache.0,
        times: images.behaviour.data_times(),
        ..FuseOptions::default()
    };
    if images.behaviour.0.is_some()
        && let Either::Right(_) = select2(images.behaviour.start_worker(), signal::terminated()).await
    {
        return Ok(());
    }

    let target = launch.on_node(point);
    launch.log.write(&format!("{} fuse mounts {point}\n", flavor.word()));
    fuse_server::serve(&images, &launch, &target, client, options).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(list: &[&str]) -> Vec<String> {
        list.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn a_master_knows_its_place_by_its_name() {
        let rpcs = words(&["h-master-0:26000", "h-master-1:26000", "h-master-2:26000"]);
        let journals = words(&["h-master-0:26002:0", "h-master-1:26002:0", "h-master-2:26002:0"]);
        let seat = seat("h-master-1", 26000, &rpcs, &journals, "/journal".into()).expect("it is one of them");
        assert_eq!((seat.id, seat.journal, seat.members.len()), (2, 26002, 3));
        assert_eq!(&*seat.members[&3].journal, "h-master-2:26002");
        let error = super::seat("other", 1, &rpcs, &journals, String::new()).err().expect("a stranger");
        assert!(error.starts_with("other is none of the masters"), "{error}");
    }

    #[test]
    fn a_master_without_others_is_a_group_of_one() {
        let seat = seat("d-0", 8101, &words(&["d-0:8101"]), &[], "/meta".into()).expect("alone");
        assert_eq!((seat.id, seat.journal, seat.members.len()), (1, 0, 1));
    }

    #[test]
    fn images_of_the_charts_are_known_whatever_their_registry() {
        for (image, want) in [
            ("alluxio/alluxio", Some(Flavor::Alluxio)),
            ("registry.example:5000/goosefs/goosefs:v1", Some(Flavor::GooseFs)),
            ("jindofs/smartdata@sha256:0", Some(Flavor::Jindo)),
            ("nginx", None),
        ] {
            assert_eq!(flavor(image), want, "{image}");
        }
    }
}
