//! `assess` and `new --from` on a user's own workloads, annotations and runtimes.

use serde_json::{Value, json};

use super::{BUCKET, Folder, cache};
use crate::cli::text;
use crate::wide::sample;

const LABEL: &str = "fuse.serverful.fluid.io/inject";
const LINK: &str =
    r#"[{"labels": {"fluid.io/node-publish-method": "symlink"}, "selector": {"kind": "PersistentVolume"}}]"#;
const FUSE_CRASH: &str = "--only fuse-crash --fuse-recovery --max-outage 30s --for 40s";

/// A pod template with these labels, whose container mounts the dataset with these further fields.
fn template(labels: &Value, mut mount: Value) -> Value {
    mount["name"] = json!("data");
    mount["mountPath"] = json!("/input");

    json!({
        "metadata": {"labels": labels},
        "spec": {
            "containers": [{"name": "train", "image": "example.org/trainer:1", "volumeMounts": [mount]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "demo"}}],
        },
    })
}

fn cron_job(name: &str, template: &Value) -> String {
    let spec = json!({"schedule": "@daily", "jobTemplate": {"spec": {"template": template}}});
    json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}).to_string()
}

fn lone_master() -> String {
    cache("Alluxio", BUCKET, "")
}

fn with_annotation(name: &str, value: &str) -> String {
    let annotations = json!({name: value});
    lone_master().replace("Runtime, metadata: {", &format!("Runtime, metadata: {{annotations: {annotations}, "))
}

/// The exit code, and the configuration in the report, for one file with these documents.
fn assessed(documents: &[String], flags: &str) -> (Option<i32>, Value) {
    let folder = Folder::new(&[("a.yaml", &documents.join("\n---\n"))]);
    let output = folder.run(&format!("assess a.yaml {flags} --clients 1 --seeds 0..1 --format json"));

    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code(), report["configurations"][0].clone())
}

