//! Each deletion that a correct operator may make, beside one that is a bug.

use serde_json::{Value, json};

use super::*;

const CLAIMS: &str = "persistentvolumeclaims";
const VOLUMES: &str = "persistentvolumes";

/// An object with these fields, whose name and UID are added to its metadata.
fn object(name: &str, uid: &str, mut value: Value) -> Watched {
    value["metadata"]["name"] = name.into();
    value["metadata"]["uid"] = uid.into();

    Watched { namespace: "default".into(), name: name.into(), value }
}

/// Notes a deletion at this second, as the observer does. `resource` may have a group after a dot.
fn delete(deletions: &mut Deletions, second: u64, resource: &str, object: &Watched) {
    let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
    let random_name = object.lasting_prefix().map(|prefix| (object.name.clone(), format!("{prefix}*")));
    let random_names = BTreeMap::from_iter(random_name);

    deletions.note(&Resource::new(group, "v1", plural), object, &random_names, SimTime::from_secs(second));
}

/// What is held against a run that has deleted only an object with these fields, as `TYPE/NAME`.
fn counted(resource: &str, name: &str, fields: Value) -> Vec<String> {
    let mut deletions = Deletions::default();
    delete(&mut deletions, 1, resource, &object(name, "uid", fields));

    deletions.all().iter().filter(|own| !own.was_broken).map(|own| own.what.subject()).collect()
}

/// A run that deletes the claim `data` and its volume twice. Their UIDs end in `first` and `second`.
fn claim_deleted_twice() -> Deletions {
    let mut deletions = Deletions::default();

    for (second, uid) in [(10, "first"), (20, "second")] {
        let bound = json!({"spec": {"claimRef": {"namespace": "default", "name": "data", "uid": uid}}});
        let volume = format!("pvc-{uid}");

        delete(&mut deletions, second, CLAIMS, &object("data", uid, json!({})));
        delete(&mut deletions, second + 1, VOLUMES, &object(&volume, &volume, bound));
    }
    deletions
}

/// The seconds of the deletions that are held against a run.
fn seconds(deletions: &Deletions) -> Vec<u64> {
    deletions.all().iter().map(|own| own.at.unwrap().elapsed().as_secs()).collect()
}

#[test]
fn an_object_with_a_generated_name_may_be_deleted_unless_it_holds_data() {
    let generated = || json!({"metadata": {"generateName": "db-"}});

    assert!(counted("services", "db-x7k2p", generated()).is_empty());
    assert_eq!(counted("services", "db-x7k2p", json!({})), ["services/db-x7k2p"]);
    assert_eq!(counted(CLAIMS, "db-x7k2p", generated()), ["persistentvolumeclaims/db-*"]);
    assert_eq!(counted(VOLUMES, "db-x7k2p", generated()), ["persistentvolumes/db-*"]);
}

#[test]
fn the_pod_of_a_stateful_set_has_no_generated_name() {
    // The controllers of both kinds set `generateName`, but only a ReplicaSet lets the API server draw the name.
    let pod_of = |kind: &str| {
        json!({
            "metadata": {"generateName": "db-", "ownerReferences": [{"kind": kind}]},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        })
    };

    assert!(counted("pods", "db-x7k2p", pod_of("ReplicaSet")).is_empty());
    assert_eq!(counted("pods", "db-0", pod_of("StatefulSet")), ["pods/db-0"]);
}

#[test]
fn a_failed_job_may_be_deleted_but_no_other() {
    let with = |kind: &str, status: &str| json!({"status": {"conditions": [{"type": kind, "status": status}]}});
    assert!(counted("jobs.batch", "backup", with("Failed", "True")).is_empty());

    let retrying = json!({"status": {"active": 1, "failed": 2}});
    for job in [with("Complete", "True"), with("Failed", "False"), retrying] {
        assert_eq!(counted("jobs.batch", "backup", job), ["jobs/backup"]);
    }
    assert_eq!(counted("jobs.example.org", "backup", with("Failed", "True")), ["jobs/backup"]);
}

#[test]
fn the_lock_of_a_pod_may_be_deleted_but_no_other_config_map() {
    let owned_by = |kind: &str| json!({"metadata": {"ownerReferences": [{"kind": kind}]}});
    assert!(counted("configmaps", "lock", owned_by("Pod")).is_empty());
    assert_eq!(counted("configmaps", "lock", owned_by("Store")), ["configmaps/lock"]);

    for field in ["data", "binaryData"] {
        let mut filled = owned_by("Pod");
        filled[field] = json!({"peers": "YQ=="});
        assert_eq!(counted("configmaps", "lock", filled), ["configmaps/lock"], "{field}");
    }
}

#[test]
fn a_claim_that_a_stale_view_has_made_again_may_be_deleted_with_its_volume() {
    let mut deletions = claim_deleted_twice();
    assert_eq!(seconds(&deletions), [10, 11, 20, 21], "a current view has made the second claim");

    deletions.note_creation_in_hold("second");
    assert_eq!(seconds(&deletions), [10, 11]);
    assert_eq!(deletions.stale_copies(), 2);
}

#[test]
fn a_claim_that_a_stale_view_deletes_is_no_stale_copy() {
    let mut deletions = claim_deleted_twice();
    deletions.note_creation_in_hold("second");
    deletions.note_deletion_in_hold("second");

    assert_eq!(seconds(&deletions), [10, 11, 20, 21]);
}

#[test]
fn the_first_claim_of_its_name_is_no_stale_copy() {
    let mut deletions = claim_deleted_twice();
    delete(&mut deletions, 5, CLAIMS, &object("logs", "other", json!({})));
    deletions.note_creation_in_hold("first");

    assert_eq!(seconds(&deletions), [5, 10, 11, 20, 21]);
}
