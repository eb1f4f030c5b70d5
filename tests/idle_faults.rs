//! One test for each fault of the table of steps on each system, in which that fault hits nothing. Each must be vacuous.
//!
//! The test `SYSTEM::control` has no such fault, and must pass. So no other test is vacuous for another reason.
//! The faults of the real control plane get their tests if `STORMGLASS_CONTROL_PLANE` names the folder of its programs.

#![expect(clippy::disallowed_methods, reason = "tests write files, read the environment, and start the program")]

use std::process::{Command, ExitCode};
use std::time::Duration;

use libtest_mimic::{Arguments, Failed, Trial};
use serde_json::{Value, json};
use stormglass_lab::__private::steps::{Act, Class, Drawn, InCache, Needs, OnDisk, StepKind, Targets};
use stormglass_lab::base::Seed;
use stormglass_lab::harness::value::Span;

const VACUOUS: i32 = 13;

/// How reports say that a step has hit nothing.
const REASONS: [&str; 7] = [
    "had no effect",
    "killed nothing",
    "needs a running pod",
    "did not come",
    "found no file",
    "had the image",
    "had no target",
];

/// What a scenario file runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum System {
    Cache,
    CacheOnKubernetes,
    Servers,
    Manifests,
}

/// Two pods on the first node. They have no volume, and only a deletion replaces them.
const PODS: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      nodeSelector: {kubernetes.io/hostname: node-1}
      containers: [{name: db, image: box, args: [sleep, '9999']}]
";

/// Three masters and three workers, on the nodes with the label `cache`.
const RUNTIME: &str = "
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: a-first-scenario}
spec:
  replicas: 3
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 2G}]}
  master: {replicas: 3, nodeSelector: {cache: 'yes'}}
  worker: {nodeSelector: {cache: 'yes'}}
";

fn control_plane() -> Option<String> {
    std::env::var("STORMGLASS_CONTROL_PLANE").ok()
}

impl System {
    const ALL: [Self; 4] = [Self::Cache, Self::CacheOnKubernetes, Self::Servers, Self::Manifests];

    const fn name(self) -> &'static str {
        match self {
            Self::Cache => "cache",
            Self::CacheOnKubernetes => "cache_on_kubernetes",
            Self::Servers => "servers",
            Self::Manifests => "manifests",
        }
    }

    const fn is_cache(self) -> bool {
        matches!(self, Self::Cache | Self::CacheOnKubernetes)
    }

    fn has(self, kind: &StepKind) -> bool {
        if self.is_cache() && matches!(kind.properties.in_cache, InCache::Refused(_)) {
            return false;
        }

        match kind.needs {
            Needs::Hosts => true,
            // The cache has such a step only for its containers.
            Needs::Files => self != Self::Cache,
            Needs::Servers => self == Self::Servers,
            Needs::Cluster => matches!(self, Self::CacheOnKubernetes | Self::Manifests),
            Needs::ControlPlane => self == Self::Manifests && control_plane().is_some(),
        }
    }

    /// The host or the pod that has no power while the fault lasts, and a peer of it.
    const fn idle_hosts(self) -> [&'static str; 2] {
        match self {
            Self::Cache => ["worker/0", "worker/1"],
            Self::CacheOnKubernetes => ["worker/0", "data.example.org"],
            Self::Servers | Self::Manifests => ["db-0", "db-1"],
        }
    }

    /// Takes the power of the first of the [`Self::idle_hosts`] away, and waits until its peers have given up.
    fn outage(self) -> Vec<Value> {
        let power_loss = json!({"power_loss": {"target": self.idle_hosts()[0], "restart_after": "55s"}});
        vec![json!({"wait": "5s"}), power_loss, json!({"wait": "30s"})]
    }

    /// A node on which no pod may run.
    const fn empty_node(self) -> &'static str {
        if self.is_cache() { "10.0.0.9" } else { "node-2" }
    }

    /// A set of pods that a rolling update does not replace.
    const fn set_without_updates(self) -> &'static str {
        if self.is_cache() { "statefulset/a-first-scenario-master" } else { "statefulset/db" }
    }

    fn scenario(self, steps: Vec<Value>) -> Value {
        let image = json!({"paths": ["/bin/sleep"]});

        let mut scenario = match self {
            Self::Cache | Self::CacheOnKubernetes => json!({
                "nodes": ["10.0.0.1", "10.0.0.2", "10.0.0.3"],
                "manifests": ["dataset.yaml", "runtime.yaml"],
                "under_stores": [{"url": "https://data.example.org/set/", "files": [{"path": "a", "size": "2Ki"}]}],
            }),
            Self::Servers => json!({
                "images": {"box": image},
                "servers": [{"hosts": self.idle_hosts(), "image": "box", "command": ["sleep", "9999"]}],
                "checks": [{"hosts": ["admin"], "image": "box", "command": ["sleep", "1"]}],
                "for": "1m",
            }),
            Self::Manifests => json!({"manifests": "pods.yaml", "nodes": 2, "images": {"box": image}, "for": "1m"}),
        };
        if self == Self::CacheOnKubernetes {
            let labelled = json!({"labels": {"cache": "yes"}});
            let nodes = json!({
                "10.0.0.1": labelled,
                "10.0.0.2": labelled,
                "10.0.0.3": labelled,
                // The controllers of Fluid do not fit on it.
                self.empty_node(): {"cpu": 0},
            });
            scenario["nodes"] = json!(["10.0.0.1", "10.0.0.2", "10.0.0.3", self.empty_node()]);
            scenario["kubernetes"] = json!({"fluid": "goosefs", "nodes": nodes});
        }
        scenario["name"] = "idle".into();
        scenario["about"] = "A fault hits nothing.".into();
        scenario["steps"] = steps.into();
        scenario
    }
}

