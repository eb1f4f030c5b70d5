//! The model with the profile `alluxio-2.9`, and recordings of simulated Alluxio, against those of live Alluxio.
//! `benches/alluxio.py` makes them.

use serde_json::Value;

use crate::cli::{stormglass, text};

const FOLDER: &str = "tests/recordings/alluxio-2.9";
const RECORDINGS: &str = include_str!("../recordings/alluxio-2.9/recordings.tsv");

fn sorted(stalls: impl Iterator<Item = impl AsRef<str>>) -> Vec<f64> {
    let mut all: Vec<f64> = stalls.map(|stall| stall.as_ref().trim_end_matches(" s").parse().unwrap()).collect();
    assert_eq!(all.len(), 10, "each case has ten faults");
    all.sort_by(f64::total_cmp);
    all
}

/// The kinds of data that were lost, and the sorted stalls of reads and of writes.
fn recording(case: &str, place: &str) -> (&'static str, [Vec<f64>; 2]) {
    let line = RECORDINGS.lines().find(|line| line.starts_with(&format!("{case}\t{place}\t"))).unwrap();
    let [_, _, _, lost, reads, writes] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
    (lost, [reads, writes].map(|stalls| sorted(stalls.split(' '))))
}

/// The sorted stalls of reads and of writes, in the model and really. Both must lose the same kinds of data.
fn stalls(case: &str) -> [(Vec<f64>, Vec<f64>); 2] {
    let (lost, [reads, writes]) = recording(case, "live");
    let output = stormglass(&["run", &format!("{FOLDER}/{case}.yaml"), "--format", "json", "--quiet"]);
    let model: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    assert_eq!(model["violations"][0], Value::Null);
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut kinds: Vec<String> =
        items(&model["coverage"]["losses"]).iter().map(|loss| loss["kind"].as_str().unwrap().into()).collect();
    kinds.dedup();
    assert_eq!(kinds.join(" "), lost.replace("none", ""));
    let table = items(&model["tables"]).into_iter().find(|table| table["title"] == "longest stalls").unwrap();
    // Of several faults that make one failure, the last has its stalls.
    let rows = items(&table["rows"]);
    let rows = Vec::from_iter(rows.chunks(rows.len() / 10).flat_map(<[Value]>::last));
    [(2, reads), (3, writes)]
        .map(|(column, recorded)| (sorted(rows.iter().map(|row| row[column].as_str().unwrap())), recorded))
}

fn is_near(own: f64, real: f64) -> bool {
    (own - real).abs() <= f64::max(3.0, real / 4.0)
}

fn median(sorted: &[f64]) -> f64 {
    f64::midpoint(sorted[4], sorted[5])
}

/// The sorted stalls of reads and of writes, simulated and live. Both must lose the same kinds of data.
fn recorded_stalls(case: &str) -> Vec<(Vec<f64>, Vec<f64>)> {
    let [(own_lost, own), (real_lost, real)] = ["simulated", "live"].map(|place| recording(case, place));
    assert_eq!(own_lost, real_lost, "{case}");
    own.into_iter().zip(real).collect()
}

fn agrees(case: &str) {
    for (own, real) in stalls(case).into_iter().chain(recorded_stalls(case)) {
        assert!(is_near(median(&own), median(&real)), "{own:?} {real:?}");
    }
}

/// Each stall is short or lasts until the heal, as the order of the masters has it, so the median of ten is that of whichever group is larger.
#[test]
fn long_isolation_has_both_groups() {
    for (own, real) in stalls("long-isolation").into_iter().chain(recorded_stalls("long-isolation")) {
        assert!([0, 9].into_iter().all(|rank| is_near(own[rank], real[rank])), "{own:?} {real:?}");
    }
}

/// `docs/alluxio.md` has both among its findings.
#[test]
fn simulated_and_live_verdicts_differ_only_by_two_findings() {
    let verdicts = |place: &'static str| {
        let rows = RECORDINGS.lines().map(|line| Vec::from_iter(line.split('\t')));
        rows.filter(move |row| row[1] == place).map(|row| (row[0], row[2]))
    };
    let differing = verdicts("simulated").zip(verdicts("live")).filter(|(own, real)| own != real);
    assert_eq!(
        Vec::from_iter(differing.map(|((case, own), (_, real))| (case, own, real))),
        [("one-restored", "safety", "data_loss"), ("short-polling", "pass", "crash")]
    );
}

macro_rules! cases {
    ($($case:ident)+) => {
        $(#[test]
        fn $case() {
            agrees(&stringify!($case).replace('_', "-"));
        })+

        #[test]
        fn every_recording_is_compared() {
            let recorded = RECORDINGS.lines().filter(|line| line.contains("\tlive\t")).count();
            assert_eq!(recorded, [$(stringify!($case)),+].len() + 1);
        }
    };
}

cases! {
    one_kill one_sigterm one_freeze one_isolation one_worker_loss one_wiped one_restored
    three_kill three_sigterm three_freeze three_isolation three_worker_loss three_wiped three_restored
    fast_elections short_polling long_freeze
    slow_elections slow_retries
}
