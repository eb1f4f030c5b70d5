//! The passes of a team's tests are copies of one start, unless a copy would behave differently.

use super::applications::{RESTART, shop, tests};
use super::{Place, assert_has};

/// Returns what the run has printed, and the kind and the result of each pass that has ended after the first fault.
fn passes_of(place: &Place, code: i32) -> (String, Vec<&'static str>) {
    let told = place.exits(code, "run s.yaml --trace trace");
    let trace = place.read("trace");

    let mut passes = Vec::new();
    let mut is_copy = false;
    let mut has_had_fault = false;
    for line in trace.lines() {
        if line.contains(" - fault terminate") && !std::mem::replace(&mut has_had_fault, true) {
            passes.clear();
        }
        is_copy |= line.contains(" test-runner resumes ");
        if let Some((_, exit)) = line.split_once(" test-runner exits ") {
            passes.push(match (std::mem::take(&mut is_copy), exit.starts_with("exit status 0")) {
                (true, true) => "copy passes",
                (true, false) => "copy fails",
                (false, true) => "start passes",
                (false, false) => "start fails",
            });
        }
    }
    (told, passes)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_copy_has_the_threads_the_pipes_and_the_clock_of_its_command() {
    // Only the reader of the pipe writes the report, into a file that it has opened before the first request.
    let reader = "(echo '<testsuite>'; while read line; do echo $line; done; echo '</testsuite>') >piped.xml";
    let command = r#"python3 tests/api.py visit_in_time && echo '<testcase name="piped"/>'"#;
    let key = serde_json::json!({"service": "web", "copy": ["tests"], "command": format!("({command}) | {reader}")});
    let place = shop("", &[&format!("tests: {key}"), RESTART]);

    let (told, passes) = passes_of(&place, 0);
    assert_has(&told, &["1 test passed again"]);
    assert!(passes.ends_with(&["copy passes", "copy passes", "start passes"]), "{passes:?}");
    place.exits(0, "check s.yaml --seeds 0..1");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_name_that_is_drawn_before_the_first_request_is_new_in_each_pass() {
    // A copy would read the note of an earlier pass, and miss this bug.
    let (_, passes) = passes_of(&shop("drops-writes", &[&tests("write_new_note"), RESTART]), 11);
    assert!(passes.contains(&"start fails") && passes.iter().all(|pass| pass.starts_with("start")), "{passes:?}");

    let (_, passes) = passes_of(&shop("drops-writes", &[&tests("visit write_new_note"), RESTART]), 11);
    assert!(passes.contains(&"copy fails"), "a later name is new in each copy: {passes:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_command_starts_afresh_if_a_copy_would_have_old_state() {
    let with_shell =
        |command: &str| format!("tests: {{service: web, copy: [tests], within: 10s, command: '{command}'}}");

    for (bug, key, code) in [
        ("never-reconnects", tests("visit_until_deadline"), 11),
        ("never-reconnects", with_shell(": >out; python3 tests/api.py visit && echo >>out; test -s out"), 11),
        ("", tests("sign_up_in_folder"), 0),
    ] {
        let (_, passes) = passes_of(&shop(bug, &[&key, RESTART]), code);
        assert!(passes.iter().all(|pass| pass.starts_with("start")), "{key}: {passes:?}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_last_pass_finds_a_bug_that_all_copies_miss() {
    let key = tests("visit_once_for_each_start").replace("within: 10s", "within: 40s");

    let (_, passes) = passes_of(&shop("never-reconnects", &[&key, RESTART]), 11);
    assert!(passes.contains(&"start fails") && !passes.contains(&"copy fails"), "{passes:?}");
}
