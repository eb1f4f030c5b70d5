//! A team's own service, its dependency and its tests. They need the Debian packages `python3` and `redis-server`.

use super::{Place, assert_has};

pub const IMAGES: &str = "
images:
  redis: {packages: [redis-server], paths: [/bin/sh, /usr/bin/od]}
  shop: {packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}, paths: [/bin/sh]}
";
pub const RESTART: &str = "steps: [wait: 1500ms, terminate: {target: db, for: 1s}]";
const NOTES: &str =
    "workloads: [{hosts: web, within: 20s, http: {write: {path: /$(KEY), body: $(VALUE)}, read: {path: /$(KEY)}}}]";

/// Has the compose file of the service with these bugs, and no scenario.
pub fn checkout(bugs: &str) -> Place {
    let compose = format!(
        "services:
  web:
    image: shop
    command: python3 /app/shop.py {bugs}
    volumes: [./app:/app:ro]
    ports: ['8080:80']
    restart: always
    depends_on: {{db: {{condition: service_healthy}}}}
  db:
    image: redis
    command: redis-server --appendonly yes --protected-mode no --dir /data --maxclients 20
    volumes: [data:/data]
    restart: always
    healthcheck: {{test: [CMD, redis-cli, -e, ping], interval: 1s}}
volumes: {{data: }}\n"
    );

    Place::new("")
        .with("compose.yaml", &compose)
        .with("app/shop.py", include_str!("shop.py"))
        .with("tests/api.py", include_str!("shop_tests.py"))
}

pub fn shop(bugs: &str, keys: &[&str]) -> Place {
    let common = "name: s\ncompose: compose.yaml\ndependencies: [db]\nwrite_back: true\nfor: 5s\nready_within: 40s";
    checkout(bugs).with("s.yaml", &format!("{common}{IMAGES}{}\n", keys.join("\n")))
}

pub fn tests(arguments: &str) -> String {
    format!("tests: {{service: web, copy: [tests], within: 10s, command: python3 tests/api.py {arguments}}}")
}

