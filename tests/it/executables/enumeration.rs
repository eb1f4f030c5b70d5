//! `stormglass enumerate` on executables: forks at the sites, plans that replay from the boot, and early checks.

use super::*;

/// The server replaces its state every second, unless that is empty. `$SYNC` syncs the new file before the rename.
const REPLACES: &str = r#"name: s
image: {paths: [/bin/sh, /bin/sleep, /bin/sync, /bin/mv]}
env: {SYNC: sync}
servers:
  - hosts: [db]
    command: [sh, -c, 'while sleep 1; do read -r _ < /state && echo good > /new && $SYNC /new && mv /new /state && sync /; done']
setup: [{hosts: [db], command: [sh, -c, 'echo good > /state; sync']}]
checks: [{hosts: [db], command: [sh, -c, 'read -r state < /state; [ "$state" = good ]']}]
for: 10s
storm: {only: [kill, power_loss]}
"#;

/// The same server, and a client that runs `end` after the load. With a history, an early check may stop that client.
fn with_client(has_history: bool, end: &str, check: &str) -> Place {
    let operations = r#"printf '%s\n' '{"type":"invoke","f":"write","key":"k","value":1}' '{"type":"ok"}' \
        '{"type":"invoke","f":"read","key":"k"}' '{"type":"ok","value":1}' >> $STORMGLASS_HISTORY"#;
    let work = if has_history { operations } else { ":" };
    let script = format!("for second in 1 2 3 4 5 6 7 8 9 10 11; do {work}; sleep 1; done; {end}");

    let checks = format!("checks: [{{hosts: [client], command: [sh, -c, '{check}']}}, ");
    let client = format!("clients: [{{hosts: [client], command: {}}}]\n", serde_json::json!(["sh", "-c", script]));
    Place::new(&(REPLACES.replace("checks: [", &checks) + &client))
}

fn plan_in(place: &Place) -> String {
    let mut folders = fs::read_dir(place.0.path().join("failures")).unwrap().flatten();
    let folder = folders.find(|entry| entry.path().is_dir()).unwrap().file_name().into_string().unwrap();
    format!("failures/{folder}/{folder}.yaml")
}

#[test]
fn a_correct_server_passes_every_fault_that_its_storm_has() {
    let place = Place::new(REPLACES);
    let printed = place.exits(0, "enumerate s.yaml --full");

    assert_has(&printed, &["\nkill ", "\npower loss ", "\nother crash state ", " 0 left"]);
    assert!(!printed.contains("error once"), "{printed}");

    let sites = fs::read_to_string(place.0.path().join("failures/sites.jsonl")).unwrap();
    assert_has(&sites, &["db: disk rename /state, after disk sync /new", r#""power loss":"passed""#]);
}

#[test]
fn a_missing_sync_is_found_and_its_plan_replays_the_forked_run_from_the_boot() {
    let place = Place::new(&REPLACES.replace("SYNC: sync", "SYNC: 'true'"));
    assert_has(
        &place.exits(10, "enumerate s.yaml --until-failures 1"),
        &["failed at db: disk ", "db) with crash state 0 at `disk "],
    );

    let plan = plan_in(&place);
    assert_has(&fs::read_to_string(place.0.path().join(&plan)).unwrap(), &["power_loss", "crash_state", "delay"]);
    assert_has(&place.exits(10, &format!("run {plan}")), &["identical to the recorded run"]);
}

#[test]
fn a_check_that_needs_its_clients_to_end_raises_no_alarm() {
    assert_has(&with_client(true, ": > /done", "test -e /done").exits(0, "enumerate s.yaml"), &[" 0 left"]);
}

#[test]
fn an_early_check_stops_only_a_client_that_has_a_history() {
    let stopped = "stopped for an early check";

    assert_has(&with_client(true, ":", ":").exits(0, "enumerate s.yaml --full"), &[stopped]);
    assert!(!with_client(false, ":", ":").exits(0, "enumerate s.yaml --full").contains(stopped));
}

#[test]
fn a_server_without_calls_shows_nothing() {
    let printed = Place::of_client("sleep 1", "").exits(13, "enumerate s.yaml");
    assert_has(&printed, &["no fault had an effect at any site"]);
}

#[test]
fn the_shards_of_an_enumeration_merge_into_a_whole_one() {
    let place = Place::new(REPLACES);

    place.exits(0, "enumerate s.yaml --shard 1/2");
    assert_has(&place.exits(13, "merge failures"), &["shard-2-of-2 is missing"]);

    place.exits(0, "enumerate s.yaml --shard 2/2");
    assert_has(&place.exits(0, "merge failures"), &[" 0 left"]);
}

#[test]
fn a_test_enumerates_a_scenario() {
    let place = Place::new(REPLACES);
    let test = stormglass::Test::new(place.0.path().join("s.yaml")).failures(place.0.path().join("failures"));

    let enumerated = test.enumerate();
    assert!(enumerated.tried().any(|(site, fault)| site.contains("disk rename") && fault == "kill"), "{enumerated}");
}

#[test]
fn a_test_runs_a_scenario_of_executables() {
    let test = |place: &Place| {
        stormglass::Test::new(place.0.path().join("s.yaml")).failures(place.0.path().join("failures")).seeds(0..2)
    };

    let place = Place::of_client("true", "");
    assert_eq!(test(&place).run().to_string(), "s\n  pass: 2 of 2 seeds\n");

    let place = Place::of_client("echo out of stock >&2; exit 3", "");
    let report = test(&place).report();
    let [finding, _] = report.findings() else { panic!("{report}") };
    assert_has(&finding.to_string(), &["out of stock"]);
    assert_eq!(finding.command(), format!("stormglass run {} --seed {}", finding.path(), finding.seed()));
    assert!(place.0.path().join("failures").join(finding.name()).is_dir());

    // No run fails, and none reaches the marker.
    let place = Place::of_client("true", "storm: {}\nmust_reach: [elected]");
    assert!(std::panic::catch_unwind(|| test(&place).report()).is_err());
}

#[test]
fn a_range_of_seeds_takes_no_enumeration() {
    let printed = Place::new(REPLACES).exits(2, "hunt s.yaml --seeds 0..2 --search both");
    assert_has(&printed, &["--seeds runs the storms of those seeds"]);
}

#[test]
fn a_stored_plan_of_a_try_replays() {
    let told = Place::new(include_str!("plan-7.yaml")).exits(10, "run s.yaml");
    assert_has(&told, &["fault power_loss db", "replay: the same failure"]);
}
