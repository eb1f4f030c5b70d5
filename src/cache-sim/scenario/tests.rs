//! Scenario files good and bad: what is accepted, and what exactly is said about what is not.

use std::fmt::Write;

use super::load::{LoadError, parse};
use super::yaml::MAX_BYTES;
use super::*;

const DATASET: &str = include_str!("../../../scenarios/manifests/goosefs/dataset.yaml");
const RUNTIME: &str = include_str!("../../../scenarios/manifests/goosefs/runtime.yaml");
const GOOD: &str = "\
name: story
about: Something happens.
nodes: [n1, n2, n3]
manifests:
  - dataset.yaml
  - runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1Mi}]
steps:
  - wait: 30s
  - kill: leader
  - expect: {leader: changed, within: 40s}
";

/// Loads with `dataset.yaml` and `runtime.yaml` beside the scenario.
fn try_load(bytes: Vec<u8>, runtime: &str) -> Result<Scenario, LoadError> {
    let read = |path: &str| match path {
        "dir/story.yaml" => Ok(bytes.clone()),
        "dir/dataset.yaml" => Ok(DATASET.into()),
        "dir/runtime.yaml" => Ok(runtime.into()),
        _ => Err("no such file".into()),
    };
    load("dir/story.yaml", &read)
}

fn good() -> Scenario {
    try_load(GOOD.into(), RUNTIME).expect("the good scenario")
}

/// The good scenario with one text replaced.
fn with(from: &str, to: &str) -> Vec<u8> {
    assert!(GOOD.contains(from), "{from}");
    GOOD.replacen(from, to, 1).into()
}

#[test]
fn the_document_s_manifests_form_its_cluster() {
    let scenario = good();
    let names: Vec<String> = scenario.hosts().into_iter().map(|host| host.name).collect();
    assert_eq!(names[..4], ["hbase-master-0", "hbase-master-1", "hbase-master-2", "hbase-worker-0"]);
    assert_eq!((names[8].as_str(), names[9].as_str()), ("hbase-fuse-2", "mirrors.tuna.tsinghua.edu.cn"));
    assert_eq!(scenario.runtime.tieredstore().levels[0].dirs(), [("/mnt/disk1".to_string(), 2_000_000_000)]);
    assert_eq!(scenario.runtime.tieredstore().levels[0].watermarks(), (800_000, 700_000));
    assert_eq!(scenario.dataset.spec.mounts[0].path(), "/hbase");
}

#[test]
fn a_bucket_has_a_host_and_its_key_is_shown_to_nobody() {
    let bucket = "under_stores:\n  - url: oss://data/d/\n    endpoint: oss.aliyuncs.com:8080\n    credentials: {keys: {id: i, \
                  secret: hunter2}}\n    files: []\n";
    let scenario = try_load(with("under_stores:\n", bucket), RUNTIME).expect("a good scenario");
    let hosts = scenario.hosts();
    assert_eq!(hosts[9].name, "oss.aliyuncs.com");
    assert!(!format!("{scenario:?}").contains("hunter2"));
    // What is written out can be read again.
    let written = serde_json::to_value(&scenario.spec.under_stores[0]).expect("plain data");
    let again: UnderStore = serde_json::from_value(written).expect("the same again");
    assert_eq!(again, scenario.spec.under_stores[0]);
}

