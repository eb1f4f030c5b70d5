//! A restore of the masters' volume under running workers, on each runtime: what the report says, and that its commands work.
//! Also what else a profile must not promise.
#![expect(clippy::disallowed_methods, reason = "these tests write scenarios")]

use serde_json::Value;
use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::oracle::coverage::RestoredFiles;
use stormglass_cache_sim::outcome::Outcome;

use crate::cli::{program, text};

const CLAIM: &str = "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: meta}
spec: {accessModes: [ReadWriteOnce], storageClassName: disk, resources: {requests: {storage: 30Gi}}}";
const POD: &str = "apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers: [{name: app, image: nginx, volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: set}}]";
const ON_THE_CLAIM: &str = "
  volumes: [{name: meta, persistentVolumeClaim: {claimName: meta}}]
  master:
    volumeMounts: [{name: meta, mountPath: /meta}]";
const KUBERNETES: &str = "kubernetes: {storage_classes: [disk], nodes: {a: {zone: z}, b: {zone: z}, c: {zone: z}}}";
const NO_CLIENTS: &str = "{clients: 0, tail: 0s}";

/// After its snapshot, a pod adds a file, replaces one, and renames one.
const POD_AND_RESTORE: &str = "
  - run: kubectl wait --for=condition=ready pod/app --timeout=120s
  - run: kubectl exec app -- sh -c 'for name in kept replaced old-name; do echo old > /data/$name; done'
  - run: kubectl exec app -- ls /data
  - wait: 10s
  - snapshot_volumes: {target: masters, name: nightly}
  - run: kubectl exec app -- sh -c 'mkdir /data/new; echo newer > /data/new/added; echo newer > /data/replaced'
  - run: kubectl exec app -- mv /data/old-name /data/new-name
  - wait: 5s
  - restore_volumes: {target: masters, name: nightly}
  - wait: 60s";
const POD_SEES_EVERYTHING: &str = "
  - run: kubectl exec app -- ls -l /data/replaced
  - expect: {output: {contains: [' 6 ']}}
  - run: kubectl exec app -- ls /data
  - expect: {output: {contains: [kept, new-name], lacks: [old-name]}}
  - run: kubectl exec app -- cat /data/new/added /data/replaced
  - expect: {output: {contains: [newer], lacks: [old]}}";

/// A cache over one bucket.
struct Cache {
    manifests: String,
    /// The keys of a scenario that say where and how it runs.
    keys: String,
}

impl Cache {
    fn new(kind: &str, (url, options): (&str, &str), runtime: &str, keys: &str) -> Self {
        let manifests = format!(
            "apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {{name: set}}
spec:
  accessModes: [ReadWriteMany]
  mounts: [{{mountPoint: '{url}', name: set, path: /, options: {{{options}}}}}]
---
apiVersion: data.fluid.io/v1alpha1
kind: {kind}Runtime
metadata: {{name: set}}
spec:
  replicas: 2
  tieredstore: {{levels: [{{mediumtype: MEM, path: /dev/shm, quota: 1Gi, high: '0.9', low: '0.8'}}]}}{runtime}
"
        );
        let store = format!("{{url: '{url}', endpoint: store.example.org, files: [{{path: seed, size: 1Ki}}]}}");
        Self { manifests, keys: format!("{keys}\nunder_stores: [{store}]") }
    }

    fn alluxio(write_type: &str, profile: &str) -> Self {
        let options = "alluxio.underfs.s3.endpoint: 'http://store.example.org', aws.accessKeyId: example-id, aws.secretKey: example-key";
        let runtime = format!(
            "{ON_THE_CLAIM}
  properties: {{alluxio.master.journal.folder: /meta, alluxio.user.file.writetype.default: {write_type}}}
---\n{CLAIM}"
        );
        Self::new("Alluxio", ("s3://set/all/", options), &runtime, &format!("{KUBERNETES}\n{profile}"))
    }

    fn jindofs(more_options: &str) -> Self {
        let options = format!(
            "fs.oss.endpoint: store.example.org, fs.oss.accessKeyId: example-id, fs.oss.accessKeySecret: example-key, {more_options}"
        );
        let runtime = format!("{ON_THE_CLAIM}\n    properties: {{namespace.meta-dir: /meta}}\n---\n{CLAIM}");
        Self::new("Jindo", ("oss://set/all/", &options), &runtime, KUBERNETES)
    }

