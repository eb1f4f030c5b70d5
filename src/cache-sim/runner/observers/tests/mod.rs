//! Whole scenarios in which a cache re-bootstraps, is mounted elsewhere or stops answering: real findings, and no false ones.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::Seed;
use crate::oracle::{Reason, Verdict, Violation};
use crate::outcome::Outcome;
use crate::outcome::progress::Silent;
use crate::runner::Runner;
use crate::scenario::load;
use crate::world::engine::{Budget, EngineKind, Plan, Schedule, build};
use crate::world::lab::Lab;

mod late_causes;
mod late_heartbeats;

const NODES: &str = "nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]";

const RUNTIME: &str = "
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: demo}
spec:
  replicas: 1
  tieredstore: {levels: [{mediumtype: MEM, path: /dev/shm, quota: 1Gi}]}
";

/// A dataset of one mount, with `more` below its `spec`.
fn dataset(more: &str) -> String {
    format!(
        "
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {{name: demo}}
spec:
{more}
  mounts:
    - {{mountPoint: \"https://mirror.example.com/one/\", name: one}}
"
    )
}

/// A pod that mounts a claim.
fn pod(name: &str, claim: &str) -> String {
    format!(
        "
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  containers: [{{name: app, image: nginx, volumeMounts: [{{mountPath: /data, name: volume}}]}}]
  volumes: [{{name: volume, persistentVolumeClaim: {{claimName: {claim}}}}}]
"
    )
}

fn files() -> BTreeMap<&'static str, String> {
    let claim = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], storageClassName: disk, resources: {requests: {storage: 1Gi}}}
";
    let backup = "
apiVersion: data.fluid.io/v1alpha1
kind: DataBackup
metadata: {name: backup}
spec: {dataset: demo, backupPath: \"pvc://backups/one/\"}
";
    let two = dataset("") + "    - {mountPoint: \"https://mirror.example.com/two/\", name: two}\n";
    BTreeMap::from([
        ("runtime.yaml", RUNTIME.into()),
        ("dataset.yaml", dataset("")),
        ("two-mounts.yaml", two),
        ("restored.yaml", dataset("  dataRestoreLocation: {path: \"pvc://backups/one/\"}")),
        ("app.yaml", pod("app", "demo")),
        ("claim.yaml", [claim.into(), pod("binder", "backups")].join("---")),
        ("backup.yaml", backup.into()),
    ])
}

/// Runs a scenario that is typed by hand, with Alluxio and one master.
fn typed(steps: &[&str]) -> Outcome {
    let files = files();
    let by_hand: Vec<&str> =
        files.keys().copied().filter(|name| !["runtime.yaml", "dataset.yaml"].contains(name)).collect();
    let head = format!(
        "
{NODES}
kubernetes:
  by_hand: true
  storage_classes: [disk]
  nodes: {{10.0.1.2: {{zone: a}}, 10.0.1.10: {{zone: a}}, 10.0.1.15: {{zone: a}}}}
  files: [{}]
manifests: [dataset.yaml, runtime.yaml]
workload: {{clients: 0}}",
        by_hand.join(", ")
    );
    told(&head, steps, &files)
}

fn told(head: &str, steps: &[&str], files: &BTreeMap<&'static str, String>) -> Outcome {
    with_runner(head, steps, files, |runner| runner.run())
}

