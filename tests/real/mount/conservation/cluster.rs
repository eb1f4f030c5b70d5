//! The processes of one sequence: `up` with small blocks and short timeouts, and what kills, snapshots and restores do to them.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use super::steps::{Restored, Victim};
use super::store::Store;
use crate::up::{Up, stdout, until};

/// Three masters, a worker and the mount take three ports each.
const PORTS: u16 = 20;
/// A master renews its metrics more often than this.
const METRICS_INTERVAL: Duration = Duration::from_millis(150);

pub fn program() -> PathBuf {
    let named = std::env::var_os("STORMGLASS_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_stormglass").into());
    std::path::absolute(named).unwrap()
}

/// The variables of each process of the program.
pub fn environment(store: &dyn Store) -> Vec<(&'static str, String)> {
    let mut variables = store.environment();
    // These processes are short, and would spend a quarter of their time on clearing huge pages.
    variables.push(("MIMALLOC_ALLOW_THP", "0".into()));
    variables
}

/// A range of ports below those that `up` chooses by itself.
pub struct Ports {
    pub first: u16,
    /// The last port stays bound, which keeps other tests out of the range while its cluster is down.
    _claim: TcpListener,
}

impl Ports {
    pub fn reserve() -> Self {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
        let claim = |first: u16| {
            let last = first + PORTS - 1;
            let claim = bind(last)?;
            (first..last).all(|port| bind(port).is_some()).then_some(Self { first, _claim: claim })
        };
        (10_000..19_000).step_by(PORTS.into()).find_map(claim).expect("free ports")
    }
}

/// The states of the threads of a process, as in `ps`. There are none once it is gone.
fn thread_states(pid: Pid) -> Vec<char> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let status = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    status.filter_map(|line| line.rsplit_once(") ")?.1.chars().next()).collect()
}

/// Sends a signal, and waits until it has stopped or ended the process.
fn halt(pid: Pid, signal: Signal) {
    kill(pid, signal).unwrap();
    let halted = if signal == Signal::SIGSTOP { "TZ" } else { "Z" };
    until("a signal", || thread_states(pid).into_iter().all(|state| halted.contains(state)).then_some(()));
}

pub struct Cluster {
    sandbox: PathBuf,
    masters: Vec<String>,
    up: Option<Up>,
    /// A member that was killed, and that `up` may not have started again yet.
    killed: Option<(String, Pid)>,
}

impl Cluster {
    pub fn configure(sandbox: &Path, ports: &Ports, masters: u16) -> Self {
        let addresses: Vec<String> = (0..masters).map(|n| format!("127.0.0.1:{}", ports.first + 3 * n)).collect();
        let mut init = Command::new(program());
        stdout(init.args(["serve", "init", "--masters", &addresses.join(","), "data"]).current_dir(sandbox));

        for name in ["data/server.json", "data/client.json"] {
            let path = sandbox.join(name);
            let mut config: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            config["settings"] = json!({
                "block_bytes": 512 << 10,
                "raft_heartbeat_ms": 600,
                "election_min_ms": 1500,
                "election_max_ms": 2500,
                "safe_mode_ms": 400,
                "retry_budget_ms": 30_000,
                "retry_wait_max_ms": 200,
            });
            fs::write(&path, config.to_string()).unwrap();
        }

        let masters = (1..=masters).map(|n| format!("master-{n}")).collect();
        Self { sandbox: sandbox.to_owned(), masters, up: None, killed: None }
    }

    pub fn start(&mut self, store: &dyn Store) {
        let mut command = Command::new(program());
        command.args(["up", "--data", "data", "--mount", "mnt", "--store", &store.url("main")]);
        self.up = Some(Up::run(&self.sandbox, command.envs(environment(store))));
    }

    fn up(&self) -> &Up {
        self.up.as_ref().unwrap()
    }

    /// Returns what `up` has printed since its start.
    pub fn stop(&mut self) -> String {
        self.await_restart();
        self.up.take().unwrap().stop();
        fs::read_to_string(self.sandbox.join("up.log")).unwrap()
    }

