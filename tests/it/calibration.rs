//! The model with the profile `alluxio-2.9`, and recordings of simulated Alluxio, against those of live Alluxio.
//! `benches/alluxio.py` makes them.

use serde_json::Value;

use crate::cli::{stormglass, text};
use crate::wide::sample;

const FOLDER: &str = "tests/recordings/alluxio-2.9";
const RECORDINGS: &str = include_str!("../recordings/alluxio-2.9/recordings.tsv");

fn sorted(stalls: impl Iterator<Item = impl AsRef<str>>) -> Vec<f64> {
    let mut all: Vec<f64> = stalls.map(|stall| stall.as_ref().trim_end_matches(" s").parse().unwrap()).collect();
    all.sort_by(f64::total_cmp);
    all
}

/// The kinds of data that were lost, and the sorted stalls of reads and of writes.
fn recording(case: &str, place: &str) -> (&'static str, [Vec<f64>; 2]) {
    let line = RECORDINGS.lines().find(|line| line.starts_with(&format!("{case}\t{place}\t"))).unwrap();
    let [_, _, _, lost, reads, writes] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
    (lost, [reads, writes].map(|stalls| sorted(stalls.split(' '))))
}

fn items(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}

/// The model's outcome, and its row of stalls for each of the ten failures.
fn model(case: &str) -> (Value, Vec<Value>) {
    let output = stormglass(&["run", &format!("{FOLDER}/{case}.yaml"), "--format", "json", "--quiet"]);
    let model: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    assert_eq!(model["violations"][0], Value::Null);
    let table = items(&model["tables"]).into_iter().find(|table| table["title"] == "longest stalls").unwrap();
    // Of several faults that make one failure, the last has its stalls.
    let rows = items(&table["rows"]);
    let rows = Vec::from_iter(rows.chunks(rows.len() / 10).flat_map(<[Value]>::last).cloned());
    assert_eq!(rows.len(), 10);
    (model, rows)
}

/// The sorted stalls of reads, then of writes: the model's, the simulated and the live ones. All must lose the same kinds of data.
fn stalls(name: &str, model: &Value, rows: &[Value]) -> [[Vec<f64>; 3]; 2] {
    let [(simulated_lost, simulated), (lost, live)] = ["simulated", "live"].map(|place| recording(name, place));
    let losses = items(&model["coverage"]["losses"]);
    let mut kinds = Vec::from_iter(losses.iter().map(|loss| loss["kind"].as_str().unwrap()));
    kinds.dedup();
    assert_eq!((kinds.join(" "), simulated_lost), (lost.replace("none", ""), lost));
    let modelled = |access: usize| sorted(rows.iter().map(|row| row[2 + access].as_str().unwrap()));
    [0, 1].map(|access| [modelled(access), simulated[access].clone(), live[access].clone()])
}

fn median(sorted: &[f64]) -> f64 {
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

#[track_caller]
fn assert_near(figure: fn(&[f64]) -> f64, [model, simulated, live]: &[Vec<f64>; 3]) {
    let is_near = |own: &[f64]| (figure(own) - figure(live)).abs() <= f64::max(3.0, figure(live) / 4.0);
    assert!(is_near(model) && is_near(simulated), "{model:?} {simulated:?} {live:?}");
}

#[expect(clippy::disallowed_macros, reason = "the output of a failing test is shown")]
fn agrees(case: &str) {
    // The assertions do not name the case.
    println!("{case}");

    let (model, rows) = model(case);
    for stalls in stalls(case, &model, &rows) {
        assert_eq!(stalls.each_ref().map(Vec::len), [10; 3], "each case has ten faults");
        assert_near(median, &stalls);
    }
}

/// A client that asks the old leader before the new one may stall until the heal.
fn long_isolation_has_a_group_for_each_order_of_the_leaders() {
    let (model, rows) = model("long-isolation");
    let group = |first: &str, second: &str| {
        let name = |failover: &Value, which: &str| failover[format!("{which}_leader")].to_string();
        let all = items(&model["failovers"]).into_iter().zip(rows.clone());
        let own = all.filter(|(failover, _)| name(failover, first) < name(failover, second)).map(|(_, row)| row);
        stalls(&format!("long-isolation, {first} leader first"), &model, &Vec::from_iter(own))
    };
    let ([reads, writes], [short_reads, short_writes]) = (group("old", "new"), group("new", "old"));
    [&reads, &writes, &short_reads, &short_writes].into_iter().for_each(|stalls| assert_near(median, stalls));
    for (long, short) in [(&reads, &short_reads), (&writes, &short_writes)] {
        // A live master exited, and the last three faults of its run changed no leader.
        assert_eq!([0, 1, 2].map(|place| long[place].len() + short[place].len()), [10, 30, 27]);
        assert_near(|sorted| sorted[sorted.len() - 1], long);
    }
    assert_near(|sorted| sorted[0], &short_reads);
    // The simulated writes spread more than the live ones; `docs/results/recordings.md` says by how much.
    let [model, _, live] = short_writes;
    assert_near(|sorted| sorted[0], &[model.clone(), model, live]);
}

/// `docs/results/findings.md` has the exits and the unsynced journal among its findings.
#[test]
fn simulated_and_live_verdicts_differ_only_by_known_findings() {
    let verdicts = |place: &'static str| {
        let rows = RECORDINGS.lines().map(|line| Vec::from_iter(line.split('\t')));
        rows.filter(move |row| row[1] == place).map(|row| (row[0], row[2]))
    };
    let differing = verdicts("simulated").zip(verdicts("live")).filter(|(own, real)| own != real);
    assert_eq!(
        Vec::from_iter(differing.map(|((case, own), (_, real))| (case, own, real))),
        [
            ("long-isolation, new leader first", "pass", "pass crash"),
            ("long-isolation, old leader first", "pass", "pass crash"),
            ("one-restored", "safety", "data_loss"),
            ("short-polling", "pass", "crash"),
        ]
    );
}