/// (what is wrong, the scenario, the runtime)
fn bad() -> Vec<(&'static str, Vec<u8>, String)> {
    let runtime = |from: &str, to: &str| {
        assert!(RUNTIME.contains(from), "{from}");
        RUNTIME.replacen(from, to, 1)
    };
    let scenario = |what, from: &str, to: &str| (what, with(from, to), RUNTIME.to_string());
    vec![
        scenario("unknown field", "nodes:", "noodes:"),
        scenario("unknown field in a part", "steps:", "parameters:\n  raft:\n    electionTimeout: 10s\nsteps:"),
        scenario("missing field", "about: Something happens.\n", ""),
        scenario("wrong type", "nodes: [n1, n2, n3]", "nodes: 3"),
        scenario("wrong number", "steps:", "workload: {clients: many}\nsteps:"),
        scenario("negative number", "steps:", "workload: {clients: -1}\nsteps:"),
        scenario("bad quantity in the scenario", "size: 1Mi", "size: 1Zi"),
        scenario("duration without unit", "wait: 30s", "wait: 30"),
        scenario("no duration", "within: 40s", "within: soon"),
        scenario("unknown fault", "kill: leader", "powerLoss: leader"),
        scenario("two keys in a step", "  - kill: leader", "  - kill: leader\n    wait: 3s"),
        scenario("unknown host", "kill: leader", "kill: hbase-mastr-1"),
        scenario("unknown host in a long form", "kill: leader", "freeze: {target: [leader, worker/7], for: 25s}"),
        scenario("unknown field of a fault", "kill: leader", "freeze: {target: leader, during: 25s}"),
        scenario("unknown command", "wait: 30s", "run: goosefs fs masterinfo"),
        scenario("unknown planted bug", "steps:", "planted: leap-second\nsteps:"),
        scenario("planted and not declared", "steps:", "planted: standby-reads\nsteps:"),
        scenario("command of another program", "wait: 30s", "run: hdfs dfs -ls"),
        scenario("missing manifest", "runtime.yaml", "runtimes.yaml"),
        scenario("no such under-store", "hbase/stable/", "hbase/2.4/"),
        scenario(
            "buckets of nobody and nowhere",
            "under_stores:\n",
            "under_stores:\n  - url: oss://data/d\n    endpoint: \"a b\"\n    files: []\n  - url: oss://Data/\n    \
             credentials: {keys: {id: i, secret: s}}\n    files: []\n",
        ),
        scenario("a moment's fault upon nobody", "kill: leader", "moment: {says: sync, then: {kill: worker/9}}"),
        scenario("half a key", "    files:", "    credentials: {keys: {id: i}}\n    files:"),
        scenario("a key for a web location", "    files:", "    endpoint: mirror\n    files:"),
        scenario(
            "several mistakes of sense",
            "steps:",
            "verdict: {violation: [LostWrite]}\nlimits: {time: 10s}\nsteps:",
        ),
        ("even masters", GOOD.into(), runtime("master:\n    replicas: 3", "master:\n    replicas: 4")),
        ("no masters", GOOD.into(), runtime("master:\n    replicas: 3", "master:\n    replicas: 0")),
        ("bad quantity", GOOD.into(), runtime("2G", "2Gb")),
        ("bad fraction", GOOD.into(), runtime("\"0.8\"", "80%")),
        ("low above high", GOOD.into(), runtime("\"0.7\"", "\"0.9\"")),
        ("unknown field in a manifest", GOOD.into(), runtime("mediumtype", "mediumType")),
        ("unknown kind", GOOD.into(), runtime("GooseFSRuntime", "GoosefsRuntime")),
        ("unknown API", GOOD.into(), runtime("v1alpha1", "v1")),
        (
            "a field for Fluid's controllers",
            GOOD.into(),
            runtime("master:\n    replicas: 3", "master:\n    nodeSelector: {disk: ssd}"),
        ),
        ("another name", GOOD.into(), runtime("name: hbase", "name: spark")),
        ("too few nodes", with("[n1, n2, n3]", "[n1]"), RUNTIME.into()),
        (
            "mistake in an inline manifest",
            with(
                "  - runtime.yaml",
                &format!("  - inline: |\n      {}", RUNTIME.replace('\n', "\n      ").replace("2G", "2Q")),
            ),
            RUNTIME.into(),
        ),
        ("no indentation", with("    files:", "files:"), RUNTIME.into()),
        ("tabs", with("  - wait", "\t- wait"), RUNTIME.into()),
        ("cut off", GOOD.as_bytes()[..GOOD.len() - 10].into(), RUNTIME.into()),
        ("empty", b"\n\n".to_vec(), RUNTIME.into()),
        ("binary", [b"\x7fELF\x02\x01\x01\0".to_vec(), vec![0xff; 64]].concat(), RUNTIME.into()),
        ("huge", vec![b'#'; MAX_BYTES + 1], RUNTIME.into()),
        ("nested too deep", [b"name: ".to_vec(), vec![b'['; 5000]].concat(), RUNTIME.into()),
        ("alias bomb", bomb().into(), RUNTIME.into()),
        ("key given twice", with("nodes:", "name: again\nnodes:"), RUNTIME.into()),
        ("escape codes", with("kill: leader", "\"\\e[2J\": leader"), RUNTIME.into()),
    ]
}