    /// The master that serves, and how many files it still has to upload.
    fn leader(&self) -> Option<(&str, u64)> {
        self.masters.iter().find_map(|name| {
            let metrics = self.up().get(name, "/metrics")?;
            let pending = metrics.lines().find_map(|line| line.strip_prefix("stormglass_master_unpersisted_files "))?;
            metrics.contains("\nstormglass_master_leader 1").then_some((name.as_str(), pending.parse().ok()?))
        })
    }

    /// Whether the leader has nothing to upload.
    pub fn has_uploaded_all(&self) -> bool {
        let Some((leader, 0)) = self.leader() else { return false };

        // The metric is a sample. The committed index is sampled with it, and the applied index is always current.
        std::thread::sleep(METRICS_INTERVAL);
        let answer = self.up().get(leader, "/facts").unwrap_or_default();
        let body = answer.split_once("\r\n\r\n").unwrap_or_default().1;
        let Ok(facts) = serde_json::from_str::<Value>(body) else { return false };

        facts["committed"] == facts["applied"] && self.leader() == Some((leader, 0))
    }

    /// Differs for each leader: its process, and its term.
    pub fn leadership(&self) -> (Pid, String) {
        until("a leader", || {
            let (leader, _) = self.leader()?;
            let metrics = self.up().get(leader, "/metrics")?;
            let term = metrics.lines().find(|line| line.starts_with("stormglass_master_term "))?;
            Some((self.up().member(leader).0, term.to_owned()))
        })
    }

    fn await_restart(&mut self) {
        if let Some((name, pid)) = self.killed.take() {
            until("a restart", || (self.up().member(&name).0 != pid).then_some(()));
        }
    }

    /// Waits until the victim runs, and returns its name.
    pub fn find(&mut self, victim: Victim) -> String {
        self.await_restart();
        match victim {
            Victim::Leader => until("a leader", || self.leader()).0.to_owned(),
            Victim::Worker => "worker-1".into(),
            Victim::Mount => "mount".into(),
        }
    }

    pub fn kill(&mut self, name: &str) {
        let pid = self.up().member(name).0;
        halt(pid, Signal::SIGKILL);
        self.killed = Some((name.to_owned(), pid));
    }

    fn servers(&self) -> Vec<&str> {
        self.masters.iter().map(String::as_str).chain(["worker-1"]).collect()
    }

    fn shell(&self, script: &str) {
        stdout(Command::new("sh").args(["-ec", script]).current_dir(&self.sandbox));
    }

    /// Copies the servers' directories at one instant, as the snapshot of a volume does.
    pub fn snapshot(&mut self) {
        self.await_restart();
        let servers: Vec<Pid> = self.servers().into_iter().map(|name| self.up().member(name).0).collect();

        servers.iter().for_each(|pid| halt(*pid, Signal::SIGSTOP));
        self.shell("rm -rf snapshot; mkdir snapshot; cp -a data/master-* data/worker-* snapshot/");
        servers.iter().for_each(|pid| kill(*pid, Signal::SIGCONT).unwrap());
    }

    pub fn restore(&self, part: Restored) {
        let names = match part {
            Restored::All => "*",
            Restored::Journals => "master-*",
            Restored::Blocks => "worker-*",
        };
        self.shell(&format!("cd snapshot; for name in {names}; do rm -r ../data/$name; cp -a $name ../data/; done"));
    }

    /// Kills all processes.
    pub fn crash(&mut self) {
        let Some(up) = self.up.take() else { return };
        self.killed = None;

        // A stopped `up` starts no member, and reaps none, so each ID stays that of its child.
        let parent = up.signal("up", Signal::SIGSTOP);
        halt(parent, Signal::SIGSTOP);
        for thread in fs::read_dir(format!("/proc/{parent}/task")).unwrap() {
            let children = fs::read_to_string(thread.unwrap().path().join("children")).unwrap();
            for child in children.split_whitespace() {
                halt(Pid::from_raw(child.parse().unwrap()), Signal::SIGKILL);
            }
        }
        up.signal("up", Signal::SIGKILL);
        drop(up);

        // A mount that was started again lies on top of the dead one.
        let unmount = |program: &str, flag: &str| {
            let mut command = Command::new(program);
            command.arg(flag).arg(self.sandbox.join("mnt")).stderr(Stdio::null());
            command.status().is_ok_and(|status| status.success())
        };
        while unmount("umount", "-l") || unmount("fusermount3", "-uz") {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.crash();
    }
}
