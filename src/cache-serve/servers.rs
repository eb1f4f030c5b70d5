//! `serve master` and `serve worker`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::process::Signal;
use stormglass_cache::master::raft::Peer;
use stormglass_cache::master::{Master, MasterConfig, MasterError};
use stormglass_cache::observe::{Observer, Role, WorkerFacts};
use stormglass_cache::wire::{Medium, WorkerAddress, property};
use stormglass_cache::worker::config::{Tuning, WorkerConfig};
use stormglass_cache::worker::store::LevelConfig;
use stormglass_cache::worker::store::plan::Level;
use stormglass_cache::worker::{Worker, WorkerError};

use crate::base::lock;
use crate::config::{Address, Config, Source};
use crate::data_dir::{DataDir, Identity};
use crate::process::{self, Stop};
use crate::rt::time::sleep;
use crate::rt::{Either, select2};
use crate::status::{self, Status};
use crate::stores::AllStores;
use crate::{Error, Result};

/// What masters and workers are both told.
#[derive(Debug, clap::Args)]
struct Common {
    #[command(flatten)]
    source: Source,
    /// Data directory; it is made if it is missing.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// IP address to listen on, such as 0.0.0.0; needed unless its own address is on loopback.
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
    /// Address of /health and /metrics, which need no key [default: on loopback, the port after its own].
    #[arg(long, value_name = "IP:PORT")]
    http: Option<SocketAddr>,
}

impl Common {
    /// Where it listens for RPC, and for HTTP.
    fn addresses(&self, own: &Address) -> Result<(SocketAddr, SocketAddr)> {
        let localhost = IpAddr::from(Ipv4Addr::LOCALHOST);
        let named =
            if own.host == "localhost" { Some(localhost) } else { own.host.trim_matches(['[', ']']).parse().ok() };
        let ip = self.listen.or(named.filter(IpAddr::is_loopback)).ok_or_else(|| {
            Error::Refused(format!(
                "{own} is not on loopback; to be reached from other machines, add --listen 0.0.0.0 or an IP address"
            ))
        })?;
        let local = if ip.is_loopback() { ip } else { localhost };
        Ok(((ip, own.port).into(), self.http.unwrap_or_else(|| (local, own.port + 1).into())))
    }

    fn open(&self, config: &Config, member: String, own: &[&str]) -> Result<DataDir> {
        config.require_server()?;
        let dir = DataDir::open(&self.data, Identity { cluster: config.cluster_id(), member: member.clone() }, own)?;
        config.authenticate(&process::daemon(&member, Signal::KILL)?)?;
        crate::private::belong_to(&self.data);
        Ok(dir)
    }
}

/// Run one master until SIGTERM or Ctrl-C. A leader hands over before it ends.
#[derive(Debug, clap::Args)]
pub struct ServeMaster {
    /// Which of the configuration's masters this is, from 1.
    #[arg(long, value_name = "N")]
    id: u64,
    #[command(flatten)]
    common: Common,
    /// Begin with this backup if the cluster has no metadata yet; give it to every master.
    #[arg(long, value_name = "FILE")]
    restore: Option<PathBuf>,
}

impl ServeMaster {
    /// # Errors
    /// Why it cannot start or go on.
    pub async fn run(&self) -> Result {
        let config = self.common.source.read()?;
        let members = || (1..).zip(&config.masters);
        let (_, own) = members().find(|(id, _)| *id == self.id).ok_or_else(|| {
            Error::Refused(format!("there is no master {}; --id is from 1 to {}", self.id, config.masters.len()))
        })?;
        let (rpc, http) = self.common.addresses(own)?;
        let backup =
            self.restore.as_ref().map(|path| std::fs::canonicalize(path).map_err(Error::at(path))).transpose()?;
        let dir = self.common.open(&config, format!("master {} at {own}", self.id), &["joined", "log", "snapshots"])?;
        let peers = members().map(|(id, at)| (id, Peer { rpc: at.to_string().into(), journal: at.journal().into() }));
        let mut master =
            MasterConfig::new(self.id, peers.collect(), (rpc, (rpc.ip(), own.port + 2).into()), dir.path()?);
        let (set, ms) = (&config.settings, Duration::from_millis);
        master.raft.heartbeat = ms(set.raft_heartbeat_ms);
        (master.raft.election_min, master.raft.election_max) = (ms(set.election_min_ms), ms(set.election_max_ms));
        (master.raft.snapshot_every, master.raft.keep_entries) = (set.snapshot_every, set.keep_entries);
        // A listing's entries are large, and one message must be on disk within a heartbeat.
        master.raft.payload_entries = 32;
        (master.safe_mode, master.registry.worker_timeout) = (ms(set.safe_mode_ms), ms(set.worker_timeout_ms));
        (master.ufs_block_size, master.web_port) = (set.block_bytes, http.port());
        master.init_from_backup = backup.map(|path| path.to_string_lossy().into_owned());

        let (observer, mut stop) = (Arc::new(Observer::default()), Stop::listen()?);
        let seen = observer.clone();
        status::serve(http, move || master_status(&seen)).await?;
        tracing::info!(id = self.id, cluster = config.cluster_id(), %rpc, %http, "master starts");
        let recovered = async {
            // Not before: a journal that is refused stays as it is.
            while observer.look(|facts| facts.role == Role::Down) {
                sleep(ms(10)).await;
            }
            dir.claim()?;
            std::future::pending().await
        };
        let serving =
            Master::new(master, Arc::new(AllStores::default()), observer.clone()).run_boxed(Box::pin(stop.asked()));
        match select2(recovered, serving).await {
            Either::Left(unclaimed) => unclaimed,
            Either::Right(ended) => {
                ended.map(|()| tracing::info!("master stopped")).map_err(|error| self.explain(error))
            }
        }
    }

