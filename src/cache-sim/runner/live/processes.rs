//! The processes of a live run. Each listens on 127.0.0.2, behind a proxy on the same port of 127.0.0.1.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;

use stormglass_cache::client::ClientOptions;
use stormglass_cache::observe::Observer;
use stormglass_cache::ufs::http::HttpClient;
use stormglass_cache::wire::master::Change;
use stormglass_cache_serve::child::Child;
use stormglass_cache_serve::config::{Address, Config, SERVER_FILE, Settings};
use stormglass_cache_serve::{Error, Result, status};

use super::proxy::{CLIENTS, Network};
use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Life, Member, Programs, StoreServer, client_options, quota};
use crate::rt::chance;
use crate::rt::net::TcpListener;
use crate::rt::task::Scope;
use crate::rt::time::{Duration, sleep};
use crate::scenario::mounts::is_writable;
use crate::scenario::{Role, Scenario};

const BEHIND: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// Between two looks at a master: the resolution of failover times.
pub const POLL: Duration = Duration::from_millis(25);

/// One start of a master or worker.
pub struct Process {
    pub child: Child,
    _poller: Scope,
}

pub struct Processes {
    /// By member; clients and under-stores never have one.
    pub running: Vec<Option<Process>>,
    pub ports: Vec<u16>,
    pub network: Arc<Network>,
    pub client: ClientOptions,
    /// The clients, proxies and under-stores.
    pub tasks: Scope,
    quota: u64,
    dir: PathBuf,
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.running.clear();
        let _best_effort = std::fs::remove_dir_all(&self.dir);
    }
}

/// Takes the ports of one server, below those that the kernel hands out. Returns the first, and the listeners for RPC and journal.
async fn reserve() -> Result<(u16, [TcpListener; 2])> {
    let mut dice = chance::stream("ports");
    for _ in 0..1000 {
        let port = 10_000 + 4 * dice.below(2500) as u16;
        let bind = |ip: Ipv4Addr, more| TcpListener::bind((ip, port + more).into());
        let (rpc, journal) = (bind(Ipv4Addr::LOCALHOST, 0).await, bind(Ipv4Addr::LOCALHOST, 2).await);
        if let (Ok(rpc), Ok(journal), Ok(_)) = (rpc, journal, bind(BEHIND, 1).await) {
            return Ok((port, [rpc, journal]));
        }
    }
    Err(Error::Refused("no free ports on 127.0.0.1 and 127.0.0.2 from 10000 to 20000".into()))
}

fn settings(scenario: &Scenario) -> Settings {
    let (set, ms) = (&scenario.spec.parameters, |span: crate::scenario::Span| span.0.as_millis() as u64);
    Settings {
        raft_heartbeat_ms: ms(set.raft.heartbeat),
        election_min_ms: ms(set.raft.election_timeout.min),
        election_max_ms: ms(set.raft.election_timeout.max),
        snapshot_every: set.raft.snapshot_every,
        keep_entries: set.raft.keep_entries,
        safe_mode_ms: ms(set.master.safe_mode),
        worker_heartbeat_ms: ms(set.worker.heartbeat),
        worker_timeout_ms: ms(set.master.worker_timeout),
        retry_budget_ms: ms(set.client.retry_budget),
        retry_wait_max_ms: ms(set.client.retry_max),
        block_bytes: set.master.block_size.get(),
    }
}

impl Processes {
    /// Proxies and under-stores run; masters and workers are not started yet.
    pub async fn new(scenario: &Scenario) -> Result<(Self, Cluster)> {
        let members: Vec<Member> =
            (0..).zip(scenario.hosts()).map(|(n, plan)| Member::new(plan, HostId(n), BEHIND)).collect();
        let (programs, network, tasks) =
            (Programs::new(scenario, &members), Arc::new(Network::default()), Scope::new());
        let mut ports = Vec::new();
        for member in &members {
            let (port, listeners) = reserve().await?;
            ports.push(port);
            for (listener, port) in listeners.into_iter().zip([port, port + 2]) {
                tasks.spawn("proxy", network.clone().serve(listener, member.plan.name.clone(), (BEHIND, port).into()));
            }
            let at = vec![SocketAddr::from((BEHIND, port))];
            match programs.server(&member.plan.name).filter(|_| member.plan.role == Role::UnderStore) {
                Some(StoreServer::Web(server)) => drop(tasks.spawn("web", server.clone().run(at))),
                Some(StoreServer::Objects(server, _)) => drop(tasks.spawn("s3", server.clone().run(at))),
                Some(StoreServer::Hdfs(_)) | None => {}
            }
        }
        let masters = members.iter().zip(&ports).filter(|(member, _)| member.plan.role == Role::Master);
        let masters: Vec<Address> = masters.map(|(_, port)| Address::local(*port)).collect();
        let client = client_options(&scenario.spec.parameters, masters.iter().map(Address::to_string).collect());
        let dir = std::env::temp_dir().join(format!("stormglass-live-{:016x}", chance::stream("dir").bits()));
        let running = members.iter().map(|_| None).collect();
        let processes = Self { running, ports, network, client, tasks, quota: quota(scenario).max(1), dir };
        Config::create(&processes.dir, masters, settings(scenario))?.authenticate(CLIENTS)?;
        let mut cluster = Cluster::of_members(members, programs);
        cluster.of(Role::Fuse).chain(cluster.of(Role::UnderStore)).for_each(|index| cluster.set_life(index, Life::Up));
        Ok((processes, cluster))
    }

