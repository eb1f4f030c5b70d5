//! The judgement of whole runs, with a stand-in for the JVMs that can be given a bug.

use std::net::Ipv4Addr;
use std::sync::Mutex;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::config::CLIENT_PORT;
use super::*;
use crate::base::{ProcessId, Seed, lock};
use crate::oracle::model::split;
use crate::oracle::{Reason, Verdict};
use crate::outcome::Outcome;
use crate::outcome::progress::Silent;
use crate::rt::net::{TcpListener, TcpStream};
use crate::rt::task::Scope;
use crate::rt::time::sleep;
use crate::runner::record::tests::alluxio;
use crate::trace::Awaited;
use crate::world::disk::DiskConfig;
use crate::world::engine::Stop;
use crate::world::engine::glass::Glass;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// Every read of a file whose path has this fails.
    Unreadable(&'static str),
    /// This member exits once, 20 s into the run.
    Exits(usize),
    /// This member exits 20 s after each of its first two starts, and only the first of them writes to its disk.
    ExitsTwice(usize),
    /// The first close takes so many seconds.
    SlowClose(u64),
    /// Making a file or a directory takes 4 s.
    SlowChanges,
    /// A backup lacks the first file.
    IncompleteBackup,
}

/// By path: none for a directory, and for a file its bytes once it is complete.
type Tree = Arc<Mutex<BTreeMap<String, Option<Option<Vec<u8>>>>>>;

/// A backup is a copy of the tree below this path.
const BACKUP: &str = "/alluxio_backups/1.gz";

/// What `Client.java` would answer after `ok`.
fn answer(tree: &Tree, writing: &mut String, words: &[&str], bug: Bug) -> Option<String> {
    let mut tree = lock(tree);
    match *words {
        ["open" | "stat", ..] => {}
        ["mkdir", path, _] => _ = tree.insert(path.into(), None),
        ["create", path] => {
            path.clone_into(writing);
            tree.insert(path.into(), Some(None));
        }
        ["complete", bytes] => _ = tree.insert(writing.clone(), Some(BASE64_STANDARD.decode(bytes).ok())),
        ["list", directory] => {
            let entries = tree.iter().filter(|(path, _)| split(path).0 == directory).map(|(path, entry)| {
                let length = entry.clone().flatten().map(|bytes| bytes.len());
                format!("\t{}\t{}\t{}\t{}\t0", split(path).1, entry.is_none(), length.unwrap_or(0), length.is_some())
            });
            return Some(entries.collect());
        }
        ["read", path, ..] if matches!(bug, Bug::Unreadable(part) if path.contains(part)) => return None,
        ["read", path, offset, length] => {
            let bytes = tree[path].clone()??;
            return Some(format!(
                "\t{}",
                BASE64_STANDARD.encode(&bytes[offset.parse().ok()?..][..length.parse().ok()?])
            ));
        }
        ["backup", _] => {
            let kept = tree.iter().filter(|(path, _)| bug != Bug::IncompleteBackup || !path.ends_with("/file-1"));
            let copy = Vec::from_iter(kept.map(|(path, entry)| (format!("{BACKUP}{path}"), entry.clone())));
            tree.extend(copy);
            return Some(format!("\t{BACKUP}\t{}", tree.len()));
        }
        _ => panic!("{words:?}"),
    }
    Some(String::new())
}

async fn serve(stream: TcpStream, tree: Tree, bug: Bug) {
    let (mut stream, mut writing, mut line) = (BufReader::new(stream), String::new(), String::new());
    while stream.read_line(&mut line).await.is_ok_and(|length| length > 0) {
        if let (Bug::SlowClose(seconds), true) = (bug, line.starts_with("complete") && writing.ends_with("/file-1")) {
            sleep(Duration::from_secs(seconds)).await;
        }
        let words = Vec::from_iter(line.trim_end().split('\t'));
        if bug == Bug::SlowChanges && ["create", "mkdir"].contains(&words[0]) {
            sleep(Duration::from_secs(4)).await;
        }
        let said = if words[0] == "create" && !lock(&tree).contains_key(split(words[1]).0) {
            "missing\n".into()
        } else {
            answer(&tree, &mut writing, &words, bug).map_or("error\tno worker\n".into(), |said| format!("ok{said}\n"))
        };
        let _closed = stream.write_all(said.as_bytes()).await;
        line.clear();
    }
}

