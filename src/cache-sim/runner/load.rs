//! The workload of a run: the dataset is mounted, clients start, end, and one of them looks at everything once more.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_cache::client::FileSystemClient;
use stormglass_cache::fuse::{DataTimes, Errno, Fuse, FuseOptions};
use stormglass_cache::ufs::Stores;
use stormglass_cache::wire::InodeId;
use stormglass_cache::wire::master::Change;
use stormglass_kube::fluid::api::Mount;

use crate::base::{HostId, ProcessId, SimTime, lock};
use crate::deployment::cluster::{Cluster, Life, Store};
use crate::oracle::client_errors::ClientErrors;
use crate::oracle::fault_ledger::Cause;
use crate::oracle::history::SCANNER;
use crate::oracle::model::{split, within};
use crate::oracle::{FinalTree, Operation, UfsVersion};
use crate::rt::backend::world_now;
use crate::scenario::mounts::is_writable;
use crate::scenario::properties::durable_copies;
use crate::scenario::target::Role;
use crate::scenario::{Fault, Scenario, Step};
use crate::workload::keys::Keys;
use crate::workload::outside::Outside;
use crate::workload::pace::Pacer;
use crate::workload::probe::probe;
use crate::workload::programs::edits::Mismatch;
use crate::workload::redirects::misdirected;
use crate::workload::rereads::{Rereads, scan_cold_and_warm};
use crate::workload::shared_store::SharedStore;
use crate::workload::turns::Turns;
use crate::workload::{Load, LoadSpec, Program, Recorder, made_of, run_with};
use crate::world::lab::Lab;

/// What a program on a host of the world will give.
pub struct Answer<T>(Arc<Mutex<Option<T>>>);

impl<T: Send + 'static> Answer<T> {
    /// Starts `program` on a member's host.
    fn of(
        lab: &Lab,
        cluster: &Cluster,
        member: usize,
        name: &str,
        program: impl Future<Output = T> + Send + 'static,
    ) -> Self {
        let answer = Arc::new(Mutex::new(None));
        let slot = answer.clone();
        let program = async move {
            let out = program.await;
            *lock(&slot) = Some(out);
        };
        // Without power there is no answer, and whoever waits for it says so.
        let _ = lab.world.start(cluster.members[member].host, name, Box::pin(program));
        Self(answer)
    }

    /// Whether it is there.
    pub fn is_done(&self) -> bool {
        lock(&self.0).is_some()
    }

    /// Takes it.
    pub fn take(&self) -> Option<T> {
        lock(&self.0).take()
    }
}

/// The clients of one run and what they saw.
pub struct Workload {
    load: Arc<Load>,
    /// For each client the start of its mount in which it was started last: 0 if never.
    lives: Vec<u32>,
    begun: bool,
    /// The process of each client, where clients do not depend on FUSE pods.
    deployed: BTreeMap<usize, ProcessId>,
    /// The cluster's changes that are taken into account.
    kept_up: Option<u64>,
    mounts: Vec<Mount>,
    block_size: u64,
    attr_bound: std::time::Duration,
    durable_copies: usize,
}

impl Workload {
    /// Clients that have not started.
    pub fn new(lab: &Lab, scenario: &Scenario, cluster: &Cluster) -> Self {
        let mounts = scenario.dataset.spec.mounts.clone();
        let recorder =
            Recorder::new(Arc::new(world_now), under_store(|url| cluster.store_of(lab, url), &mounts, SimTime::ZERO));
        let parameters = &scenario.spec.parameters;
        let spec = LoadSpec::new(&scenario.spec.workload);
        let (lives, load) = (vec![0; spec.programs.len()], Load::new(spec, recorder));
        let root = load.spec().root();
        let holding = mounts.iter().filter(|mount| is_writable(mount) && within(root, &mount.path()));
        if let Some(mount) = holding.max_by_key(|mount| mount.path().len()) {
            let url = format!(
                "{}{}",
                mount.mount_point.trim_end_matches('/'),
                &root[mount.path().trim_end_matches('/').len()..]
            );
            let outside = cluster.store_of(lab, &url).and_then(|store| store.outside(&url));
            // A restore would bring revoked keys back. Where one can happen, a scenario has to ask for this with the log-only load.
            let restores = |step: &Step| matches!(step.fault(), Some(Fault::RestoreVolumes(_)));
            let may_restore = cluster.kubernetes.is_some() || scenario.spec.steps.iter().any(restores);
            let changes_keys = !may_restore || scenario.spec.workload.paths == 2;
            if let Some(Outside::Bucket(server, place)) = outside.as_ref().filter(|_| changes_keys) {
                load.keys.get_or_init(|| Keys::new(server.clone(), place.scheme, mount.path()));
            }
            if let Some(outside) =
                outside.clone().filter(|_| scenario.spec.usage.is_some_and(|usage| usage.shared_store))
            {
                load.shared_store.get_or_init(|| SharedStore::new(root, &url, outside));
            }
            outside.into_iter().for_each(|outside| _ = load.outside.set(outside));
        }
        let usage = scenario.spec.usage.unwrap_or_default();
        load.pacer.set(usage.pace);
        load.shares_mounts.store(usage.shared_mounts, std::sync::atomic::Ordering::Relaxed);
        load.has_twin.store(usage.twin, std::sync::atomic::Ordering::Relaxed);
        load.warm.store(scenario.profile().is_some(), std::sync::atomic::Ordering::Relaxed);
        load.loses_closes.store(scenario.loses_closes_in_failovers(), std::sync::atomic::Ordering::Relaxed);
        Self {
            lives,
            load,
            begun: false,
            deployed: BTreeMap::new(),
            kept_up: None,
            mounts,
            block_size: parameters.master.block_size.get(),
            attr_bound: parameters.client.attribute_cache.0,
            durable_copies: durable_copies(&scenario.runtime),
        }
    }

