//! Each check of a storm is quiet on correct code, and gives the bug beside it a signature and a reproducer of its own.
#![expect(clippy::disallowed_methods, reason = "these tests write plans")]

mod stores;

use std::fs;

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::outcome::signature::signature;

use crate::cli::{stormglass, text, typed};
use crate::wide::sample;

const REPLACE: &str = "workload: {clients: 1}
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - kill: master/4
  - wait: 25s
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address demo-master-4:26002";

/// Raft finishes a removal by itself, so an early answer shows only while the masters are slow to commit.
const REMOVE_SLOWLY: &str = "workload: {clients: 1}
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - kill: master/4
  - wait: 25s
  - degrade: {from: masters, to: masters, latency: {const: 700ms}, for: 10s}
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address demo-master-4:26002";

/// A bug, a part of its signature, and the rest of the plan.
const CASES: [(&str, &str, &str); 8] = [
    ("slow-election", "no-leader", "workload: {clients: 1}\nsteps: [{wait: 5s}, {partition: {from: leader}}]"),
    (
        "leader-stays",
        "no-leader-waits-for-answers-from-a-majority",
        "workload: {clients: 1}
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - partition: {from: master/4}
  - partition: {from: master/0, to: [master/2, master/3]}",
    ),
    ("remove-unconfirmed", "quorum-remove-succeeded-without", REMOVE_SLOWLY),
    ("learner-not-promoted", "waits-for-admission-to-the-quorum", REPLACE),
    (
        "close-before-upload",
        "not-in-the",
        "workload: {clients: 3, root: /data/work}
steps:
  - moment: {says: 'op * begins: complete', then: {store_fails: {target: store.example, answers: slow, for: 30s}}}
  - wait: 30s",
    ),
    (
        "failed-sync-forgotten",
        "program-broken-edits",
        "workload: {clients: 0, programs: [edits]}
parameters: {client: {retry_budget: 5s}}
steps: [{wait: 5s}, {disk_full: {target: workers, for: 30s}}, {wait: 30s}]",
    ),
    (
        "unlink-drops-open-file",
        "no-fault-explains-eio-after-stat",
        "workload: {clients: 0, programs: [edits], think_time: {min: 10ms, max: 50ms}}
parameters: {worker: {heartbeat: 100ms}}
steps: [{degrade: {from: fuses, to: workers, latency: {const: 200ms}, for: 60s}}, {wait: 60s}]",
    ),
    (
        "write-not-retried",
        "no-fault-explains-eio-after-create",
        "steps: [{wait: 5s}, {kill: {target: workers, restart_after: 10s}}]",
    ),
];

fn run(words: &[&str]) -> Outcome {
    let output = stormglass(&[&["run", "--format", "json", "--quiet"], words].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)))
}

/// The plan with faults that it does not depend on. The last two mounts have no client in any case.
fn with_unrelated_faults(path: &str) -> String {
    let faults =
        ["{kill: fuse/4}", "{freeze: {target: fuse/3, for: 10m}}", "{hold: {from: masters, to: fuse/3, for: 10m}}"];
    let plan = fs::read_to_string(path).unwrap();

    let changed = if plan.contains("steps: [") {
        plan.replace("steps: [", &format!("steps: [{}, ", faults.join(", ")))
    } else {
        plan.replace("steps: \n", "steps:\n").replace("steps:\n", &format!("steps:\n  - {}\n", faults.join("\n  - ")))
    };
    assert_ne!(changed, plan);

    fs::write(path, changed).unwrap();
    path.into()
}

fn plan(dir: &tempfile::TempDir, rest: &str) -> String {
    let path = dir.path().join("plan.yaml");
    fs::write(&path, format!("{}{rest}\n", include_str!("detection/plan.yaml"))).unwrap();
    path.display().to_string()
}

#[cfg_attr(feature = "all-tests", test)]
fn a_plan_passes_without_its_bug_and_names_the_cause_with_it() {
    let dir = tempfile::tempdir().unwrap();
    for (bug, part, rest) in sample(CASES.into(), 2) {
        let plan = plan(&dir, rest);
        assert_eq!(run(&[&plan]).violations, [], "{bug}");
        let found = signature(&run(&[&plan, "--plant", bug])).unwrap_or_default();
        assert!(found.contains(part), "{bug}: {found}");

        let found = signature(&run(&[&with_unrelated_faults(&plan), "--plant", bug])).unwrap_or_default();
        assert!(found.contains(part), "{bug}, with unrelated faults: {found}");
    }
}

