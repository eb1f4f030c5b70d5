//! What each member runs: the cache's own programs, configured from the manifests and the scenario's parameters.
//!
//! Ports are those of Fluid's GooseFS range (26000-32000): the first one allocated is the masters' rpc port, as in the
//! GooseFS document; the others follow in order.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use stormglass_cache::client::{ClientOptions, LeaderTimes};
use stormglass_cache::master::raft::{NodeId, Peer};
use stormglass_cache::master::registry::RegistryTimes;
use stormglass_cache::master::{Master, MasterConfig, RaftTimes, SharedJournal};
use stormglass_cache::observe::Observer;
use stormglass_cache::ufs::bucket::Scheme;
use stormglass_cache::ufs::hdfs::HdfsUrl;
use stormglass_cache::ufs::local::LocalStore;
use stormglass_cache::ufs::{Stores, WebOptions};
use stormglass_cache::wire::{Medium, WorkerAddress};
use stormglass_cache::worker::Worker;
use stormglass_cache::worker::config::{Tuning, WorkerConfig};
use stormglass_cache::worker::store::LevelConfig;
use stormglass_cache::worker::store::plan::Level;

use super::servers::{StoreServer, servers};
use super::{Behaviour, Member};
use crate::rt::backend::BoxFuture;
use crate::rt::{select2, signal};
pub use crate::scenario::control::JOURNAL_PORT;
use crate::scenario::tachyon::Tachyon;
use crate::scenario::target::Role;
use crate::scenario::{Parameters, Scenario, url_host};
use stormglass_cache_peers::zookeeper::Ensemble;

/// Clients and workers connect to masters here.
pub const MASTER_PORT: u16 = 26000;
/// Clients connect to workers here.
pub const WORKER_PORT: u16 = 26003;

pub(crate) const JOURNAL_DIR: &str = "/journal";
const MILLIONTHS_PER_PERMILLE: u32 = 1_000;

/// Configurations of all programs.
pub struct Programs {
    parameters: Parameters,
    pub(crate) behaviour: Behaviour,
    members: BTreeMap<NodeId, Peer>,
    levels: Vec<LevelConfig>,
    servers: BTreeMap<String, StoreServer>,
    /// The url of each under-store, and its host.
    stores: Vec<(String, String)>,
    /// The journal that all masters share, and who says which of them writes it.
    shared: Option<(SharedJournal, Arc<Ensemble>)>,
    /// The file that masters without metadata start from.
    pub(super) backup: Option<String>,
}

impl Programs {
    pub(crate) fn new(scenario: &Scenario, members: &[Member]) -> Self {
        let masters = members.iter().filter(|member| member.plan.role == Role::Master);
        // On Kubernetes Fluid's controller hands ports out, the first of its range to the masters' rpc.
        let port = match scenario.spec.kubernetes {
            Some(_) => scenario.runtime.flavor().port_range().start,
            None => MASTER_PORT,
        };
        let peer = |member: &Member| Peer {
            rpc: format!("{}:{port}", member.plan.name).into(),
            journal: format!("{}:{JOURNAL_PORT}", member.plan.name).into(),
        };
        let mut stores = scenario.spec.under_stores.clone();
        for store in stores.iter_mut().filter(|store| store.credentials.is_none()) {
            store.credentials = scenario.mount_keys(store);
        }
        let servers = servers(&stores, &|pair| scenario.key_pair(pair));
        let shared = scenario.runtime.tachyon().map(|tachyon| shared(tachyon, &scenario.spec.parameters, &servers));
        Self {
            parameters: scenario.spec.parameters.clone(),
            behaviour: Behaviour(scenario.profile()),
            members: masters.map(|member| (node_id(member), peer(member))).collect(),
            levels: levels(scenario),
            stores: stores.iter().map(|store| (store.url.clone(), store.host().to_owned())).collect(),
            servers,
            shared,
            backup: None,
        }
    }

    /// The masters' rpc addresses, in order.
    pub fn master_addresses(&self) -> Vec<String> {
        self.members.values().map(|peer| peer.rpc.to_string()).collect()
    }

    /// The host of the journal that all masters share, if they do.
    pub fn journal_host(&self) -> Option<&str> {
        self.shared.as_ref().map(|(journal, _)| url_host(&journal.folder))
    }

    /// What formatting has left in the journal that all masters share: another mark is another journal.
    pub fn journal_mark(&self) -> Option<String> {
        let (journal, _) = self.shared.as_ref()?;
        let StoreServer::Hdfs(hdfs) = self.server(url_host(&journal.folder))? else { return None };
        let dir = journal.folder.parse::<HdfsUrl>().ok()?.child(SharedJournal::FORMATTED);
        hdfs.with_tree(|tree| {
            tree.files().map(|(path, _)| path).find(|path| path.starts_with(dir.path())).map(str::to_owned)
        })
    }