/// The step of a kind, with valid keys. It lasts for two seconds.
fn step_of(kind: &StepKind, target: &str, peer: &str) -> Value {
    let lasting = Span::secs(2);
    let mut rng = Seed(0).stream("keys", 0);
    let drawn = Act::draw(kind.name, target.into(), |_, _| Some(peer.into()), lasting, &mut rng);

    // The full disk of the cache has no key for the space that is left.
    if let Some(fault) = drawn.filter(|_| kind.properties.disk != OnDisk::Fills) {
        return fault.into();
    }

    let mut keys = match kind.name {
        "kill_at_disk_call" | "power_loss_at_disk_call" => json!({"calls": 1}),
        "clock_step" => json!({"seconds": 60}),
        "slow_cpu" => json!({"per_call": "1ms"}),
        "upgrade_image" => json!({"image": "box"}),
        "flip_bit" | "truncate" => json!({"file": "/absent"}),
        "api_fails" | "attach_fails" => json!({"answers": "error"}),
        "service_fails" => json!({"answers": "truncated"}),
        "api_lags" => json!({"by": "1s"}),
        _ => json!({}),
    };
    if keys == json!({}) && kind.lasts.is_none() {
        return json!({ kind.name: target });
    }

    keys["target"] = target.into();
    if let Some(key) = kind.lasts {
        keys[key] = json!(lasting);
    }
    json!({ kind.name: keys })
}

/// The steps that come first, and the target that they leave with nothing to hit.
fn idle_target(system: System, kind: &StepKind) -> (Vec<Value>, &'static str) {
    let [host, _] = system.idle_hosts();

    match kind.targets {
        // The cache waits for a disk call until the host is back, so it gets a target without a disk.
        _ if system.is_cache() && matches!(kind.properties.class, Class::Brings(_)) => {
            (Vec::new(), if system == System::Cache { "fuse/0" } else { "kube-scheduler" })
        }
        // The pods of the cache share the links of their nodes.
        Targets::Link if system == System::CacheOnKubernetes => (Vec::new(), "kube-scheduler"),
        Targets::Node | Targets::Nodes => (Vec::new(), system.empty_node()),
        Targets::Set => (Vec::new(), system.set_without_updates()),
        // The pod is terminating already.
        Targets::Pod if system.is_cache() => (vec![json!({"delete_pod": host})], host),
        // No pod can be deleted without the API server.
        Targets::Pod => (vec![json!({"kill": {"target": "kube-apiserver", "restart_after": "50s"}})], host),
        Targets::ApiClient if !system.is_cache() => (system.outage(), "node-1"),
        Targets::Host | Targets::Link | Targets::Container | Targets::Machine | Targets::ApiClient => {
            (system.outage(), host)
        }
        Targets::Nothing => unreachable!("`{}` is a fault, so it has a target", kind.name),
    }
}

