//! The model with the profile `alluxio-2.9`, against recordings of real Alluxio. `benches/alluxio.py` makes them.

use serde_json::Value;

use crate::cli::{stormglass, text};

const FOLDER: &str = "tests/recordings/alluxio-2.9";
const RECORDINGS: &str = include_str!("../recordings/alluxio-2.9/recordings.tsv");
/// The model misses these, as `docs/alluxio.md` says.
const MISSED: [&str; 3] = ["fast-elections", "one-isolation", "short-polling"];

fn median(stalls: impl Iterator<Item = impl AsRef<str>>) -> f64 {
    let mut all: Vec<f64> = stalls.map(|stall| stall.as_ref().trim_end_matches(" s").parse().unwrap()).collect();
    assert_eq!(all.len(), 10, "each case has ten faults");
    all.sort_by(f64::total_cmp);
    f64::midpoint(all[4], all[5])
}

/// The median stalls of reads and of writes, in the model and really. Both must lose the same kinds of data.
fn medians(case: &str) -> [(f64, f64); 2] {
    let line = RECORDINGS.lines().find(|line| line.starts_with(&format!("{case}\tlive\t"))).unwrap();
    let [_, _, _, lost, reads, writes] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
    let output = stormglass(&["run", &format!("{FOLDER}/{case}.yaml"), "--format", "json", "--quiet"]);
    let model: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    assert_eq!(model["violations"][0], Value::Null);
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut kinds: Vec<String> =
        items(&model["coverage"]["losses"]).iter().map(|loss| loss["kind"].as_str().unwrap().into()).collect();
    kinds.dedup();
    assert_eq!(kinds.join(" "), lost.replace("none", ""));
    let table = items(&model["tables"]).into_iter().find(|table| table["title"] == "longest stalls").unwrap();
    [(2, reads), (3, writes)].map(|(column, recorded)| {
        (median(items(&table["rows"]).iter().map(|row| row[column].as_str().unwrap())), median(recorded.split(' ')))
    })
}

fn agrees(case: &str) {
    let both = medians(case);
    assert!(both.iter().all(|(own, real)| (own - real).abs() <= f64::max(3.0, real / 4.0)), "{both:?}");
}

#[test]
fn the_model_errs_on_the_safe_side_for_an_isolated_lone_master() {
    let both = medians("one-isolation");
    assert!(both.iter().all(|(own, real)| own > real), "{both:?}");
}

macro_rules! cases {
    ($($case:ident)+) => {
        $(#[test]
        fn $case() {
            agrees(&stringify!($case).replace('_', "-"));
        })+

        #[test]
        fn every_recording_is_compared_or_known_to_be_missed() {
            let recorded = RECORDINGS.lines().filter(|line| line.contains("\tlive\t")).count();
            assert_eq!(recorded, [$(stringify!($case)),+].len() + MISSED.len());
        }
    };
}

cases! {
    one_kill one_sigterm one_freeze one_worker_loss one_wiped
    three_kill three_sigterm three_freeze three_isolation three_worker_loss three_wiped
}