    /// What the clients saw.
    pub fn recorder(&self) -> &Arc<Recorder> {
        self.load.recorder()
    }

    pub fn pacer(&self) -> &Pacer {
        &self.load.pacer
    }

    fn fuse_hosts(cluster: &Cluster) -> Vec<usize> {
        cluster.of(Role::Fuse).collect()
    }

    fn options(&self, cluster: &Cluster, member: usize) -> FuseOptions {
        // A worker runs on each node: the mount prefers the one beside it.
        let beside =
            cluster.of(Role::Worker).find(|w| cluster.members[*w].plan.node == cluster.members[member].plan.node);
        FuseOptions {
            block_size: self.block_size,
            local_host: beside.map(|worker| cluster.members[worker].plan.name.clone()),
            attr_bound: self.attr_bound,
            durable_copies: self.durable_copies,
            times: cluster.programs().behaviour.data_times(),
            ..FuseOptions::default()
        }
    }

    /// Mounts the dataset, as Fluid's controller does once the masters are ready.
    pub fn mount(&self, lab: &Lab, cluster: &Cluster, scenario: &Scenario) -> Answer<Result<(), String>> {
        let options = cluster.programs().client_options();
        let mounts: Vec<_> = self.mounts.iter().map(|mount| (mount.clone(), scenario.options_of(mount))).collect();
        let operator = Self::fuse_hosts(cluster).first().copied().unwrap_or_default();
        Answer::of(lab, cluster, operator, "fluid", async move {
            let client = FileSystemClient::new(options);
            for (mount, options) in mounts {
                // A web under-store cannot be written.
                let read_only = !is_writable(&mount);
                let change = Change::Mount { path: mount.path(), url: mount.mount_point, read_only, options };
                client.change(change, client.deadline()).await.answer().map_err(|error| error.to_string())?;
            }
            Ok(())
        })
    }

    /// Lets the clients start, spread over the fuse hosts in turn.
    pub const fn start(&mut self) {
        self.begun = true;
    }

    /// Starts each client that does not run on its node, with the client library in its own process.
    pub fn deploy(&mut self, lab: &Lab, cluster: &mut Cluster) {
        let hosts = (0..self.lives.len()).zip(Self::fuse_hosts(cluster).into_iter().cycle());
        for (number, member) in hosts {
            if self.begun
                && !self.deployed.get(&number).is_some_and(|process| lab.world.running(*process))
                && let Some(process) = self.start_client(lab, cluster, number, member)
            {
                self.deployed.insert(number, process);
            }
        }
    }

    /// Whether clients were deployed, and not withdrawn since.
    pub fn deployed(&self) -> bool {
        !self.deployed.is_empty()
    }

    /// Ends the deployed clients.
    pub fn withdraw(&mut self, lab: &Lab) {
        std::mem::take(&mut self.deployed).into_values().for_each(|process| lab.world.kill(process));
    }

    /// Whether there are clients and none of them ever got an answer.
    pub fn idle(&self) -> bool {
        let answered = |op: &Operation| (op.client as usize) < self.lives.len() && op.answer().is_some();
        self.begun
            && !self.lives.is_empty()
            && self.load.spec().operations != Some(0)
            && !self.recorder().look(|all| all.iter().any(answered))
    }

    /// Starts the clients again whose mount was started again.
    pub fn keep_up(&mut self, lab: &Lab, cluster: &mut Cluster) {
        if !self.begun || self.kept_up == Some(cluster.changes()) || self.over() {
            return;
        }
        self.kept_up = Some(cluster.changes());
        let fuses = Self::fuse_hosts(cluster);
        for number in 0..self.lives.len() {
            let Some(&member) = fuses.get(number % fuses.len().max(1)) else { return };
            let mount = &cluster.members[member];
            if mount.life != Life::Up || self.lives[number] == mount.incarnation {
                continue;
            }
            self.lives[number] = mount.incarnation;
            self.start_client(lab, cluster, number, member);
        }
    }

