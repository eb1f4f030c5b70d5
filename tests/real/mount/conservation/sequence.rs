//! Runs the steps of one sequence, and keeps their log. The steps of users and of other programs have their own files.

use std::os::unix::fs::MetadataExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::unistd::Pid;

use super::bucket::Minio;
use super::cluster::{Cluster, Ports, environment, program};
use super::directory::Directory;
use super::rules::Rule;
use super::steps::{Restored, Step, Victim};
use super::store::{Outage, Store, user_files};
use super::versions::Versions;
use crate::up::until;

/// A mount shows a change that it has not made itself within a second.
const VISIBLE_WITHIN: Duration = Duration::from_millis(1100);
/// An outage lasts at least so long after its last step, so that an upload meets it.
const OUTAGE_TAIL: Duration = Duration::from_millis(300);
/// Seconds after which a command counts as hung.
const COMMAND_TIMEOUT: &str = "100";

#[derive(Default)]
pub struct Outcome {
    pub violations: Vec<String>,
    /// The steps as they were run, mostly as shell commands.
    pub log: Vec<String>,
    /// How many commands users have run, and how many of those have failed.
    pub commands: usize,
    pub refused: usize,
}

/// How a command has ended.
pub struct Ran {
    pub is_ok: bool,
    pub output: String,
}

struct Snapshot {
    versions: Versions,
    /// Whether the cache had nothing to upload.
    is_settled: bool,
}

pub struct Sequence {
    /// The working directory of all commands. It holds the mount `mnt`, the new versions in `new`, and the users' copies in `out`.
    pub sandbox: PathBuf,
    pub store: Arc<dyn Store>,
    pub cluster: Option<Cluster>,
    pub versions: Versions,
    pub outcome: Outcome,
    pub outage: Option<Outage>,
    /// Whether no step has run since the store was checked.
    pub is_settled: bool,
    /// Whether the store may differ from what the cache knows.
    pub has_diverged: bool,
    /// Whether the mount may change by itself until the uploads have ended: after a failover, an object can win a conflict.
    pub may_change_by_itself: bool,
    /// The leader that last compared the cache with the store.
    pub last_leadership: Option<(Pid, String)>,
    began: Instant,
    /// From then on, the mount shows what the masters know.
    visible_at: Instant,
    /// The member that is killed during the next command, and how long after its start.
    next_kill: Option<(String, Duration)>,
    snapshot: Option<Snapshot>,
}

impl Sequence {
    pub fn run(steps: &[Step], ports: &Ports, minio: Option<&Minio>) -> Outcome {
        let temporary = tempfile::tempdir().unwrap();
        // A relative link that has moved can point two levels above the mount.
        let sandbox = temporary.path().canonicalize().unwrap().join("sandbox");
        for name in ["new", "out"] {
            std::fs::create_dir_all(sandbox.join(name)).unwrap();
        }

        let store: Arc<dyn Store> = match minio {
            Some(minio) => Arc::new(minio.new_store()),
            None => Arc::new(Directory::create(&sandbox)),
        };
        let mut sequence = Self {
            sandbox,
            store,
            cluster: None,
            versions: Versions::default(),
            outcome: Outcome::default(),
            outage: None,
            is_settled: true,
            has_diverged: false,
            may_change_by_itself: false,
            last_leadership: None,
            began: Instant::now(),
            visible_at: Instant::now(),
            next_kill: None,
            snapshot: None,
        };

        let ended = catch_unwind(AssertUnwindSafe(|| {
            steps.iter().for_each(|step| sequence.step(step, ports));
            sequence.finish();
        }));
        if let Err(panic) = ended {
            let why = panic.downcast_ref::<String>().map_or("a panic", String::as_str);
            sequence.violate(Rule::Progress, why);
            sequence.end_outage();
        }
        sequence.outcome
    }

