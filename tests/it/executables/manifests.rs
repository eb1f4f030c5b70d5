//! The pods of Kubernetes manifests under a scenario.

use super::{BOX, Place, assert_has};

const MANIFESTS: &str = r#"---
# Source: a template
{apiVersion: v1, kind: Secret, metadata: {name: login}, data: {WORD: aHVudGVyMg==}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: box:1
          args: ['echo $WORD; echo $NODE >>/data/nodes; sync; sleep 9999']
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          envFrom: [secretRef: {name: login}]
          readinessProbe: {exec: {command: [sh, -c, 'test ! -e /data/broken']}}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: smoke, annotations: {helm.sh/hook: test}}
spec: {containers: [{name: smoke, image: absent}]}
"#;

fn cluster(scenario: &str) -> Place {
    Place::new(&format!("name: s\nmanifests: all.yaml\nnodes: 2\n{BOX}\nfor: 1m\n{scenario}"))
        .with("all.yaml", MANIFESTS)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_taint_moves_a_pod_and_a_restore_undoes_its_writes() {
    let place = cluster(
        r#"
steps:
  - taint: {target: db-*, for: 30s}
  - wait: 40s
  - restore_volumes: {target: db-0, for: 2s}
  - run: {on: db-0, command: 'echo >/data/late; sync'}
  - kubectl: scale statefulset db --replicas 2
checks:
  - {hosts: [db-0], command: [sh, -ec, 'set -- $(cat /data/nodes); test $1 != $2; test ! -e /data/late']}
  - {hosts: [db-1], command: [cat, /data/nodes]}
  - {hosts: [admin], image: box, env_from: [login], command: [sh, -ec, 'test ${#WORD} = 7']}
"#,
    );

    assert_has(
        &place.exits(0, "run s.yaml --trace trace --report page --write-plan plan"),
        &["2 commands", "Helm hook"],
    );
    let written = ["trace", "page", "plan"].map(|name| place.read(name)).concat();
    assert!(written.contains("${WORD}") && !written.contains("hunter2") && !written.contains("aHVudGVy"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_storm_is_the_same_in_a_fork_and_as_a_plan() {
    let place =
        cluster("storm: {only: [drain, rolling_update, power_loss, restore_volumes, flip_bit], faults_per_minute: 8}");
    place.exits(0, "check s.yaml --seeds 0..2");

    let drawn = place.exits(0, "run s.yaml --quiet --write-plan plan.yaml");
    assert_eq!(place.exits(0, "run plan.yaml --quiet"), drawn);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_job_that_has_failed_counts_after_its_deletion() {
    let job = "{apiVersion: batch/v1, kind: Job, metadata: {name: load}, spec: {backoffLimit: 0, ttlSecondsAfterFinished: 0, \
        template: {spec: {restartPolicy: Never, containers: [{name: load, image: box, args: [exit 3]}]}}}}";
    assert_has(
        &cluster("ready_within: 30s").with("all.yaml", job).exits(11, "run s.yaml"),
        &["`job/load` is not ready", "status 3"],
    );
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pod_that_stays_unready_fails_and_a_wrong_name_is_refused() {
    // So late that the pod still counts as ready when the faults end.
    let broken = cluster("ready_within: 1m\nsteps: [wait: 59s, run: {on: db-0, command: 'echo >/data/broken'}]");
    assert_has(&broken.exits(11, "run s.yaml"), &["`db-0` is not ready after the faults"]);

    assert_has(&cluster("steps: [delete_pod: web-0]").exits(2, "run s.yaml"), &["there is no `web-0`", "db-0"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_fault_of_a_cluster_counts_only_if_a_pod_was_affected() {
    let budget = "---\n{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: db}, \
                  spec: {minAvailable: 1, selector: {matchLabels: {app: db}}}}\n";
    let on_delete = MANIFESTS.replace("  serviceName: db", "  serviceName: db\n  updateStrategy: {type: OnDelete}");
    let without_api = "kill: {target: kube-apiserver, restart_after: 50s}, delete_pod: db-0";
    // The budget refuses the eviction first. That of a pod which is terminating already would succeed.
    let replaced_in_a_drain = "drain: {target: db-0, for: 20s}, wait: 100ms, rolling_update: statefulset/db";

    for (manifests, steps, idle) in [
        (format!("{MANIFESTS}{budget}"), "drain: {target: db-0, for: 20s}", "drain"),
        (format!("{MANIFESTS}{budget}"), replaced_in_a_drain, "drain"),
        (on_delete, "rolling_update: statefulset/db", "rolling_update"),
        (MANIFESTS.to_owned(), without_api, "delete_pod"),
    ] {
        let told = cluster(&format!("steps: [{steps}]")).with("all.yaml", &manifests).exits(13, "run s.yaml");
        assert_has(&told, &[idle, "had no effect"]);
    }
    cluster("steps: [drain: {target: db-0, for: 20s}]").exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn no_pod_is_placed_while_the_scheduler_is_down() {
    let with_outage = |lasting: &str| {
        cluster(&format!(
            "steps:\n  - kill: {{target: kube-scheduler, restart_after: {lasting}}}\n  - delete_pod: db-0\n  - wait: 40s\n  \
             - kubectl: wait pod/db-0 --for=condition=Ready --timeout=1s"
        ))
    };

    with_outage("1s").exits(0, "run s.yaml");
    assert_has(&with_outage("50s").exits(13, "run s.yaml"), &["kubectl"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn one_list_of_steps_runs_on_manifests_and_on_the_cache() {
    let steps = |pod: &str, peer: &str| {
        format!(
            "steps:
  - kill: {{target: {pod}, restart_after: 2s}}
  - wait: 30s
  - partition: {{from: {peer}, to: all, for: 15s}}
  - wait: 20s
  - restore_volumes: {{target: {pod}, for: 90s}}
  - taint: {{target: {pod}, for: 30s}}
  - wait: 100s
"
        )
    };

    let scenario = format!("name: s\nmanifests: all.yaml\nnodes: 2\n{BOX}\nfor: 3m\n{}", steps("db-0", "node-1"));
    let told = Place::new(&scenario).with("all.yaml", MANIFESTS).exits(0, "run s.yaml");
    assert_has(&told, &["1 isolate", "1 kill", "1 restore_volumes", "1 taint"]);

    let (cache, _) =
        include_str!("../../../scenarios/jindo-writes-and-a-volume-restore.yaml").split_once("steps:").unwrap();
    let mut place = Place::new(&format!(
        "{}{}",
        cache
            .replace("name: jindo-writes-and-a-volume-restore", "name: s")
            .replace("  - manifests/jindo/applications.yaml\n", ""),
        steps("masters", "node-a")
    ));
    for name in ["secret", "pvc", "dataset-that-caches-metadata"] {
        let path = format!("manifests/jindo/{name}.yaml");
        place = place.with(&path, &std::fs::read_to_string(format!("scenarios/{path}")).unwrap());
    }
    assert_has(&place.exits(0, "run s.yaml --quiet"), &["lost to `restore_volumes masters`"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_client_in_a_pod_starts_again_when_the_pod_has_moved() {
    let told = cluster(
        "steps: [wait: 2s, taint: {target: db-*, for: 30s}]\n\
         clients: [{hosts: [db-0], command: [sh, -c, 'echo $NODE >>/data/clients; sleep $STORMGLASS_SECONDS']}]\n\
         checks: [{hosts: [db-0], command: [sh, -ec, 'set -- $(cat /data/clients); test $# = 2; test $1 != $2']}]",
    )
    .exits(0, "run s.yaml");

    assert_has(&told, &["1 client restarted with its container"]);
}

#[test]
fn a_claim_on_another_provisioner_is_refused_by_name() {
    let class = "---\n{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: far}, provisioner: far.example.org}\n";
    let manifests = MANIFESTS.replace("accessModes:", "storageClassName: far, accessModes:") + class;

    assert_has(
        &cluster("").with("all.yaml", &manifests).exits(2, "run s.yaml"),
        &["far.example.org", "PersistentVolume"],
    );
}

/// The container has this field in place of its readiness probe.
fn cluster_with(field: &str, scenario: &str) -> Place {
    let probe = "readinessProbe: {exec: {command: [sh, -c, 'test ! -e /data/broken']}}";
    cluster(scenario).with("all.yaml", &MANIFESTS.replace(probe, field))
}

#[cfg_attr(feature = "all-tests", test)]
fn a_restart_by_a_liveness_probe_needs_a_fault() {
    let probe = "livenessProbe: {exec: {command: [sh, -c, 'test ! -e /hung']}, periodSeconds: 2}";

    let by_itself = cluster_with(probe, "setup: [{hosts: [db-0], command: [sh, -c, ': >/hung']}]");
    assert_has(&by_itself.exits(11, "run s.yaml"), &["failed its liveness probe without a fault"]);

    let by_a_step = cluster_with(probe, "steps: [run: {on: db-0, command: ': >/hung'}]");
    assert_has(&by_a_step.exits(0, "run s.yaml"), &["warning: a liveness probe has restarted"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_liveness_probe_of_a_native_sidecar_is_judged_too() {
    let with_sidecar = |script: &str| {
        let probe = "livenessProbe: {exec: {command: [sh, -c, 'test ! -e /hung']}, periodSeconds: 2}";
        let sidecar = format!("{{name: proxy, image: 'box:1', restartPolicy: Always, args: ['{script}'], {probe}}}");
        let manifests = MANIFESTS
            .replace("      containers:\n", &format!("      initContainers: [{sidecar}]\n      containers:\n"));
        cluster("steps: [wait: 50s, delete_pod: db-0]").with("all.yaml", &manifests)
    };

    with_sidecar("sleep 9999").exits(0, "run s.yaml");
    let told = with_sidecar("sleep 35; : >/hung; sleep 9999").exits(11, "run s.yaml");
    assert_has(&told, &["failed its liveness probe without a fault", "`proxy`"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hook_fails_the_run_by_a_crash_and_not_by_its_exit_code() {
    let with_hook = |script: &str| {
        let hook = format!("lifecycle: {{preStop: {{exec: {{command: [sh, -c, '{script}']}}}}}}");
        cluster_with(&hook, "steps: [delete_pod: db-0]")
    };

    assert_has(&with_hook("kill -SEGV 0").exits(15, "run s.yaml"), &["signal 11"]);
    with_hook("exit 1").exits(0, "run s.yaml");
}