fn with_runner(
    head: &str,
    steps: &[&str],
    files: &BTreeMap<&'static str, String>,
    tell: impl FnOnce(Runner<'_>) -> Outcome,
) -> Outcome {
    let steps: String = steps.iter().map(|step| format!("  - {step}\n")).collect();
    let text = format!(
        "
name: told
about: A story of its own.
{head}
under_stores:
  - {{url: \"https://mirror.example.com/one/\", files: [{{path: a.bin, size: 100Ki}}]}}
  - {{url: \"https://mirror.example.com/two/\", files: [{{path: b.bin, size: 100Ki}}]}}
steps:
{steps}"
    );
    let read = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        files.get(name).map(|text| text.clone().into_bytes()).ok_or_else(|| format!("{path}: no such file"))
    };
    let scenario = load::parse("told.yaml", text, &read).unwrap_or_else(|error| panic!("{error}"));
    let seed = Seed(1);
    crate::rt::interpose::begin(seed);
    let budget = Budget { events: u64::MAX, trace_bytes: u64::MAX, polls_at_once: 10_000_000 };
    let trace = crate::trace::Recorder::new(None);
    let world = build(EngineKind::default(), Plan { seed, schedule: Schedule::Seeded, budget, trace }).unwrap();
    tell(Runner::new(&scenario, seed, Lab::of(seed, world), &mut Silent))
}

fn names(outcome: &Outcome) -> Vec<&'static str> {
    outcome.violations.iter().map(Violation::name).collect()
}

#[test]
fn a_mount_that_is_added_and_removed_is_no_riddle() {
    let outcome = typed(&[
        "run: kubectl create -f dataset.yaml -f runtime.yaml",
        "wait: 100s",
        "run: kubectl create -f app.yaml",
        "wait: 40s",
        "run: kubectl exec app -- ls /data",
        "run: kubectl apply -f two-mounts.yaml",
        "wait: 100s",
        "run: kubectl exec app -- ls /data /data/two",
        "expect: {output: {contains: [one, two, b.bin]}}",
        "run: kubectl apply -f dataset.yaml",
        "wait: 100s",
        "run: kubectl exec app -- ls /data",
        "expect: {output: {contains: [one], lacks: [two]}}",
    ]);
    assert_eq!((outcome.verdict, names(&outcome)), (Verdict::Pass, vec![]), "{:?}", outcome.violations);
}

#[test]
fn a_cache_that_is_restored_from_a_claim_is_no_second_one() {
    let outcome = typed(&[
        "run: kubectl create -f claim.yaml",
        "wait: 30s",
        "run: kubectl delete pod binder",
        "run: kubectl create -f dataset.yaml -f runtime.yaml",
        "wait: 100s",
        "run: kubectl create -f backup.yaml",
        "wait: 60s",
        "run: kubectl delete -f dataset.yaml -f runtime.yaml",
        "wait: 40s",
        "run: kubectl create -f restored.yaml -f runtime.yaml",
        "wait: 150s",
        "run: kubectl get dataset",
        "expect: {output: {contains: [Bound], lacks: [NotBound]}}",
    ]);
    assert_eq!((outcome.verdict, names(&outcome)), (Verdict::Pass, vec![]), "{:?}", outcome.violations);
}

/// The GooseFS document's cache under load, with journals that go with their pods.
fn loaded(steps: &[&str]) -> Outcome {
    let runtime = RUNTIME.replace("Alluxio", "GooseFS").replace("replicas: 1", "replicas: 3\n  master: {replicas: 3}");
    let files = BTreeMap::from([("runtime.yaml", runtime), ("dataset.yaml", dataset(""))]);
    told(
        &format!(
            "{NODES}\nkubernetes: {{fluid: goosefs}}\nmanifests: [dataset.yaml, runtime.yaml]\nworkload: {{clients: 2}}"
        ),
        steps,
        &files,
    )
}

#[cfg_attr(feature = "all-tests", test)]
fn journals_that_go_with_their_pods_are_lost_to_the_step_that_removed_them() {
    let scaled = loaded(&[
        "wait: 20s",
        "run: kubectl scale statefulset demo-master --replicas=0",
        "wait: 60s",
        "run: kubectl scale statefulset demo-master --replicas=3",
        "wait: 150s",
    ]);
    let deleted = loaded(&["wait: 20s", "delete_pod: masters", "wait: 150s"]);
    for (outcome, step) in [(scaled, "kubectl scale"), (deleted, "delete_pod")] {
        assert_eq!((outcome.verdict, names(&outcome)), (Verdict::DataLoss, vec![]), "{:?}", outcome.violations);
        assert!(outcome.coverage.losses[0].fault.starts_with(step), "{:?}", outcome.coverage.losses);
    }
}

/// A Deployment that removes its old pod as soon as a rollout begins.
const WEB: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  strategy: {rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: app, image: nginx}]}
";

/// Runs the steps and then a command that the ledger does not hear of, as a bug would act. Gives the violations.
fn behind_the_ledger(steps: &[&str], command: &str) -> Vec<String> {
    let runtime = RUNTIME.replace("replicas: 1", "replicas: 1\n  master: {replicas: 5}");
    let load = include_str!("../../../../../scenarios/manifests/alluxio/dataload.yaml").replace("hbase", "demo");
    let files = BTreeMap::from([
        ("runtime.yaml", runtime),
        ("dataset.yaml", dataset("")),
        ("load.yaml", load),
        ("web.yaml", WEB.into()),
    ]);
    let head = "nodes: [a, b, c, d, e]\nkubernetes: {files: [load.yaml, web.yaml]}\nmanifests: [dataset.yaml, runtime.yaml]\nworkload: {clients: 0}";
    let outcome = with_runner(head, steps, &files, |mut runner| {
        runner.boot().and_then(|()| runner.steps()).unwrap();
        let printed = runner.type_as_user(&command.parse().unwrap(), runner.files()).unwrap();
        assert_eq!(printed.status, 0, "{}", printed.text);
        runner.wait_for(Duration::from_secs(1), |_| false).unwrap();
        runner.faults.heal_all(&runner.system.lab, &mut runner.cluster);
        runner.judged(None)
    });
    outcome.violations.iter().map(ToString::to_string).collect()
}

#[test]
fn a_command_explains_only_the_removal_of_what_it_names() {
    let remove = |n| {
        format!(
            "kubectl exec demo-master-0 -- alluxio fsadmin journal quorum remove -domain MASTER -address demo-master-{n}:20002"
        )
    };
    let found = behind_the_ledger(
        &[
            &format!("run: {}", remove(4)),
            "expect: {output: {contains: [is available]}}",
            "freeze: [master/3, master/4]",
            "wait: 45s",
            &format!("run: {}", remove(3)),
        ],
        &remove(4),
    );
    assert!(
        matches!(&found[..], [one] if one.contains("demo-master-4 was removed from the quorum without a cause")),
        "{found:?}"
    );

    let patch = r#"run: kubectl patch pod demo-master-1 -p '{"metadata":{"labels":{"a":"b"}}}'"#;
    let found = behind_the_ledger(&[patch], "kubectl delete pod demo-master-2");
    assert!(found.iter().any(|one| one.contains("pod demo-master-2 was removed without a cause")), "{found:?}");
}

#[test]
fn a_deleted_load_does_not_explain_the_pods_of_its_successor() {
    let create = "run: kubectl create -f load.yaml";
    // The second loader is removed before it can finish.
    let steps = [create, "run: kubectl delete -f load.yaml", "wait: 130s", create, "wait: 100ms"];
    let found = behind_the_ledger(&steps, "kubectl delete pod -l job-name=demo-load-loader-job");
    let unexplained = |one: &String| one.contains("pod demo-load-loader-job-") && one.contains("without a cause");
    assert!(found.iter().any(unexplained), "{found:?}");
}

#[test]
fn a_read_only_root_does_not_excuse_masters_that_answer_nothing() {
    let files = BTreeMap::from([
        ("runtime.yaml", RUNTIME.into()),
        ("dataset.yaml", dataset("").replace("name: one}", "name: one, path: /}")),
    ]);
    let head =
        "nodes: [a, b, c, d, e]\nkubernetes: {}\nmanifests: [dataset.yaml, runtime.yaml]\nworkload: {clients: 0}";
    for stuck in [false, true] {
        with_runner(head, &["wait: 1s"], &files, |mut runner| {
            runner.boot().unwrap();
            runner.cluster.members[0]
                .process
                .filter(|_| stuck)
                .into_iter()
                .for_each(|master| runner.system.lab.world.freeze(master));
            runner.serve().unwrap();
            assert_eq!(runner.due.last().unwrap().instead.is_some(), stuck);
            runner.judged(None)
        });
    }
}

#[test]
fn rows_follow_what_kubernetes_hears_of_a_node() {
    let outcome = loaded(&["wait: 10s", "kill: {target: node/1, restart_after: 200s}", "wait: 350s"]);
    assert_eq!((outcome.verdict, names(&outcome)), (Verdict::Pass, vec![]), "{:?}", outcome.violations);
}

#[test]
fn a_pod_is_not_surplus_because_it_was_replaced() {
    // The controller may look at a new load only when it tries again, after 20 s.
    let begun = "run: kubectl wait dataload/demo-load '--for=jsonpath={.status.phase}=Executing' --timeout=30s";
    let steps = ["freeze: workers", "run: kubectl create -f load.yaml", begun, "wait: 100ms"];
    let found = behind_the_ledger(&steps, "kubectl delete pod -l job-name=demo-load-loader-job");
    let unexplained = |one: &String| one.contains("pod demo-load-loader-job-") && one.contains("without a cause");
    assert!(found.iter().any(unexplained), "{found:?}");
}

#[test]
fn after_a_fault_a_replicaset_loses_its_last_pod_only_to_a_rollout() {
    let steps = ["run: kubectl create -f web.yaml", "wait: 20s", "freeze: workers", "wait: 100ms"];
    for (command, explained) in
        [("kubectl rollout restart deployment web", true), ("kubectl scale deployment web --replicas=0", false)]
    {
        let found = behind_the_ledger(&steps, command);
        let unexplained = |one: &String| one.contains("pod web-") && one.contains("without a cause");
        assert_eq!(found.iter().any(unexplained), !explained, "{command}: {found:?}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_job_may_run_out_of_retries_only_if_its_last_attempt_met_a_fault() {
    let job =
        "apiVersion: batch/v1\nkind: Job\nmetadata: {name: copy}\nspec:\n  backoffLimit: 6\n  template:\n    spec:
      restartPolicy: OnFailure
      containers: [{name: app, image: busybox, command: [/bin/sh, -c, cat /missing]}]";
    let files =
        BTreeMap::from([("runtime.yaml", RUNTIME.into()), ("dataset.yaml", dataset("")), ("job.yaml", job.into())]);
    let head =
        "nodes: [a]\nkubernetes: {files: [job.yaml]}\nmanifests: [dataset.yaml, runtime.yaml]\nworkload: {clients: 0}";
    // The last attempt fails after about 150 s, and the Job removes the pod at the next restart, after about 310 s.
    let freeze = "freeze: {target: workers, for: 2s}";
    for (wait, step, explained) in
        [("wait: 150s", freeze, true), ("wait: 1s", freeze, false), ("wait: 150s", "wait: 1s", false)]
    {
        let outcome = told(head, &["run: kubectl create -f job.yaml", wait, step, "wait: 400s"], &files);
        let found: Vec<_> = outcome.violations.iter().map(ToString::to_string).collect();
        let unexplained = |one: &String| one.contains("pod copy-") && one.contains("without a cause");
        assert_eq!(found.iter().any(unexplained), !explained, "{wait}, {step}: {found:?}");
        let counted = outcome.coverage.skipped.get("L4").is_some_and(|skipped| skipped.contains_key(&Reason::Blocked));
        assert_eq!(counted, explained, "{wait}, {step}");
    }
}
