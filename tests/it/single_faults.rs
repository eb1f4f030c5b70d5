//! Every kind of fault, alone, on every role that it can hit, for a second and then for a minute: one of three masters,
//! workers or nodes is within the budget, so the cluster serves, comes back together and has nothing to be ashamed of.
//!
//! A new kind of fault needs a row. `STORMGLASS_CASE=disk_stall cargo test --features all-tests single_faults` runs those
//! whose name holds that.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::oracle::coverage::{Loss, LossKind};
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::scenario::Fault;
use stormglass_lab::harness::inject::kinds::REGISTRY;

use super::cli::program;

const MASTERS: &[&str] = &["leader", "follower"];
const WORKER: &[&str] = &["worker/0"];
const FUSE: &[&str] = &["fuse/0"];
const STORE: &[&str] = &["under_store/0"];
/// Only on Kubernetes: a node is its kubelet and its power.
const NODE: &[&str] = &["node/0"];
/// Only on Kubernetes.
const CONTROL: &[&str] = &["kube-apiserver", "kube-scheduler", "kube-controller-manager"];

const ALL: &[&[&str]] = &[MASTERS, WORKER, FUSE, STORE, NODE, CONTROL];
const DISKS: &[&[&str]] = &[MASTERS, WORKER];
const PODS: &[&[&str]] = &[MASTERS, WORKER, FUSE];

/// Kind, fields with `T` for the target and `D` for how long, and whom it can hit.
const FAULTS: &[(&str, &str, &[&[&str]])] = &[
    ("kill", "target: T, restart_after: D", ALL),
    ("power_loss", "target: T, restart_after: D", &[MASTERS, WORKER, FUSE, STORE, NODE]),
    ("terminate", "target: T, grace: 3s, restart_after: D", &[MASTERS, WORKER, FUSE, NODE]),
    ("freeze", "target: T, for: D", ALL),
    ("partition", "from: T, for: D", ALL),
    ("partition", "from: T, direction: in, for: D", &[MASTERS, WORKER, NODE]),
    ("partition", "from: T, direction: out, for: D", &[MASTERS, WORKER, NODE]),
    ("hold", "from: T, for: D", ALL),
    ("degrade", "from: T, latency: {const: 200ms}, loss: 1/10, for: D", ALL),
    ("reset_connections", "from: T", ALL),
    ("connect_fails", "from: T, direction: both, how: refused, for: D", &[WORKER, FUSE, STORE, NODE]),
    ("connect_fails", "from: T, direction: both, how: dropped, for: D", &[WORKER, NODE]),
    ("dns", "target: T, answers: unknown, for: D", &[FUSE, NODE]),
    ("dns", "target: T, answers: silent, for: D", &[FUSE, NODE]),
    ("store_fails", "target: T, answers: error, for: D", &[STORE]),
    ("store_fails", "target: T, answers: truncated, odds: 1/2, for: D", &[STORE]),
    ("store_fails", "target: T, answers: slow, for: D", &[STORE]),
    ("overwrite", "T", &[STORE]),
    ("disk_full", "target: T, for: D", DISKS),
    ("disk_error", "target: T, on: read, for: D", &[WORKER]),
    ("disk_error", "target: T, on: write, for: D", DISKS),
    ("disk_error", "target: T, on: sync, for: D", DISKS),
    ("disk_read_only", "target: T, for: D", DISKS),
    ("disk_stall", "target: T, for: D", DISKS),
    ("bit_rot", "target: T", &[WORKER]),
    ("clock_jump", "target: T, by: D", &[MASTERS, WORKER, FUSE, NODE]),
    ("clock_jump", "target: T, by: D, back: true", &[MASTERS, WORKER, FUSE, NODE]),
    ("delete_pod", "T", PODS),
    ("out_of_memory", "T", PODS),
    ("api_fails", "target: T, answers: error, odds: 1/2, for: D", &[NODE]),
    ("api_fails", "target: T, answers: lost, odds: 1/2, for: D", &[NODE]),
    ("drain", "target: T, for: D", &[NODE]),
    ("taint", "target: T, for: D", &[NODE]),
];

/// They hit who connects, looks up a name or reads from a disk anew, and within a minute that may be nobody.
const QUIET: [&str; 4] = ["connect_fails", "dns", "disk_error", "store_fails"];

/// Kinds that are no outage of one host: they end others, or act on volumes and have scenarios of their own.
const OTHERS: [&str; 6] = ["thaw", "restart", "heal", "snapshot_volumes", "restore_volumes", "attach_fails"];

#[derive(Clone, Copy)]
struct Case {
    kind: &'static str,
    fields: &'static str,
    target: &'static str,
    kubernetes: bool,
}

