//! What a pass needs, and how the reports show it.

use serde_json::{Value, json};

use super::{LOG, Place, assert_has};

/// A shell script that reports operations, each given as `F KEY VALUE END ANSWER`.
fn reporting(operations: &[&str]) -> Value {
    let mut script = String::new();
    for operation in operations {
        let [f, key, value, end, answer] = operation.split(' ').collect::<Vec<_>>()[..] else { panic!("{operation}") };

        script += &format!(r#"echo '{{"type": "invoke", "f": "{f}", "key": "{key}", "value": {value}}}'; "#);
        script += &format!(r#"echo '{{"type": "{end}", "value": {answer}}}'; "#);
    }
    json!(["sh", "-c", format!("{{ {script}:; }} >> $STORMGLASS_HISTORY")])
}

/// The clients report before a kill, and the checks after it.
fn history(setup: &[&str], clients: &[&str], checks: &[&str]) -> Place {
    let program = |operations| json!([{"hosts": ["c"], "command": reporting(operations)}]);

    let scenario = json!({
        "name": "s",
        "image": {"paths": ["/bin/sh", "/bin/sleep"]},
        "servers": [{"hosts": ["db"], "command": ["sleep", "999"]}],
        "setup": program(setup),
        "clients": program(clients),
        "checks": program(checks),
        "for": "3s",
        "steps": [{"wait": "1s"}, {"kill": {"target": "db", "restart_after": "1s"}}],
    });
    Place::new(&format!("{scenario:#}"))
}

const WRITE: &str = "write a 1 ok null";
const READ: &str = "read a null ok 1";

#[test]
fn a_history_must_show_that_the_data_was_written_and_read() {
    history(&[], &[WRITE], &[READ]).exits(0, "run s.yaml");

    for (place, why) in [
        (history(&[WRITE], &["write b 2 info null"], &[READ]), "no write of the clients succeeded"),
        (history(&[], &[WRITE, "cas a [5,6] fail null"], &[READ]), "no `cas` succeeded"),
        (history(&[], &[WRITE, READ], &["write b 1 ok null", "read b null ok 1"]), "no register from before"),
        (history(&[], &[WRITE], &[WRITE, READ]), "before any write"),
        (history(&[], &["add s 1 ok null", "list s null ok [1]"], &[]), "a set was not read after the last fault"),
    ] {
        assert_has(&place.exits(13, "run s.yaml"), &[why]);
        assert_has(&place.exits(13, "run s.yaml --seeds 0..2"), &[why]);
    }
}

#[test]
fn every_format_says_what_a_pass_has_covered() {
    let place = history(&[], &[WRITE, "write b 1 ok null"], &[READ]);
    let parts = ["1 kill", "1 of 2 registers were not read after the last fault", "power_loss"];

    for format in ["text", "json", "junit", "markdown"] {
        assert_has(&place.exits(0, &format!("run s.yaml --format {format}")), &parts[..2]);
    }
    for format in ["text", "junit"] {
        assert_has(&place.exits(0, &format!("run s.yaml --seeds 0..1 --full --format {format}")), &parts);
    }

    place.exits(0, "run s.yaml --report page.html");
    assert_has(&place.read("page.html"), &parts);
}

#[test]
fn each_written_fault_must_act() {
    let kill = "kill: {target: db, restart_after: 100ms}";

    let told = Place::of_client("true", &format!("steps: [{kill}]")).exits(0, "run s.yaml");
    assert_has(&told, &["no program wrote a history"]);

    let idle = format!("steps: [{kill}, disk_full: {{target: db, for: 100ms}}]");
    assert_has(&Place::of_client("true", &idle).exits(13, "run s.yaml"), &["disk_full", "had no effect"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hunt_is_vacuous_if_no_check_notices_the_loss_of_all_data() {
    const MISSED: &str = "no check noticed";

    let told = Place::new(LOG).exits(0, "hunt s.yaml --seeds 0..2");
    assert!(told.contains("the checks noticed a self-test") && !told.contains(MISSED), "{told}");

    let blind = Place::new(&LOG.replace("[sh, /check.sh]", "[sleep, '1']").replace("$STORMGLASS_HISTORY", "/dev/null"));
    assert_has(&blind.exits(13, "hunt s.yaml --seeds 0..2"), &[MISSED]);

    let without_data = Place::new(&(blind.read("s.yaml") + "may_lose: [db]\n"));
    without_data.exits(0, "hunt s.yaml --seeds 0..2");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_server_that_is_not_ready_without_its_data_says_nothing_about_the_checks() {
    // The clocks begin at 1650359475, so only the first boot is healthy without the file.
    let health = "{test: [CMD, sh, -c, '[ -e /stock ] || [ $$(date +%s) -lt 1650359485 ]'], interval: 1s}";
    let compose =
        format!("services: {{db: {{image: box, command: [sleep, '9999'], restart: always, healthcheck: {health}}}}}");
    let scenario = "name: s\ncompose: c.yaml\nimages: {box: {paths: [/bin/sh, /bin/sleep, /bin/sync, /bin/date]}}\nfor: 20s\n\
                    ready_within: 30s\nsteps: [kill: {target: db, restart_after: 100ms}]\n\
                    setup: [{hosts: [db], command: [sh, -c, 'echo > /stock; sync']}]\n\
                    checks: [{hosts: [db], command: [sh, -c, 'exit 0']}]";

    let told = Place::new(scenario).with("c.yaml", &compose).exits(0, "hunt s.yaml --seeds 0..2");
    assert!(!told.contains("the checks noticed a self-test"), "{told}");
}

#[cfg_attr(feature = "all-tests", test)]
fn only_a_known_bug_after_the_loss_of_all_data_may_have_noticed_it() {
    let with_known_bug = |client: &str, check: &str| {
        Place::new(&format!(
            "name: s\nimage: {{paths: [/bin/sh, /bin/sleep, /bin/sync]}}\nfor: 2s\nknown: [exit-status-1-out-of-stock]\n\
             servers: [{{hosts: [db], command: [sleep, '9999']}}]\nsteps: [kill: {{target: db, restart_after: 100ms}}]\n\
             setup: [{{hosts: [db], command: [sh, -c, 'echo > /stock; sync']}}]\n\
             clients: [{{hosts: [client], command: [sh, -c, '{client}']}}]\n\
             checks: [{{hosts: [db], command: [sh, -c, '{check}']}}]"
        ))
    };
    let fails = "echo out of stock; exit 1";

    with_known_bug("true", &format!("test -e /stock || {{ {fails}; }}")).exits(0, "hunt s.yaml --seeds 0..2");
    assert_has(&with_known_bug(fails, "true").exits(13, "hunt s.yaml --seeds 0..2"), &["no check noticed"]);
}