    fn step(&mut self, step: &Step, ports: &Ports) {
        match step {
            Step::Start { masters } => {
                self.log(format!("# start with {masters} masters"));
                self.cluster = Some(Cluster::configure(&self.sandbox, ports, *masters));
                self.has_diverged = false;
                self.start();
                self.last_leadership = Some(self.cluster().leadership());
                self.take_snapshot(true);
            }
            Step::User(step) => self.user_step(step),
            Step::Outsider(step) => self.outsider_step(step),
            Step::Settle => self.settle(),
            Step::LoadMetadata => self.load_metadata(),
            Step::CheckConsistency => drop(self.fs("checkConsistency /")),
            // Each `fs` command costs as much as ten other steps, so one that is bound to fail is left out.
            Step::Persist(path) | Step::Free(path) if self.entry(path).is_none() => {}
            Step::Mount { point, .. } if self.entry(point).is_some() => {}
            Step::Unmount(point) if self.entry(point).is_none() => {}
            Step::Persist(path) => {
                self.may_change_by_itself |= self.has_diverged;
                self.fs(&format!("persist /{path}"));
            }
            Step::Free(path) => {
                self.settle();
                self.fs(&format!("free /{path}"));
            }
            Step::Mount { point, area } => {
                // The cache cannot tell the bare mount point of a disk from an empty store that it has never seen.
                self.end_outage();
                self.fs(&format!("mount /{point} {}", self.store.url(area)));
            }
            Step::Unmount(point) => drop(self.fs(&format!("unmount /{point}"))),
            Step::Kill { victim, delay_ms } => self.kill(*victim, Duration::from_millis(*delay_ms)),
            Step::Snapshot { settles } => self.take_snapshot(*settles),
            Step::Restore { part, settles } => self.restore(*part, *settles),
            Step::Restart { copies_store } => self.restart(*copies_store),
            Step::StoreGoesAway { settles, leaves_mount_point } => self.begin_outage(*settles, *leaves_mount_point),
            Step::StoreReturns => self.end_outage(),
        }
    }

    fn finish(&mut self) {
        self.load_metadata();
        self.check_all_readable();

        let links = self.links_not_stored();
        let said = self.stop();
        self.check_links_named(&links, &said);
        self.check_store();
    }

    pub fn log(&mut self, line: String) {
        let number = self.outcome.log.len() + 1;
        let seconds = self.began.elapsed().as_secs_f32();
        self.outcome.log.push(format!("{number:>4} {seconds:>5.1}s  {line}"));
    }

    pub fn violate(&mut self, rule: Rule, what: &str) {
        let text = format!("{rule:?}: {what}");
        if !self.outcome.violations.iter().any(|earlier| earlier.starts_with(&text)) {
            self.log(format!("# VIOLATION {text}"));
            self.outcome.violations.push(format!("{text} (line {})", self.outcome.log.len()));
        }
    }

    pub fn mounted(&self, path: impl AsRef<Path>) -> PathBuf {
        self.sandbox.join("mnt").join(path)
    }

    /// The masters may know something that the kernel does not show yet.
    pub fn outdate_mount(&mut self) {
        self.visible_at = Instant::now() + VISIBLE_WITHIN;
    }

    /// Waits until the mount shows what the next command will meet.
    pub fn await_mount(&mut self) {
        if self.may_change_by_itself {
            self.settle();
        }
        std::thread::sleep(self.visible_at.saturating_duration_since(Instant::now()));
    }

    pub fn shell(&mut self, script: &str) -> Ran {
        let mut command = Command::new("timeout");
        command.args(["-s", "KILL", COMMAND_TIMEOUT, "sh", "-c", &format!("exec 2>&1; umask 022; {script}")]);
        command.env("SG", program()).env("STORMGLASS_CONFIG", "data/server.json").envs(environment(&*self.store));
        let child = command.current_dir(&self.sandbox).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        self.is_settled = false;

        if let Some((name, delay)) = self.next_kill.take() {
            std::thread::sleep(delay);
            self.log(format!("# kill -9 {name}, {delay:?} into the next command"));
            self.cluster().kill(&name);
            self.may_change_by_itself |= self.has_diverged;
        }

        let ended = child.wait_with_output().unwrap();
        let output = String::from_utf8_lossy(&ended.stdout).into_owned();
        let is_ok = ended.status.success();
        let verdict = if is_ok { "" } else { "FAILED " };
        let said = output.split_whitespace().collect::<Vec<_>>().join(" ");
        self.log(if is_ok && said.is_empty() { script.into() } else { format!("{script}  # {verdict}{said:.300}") });

        assert!(ended.status.code().is_some(), "`{script}` hangs");
        if !is_ok {
            // A failed read can make the cache take the store's version.
            self.outdate_mount();
        }
        Ran { is_ok, output }
    }

