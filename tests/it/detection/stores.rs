//! Each way to lose data in the under-store has a plan that catches it.

use super::{fs, run, signature, with_unrelated_faults};
use crate::cli::{stormglass, text};
use crate::wide::sample;

const BUCKET: &str = "s3://bucket/";
const DIRECTORY: &str = "file:///srv/data/";

const EDITS: &str = "programs: [edits], operations: 150, think_time: {min: 10ms, max: 50ms}";
const WRITES: &str = "programs: [writes]";

/// A bug, a part of its signature, the store, the workload and the steps.
const CASES: [(&str, &str, &str, &str, &str); 18] = [
    ("rotation-deletes-object", "object-dropped", BUCKET, EDITS, "[{wait: 8s}]"),
    ("rename-compares-names", "foreign-object-destroyed", BUCKET, EDITS, "[{wait: 8s}]"),
    ("published-by-path", "program-broken-edits", BUCKET, EDITS, "[{wait: 8s}]"),
    ("spool-not-revalidated", "program-broken-edits", BUCKET, EDITS, "[{wait: 8s}]"),
    ("own-change-unseen", "no-fault-explains-enoent", BUCKET, EDITS, "[{wait: 8s}]"),
    (
        "uploads-keep-old-key",
        "not-recovered",
        BUCKET,
        "programs: [edits], paths: 2, think_time: {min: 1s, max: 2s}",
        "[{wait: 45s}, {kill: leader}, {wait: 300s}]",
    ),
    ("stored-file-unsynced", "lost-acked-bytes", DIRECTORY, WRITES, "[{wait: 5s}, {power_loss: masters}]"),
    ("stored-name-unsynced", "lost-acked-bytes", DIRECTORY, WRITES, "[{wait: 5s}, {power_loss: masters}]"),
    (
        "intent-forgotten",
        "object-left-behind",
        BUCKET,
        EDITS,
        "
  - moment: {says: 'op * begins: rename /data/work/edited/d'}
  - degrade: {from: masters, to: under_stores, latency: {const: 100ms}, for: 5s}
  - wait: 1500ms
  - kill: leader
  - kill: fuses",
    ),
    (
        "landing-forgotten",
        "object-left-behind",
        BUCKET,
        "programs: []",
        "
  - run: goosefs fs touch /data/first
  - wait: 1s
  - store_fails: {target: under_stores, answers: lost, for: 300ms}
  - run: goosefs fs touch /data/f
  - wait: 400ms
  - run: goosefs fs rm /data/f",
    ),
    (
        "temporaries-stay",
        "temporary-object-left",
        BUCKET,
        "programs: [writes], operations: 3",
        "
  - store_fails: {target: under_stores, answers: lost, for: 20s}
  - wait: 10s
  - partition: {from: masters, to: workers, for: 30s}
  - wait: 15s
  - run: goosefs fs rm -R /data/work",
    ),
    (
        "busy-file-starves",
        "upload-late",
        BUCKET,
        "programs: [edits], paths: 2, think_time: {min: 3s, max: 4s}",
        "[{wait: 5s}, {store_fails: {target: under_stores, answers: slow, for: 140s}}, {wait: 140s}]",
    ),
    (
        "unmount-drops-files",
        "unmount-dropped-file",
        BUCKET,
        WRITES,
        "
  - wait: 3s
  - store_fails: {target: under_stores, answers: error, for: 10s}
  - wait: 3s
  - run: goosefs fs unmount /data",
    ),
    (
        "upload-replaces-any-object",
        "newer-object-overwritten",
        BUCKET,
        "programs: [rewrites], file_size: {min: 1, max: 4Ki}, think_time: {min: 100ms, max: 200ms}",
        "
  - wait: 3s
  - store_fails: {target: under_stores, answers: error, for: 5s}
  - wait: 4s
  - snapshot_volumes: {target: [masters, workers], name: old}
  - wait: 15s
  - power_loss: {target: [masters, workers, fuses], restart_after: 1s}
  - restore_volumes: {target: [masters, workers], name: old}
  - wait: 40s",
    ),
    (
        "shared-block-evicted",
        "lost-acked-bytes",
        BUCKET,
        "programs: [edits, writes], paths: 2, file_size: {min: 4Ki, max: 8Ki}, think_time: {min: 100ms, max: 200ms}",
        "
  - wait: 3s
  - store_fails: {target: under_stores, answers: error, for: 15s}
  - wait: 14s
  - power_loss: leader
parameters: {master: {block_size: 1Ki}}",
    ),
    (
        "missing-object-unnoticed",
        "lost-acked-bytes",
        BUCKET,
        "programs: [writes], operations: 3",
        "
  - wait: 10s
  - snapshot_volumes: {target: [masters, workers], name: old}
  - run: goosefs fs rm -R /data/work
  - power_loss: {target: [masters, workers, fuses], restart_after: 1s}
  - restore_volumes: {target: [masters, workers], name: old}
  - wait: 20s",
    ),
    (
        "rmdir-removes-file",
        "foreign-object-destroyed",
        DIRECTORY,
        WRITES,
        "[{wait: 200s}]\nusage: {shared_store: true}",
    ),
    (
        "shared-block-stays-cached",
        "lost-acked-bytes",
        BUCKET,
        "programs: [edits], paths: 2, think_time: {min: 4s, max: 4s}",
        "
  - wait: 6s
  - run: goosefs fs cat /data/work/edited/log1
  - moment: {says: 'op * begins: complete'}
  - store_fails: {target: under_stores, answers: error, for: 5s}
  - wait: 1s
  - power_loss: leader
parameters: {master: {block_size: 1Ki}}",
    ),
];

