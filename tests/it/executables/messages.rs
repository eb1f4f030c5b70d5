//! What a newcomer reads first: errors in a scenario, and what a report or a hunt leaves out.

use super::{LOG, Place, assert_has};

#[test]
fn a_mistyped_key_gets_the_closest_one_and_any_other_gets_the_list() {
    let told = Place::of_client("true", "chekcs: []").exits(2, "run s.yaml");
    assert_has(&told, &["unknown field `chekcs` at line 6", "did you mean `checks`?"]);
    assert!(!told.contains("one of"), "{told}");

    assert_has(&Place::of_client("true", "colour: red").exits(2, "run s.yaml"), &["expected one of `name`, "]);
}

#[test]
fn manifests_without_a_duration_are_asked_for_one() {
    assert_has(&Place::new("name: s\nmanifests: [web.yaml]").exits(2, "run s.yaml"), &["add `for: 30s`"]);
}

#[test]
fn the_folder_of_a_whole_hunt_is_answered_with_its_failures() {
    let place = Place::of_client("echo out of stock; exit 1", "");
    let hunted = place.exits(10, "hunt s.yaml --seeds 0..1");
    let (_, folder) = hunted.trim_end().rsplit_once(" shrink ").unwrap();
    assert!(!hunted.contains("on ext4"), "{hunted}");

    for command in ["shrink", "explain"] {
        let told = place.exits(2, &format!("{command} failures"));
        assert_has(&told, &["failures holds a whole hunt", &format!(" {command} {folder}\n")]);
    }
}

#[test]
fn a_pass_lists_absent_calls_and_unused_faults_only_on_request() {
    let place = Place::of_client("sleep 1", "steps: [wait: 100ms, kill: {target: db, restart_after: 100ms}]");
    let details = ["absent features: ", "not covered: the faults "];

    let plain = place.exits(0, "run s.yaml");
    assert_has(&plain, &["1 fault was injected, and had an effect"]);
    assert!(!details.iter().any(|detail| plain.contains(detail)), "{plain}");

    assert_has(&place.exits(0, "run s.yaml --full"), &details);
}

#[test]
fn a_hunt_without_faults_is_vacuous() {
    let place = Place::of_client("true", "");

    for command in ["hunt s.yaml --seeds 0..1", "merge failures"] {
        assert_has(&place.exits(13, command), &["add `storm: {}`", "s: 1 run, 0 failed, but no fault was injected"]);
    }
    assert!(!place.exits(0, "run s.yaml --seeds 0..1").contains("no fault was injected"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_run_that_loses_data_counts_its_operations_and_an_allowed_loss_is_not_offered_for_shrinking() {
    let steps = "steps: [wait: 5s, restore_volumes: {target: db, for: 5s}]";
    let allowed = LOG.replace("storm: {only: [power_loss, freeze]}", steps);
    assert!(!Place::new(&allowed).exits(0, "hunt s.yaml --seeds 0..1").contains("next: "));

    let unsynced = Place::new(&allowed.replace("SYNC: sync", "SYNC: ''"));
    assert_has(&unsynced.exits(10, "hunt s.yaml --seeds 0..1 --full"), &["\noperations: ", "next: "]);
}

#[test]
fn the_list_begins_with_the_users_own_scenarios() {
    let place = Place::new("").with("scenarios/zebra.yaml", LOG);
    assert!(place.exits(0, "list").starts_with("scenarios/zebra.yaml\n"));
}

#[test]
fn a_bare_hunt_names_the_scenarios_that_it_leaves_out() {
    let place = Place::new(LOG).with("scenarios/db.yaml", LOG).with("api.yaml", "servers: [{url: /v1}]");

    // These flags are refused only after the storms are loaded, so nothing has to run.
    let told = place.exits(2, "hunt --quiet --search both --seeds 0..1");
    assert_has(&told, &["storms of the built-in cache", " hunt scenarios/db.yaml s.yaml\n"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn shrink_explain_and_check_print_json() {
    let steps = "steps: [wait: 100ms, kill: {target: db, restart_after: 100ms}]";
    let place = Place::of_client("sleep 1; echo out of stock; exit 1", steps);
    let json = |command: &str| {
        let printed = place.exits(0, &format!("{command} --format json --quiet"));
        serde_json::from_str::<serde_json::Value>(&printed).unwrap()
    };

    let explained = json("explain s.yaml --runs 2");
    assert_eq!(explained["signature"], "exit-status-1-out-of-stock");
    assert_eq!(explained["other_seeds_failed"], 2);

    let shrunk = json("shrink s.yaml");
    assert_eq!([&shrunk["steps_before"], &shrunk["steps_after"]], [1, 0]);
    place.exits(10, &format!("run {}", shrunk["plan"].as_str().unwrap()));

    assert_eq!(json("check s.yaml --seeds 0..2")["deterministic"], 2);
    assert_eq!(json("check goosefs-leader-crash")["deterministic"], 1);
}

#[test]
fn the_program_has_its_manual_and_its_completions() {
    let place = Place::new("");
    for name in ["faults", "reference/faults", "docs/reference/faults.md", "../reference/faults.md#triggers"] {
        assert_eq!(place.exits(0, &format!("help {name}")), include_str!("../../../docs/reference/faults.md"));
    }
    assert_has(&place.exits(0, "help manual"), &["reference/verdicts.md"]);
    assert_has(&place.exits(0, "help assess"), &["Usage: stormglass assess"]);
    place.exits(2, "help no-such-page");

    assert_has(&place.exits(0, "--completions bash"), &["complete -F", "--seed-base"]);
    assert!(place.exits(0, "--help").lines().count() <= 50);
}
