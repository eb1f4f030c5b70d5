//! Whole runs with an application's pod: the bytes that it writes, and a cache that has too few workers for it.
#![expect(clippy::disallowed_methods, reason = "these tests write scenarios")]

use std::fs;

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::Outcome;

use crate::cli::{stormglass, text};

const MANIFESTS: &str = "
apiVersion: v1
kind: Secret
metadata: {name: keys}
stringData: {id: first-id, secret: first-secret}
---
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: books}
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - mountPoint: s3://books/
      name: books
      path: /
      options: {alluxio.underfs.s3.endpoint: 'http://minio:9000'}
      encryptOptions:
        - {name: aws.accessKeyId, valueFrom: {secretKeyRef: {name: keys, key: id}}}
        - {name: aws.secretKey, valueFrom: {secretKeyRef: {name: keys, key: secret}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: books}
spec:
  replicas: 2
  properties: {alluxio.user.file.writetype.default: CACHE_THROUGH}
  tieredstore: {levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 1Gi}]}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers: [{name: app, image: nginx, volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: books}}]
";

const SCENARIO: &str = "
name: case
about: A pod works on its mount.
nodes: [a, b, c]
kubernetes: {}
under_stores: [{url: 's3://books/', endpoint: 'minio:9000', files: [{path: seeded, size: 3000}]}]
manifests: [manifests.yaml]
workload: {clients: 0, tail: 0s}
steps:
  - run: kubectl wait --for=condition=ready pod/app --timeout=120s
";

/// Runs the scenario with more steps. `edits` replace texts in it and in its manifests.
fn run(edits: &[(&str, &str)], steps: &[&str], flags: &[&str]) -> Outcome {
    let edited = |yaml: &str| edits.iter().fold(yaml.to_owned(), |yaml, (old, new)| yaml.replace(old, new));
    let steps = String::from_iter(steps.iter().map(|step| format!("  - {step}\n")));

    let folder = tempfile::tempdir().unwrap();
    let scenario = folder.path().join("case.yaml");
    fs::write(folder.path().join("manifests.yaml"), edited(MANIFESTS)).unwrap();
    fs::write(&scenario, edited(SCENARIO) + &steps).unwrap();

    let output = stormglass(&[&["run", scenario.to_str().unwrap(), "--format", "json", "--quiet"], flags].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)))
}

fn in_pod(script: &str) -> String {
    format!("run: kubectl exec app -- sh -c 'cd /data; {script}'")
}

/// Each leaves the file `f`.
const WRITES: [&str; 8] = [
    "echo one line of text > f",
    "echo one line of text >> f",
    "echo an older text > f; echo one line of text > f",
    "cp seeded f",
    "dd if=seeded of=f bs=700",
    "echo one line of text > /tmp/f; mv /tmp/f f",
    "echo one line of text > g; mv g f",
    "mkdir d; mv seeded d/g; mv d e; mv e/g f",
];

#[cfg(feature = "planted")]
#[cfg_attr(feature = "all-tests", test)]
fn damaged_bytes_are_found_however_a_pod_has_written_them() {
    for script in WRITES {
        // Nobody but the final scan reads the file after the damage.
        let write = in_pod(&format!("{script}; sleep 3; md5sum f"));
        let outcome = run(&[], &[&write, "wait: 5s", "bit_rot: workers", "wait: 5s"], &["--plant", "unverified-block"]);

        let found = Vec::from_iter(outcome.violations.iter().map(ToString::to_string));
        assert!(found.iter().any(|text| text.starts_with("WrongBytes") && text.contains("/f")), "{script}: {found:?}");
    }
}