    /// Starts a client beside a fuse member, whose faults it shares. None without power.
    fn start_client(&self, lab: &Lab, cluster: &mut Cluster, number: usize, member: usize) -> Option<ProcessId> {
        let (client, fuse) = (cluster.programs().client_options(), self.options(cluster, member));
        let (load, web) = (self.load.clone(), cluster.programs().web_options());
        // On a node of Kubernetes it can read the worker's directories.
        let own = &cluster.members[member];
        let beside = cluster.members[cluster.of(Role::Worker)].iter().filter(|worker| worker.host == own.host);
        let (host, dirs) = (own.ip.to_string(), beside.flat_map(|worker| worker.store.clone()).collect());
        let mount = move |client| Fuse::new(client, Arc::new(Stores::new(web)), fuse).with_local_workers(host, dirs);
        let program = run_with(load, number as u32, client, mount);
        let process = lab.world.start(cluster.members[member].host, "client", Box::pin(program)).ok()?;
        cluster.members[member].guests.push(process);
        Some(process)
    }

    /// Starts a client on a host that asks whether a change goes through, until it is killed.
    pub fn probe(&self, lab: &Lab, cluster: &Cluster, host: HostId) -> Option<ProcessId> {
        let (recorder, client) = (self.recorder().clone(), cluster.programs().client_options());

        // Fluid could never mount where the probe has made a directory first.
        let root = self.load.spec().root();
        let has_mount =
            |master: usize, point: &String| cluster.facts(master).is_some_and(|facts| facts.mounts.contains(point));
        let is_missing = |point: &String| match cluster.leader() {
            Some(leader) => !has_mount(leader, point),
            None => cluster.kubernetes.is_some() && !cluster.of(Role::Master).any(|master| has_mount(master, point)),
        };
        let awaits_its_mount = self.directories().iter().any(|point| within(root, point) && is_missing(point));

        let program = probe(recorder, client, if awaits_its_mount { "/" } else { root }.to_owned());
        lab.world.start(host, "service-check", Box::pin(program)).ok()
    }

    /// Asks every master who leads; see [`misdirected`].
    pub fn ask_masters(&self, lab: &Lab, cluster: &Cluster) -> Answer<Option<String>> {
        let (host, client) =
            (Self::fuse_hosts(cluster).first().copied().unwrap_or_default(), cluster.programs().client_options());
        Answer::of(lab, cluster, host, "who-leads", misdirected(client.masters, client.attempt))
    }

    /// Takes note of files that somebody replaced in the under-stores.
    pub fn look_at_stores(&self, lab: &Lab, cluster: &Cluster, now: SimTime) {
        self.recorder().stored(under_store(|url| cluster.store_of(lab, url), &self.mounts, now));
    }

    pub fn pause(&self, paused: bool) {
        self.load.paused.store(paused, std::sync::atomic::Ordering::Relaxed);
    }

    /// See [`Load::wrong_edits`].
    pub fn wrong_edits(&self, tree: Option<&FinalTree>) -> Option<Vec<Mismatch>> {
        self.load.wrong_edits(tree)
    }

    pub(super) fn shared_store(&self) -> Option<&SharedStore> {
        self.load.shared_store.get()
    }

    pub fn turns(&self) -> &Turns {
        &self.load.turns
    }

    /// The errors with which the clients' steps have ended.
    pub fn errnos(&self) -> Vec<Errno> {
        self.load.failed().into_keys().collect()
    }

    /// The errors that clients saw.
    pub fn errors(
        &self,
        scenario: &Scenario,
        cluster: &Cluster,
        slowed: Vec<RangeInclusive<SimTime>>,
        slow_stores: Vec<Cause>,
    ) -> ClientErrors {
        let client = &scenario.spec.parameters.client;
        // A client does not begin a pause that would end after its deadline, and its clock may run up to 10 % fast.
        let timeout =
            client.retry_budget.0.min(DataTimes::default().patience).saturating_sub(client.retry_max.0) * 9 / 10;
        let file_size = scenario.spec.workload.file_size.max.get();
        let host_of = |mount: &Mount| {
            let store = scenario.spec.under_stores.iter().find(|store| store.serves(&mount.mount_point))?;
            let member = cluster.members.iter().find(|member| member.plan.name == store.host())?;
            Some((member.host, mount.path()))
        };
        let stores = self.mounts.iter().filter_map(host_of).collect();
        let all = lock(&self.load.errors).clone();
        let heartbeat = scenario.spec.parameters.worker.heartbeat.0;
        let shared = self.recorder().shared_blocks();
        ClientErrors {
            of_neighbours: lock(&self.load.of_neighbours).clone(),
            all,
            timeout,
            room: smallest_quota(scenario),
            file_size,
            heartbeat,
            stores,
            slow_stores,
            slowed,
            shared,
        }
    }