/// Ten levels of ten aliases each.
fn bomb() -> String {
    let mut text = String::from("name: story\na0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for i in 1..10 {
        let before = format!("*a{}", i - 1);
        let _ = writeln!(text, "a{i}: &a{i} [{}]", [before.as_str(); 10].join(", "));
    }
    text + "nodes: *a9\n"
}

#[test]
fn every_mistake_is_told_with_its_place_and_what_to_write() {
    let mut all = String::new();
    for (what, bytes, runtime) in bad() {
        let error = try_load(bytes, &runtime).expect_err(what);
        let _ = write!(all, "## {what}\n{error}\n\n");
    }
    insta::with_settings!({ snapshot_path => "../../../snapshots/scenario", prepend_module_to_snapshot => false }, {
        insta::assert_snapshot!("diagnostics", all);
    });
}

#[test]
fn kubectl_needs_a_kubernetes_and_the_users_host() {
    let error = try_load(with("wait: 30s", "run: kubectl get pod"), RUNTIME).expect_err("no cluster").to_string();
    assert!(error.contains("kubectl without Kubernetes") && error.contains("story.yaml:11"), "{error}");
    let error = try_load(with("kill: leader", "delete_pod: leader"), RUNTIME).expect_err("no cluster").to_string();
    assert!(error.contains("`delete_pod` without Kubernetes"), "{error}");
    let text = GOOD.replacen("wait: 30s", "run: {command: kubectl get pod, on: leader}", 1);
    let text = text.replacen("steps:", "kubernetes: {}\nsteps:", 1);
    let error = try_load(text.into(), RUNTIME).expect_err("on a host").to_string();
    assert!(error.contains("kubectl always runs on the user's host"), "{error}");
}

#[test]
fn a_real_manifest_is_taken_and_what_has_no_effect_is_noted() {
    let runtime = RUNTIME.replacen("  name: hbase\n", "  name: hbase\n  labels: {team: storage}\n", 1)
        + "  fuse: {args: [fuse, --fuse-opts=kernel_cache]}\n  jvmOptions: [-Xmx4G]\n";
    let scenario = try_load(GOOD.into(), &runtime).expect("a real manifest");
    assert_eq!(scenario.runtime, good().runtime);
    assert_eq!(
        scenario.notes,
        ["without effect here: GooseFSRuntime metadata.labels, spec.fuse.args, spec.jvmOptions"]
    );
    assert_eq!(good().notes, Vec::<String>::new());
}

/// The good scenario, which has no Kubernetes, with these lines at its top and at the end of its runtime.
fn tuned(scenario: &str, runtime: &str) -> Result<Scenario, LoadError> {
    try_load(format!("{scenario}{GOOD}").into(), &format!("{RUNTIME}{runtime}"))
}

