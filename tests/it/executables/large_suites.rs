//! A storm takes a few tests of a large suite. These tests need the Debian package `python3-pytest`.

use super::applications::shop;
use super::{Place, assert_has};

const STORM: &str = "storm: {only: [terminate]}";
const TESTS: &str = "tests: {service: web, copy: [tests], within: 5s, command: VARIABLES python3 -m pytest tests}";

fn large_shop(bugs: &str, variables: &str) -> Place {
    let place = shop(bugs, &[&TESTS.replace("VARIABLES", variables), STORM]);
    let scenario =
        place.read("s.yaml").replace("{python3: [/usr/bin/python3, /usr/lib/python3.*]}", "[python3-pytest]");
    place
        .with("s.yaml", &scenario)
        .with("tests/test_many.py", include_str!("many_tests.py"))
        .with("tests/test_optional.py", "import pytest\npytest.importorskip('absent')")
}

#[cfg_attr(feature = "all-tests", test)]
fn a_sweep_says_which_runs_had_all_tests_and_which_tests_met_a_fault() {
    let told = large_shop("", "").exits(0, "run s.yaml --seeds 0..3");
    assert_has(&told, &["60 tests passed again, in 1 of 3 runs", "of 10 tests ran during a fault of `db`"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_few_tests_find_the_bug_behind_a_dependency_and_their_plan_replays() {
    let place = large_shop("never-reconnects", "");
    assert_has(&place.exits(11, "run s.yaml --seed 1 --write-plan plan.yaml"), &["test_visit[0]` fails"]);

    let plan = place.read("plan.yaml");
    assert!(plan.contains("test_visit[4]") && !plan.contains("test_visit[5]"), "{plan}");
    assert_has(&place.exits(11, "run plan.yaml"), &["identical to the recorded run"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn tests_that_need_the_clean_up_of_another_part_get_the_whole_suite() {
    let told = large_shop("", "HAS_QUOTA=").exits(0, "run s.yaml --seed 25");
    assert_has(&told, &["covered: 60 tests passed again"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_runs_only_its_tests_unless_they_need_others() {
    let plan = include_str!("plan-12.yaml");
    let place = large_shop("", "").with("plan.yaml", plan);
    assert_has(&place.exits(0, "run plan.yaml"), &["a run has 10 of 60 tests"]);

    // The plan has the first test, which the others need now.
    let without_first = plan.replace("test_front_page[0]", "test_front_page[9]");
    let place = place.with("plan.yaml", &without_first.replace("python3 -m", "NEEDS_FIRST_TEST= python3 -m"));
    assert_has(&place.exits(0, "run plan.yaml"), &["cannot run alone", "covered: 60 tests passed again"]);
}