async fn clients_jvm(tree: Tree, bug: Bug) {
    let (listener, tasks) = (TcpListener::bind((Ipv4Addr::LOCALHOST, CLIENT_PORT).into()).await.unwrap(), Scope::new());
    while let Ok((stream, _)) = listener.accept().await {
        tasks.spawn("client", serve(stream, tree.clone(), bug));
    }
}

/// The first master leads. Each server writes to its disk once a second, and ignores errors.
struct StandIn {
    lab: Lab,
    plans: Vec<PlannedHost>,
    machines: Vec<(HostId, Option<DiskId>)>,
    running: BTreeMap<usize, ProcessId>,
    lines: Vec<(usize, String)>,
    tree: Tree,
    bug: Bug,
}

impl StandIn {
    fn new(scenario: &Scenario, bug: Bug) -> Self {
        let (lab, plans) = (Lab::new(Seed(1), Glass::plain(Seed(1))), scenario.hosts());
        let machine = |(plan, number): (&PlannedHost, u8)| {
            let host = lab.world.add_host(&plan.name, Ipv4Addr::new(10, 0, 0, number));
            let disk = lab.disks.add_disk(DiskConfig::default());
            lab.disks.mount(host, "/", disk).unwrap();
            (host, Some(disk))
        };
        let machines = plans.iter().zip(1..).map(machine).collect();
        let stored = stores::stored(scenario);
        let tree = stored.iter().map(|file| (file.version.path.clone(), Some(Some(file.bytes()))));
        let tree = Arc::new(Mutex::new(tree.collect()));
        Self { lab, plans, machines, running: BTreeMap::new(), lines: Vec::new(), tree, bug }
    }

    fn first(&self, role: Role) -> usize {
        self.plans.iter().position(|plan| plan.role == role).unwrap()
    }
}

impl Place for StandIn {
    fn now(&self) -> SimTime {
        self.lab.now()
    }

    fn lab(&self) -> Option<&Lab> {
        Some(&self.lab)
    }

    fn machine(&self, member: usize) -> (HostId, Option<DiskId>) {
        self.machines[member]
    }

    fn pass(&mut self, time: Duration, lines: &[Awaited]) -> Result<Option<usize>, End> {
        self.lab.world.look_out(lines.to_vec());

        match self.lab.world.run_until(self.now() + time) {
            Stop::Came(which) => Ok(Some(which)),
            _ => Ok(None),
        }
    }

    fn spawn(&self, task: BoxFuture) {
        self.lab.world.start(self.machines[self.first(Role::Fuse)].0, "harness", task).unwrap();
    }

    fn start(&mut self, member: usize, more: Properties) -> Result<(), String> {
        if let Some((_, backup)) = more.first() {
            let mut tree = lock(&self.tree);
            let copy = tree.iter().filter_map(|(path, entry)| Some((path.strip_prefix(backup)?.into(), entry.clone())));
            let copy = Vec::from_iter(copy);
            tree.extend(copy);
        }
        self.lines.push((member, "RaftServer$Division: set configuration 0".into()));
        if self.plans[member].role == Role::Fuse {
            self.spawn(Box::pin(clients_jvm(self.tree.clone(), self.bug)));
            return Ok(());
        }
        let is_first = self.now() == SimTime::ZERO;
        let is_second = self.bug == Bug::ExitsTwice(member) && !is_first && self.now() < SimTime::from_secs(40);
        let exits = is_second || is_first && [Bug::Exits(member), Bug::ExitsTwice(member)].contains(&self.bug);
        let seconds = if exits { 20 } else { u32::MAX };
        let server = async move {
            for second in 0..seconds {
                if !is_second {
                    let _ignored = crate::rt::fs::write(&format!("/log-{second}"), b"alive").await;
                }
                sleep(Duration::from_secs(1)).await;
            }
        };
        self.running.insert(member, self.lab.world.start(self.machines[member].0, "jvm", Box::pin(server)).unwrap());
        if member == 0 {
            let worker = &self.plans[self.first(Role::Worker)].name;
            let registered = format!("DefaultBlockMaster: Worker successfully registered: host={worker},");
            self.lines.extend([(0, "AlluxioMasterProcess: Primary started".into()), (0, registered)]);
        }
        Ok(())
    }