#[test]
fn properties_and_jvm_options_act_on_hosts_with_the_precedence_of_the_chart() {
    let property = |time: &str| format!("properties: {{goosefs.worker.block.heartbeat.interval: {time}}}");
    let option = |time: &str| format!("jvmOptions: [-Xmx1g, -Dgoosefs.worker.block.heartbeat.interval={time}]");

    for (runtime, want) in [
        (format!("  {}\n", property("2s")), 2),
        (format!("  {}\n  {}\n", option("3s"), property("2s")), 3),
        (format!("  {}\n  worker: {{{}}}\n", option("3s"), property("4s")), 4),
        (format!("  worker: {{{}, {}}}\n", option("5s"), property("4s")), 5),
    ] {
        let scenario = tuned("", &runtime).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(scenario.spec.parameters.worker.heartbeat, Span::secs(want), "{runtime}");
    }
}

#[test]
fn a_mistake_in_a_jvm_option_is_shown_at_that_option() {
    let error = tuned("", "  jvmOptions:\n    - -Xmx1g\n    - -Dgoosefs.master.worker.timeout=soon\n").unwrap_err();

    assert!(error.to_string().contains("write a time"), "{error}");
    assert!(error.0[0].place.as_ref().is_some_and(|place| place.text.ends_with("timeout=soon")), "{error}");
}

#[test]
fn a_property_that_hosts_cannot_follow_is_noted_or_refused() {
    let with = |property: &str| tuned("", &format!("  properties: {{goosefs.{property}}}\n"));

    for harmless in ["master.journal.folder: /journal", "master.journal.type: EMBEDDED", "master.rpc.port: '1'"] {
        let notes = with(harmless).unwrap().notes.join("\n");
        assert!(notes.starts_with("without effect unless the scenario has `kubernetes`"), "{harmless}: {notes}");
    }

    for decisive in [
        "master.journal.folder: /dev/shm/journal",
        "master.journal.type: UFS",
        "master.journal.init.from.backup: /backup.gz",
        "worker.tieredstore.level0.dirs.quota: 1GB",
    ] {
        let error = with(decisive).unwrap_err().to_string();
        assert!(error.contains("add `kubernetes: {}`"), "{decisive}: {error}");
    }
}

#[test]
fn goosefs_has_the_election_timeout_that_alluxio_has_removed() {
    let runtime = "  properties: {goosefs.master.embedded.journal.election.timeout: 60s}\n";

    let goosefs = tuned("profile: goosefs\n", runtime).unwrap();
    let timeout = &goosefs.spec.parameters.raft.election_timeout;
    assert_eq!([timeout.min, timeout.max], [60, 120].map(Span::secs));
    assert_eq!(goosefs.notes, Vec::<String>::new());

    let alluxio = tuned("profile: alluxio-2.9\n", runtime).unwrap();
    assert_eq!(alluxio.spec.parameters, Parameters::default());
    assert!(alluxio.notes.iter().any(|note| note.starts_with("removed before Alluxio 2.7")), "{:?}", alluxio.notes);
}

#[test]
fn a_dataset_has_labels_and_annotations_as_any_object() {
    let marked = DATASET.replacen("  name: hbase\n", "  name: hbase\n  labels: {a: b}\n  annotations: {c: d}\n", 1);
    let read = |path: &str| match path {
        "dataset.yaml" => Ok(marked.clone().into_bytes()),
        _ => Ok(RUNTIME.into()),
    };
    let alone = "without effect here: Dataset metadata.annotations, metadata.labels";
    for (kubernetes, notes) in [("", alone), ("kubernetes: {by_hand: true}\n", "")] {
        let text = GOOD.replacen("steps:", &format!("{kubernetes}steps:"), 1);
        let scenario = parse("story.yaml", text, &read).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!((scenario.dataset, scenario.notes.join("").as_str()), (good().dataset, notes));
    }
}

#[test]
fn what_a_step_may_create_is_looked_at_before_the_run() {
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: shards}\nspec:\n  completionMode: Indexed\n";
    let text = GOOD.replacen("steps:", "kubernetes: {fluid: goosefs, files: [job.yaml]}\nsteps:", 1);
    let read = |path: &str| match path {
        "dataset.yaml" => Ok(DATASET.into()),
        "runtime.yaml" => Ok(RUNTIME.into()),
        _ => Ok(format!("# shards\n---\n{job}").into_bytes()),
    };
    let error = parse("story.yaml", text, &read).expect_err("an indexed Job").to_string();
    assert!(error.contains("`spec.completionMode` is refused") && error.contains("job.yaml:7:3"), "{error}");
}