impl Case {
    /// Unlike that of any other.
    fn name(&self) -> String {
        let words = self.fields.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| {
            [
                "in",
                "out",
                "refused",
                "dropped",
                "unknown",
                "silent",
                "read",
                "write",
                "sync",
                "back",
                "error",
                "truncated",
                "slow",
            ]
            .contains(word)
        });
        let place = if self.kubernetes { "kubernetes" } else { "plain" };
        let parts = [place, self.kind].into_iter().chain(words).chain([self.target]);
        parts.map(|part| part.replace(['/', '_'], "-")).collect::<Vec<_>>().join("-")
    }

    fn strike(&self, lasting: &str) -> String {
        let fields = self.fields.replace('T', self.target).replace('D', lasting);
        let value = if self.fields == "T" { fields } else { format!("{{{fields}}}") };
        format!("  - {}: {value}", self.kind)
    }

    /// The scenario as a person would write it.
    fn text(&self) -> String {
        let kubernetes = if self.kubernetes { "kubernetes: {fluid: goosefs}\n" } else { "" };
        format!(
            "name: {}
about: One fault, for a second and for a minute.
nodes: [node-a, node-b, node-c]
{kubernetes}manifests: [dataset.yaml, runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{{path: hbase-2.4.14-bin.tar.gz, size: 283900000}}] # read from it to the end
parameters: {{master: {{block_size: 1Mi}}}}
workload: {{clients: 2}}
# Whether the second saw anybody at work is chance.
verdict: by_budget
steps:
  - wait: 10s
{}
  - wait: 20s
{}
  - wait: 40s
",
            self.name(),
            self.strike("1s"),
            self.strike("60s"),
        )
    }
}

fn cases(kubernetes: bool) -> Vec<Case> {
    let wanted = wanted();
    let of = |&(kind, fields, roles): &(&'static str, &'static str, &'static [&'static [&'static str]])| {
        let here = move |role: &&&'static [&'static str]| kubernetes || **role != NODE && **role != CONTROL;
        let targets = roles.iter().filter(here).flat_map(|role| role.iter());
        targets.map(move |target| Case { kind, fields, target, kubernetes }).collect::<Vec<_>>()
    };
    let needs_pods = |case: &Case| matches!(case.kind, "delete_pod" | "out_of_memory");
    let all = FAULTS.iter().flat_map(of).filter(|case| kubernetes || !needs_pods(case));
    match wanted {
        Some(wanted) => all.filter(|case| case.name().contains(&wanted.replace('_', "-"))).collect(),
        None => crate::wide::sample(all.collect(), if kubernetes { 13 } else { 5 }),
    }
}

#[expect(clippy::disallowed_methods, reason = "a developer names cases by the environment")]
fn wanted() -> Option<String> {
    std::env::var("STORMGLASS_CASE").ok()
}

/// A folder with the manifests that all cases use. Each test has its own, for they run side by side.
#[expect(clippy::disallowed_methods, reason = "the program reads scenarios from files")]
fn folder(kubernetes: bool) -> PathBuf {
    let place = if kubernetes { "single-faults-on-kubernetes" } else { "single-faults" };
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(place);
    std::fs::create_dir_all(&folder).unwrap();
    for manifest in ["dataset.yaml", "runtime.yaml"] {
        std::fs::copy(Path::new("scenarios/manifests/goosefs").join(manifest), folder.join(manifest)).unwrap();
    }
    folder
}

/// What is wrong with the case, if anything is.
#[expect(clippy::disallowed_methods, reason = "the program reads scenarios from files")]
fn judged(case: &Case, folder: &Path) -> Option<String> {
    let path = folder.join(format!("{}.yaml", case.name()));
    std::fs::write(&path, case.text()).unwrap();
    let path = path.to_str().unwrap();
    let output = program().args(["run", path, "--seed", "1", "--format", "json", "--quiet"]).output().unwrap();
    let why = match serde_json::from_slice::<Outcome>(&output.stdout) {
        Err(_) => String::from_utf8_lossy(&output.stderr).into_owned(),
        // A block that a client wrote has one copy.
        Ok(outcome) if case.kind == "bit_rot" && outcome.verdict == Verdict::DataLoss => {
            let own = |loss: &Loss| loss.kind == LossKind::File && loss.fault.starts_with("bit_rot");
            format!("it lost {}", outcome.coverage.losses.iter().find(|loss| !own(loss))?)
        }
        Ok(outcome) if outcome.verdict != Verdict::Pass => {
            let found: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
            format!("{}: {}", outcome.verdict, found.join("\n  "))
        }
        Ok(outcome) if !QUIET.contains(&case.kind) && outcome.faults.iter().all(|fault| fault.effects == 0) => {
            "it hit nothing".into()
        }
        Ok(_) => return None,
    };
    Some(format!("{}: {why}\n  see: cargo run --release -- run {path} --seed 1", case.name()))
}

fn all_pass(kubernetes: bool) {
    // Kubernetes has every case.
    assert!(!cases(true).is_empty(), "STORMGLASS_CASE names no case; write a kind of fault, such as disk_stall");
    let cases = cases(kubernetes);
    let folder = folder(kubernetes);
    let (next, wrong) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let work = || {
        while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
            let found = judged(case, &folder);
            wrong.lock().unwrap().extend(found);
        }
    };
    std::thread::scope(|scope| [scope.spawn(work), scope.spawn(work)].map(|worker| worker.join().unwrap()));
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{} of {} are wrong:\n{}", wrong.len(), cases.len(), wrong.join("\n"));
}

#[cfg_attr(feature = "all-tests", test)]
fn one_fault_alone_is_survived() {
    all_pass(false);
}

#[cfg_attr(feature = "all-tests", test)]
fn one_fault_alone_is_survived_on_kubernetes() {
    all_pass(true);
}

#[test]
fn every_kind_of_fault_has_a_row() {
    let rows: BTreeSet<&str> = FAULTS.iter().map(|(kind, ..)| *kind).chain(OTHERS).collect();
    assert_eq!(rows, REGISTRY.iter().map(|kind| kind.name).chain(Fault::NAMES).collect());
}
