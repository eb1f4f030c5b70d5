//! What the comparison with calm runs reports, and what it leaves out.

use serde_json::json;

use super::*;

/// Each object has its resource as `kind`.
fn snapshot(objects: &[Value]) -> Snapshot {
    let all = Vec::from_iter(objects.iter().map(|value| {
        let (plural, group) = text(&value["kind"]).split_once('.').unwrap_or((text(&value["kind"]), ""));
        let name = text(&value["metadata"]["name"]).into();

        (Resource::new(group, "v1", plural), Watched { namespace: "default".into(), name, value: value.clone() })
    }));
    let random_names = ["op-6c5d7-r94fw", "op-88b4c-h824r"].map(|name| (name.into(), "op-*".into())).into();
    Snapshot::of_objects(all.iter().map(|(resource, object)| (resource, object)), Identities(&random_names))
}

fn store(status: Value) -> Value {
    json!({"kind": "stores.example.org", "metadata": {"name": "a"}, "status": status})
}

fn named(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "metadata": {"name": name}})
}

fn diff([calm, other, run]: [&[Value]; 3], ignored: &[&str]) -> Option<String> {
    let runs = CalmRuns {
        ends: [snapshot(calm), snapshot(other)],
        ignored: ignored.iter().map(ToString::to_string).collect(),
        overtaken: Vec::new(),
    };
    runs.difference(&snapshot(run)).map(|difference| difference.diff)
}

#[test]
fn a_field_is_compared_unless_the_calm_runs_differ_in_it() {
    let [calm, other, run] =
        [(1, 3), (2, 3), (9, 4)].map(|(drawn, size)| [store(json!({"drawn": drawn, "size": size}))]);

    assert_eq!(diff([&calm, &other, &run], &[]).unwrap(), "- stores/a:status.size: 3\n  + stores/a:status.size: 4");
    assert_eq!(diff([&calm, &other, &run], &["stores/*:status.size"]), None);
}

#[test]
fn what_a_correct_run_may_choose_is_not_compared() {
    let end = |time: &str, uid: &str, place: &str, reason: &str| {
        let conditions = json!([{"type": "Ready", "status": "True", "reason": reason}]);
        [store(json!({"since": time, "volume": format!("pvc-{uid}"), "place": place, "conditions": conditions}))]
    };
    let calm = end(
        "2022-04-19T00:00:01Z",
        "0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a",
        "10.244.1.2:80 is op-6c5d7-r94fw on node-1",
        "Created",
    );
    let run = end(
        "2022-04-19T00:07:31.25Z",
        "1b1b1b1b-1b1b-1b1b-1b1b-1b1b1b1b1b1b",
        "10.244.3.17:80 is op-88b4c-h824r on node-4",
        "Repaired",
    );

    assert_eq!(diff([&calm, &calm, &run], &[]), None);

    let kept = "v1.10.2.3.4 of mynode-1 and redis-node-0, größe";
    assert_eq!(Identities(&BTreeMap::new()).remove_from(kept), kept);
}

#[test]
fn a_certificate_may_be_another_one_but_not_empty() {
    let [calm, renewed, empty] = ["LS0tLS1CRUdJTiBB", "LS0tLS1CRUdJTiBC", ""].map(|value| {
        [json!({"kind": "secrets", "metadata": {"name": "a"}, "data": {"tls.crt": value}}), store(json!({"ca": value}))]
    });

    assert_eq!(diff([&calm, &calm, &renewed], &[]), None);
    assert_eq!(diff([&calm, &calm, &empty], &[]).unwrap().lines().count(), 4);
}

#[test]
fn a_field_with_a_random_value_must_be_there() {
    let [calm, other, run] = [json!({"id": 1}), json!({"id": 2}), json!({})].map(|status| [store(status)]);

    assert_eq!(diff([&calm, &other, &run], &[]).unwrap(), "- stores/a:status.id: 1");
}