    /// The files of the journal that all masters share, if they do.
    pub(crate) fn shared_journal_files(&self) -> Option<Vec<(String, bytes::Bytes)>> {
        let (journal, _) = self.shared.as_ref()?;
        Some(self.server(url_host(&journal.folder))?.hdfs_files(&journal.folder))
    }

    /// Directories of a worker's store, as mounted.
    pub(super) fn store_dirs(&self) -> impl Iterator<Item = &str> {
        self.levels.iter().flat_map(|level| &level.paths).map(String::as_str)
    }

    /// The server of a host, if it is an under-store's.
    pub fn server(&self, host: &str) -> Option<&StoreServer> {
        self.servers.get(host)
    }

    /// The virtual host names of the buckets that a host serves.
    pub(super) fn bucket_hosts(&self, host: &str) -> Vec<String> {
        let buckets = self.stores.iter().filter(|(url, own)| own == host && Scheme::of(url).is_some());
        buckets.map(|(url, _)| format!("{}.{host}", url_host(url))).collect()
    }

    /// The server that serves what lies at a mount's url.
    pub fn server_of(&self, url: &str) -> Option<&StoreServer> {
        let dir = format!("{}/", url.trim_end_matches('/'));
        let (_, host) = self.stores.iter().find(|(store, _)| url.starts_with(store) || dir.starts_with(store))?;
        self.servers.get(host)
    }

    /// Bytes and number of the files that a mount's url shows, as they are now.
    pub fn bytes_below(&self, url: &str) -> (u64, u64) {
        self.server_of(url).map_or((0, 0), |server| server.bytes_below(url))
    }

    /// How clients of the masters behave.
    pub fn client_options(&self) -> ClientOptions {
        let journal = self.shared.as_ref().map(|(journal, _)| journal.clone());
        self.behaviour.client(ClientOptions { journal, ..client_options(&self.parameters, self.master_addresses()) })
    }

    /// How clients and workers reach under-stores.
    pub fn web_options(&self) -> WebOptions {
        web_options()
    }

    /// The program of a member, for its next start.
    pub(super) fn program(&self, member: &Member) -> BoxFuture {
        match member.plan.role {
            Role::Master => {
                Box::pin(master(self.behaviour, self.master(member), self.web_options(), member.observer.clone()))
            }
            Role::Worker => Box::pin(worker(self.behaviour, self.worker(member))),
            // A mount waits for the clients that use it; the workload starts them on this host.
            Role::Fuse => Box::pin(async {
                let _ = signal::terminated().await;
            }),
            // Kubernetes starts these itself.
            Role::Node | Role::Control => Box::pin(std::future::ready(())),
            Role::ZooKeeper => match &self.shared {
                Some((_, ensemble)) => {
                    let run = ensemble.clone().run(member.plan.index as usize, member.ip.into());
                    Box::pin(async move {
                        if let Err(error) = run.await {
                            tracing::error!(%error, "a server of ZooKeeper ends");
                        }
                    })
                }
                None => Box::pin(async {}),
            },
            Role::UnderStore => match self.servers.get(&member.plan.name) {
                Some(server) => server.program(member.ip),
                // A directory has no server.
                None => Box::pin(async {
                    let _ = signal::terminated().await;
                }),
            },
        }
    }

    fn master(&self, member: &Member) -> MasterConfig {
        let at = |port| SocketAddr::new(member.ip.into(), port);
        let bind = (at(MASTER_PORT), at(JOURNAL_PORT));
        let config = MasterConfig::new(node_id(member), self.members.clone(), bind, JOURNAL_DIR);
        let shared = self.shared.as_ref().map(|(journal, _)| journal.clone());
        master_config(&self.parameters, MasterConfig { shared, init_from_backup: self.backup.clone(), ..config })
    }

    fn worker(&self, member: &Member) -> WorkerConfig {
        WorkerConfig {
            address: WorkerAddress(format!("{}:{WORKER_PORT}", member.plan.name)),
            listen: SocketAddr::new(member.ip.into(), WORKER_PORT),
            masters: self.master_addresses(),
            levels: self.levels.clone(),
            tuning: self.behaviour.worker(&self.parameters, worker_tuning(&self.parameters)),
            web: self.web_options(),
        }
    }
}

/// The journal of a Tachyon, formatted, and its ZooKeeper.
fn shared(
    tachyon: &Tachyon,
    parameters: &Parameters,
    servers: &BTreeMap<String, StoreServer>,
) -> (SharedJournal, Arc<Ensemble>) {
    let journal = SharedJournal {
        folder: tachyon.journal.clone(),
        zookeeper: tachyon.zookeeper.clone(),
        session_timeout: parameters.zookeeper.session_timeout.0,
        election: tachyon.election.clone(),
    };
    if let (Some(StoreServer::Hdfs(hdfs)), Ok(folder)) =
        (servers.get(url_host(&tachyon.journal)), tachyon.journal.parse::<HdfsUrl>())
    {
        hdfs.with_tree(|tree| tree.seed(folder.child(&format!("{}0", SharedJournal::FORMATTED)).path(), 0, 0));
    }
    let members = tachyon.zookeeper.iter().map(|server| url_host(server).to_owned()).collect();
    (journal, Ensemble::new(members))
}

