//! `stormglass::Test`, as a test in another crate uses it.
#![expect(clippy::disallowed_methods, reason = "it writes scenario files")]

use std::panic::catch_unwind;
use std::path::Path;
use std::time::Duration;

use stormglass::Test;

const EXAMPLE: &str = "examples/cache-failover/tests";

/// A folder with the example's manifests, and a scenario with these steps for each name.
fn folder(scenarios: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("manifests")).unwrap();
    std::fs::copy(format!("{EXAMPLE}/manifests/cache.yaml"), folder.path().join("manifests/cache.yaml")).unwrap();
    let example = std::fs::read_to_string(format!("{EXAMPLE}/failover.yaml")).unwrap();
    let (head, _) = example.split_once("steps:").unwrap();
    for (name, steps) in scenarios {
        let text = format!("{}steps: {steps}\n", head.replace("name: failover", &format!("name: {name}")));
        std::fs::write(folder.path().join(format!("{name}.yaml")), text).unwrap();
    }
    folder
}

fn test(folder: &Path) -> Test {
    Test::new(folder).failures(folder.join("failures"))
}

fn message(test: Test) -> String {
    *catch_unwind(|| test.run()).unwrap_err().downcast::<String>().unwrap()
}

const CALM: &str = "[wait: 1s]";
const HASTY: &str = "[kill: leader, expect: {leader: changed, within: 1s}]";

#[test]
fn a_folder_reports_each_scenario_and_keeps_its_failures() {
    let folder = folder(&[("calm", CALM), ("hasty", HASTY)]);
    let report = test(folder.path()).report();
    let [finding] = report.findings() else { panic!("{report}") };
    assert_eq!((report.runs(), report.passed(), finding.seed()), (2, false, 0));
    assert_eq!(finding.command(), format!("stormglass run {} --seed 0", finding.path()));
    assert!(folder.path().join("failures").join(finding.name()).join("index.html").is_file());
    assert!(report.to_string().starts_with("calm\n  pass: 1 of 1 seeds\nhasty\n  liveness violation ("), "{report}");
}

#[test]
fn a_failure_prints_its_replay_command() {
    let said = message(test(folder(&[("hasty", HASTY)]).path()).seeds(5..6));
    assert!(said.contains("STORMGLASS_SEED=5 cargo test front_door::a_failure_prints_its_replay_command "), "{said}");
    assert!(said.contains(" -- --exact --include-ignored\n"), "{said}");
}

#[test]
fn a_test_that_runs_nothing_fails_and_says_why() {
    let (empty, typo, calm) = (folder(&[]), folder(&[("typo", "[kil: leader]")]), folder(&[("calm", CALM)]));
    for (test, words) in [
        (test(empty.path()), "there is no scenario in"),
        (test(typo.path()), "typo.yaml:"),
        (test(calm.path()).seeds(3..3), "empty range"),
        (Test::new("--absent.yaml").timeout(Duration::from_secs(9)), "--absent.yaml"),
    ] {
        let said = message(test);
        assert!(said.contains(words), "{said}");
    }
}
