//! The keys `control_plane` and `ready`, as far as they need none of the real programs. `.ci/operators` runs those.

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

    place.exits(0, "new other --from set.yaml");
    assert!(!place.read("scenarios/other.yaml").contains("control_plane"));
}

#[test]
fn a_mistake_in_the_keys_is_refused_with_what_to_write() {
    for (keys, advice) in [
        ("control_plane: {programs: absent}", "micromamba create"),
        ("control_plane: {programs: {etcd: box}}", "one image for each of"),
        ("control_plane: {programs: bin, changes: [kubectl get pods]}", "write the arguments of kubectl"),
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
fn a_stored_plan_with_the_control_plane_is_read_up_to_its_programs() {
    let plan = include_str!("../../operator/plan-1.yaml").replace("tests/operator/", "").replace("root: ", "# ");
    let place = Place::new(&plan.replace("programs: target/control-plane/bin", "programs: absent"))
        .with("webhook-manifests.yaml", include_str!("../../operator/webhook-manifests.yaml"))
        .with("webhook.py", "");

    assert_has(&place.exits(2, "run s.yaml"), &["control_plane: cannot read"]);
}