#[cfg_attr(feature = "all-tests", test)]
fn the_two_commands_find_the_bug_of_the_service_and_name_its_test() {
    let place = checkout("never-reconnects");
    let mut new = place.command("new shop --from compose.yaml --tests");
    new.arg("python3 tests/api.py visit junit");
    assert_has(&Place::ends(0, new), &["your services: `web`", "their dependencies: `db`"]);

    let scenario = place.read("scenarios/shop.yaml") + IMAGES;
    let told = place.with("scenarios/shop.yaml", &scenario).exits(11, "hunt shop --seeds 0..16 --until-failures 1");
    assert_has(&told, &["the test `visit` fails after the faults", "`web` has stopped working until its restart"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn tests_may_fail_during_the_faults_and_a_report_leads_to_the_cause() {
    let keys = [&tests("visit"), RESTART];
    let place = shop("", &keys);
    assert_has(&place.exits(0, "run s.yaml"), &["the tests passed again", "failed runs of the tests"]);
    place.exits(0, "check s.yaml --seeds 0..1");

    let told = shop("never-reconnects", &keys).exits(11, "run s.yaml");
    assert_has(&told, &["the first new error of `web`", "after `terminate db", "File \"/app/shop.py\""]);
}

#[cfg_attr(feature = "all-tests", test)]
fn tests_that_prove_nothing_without_faults_are_refused_or_left_out() {
    for (arguments, code, words) in [
        ("visit; exit 1", 2, "the tests fail without any fault"),
        ("add find_missing_note junit", 2, "the tests fail without any fault"),
        ("visit find_missing_note junit", 0, "so they are left out: `find_missing_note`"),
        ("visit; true", 2, "the tests also pass when they cannot reach any service"),
        ("add", 2, "the tests send nothing"),
        ("visit sign_up", 2, "the tests pass once, and fail when they run again"),
        ("visit sign_up junit", 0, "so they are left out: `sign_up`"),
    ] {
        assert_has(&shop("", &[&tests(arguments), RESTART]).exits(code, "run s.yaml"), &[words]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pool_with_one_dead_connection_does_not_pass_by_luck() {
    let told = shop("keeps-half-of-pool", &[&tests("visit"), RESTART]).exits(11, "run s.yaml");
    assert_has(&told, &["`web` has stopped working"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_secrets_of_the_tests_are_masked() {
    let command = "API_TOKEN=tok3n-of-tests python3 -c \"import os; exit(str(os.environ))\"";
    let key = format!("tests: {{service: web, env: {{DB_PASSWORD: hunter2}}, command: '{command}'}}");
    let place = shop("", &[&key]);

    for written in [place.exits(2, "run s.yaml --trace trace"), place.read("trace")] {
        assert!(!written.contains("hunter2") && !written.contains("tok3n-of-tests"), "{written}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_tests_wait_for_a_service_that_opens_its_port_late() {
    let place = shop("migrates", &[&tests("visit"), RESTART]);
    let scenario = place.read("s.yaml").replace("ready_within: 40s", "");
    place.with("s.yaml", &scenario).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn tests_that_call_only_a_dependency_get_a_warning() {
    let keys = ["tests: {image: redis, command: [redis-cli, -h, db, ping]}", RESTART];
    assert_has(&shop("", &keys).exits(0, "run s.yaml"), &["the tests call only dependencies"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn what_an_interrupted_test_leaves_is_excused_and_a_bug_beside_it_is_not() {
    // The database is down when the first run of the tests wants to clean up.
    let keys = [&tests("visit sign_up_and_leave junit"), "steps: [wait: 1500ms, terminate: {target: db, for: 3s}]"];

    let place = shop("", &keys);
    let excuse = "the test `sign_up_and_leave` fails in the same way without any fault";
    assert_has(&place.exits(13, "run s.yaml"), &["the run is excused", excuse]);
    assert_has(&place.exits(13, "hunt s.yaml --seeds 0..2"), &[excuse, "2 runs, 0 failed, 2 excused"]);
    assert_has(&shop("never-reconnects", &keys).exits(11, "run s.yaml"), &["`web` has stopped working"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_time_of_the_tests_counts_from_the_end_of_the_last_fault() {
    for (within, code) in [("within: 10s", 11), ("within: 40s", 0)] {
        let place = shop("breaks-circuit", &[&tests("visit").replace("within: 10s", within), RESTART]);
        let scenario = place.read("s.yaml").replace("for: 5s", "for: 40s");
        place.with("s.yaml", &scenario).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_success_in_place_of_a_refusal_fails_unless_an_error_of_its_test_explains_it() {
    let keys = [&tests("visit refuse_guest junit"), RESTART];
    assert_has(&shop("", &keys).exits(0, "run s.yaml"), &["of the tests met a fault"]);
    assert_has(&shop("fails-open", &keys).exits(10, "run s.yaml"), &["`GET /salaries` got 200, and gets 403"]);

    // The database is down only for the deletion in the first pass.
    let keys = [&tests("forget_user junit"), "steps: [wait: 1200ms, kill: {target: db, restart_after: 1400ms}]"];
    assert_has(&shop("", &keys).exits(0, "run s.yaml"), &["1 doubtful answer explained by a control"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn any_other_wrong_answer_is_shown_and_fails_only_a_chosen_test() {
    let plain = tests("read_count junit");
    let chosen = plain.replace("within:", "always_right: [read_*], within:");

    let told = shop("guesses", &[&plain, RESTART]).exits(0, "run s.yaml");
    assert_has(&told, &["a wrong answer under faults: the test `read_count` failed"]);
    let told = shop("guesses", &[&chosen, RESTART]).exits(10, "run s.yaml");
    assert_has(&told, &["the test `read_count` gets a wrong answer"]);

    shop("", &[&chosen, RESTART]).exits(0, "run s.yaml");
    assert_has(&shop("", &[&chosen.replace("read_*", "raed_*")]).exits(2, "run s.yaml"), &["matches no test"]);

    let opaque = "tests: {image: redis, always_right: ['*'], command: [redis-cli, -h, db, ping]}";
    assert_has(&shop("", &[opaque]).exits(2, "run s.yaml"), &["`always_right` needs HTTP/1"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn any_error_may_end_a_service_that_has_lost_its_peer_but_no_programming_error() {
    // The second service is the child of a shell.
    for start in ["python3 /app/shop.py", "sh -c 'python3 /app/shop.py $$@; exit $$?' sh"] {
        for (bugs, code, words) in [("gives-up", 0, "while a peer was down"), ("gives-up divides", 15, "ZeroDivision")]
        {
            let place = shop(bugs, &[RESTART]);
            let compose = place.read("compose.yaml").replace("python3 /app/shop.py", start);
            assert_has(&place.with("compose.yaml", &compose).exits(code, "run s.yaml"), &[words]);
        }
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn an_idle_connection_explains_an_exit_only_while_the_fault_lasts() {
    for (lasting, code) in [("14s", 0), ("2s", 15)] {
        let steps = format!("steps: [freeze: {{target: db, for: {lasting}}}]");
        let place = shop("expires", &["tests: {image: redis, command: [redis-cli, -h, db, ping]}", &steps]);
        let scenario = place.read("s.yaml").replace("for: 5s", "for: 15s");
        place.with("s.yaml", &scenario).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_with_always_right_replays() {
    let told = checkout("guesses").with("s.yaml", include_str!("plan-11.yaml")).exits(10, "run s.yaml");
    assert_has(&told, &["the test `read_count` gets a wrong answer"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn without_tests_the_linked_pages_show_a_stale_address_or_connection() {
    for (bug, fault) in [("caches-address", "new_address"), ("never-reconnects", "silent_kill")] {
        let steps = format!("steps: [wait: 1s, {fault}: {{target: db, for: 1s}}]");
        shop("", &[&steps]).exits(0, "run s.yaml");
        assert_has(&shop(bug, &[&steps]).exits(11, "run s.yaml"), &["/visits", "`web` has stopped working"]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_service_that_dies_with_its_peer_is_reported_and_fails_on_request() {
    assert_has(&shop("exits", &[RESTART]).exits(0, "run s.yaml"), &["`web` exited while a peer was down"]);

    let told = shop("exits", &[RESTART, "must_survive: [web]"]).exits(15, "run s.yaml");
    assert_has(told.split_once("seed 0: crash").unwrap().1, &["`web` ended", "File \"/app/shop.py\""]);
}

#[cfg_attr(feature = "all-tests", test)]
fn an_enumeration_finds_a_write_that_a_retry_applies_twice() {
    let keys = [NOTES, "storm: {}", "may_lose: [db]"];
    shop("", &keys).exits(0, "enumerate s.yaml");

    let told = shop("retries", &keys).exits(10, "enumerate s.yaml --until-failures 1");
    assert_has(&told, &["has keys twice", "call to db"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_failure_of_a_dependency_is_listed_apart_and_fails_on_request() {
    // The command takes the database off its port in one seed of four.
    let closes = "[sh, -c, 'test $(od -An -N1 -tu1 /dev/urandom) -ge 64 || redis-cli config set port 1']";
    let steps = format!("steps: [terminate: {{target: web, for: 1s}}, wait: 2s, run: {{on: db, command: {closes}}}]");
    let place = shop("", &[&steps]);

    assert_has(
        &place.exits(0, "hunt s.yaml --seeds 0..8"),
        &["liveness violation of a dependency in", "--fail-on dependency"],
    );
    place.exits(11, "hunt s.yaml --seeds 0..8 --until-failures 1 --fail-on dependency --failures strict");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_service_that_brings_its_dependency_down_is_blamed() {
    let told = shop("leaks", &[RESTART]).exits(11, "hunt s.yaml --seeds 0..1");
    assert_has(&told, &["`db` is not ready after the faults", "`web` has stopped working until its restart"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_of_an_application_replays() {
    let told = checkout("never-reconnects").with("s.yaml", include_str!("plan-9.yaml")).exits(11, "run s.yaml");
    assert_has(&told, &["silent_kill db", "new_address db", "`web` has stopped working until its restart"]);
}