/// The cases that take a few CPU seconds each.
const QUICK: [&str; 4] = ["one-kill", "one-freeze", "one-isolation", "fast-elections"];
/// The others. The gate's sample of them is `three-wiped` and `one-wiped`.
const SLOW: [&str; 17] = [
    "three-wiped",
    "three-kill",
    "three-sigterm",
    "three-freeze",
    "three-isolation",
    "three-worker-loss",
    "three-restored",
    "three-backup",
    "one-sigterm",
    "one-wiped",
    "one-worker-loss",
    "one-restored",
    "one-backup",
    "short-polling",
    "long-freeze",
    "slow-elections",
    "slow-retries",
];

#[test]
fn quick_cases_agree_with_their_recordings() {
    for case in sample(QUICK.into(), 4) {
        agrees(case);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn slow_cases_agree_with_their_recordings() {
    for case in sample(SLOW.into(), 9) {
        agrees(case);
    }
}

#[test]
fn every_recording_is_compared() {
    // `long-isolation` has two lines, and a check of its own.
    let recorded = RECORDINGS.lines().filter(|line| line.contains("\tlive\t")).count();
    assert_eq!(recorded, QUICK.len() + SLOW.len() + 2);
}

#[cfg_attr(feature = "all-tests", test)]
fn cases_with_checks_of_their_own_agree_with_their_recordings() {
    let checks: Vec<fn()> = vec![
        a_fuse_crash_loses_the_file_that_was_just_closed,
        some_failovers_stall_warm_reads_and_most_do_not,
        long_isolation_has_a_group_for_each_order_of_the_leaders,
    ];

    for check in sample(checks, 3) {
        check();
    }
}

/// Real Alluxio 2.9.0 passed both simulated runs of this scenario.
#[cfg_attr(feature = "all-tests", test)]
fn a_rolling_restart_of_the_masters_keeps_the_journal() {
    for seed in sample(vec!["9600", "9601", "9602", "9603"], 4) {
        let output = stormglass(&["run", "tests/it/rolling-restart.yaml", "--seed", seed, "--format", "json"]);

        let outcome: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(items(&outcome["coverage"]["losses"]), Vec::<Value>::new(), "seed {seed}");
        assert_eq!(items(&outcome["violations"]), Vec::<Value>::new(), "seed {seed}");
    }
}

/// A recording of `benches/alluxio_mount.py`, and the row of `assess` for the same manifests.
fn on_the_mount(recording: &str, flags: &str) -> [Value; 2] {
    let out = tempfile::tempdir().unwrap();
    let line = format!("assess {FOLDER}/mount/manifests.yaml --clients 1 --format json {flags} --out");
    let output = crate::cli::program().args(line.split(' ')).arg(out.path()).output().unwrap();
    let assessed: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));

    [serde_json::from_str(recording).unwrap(), assessed["configurations"][0]["failures"][0].clone()]
}

/// The sorted stalls in seconds, from a list with this many units in a second.
fn seconds(stalls: &Value, units: f64) -> Vec<f64> {
    let mut all = Vec::from_iter(items(stalls).iter().map(|stall| stall.as_f64().unwrap() / units));
    all.sort_by(f64::total_cmp);
    all
}

fn a_fuse_crash_loses_the_file_that_was_just_closed() {
    let recording = include_str!("../recordings/alluxio-2.9/mount/fuse-crash.json");
    let [real, model] = on_the_mount(recording, "--only fuse-crash --writes --fuse-recovery --seeds 0..3");

    assert_eq!(items(&real["violations"]), vec![serde_json::json!(["LostAckedWrite"]); 3]);
    assert_eq!(model["losses"][0]["kind"], "file", "{model}");
    assert_eq!(model["losses"][0]["runs"], 3, "{model}");

    let real = median(&seconds(&real["read_stalls"], 1.0));
    let model = median(&seconds(&model["read_stalls_ms"], 1000.0));
    // FuseRecovery looks every 5 s, and a crash may come anywhere in that period.
    assert!((model - real).abs() <= 5.0, "{model} {real}");
}

fn some_failovers_stall_warm_reads_and_most_do_not() {
    let recording = include_str!("../recordings/alluxio-2.9/mount/warm-reads.json");
    let [real, model] = on_the_mount(recording, "--only leader-killed --seeds 0..10");
    let longest_cold = seconds(&model["read_stalls_ms"], 1000.0)[9];

    for stalls in [seconds(&real["read_stalls"], 1.0), seconds(&model["warm_read_stalls_ms"], 1000.0)] {
        assert!(median(&stalls) < 1.0 && (5.0..longest_cold).contains(&stalls[9]), "{stalls:?}");
    }
}
