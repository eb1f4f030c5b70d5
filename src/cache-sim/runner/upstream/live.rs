//! The JVMs as ordinary processes, in a network namespace that has only loopback.
//!
//! Each has a hosts file of its own, in which member `to` is 127.`from`.`to`.1. So the packets of one link can be told from all others,
//! and an IPsec policy of the kernel drops them silently.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "real processes and their files")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use stormglass_cache_serve::child::{Signal as Real, send};
use stormglass_cache_serve::process::Runtime;

use super::config::{self, Commands, Properties, SHARED_FILES};
use super::parts::Parts;
use super::{Installation, Judged, Place, Play, Signal, has_jvm, logs, stores};
use crate::base::{HostId, SimTime};
use crate::harness::inject::Way;
use crate::rt::backend::BoxFuture;
use crate::rt::task::Scope;
use crate::rt::time::{Instant, sleep};
use crate::runner::End;
use crate::scenario::{PlannedHost, Role, Scenario};
use crate::trace::Awaited;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

const NEEDS: &str = "a live run of Alluxio needs `unshare` and `setpriv` of util-linux, `ip` of iproute2, and IPsec policies in the kernel";

struct Process {
    child: Child,
    log: File,
    /// What it has logged after its last whole line.
    rest: Vec<u8>,
    last_error: String,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ended_already = self.child.kill();
        let _ = self.child.wait();
    }
}

struct Live<'r> {
    runtime: &'r Runtime,
    scenario: &'r Scenario,
    installation: &'r Installation,
    hosts: Vec<PlannedHost>,
    began: Instant,
    root: PathBuf,
    /// Removes `root` if this process is killed.
    cleaner: Option<Child>,
    tasks: Scope,
    running: BTreeMap<usize, Process>,
    /// The members without power.
    dark: Vec<usize>,
    /// How many faults drop the packets from one member to another, and how many packets the kernel had dropped before.
    cuts: BTreeMap<(u32, u32), (u32, u64)>,
    broken: Option<String>,
}

impl Drop for Live<'_> {
    fn drop(&mut self) {
        self.running.clear();
        let _best_effort = fs::remove_dir_all(&self.root);
        if let Some(cleaner) = &mut self.cleaner {
            let _ended_already = cleaner.kill();
            let _ = cleaner.wait();
        }
    }
}

/// Whether this process sees no interface but loopback.
fn is_isolated() -> bool {
    let all = fs::read_to_string("/proc/self/net/dev").unwrap_or_default();
    all.lines().filter_map(|line| line.split_once(':')).map(|(name, _)| name.trim()).eq(["lo"])
}

fn ip(arguments: &str) -> Result<(), String> {
    // An ordinary user's PATH may lack it.
    let program = ["/usr/sbin/ip", "/sbin/ip"].into_iter().find(|path| Path::new(path).exists()).unwrap_or("ip");
    let why = match Command::new(program).args(arguments.split(' ')).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("ip {arguments}: {why}; {NEEDS}"))
}

/// Packets that the policies have dropped.
fn dropped() -> u64 {
    let all = fs::read_to_string("/proc/net/xfrm_stat").unwrap_or_default();
    all.lines().find_map(|line| line.strip_prefix("XfrmInPolBlock")?.trim().parse().ok()).unwrap_or_default()
}

fn address(from: u32, to: u32) -> String {
    format!("127.{}.{}.1", from + 1, to + 1)
}

fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, content))
}

fn names_below(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { names_below(&path) } else { vec![path.display().to_string()] }).collect()
}

/// Replaces the directory `to`.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let _may_be_new = fs::remove_dir_all(to);
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let (name, path) = entry.map(|entry| (entry.file_name(), entry.path()))?;
        if path.is_dir() { copy(&path, &to.join(name)) } else { fs::copy(path, to.join(name)).map(drop) }
    })
}

