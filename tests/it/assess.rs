//! `stormglass assess`, the outages that it reports, and the Chaos Mesh experiments that it takes.
#![expect(clippy::disallowed_methods, reason = "a test writes manifests, and reads what the program wrote")]

use std::collections::BTreeMap;
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use crate::cli::{program, text};

/// Three masters, and workers that keep what is written in memory.
const CACHE: &str = include_str!("../../scenarios/manifests/regress/write-through-survives-a-power-loss.yaml");

const CHAOS: &str = "apiVersion: chaos-mesh.org/v1alpha1\nmetadata: {name: trial}\n";
const MASTERS: &str = "selector: {labelSelectors: {role: alluxio-master}}";

struct Folder(TempDir);

impl Folder {
    /// With `cache.yaml` and these files.
    fn new(files: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [("cache.yaml", CACHE)].iter().chain(files) {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        Self(folder)
    }

    fn run(&self, line: &str) -> Output {
        program().current_dir(&self.0).args(line.split(' ')).output().unwrap()
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    /// The exit code, and the rows of each configuration.
    fn assess(&self, arguments: &str) -> (Option<i32>, Vec<Value>) {
        let output = self.run(&format!("assess {arguments} --seeds 0..1 --format json"));
        let all: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
        (
            output.status.code(),
            all["configurations"].as_array().unwrap().iter().map(|own| own["failures"].clone()).collect(),
        )
    }
}

/// From a trace alone: the longest time, in milliseconds, from a client's call to the end of its first call that is served.
fn longest_stall(trace: &str, kind: &str) -> u64 {
    let (mut since, mut longest) = (BTreeMap::new(), 0);
    for line in trace.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [time, _, "call", client, ref rest @ ..] = words[..] else { continue };
        let nanos: u64 = time.replace('.', "").parse().unwrap();
        match *rest {
            ["exits"] => drop(since.remove(client)),
            [own, "begins"] if own == kind => drop(since.entry(client).or_insert(nanos)),
            [own, .., end] if own == kind => {
                longest = longest.max(nanos - since[client]);
                if end == "served" {
                    since.remove(client);
                }
            }
            _ => {}
        }
    }
    longest / 1_000_000
}

#[test]
fn the_reported_outage_is_the_longest_stall_in_the_trace() {
    let folder = Folder::new(&[]);
    let (code, rows) = folder.assess("cache.yaml --only leader-killed,under-store-outage --for 40s --max-outage 5s");
    assert_eq!(code, Some(11));
    for row in rows[0].as_array().unwrap() {
        let replay = row["replay"].as_str().unwrap().split_once(" run ").unwrap().1;
        folder.run(&format!("run {replay} --trace trace.txt"));
        for kind in ["read", "write"] {
            let stall = longest_stall(&folder.read("trace.txt"), kind);
            assert!(stall > 5_000, "{replay}: {stall}");
            assert_eq!(row[format!("{kind}s")]["max_ms"], stall, "{replay}, {kind}s");
        }
    }
}

#[test]
fn a_loss_names_its_setting_and_write_through_prevents_it() {
    let folder = Folder::new(&[("<b>.yaml", &CACHE.replace("CACHE_THROUGH", "MUST_CACHE"))]);
    let (code, rows) =
        folder.assess("<b>.yaml --against cache.yaml --only all-power-lost --for 5s --fail-on data-loss");
    assert_eq!(code, Some(20));
    let cause = rows[0][0]["losses"][0]["cause"].as_str().unwrap();
    assert!(cause.contains("alluxio.user.file.writetype.default") && cause.contains("/dev/shm"), "{cause}");
    assert_eq!((&rows[1][0]["runs"], &rows[1][0]["losses"]), (&1.into(), &Value::Array(Vec::new())));
    let page = folder.read("assessment/index.html");
    assert!(page.contains("&lt;b&gt;.yaml") && !page.contains("<b>.yaml") && !page.contains("example-key"));
}

#[test]
fn a_fuse_crash_ends_a_pods_reads_unless_fluid_recovers_the_mount() {
    for (flag, unrecovered) in [("", 1), (" --fuse-recovery", 0)] {
        let (_, rows) = Folder::new(&[]).assess(&format!("cache.yaml --only fuse-crash --clients 1{flag}"));
        assert_eq!(rows[0][0]["reads"]["unrecovered"], unrecovered, "{}", rows[0]);
    }
}

#[test]
fn a_budget_that_spares_no_master_holds_up_the_drain() {
    let budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: all}, \
                  spec: {minAvailable: 3, selector: {matchLabels: {role: alluxio-master}}}}";
    let folder = Folder::new(&[("budget.yaml", budget)]);
    let (code, rows) = folder.assess("cache.yaml budget.yaml --against cache.yaml --only drain --for 20s --clients 1");
    assert_eq!(code, Some(0));
    assert!(rows[0][0]["notes"][0].as_str().unwrap().contains("held up a drain") && rows[1][0]["notes"][0].is_null());
    let stall = |configuration: usize| rows[configuration][0]["reads"]["max_ms"].as_u64().unwrap();
    assert!(stall(0) < 1_000 && stall(1) > 5_000, "{rows:?}");
}