#[test]
fn clients_are_accepted_on_every_version_of_fluid() {
    let text = |kubernetes: &str| GOOD.replacen("steps:", &format!("kubernetes: {kubernetes}\nsteps:"), 1);
    for fine in ["{}", "{fluid: goosefs}", "{by_hand: true}", "{}\nworkload: {clients: 0}"] {
        assert!(try_load(text(fine).into(), RUNTIME).is_ok(), "{fine}");
    }
}

#[test]
fn a_scenario_has_bounds() {
    let workload = |load: &str| with("steps:", &format!("workload: {{{load}}}\nsteps:"));
    let many = |item: &str, times: usize| vec![item; times].join(", ");
    let rows = [
        (workload("clients: 300000"), "300000 clients"),
        (workload("paths: 4000000000"), "4000000000 paths"),
        (workload("file_size: {min: 1, max: 1Ti}"), "1099511627776 bytes"),
        (with("[n1, n2, n3]", &format!("[{}]", many("n", 1001))), "1001 nodes"),
        (with("{path: CHANGES.md, size: 1Mi}", &many("{path: a, size: 1}", 10_001)), "10001 files"),
        (with("  - wait: 30s\n", &"  - wait: 1s\n".repeat(10_001)), "10003 steps"),
    ];
    for (bytes, what) in rows {
        let error = try_load(bytes, RUNTIME).expect_err(what).to_string();
        assert!(error.contains(what) && error.contains("write at most "), "{error}");
    }
    let runtime = RUNTIME.replacen("replicas: 3", "replicas: 4000000000", 1);
    let error = try_load(GOOD.into(), &runtime).expect_err("workers").to_string();
    assert!(error.contains("4000000000 workers") && error.contains("write at most 1000"), "{error}");
}

#[test]
fn a_list_in_place_of_an_object_of_a_runtime_is_refused() {
    let runtime = RUNTIME.replace("  master:\n    replicas: 3", "  master: []");
    let refusal = try_load(GOOD.into(), &runtime).expect_err("a list").to_string();
    assert!(refusal.contains("found a list"), "{refusal}");
}

#[test]
fn only_a_large_written_scenario_takes_fewer_snapshots() {
    let interval = |more: &str| {
        let head = GOOD.split("steps:").next().expect("a head");
        try_load(format!("{head}{more}").into(), RUNTIME).expect(more).spec.parameters.raft.snapshot_every
    };
    let large = "workload: {paths: 100000}\n";
    let steps = "steps: [wait: 1s]\n";

    assert_eq!(interval(&format!("workload: {{paths: 10000}}\n{steps}")), 200);
    assert_eq!(interval(&format!("{large}{steps}")), 2000);
    assert_eq!(interval(&format!("{large}{steps}parameters: {{raft: {{snapshot_every: 200}}}}")), 200);
    assert_eq!(interval(&format!("{large}verdict: by_budget\nstorm: {{}}")), 200);
}

#[test]
fn a_manifest_written_inline_is_the_same_as_one_in_a_file() {
    let indented = format!("{DATASET}---\n{RUNTIME}").replace('\n', "\n      ");
    let text = GOOD.replace("  - dataset.yaml\n  - runtime.yaml", &format!("  - inline: |\n      {indented}"));
    let inline = try_load(text.into(), "").expect("inline");
    assert_eq!((inline.dataset, inline.runtime), (good().dataset, good().runtime));
}

