//! A failure explains itself, and the plans of users' tests speak the language of scenario files.
#![expect(clippy::disallowed_methods, reason = "a test reads what the program wrote")]

use serde_json::{Value, json};
use stormglass_cache_sim::scenario::Step;

use crate::cli::{stormglass, text};

/// The text report and the HTML report's data.
fn reports(args: &[&str]) -> (String, Value) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("run.html");
    let output = stormglass(&[&["run", "--report", path.to_str().unwrap()], args].concat());
    let page = std::fs::read_to_string(path).unwrap();
    let data = page.split_once("id=\"run\">").unwrap().1.split_once("</script>").unwrap().0;
    (text(&output.stdout), serde_json::from_str(data).unwrap())
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pending_pod_has_a_lane_and_the_reason() {
    let (report, page) = reports(&["jindo-no-node-left-in-the-zone", "--seed", "0"]);
    let s16 = report.lines().find_map(|line| line.trim().strip_prefix("S16 ")).unwrap();
    assert!(!s16.trim().starts_with('0'), "the observer of API objects checked nothing: {s16}");
    let lanes = page["hosts"].as_array().unwrap();
    let lane = lanes.iter().position(|lane| lane.as_str().unwrap().starts_with("pod/demo-jindofs-master")).unwrap();
    assert!(page["bands"][lane].to_string().contains("nodes are available"), "{}", page["bands"][lane]);
    assert!(!lanes.contains(&json!("kube-apiserver")));
}

#[cfg_attr(feature = "all-tests", test)]
fn the_reports_name_a_violations_time_and_what_is_still_pending() {
    let (report, page) = reports(&["planted-provisioner-ignores-node", "--seed", "0"]);
    assert!(report.split_once("pending pods").unwrap().1.contains("pod/writer  Unable to attach"), "{report}");
    assert_eq!(page["moment"], page["violations"][0]["at"]);
    assert!(page["moment"].is_u64() && report.contains("seen at "), "{report}");
}

#[test]
fn lost_bytes_name_the_fault_on_their_worker_and_no_other() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["dataset.yaml", "runtime.yaml"] {
        std::fs::copy(format!("scenarios/manifests/goosefs/{name}"), folder.path().join(name)).unwrap();
    }

    let path = folder.path().join("planted-unsynced-block.yaml");
    let scenario = std::fs::read_to_string("scenarios/planted/planted-unsynced-block.yaml")
        .unwrap()
        .replace("../manifests/goosefs/", "")
        .replace("wait: 20s", "wait: 5s\n  - freeze: {target: master/2, for: 1s}\n  - wait: 2s");
    std::fs::write(&path, scenario).unwrap();

    let report = text(&stormglass(&["run", path.to_str().unwrap(), "--seed", "0"]).stdout);
    let after = report.split_once("faults on what is lost or stuck:\n").expect(&report).1;
    let table = String::from_iter(after.lines().take_while(|line| line.starts_with("      ")));
    assert!(table.contains("power_loss workers") && !table.contains("freeze"), "{report}");

    let path = report.split_once("how it came about").expect(&report).1;
    assert!(path.contains("` acknowledged `") && path.contains("/blocks/"), "{report}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_lost_entry_has_its_path_in_both_reports() {
    let (report, page) = reports(&["planted-ack-before-durable", "--seed", "0"]);

    for told in [report, page["account"].to_string()] {
        for part in ["` acknowledged `", "was first seen with that entry at", "after `power_loss masters"] {
            assert!(told.contains(part), "{part:?} is not in\n{told}");
        }
    }
}

#[test]
fn the_folder_of_a_bug_that_the_command_planted_has_its_report() {
    let folder = tempfile::tempdir().unwrap();
    let failures = ["--failures", folder.path().to_str().unwrap()];
    stormglass(&[&["run", "goosefs-leader-crash", "--seed", "7", "--plant", "standby-reads"], &failures[..]].concat());
    let kept = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir());
    assert!(kept.unwrap().join("index.html").exists());
}

#[test]
fn a_step_of_a_users_plan_is_a_step_of_a_scenario() {
    for step in [
        json!({"wait": "1s"}),
        json!({"kill": {"target": "a", "restart_after": "1s"}}),
        json!({"power_loss": {"target": "a", "restart_after": "1s"}}),
        json!({"freeze": {"target": "a", "for": "1s"}}),
        json!({"partition": {"from": "a", "to": "b", "direction": "out", "for": "1s"}}),
        json!({"degrade": {"from": "a", "to": "b", "loss": "1/10", "for": "1s"}}),
        json!({"reset_connections": {"from": "a", "to": "b"}}),
        json!({"disk_stall": {"target": "a", "for": "1s"}}),
    ] {
        let users: stormglass_lab::__private::Planned = serde_json::from_value(step.clone()).unwrap();
        let scenario = |step| serde_json::from_value::<Step>(step).unwrap();
        assert_eq!(scenario(serde_json::to_value(users).unwrap()), scenario(step));
    }
}