#[test]
fn experiments_stall_clients_for_as_long_as_they_last() {
    let kinds = [
        ("PodChaos", "action: pod-failure, mode: fixed, value: '2', duration: 35s", 34_000..70_000),
        ("NetworkChaos", "action: partition, mode: all, direction: both, duration: 25s", 24_000..70_000),
        ("NetworkChaos", "action: delay, mode: all, delay: {latency: 400ms}, duration: 10s", 800..15_000),
        ("PodChaos", "action: container-kill, mode: all, containerNames: [alluxio-master]", 5_000..50_000),
    ];
    for (kind, spec, expected) in kinds {
        let folder = Folder::new(&[("chaos.yaml", &format!("{CHAOS}kind: {kind}\nspec: {{{spec}, {MASTERS}}}"))]);
        let (code, rows) = folder.assess("cache.yaml chaos.yaml --only chaos --clients 1 --for 20s");
        assert_eq!(code, Some(0), "{spec}: {}", rows[0]);
        assert!(expected.contains(&rows[0][0]["reads"]["max_ms"].as_u64().unwrap()), "{spec}: {}", rows[0]);
    }
}

#[test]
fn an_experiment_that_selects_nothing_is_no_pass() {
    let chaos =
        format!("{CHAOS}kind: PodChaos\nspec: {{action: pod-kill, mode: one, selector: {{namespaces: [other]}}}}");
    let (code, rows) = Folder::new(&[("chaos.yaml", &chaos)]).assess("cache.yaml chaos.yaml --only chaos --for 1s");
    assert_eq!(code, Some(13));
    assert!(rows[0][0]["problems"][0]["what"].as_str().unwrap().contains("selects no pod"), "{}", rows[0]);
}

#[test]
fn bad_manifests_are_refused_with_their_line_before_anything_runs() {
    let pod =
        "apiVersion: v1\nkind: Pod\nmetadata: {name: app}\nspec:\n  containers:\n    - {name: App, image: nginx}\n";
    for (other, place, said) in [
        (format!("{CHAOS}kind: IOChaos\nspec: {{}}"), "other.yaml:3", "`IOChaos` is not simulated"),
        (
            format!("{CHAOS}kind: NetworkChaos\nspec: {{action: corrupt, mode: one, {MASTERS}}}"),
            "other.yaml:4",
            "write partition, delay or loss",
        ),
        (
            format!("{CHAOS}kind: PodChaos\nspec: {{action: pod-kill, mode: fixed, {MASTERS}}}"),
            "other.yaml:4",
            "needs a `value`",
        ),
        (pod.into(), "other.yaml:6", "RFC 1123 label"),
        ("apiVersion: v1\nkind: LimitRange\nmetadata: {name: a}".into(), "other.yaml:2", "leave it out"),
    ] {
        let folder = Folder::new(&[("other.yaml", &other)]);
        let output = folder.run("assess cache.yaml other.yaml");
        let error = text(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(place) && error.contains(said), "{error}");
        assert!(!folder.0.path().join("assessment").exists());
    }
}