    /// The dataset's mounts, pointed at the under-stores in this process.
    pub fn mounts(&self, cluster: &Cluster, scenario: &Scenario) -> Vec<Change> {
        let change = |mount: &stormglass_kube::fluid::api::Mount| {
            let store = scenario.spec.under_stores.iter().find(|store| store.serves(&mount.mount_point))?;
            let member =
                cluster.of(Role::UnderStore).find(|index| cluster.members[*index].plan.name == store.host())?;
            let (origin, mut options) = (format!("http://{BEHIND}:{}", self.ports[member]), scenario.options_of(mount));
            let mut url = mount.mount_point.clone();
            if store.is_bucket() {
                for endpoint in ["fs.oss.endpoint", "fs.cosn.bucket.endpoint_suffix", "alluxio.underfs.s3.endpoint"] {
                    options.options.insert(endpoint.into(), origin.clone());
                }
                options.options.insert("fs.s3a.path.style.access".into(), "true".into());
            } else {
                url = format!("{origin}{}", crate::deployment::cluster::url_path(&url));
            }
            Some(Change::Mount { path: mount.path(), url, read_only: !is_writable(mount), options })
        };
        scenario.dataset.spec.mounts.iter().filter_map(change).collect()
    }

    /// Starts a master or a worker that does not run.
    pub fn start(&mut self, cluster: &mut Cluster, index: usize) -> std::io::Result<()> {
        let (member, port) = (&mut cluster.members[index], self.ports[index]);
        let (name, role) = (&member.plan.name, member.plan.role);
        let own = match role {
            _ if self.running[index].is_some() => return Ok(()),
            Role::Master => vec![format!("--id={}", member.plan.index + 1)],
            Role::Worker => vec![format!("--address={}", Address::local(port)), format!("--quota={}", self.quota)],
            _ => return Ok(()),
        };
        let path = |option: &str, name: &str| format!("--{option}={}", self.dir.join(name).display());
        let common = [
            "serve".into(),
            role.as_str().into(),
            path("config", SERVER_FILE),
            path("data", name),
            format!("--listen={BEHIND}"),
        ];
        let child = Child::start(name, &[&common[..], &own].concat(), &self.dir.join(format!("{name}.log")))?;
        let (observer, poller) = (Arc::<Observer>::default(), Scope::new());
        if role == Role::Master {
            poller.spawn("facts", poll(observer.clone(), (BEHIND, port + 1).into()));
        }
        (member.incarnation, member.ending, member.observer) = (member.incarnation + 1, false, observer);
        cluster.set_life(index, Life::Up);
        self.running[index] = Some(Process { child, _poller: poller });
        Ok(())
    }

    /// Notes the processes that have ended. Returns those that nobody had asked to, as crashes.
    pub fn notice_exits(&mut self, cluster: &mut Cluster, now: SimTime) -> Vec<String> {
        // After SIGTERM it ends well, or by that signal if it was still starting.
        let asked = |status: ExitStatus| status.success() || status.signal() == Some(libc::SIGTERM);
        let mut crashes = Vec::new();
        for (index, process) in self.running.iter_mut().enumerate() {
            let Some(mut process) = process.take_if(|process| process.child.ended().is_some()) else { continue };
            cluster.set_life(index, Life::Stopped);
            let member = &cluster.members[index];
            if !(member.ending && process.child.ended().is_some_and(asked)) {
                let words = process.child.last_words();
                crashes.push(format!("{} exited without a cause at {now:.3} s: {words}", member.plan.name));
            }
        }
        crashes
    }
}

async fn poll(observer: Arc<Observer>, from: SocketAddr) {
    let client = HttpClient::new(false);
    loop {
        if let Some(facts) = status::facts(&client, from).await {
            observer.replace(facts);
        }
        sleep(POLL).await;
    }
}