#[test]
fn what_is_written_out_reads_back_as_it_was() {
    let mut spec = good().spec;
    spec.steps = [
        "wait: 1m30s",
        "run: goosefs fsadmin report",
        "run: {command: goosefs fs masterInfo, on: master/1, name: x}",
        r#"run: "x=$(kubectl get pod -o wide | awk '/a  b/ {print $7}') && kubectl taint node $x a=b:NoSchedule""#,
        "expect: {leader: present, service: available, live_workers: 2, output: {contains: [a], lacks: [b]}, within: 1s}",
        "expect: {snapshots_installed: 1}",
        "kill: leader",
        "kill: {target: [leader, worker/0], restart_after: 3s}",
        "power_loss: all",
        "terminate: {target: worker, grace: 1s}",
        "freeze: {target: leader, for: 25s}",
        "thaw: victim",
        "restart: [victim]",
        "partition: {from: leader, to: masters, direction: in, for: 5s}",
        "degrade: {from: leader, latency: {exponential: {min: 1ms, mean: 2ms, max: 1s}}, loss: 1/100}",
        "degrade: {from: leader, latency: {lognormal: {median: 1ms, sigma_milli: 900, max: 1s}}}",
        "degrade: {from: all, latency: {pareto: {min: 1ms, shape_milli: 1500, max: 1s}}, burst: {enter: 1/500, exit: 1/4}}",
        "reset_connections: {from: fuses, to: leader}",
        "connect_fails: {from: workers, to: leader, direction: out, how: refused, for: 8s}",
        "dns: {target: fuses, answers: stale, latency: {const: 1s}, for: 5s}",
        "disk_full: follower",
        "disk_error: {target: follower, on: sync, odds: 1/2}",
        "disk_stall: {target: worker, for: 3s}",
        "bit_rot: {target: workers, blocks: 3}",
        "clock_jump: {target: leader, by: 1h, back: true}",
        "heal: all",
        "delete_pod: leader",
        "out_of_memory: worker",
        "snapshot_volumes: {target: masters, name: hourly}",
        "restore_volumes: {target: masters, name: hourly}",
    ]
    .iter()
    .map(|text| serde_saphyr::from_str(text).expect(text))
    .collect();
    spec.manifests.push(ManifestSource::Inline("a: b\nc: d\n".into()));
    spec.planted = Some(PlantedBugs(stormglass_planted::Bug::StandbyReads.into()));
    spec.verdict = ExpectedVerdict::Violation(vec!["StaleRead".into()]);
    let text = serde_saphyr::to_string(&spec).expect("YAML");
    let again: Spec = serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    assert_eq!(again, spec, "{text}");
    let json = serde_json::to_string(&spec).expect("JSON");
    assert_eq!(serde_json::from_str::<Spec>(&json).expect("JSON"), spec);
}

#[test]
fn every_fault_and_action_is_in_the_list_of_step_names() {
    for name in Step::NAMES {
        let error = serde_saphyr::from_str::<Step>(&format!("{name}: {{nonsense: 1}}")).expect_err(name).to_string();
        assert!(!error.contains("variant"), "{name}: {error}");
    }
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]
    /// Whatever the bytes, there is an answer and no panic.
    #[test]
    fn damaged_files_are_refused_or_read(at in 0..GOOD.len(), junk in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..8)) {
        let mut bytes = GOOD.as_bytes().to_vec();
        let end = (at + junk.len()).min(bytes.len());
        bytes.splice(at..end, junk);
        if let Err(error) = try_load(bytes, RUNTIME) {
            proptest::prop_assert!(!error.0.is_empty());
            proptest::prop_assert!(error.to_string().len() < 20_000);
        }
    }
}

#[test]
fn a_scenario_can_be_made_without_files() {
    let read = |path: &str| Err(format!("no {path}"));
    let text = GOOD.replace(
        "  - dataset.yaml\n  - runtime.yaml",
        &format!("  - inline: |\n      {}", format!("{DATASET}---\n{RUNTIME}").replace('\n', "\n      ")),
    );
    assert!(parse("story.yaml", text, &read).is_ok());
}
