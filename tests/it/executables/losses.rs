//! Who may lose writes, and what a hunt makes of that. They need the Debian packages `python3` and `redis-server`.

use super::{Place, assert_has};

const COMPOSE: &str = "services:
  web: {image: notes, command: python3 -S /app/notes.py HABIT, volumes: [./app:/app:ro], restart: always}
  db: {image: redis, command: redis-server --save '' --protected-mode no, restart: always}
";
const SCENARIO: &str = "name: s
compose: compose.yaml
dependencies: [db]
images:
  redis: {packages: [redis-server]}
  notes: {packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}}
workloads: [{hosts: web, within: 10s, http: {write: {path: /$(KEY), body: $(VALUE)}, read: {path: /$(KEY)}}}]
for: 4s
";
const KILL_WEB: &str = "kill: {target: web, restart_after: 200ms}";
const KILL_DB: &str = "kill: {target: db, restart_after: 200ms}";
const LOST: &str = "lost acknowledged writes";

fn notes(habit: &str, steps: &str, more: &str) -> Place {
    Place::new(&format!("{SCENARIO}steps: [wait: 1s, {steps}]\n{more}"))
        .with("compose.yaml", &COMPOSE.replace("HABIT", habit))
        .with("app/notes.py", include_str!("notes.py"))
}

