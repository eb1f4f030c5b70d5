//! Plans that travel: to another checkout, another build of the server, and another machine.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::{Place, assert_has};

const SCENARIO: &str = "
name: s
image: {paths: [/bin/sh, /bin/sleep], copy: {/server.sh: server.sh}}
servers: [{hosts: [db], command: [sh, /server.sh]}]
for: 4s
steps:
  - moment: {says: saving, within: 2s}
  - kill: {target: db, restart_after: 1s}
checks: [{hosts: [admin], command: [sleep, '1']}]
";

/// It cannot start a second time.
const SERVER: &str = "[ -e /half ] && { echo torn file; exit 1; }; sleep 1; : > /half; echo saving; sleep 999";

fn checkout(server: &str) -> Place {
    Place::new(SCENARIO).with("server.sh", server)
}

#[test]
fn a_replay_in_another_checkout_says_how_it_compares() {
    let first = checkout(SERVER);
    first.exits(15, "run s.yaml --write-plan plan.yaml");
    let plan = first.read("plan.yaml");

    // The first checkout still exists, and the replay must not take the server from there.
    for (server, code, line) in [
        (SERVER.to_owned(), 15, "replay: identical"),
        (format!("sleep 0.1; {SERVER}"), 15, "replay: the same failure"),
        (SERVER.replace("exit 1", ":"), 0, "replay: not reproduced"),
        (SERVER.replace("saving", "storing").replace("exit 1", ":"), 13, "replay: not reproduced"),
    ] {
        assert_has(&checkout(&server).with("plan.yaml", &plan).exits(code, "run plan.yaml"), &[line]);
    }
}

#[test]
fn a_failure_folder_refers_to_secret_files_and_masks_what_a_server_logs() {
    let scenario = "
name: s
image: {paths: [/bin/sh, /bin/sleep, /bin/cat]}
files: {/token: {from: token}, /db.conf: {from: db.conf}, /greeting: {from: greeting}}
env: {DB_PASSWORD: in-variable}
servers: [{hosts: [db], command: [sh, -c, 'sleep 2; echo $(cat /token /db.conf /greeting) $DB_PASSWORD >&2; exit 1']}]
for: 4s
checks: [{hosts: [admin], command: [sleep, '1']}]
";
    let checkout = || {
        let place = Place::new(scenario).with("token", "hunter-a\n").with("db.conf", "password = hunter-b\n");
        for name in ["token", "s.yaml"] {
            fs::set_permissions(place.0.path().join(name), fs::Permissions::from_mode(0o600)).unwrap();
        }
        place.with("greeting", "hello")
    };

    let place = checkout();
    let told = place.exits(15, "run s.yaml --failures failures --write-plan plan.yaml");
    assert_has(&told, &["${PASSWORD} password = ${PASSWORD} hello ${DB_PASSWORD}"]);

    let mut entries = fs::read_dir(place.0.path().join("failures")).unwrap().flatten();
    let folder = entries.find(|entry| entry.path().is_dir()).unwrap().path();
    assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);

    for file in fs::read_dir(&folder).unwrap().flatten() {
        let text = fs::read_to_string(file.path()).unwrap();
        let is_plan = file.path().extension().is_some_and(|extension| extension == "yaml");
        assert!(!text.contains("hunter") && (is_plan || !text.contains("in-variable")), "{file:?}");
    }

    // The plan finds the secret files in another checkout, and has the other file itself.
    let other = checkout().with("plan.yaml", &place.read("plan.yaml")).with("greeting", "changed");
    drop(place);
    assert_has(&other.exits(15, "run plan.yaml"), &["replay: identical"]);
}

#[test]
fn a_stored_plan_with_a_record_replays() {
    let place = Place::new(include_str!("plan-3.yaml")).with("server.sh", SERVER);
    assert_has(&place.exits(15, "run s.yaml"), &["torn file", "replay: the same failure"]);
}

#[test]
fn a_stored_plan_with_a_role_a_clock_step_and_an_upgrade_replays() {
    let told = Place::new(include_str!("plan-4.yaml")).exits(10, "run s.yaml");
    assert_has(&told, &["b runs two in 2023", "a runs two in 2022", "replay: the same failure"]);
}

#[test]
fn a_stored_plan_that_throttles_busy_loops_replays() {
    let told = Place::new(include_str!("plan-8.yaml")).exits(10, "run s.yaml");
    assert_has(&told, &["replay: the same failure"]);
}

#[test]
fn programs_see_the_baseline_cpu_where_the_machine_allows_it() {
    let real = fs::read_to_string("/proc/cpuinfo").unwrap();
    let has_baseline = ["cpuid_fault", "avx2", "xsavec", "adx", "aes"].iter().all(|flag| real.contains(flag));

    let place = Place::of_client("/lib64/ld-linux-x86-64.so.2 --help", "");
    place.exits(0, "run s.yaml --trace trace --write-plan plan.yaml");
    assert_eq!(place.read("plan.yaml").contains("baseline"), has_baseline);

    // The loader of glibc lists the levels that the processor supports.
    let trace = place.read("trace");
    if has_baseline && trace.contains("x86-64-v4") {
        assert!(trace.contains("x86-64-v3 (supported") && !trace.contains("x86-64-v4 (supported"), "{trace}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_seed_decides_the_random_device_of_cpp() {
    let source = "#include <cstdio>\n#include <random>\nint main() { printf(\"drew %u\\n\", std::random_device()()); }";
    let scenario = "name: s\nimage: {paths: [/bin/sleep], copy: {/draw: draw}}\nfor: 1s\n\
                    servers: [{hosts: [db], command: [sleep, '999']}]\nchecks: [{hosts: [admin], command: [/draw]}]";
    let place = Place::new(scenario).with("draw.cc", source);
    assert!(Command::new("g++").args(["-o", "draw", "draw.cc"]).current_dir(&place.0).status().unwrap().success());

    let drawn = |seed: u32| {
        place.exits(0, &format!("run s.yaml --seed {seed} --trace trace"));
        place.read("trace").lines().find_map(|line| Some(line.split_once("drew ")?.1.to_owned())).unwrap()
    };

    assert_eq!(drawn(1), drawn(1));
    assert_ne!(drawn(1), drawn(2));
}