    fn signal(&mut self, member: usize, _: Signal) -> u64 {
        self.running.remove(&member).map(|process| self.lab.world.kill(process)).is_some().into()
    }

    fn power_loss(&mut self, _: usize) {}

    fn exits(&mut self) -> Vec<(usize, String)> {
        let ended = self.running.extract_if(.., |_, process| !self.lab.world.running(*process));
        ended.map(|(member, _)| (member, "exit status 255".into())).collect()
    }

    fn lines(&mut self) -> Vec<(usize, String)> {
        std::mem::take(&mut self.lines)
    }

    fn files(&self, _: usize) -> Vec<String> {
        Vec::new()
    }

    fn wipe(&mut self, _: usize) {
        lock(&self.tree).retain(|path, _| !path.starts_with("/work"));
    }

    fn snapshot(&mut self, _: usize, _: usize, _: bool) -> bool {
        true
    }

    fn restore(&mut self, _: usize, _: usize) -> bool {
        true
    }
}

fn judged(fault: &str, bug: Bug) -> Outcome {
    played("", fault, bug, false)
}

fn played(keys: &str, fault: &str, bug: Bug, is_drawn: bool) -> Outcome {
    let workload = "{clients: 0, programs: [writes], root: /work, tail: 1s, file_size: {min: 9, max: 9}}";
    let (scenario, mut progress) =
        (alluxio(&format!("{keys}\nworkload: {workload}\nsteps: [{fault}, wait: 30s]")), Silent);
    let mut place = StandIn::new(&scenario, bug);
    let mut runner = Runner::upstream(
        (&mut place, Arc::new(crate::rt::backend::world_now), None),
        (&scenario, Parts::default()),
        Seed(1),
        &mut progress,
    );
    runner.system.is_drawn = is_drawn;

    let booted = runner.boot();
    runner.finish(booted, None)
}

#[test]
fn a_cluster_that_serves_only_metadata_has_not_recovered() {
    let healthy = judged("wait: 1s", Bug::None);
    assert_eq!(healthy.verdict, Verdict::Pass, "{:?}", healthy.violations);
    for part in ["/demo/", "/work/"] {
        let found =
            Vec::from_iter(judged("wait: 1s", Bug::Unreadable(part)).violations.iter().map(ToString::to_string));
        assert!(found.iter().any(|found| found.contains("every stored file can be read")), "{part}: {found:?}");
    }
}

#[test]
fn a_restore_that_cannot_be_judged_is_skipped() {
    for (stopped, target, verdict) in [
        ("master/1", "master/1", Verdict::Pass),
        ("master/1", "masters", Verdict::Skipped),
        ("[master/1, master/2]", "[master/1, master/2]", Verdict::Skipped),
        ("workers", "workers", Verdict::Skipped),
    ] {
        let image = format!("{{target: {target}, name: old}}");
        let steps = format!(
            "snapshot_volumes: {image}, kill: {{target: {stopped}, restart_after: 500ms}}, restore_volumes: {image}"
        );
        let outcome = judged(&steps, Bug::None);
        assert_eq!(outcome.verdict, verdict, "{target}: {:?}", outcome.violations);
    }
}