#[test]
fn a_missing_sync_is_found_without_a_power_loss() {
    let dir = tempfile::tempdir().unwrap();
    let steps = "workload: {clients: 2, tail: 1s}
parameters: {raft: {snapshot_every: 20}, disk: {sync: {min: 20ms, max: 60ms}}}
steps:
  - wait: 10s
  - moment: {after: request worker commit, says: 'disk rename */blocks/'}
  - kill: {target: workers, restart_after: 100ms}
  # The worker would otherwise free its uncommitted block before the check.
  - moment: {says: request master register, then: {disk_read_only: {target: workers, for: 1s}}}
  - wait: 5s
  - kill: {target: leader, restart_after: 5s}
  - wait: 30s";
    let plan = plan(&dir, steps);
    assert_eq!(run(&[&plan]).violations, []);

    for (bug, promise) in [
        ("vote-not-durable", "a vote"),
        ("snapshot-name-unsynced", "a snapshot"),
        ("ack-before-durable", "a commit"),
        ("block-name-unsynced", "a written block"),
        ("block-names-trusted", "a registered block"),
    ] {
        let found = run(&[&plan, "--plant", bug]).violations;
        assert!(
            found.iter().any(|one| one.to_string().starts_with(&format!("NotDurable: {promise}"))),
            "{bug}: {found:?}"
        );
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_folder_keeps_several_bugs_and_its_report_begins_with_the_wait() {
    let dir = tempfile::tempdir().unwrap();
    let (plan, folder) = (plan(&dir, REPLACE), dir.path().display().to_string());
    let first = run(&[&plan, "--plant", "learner-not-promoted,late-pin", "--failures", &folder]);
    let name = signature(&first).unwrap();
    let report = text(&stormglass(&["run", &format!("{folder}/{name}/{name}.yaml"), "--quiet"]).stdout).to_string();
    assert!(report.starts_with("stuck\n  demo-master-4 waits for admission to the quorum since "), "{report}");
    assert!(report.contains(&first.trace_hash.to_string()), "{report}");
}

#[test]
fn the_reproducer_of_a_written_scenario_is_not_judged_as_a_storm() {
    let dir = tempfile::tempdir().unwrap();
    let (plan, folder) = (plan(&dir, REPLACE), dir.path().display().to_string());
    fs::write(&plan, fs::read_to_string(&plan).unwrap().replace("seed: 1\n", "")).unwrap();
    let first = run(&[&plan, "--plant", "learner-not-promoted", "--failures", &folder]);
    let name = signature(&first).unwrap();
    assert_eq!(run(&[&format!("{folder}/{name}/{name}.yaml")]).trace_hash, first.trace_hash);
}

#[cfg_attr(feature = "all-tests", test)]
fn correct_code_passes_these_sequences_on_kubernetes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("by-hand.yaml").display().to_string();

    let a_load_goes_with_its_dataset = "
  - run: kubectl create -f load.yaml
  - wait: 120s
  - run: kubectl delete dataset set
  - wait: 60s
  - run: kubectl get dataload,job
  - expect: {output: {lacks: [warm]}}";
    let a_new_cluster_reads_what_a_pod_has_stored = "
  - run: kubectl create -f app.yaml
  - wait: 120s
  - run: kubectl exec app -- cp /data/set/b /data/set/new
  - run: kubectl exec app -- mv /data/set/new /data/set/a
  - wait: 30s
  - delete_pod: leader
  - wait: 200s";
    let the_service_check_begins_without_a_leader = "
  - expect: {service: available, within: 120s}
  - wait: 60s";
    let the_service_check_leaves_the_mount_point_empty = "
  - expect: {leader: present, within: 60s}
  - expect: {service: available, within: 60s}
  - wait: 60s";

    for steps in [
        a_load_goes_with_its_dataset,
        a_new_cluster_reads_what_a_pod_has_stored,
        the_service_check_begins_without_a_leader,
        the_service_check_leaves_the_mount_point_empty,
    ] {
        fs::write(&path, fs::read_to_string("tests/it/detection/by-hand.yaml").unwrap() + steps).unwrap();
        assert_eq!(run(&[&path]).violations, [], "{steps}");
    }
}

#[test]
fn a_new_address_on_kubernetes_is_a_plain_restart_with_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let plan = plan(
        &dir,
        "kubernetes: {}
workload: {clients: 0}
steps:
  - kill: [worker/0, master/1]
  - restart: {target: victim, new_address: true}
  - expect: {service: available, within: 60s}",
    );

    let outcome = run(&[&plan]);

    assert_eq!((outcome.verdict, &outcome.violations[..]), (Verdict::Pass, &[][..]));
    for part in ["warning: ", "old address", "`drain`", "`taint`"] {
        assert!(outcome.notes[0].contains(part), "{:?}", outcome.notes);
    }
}

