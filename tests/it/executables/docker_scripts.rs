//! `stormglass script`, as far as it needs no Docker. `.ci/docker/docker-scripts` runs such scripts on real Docker.

use std::process::Command;

use serde_json::json;

use super::{BOX, Place, assert_has};

/// The service fails its health check for good once it has restarted.
const COMPOSE: &str = "
services:
  web:
    image: box
    command: ['if test -e /data/first; then echo > /data/broken; fi; echo > /data/first; sync; sleep 9999']
    environment: {API_TOKEN: made-up-token}
    healthcheck: {test: 'test ! -e /data/broken', interval: 1s}
    volumes: [data:/data]
volumes: {data: }
";

fn with_steps(name: &str, steps: &serde_json::Value) -> Place {
    let keys = format!("name: {}\ncompose: compose.yaml\nready_within: 10s\nfor: 5s\n{BOX}", json!(name));
    Place::new(&format!("{keys}\nsteps: {steps}\n")).with("compose.yaml", COMPOSE)
}

/// Python starts it with no program in its reach.
fn run_without_docker(place: &Place, variables: &[(&str, &str)]) -> String {
    let mut python = Command::new("/usr/bin/python3");
    python.arg("s.py").current_dir(&place.0).env_clear().env("PATH", "/nowhere").envs(variables.iter().copied());
    Place::ends(2, python)
}

#[test]
fn a_script_names_its_stand_ins_and_has_text_as_text_and_no_secret() {
    let name = "a\"\"\"\r\nopen('injected', 'w') #";
    let steps = json!([
        {"run": {"on": "web", "command": ["sh", "-c", ": \"'\\", "made-up-token"]}},
        {"wait": "1s"},
        {"power_loss": {"target": "web", "restart_after": "1s"}},
    ]);
    let place = with_steps(name, &steps);

    let told = place.exits(0, "script s.yaml");
    assert_has(&told, &["is not exact on Docker", "unsynced data is not lost", "set SECRET_1", "python3 s.py"]);

    let script = place.read("s.py");
    assert_has(&script, &["kill_silently(\"web-1\", 1)", "stays_broken([ready]", r#"": \"'\\", secret_1]"#]);
    assert!(!(script + &told).contains("made-up-token"));

    assert_has(&run_without_docker(&place, &[]), &["inconclusive: set SECRET_1", "${API_TOKEN}"]);
    assert_has(&run_without_docker(&place, &[("SECRET_1", "x")]), &["inconclusive: ", "No such file"]);
    assert!(!place.0.path().join("injected").exists());

    // It replaces its own file, and no other.
    place.exits(0, "script s.yaml");
    assert_has(&place.exits(2, "script s.yaml --out compose.yaml"), &["already exists"]);
}

/// Judges reports by the functions of the scripts, against a baseline in which `old` fails.
const JUDGE: &str = r#"
import sys
sys.dont_write_bytecode = True
sys.path.insert(0, "src/programs/docker_script")
from library import Baseline, Pass, cases_in

def one(code, **tests):
    cases = "".join(f"<testcase name='{name}'>{inner}</testcase>" for name, inner in tests.items())
    return Pass(code, cases_in(f"<testsuite>{cases}</testsuite>"))

baseline = Baseline(one(1, buy="", user_17="", old="<error/>"), one(1, buy="", user_42="", old="<error/>"))
for later in [
    one(1, buy="", user_3="", old="<error/>"),
    one(0, buy="<failure/>", user_3=""),
    one(0, buy="<flakyFailure/>", user_3=""),
    one(0, buy="<skipped/>", user_3=""),
    one(1, buy="", user_3="<failure/>", old="<error/>"),
    one(7, buy="", user_3=""),
]:
    print(list(baseline.failures_in(later)), end=" ")
"#;

#[test]
fn a_script_judges_each_test_of_a_report_whatever_the_exit_code() {
    let mut python = Command::new("/usr/bin/python3");
    python.args(["-c", JUDGE]);

    assert_eq!(Place::ends(0, python), "[] ['buy'] ['buy'] ['buy'] ['user_*'] [''] ");
}

#[test]
fn what_no_script_can_show_is_refused() {
    let kill = json!({"kill": {"target": "web", "restart_after": "1s"}});
    let clock = json!({"clock_jump": {"target": "web", "for": "1s", "seconds": 9}});

    let with_clock = with_steps("s", &json!([clock, {"wait": "1s"}, kill]));
    assert_has(&with_clock.exits(2, "script s.yaml"), &["needs `clock_jump", "share the clock"]);
    assert!(!with_clock.0.path().join("s.py").exists());

    assert_has(&with_steps("s", &json!([])).exits(2, "script s.yaml"), &["there is no failure"]);
    assert_has(&Place::of_client("false", "").exits(2, "script s.yaml"), &["only the failure of a compose file"]);
}