#[test]
fn a_restore_loses_only_what_came_after_its_backup() {
    let steps = |stop, start| {
        let backup = r#"run: "uri=$(alluxio fsadmin backup | awk '/URI/ {print $4}')""#;
        format!("wait: 5s, {backup}, wait: 5s, {stop}, run: alluxio formatMasters && alluxio-start.sh {start} masters")
    };
    let restored = judged(&steps("kill: masters", "-i $uri"), Bug::None);
    assert_eq!(restored.verdict, Verdict::DataLoss, "{:?}", restored.violations);
    assert!(restored.coverage.losses[0].what.starts_with("the changes after the backup"));
    assert!(restored.failovers[0].serving_at.is_some(), "{:?}", restored.failovers);
    assert_eq!(judged(&steps("kill: masters", "-i $uri"), Bug::IncompleteBackup).verdict, Verdict::SafetyViolation);
    for (stop, start, said) in
        [("kill: master/1", "-i $uri", "stop all masters"), ("kill: masters", "-i /a", "no backup at")]
    {
        let refused = judged(&steps(stop, start), Bug::None);
        assert!(refused.screens[1].text.contains(said), "{:?}", refused.screens);
        assert_eq!((refused.screens[1].status, refused.verdict.is_good()), (1, false));
    }
}

#[test]
fn a_stall_goes_on_when_the_writer_finds_its_directory_lost() {
    let steps = "wait: 7s, kill: masters, run: alluxio formatMasters && alluxio-start.sh masters";
    let outcome = judged(steps, Bug::SlowChanges);
    let stalls = outcome.tables.iter().find(|table| table.title == "longest stalls").unwrap();
    // The first directory, the refused create, the new directory, and the create in it.
    assert_eq!(stalls.rows[0][3], "16.0 s", "{stalls:?}");
}

#[test]
fn a_backup_stays_in_the_under_store() {
    for directory in ["/%2e%2e/tmp", "file:///tmp"] {
        let outcome = judged(&format!("run: alluxio fsadmin backup {directory} --local"), Bug::None);
        assert!(outcome.screens[0].text.contains("name an absolute directory"), "{:?}", outcome.screens);
    }
}

#[test]
fn a_known_bug_is_counted_and_hides_no_other() {
    let name = crate::outcome::signature::signature(&judged("wait: 1s", Bug::Exits(1))).unwrap();
    let known = format!("known: [{name}]");

    let accepted = played(&known, "wait: 1s", Bug::Exits(1), false);
    assert_eq!((accepted.verdict, accepted.counters[&format!("known.{name}")]), (Verdict::Pass, 1));
    assert_eq!(played(&known, "wait: 1s", Bug::Exits(3), false).verdict, Verdict::Crash, "a worker's exit");
}

#[test]
fn a_file_that_a_known_bug_loses_is_named() {
    use crate::outcome::signature::{LOST_TO_KNOWN, of};

    let bug = Bug::Unreadable("/file-1");
    let signatures = Vec::from_iter(judged("wait: 1s", bug).violations.iter().map(of));

    let outcome = played(&format!("known: {signatures:?}"), "wait: 1s", bug, false);

    let names_it = |note: &String| note.starts_with("data loss: /") && note.contains("/file-1");
    assert!(outcome.notes.iter().any(names_it), "{:?}", outcome.notes);
    assert!(outcome.counters[LOST_TO_KNOWN] > 0);
}

#[test]
fn a_fault_waits_for_its_target() {
    let kills = "kill: {target: master/1, restart_after: 5s}, kill: {target: master/1, restart_after: 5s}";
    let outcome = played("parameters: {fault_wait: 20s}", kills, Bug::None, false);
    assert_eq!(Vec::from_iter(outcome.faults.iter().map(|fault| fault.effects)), [1, 1]);
}