    /// Fluid gives its master no claim, so it runs on hosts.
    fn goosefs() -> Self {
        let options = "fs.cosn.bucket.endpoint_suffix: store.example.org, fs.cosn.userinfo.secretId: example-id, \
            fs.cosn.userinfo.secretKey: example-key";
        let runtime = "\n  properties: {goosefs.user.file.writetype.default: CACHE_THROUGH}";
        let cache = Self::new("GooseFS", ("cosn://set-1250000000/all/", options), runtime, "profile: goosefs");

        // Both keys need Fluid's controllers.
        let manifests = cache.manifests.replace("  accessModes: [ReadWriteMany]\n", "").replace(" path: /,", "");
        Self { manifests, ..cache }
    }

    fn with_a_pod(self) -> Self {
        Self { manifests: format!("{}---\n{POD}", self.manifests), ..self }
    }

    /// What the program prints. Its folder has `cache.yaml` and `scenario.yaml`.
    fn print(&self, workload: &str, steps: &str, arguments: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let scenario = format!(
            "name: scenario\nabout: A test.\nnodes: [a, b, c]\nmanifests: [cache.yaml]\n{}\nworkload: {workload}\nverdict: by_budget\nsteps:{steps}",
            self.keys
        );
        std::fs::write(folder.path().join("cache.yaml"), &self.manifests).unwrap();
        std::fs::write(folder.path().join("scenario.yaml"), scenario).unwrap();

        let output = program().current_dir(&folder).args(arguments.split(' ')).output().unwrap();
        assert!(!output.stdout.is_empty(), "{}", text(&output.stderr));
        text(&output.stdout)
    }

    fn run(&self, workload: &str, steps: &str) -> Outcome {
        serde_json::from_str(&self.print(workload, steps, "run scenario.yaml --quiet --format json")).unwrap()
    }
}

#[track_caller]
fn restored(outcome: &Outcome, verdict: Verdict) -> &RestoredFiles {
    assert_eq!(outcome.verdict, verdict, "{:?}", outcome.violations);
    outcome.coverage.restore.as_ref().unwrap()
}

fn as_steps(commands: &[String]) -> String {
    commands.iter().map(|command| format!("\n  - run: {command}")).collect()
}

fn has_note(outcome: &Outcome, words: &str) -> bool {
    outcome.notes.iter().any(|note| note.contains(words))
}

