//! The keys `control_plane` and `ready`, as far as they need none of the real programs. `.ci/real-programs/operators` runs those.

use super::{BOX, Place, assert_has};

const OPERATOR: &str = include_str!("../../../examples/operator/manifests.yaml");

const SET: &str = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}}, \
    template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: box, args: [sleep 9999]}]}}}}";

fn cluster(keys: &str) -> Place {
    Place::new(&format!("name: s\nmanifests: all.yaml\nnodes: 2\n{BOX}\nfor: 10s\n{keys}")).with("all.yaml", SET)
}

#[test]
fn a_new_scenario_has_the_real_control_plane_only_for_an_operator() {
    let place = Place::new("").with("operator.yaml", OPERATOR).with("set.yaml", SET);

    assert_has(&place.exits(0, "new one --from operator.yaml"), &["has a CRD", "micromamba create"]);
    assert_has(&place.read("scenarios/one.yaml"), &["\ncontrol_plane:\n", "store/orders --for=condition=Ready"]);

    assert_has(&place.read("scenarios/one.yaml"), &["\n  changes:\n    - \"create store/orders\"\n"]);

    place.exits(0, "new other --from set.yaml");
    assert!(!place.read("scenarios/other.yaml").contains("control_plane"));
}

#[test]
fn a_new_scenario_has_each_test_of_a_folder_and_names_what_it_leaves_out() {
    let place = Place::new("")
        .with("operator.yaml", OPERATOR)
        .with("e2e/blue/chainsaw-test.yaml", include_str!("../../operator/suite/blue/chainsaw-test.yaml"))
        .with("e2e/wall/00-assert.yaml", include_str!("../../operator/suite/wall/00-assert.yaml"));

    let printed = place.exits(0, "new one --from operator.yaml --from e2e");
    assert_has(&printed, &["e2e/blue/chainsaw-test.yaml:11: the `script` is left out"]);
    assert_has(&place.read("scenarios/one.yaml"), &["- test: \"../e2e/blue\"\n    - test: \"../e2e/wall\"\n"]);

    assert_has(&place.exits(2, "new other --from e2e"), &["also name the operator's manifests"]);
}

#[test]
fn a_stand_in_becomes_ready_and_stops_when_it_is_asked_to() {
    let set = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 9999
      initContainers: [{name: setup, image: 'db:1', command: [/setup]}]
      containers:
        - name: db
          image: db:1
          ports: [{name: web, containerPort: 80}]
          readinessProbe: {httpGet: {port: web}}
          livenessProbe: {exec: {command: [/check]}}
";
    let scenario = "name: s\nmanifests: all.yaml\nnodes: 1\nimages: {db: {stand_in: true}}\nready_within: 1m\nfor: 5s\n\
                    steps: [delete_pod: db-0]";
    let printed = Place::new(scenario).with("all.yaml", set).exits(0, "run s.yaml");
    assert_has(&printed, &["warning: the image `db:1` is a stand-in"]);
}

#[test]
fn a_storm_spares_the_pod_of_a_finished_job() {
    let job = "{apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: {template: {spec: {restartPolicy: Never, \
        containers: [{name: once, image: box, args: ['true']}]}}}}";
    let place =
        cluster("storm: {only: [kill], faults_per_minute: 120}").with("all.yaml", &format!("{SET}\n---\n{job}"));

    place.exits(0, "run s.yaml --seed 1 --write-plan plan.yaml");
    let plan = place.read("plan.yaml");
    assert!(plan.contains("db-0") && !plan.contains("once-"), "{plan}");
}

#[test]
fn a_mistake_in_the_keys_is_refused_with_what_to_write() {
    for (keys, advice) in [
        ("control_plane: {programs: absent}", "micromamba create"),
        ("control_plane: {programs: {etcd: box}}", "one image for each of"),
        ("control_plane: {programs: bin, changes: [kubectl get pods]}", "write the arguments of kubectl"),
        ("control_plane: {programs: bin, changes: [create store/a]}", "entry 1: the manifests have no object"),
        ("control_plane: {programs: bin, changes: [test: absent]}", "has no test of Chainsaw or kuttl"),
        ("control_plane: {programs: bin, ignore: [status.leader]}", "`TYPE/NAME:FIELD`"),
        ("ready: [statefulset/db --for=ready]", "ready, entry 1: write `TYPE/NAME --for=condition=NAME`"),
        ("steps: [watch_stall: {target: db-0, for: 1s}]", "`watch_stall` needs a scenario with `control_plane`"),
    ] {
        assert_has(&cluster(keys).exits(2, "run s.yaml"), &[advice]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_condition_must_hold_again_after_the_faults() {
    let ready = "ready_within: 1m\nready: ['statefulset/db --for=jsonpath={.status.readyReplicas}=1']";
    cluster(&format!("{ready}\nsteps: [delete_pod: db-0]")).exits(0, "run s.yaml");

    let scaled = cluster(&format!("{ready}\nsteps: [kubectl: scale statefulset db --replicas 2]"));
    assert_has(&scaled.exits(11, "run s.yaml"), &["`statefulset/db` is not ready after the faults", "is \"2\""]);
}

#[test]
fn a_stored_plan_with_tests_of_an_operator_is_read_up_to_its_programs() {
    let plan = include_str!("../../operator/plan-2.yaml").replace("tests/operator/", "").replace("root: ", "# ");
    let place = Place::new(&plan.replace("programs: target/control-plane/bin", "programs: absent"))
        .with("painter-manifests.yaml", include_str!("../../operator/painter-manifests.yaml"))
        .with("suite/blue/chainsaw-test.yaml", include_str!("../../operator/suite/blue/chainsaw-test.yaml"))
        .with("painter.py", "");

    assert_has(&place.exits(2, "run s.yaml"), &["control_plane: cannot read"]);
}

#[test]
fn a_stored_plan_with_the_control_plane_is_read_up_to_its_programs() {
    let plan = include_str!("../../operator/plan-1.yaml").replace("tests/operator/", "").replace("root: ", "# ");
    let place = Place::new(&plan.replace("programs: target/control-plane/bin", "programs: absent"))
        .with("webhook-manifests.yaml", include_str!("../../operator/webhook-manifests.yaml"))
        .with("webhook.py", "");

    assert_has(&place.exits(2, "run s.yaml"), &["control_plane: cannot read"]);
}
