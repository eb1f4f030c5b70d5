//! A failure explains itself: the path of a lost write, log files, the nearest passing run, and the changes since an earlier hunt.

use std::fs;

use super::{LOG, Place, assert_has};

const LOST: &str = "acknowledged-writes-were-lost";

fn without_sync() -> String {
    LOG.replace("SYNC: sync", "SYNC: ''")
}

/// A server that keeps a setting in a file which it does not sync, and logs to a file. It cannot start without the setting.
const UNSYNCED_SETTING: &str = r#"name: s
image: {paths: [/bin/sh, /bin/sleep, /bin/sync]}
servers:
  - hosts: [db]
    env: {DB_PASSWORD: hunter2-is-secret}
    command:
      - sh
      - -c
      - |
        if [ ! -e /version ]; then : >/version; sync; echo 3 >/version; fi
        printf 'the password is hunter2-' >>/db.log; echo is-secret >>/db.log
        printf 'in colour: hunter2-\033[1mis-secret\n' >>/db.log
        if [ ! -s /version ]; then echo 'the version is unknown' >>/db.log; exit 1; fi
        echo 'ready for clients'; sleep 9999
for: 60s
checks: [{hosts: [admin], command: [sh, -c, 'exit 0']}]
steps: [wait: 5s, power_loss: {target: db, restart_after: 1s}]
"#;

/// The first seed whose power loss drops that setting.
fn failing_seed(place: &Place) -> u64 {
    let fails = |seed: &u64| !place.command(&format!("run s.yaml --seed {seed}")).output().unwrap().status.success();
    (0..16).find(fails).unwrap()
}

#[test]
fn a_crash_after_a_power_loss_has_the_dropped_file_and_the_lines_of_a_log_file() {
    let place = Place::new(UNSYNCED_SETTING);
    let printed = place.exits(15, &format!("run s.yaml --seed {} --report page.html", failing_seed(&place)));

    for report in [printed, place.read("page.html")] {
        assert_has(
            &report,
            &["undid unsynced changes", "/version went from 2 to 0 bytes", "db.log: the version is unknown"],
        );
        assert!(!report.contains("hunter2"), "{report}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn explain_shows_the_lines_in_which_the_nearest_passing_run_differs() {
    let place = Place::new(UNSYNCED_SETTING);
    let explain = format!("explain s.yaml --seed {} --runs 1 --quiet", failing_seed(&place));
    assert_has(&place.exits(0, &explain), &["passes if the seed is ", "only the failing run has"]);

    let json: serde_json::Value = serde_json::from_str(&place.exits(0, &format!("{explain} --format json"))).unwrap();
    assert_has(&json["nearest_pass"]["failing"].to_string(), &["the version is unknown"]);
    assert!(!json["nearest_pass"]["passing"].to_string().contains("the version is unknown"), "{json}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_plan_whose_trigger_no_longer_fires_fixes_nothing() {
    let scenario = |line: &str, faults: &str| {
        let script =
            format!("[ ! -e /lock ] || exit 1; sleep 8; : >/lock; echo {line}; sleep 0.01; rm /lock; sleep 999");
        format!(
            "name: s\nimage: {{paths: [/bin/sh, /bin/sleep, /bin/rm]}}\nfor: 30s\nmay_lose: [db]\n{faults}\n\
             servers: [{{hosts: [db], command: [sh, -c, '{script}']}}]\nchecks: [{{hosts: [admin], command: [sleep, '0']}}]"
        )
    };
    let kill = "kill: {target: db, restart_after: 1s}";
    let steps = format!("steps: [wait: 1s, {kill}, moment: {{says: compacting, on: db, then: {{{kill}}}}}]");

    let place = Place::new(&scenario("compacting", &steps));
    place.exits(15, "hunt s.yaml --seeds 0..1 --failures earlier");

    let reworded = place.with("s.yaml", &scenario("merging", "storm: {only: [freeze]}"));
    let told = reworded.exits(0, "hunt s.yaml --seeds 0..4 --against earlier");
    assert_has(&told, &["not judged: exit-status-1", "has no effect any more"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_is_new_then_still_there_and_fixed_only_once_its_plans_pass() {
    let place = Place::new(LOG);
    let write = |scenario: &str| fs::write(place.0.path().join("s.yaml"), scenario).unwrap();
    let hunt = |code, night: u32, more: &str| {
        place.exits(code, &format!("hunt s.yaml --failures night-{night} --against night-{} {more}", night - 1))
    };
    place.exits(0, "hunt s.yaml --seeds 0..4 --failures night-0");

    write(&without_sync());
    assert_has(&hunt(10, 1, "--seeds 0..16 --until-failures 1"), &[&format!("new: {LOST}")]);
    assert_has(&hunt(10, 2, "--seeds 0..16 --until-failures 1"), &[&format!("still there: {LOST}\n")]);

    // This night draws no power loss, so it misses the bug.
    write(&without_sync().replace("[power_loss, freeze]", "[freeze]"));
    assert_has(&hunt(10, 3, "--seeds 0..4"), &[&format!("still there: {LOST}; only the replay")]);

    write(LOG);
    assert_has(&hunt(0, 4, "--seeds 0..4"), &[&format!("fixed: {LOST}")]);
    assert!(!place.0.path().join("night-4").join(LOST).exists());

    assert_has(&place.exits(2, "hunt s.yaml --failures night-4 --against night-4"), &["rename the earlier folder"]);
    assert_has(&place.exits(2, "hunt s.yaml --against nowhere"), &["--against: nowhere"]);
}