    /// Asks the clients to end.
    pub fn stop(&self) {
        self.load.stop();
    }

    /// Walks the whole tree and reads every file; see [`scan_cold_and_warm`].
    pub fn scan(&self, lab: &Lab, cluster: &Cluster, room: u64) -> Answer<Result<(FinalTree, Rereads), String>> {
        let scanner = Self::fuse_hosts(cluster).first().copied().unwrap_or_default();
        let (options, fuse) = (cluster.programs().client_options(), self.options(cluster, scanner));
        let recomputes = self.load.spec().programs.contains(&Program::Jobs);
        let (recorder, web) = (self.recorder().clone(), cluster.programs().web_options());
        let load = self.load.clone();
        Answer::of(lab, cluster, scanner, "scan", async move {
            if let Some(shared) = load.shared_store.get() {
                Box::pin(shared.load_metadata(options.clone())).await?;
            }

            let client = Arc::new(FileSystemClient::audited(options, recorder.audit(SCANNER)));
            let store = Arc::new(Stores::new(web));
            let times = DataTimes { patience: Duration::ZERO, ..fuse.times };
            let quick = Fuse::new(client.clone(), store.clone(), FuseOptions { times, ..fuse.clone() });
            let patient = Fuse::new(client, store, fuse);
            scan_cold_and_warm(&quick, &patient, &recorder, room, recomputes).await.map_err(|error| error.to_string())
        })
    }

    /// What programs say of the tree that everybody left: whose, and what is wrong, if anything is. A file whose blocks are `rotten` is made
    /// again only after a read finds one, and one whose source somebody has replaced is not: both are skipped, and counted.
    pub fn left(&self, tree: &FinalTree, rotten: &BTreeSet<InodeId>) -> (Vec<(String, Option<String>)>, usize) {
        let spec = self.load.spec();
        let (unreadable, mut tree) = (tree.unreadable.len(), tree.clone());
        if unreadable > 0 && spec.programs.contains(&Program::Jobs) {
            let stored = self.recorder().under_store();
            let replaced = |(at, file): (usize, &UfsVersion)| {
                stored[..at].iter().any(|f| f.path == file.path).then(|| made_of(&file.path))
            };
            let lost: Vec<String> = stored.iter().enumerate().filter_map(replaced).collect();
            let of_replaced = |path: &str| lost.iter().any(|lost| split(path).1.starts_with(lost));
            tree.unreadable.retain(|file| !rotten.contains(&file.file) && !of_replaced(&file.path));
        }
        (self.load.left(&tree), unreadable - tree.unreadable.len())
    }

    /// Operations that began and have not ended.
    pub fn open(&self) -> u64 {
        self.recorder().pending() as u64
    }

    /// Client programs that still run.
    pub fn running(&self) -> u32 {
        self.load.running()
    }

    pub fn all_stepped_since(&self, since: SimTime) -> bool {
        self.load.all_stepped_since(since)
    }

    /// Whether no more operations will begin.
    pub fn over(&self) -> bool {
        self.lives.is_empty() || self.load.over()
    }

    /// Everything that was asked.
    pub fn history(&self) -> Vec<Operation> {
        self.recorder().operations()
    }

    /// Directories that stand before the history begins: mount points.
    pub fn directories(&self) -> Vec<String> {
        self.mounts.iter().map(Mount::path).collect()
    }

    /// Counts of operations, and what they failed with.
    pub fn counters(&self) -> BTreeMap<String, u64> {
        let mut counters = self.recorder().counters();
        let failed = self.load.failed().into_iter();
        counters.extend(failed.map(|(errno, count)| (format!("errno.{errno}"), count)));
        counters
    }
}

/// What the under-stores of the dataset's mounts serve since `from`, by path in the namespace.
pub(crate) fn under_store(
    store_of: impl Fn(&str) -> Option<Store>,
    mounts: &[Mount],
    from: SimTime,
) -> Vec<UfsVersion> {
    let mut versions = Vec::new();
    for mount in mounts {
        let Some(server) = store_of(&mount.mount_point) else { continue };
        for (rest, content) in server.files_below(&mount.mount_point) {
            let path = format!("{}{rest}", mount.path().trim_end_matches('/'));
            versions.push(UfsVersion { path, content, from });
        }
    }
    versions
}

/// Of the workers' cache directories, in bytes.
pub(super) fn smallest_quota(scenario: &Scenario) -> u64 {
    scenario
        .runtime
        .tieredstore()
        .levels
        .iter()
        .flat_map(|level| level.dirs())
        .map(|(_, quota)| quota)
        .min()
        .unwrap_or(0)
}
