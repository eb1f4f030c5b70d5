//! Scenarios of executables, through the command line. Their programs are the machine's shell and coreutils.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::disallowed_methods, reason = "it starts the program, and reads its files")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::cli::{program, text};

mod accounts;
mod antithesis;
mod applications;
mod compose;
mod containers;
mod control_plane;
mod copies;
mod crashes;
mod csi;
mod databases;
mod dns;
mod docker;
mod docker_scripts;
mod enumeration;
mod evidence;
mod excuses;
mod faults;
mod files;
mod http_services;
mod hunts;
mod images;
mod large_suites;
mod linux;
mod loader;
mod losses;
mod manifests;
mod messages;
mod nodes;
mod outages;
mod ports;
mod replays;
mod restarts;
mod seccomp;
mod servers;
mod services;
mod shell;
mod starter;
mod steps;
mod storms;
mod usual_failures;
mod waits;

const LOG: &str = include_str!("executables/log.yaml");

/// The image `box` of a deployment.
const BOX: &str =
    "images: {box: {paths: [/bin/sh, /bin/sleep, /bin/cat, /bin/sync, /usr/bin/getent], entrypoint: [sh, -ec]}}";

#[track_caller]
fn assert_has(printed: &str, parts: &[&str]) {
    for part in parts {
        assert!(printed.contains(part), "{part:?} is not in\n{printed}");
    }
}

/// A folder with `s.yaml`.
struct Place(TempDir);