/// Runs `play` on real processes.
pub fn run(scenario: &Scenario, installation: &Installation, play: Play<'_>) -> Result<Judged, String> {
    if !is_isolated() {
        return Err("Alluxio starts only in a network namespace that has nothing but loopback".into());
    }
    ip("link set lo up")?;
    fs::write("/proc/sys/net/ipv4/conf/lo/disable_policy", "0").map_err(|error| format!("{error}; {NEEDS}"))?;
    let ran = Runtime::enter(|runtime| {
        let name = format!("stormglass-alluxio-{:016x}", crate::rt::chance::stream("dir").bits());
        let (began, (cleaner, running, dark, cuts, broken)) = (Instant::now(), Default::default());
        let (root, hosts, tasks) = (std::env::temp_dir().join(name), scenario.hosts(), Scope::new());
        let mut live =
            Live { runtime, scenario, installation, hosts, began, root, cleaner, tasks, running, dark, cuts, broken };
        if let Err(error) = live.write_files() {
            return Ok(Err(format!("cannot write to {}: {error}", live.root.display())));
        }
        let judged = play(&mut live, Arc::new(move || SimTime::ZERO + began.elapsed()), None);
        Ok(live.broken.take().map_or(Ok(judged), Err))
    });
    ran.map_err(|error| error.to_string())?
}