    pub fn fs(&mut self, words: &str) -> Ran {
        let ran = self.shell(&format!("$SG fs {words}"));
        self.outdate_mount();
        ran
    }

    pub fn cluster(&mut self) -> &mut Cluster {
        self.cluster.as_mut().unwrap()
    }

    fn start(&mut self) {
        let store = self.store.clone();
        self.cluster().start(&*store);
        self.is_settled = false;
    }

    /// Returns what `up` has printed.
    fn stop(&mut self) -> String {
        self.settle();
        self.log("# stop".into());
        self.next_kill = None;
        self.cluster().stop()
    }

    fn restart(&mut self, copies_store: bool) {
        self.stop();
        if copies_store && self.store.directory().is_some() {
            assert!(self.shell("mv stores old && cp -a old stores && rm -r old").is_ok);
        }
        self.log("# start".into());
        self.start();
    }

    fn kill(&mut self, victim: Victim, delay: Duration) {
        let name = self.cluster().find(victim);
        if victim != Victim::Mount {
            self.next_kill = Some((name, delay));
            return;
        }

        self.log("# kill -9 mount".into());
        self.cluster().kill(&name);
        self.cluster().find(victim);

        let device = |path: &Path| std::fs::metadata(path).ok().map(|found| found.dev());
        until("the new mount", || {
            let point = self.mounted("");
            // The kernel can answer `stat` for a dead mount, but cannot open it.
            let is_dead =
                std::fs::read_dir(&point).is_err_and(|error| error.kind() == std::io::ErrorKind::NotConnected);
            (!is_dead && device(&point).is_some_and(|own| Some(own) != device(&self.sandbox))).then_some(())
        });
    }

    fn take_snapshot(&mut self, settles: bool) {
        if settles {
            self.settle();
        }
        self.log("# snapshot".into());
        self.cluster().snapshot();
        self.snapshot = Some(Snapshot { versions: self.versions.clone(), is_settled: self.is_settled });
    }

    fn restore(&mut self, part: Restored, settles: bool) {
        let snapshot = self.snapshot.take().unwrap();
        // A pending file cannot be stored if its journal entry is parted from its blocks.
        let part = if snapshot.is_settled { part } else { Restored::All };
        if settles || part == Restored::Blocks {
            self.settle();
        }

        self.next_kill = None;
        self.cluster().crash();
        self.end_outage();
        self.log(format!("# kill -9 all, restore {part:?} from the snapshot, and start"));
        self.cluster().restore(part);

        let files = user_files(&*self.store);
        let stored = files.iter().filter_map(|file| self.versions.identify_partial(&file.bytes)).collect();
        let now = self.versions.clone();
        self.versions.restore(if part == Restored::Blocks { &now } else { &snapshot.versions }, &stored);
        self.snapshot = Some(snapshot);
        self.has_diverged = true;
        self.may_change_by_itself = true;
        self.start();
    }

    fn begin_outage(&mut self, settles: bool, leaves_mount_point: bool) {
        self.end_outage();
        if settles {
            self.settle();
        }
        let left = if leaves_mount_point { "an empty mount point" } else { "nothing" };
        self.log(format!("# the store goes away, and leaves {left}"));
        self.outage = Some(Outage::begin(self.store.clone(), self.is_settled, leaves_mount_point));
    }

    pub fn end_outage(&mut self) {
        let Some(outage) = self.outage.take() else { return };
        if outage.stop_timer() {
            self.bring_store_back();
        } else {
            self.log("# the store has returned meanwhile".into());
        }
    }

    pub fn bring_store_back(&mut self) {
        std::thread::sleep(OUTAGE_TAIL);
        self.store.come_back();
        self.log("# the store returns".into());
    }
}