#[cfg_attr(feature = "all-tests", test)]
fn fuse_recovery_reaches_only_a_mount_with_propagation() {
    let plain = cron_job("plain", &template(&json!({}), json!({})));
    let labelled = cron_job("labelled", &template(&json!({LABEL: "true"}), json!({})));
    let propagated = cron_job("propagated", &template(&json!({}), json!({"mountPropagation": "HostToContainer"})));
    let opted_out = cron_job("opted-out", &template(&json!({LABEL: "true"}), json!({"mountPropagation": "None"})));
    let elsewhere = plain.replace(r#""name":"plain""#, r#""name":"plain","namespace":"other""#);

    let cases = vec![
        (vec![labelled.clone(), plain], Some("plain")),
        (vec![opted_out], Some("opted-out")),
        (vec![labelled, propagated, elsewhere], None),
    ];
    for (workloads, unreached) in sample(cases, 3) {
        let (code, report) = assessed(&[vec![lone_master()], workloads].concat(), FUSE_CRASH);

        let conclusion = report["conclusion"].to_string();
        if let Some(name) = unreached {
            assert_eq!((code, &report["failures"][0]["reads"]["unrecovered"]), (Some(11), &json!(1)), "{report}");
            assert!(conclusion.contains(&format!("not reach container train of CronJob {name} until")), "{conclusion}");
        } else {
            assert!(code == Some(0) && !conclusion.contains("FuseRecovery"), "{report}");
        }
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_volume_that_is_a_link_is_not_recovered() {
    let (code, report) = assessed(&[with_annotation("data.fluid.io/metadataList", LINK)], FUSE_CRASH);

    assert_eq!(code, Some(11), "{report}");
    assert!(report["conclusion"].to_string().contains("publishes it as a symlink"), "{report}");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_conclusion_names_each_known_loss_of_real_alluxio() {
    // These stop a call or a master, and lose nothing.
    let outages = [
        "ratis-leader-stops-resolving-a-replaced-follower",
        "alluxio-failed-rename-keeps-its-target-locked",
        "alluxio-new-leader-cannot-bind-its-web-port",
        "ratis-does-not-start-on-a-torn-log-entry",
    ];
    let only_of_a_lone_master = "alluxio-ufs-journal-is-not-synced";

    let (_, report) = assessed(&[cache("Alluxio", BUCKET, "master: {replicas: 3}")], "--only worker-loss --for 5s");

    let losses = report["known_losses"].to_string();
    let known = include_str!("../../../examples/alluxio/known.yaml").lines().filter_map(|line| line.strip_prefix("- "));
    for bug in known {
        assert_eq!(losses.contains(bug), !outages.contains(&bug) && bug != only_of_a_lone_master, "{bug}: {losses}");
    }

    let conclusion = report["conclusion"].to_string();

    // Whether this run loses a file in its failover is a matter of chance, and the wording follows that.
    let was_shown = conclusion.contains("has not yet registered with the new leader");
    let wanted = if was_shown { "can stay empty in more ways" } else { "can stay empty at any change of the leader" };
    assert!(conclusion.contains(wanted), "{conclusion}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failover_loses_closed_files_only_on_alluxio() {
    let causes = |kind: &str| {
        let folder = Folder::new(&[("a.yaml", &cache(kind, BUCKET, "master: {replicas: 3}"))]);
        let (_, rows) = folder.assess("a.yaml --only leader-killed --for 40s --clients 20");
        rows[0][0]["losses"].to_string()
    };

    // Each waiting writer loses its file with a chance of one in six.
    assert!(causes("Alluxio").contains("has not yet registered with the new leader"));
    assert_eq!(causes("GooseFS"), "[]");
}

#[test]
fn what_is_not_simulated_is_refused_by_name() {
    let sidecar = cron_job("serverless", &template(&json!({"serverless.fluid.io/inject": "true"}), json!({})));
    let juicefs_mount = "{name: demo, mountPoint: 'juicefs:///demo'}";

    for (manifests, said) in [
        (format!("{}---\n{sidecar}", lone_master()), "FUSE sidecar is not simulated"),
        (cache("JuiceFS", BUCKET, ""), "`JuiceFSRuntime` is not simulated"),
        (cache("JuiceFS", BUCKET, ""), "examples/juicefs"),
        (cache("JuiceFS", juicefs_mount, ""), "JuiceFS and HDFS are not"),
        (cache("JuiceFS", juicefs_mount, ""), "examples/juicefs"),
        (cache("Cache", BUCKET, ""), "`CacheRuntime` is not simulated"),
    ] {
        let folder = Folder::new(&[("a.yaml", &manifests)]);
        for command in ["assess a.yaml", "new --from a.yaml"] {
            let output = folder.run(command);
            assert!(output.status.code() == Some(2) && text(&output.stderr).contains(said), "{said}: {output:?}");
        }
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn new_writes_a_scenario_that_runs_for_fluids_manifests() {
    let folder = Folder::new(&[]);

    let written = folder.run("new mine --from cache.yaml");
    let ran = folder.run("run mine");

    assert!(written.status.success() && ran.status.success(), "{written:?} {ran:?}");
    assert!(folder.read("scenarios/mine.yaml").contains("../cache.yaml"));
}

/// A scenario on `a.yaml` with a pod whose liveness probe lists the mount.
fn scenario(steps: &str) -> String {
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: app}, spec: {\
        containers: [{name: app, image: nginx, volumeMounts: [{name: data, mountPath: /data}], \
        livenessProbe: {exec: {command: [ls, /data/demo]}, periodSeconds: 5}}], \
        volumes: [{name: data, persistentVolumeClaim: {claimName: demo}}]}}";

    format!(
        "name: drill\nabout: A drill.\nnodes: [n1]\nkubernetes: {{}}\nmanifests: [a.yaml, {{inline: {pod:?}}}]\n\
         under_stores: [{{url: 's3://demo/', endpoint: store.example.org, files: [{{path: a.bin, size: 1Ki}}]}}]\n\
         workload: {{clients: 0}}\nverdict: by_budget\nsteps: [{steps}]\n"
    )
}

fn with_keys(manifests: &str) -> String {
    manifests.replace("options: {", "options: {aws.accessKeyId: example-id, aws.secretKey: example-key, ")
}

#[test]
fn a_scenario_says_what_fluids_annotations_do() {
    let drill = scenario("wait: 1s").replace("kubernetes: {}", "kubernetes: {fuse_recovery: true}");

    for (name, value, said) in [
        ("data.fluid.io/metadataList", LINK, "`fuse_recovery` is off"),
        ("fluid.io/skip-check-mount-ready-target", "All", "[fluid.io/skip-check-mount-ready-target]"),
    ] {
        let manifests = with_keys(&with_annotation(name, value));

        let output = Folder::new(&[("a.yaml", &manifests), ("drill.yaml", &drill)]).run("run drill.yaml --seed 1");

        assert!(output.status.success() && text(&output.stdout).contains(said), "{output:?}");
    }
}

#[test]
fn a_stall_lasts_across_restarts_of_its_container() {
    let steps = "run: kubectl wait --for=condition=Ready pod/app --timeout=120s, kill: fuses, wait: 2m, \
                 run: kubectl delete pod app";
    let folder = Folder::new(&[("a.yaml", &with_keys(&lone_master())), ("drill.yaml", &scenario(steps))]);

    let output = folder.run("run drill.yaml --seed 1 --format json");

    let outcome: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let stall = outcome["counters"]["clients.read.longest_stall_ms"].as_u64().unwrap();
    assert!(stall > 60_000, "{stall} ms");
}

#[test]
fn a_master_that_is_elected_again_is_not_called_another_leader() {
    let steps = "kill: leader, expect: {leader: changed, within: 60s}";
    let folder = Folder::new(&[("a.yaml", &with_keys(&lone_master())), ("drill.yaml", &scenario(steps))]);

    let report = text(&folder.run("run drill.yaml --seed 1").stdout);

    assert!(report.contains("no other master took over; demo-master-0 was elected again"), "{report}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_known_loss_fails_on_request_unless_it_is_listed() {
    let known = include_str!("../../../examples/alluxio/known.yaml");
    let folder = Folder::new(&[("a.yaml", &lone_master()), ("known.txt", known)]);
    let command = "assess a.yaml --only under-store-outage --for 5s --seeds 0..1 --fail-on data-loss";

    let refused = folder.run(command);
    assert!(refused.status.code() == Some(20) && text(&refused.stdout).contains("list in --known"), "{refused:?}");
    assert_eq!(folder.run(&format!("{command} --known known.txt")).status.code(), Some(0));
}
