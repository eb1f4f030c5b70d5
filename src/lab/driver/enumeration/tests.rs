//! The enumeration on a system whose sites are a list.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::{Seed, lock};
use crate::driver::*;
use crate::harness::search::hunt::Limits;
use crate::harness::search::shard::Shard;
use crate::harness::sites::Site;

/// The calm run has ten sites. Each gets a kill and a power loss, which has three states.
const SITES: u64 = 10;
/// The recovery from every fault has the same two sites.
const RECOVERY: [u64; 2] = [100, 101];
const TRIES: usize = SITES as usize * 4 + RECOVERY.len();

#[derive(Default)]
struct Listed {
    runs: Mutex<Vec<String>>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    run: String,
}

impl Record for Line {
    type Key = String;

    fn key(&self, _: Seed) -> String {
        self.run.clone()
    }

    fn has_failed(&self) -> bool {
        false
    }
}

fn site(id: u64) -> Site {
    let anchor = json!({"delay": format!("{id}s"), "says": "disk write", "nth": 1});
    let party = json!({"name": "db", "part": "server"});
    let site = json!({"id": id, "call_id": id + 1_000, "text": format!("site {id}"), "call": "write", "party": party, "at": format!("{id}s"), "after": anchor});
    Site::deserialize(site).unwrap()
}

fn name_of(input: &Input) -> String {
    format!("{} {}", input.seed, input.variation_text().unwrap_or_default())
}

impl SystemUnderTest for Listed {
    type Outcome = ();
    type Record = Line;

    fn run(&self, input: &Input, _: &Start) -> Run<()> {
        lock(&self.runs).push(name_of(input));

        let sites = match &input.small {
            Some(Small::Calm {}) => (0..SITES).map(site).collect(),
            Some(small) if small.surveys() => [0].into_iter().chain(RECOVERY).map(site).collect(),
            _ => Vec::new(),
        };
        let terms = Terms::of_load(["kill", "power_loss"].map(String::from).into(), Duration::from_secs(20));
        let survey = Some(Survey { sites, terms, has_struck: true, crash_states: 3 });
        Run { ending: Ending::Passed, fingerprint: None, feedback: None, survey, outcome: () }
    }

    fn record(&self, finished: &Finished<()>) -> Line {
        Line { run: name_of(&finished.input) }
    }

    fn nondeterministic(&self, (): (), _: Difference) -> Run<()> {
        unreachable!("no run is repeated")
    }

    fn failure_files(&self, _: &Input, (): &(), _: &str) -> io::Result<Option<FailureFiles>> {
        unreachable!("no run fails")
    }

    fn replay(&self, _: &Path, _: &Path) -> Option<Run<()>> {
        unreachable!("no run fails")
    }

    fn describe(&self, (): &(), _: &str) -> Vec<File> {
        unreachable!("no run fails")
    }

    fn run_plan(&self, _: &Value) -> Option<Run<()>> {
        unreachable!("no run fails")
    }

    fn save_plan(&self, _: &Value, _: Option<&()>, _: &Path) -> io::Result<()> {
        unreachable!("no run fails")
    }

    fn step(&self, _: &Value, _: usize, (): &()) -> (String, Duration) {
        unreachable!("no run fails")
    }
}

struct Setting {
    enumeration: Enumeration,
    shard: Option<Shard>,
    jobs: usize,
    /// The hunt is interrupted after so many runs.
    most_runs: usize,
}

const WHOLE: Setting = Setting { enumeration: Enumeration::Whole, shard: None, jobs: 1, most_runs: usize::MAX };