/// How clients of `masters` behave.
pub fn client_options(parameters: &Parameters, masters: Vec<String>) -> ClientOptions {
    let client = &parameters.client;
    let mut options = ClientOptions::new(masters);
    options.leader = LeaderTimes { per_master: client.request_timeout.0, ..options.leader };
    options.attempt = options.attempt.min(client.request_timeout.0);
    options.budget = client.retry_budget.0;
    options.wait_base = client.retry_base.0;
    options.wait_cap = client.retry_max.0;
    options.web = web_options();
    options
}

/// How clients and workers reach under-stores on the web.
pub fn web_options() -> WebOptions {
    WebOptions { plain_https: true, ..WebOptions::default() }
}

/// The under-stores of a master or a worker. As in real processes, clients cannot reach a directory.
pub(crate) fn server_stores(web: WebOptions) -> Arc<Stores> {
    Arc::new(Stores::new(web).with_local(LocalStore::default()))
}

/// A master's configuration with the scenario's parameters in place of the defaults.
pub fn master_config(p: &Parameters, mut config: MasterConfig) -> MasterConfig {
    config.journal.segment_bytes = p.raft.segment_size.get();
    config.raft = RaftTimes {
        heartbeat: p.raft.heartbeat.0,
        election_min: p.raft.election_timeout.min.0,
        election_max: p.raft.election_timeout.max.0,
        snapshot_every: p.raft.snapshot_every,
        keep_entries: p.raft.keep_entries,
        ..config.raft
    };
    config.safe_mode = p.master.safe_mode.0;
    config.registry = RegistryTimes {
        worker_timeout: p.master.worker_timeout.0,
        detection_interval: p.master.lost_worker_detection.0,
        ..config.registry
    };
    config.retry_cache = usize::try_from(p.master.retry_cache).unwrap_or(usize::MAX);
    config.ufs_block_size = p.master.block_size.get();
    config
}

/// A worker's times and sizes.
pub fn worker_tuning(p: &Parameters) -> Tuning {
    Tuning { heartbeat: p.worker.heartbeat.0, give_up_after: p.worker.connect_retry.0, ..Tuning::default() }
}

/// Raft's id of a master: its ordinal, counted from 1.
fn node_id(member: &Member) -> NodeId {
    NodeId::from(member.plan.index) + 1
}

/// The bytes that one worker may hold, on all levels.
pub fn quota(scenario: &Scenario) -> u64 {
    levels(scenario).iter().flat_map(|level| &level.level.quotas).sum()
}

fn levels(scenario: &Scenario) -> Vec<LevelConfig> {
    use stormglass_kube::fluid::api::MediumType;
    let levels = scenario.runtime.tieredstore().levels.iter().map(|level| {
        let (high, low) = level.watermarks();
        let (paths, quotas) = level.dirs().into_iter().unzip();
        let medium = match level.mediumtype {
            MediumType::Mem => Medium::Mem,
            MediumType::Ssd => Medium::Ssd,
            MediumType::Hdd => Medium::Hdd,
        };
        let permille = |millionths: u32| u64::from(millionths / MILLIONTHS_PER_PERMILLE);
        let level = Level { medium, high_permille: permille(high), low_permille: permille(low), quotas };
        LevelConfig { level, paths }
    });
    let mut levels: Vec<LevelConfig> = levels.collect();
    levels.sort_by_key(|level| level.level.medium);
    levels
}

/// The path of a url: `/a/` in `https://mirror/a/`.
pub fn url_path(url: &str) -> &str {
    let after = url.split_once("://").map_or(url, |(_, rest)| rest);
    after.find('/').map_or("/", |at| &after[at..])
}

async fn master(behaviour: Behaviour, config: MasterConfig, web: WebOptions, observer: Arc<Observer>) {
    let alone = config.members.len() == 1;
    if let Err(error) = behaviour.run_master(Master::new(config, server_stores(web), observer), alone, false).await {
        tracing::error!(%error, "the master ends");
    }
}

async fn worker(behaviour: Behaviour, config: WorkerConfig) {
    let run = async {
        behaviour.start_worker().await;
        let stores = server_stores(config.web);
        if let Err(error) = Worker::run_with(config, stores).await {
            tracing::error!(%error, "the worker ends");
        }
    };
    select2(run, signal::terminated()).await;
}