#[cfg_attr(feature = "all-tests", test)]
fn a_loss_fails_a_hunt_and_its_merge_unless_the_scenario_accepts_it() {
    let strict = notes("stores", KILL_DB, "");
    assert_has(&strict.exits(20, "hunt s.yaml --seeds 0..1"), &["`may_lose: [db]`", "s: 1 run, 1 failed"]);
    strict.exits(20, "merge failures");
    notes("stores", KILL_DB, "may_lose: [web]").exits(20, "hunt s.yaml --seeds 0..1");

    let accepting = notes("stores", KILL_DB, "may_lose: [db]");
    for command in ["hunt s.yaml --seeds 0..1", "merge failures"] {
        assert_has(&accepting.exits(0, command), &["s: 1 run, 0 failed, 1 with an accepted loss"]);
    }
    accepting.exits(20, "merge failures --fail-on data-loss");
    accepting.exits(20, "run failures/accepted-data-loss/accepted-data-loss.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_database_that_the_service_never_calls_excuses_nothing() {
    let told = notes("ignores", &format!("{KILL_WEB}, wait: 1s, {KILL_DB}"), "may_lose: [db]").exits(10, "run s.yaml");
    assert!(told.contains(LOST) && !told.contains("without the steps"), "{told}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_database_excuses_no_write_that_is_lost_without_its_restart() {
    let steps = format!("{KILL_WEB}, wait: 1s, {KILL_DB}");

    assert_has(&notes("counts", &steps, "may_lose: [db]").exits(10, "run s.yaml"), &[LOST, "without the steps"]);
    notes("stores", &steps, "may_lose: [db]").exits(20, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_that_accepts_a_loss_replays() {
    let place = notes("stores", KILL_DB, "").with("s.yaml", include_str!("plan-10.yaml"));
    assert_has(&place.exits(20, "run s.yaml --format json"), &["accepted-data-loss"]);
}

#[test]
fn may_lose_names_servers() {
    assert_has(&Place::of_client("true", "may_lose: [bd]").exits(2, "run s.yaml"), &["no `bd` for `may_lose`"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn shards_merge_only_if_they_have_mounted_the_same_code() {
    let shard = |part: &str| format!("hunt s.yaml --seeds 0..2 --shard {part} --failures app/found");
    let place = notes("stores", KILL_WEB, "");

    // The second shard sees the output of the first one in its mount.
    place.exits(0, &shard("1/2"));
    place.exits(0, &shard("2/2"));
    place.exits(0, "merge app/found");

    let place = place.with("app/notes.py", &format!("{}# Changed.\n", include_str!("notes.py")));
    place.exits(0, &shard("2/2"));
    assert_has(&place.exits(13, "merge app/found"), &["shards of different scenarios, images or mounted files"]);
}

/// The one server of this scenario cannot outlive its disk.
fn lone_log(faults: &str, more: &str) -> Place {
    let scenario = super::LOG.replace("storm: {only: [power_loss, freeze]}", faults).replace("for: 30s", "for: 4s");
    Place::new(&format!("{scenario}{more}"))
}

#[cfg_attr(feature = "all-tests", test)]
fn a_storm_takes_a_disk_only_if_the_scenario_says_so() {
    const STORM: &str = "storm: {only: [freeze]}";

    lone_log(STORM, "").exits(0, "run s.yaml --seeds 0..8");
    let told = lone_log(STORM, "must_survive_disk_loss: db").exits(10, "run s.yaml --seeds 0..8");
    assert_has(&told, &["restore_volumes"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_disk_whose_loss_must_be_survived_excuses_nothing() {
    const STEPS: &str = "steps: [wait: 2s, restore_volumes: {target: db, name: empty}]";

    lone_log(STEPS, "").exits(20, "run s.yaml");
    lone_log(STEPS, "must_survive_disk_loss: db").exits(10, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn only_a_second_lost_disk_among_the_named_servers_excuses_a_loss() {
    let restored = |targets: &str, named: &str| {
        let steps = format!("steps: [wait: 2s, restore_volumes: {{target: {targets}, name: empty}}]");
        let scenario = lone_log(&steps, &format!("must_survive_disk_loss: {named}")).read("s.yaml");
        Place::new(&scenario.replace("servers:\n", "servers:\n  - {hosts: [idle], command: [sleep, '9999']}\n"))
    };

    restored("idle", "[db, idle]").exits(0, "run s.yaml");
    restored("[idle, db]", "[db, idle]").exits(20, "run s.yaml");
    restored("[idle, db]", "db").exits(10, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_restore_of_another_server_excuses_no_restore_that_names_a_role() {
    let steps = "steps: [wait: 2s, restore_volumes: {target: idle, name: empty}, restore_volumes: {target: leader, name: empty}]";
    let scenario =
        lone_log(steps, "must_survive_disk_loss: db\nroles: {leader: {on: db, command: 'true'}}").read("s.yaml");

    let place =
        Place::new(&scenario.replace("servers:\n", "servers:\n  - {hosts: [idle], command: [sleep, '9999']}\n"));
    place.exits(10, "run s.yaml");
}

#[test]
fn a_pass_without_a_lost_disk_says_so() {
    let place = lone_log("steps: [wait: 1s, freeze: {target: db, for: 1s}]", "must_survive_disk_loss: db");
    assert_has(&place.exits(0, "run s.yaml"), &["the loss of a disk"]);
}

#[test]
fn the_storms_of_a_system_with_a_role_say_that_they_take_no_disk() {
    let storm = "storm: {only: [freeze]}";
    let with_role = lone_log(storm, "roles: {leader: {on: db, command: 'true'}}").exits(0, "run s.yaml");
    assert_has(&with_role, &["not covered: the loss of a replica's disk"]);

    assert!(!lone_log(storm, "").exits(0, "run s.yaml").contains("replica's disk"));
}

#[test]
fn a_storm_that_must_take_a_disk_needs_restores() {
    let place = lone_log("storm: {without: [restore_volumes]}", "must_survive_disk_loss: db");
    assert_has(&place.exits(2, "run s.yaml"), &["`storm.without` leaves out"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_that_takes_a_disk_replays() {
    assert_has(&Place::new(include_str!("plan-14.yaml")).exits(10, "run s.yaml"), &["restore_volumes"]);
}

#[test]
fn must_survive_disk_loss_names_servers() {
    assert_has(&Place::of_client("true", "must_survive_disk_loss: bd").exits(2, "run s.yaml"), &["no server `bd`"]);
}