#[cfg_attr(feature = "all-tests", test)]
fn the_named_command_brings_the_forgotten_files_of_a_pod_back() {
    for cache in [Cache::alluxio("CACHE_THROUGH", "profile: alluxio-2.9"), Cache::jindofs("metaPolicy: ONCE")] {
        let cache = cache.with_a_pod();
        let outcome = cache.run(NO_CLIENTS, POD_AND_RESTORE);
        let files = restored(&outcome, Verdict::DataLoss);

        assert_eq!(files.forgotten, ["/new-name", "/new/added", "/replaced"]);
        assert_eq!(files.revived, ["/old-name"]);
        assert_eq!(files.gone, [""; 0]);
        assert!(has_note(&outcome, "our model"), "{:?}", outcome.notes);

        let steps = format!("{POD_AND_RESTORE}{}{POD_SEES_EVERYTHING}", as_steps(&files.recover_with));
        let outcome = cache.run(NO_CLIENTS, &steps);
        let files = restored(&outcome, Verdict::DataLoss);
        assert_eq!((files.recovered, files.forgotten.len(), files.revived.len()), (3, 0, 0));
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_named_commands_recover_the_files_of_busy_writers() {
    let restore = "
  - snapshot_volumes: {target: masters, name: nightly}
  - wait: 1s
  - kill: {target: masters, restart_after: 1s}
  - restore_volumes: {target: masters, name: nightly}
  - expect: {service: available, within: 30s}";

    for (cache, root, list) in [
        (Cache::goosefs(), "/set/work", "goosefs fs ls"),
        (Cache::jindofs("metaPolicy: ONCE"), "/work", "jindo fs -ls"),
    ] {
        // These writers have a file open for much of the time.
        let workload = &format!(
            "{{clients: 0, programs: [writes, writes], root: {root}, tail: 0s, think_time: {{min: 10ms, max: 20ms}}}}"
        );
        // GooseFS would find the files by itself at the first listing of their directory.
        let restore = format!("\n  - wait: 1s\n  - run: {list} -R /{restore}");
        let outcome = cache.run(workload, &restore);
        let files = restored(&outcome, Verdict::DataLoss);
        assert!(!files.forgotten.is_empty());

        let outcome = cache.run(workload, &format!("{restore}{}", as_steps(&files.recover_with)));
        assert_eq!(restored(&outcome, Verdict::DataLoss).forgotten, [""; 0]);
    }
}

#[test]
fn a_file_that_no_store_has_is_gone() {
    let cache = Cache::alluxio("MUST_CACHE", "profile: alluxio-2.9").with_a_pod();
    let report = cache.print(NO_CLIENTS, POD_AND_RESTORE, "run scenario.yaml --quiet");

    assert!(report.contains("2 files are gone, and in no under-store: /new/added, /replaced"), "{report}");
    assert!(!report.contains("forgotten") && !report.contains("loadMetadata"), "{report}");
}

#[test]
fn without_a_cache_of_metadata_jindofs_shows_its_bucket_and_loses_nothing() {
    let outcome = Cache::jindofs("").with_a_pod().run(NO_CLIENTS, &format!("{POD_AND_RESTORE}{POD_SEES_EVERYTHING}"));

    assert!(outcome.violations.is_empty() && outcome.coverage.losses.is_empty(), "{outcome:?}");
    assert!(has_note(&outcome, "metaPolicy: ALWAYS"), "{:?}", outcome.notes);
}

#[cfg_attr(feature = "all-tests", test)]
fn without_a_cache_of_metadata_jindofs_needs_its_bucket_for_a_lookup() {
    let steps = "
  - run: jindo fs -ls /
  - store_fails: {target: under_stores, answers: error, for: 30s}
  - run: jindo fs -stat /seed
  - run: echo done";

    for (options, waits) in [("", true), ("metaPolicy: ONCE", false)] {
        let screens = Cache::jindofs(options).run(NO_CLIENTS, steps).screens;
        assert_eq!((screens[2].at - screens[1].at).as_secs() >= 29, waits, "{options}: {screens:?}");
    }
}

#[test]
fn only_our_own_cache_refuses_an_old_journal_and_the_report_says_so() {
    let outcome = Cache::alluxio("CACHE_THROUGH", "").with_a_pod().run(NO_CLIENTS, POD_AND_RESTORE);

    assert!(has_note(&outcome, "only our own cache refuses"), "{:?}", outcome.notes);
    // No command works while the master refuses.
    assert_eq!(restored(&outcome, Verdict::DataLoss).recover_with, [""; 0]);
}

#[cfg_attr(feature = "all-tests", test)]
fn an_assessment_names_the_forgotten_files_and_their_command() {
    let cache = Cache::jindofs("metaPolicy: ONCE");
    let printed = cache.print(NO_CLIENTS, " []", "assess cache.yaml --only volume-restored --seeds 0..1 --format json");
    let all: Value = serde_json::from_str(&printed).unwrap();
    let lost = &all["configurations"][0]["failures"][0]["losses"][0];

    let first = lost["restore"]["forgotten"][0].as_str().unwrap_or_else(|| panic!("{printed}"));
    let worst = lost["worst"].as_str().unwrap();
    assert!(worst.contains(first) && worst.contains("jindo fs -load -meta"), "{worst}");
}

#[cfg_attr(feature = "all-tests", test)]
fn alluxio_reads_its_store_only_through_a_worker() {
    let steps = "
  - run: kubectl wait --for=condition=ready pod/app --timeout=120s
  - run: kubectl scale alluxioruntime set --replicas=0
  - wait: 400s
  - run: kubectl exec app -- cp /data/seed /tmp/copy || echo no read
  - run: kubectl scale alluxioruntime set --replicas=2
  - wait: 60s";

    for (profile, fails) in [("profile: alluxio-2.9", true), ("", false)] {
        let screens = Cache::alluxio("CACHE_THROUGH", profile).with_a_pod().run(NO_CLIENTS, steps).screens;
        assert_eq!(screens[2].text.contains("no read"), fails, "{profile}: {screens:?}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn alluxio_has_not_uploaded_a_file_just_after_its_close() {
    let steps = "
  - run: kubectl wait --for=condition=ready pod/app --timeout=120s
  - run: kubectl exec app -- sh -c 'echo one > /data/fresh'
  - wait: 400ms
  - power_loss: {target: nodes, restart_after: 5s}
  - wait: 120s";

    for (profile, lost) in [("profile: alluxio-2.9", &["/fresh"][..]), ("", &[])] {
        let outcome = Cache::alluxio("ASYNC_THROUGH", profile).with_a_pod().run(NO_CLIENTS, steps);
        assert_eq!(Vec::from_iter(outcome.coverage.losses.iter().map(|loss| &*loss.what)), lost, "{profile}");
    }
}