#[test]
fn what_only_looks_like_a_note_of_kubernetes_is_compared() {
    let [calm, run] = ["1", "2"].map(|value| {
        let annotations =
            json!({"nginx.ingress.kubernetes.io/rate": value, "deployment.kubernetes.io/revision": value});
        let metadata = json!({"name": "a", "generation": value, "annotations": annotations});

        [
            json!({"kind": "configmaps", "metadata": metadata, "data": {"generation": value}}),
            json!({"kind": "gateways.gateway.networking.k8s.io", "metadata": {"name": "a"}, "status": {"size": value}}),
        ]
    });

    let diff = diff([&calm, &calm, &run], &[]).unwrap();
    assert_eq!(
        Vec::from_iter(diff.lines().filter_map(|line| line.strip_prefix("  + "))),
        [
            "configmaps/a:data.generation: 2",
            "configmaps/a:metadata.annotations.nginx.ingress.kubernetes.io/rate: 2",
            "gateways/a:status.size: 2"
        ]
    );
}

#[test]
fn a_missing_or_a_surplus_object_shows() {
    let calm = [named("services", "a")];

    assert_eq!(diff([&calm, &calm, &[]], &[]).unwrap(), "- services/a");
    assert_eq!(diff([&[], &[], &calm], &[]).unwrap(), "+ services/a");
    assert_eq!(diff([&[], &[], &[named("leases.coordination.k8s.io", "a")]], &[]), None);
}

#[test]
fn objects_with_random_names_are_counted() {
    let [calm, other, run] = ["x", "y", "z"].map(|name| [named("configmaps", name)]);
    let twice = [named("configmaps", "z"), named("configmaps", "w")];

    assert_eq!(diff([&calm, &other, &run], &[]), None);
    assert_eq!(diff([&calm, &other, &twice], &[]).unwrap(), "+ configmaps/w\n  + configmaps/z");
    assert_eq!(diff([&calm, &other, &[]], &[]).unwrap(), "- configmaps/x");
}

#[test]
fn a_generated_name_may_differ_but_a_second_copy_must_not_stay() {
    let [first, second] = ["op-6c5d7-r94fw", "op-88b4c-h824r"].map(|name| named("services", name));
    let calm = [first.clone()];
    let both = [first, second];

    assert_eq!(diff([&calm, &calm, &both[1..]], &[]), None);
    assert_eq!(diff([&calm, &calm, &both], &[]).unwrap(), "+ services/op-*#2");
}

#[test]
fn the_lock_of_a_pod_may_be_missing_but_not_its_data() {
    let lock = json!({"kind": "configmaps", "metadata": {"name": "a", "ownerReferences": [{"kind": "Pod"}]}});

    for field in ["data", "binaryData"] {
        let mut calm = [lock.clone()];
        assert_eq!(diff([&calm, &calm, &[]], &[]), None);

        calm[0][field] = json!({"peers": "YQ=="});
        assert_eq!(diff([&calm, &calm, &[]], &[]).unwrap(), "- configmaps/a");
    }
}

#[test]
fn the_value_of_a_secret_is_compared_and_never_shown() {
    let [calm, run] = ["aHVudGVyMg==", "c3dvcmRmaXNo"].map(|value| {
        let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": value});
        [json!({"kind": "secrets", "metadata": {"name": "a", "annotations": annotations}, "data": {"password": value}})]
    });

    assert_eq!(
        diff([&calm, &calm, &run], &[]).unwrap(),
        "- secrets/a:data.password: <secret>\n  + secrets/a:data.password: <secret>"
    );
}

/// The same end after these deletions. A pod has asked for those that are marked true.
fn after(end: &Snapshot, deletions: &[(&Deleted, bool)]) -> Snapshot {
    let deletion = |(what, is_by_pod): &(&Deleted, bool)| Deletion {
        what: (*what).clone(),
        author: is_by_pod.then(|| "op".into()),
        at: None,
        was_broken: false,
    };
    Snapshot { deletions: deletions.iter().map(deletion).collect(), ..end.clone() }
}

fn twice(end: Snapshot) -> CalmRuns {
    CalmRuns { ends: [end.clone(), end], ignored: Vec::new(), overtaken: Vec::new() }
}

#[test]
fn a_claim_may_be_deleted_as_often_as_without_faults() {
    let claim = Deleted::Claim("a".into());
    let with_deletions = |count| after(&Snapshot::default(), &vec![(&claim, false); count]);
    let mut runs = twice(with_deletions(1));

    assert!(runs.extra_deletions(&with_deletions(1)).is_empty());
    assert_eq!(runs.extra_deletions(&with_deletions(2))[0].what, claim);

    runs.ignored.push("persistentvolumeclaims/a".into());
    assert!(runs.extra_deletions(&with_deletions(2)).is_empty());
}

