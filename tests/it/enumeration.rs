//! `stormglass enumerate` on the cache, and the small runs of its hunts.
#![expect(clippy::disallowed_methods, reason = "a test writes scenarios, and reads what the program wrote")]

use std::fs;

use serde_json::Value;

use crate::cli::{stormglass, text};

/// One master and one worker write files through to a bucket, for a second.
fn scenario(folder: &tempfile::TempDir, faults: &str) -> String {
    let plan =
        include_str!("detection/plan.yaml").replace("replicas: 5", "replicas: 1").replace("name: plan", "name: tiny");
    let rest = format!(
        "workload: {{clients: 0, programs: [writes], root: /data/work, operations: 4}}\nstorm: {{faults: [{faults}]}}\n"
    );

    let path = folder.path().join("tiny.yaml");
    fs::write(&path, plan.replace("seed: 1\n", "") + &rest).unwrap();
    path.display().to_string()
}

#[cfg_attr(feature = "all-tests", test)]
fn each_request_to_the_store_gets_each_error() {
    let folder = tempfile::tempdir().unwrap();
    let failures = folder.path().join("failures");

    let output =
        stormglass(&["enumerate", &scenario(&folder, "store_fails"), "--failures", failures.to_str().unwrap()]);
    let printed = text(&output.stdout);
    assert!(output.status.success() && printed.contains(" 0 left"), "{printed}{}", text(&output.stderr));

    let sites = fs::read_to_string(failures.join("sites.jsonl")).unwrap();
    let is_upload = |line: &&str| line.contains("request store PUT from demo-") && !line.contains("second fault");
    let upload = sites.lines().find(is_upload).unwrap();
    let faults = &serde_json::from_str::<Value>(upload).unwrap()["faults"];
    for fault in ["error once", "lasting error", "lost answer", "stall"] {
        assert_eq!(faults[fault], "passed", "{upload}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_of_a_try_is_a_plain_plan() {
    let folder = tempfile::tempdir().unwrap();
    let failures = folder.path().join("failures");
    let flags = ["--plant", "close-before-upload", "--until-failures", "1", "--format", "json", "--failures"];

    let output = stormglass(
        &[&["enumerate", &scenario(&folder, "store_fails")], &flags[..], &[failures.to_str().unwrap()]].concat(),
    );
    let runs = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>().map(Result::unwrap);
    let failed = runs.into_iter().find(|run| run["failure"].is_string()).expect("a run fails");

    let signature = failed["failure"].as_str().unwrap();
    let plan = failures.join(signature).join(format!("{signature}.yaml"));
    let replayed = stormglass(&["run", plan.to_str().unwrap(), "--quiet"]);
    assert_eq!(replayed.status.code(), output.status.code(), "{}", text(&replayed.stdout));
}

#[test]
fn a_scenario_with_expectations_is_refused() {
    let output = stormglass(&["enumerate", "goosefs-leader-crash"]);

    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("can make its `expect` steps false"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_scenario_without_a_site_is_vacuous_beside_one_with_sites() {
    let folder = tempfile::tempdir().unwrap();
    let failures = folder.path().join("failures");

    let written = fs::read_to_string(scenario(&folder, "clock_jump")).unwrap();
    let idle = folder.path().join("idle.yaml").display().to_string();
    fs::write(&idle, written.replace("name: tiny", "name: idle")).unwrap();

    let busy = scenario(&folder, "store_fails");
    let output = stormglass(&["enumerate", &busy, &idle, "--failures", failures.to_str().unwrap()]);

    assert_eq!(output.status.code(), Some(13));
    assert!(text(&output.stdout).contains(&format!("at any site of {idle}")), "{}", text(&output.stdout));
}

#[test]
fn a_stored_plan_of_a_try_replays() {
    let output = stormglass(&["run", "tests/it/detection/plan-3.yaml"]);
    let printed = text(&output.stdout);

    assert!(output.status.success() && printed.contains("power_loss"), "{printed}");
}

#[test]
fn a_stored_plan_with_a_twin_is_compared() {
    let output = stormglass(&["run", "tests/it/detection/plan-4.yaml", "--format", "json"]);
    let outcome: Value = serde_json::from_slice(&output.stdout).unwrap();

    assert!(output.status.success());
    assert_eq!(outcome["reached"]["compared with its twin"], 1, "{}", outcome["notes"]);
}

/// To try them and their second faults takes minutes, so `.ci/nightly stores` does that.
#[cfg_attr(feature = "all-tests", test)]
fn the_changes_of_a_store_are_sites_of_late_changes() {
    let folder = tempfile::tempdir().unwrap();
    let scenario = "tests/storms/late-changes-async-on-a-bucket.yaml";
    let output = stormglass(&["enumerate", scenario, "--shard", "1/48", "--failures", folder.path().to_str().unwrap()]);
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));

    let sites = fs::read_to_string(folder.path().join("shard-1-of-48/sites.jsonl")).unwrap();
    assert!(sites.contains(r#""late change":"#), "{sites}");
}