    fn explain(&self, error: MasterError) -> Error {
        match error {
            MasterError::Raft(_) => Error::Failed(error.to_string()),
            MasterError::Journal(_) => Error::Refused(format!(
                "{error}\nWhile a majority of the other masters runs, move {} away and start this one empty: it catches up.",
                self.common.data.display()
            )),
            _ => Error::Refused(error.to_string()),
        }
    }
}

fn master_status(observer: &Observer) -> Status {
    let (facts, sizes, mut status) = (observer.facts(), observer.sizes(), Status::default());
    status.trouble = match facts.role {
        Role::Down => Some("reading the journal"),
        _ if facts.outdated => Some("the journal is outdated"),
        _ if !facts.may_vote => Some("catching up"),
        Role::Leader if facts.serving.is_none() => Some("taking office"),
        _ => facts.leader.is_none().then_some("no leader"),
    };
    status.metric("master_leader", "Whether this master serves clients.", u8::from(facts.serving.is_some()));
    status.metric("master_term", "The current Raft term.", facts.term);
    status.metric("master_applied_index", "The last journal entry applied.", facts.applied.map_or(0, |id| id.index));
    status.metric("master_inodes", "Files and directories.", sizes.inodes);
    status.metric("master_unpersisted_files", "Files that are not in their under-store yet.", sizes.unpersisted);
    status.metric("master_missing_files", "Stored files that their under-store lacks; 0 on a standby.", sizes.missing);
    status.metric("master_conflicts_total", "Conflict copies that this master has stored.", sizes.conflicts);
    status.metric("master_live_workers", "Workers that send heartbeats; 0 on a standby.", facts.live_workers);
    status.metric("master_cached_bytes", "Bytes that these hold; 0 on a standby.", facts.cached);
    Status { facts: Some(facts), ..status }
}

/// Reads a size such as `10GB` or `512Mi`.
pub(crate) fn size(text: &str) -> std::result::Result<u64, String> {
    property::bytes(&text.replace('i', "")).filter(|bytes| *bytes > 0).ok_or_else(|| "write a size such as 10GB".into())
}

/// Run one worker until SIGTERM or Ctrl-C.
#[derive(Debug, clap::Args)]
pub struct ServeWorker {
    /// The address at which clients reach it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:29998")]
    address: Address,
    #[command(flatten)]
    common: Common,
    /// Space for blocks.
    #[arg(long, value_name = "SIZE", default_value = "10GB", value_parser = size)]
    quota: u64,
}

impl ServeWorker {
    /// # Errors
    /// Why it cannot start or go on.
    pub async fn run(&self) -> Result {
        let config = self.common.source.read()?;
        let (listen, http) = self.common.addresses(&self.address)?;
        let dir = self.common.open(&config, crate::data_dir::WORKER.into(), &["blocks", "tmp"])?;
        let level = Level { medium: Medium::Ssd, high_permille: 950, low_permille: 700, quotas: vec![self.quota] };
        let (client, heartbeat) = (config.client_options(), Duration::from_millis(config.settings.worker_heartbeat_ms));
        let worker = WorkerConfig {
            address: WorkerAddress(self.address.to_string()),
            listen,
            levels: vec![LevelConfig { level, paths: vec![dir.path()?] }],
            tuning: Tuning { heartbeat, leader: client.leader, piece_bytes: 4 << 20, ..Tuning::default() },
            masters: client.masters,
            web: client.web,
        };
        let (facts, mut stop) = (Arc::new(Mutex::default()), Stop::listen()?);
        let seen = facts.clone();
        status::serve(http, move || worker_status(&lock(&seen))).await?;
        dir.claim()?;
        tracing::info!(cluster = config.cluster_id(), %listen, %http, "worker starts");
        // A block is durable before it is acknowledged, so there is nothing to finish.
        match select2(stop.asked(), Worker::run_observed(worker, Arc::new(AllStores::default()), facts)).await {
            Either::Right(Err(error @ WorkerError::NoMaster(_))) => Err(Error::Failed(error.to_string())),
            Either::Right(Err(error)) => Err(Error::Refused(error.to_string())),
            _ => {
                tracing::info!("worker stopped");
                Ok(())
            }
        }
    }
}

fn worker_status(facts: &WorkerFacts) -> Status {
    let mut status =
        Status { trouble: (!facts.registered).then_some("not registered with a leader"), ..Status::default() };
    status.metric("worker_registered", "Whether a leader answers its heartbeats.", u8::from(facts.registered));
    status.metric("worker_capacity_bytes", "Its quota.", facts.tiers.iter().map(|tier| tier.capacity).sum::<u64>());
    status.metric("worker_used_bytes", "Bytes of its blocks.", facts.tiers.iter().map(|tier| tier.used).sum::<u64>());
    status
}