#[test]
fn a_claim_that_no_calm_run_has_made_may_be_deleted_once() {
    let kept = snapshot(&[named("persistentvolumeclaims", "kept")]);
    let runs = twice(kept.clone());
    let is_extra = |deleted: &[&Deleted]| {
        !runs.extra_deletions(&after(&kept, &Vec::from_iter(deleted.iter().map(|what| (*what, false))))).is_empty()
    };

    let late = Deleted::Claim("late".into());
    assert!(!is_extra(&[&late, &Deleted::VolumeOf("late".into())]));
    assert!(is_extra(&[&late, &late]));
    assert!(is_extra(&[&late, &Deleted::Claim("kept".into())]));
    assert!(is_extra(&[&Deleted::VolumeOf("kept".into())]));
    assert!(is_extra(&[&Deleted::Volume("unbound".into())]));
}

#[test]
fn an_operator_may_delete_an_object_in_place_of_the_garbage_collector_but_not_beside_it() {
    let end = snapshot(&[named("services", "a")]);
    let service = Deleted::Object { resource: "services".into(), name: "a".into() };
    let runs = twice(after(&end, &[(&service, false)]));
    let is_extra = |deletions: &[(&Deleted, bool)]| !runs.extra_deletions(&after(&end, deletions)).is_empty();

    assert!(!is_extra(&[(&service, true)]));
    assert!(!is_extra(&[(&service, false), (&service, false)]));
    assert!(is_extra(&[(&service, false), (&service, true)]));

    let volume = Deleted::Volume("a".into());
    assert_eq!(runs.extra_deletions(&after(&end, &[(&service, true), (&service, true), (&volume, false)])).len(), 2);
}

#[test]
fn an_operator_may_delete_a_broken_pod_but_no_ready_one() {
    let end = Snapshot { pods: BTreeSet::from(["db-0".into()]), ..Snapshot::default() };
    let runs = twice(end.clone());
    let mut run = after(&end, &[(&Deleted::Object { resource: "pods".into(), name: "db-0".into() }, true)]);
    assert_eq!([runs.extra_deletions(&run).len(), runs.deletions_of_kept(&run).len()], [1, 1]);

    run.deletions[0].was_broken = true;
    assert!(runs.extra_deletions(&run).is_empty());
}

#[test]
fn a_deletion_that_a_change_has_overtaken_may_come_once() {
    let end = snapshot(&[named("persistentvolumeclaims", "a")]);
    let claim = Deleted::Claim("a".into());
    let once = after(&end, &[(&claim, true)]);
    let runs = CalmRuns { overtaken: once.deletions_since(&end), ..twice(end.clone()) };

    assert!(runs.extra_deletions(&once).is_empty());
    assert!(!runs.extra_deletions(&after(&end, &[(&claim, true), (&claim, true)])).is_empty());
}

#[test]
fn only_a_drawn_value_of_a_secret_must_not_be_replaced() {
    let end = |password: &str| {
        snapshot(&[json!({"kind": "secrets", "metadata": {"name": "a"}, "data": {"password": password, "peers": "x"}})])
    };
    let runs = CalmRuns { ends: [end("one"), end("two")], ..twice(Snapshot::default()) };
    let is_extra = |key: &str| {
        let value = Deleted::Value { secret: "a".into(), key: key.into() };
        !runs.extra_deletions(&after(&end("three"), &[(&value, false)])).is_empty()
    };

    assert!(is_extra("password"));
    assert!(!is_extra("peers"));
}

#[test]
fn a_number_may_differ_only_as_two_versions_of_one_object() {
    let versions = BTreeMap::from([(472, "stores/a".into()), (481, "stores/a".into()), (490, "pods/b".into())]);
    let end = |seen: &str| Snapshot { versions: versions.clone(), ..snapshot(&[store(json!({"seen": seen}))]) };
    let runs = twice(end("rv-472"));

    assert!(runs.difference(&end("rv-481")).is_none());
    for other in ["rv-490", "rv-500", "at-481"] {
        assert_eq!(runs.difference(&end(other)).unwrap().place, "status.seen");
    }
}