impl Place {
    fn new(scenario: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("s.yaml"), scenario).unwrap();
        Self(folder)
    }

    /// Of an idle server, and a client that runs this script.
    fn of_client(script: &str, more: &str) -> Self {
        let client = serde_json::json!({"hosts": ["client"], "command": ["sh", "-c", script]});
        let server = "servers: [{hosts: [db], command: [sleep, '9999']}]";
        Self::new(&format!(
            "name: s\nimage: {{paths: [/bin/sh, /bin/sleep]}}\n{server}\nfor: 1s\nclients: [{client}]\n{more}"
        ))
    }

    /// Asserts the exit code of a command; returns all that it printed.
    #[track_caller]
    fn exits(&self, code: i32, command: &str) -> String {
        Self::ends(code, self.command(command))
    }

    /// It asks no Docker of this machine.
    fn command(&self, words: &str) -> Command {
        let mut command = program();
        command.args(words.split(' ')).current_dir(&self.0).env("STORMGLASS_DOCKER", "");
        command
    }

    fn with(self, name: &str, content: &str) -> Self {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
        self
    }

    #[track_caller]
    fn ends(code: i32, mut command: Command) -> String {
        let output = command.output().unwrap();
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{command:?}\n{printed}");
        printed
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_correct_server_passes_and_repeats_with_and_without_a_fork() {
    let place = Place::new(LOG);
    assert!(place.exits(0, "run s.yaml --seeds 14..18").contains("4 runs, 0 failed"));
    assert!(place.exits(0, "check s.yaml --seeds 14..18").contains("4 of 4 seeds are deterministic"));
    let printed = place.exits(0, "run s.yaml --seed 3 --trace trace --report page.html --write-plan plan.yaml");
    for written in [printed, place.read("trace"), place.read("page.html")] {
        assert!(written.len() > 50 && !written.contains("hunter2"));
    }
    let hash = |command| serde_json::from_str::<Value>(&place.exits(0, command)).unwrap()["trace_hash"].clone();
    assert_eq!(hash("run plan.yaml --format json"), hash("run s.yaml --seed 3 --format json"));
    assert_ne!(hash("run plan.yaml --format json"), hash("run s.yaml --seed 4 --format json"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hunt_finds_a_missing_sync_and_its_plan_shrinks_and_replays_alone() {
    let place = Place::new(&LOG.replace("SYNC: sync", "SYNC: ''"));
    let told = place.exits(10, "hunt s.yaml --seeds 0..16 --until-failures 1");
    let folder = told.lines().find_map(|line| line.split_once(" shrink ")).unwrap().1;
    fs::remove_file(place.0.path().join("s.yaml")).unwrap();
    let told = place.exits(0, &format!("shrink {folder}"));
    assert!(told.contains(", 1 now;"), "{told}");
    let small = told.split_whitespace().last().unwrap();
    assert!(place.exits(10, &format!("run {small}")).contains("acknowledged"));
    assert!(place.exits(0, &format!("explain {folder} --runs 2")).contains("fails only if `power_loss"));
    assert!(place.read(&format!("{folder}/index.html")).contains("power_loss"));
}

#[test]
fn a_plan_of_the_first_format_replays_and_says_that_the_machine_differs() {
    let told = Place::new(include_str!("executables/plan-1.yaml")).exits(10, "run s.yaml");
    assert!(told.contains("warning: ") && told.contains("image") && told.contains("CPU"), "{told}");
}

#[test]
fn a_stored_plan_of_a_deployment_replays_in_another_checkout() {
    let compose = "services: {db: {image: box, command: ['printf abcd >/data; sleep 99']}}";
    let place = Place::new(include_str!("executables/plan-2.yaml")).with("deploy/compose.yaml", compose);
    assert_has(&place.exits(10, "run s.yaml"), &["has aBce", "the deployment has changed"]);
}

#[test]
fn clients_report_by_exit_code_history_and_assertions() {
    let history =
        |lines: &[&str]| lines.iter().map(|line| format!("echo '{line}' >> $STORMGLASS_HISTORY;")).collect::<String>();
    let (write, ok, read) = (
        r#"{"type":"invoke","f":"write","key":"k","value":1}"#,
        r#"{"type":"ok"}"#,
        r#"{"type":"invoke","f":"read","key":"k"}"#,
    );
    // Recorded from the Python SDK 0.4.0.
    let sdk: Vec<&str> = include_str!("executables/antithesis.jsonl").lines().collect();
    let assertions = |count: usize| history(&sdk[..count]).replace("STORMGLASS_HISTORY", "ANTITHESIS_SDK_LOCAL_OUTPUT");
    for (script, more, code, words) in [
        ("echo out of stock; exit 1".to_owned(), "", 10, "out-of-stock"),
        ("sleep 9999".into(), "", 11, "does not end"),
        (history(&[write, ok, read, r#"{"type":"ok","value":1}"#]), "", 0, "0 failed"),
        (history(&[write, ok, read, r#"{"type":"ok","value":null}"#]), "", 10, "no linearization"),
        (history(&[write, r#"{"type":"info"}"#, read, r#"{"type":"info"}"#]), "", 13, "vacuous"),
        (": >> $STORMGLASS_HISTORY".into(), "", 13, "the history is empty"),
        (format!("printf %s '{}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT", sdk[sdk.len() - 1]), "", 10, "balance is positive"),
        (
            format!("echo '{}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT", sdk[2].replace(r#""hit": true"#, r#""hit": false"#)),
            "",
            13,
            "always: balance",
        ),
        ("sleep 1".into(), "storm:", 0, " injected, and "),
        (history(&["{no json"]), "", 2, "cannot be used"),
        (assertions(sdk.len() - 1), "must_reach: [retried]", 0, "0 failed"),
        (assertions(sdk.len() - 1), "must_reach: [timed out]", 13, "timed out"),
        (assertions(sdk.len()), "", 10, "balance is positive"),
    ] {
        let told = Place::of_client(&script, more).exits(code, "run s.yaml --seeds 0..1 --full");
        assert!(told.contains(words), "{script}: {told}");
    }
}

#[test]
fn runs_that_differ_only_in_data_have_different_traces() {
    let hash = |script| Place::of_client(script, "").exits(0, "run s.yaml --quiet").lines().last().unwrap().to_owned();
    assert_ne!(hash("echo 1 > /file"), hash("echo 2 > /file"));
}

#[test]
fn a_check_of_a_scenario_that_does_not_boot_is_vacuous() {
    Place::of_client("true", "setup: [{hosts: [a], command: [sh, -c, exit 1]}]").exits(13, "check s.yaml");
}

#[test]
fn bad_input_is_refused_with_its_place() {
    for (old, new, flags, words) in [
        ("paths: [", "packages: {etcd-server: [/no/etcd]}\n  paths: [", "", "apt-get install etcd-server"),
        ("[sh, /server.sh]", "[java]", "", "java"),
        ("for: 30s", "four: 30s", "", "line 24"),
        ("power_loss,", "powerloss,", "", "power_loss"),
        (
            "storm: {only: [power_loss, freeze]}",
            "steps: [{power_loss: {target: dbx, restart_after: 1s}}]",
            "",
            "there is no host \"dbx\"",
        ),
        ("for: 30s", "for: 30s\nsteps: [{wait: 30s}]", "", "leave it no time"),
        ("", "", " --known missing.yaml", "cannot read missing.yaml"),
        ("", "", " --timeout soon", "--timeout"),
        ("for: 30s", "for: 30s\nallow_unsupported: [inotify]", "", "no system call"),
        ("for: 30s", "for: 30s\nfilesystem: zfs", "", "ext4"),
        ("freeze]}", "freeze], spare_majority: true}", "", "three servers"),
        ("freeze]}", "freeze], faults_per_minute: 0}", "", "1 to 6000"),
        ("/server.sh]}", "/server.sh], disks: [/a, /a/]}", "", "already"),
        ("/server.sh]}", "/server.sh], user: 'a:b'}", "", "no user name"),
        ("[sh, /server.sh]", "sh", "", "expected a list"),
        ("", "", " --trace s.yaml", "is a scenario"),
        ("", "", " --trace /dev/full", "cannot write the trace"),
        ("", "", " --engine live", "--engine does not apply"),
        ("", "", " goosefs-leader-crash", "use a command for each"),
    ] {
        let told = Place::new(&LOG.replacen(old, new, 1)).exits(2, &format!("run s.yaml{flags}"));
        assert!(told.contains(words) && !told.contains("hunter2"), "{told}");
    }
}

/// The processes whose parent is `id`, and theirs.
fn descendants(id: u32) -> Vec<u32> {
    let all = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    all.filter(|other| status(*other).is_some_and(|(_, parent)| parent == id))
        .flat_map(|child| [vec![child], descendants(child)].concat())
        .collect()
}

/// The state of a process, and its parent.
fn status(id: u32) -> Option<(String, u32)> {
    let line = fs::read_to_string(Path::new("/proc").join(id.to_string()).join("stat")).ok()?;
    let mut fields = line.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.into(), fields.next()?.parse().ok()?))
}

fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    assert!((0..1200).any(|_| done() || (std::thread::sleep(Duration::from_millis(50)), false).1), "{what}");
}

#[test]
fn no_process_outlives_a_killed_harness() {
    let place = Place::of_client("while :; do : $((count += 1)); done", "");
    for command in ["run", "hunt"] {
        let mut harness = program().args([command, "s.yaml", "--jobs=1"]).current_dir(&place.0).spawn().unwrap();
        let mut all = Vec::new();
        wait_until("a worker runs a server and a client", || {
            all = descendants(harness.id());
            all.len() >= 3
        });
        harness.kill().and_then(|()| harness.wait()).unwrap();
        wait_until("all have ended", || all.iter().all(|id| status(*id).is_none_or(|(state, _)| state == "Z")));
    }
}