#[test]
fn l4_counts_each_exit_once() {
    let outcome = judged("kill: {target: master/2, restart_after: 1s}", Bug::Exits(1));
    let exits = outcome.oracles.iter().find(|oracle| oracle.id == "L4").unwrap();
    assert_eq!((outcome.verdict, exits.checks, exits.violations), (Verdict::Crash, 2, 1));
    assert!(outcome.notes.iter().any(|note| note.ends_with("exit status 255")), "{:?}", outcome.notes);
}

#[test]
fn the_fault_of_a_trigger_waits_for_its_line() {
    let trigger = |says| format!("moment: {{says: {says}, then: {{kill: {{target: master/1, restart_after: 1s}}}}}}");

    let came = judged(&trigger("disk write *"), Bug::None);
    assert_eq!((came.verdict, came.faults[0].effects), (Verdict::Pass, 1), "{:?}", came.violations);

    let never_came = judged(&trigger("disk rename *"), Bug::None);
    assert!(never_came.faults.is_empty() && !never_came.verdict.is_good(), "{:?}", never_came.faults);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_close_may_hang_for_half_an_hour_only_if_a_worker_loses_power_under_it() {
    let judged = |limit, target, seconds| {
        let steps = format!("wait: 5s, power_loss: {{target: {target}, restart_after: 1s}}");
        played(&format!("limits: {{time: {limit}}}"), &steps, Bug::SlowClose(seconds), false)
    };
    let waited = judged("1h", "workers", 1800);
    assert_eq!(waited.verdict, Verdict::Pass, "{:?}", waited.violations);
    assert!(waited.notes.iter().any(|note| note.contains("hung when a worker lost power")), "{:?}", waited.notes);
    assert_eq!(judged("30m", "workers", 3000).verdict, Verdict::OverBudget);
    for (target, seconds) in [("workers", 3000), ("master/1", 1800)] {
        let found = Vec::from_iter(judged("1h", target, seconds).violations.iter().map(crate::oracle::Violation::name));
        assert_eq!(found, ["OperationStuck"], "{target}");
    }
}

#[test]
fn only_a_drawn_storm_can_pass_without_its_faults_on_fuse_processes() {
    let with_a_master = played("", "kill: {target: [fuse/0, master/1], restart_after: 1s}", Bug::None, true);
    assert_eq!(with_a_master.verdict, Verdict::Skipped);
    let played = |is_drawn, bug| played("", "kill: {target: fuse, restart_after: 1s}", bug, is_drawn);
    let drawn = played(true, Bug::None);
    assert!(drawn.notes.iter().any(|note| note.contains("is left out")), "{:?}", drawn.notes);
    let verdicts = [drawn.verdict, played(false, Bug::None).verdict, played(true, Bug::Exits(1)).verdict];
    assert_eq!(verdicts, [Verdict::Pass, Verdict::Skipped, Verdict::Crash]);
}

#[test]
fn a_disk_error_excuses_one_exit() {
    let outcome = judged("disk_full: {target: master/1, for: 60s}, wait: 30s", Bug::ExitsTwice(1));
    assert_eq!((outcome.verdict, outcome.violations.len()), (Verdict::Crash, 1), "{:?}", outcome.violations);
    assert_eq!(outcome.coverage.skipped["L4"][&Reason::Blocked], 1);
}

#[test]
fn an_exit_is_excused_only_while_its_own_disk_returns_errors() {
    for (fault, is_excused) in [
        ("disk_full: {target: master/1, for: 25s}", true),
        ("disk_full: {target: master/2, for: 25s}", false),
        ("disk_full: {target: master/1, for: 5s}", false),
        ("disk_error: {target: master/1, on: read, for: 25s}", false),
        ("wait: 1s", false),
    ] {
        let outcome = judged(fault, Bug::Exits(1));
        let has_crashed = outcome.violations.iter().any(|found| found.to_string().contains("exited without a cause"));
        let excused = outcome.coverage.skipped.get("L4").is_some_and(|all| all.contains_key(&Reason::Blocked));
        assert_eq!((has_crashed, excused), (!is_excused, is_excused), "{fault}: {:?}", outcome.violations);
    }
}