#[test]
fn every_good_read_of_a_pod_is_compared_also_under_a_new_master() {
    let write = in_pod("echo one line of text > a; cp a b; cp seeded c; echo another text > seeded; cat a b seeded");
    let read = in_pod("md5sum a b c seeded");
    // The journal goes with the pod, so the next master finds the files in the bucket, under new inodes.
    let outcome = run(&[], &[&write, "delete_pod: masters", "wait: 150s", &read], &[]);

    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
    assert_eq!(outcome.counters.get("read.failed"), None);
    assert_eq!(outcome.coverage.skipped.get("S7"), None);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_cache_without_workers_is_unavailable_if_calls_fail_to_the_end() {
    let scale = |count: u32| format!("run: kubectl scale alluxioruntime books --replicas={count}");
    let write = in_pod("echo text > f") + " || true";
    let from_the_start = ("replicas: 2", "replicas: 0");

    for (edits, steps, verdict) in [
        (&[][..], &[&*scale(0), "wait: 40s", &write][..], Verdict::ExpectedUnavailability),
        (&[("clients: 0", "clients: 2")], &["wait: 5s", &scale(0), "wait: 200s"], Verdict::ExpectedUnavailability),
        (&[from_the_start], &[&write], Verdict::ExpectedUnavailability),
        (&[], &[&write, &scale(0), "wait: 40s"], Verdict::Pass),
        (&[from_the_start], &[&scale(2), "wait: 60s", &in_pod("echo text > f")], Verdict::Pass),
    ] {
        let outcome = run(edits, steps, &[]);

        assert_eq!(outcome.verdict, verdict, "{steps:?}: {:?}", outcome.violations);
        assert_eq!(outcome.notes.iter().any(|note| note.contains("no worker runs")), verdict != Verdict::Pass);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn durable_copies_keep_a_file_that_is_not_uploaded_yet() {
    let write = in_pod("for n in 1 2 3 4 5 6 7 8; do echo one line of text > f$n; done") + " || true";

    let no_uploads = "store_fails: {target: under_stores, answers: error}";

    for (copies, loses_files) in [(1, true), (2, false)] {
        let properties = format!("ASYNC_THROUGH, alluxio.user.file.replication.durable: '{copies}'");
        let edits = [("CACHE_THROUGH", &*properties), ("SSD, path: /mnt/ssd", "MEM, path: /dev/shm")];
        let outcomes = [0, 1].map(|worker| {
            let loses_memory = format!("power_loss: {{target: worker/{worker}, restart_after: 5s}}");
            run(&edits, &[&in_pod("ls"), no_uploads, &write, &loses_memory, "wait: 30s"], &[])
        });

        assert!(outcomes.iter().all(|outcome| outcome.violations.is_empty()), "{copies}");
        assert_eq!(outcomes.iter().any(|outcome| outcome.verdict == Verdict::DataLoss), loses_files, "{copies}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn more_durable_copies_than_workers_fail_the_write() {
    let edits = [("CACHE_THROUGH", "ASYNC_THROUGH, alluxio.user.file.replication.durable: '3'")];
    let outcome = run(&edits, &[&(in_pod("echo text > f") + " || true")], &[]);

    assert_eq!(outcome.verdict, Verdict::ExpectedUnavailability);
    assert!(outcome.notes[0].contains("`replication.durable`"), "{:?}", outcome.notes);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_names_the_keys_that_the_bucket_refuses() {
    let rotated = ("files:", "credentials: {keys: {id: second-id, secret: second-secret}}, files:");
    let outcome = run(&[rotated, ("clients: 0", "clients: 1")], &["wait: 5s"], &[]);

    let found = Vec::from_iter(outcome.violations.iter().map(ToString::to_string));
    assert!(found.iter().any(|text| text.contains("minio refuses the mount's access keys")), "{found:?}");
    assert!(outcome.notes[0].starts_with("minio refused the access keys"), "{:?}", outcome.notes);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_taint_takes_the_spelling_of_kubernetes() {
    let trace = |effect: &str| {
        run(&[], &[&format!("taint: {{target: worker/0, effect: {effect}, for: 20s}}"), "wait: 30s"], &[]).trace_hash
    };

    assert_eq!(trace("NoExecute"), trace("no_execute"));
    assert_eq!(trace("NoSchedule"), trace("no_schedule"));
}