#[cfg_attr(feature = "all-tests", test)]
fn a_plan_passes_without_its_bug_and_names_the_loss_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("plan.yaml").display().to_string();
    for (bug, part, url, workload, steps) in sample(CASES.into(), 3) {
        let mut plan =
            include_str!("plan.yaml").replace("CACHE_THROUGH", "ASYNC_THROUGH").replace("replicas: 5", "replicas: 3");
        if url != BUCKET {
            plan = plan.replace(BUCKET, url).replace("    endpoint: store.example\n", "");
        }
        match bug {
            "shared-block-evicted" => plan = plan.replace("quota: 1Gi", "quota: 100Ki"),
            // The file leaves the cache after each upload, so that a read brings it back from the store.
            "shared-block-stays-cached" => plan = plan.replace("ASYNC_THROUGH", "THROUGH"),
            _ => {}
        }
        fs::write(&path, format!("{plan}workload: {{clients: 0, root: /data/work, {workload}}}\nsteps: {steps}\n"))
            .unwrap();
        assert_eq!(run(&[&path]).violations, [], "{bug}");
        let found = signature(&run(&[&path, "--plant", bug])).unwrap_or_default();
        assert!(found.contains(part), "{bug}: {found}");

        let found = signature(&run(&[&with_unrelated_faults(&path), "--plant", bug])).unwrap_or_default();
        assert!(found.contains(part), "{bug}, with unrelated faults: {found}");
    }
}

#[test]
fn a_stored_plan_with_a_shared_store_checks_the_other_programs_files() {
    let shared = include_str!("plan-5.yaml");
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("plan-5.yaml").display().to_string();

    let visible_files = |plan: &str| {
        fs::write(&path, plan).unwrap();
        let outcome = run(&[&path]);

        assert_eq!(outcome.violations, []);
        outcome.oracles.iter().find(|oracle| oracle.id == "S15").unwrap().checks
    };
    assert!(visible_files(shared) > visible_files(&shared.replace("shared_store: true", "shared_store: false")));

    fs::write(&path, format!("{shared}upgrade: {{from_protocol: 3, at: 10s}}\n")).unwrap();
    let refused = stormglass(&["run", &path]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).contains("another program cannot share the store"), "{}", text(&refused.stderr));
}

#[test]
fn a_stored_plan_freezes_the_leader_until_a_path_is_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("plan-6.yaml").display().to_string();
    fs::write(&path, include_str!("plan-6.yaml")).unwrap();

    // A moment that never comes would make the run vacuous.
    let ran = stormglass(&["run", &path]);
    let report = text(&ran.stdout);
    assert_eq!(ran.status.code(), Some(0), "{report}");
    assert!(!report.contains("a freeze ended before its path was rewritten"), "{report}");
}