/// Runs a scenario, and requires its exit code. Returns what the program has printed.
fn run(scenario: &Value, code: i32) -> Result<String, Failed> {
    let folder = tempfile::tempdir()?;

    // Bare hosts have no labels.
    let mut runtime = RUNTIME.to_owned();
    if scenario["kubernetes"].is_null() {
        runtime = runtime.replace("nodeSelector: {cache: 'yes'}", "");
    }
    for (name, text) in [
        ("idle.yaml", scenario.to_string().as_str()),
        ("pods.yaml", PODS),
        ("dataset.yaml", include_str!("../scenarios/manifests/a-first-scenario/dataset.yaml")),
        ("runtime.yaml", runtime.as_str()),
    ] {
        std::fs::write(folder.path().join(name), text)?;
    }

    let mut program = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let output = program.args(["run", "idle.yaml"]).current_dir(&folder).env("STORMGLASS_DOCKER", "").output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

    if output.status.code() != Some(code) {
        return Err(format!("{scenario}\nhas {}, and not {code}:\n{printed}", output.status).into());
    }
    Ok(printed)
}

fn is_vacuous(system: System, kind: &StepKind) -> Result<(), Failed> {
    let (mut steps, mut target) = idle_target(system, kind);
    if kind.needs == Needs::ControlPlane {
        target = system.idle_hosts()[0];
    }
    steps.extend([step_of(kind, target, system.idle_hosts()[1]), json!({"wait": "5s"})]);

    let mut scenario = system.scenario(steps);
    if kind.needs == Needs::ControlPlane {
        scenario["control_plane"] = json!({"programs": control_plane()});
    }

    let printed = run(&scenario, VACUOUS)?;
    let names_the_fault = |line: &&str| line.contains(kind.name) || line.contains(target) || line.contains("moment");
    match printed.lines().filter(names_the_fault).find(|line| REASONS.iter().any(|reason| line.contains(reason))) {
        Some(_) => Ok(()),
        None => Err(format!("the report does not say that `{}` has hit nothing:\n{printed}", kind.name).into()),
    }
}

/// A Rust test whose storm has only this kind, on hosts without power.
fn rust_test_is_vacuous(test: String, kind: &'static StepKind) -> Result<(), Failed> {
    let storm = move || {
        stormglass_lab::seeds(0..4).run(|sim| {
            for host in ["a", "b"] {
                sim.host(host, std::future::pending::<()>);
                sim.power_loss(host);
            }
            sim.storm_named(&[kind.name], Duration::from_secs(60));
            sim.run_for(Duration::from_secs(60));
        });
    };

    // The lab finds a test by the name of its thread, and starts this program again for each seed.
    let is_seed = std::env::var_os("STORMGLASS_SEED").is_some();
    match std::thread::Builder::new().name(test).spawn(storm)?.join() {
        Ok(()) if is_seed => Ok(()),
        Ok(()) => Err("the test has passed".into()),
        Err(panic) if panic.downcast_ref::<String>().is_some_and(|why| why.contains("had an effect")) => Ok(()),
        Err(panic) => Err(format!("the test has failed otherwise: {:?}", panic.downcast_ref::<String>()).into()),
    }
}

fn main() -> ExitCode {
    let faults = || StepKind::all().iter().filter(|kind| kind.is_fault());
    let has_executables = cfg!(all(target_os = "linux", target_arch = "x86_64"));
    let mut trials = Vec::new();

    for system in System::ALL.into_iter().filter(|system| system.is_cache() || has_executables) {
        let control = move || run(&system.scenario(system.outage()), 0).map(drop);
        trials.push(Trial::test(format!("{}::control", system.name()), control));

        for kind in faults().filter(|kind| system.has(kind)) {
            trials.push(Trial::test(format!("{}::{}", system.name(), kind.name), move || is_vacuous(system, kind)));
        }
    }

    let fits_rust_test = |kind: &&StepKind| kind.needs == Needs::Hosts && kind.drawn != Drawn::Never;
    for kind in faults().filter(fits_rust_test).filter(|_| cfg!(target_os = "linux")) {
        let name = format!("rust_test::{}", kind.name);
        trials.push(Trial::test(name.clone(), move || rust_test_is_vacuous(name, kind)));
    }

    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}