impl Live<'_> {
    fn write_files(&mut self) -> io::Result<()> {
        fs::create_dir(&self.root)?;
        // Its input ends when this process does. The second is for the JVMs to end.
        let mut cleaner = Command::new("sh");
        cleaner.args(["-c", r#"read -r _; sleep 1; rm -rf -- "$0""#]).arg(&self.root).process_group(0);
        self.cleaner = Some(cleaner.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        fs::create_dir(self.root.join("store"))?;
        for file in stores::stored(self.scenario) {
            write(&self.root.join("store").join(file.version.path.trim_start_matches('/')), file.bytes())?;
        }
        SHARED_FILES.iter().try_for_each(|(name, text)| write(&self.root.join("shared").join(name), text))
    }

    fn path(&self, member: usize, name: &str) -> PathBuf {
        self.root.join(member.to_string()).join(name)
    }

    /// The members that have a JVM.
    fn jvms(&self) -> impl Iterator<Item = (u32, &PlannedHost)> {
        (0..).zip(&self.hosts).filter(|(_, host)| has_jvm(host))
    }

    fn launch(&self, member: usize, more: Properties) -> io::Result<Process> {
        let text = |path: PathBuf| fs::create_dir_all(&path).map(|()| path.display().to_string());
        let (shared, store) = (text(self.root.join("shared"))?, text(self.root.join("store"))?);
        let (data, scratch) = (text(self.path(member, "data"))?, text(self.path(member, "scratch"))?);
        let machine = fs::read_to_string("/proc/sys/kernel/hostname")?;
        let names = self.jvms().map(|(to, host)| format!("{} {}\n", address(member as u32, to), host.name));
        let (hosts, log) = (self.path(member, "hosts"), self.path(member, "log"));
        write(&hosts, format!("{}127.0.0.1 localhost {machine}", names.collect::<String>()))?;
        let words = Commands::new(self.scenario, Parts::default(), self.installation, shared, store)
            .with(Some(format!("-Djdk.net.hosts.file={}", hosts.display())))
            .of(
                config::jvm_of(self.hosts[member].role),
                &scratch,
                [config::on_host(self.scenario, member, &data), more].concat(),
            );
        let (file, mut command) = (File::create(&log)?, Command::new("setpriv"));
        command
            .args(["--pdeathsig", "KILL"])
            .args(words)
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.current_dir(&scratch).stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        Ok(Process { log: File::open(log)?, child: command.spawn()?, rest: Vec::new(), last_error: String::new() })
    }

    /// Drops or passes the packets from one member to another, on the connections of both. Returns how many all policies dropped meanwhile.
    fn block(&mut self, (from, to): (u32, u32), blocked: bool) -> u64 {
        let (faults, before) = self.cuts.entry((from, to)).or_insert_with(|| (0, dropped()));
        *faults = if blocked { *faults + 1 } else { faults.saturating_sub(1) };
        let (faults, before) = (*faults, *before);
        let (verb, action) = match (faults, blocked) {
            (1, true) => ("add", " action block"),
            (0, _) => ("delete", ""),
            _ => return dropped() - before,
        };
        self.cuts.retain(|_, (faults, _)| *faults > 0);
        for selector in [format!("dst {}", address(from, to)), format!("src {}", address(to, from))] {
            self.broken = self.broken.take().or(ip(&format!("xfrm policy {verb} {selector}/32 dir in{action}")).err());
        }
        dropped() - before
    }

    fn isolate(&mut self, member: usize, isolated: bool) {
        let (own, others) = (member as u32, Vec::from_iter(self.jvms().map(|(other, _)| other)));
        for link in others.into_iter().filter(|other| *other != own).flat_map(|other| [(own, other), (other, own)]) {
            self.block(link, isolated);
        }
    }
}

impl Place for Live<'_> {
    fn now(&self) -> SimTime {
        SimTime::ZERO + self.began.elapsed()
    }

    fn lab(&self) -> Option<&Lab> {
        None
    }

    fn machine(&self, member: usize) -> (HostId, Option<DiskId>) {
        let host = &self.hosts[member];
        (HostId(member as u32 - if host.role == Role::Fuse { host.index } else { 0 }), None)
    }

    fn pass(&mut self, time: Duration, _: &[Awaited]) -> Result<Option<usize>, End> {
        self.runtime.block_on(async { sleep(time).await });
        self.broken.clone().map_or(Ok(None), |why| Err(End::Stuck(why)))
    }

    fn spawn(&self, task: BoxFuture) {
        self.tasks.spawn("client", task);
    }

    fn start(&mut self, member: usize, more: Properties) -> Result<(), String> {
        if self.dark.contains(&member) {
            self.dark.retain(|other| *other != member);
            self.isolate(member, false);
        }
        let process = self.launch(member, more).map_err(|error| format!("{error}; {NEEDS}"))?;
        self.running.insert(member, process);
        Ok(())
    }

    fn signal(&mut self, member: usize, signal: Signal) -> u64 {
        let real = match signal {
            Signal::Kill => return self.running.remove(&member).is_some().into(),
            Signal::Terminate => Real::TERM,
            Signal::Stop => Real::STOP,
            Signal::Continue => Real::CONT,
        };
        self.running.get_mut(&member).is_some_and(|process| send(&mut process.child, real)).into()
    }

    /// Its peers hear nothing of it, not even of the connections that the kernel closes.
    fn power_loss(&mut self, member: usize) {
        self.isolate(member, true);
        self.dark.push(member);
        self.running.remove(&member);
        if self.hosts[member].role == Role::Worker && config::blocks_in_memory(self.scenario) {
            self.wipe(member);
        }
    }

    fn exits(&mut self) -> Vec<(usize, String)> {
        let ended = |(member, process): (&usize, &mut Process)| {
            Some((*member, format!("{}\n  {}", process.child.try_wait().ok()??, process.last_error)))
        };
        let ended: Vec<_> = self.running.iter_mut().filter_map(ended).collect();
        self.running.retain(|member, _| ended.iter().all(|(other, _)| other != member));
        ended
    }

    fn lines(&mut self) -> Vec<(usize, String)> {
        let mut lines = Vec::new();
        for (member, Process { log, rest, last_error, .. }) in &mut self.running {
            let _read_later = log.read_to_end(rest);
            let whole = rest.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            for line in String::from_utf8_lossy(rest.drain(..whole).as_slice()).lines() {
                logs::follow_errors(line, last_error);
                lines.push((*member, line.to_owned()));
            }
        }
        lines
    }

    fn files(&self, member: usize) -> Vec<String> {
        names_below(&self.path(member, "data"))
    }

    fn wipe(&mut self, member: usize) {
        let _has_none = fs::remove_dir_all(self.path(member, "data"));
    }

    /// The process stands still meanwhile, so that the copy is of one moment.
    fn snapshot(&mut self, member: usize, name: usize, stop: bool) -> bool {
        let stopped = stop && self.signal(member, Signal::Stop) > 0;
        let copied = copy(&self.path(member, "data"), &self.path(member, &format!("snapshot-{name}")));
        stopped.then(|| self.signal(member, Signal::Continue));
        copied.is_ok()
    }

    fn restore(&mut self, member: usize, name: usize) -> bool {
        let snapshot = self.path(member, &format!("snapshot-{name}"));
        snapshot.exists() && copy(&snapshot, &self.path(member, "data")).is_ok()
    }

    fn cut(&mut self, way: Way, dropped: bool) -> u64 {
        let linked = [way.from, way.to].iter().all(|host| has_jvm(&self.hosts[host.0 as usize]));
        if linked { self.block((way.from.0, way.to.0), dropped) } else { 0 }
    }
}