#[test]
fn a_stale_listing_brings_back_no_old_file() {
    let dir = tempfile::tempdir().unwrap();
    let steps = "workload: {clients: 2, root: /data/work, paths: 6, tail: 5s}
steps:
  - wait: 15s
  - store_fails: {target: under_stores, answers: stale, for: 25s}
  - wait: 20s
  - run: goosefs fs loadMetadata -R /data";

    let outcome = run(&[&plan(&dir, steps)]);
    assert_eq!(outcome.violations, []);
    assert!(outcome.faults[0].effects > 0);
}

#[test]
fn a_plan_with_an_upgrade_moves_to_the_newest_protocol_with_its_last_master() {
    let dir = tempfile::tempdir().unwrap();
    let trace = dir.path().join("trace").display().to_string();
    assert_eq!(run(&["tests/it/detection/plan-2.yaml", "--trace", &trace]).violations, []);

    let trace = fs::read_to_string(trace).unwrap();
    let last_restart = trace.find("step terminate master/2").unwrap();
    assert!(trace.find("all masters speak protocol version 5") > Some(last_restart));
}

#[test]
fn the_released_types_hold_a_whole_plan() {
    let written = include_str!("detection/plan-2.yaml");
    let spec: stormglass_cache_sim::scenario::Spec = serde_saphyr::from_str(written).unwrap();
    let again = serde_json::json!(spec);

    let written: serde_json::Value = serde_saphyr::from_str(written).unwrap();
    for key in ["/manifests", "/inline_files", "/upgrade", "/usage", "/steps/0/moment/nth", "/steps/0/moment/after"] {
        assert_eq!(again.pointer(key), written.pointer(key), "{key}");
    }
}

#[test]
fn the_final_scan_waits_for_requests_that_tcp_still_sends() {
    let dir = tempfile::tempdir().unwrap();
    // The load ends within the partition, so nothing else delays the scan. A closed socket still retransmits after 35 s.
    let steps = "workload: {operations: 30}
parameters: {client: {retry_budget: 5s}}
steps: [{wait: 5s}, {partition: {from: fuses, to: masters}}, {wait: 35s}]";
    let (plan, trace) = (plan(&dir, steps), dir.path().join("trace").display().to_string());
    assert_eq!(run(&[&plan, "--trace", &trace]).violations, []);
    let trace = fs::read_to_string(trace).unwrap();
    let settling = trace.split_once("phase settle").unwrap().1;
    let (before, during) = settling.split_once("the final scan's operation").unwrap();
    assert!(before.contains("net retransmit") && !during.contains("net retransmit"));
}

#[test]
fn a_wait_for_a_leader_is_reported_from_before_the_heal() {
    let dir = tempfile::tempdir().unwrap();
    let plan = plan(&dir, "workload: {clients: 1}\nsteps: [{kill: {target: leader, restart_after: 1s}}, {wait: 5s}]");
    let outcome = run(&[&plan, "--plant", "slow-election"]);
    let stuck = outcome.tables.iter().find(|table| table.title == "stuck").unwrap();
    let since: u64 = stuck.rows[0][2].parse().unwrap();
    assert!(since.abs_diff(outcome.faults[0].at.0) <= 2_000_000_000, "{stuck:?}");
}

#[test]
fn a_saved_session_keeps_its_bugs_and_its_limits() {
    let dir = tempfile::tempdir().unwrap();
    let plan = plan(&dir, "planted: late-pin,leader-stays\nworkload: {clients: 1}\nsteps: [{wait: 1s}]");
    fs::write(&plan, fs::read_to_string(&plan).unwrap().replace("seed: 1\n", "")).unwrap();
    let saved = dir.path().join("saved.yaml");
    assert!(typed(&[&plan], &["run 1s", &format!("save {}", saved.display())]).status.success());
    let saved = fs::read_to_string(saved).unwrap();
    assert!(saved.contains("late-pin,leader-stays") && saved.contains("verdict: by_budget_as_written"), "{saved}");
}

#[test]
fn a_wrong_read_is_reported_without_a_final_scan() {
    let dir = tempfile::tempdir().unwrap();
    let (bug, _, rest) = CASES[5];
    let rest = rest.replace("{wait: 30s}", "{wait: 100s}") + "\nlimits: {time: 110s}";
    let outcome = run(&[&plan(&dir, &rest), "--plant", bug]);
    assert_eq!((outcome.final_state, signature(&outcome)), (None, Some("program-broken-edits".into())));
}