/// Returns the runs that it has carried out.
fn carry_out(folder: &Path, setting: Setting) -> (Vec<String>, Hunted<()>) {
    let system = Listed::default();
    let interrupted = || lock(&system.runs).len() >= setting.most_runs;
    let seeds = (setting.enumeration == Enumeration::Whole).then_some(1);

    let request = Hunt {
        system: SystemKind::Test,
        storms: vec!["listed".into()],
        corpus_names: Vec::new(),
        canaries: (0..0, 0),
        base: Some(Seed(1)),
        seeds,
        limits: Limits { runs: seeds, shard: setting.shard, ..Limits::default() },
        log: Some(folder),
        corpus: None,
        enumeration: Some(setting.enumeration),
        contents: Vec::new(),
        settings: serde_json::Map::new(),
        execution: Execution {
            jobs: setting.jobs,
            repeat_every: None,
            failures: None,
            replaces_plans: false,
            interrupted: &interrupted,
        },
    };
    let hunted = hunt(&system, &request, |_| {}).unwrap();
    (lock(&system.runs).clone(), hunted)
}

fn whole() -> BTreeSet<String> {
    carry_out(tempfile::tempdir().unwrap().path(), WHOLE).0.into_iter().collect()
}

#[test]
fn every_fault_is_tried_once_with_any_number_of_jobs() {
    let (runs, hunted) = carry_out(tempfile::tempdir().unwrap().path(), Setting { jobs: 4, ..WHOLE });
    let sites = hunted.sites.unwrap();

    assert_eq!((runs.len(), sites.tried(), sites.left()), (1 + TRIES, TRIES, 0));
    assert_eq!(BTreeSet::from_iter(runs), whole());
    assert!(hunted.interruption.is_none());
}

#[test]
fn an_interrupted_enumeration_is_no_pass_and_resumes_with_the_tries_that_are_left() {
    for most_runs in [1, 8, 21, 30] {
        let folder = tempfile::tempdir().unwrap();
        let (first, hunted) = carry_out(folder.path(), Setting { most_runs, ..WHOLE });
        assert!(hunted.interruption.is_some());
        assert!(!merge::<Line>(&[&find_hunts(&[folder.path().into()]).unwrap()[0]], None).unwrap().gaps.is_empty());

        // Only the calm run comes twice.
        let (second, hunted) = carry_out(folder.path(), WHOLE);
        assert_eq!(first.len() + second.len(), 2 + TRIES);
        assert_eq!(BTreeSet::from_iter(first.into_iter().chain(second)), whole());
        assert_eq!(hunted.sites.unwrap().left(), 0);
    }
}

#[test]
fn shards_share_the_tries_and_merge_into_the_whole() {
    let root = tempfile::tempdir().unwrap();
    let mut with_one_fault = 0;

    for shard in "1/3".parse::<Shard>().unwrap().all() {
        let (runs, _) = carry_out(&root.path().join(shard.folder()), Setting { shard: Some(shard), ..WHOLE });
        with_one_fault += runs.iter().filter(|run| run.matches("delay").count() == 1).count();
    }
    assert_eq!(with_one_fault, TRIES - RECOVERY.len());

    let hunts = find_hunts(&[root.path().into()]).unwrap();
    let merged = merge::<Line>(&Vec::from_iter(&hunts), None).unwrap();
    let sites = merged.sites.unwrap();
    assert_eq!((merged.gaps.len(), sites.tried(), sites.left()), (0, TRIES, 0));
}

#[test]
fn beside_storms_each_round_takes_the_tries_that_have_run_least() {
    // A round has a calm run, two storms, a small storm, four tries and two later ones.
    let share = Share { scenarios: vec![0], storms: 2, small_storms: 1, tries: 4 };
    let setting = Setting { enumeration: Enumeration::Beside(share), most_runs: 50, ..WHOLE };
    let (runs, hunted) = carry_out(tempfile::tempdir().unwrap().path(), setting);

    let storms = Vec::from_iter(runs.iter().filter_map(|run| run.trim().parse::<u64>().ok()));
    assert_eq!(storms, Vec::from_iter(1..=10));

    let rows = hunted.sites.unwrap().rows();
    assert_eq!(rows[..2], [["kill", "10", "10", "0", "0", "0"], ["power loss", "10", "10", "0", "0", "0"]]);
}
