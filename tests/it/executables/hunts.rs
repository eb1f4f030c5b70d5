//! Hunts on executables: shards, a corpus, and known bugs.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use serde_json::Value;

use super::{LOG, Place, assert_has};
use crate::cli::program;

const LOST: &str = "acknowledged-writes-were-lost";
const KILL: &str = "steps: [kill: {target: db, restart_after: 100ms}]\n";

fn without_sync() -> String {
    LOG.replace("SYNC: sync", "SYNC: ''")
}

#[cfg_attr(feature = "all-tests", test)]
fn shards_with_one_corpus_merge_into_one_report() {
    let place = Place::new(&without_sync());
    let shard = |part: &str| format!("hunt s.yaml --seeds 0..8 --corpus corpus --shard {part} --timeout 20m");

    place.exits(10, &shard("1/2"));
    assert!(place.exits(10, "merge failures").contains("shard-2-of-2 is missing"));
    place.exits(10, &shard("2/2"));

    let merged = place.exits(10, "merge failures --into all");
    assert!(merged.contains("log: 8 runs") && !merged.contains("missing"), "{merged}");
    assert!(place.read("all/index.html").contains(LOST));
    assert!(place.exits(10, "merge failures --format junit").contains(&format!("<failure type=\"{LOST}\"")));

    for file in ["README.md", "report.txt", "outcome.json", "index.html", "seen.jsonl"] {
        assert!(place.read(&format!("all/{LOST}/{file}")).len() > 20, "{file}");
    }
    place.exits(10, &format!("run all/{LOST}/{LOST}.yaml"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_second_hunt_goes_on_from_the_corpus() {
    let place = Place::new(LOG);
    let hunt = "hunt s.yaml --seeds 0..4 --corpus corpus";

    assert!(!place.exits(0, hunt).contains("corpus: 0 new behaviours"));
    assert!(fs::read_dir(place.0.path().join("corpus")).unwrap().count() > 1);

    // The same seeds have nothing new for it.
    let again = place.exits(0, hunt);
    assert!(again.contains("corpus: 0 new behaviours"), "{again}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_varied_run_is_reproduced_by_its_command() {
    let place = Place::new(LOG);
    let lines = place.exits(0, "hunt s.yaml --seeds 0..4 --corpus corpus --format json --quiet");

    let runs = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let varied = runs.into_iter().find(|run| run["reproduce"].as_str().unwrap().contains("--variation")).unwrap();
    let (_, arguments) = varied["reproduce"].as_str().unwrap().split_once(" run ").unwrap();

    let again = place.exits(0, &format!("run {} --format json", arguments.replace('\'', "")));
    assert_eq!(serde_json::from_str::<Value>(&again).unwrap()["trace_hash"], varied["trace_hash"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_bug_beside_a_known_one_is_found() {
    let checks = |second: &str| {
        let check = |script: &str| format!("{{hosts: [admin], command: [sh, -c, '{script}']}}");
        let keys = format!("{KILL}may_lose: [db]\nchecks: [{}]", check(second));
        let place = Place::of_client("echo out of stock; exit 1", &keys);
        fs::write(place.0.path().join("known.yaml"), "# Reported.\n- exit-status-1-out-of-stock\n").unwrap();
        place
    };

    let alone = checks("exit 0");
    alone.exits(10, "hunt s.yaml --seeds 0..2");
    let told = alone.exits(0, "hunt s.yaml --seeds 0..2 --known known.yaml");
    assert!(told.contains("known bug in 2 runs: exit-status-1-out-of-stock"), "{told}");

    let beside = checks("echo paid twice; exit 1");
    let told = beside.exits(10, "hunt s.yaml --seeds 0..2 --known known.yaml");
    assert!(told.contains("in 2 runs: exit-status-1-paid-twice"), "{told}");

    // The plan gets past the known bug without the file.
    let replayed = beside.exits(10, "run failures/exit-status-1-paid-twice/exit-status-1-paid-twice.yaml");
    assert!(replayed.contains("paid twice"), "{replayed}");

    assert!(beside.exits(2, "hunt goosefs-storm --known known.yaml").contains("no list of known bugs"));
}

#[test]
fn a_known_loss_hides_no_other_violation_of_the_history() {
    let lines = [
        r#"{"type":"invoke","f":"add","key":"k","value":1}"#,
        r#"{"type":"ok"}"#,
        r#"{"type":"invoke","f":"list","key":"k"}"#,
        r#"{"type":"ok","value":[2]}"#,
    ];
    let script: String = lines.iter().map(|line| format!("echo '{line}' >> $STORMGLASS_HISTORY; sleep 0.1;")).collect();

    let told = Place::of_client(&script, &format!("known: [{LOST}]")).exits(10, "run s.yaml");
    assert!(told.contains("known bug, 1 time:") && told.contains("values that were never added"), "{told}");

    // Nor does it hide a set that nobody has listed.
    let unlisted = script.replace("[2]", "[]")
        + &script[..script.find("echo '{\"type\":\"invoke\",\"f\":\"list").unwrap()].replace("\"k\"", "\"other\"");
    assert!(Place::of_client(&unlisted, &format!("known: [{LOST}]")).exits(13, "run s.yaml").contains("no `list`"));
}

/// The seed and the verdict of each run of a command.
fn runs_of(place: &Place, command: &str) -> Vec<(u64, String)> {
    let lines = place.exits(15, &format!("{command} --jobs 1 --format json --quiet"));
    let runs = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    runs.map(|run| (run["seed"].as_u64().unwrap(), run["verdict"].as_str().unwrap().into())).collect()
}

fn with_setup(script: &str) -> Place {
    Place::of_client("true", &format!("storm: {{}}\nsetup: [{{hosts: [db], command: [sh, -c, '{script}']}}]"))
}

#[test]
fn a_hunt_leaves_a_boot_that_has_failed_unless_it_was_given_its_seeds() {
    let place = with_setup("read -r id </proc/sys/kernel/random/uuid; case $id in [0-7]*) exit 1; esac");
    let all = runs_of(&place, "run s.yaml --seeds 0..128");
    let fails = |boot: usize| all[16 * boot].1 == "crash";
    let boot = (0..7).find(|boot| fails(*boot) && !fails(boot + 1)).expect("a boot that fails before one that passes");

    let seeds_of = |flags: String| {
        let runs = runs_of(&place, &format!("hunt s.yaml --search storms {flags}"));
        Vec::from_iter(runs.iter().map(|(seed, _)| seed - 16 * boot as u64).take(3))
    };
    assert_eq!(seeds_of(format!("--seed-base {} --until-failures 2", 16 * boot + 3)), [3, 16, 17]);
    assert_eq!(seeds_of(format!("--seeds {}..{}", 16 * boot + 3, 16 * boot + 6)), [3, 4, 5]);
}

#[test]
fn a_hunt_ends_with_the_message_of_a_boot_that_always_fails() {
    let place = with_setup("echo no such module >&2; exit 1");

    for flags in ["--for 1h", "--seeds 0..100"] {
        let printed = place.exits(15, &format!("hunt s.yaml --jobs 1 --quiet {flags}"));
        assert_has(&printed, &["  no such module\n", "two boots have failed the same way", "s: 1 run, 1 failed"]);
    }
}

#[test]
fn a_summary_leads_with_its_failure_and_keeps_its_counters_for_the_full_one() {
    let place = Place::of_client(
        "sleep 3; echo out of stock; exit 1",
        "steps: [wait: 100ms, kill: {target: db, restart_after: 100ms}]",
    );

    let printed = place.exits(10, "hunt s.yaml --seeds 0..2 --quiet");
    let lines = Vec::from_iter(printed.lines());
    assert!(lines[0].starts_with("safety violation in 2 runs: "), "{printed}");
    assert_has(&printed, &["\n  out of stock\n", "; after kill db at ", "\n  replay: "]);
    assert!(!printed.contains(" injected, and ") && !printed.contains("absent features"), "{printed}");

    assert_has(&place.exits(10, "merge failures --full"), &["\n  out of stock\n", " injected, and "]);
    assert_has(&place.exits(10, "merge failures --format junit"), &["out of stock", "tests=\"1\""]);
    assert_has(&place.exits(10, "merge failures --format markdown"), &["out of stock", "<td>2</td><td>2</td>"]);
}

#[test]
fn a_hunt_that_is_cut_short_is_vacuous() {
    let place = Place::of_client("true", KILL);
    let script = r#""$0" hunt s.yaml --for 1h --jobs 1 &
        until grep -qs '^{"run"' failures/hunt.jsonl || ! kill -0 $!; do sleep 0.1; done
        kill -TERM $!; wait $!"#;

    let mut shell = Command::new("sh");
    shell.args(["-c", script]).arg(program().get_program()).current_dir(&place.0);
    assert_has(&Place::ends(13, shell), &["vacuous: the hunt was interrupted"]);
    assert_has(&place.exits(13, "merge failures"), &["was interrupted"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_storm_whose_named_fault_never_acts_is_vacuous() {
    let place = Place::of_client("sleep 1", "storm: {only: [kill, disk_error]}");

    assert_has(&place.exits(0, "run s.yaml --seeds 0..8"), &["warning: the storm names `disk_error`"]);
    assert_has(&place.exits(13, "hunt s.yaml --seeds 0..20"), &["vacuous: the storm names `disk_error`"]);
}

#[test]
fn the_traces_do_not_depend_on_the_number_of_jobs() {
    let place = Place::new(LOG);
    let hashes = |jobs: u32| {
        let lines = place.exits(0, &format!("run s.yaml --seeds 13..19 --jobs {jobs} --format json --quiet"));
        let runs = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        BTreeSet::from_iter(runs.map(|run| run["trace_hash"].to_string()))
    };

    let of_one_job = hashes(1);
    assert_eq!(of_one_job.len(), 6);
    assert_eq!(of_one_job, hashes(4));
}

#[test]
fn a_hunt_leaves_no_process_unreaped() {
    // As a subreaper, the script inherits each process that the hunt leaves behind.
    const COUNT_ORPHANS: &str = "
import ctypes, os, subprocess, sys
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)
subprocess.run(sys.argv[1:], check=True)
try:
    sys.exit(f'process {os.wait()[0]} was left behind')
except ChildProcessError:
    pass
";
    let place = Place::new(LOG);

    for command in ["hunt s.yaml --seeds 15..18", "enumerate s.yaml"] {
        let mut python = Command::new("python3");
        python.args(["-c", COUNT_ORPHANS]).arg(program().get_program()).args(command.split(' ')).current_dir(&place.0);
        Place::ends(0, python);
    }
}

#[test]
fn a_server_restarts_after_a_known_crash() {
    let server = "[ -e /crashed ] || { : > /crashed; sleep 1; echo bad luck; exit 3; }; : > /back; sleep 9999";
    let scenario = format!(
        "name: s\nimage: {{paths: [/bin/sh, /bin/sleep]}}\nservers: [{{hosts: [db], command: [sh, -c, '{server}']}}]\nfor: 5s\n\
         checks: [{{hosts: [db], command: [sh, -c, '[ -e /back ]']}}]\n"
    );

    Place::new(&scenario).exits(15, "run s.yaml");
    Place::new(&format!("{scenario}known: [exit-status-3-bad-luck]")).exits(0, "run s.yaml");
}

#[test]
fn a_log_of_the_first_format_is_not_merged_and_its_folder_takes_a_new_hunt() {
    let place = Place::new(LOG);
    fs::create_dir(place.0.path().join("old")).unwrap();
    fs::write(place.0.path().join("old/hunt.jsonl"), include_str!("hunt-1.jsonl")).unwrap();

    assert!(place.exits(2, "merge old").contains("older release"));
    place.exits(0, "hunt s.yaml --seeds 1..2 --failures old");
    assert!(place.exits(0, "merge old").contains("1 run, 0 failed"));
}

#[cfg_attr(feature = "all-tests", test)]
fn merged_hunts_must_reach_what_each_of_them_asks_for() {
    let place = Place::of_client("true", KILL);
    place.exits(0, "hunt s.yaml --seeds 0..1 --failures first");

    fs::write(place.0.path().join("s.yaml"), place.read("s.yaml") + "must_reach: [elected]").unwrap();
    place.exits(13, "hunt s.yaml --seeds 1..2 --failures second");

    assert!(place.exits(13, "merge first second").contains("none of 2 runs reached"));
}

/// Three servers, which never start again after a kill, and a client that never ends.
fn with_dead_servers(killed: &[&str]) -> Place {
    let server = "if [ -e /started ]; then echo cannot start; exit 1; fi; : > /started; sleep 9999";
    let steps = Vec::from_iter(killed.iter().map(|host| format!("kill: {{target: {host}, restart_after: 100ms}}")));

    Place::new(&format!(
        "name: s
image: {{paths: [/bin/sh, /bin/sleep]}}
servers: [{{hosts: [a, b, c], command: [sh, -c, '{server}']}}]
clients: [{{hosts: [client], command: [sleep, '9999'], within: 10s}}]
known: [exit-status-1-cannot-start, exit-status-1-cannot-start-with-2-down-is-stuck]
for: 1s
steps: [wait: 100ms, {}]",
        steps.join(", ")
    ))
}

#[test]
fn a_hang_beside_crash_loops_is_listed_by_their_number() {
    for killed in [&["a", "b"][..], &["a", "b", "c"]] {
        let told = with_dead_servers(killed).exits(13, "run s.yaml");
        assert_has(&told, &["with-2-down-is-stuck", "a known bug kept a service down"]);
    }

    // The system must do without one server, so that hang is another bug.
    let told = with_dead_servers(&["a"]).exits(11, "run s.yaml --format json");
    assert_has(&told, &["`a` keeps crashing by the known bug", "exit-status-1-cannot-start-with-1-down-is-stuck"]);
}

#[test]
fn a_service_that_is_lost_after_the_checks_leaves_no_evidence() {
    let server = "if [ -e /started ]; then echo cannot start; exit 1; fi; : > /started; sleep 9999";
    let client = r#"
        say() { echo "$1" >> $STORMGLASS_HISTORY; }
        say '{"type":"invoke","f":"write","key":"k","value":1}'; say '{"type":"ok"}'; sleep 5
        say '{"type":"invoke","f":"read","key":"k"}'; sleep 5; say '{"type":"ok","value":1}'
    "#;
    let client = serde_json::json!({"hosts": ["client"], "command": ["sh", "-c", client]});

    // The client ends by itself, and only `max_stall` finds the hang.
    let place = Place::new(&format!(
        "name: s
image: {{paths: [/bin/sh, /bin/sleep]}}
servers: [{{hosts: [db], command: [sh, -c, '{server}']}}]
clients: [{client}]
known: [exit-status-1-cannot-start, exit-status-1-cannot-start-with-1-down-is-stuck]
max_stall: 4s
for: 1s
steps: [wait: 200ms, kill: {{target: db, restart_after: 100ms}}]"
    ));
    assert_has(&place.exits(13, "run s.yaml"), &["with-1-down-is-stuck", "a known bug kept a service down"]);
}

#[test]
fn the_place_of_a_crash_lists_each_of_its_last_lines() {
    let aborting = |line: &str, known: &str| {
        let server =
            format!("[ -e /aborted ] || {{ : > /aborted; sleep 0.5; echo {line}; kill -ABRT $$; }}; sleep 9999");
        Place::new(&format!(
            "name: s
image: {{paths: [/bin/sh, /bin/sleep]}}
servers: [{{hosts: [db], command: [sh, -c, '{server}']}}]
clients: [{{hosts: [client], command: [sleep, '3']}}]
known: [{known}]
for: 1s"
        ))
    };

    let outcome = aborting("ERROR no peer", "at-elsewhere").exits(15, "run s.yaml --format json");
    let outcome: Value = serde_json::from_str(&outcome).unwrap();
    let signature = outcome["signature"].as_str().unwrap();
    let place = signature.strip_prefix("killed-by-signal-6-error-no-peer-").unwrap();

    aborting("ERROR no leader", signature).exits(15, "run s.yaml");
    assert_has(&aborting("ERROR no leader", place).exits(0, "run s.yaml"), &["hides each crash at that place"]);
}
