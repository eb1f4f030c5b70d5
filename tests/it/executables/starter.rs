//! What `new` guesses, what its boot without faults corrects, and the script of the action that hunts its scenario.

use std::process::Command;

use super::images::{PODMAN, SAVE};
use super::{BOX, Place, assert_has};

/// Runs `new` with a stand-in for Podman that has the image `one:1`. `seed` works for longer than a boot takes.
fn new_with_image(code: i32, more: &str) -> (Place, String) {
    let compose = "services:
  web: {image: 'one:1'}
  seed: {image: 'one:1', command: sleep 15, healthcheck: {disable: true}}
  worker: {image: 'one:1', healthcheck: {disable: true}}";
    let place = Place::new("").with("c.yaml", compose).with("bin/podman", PODMAN);
    assert!(Command::new("sh").args(["-ec", SAVE]).current_dir(&place.0).output().unwrap().status.success());

    let mut command = place.command(&format!("new shop --from c.yaml{more}"));
    command.env("STORMGLASS_DOCKER", "bin/podman");
    let printed = Place::ends(code, command);
    (place, printed)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_boot_shows_which_services_complete() {
    let (place, printed) = new_with_image(0, "");

    assert_has(&printed, &["your services: `web`, `worker`\n", "checked: the scenario gets through"]);
    assert_has(&place.read("scenarios/shop.yaml"), &["\njobs: [\"seed\"]\n"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_boot_shows_that_the_tests_cannot_start() {
    let (place, printed) = new_with_image(2, " --tests pytest");

    assert_has(&printed, &["scenarios/shop.yaml fails in its boot", "pytest"]);
    assert_has(&place.read("scenarios/shop.yaml"), &["\njobs: [\"seed\"]\n", "\ntests:\n"]);
}

#[test]
fn without_images_the_guesses_stay_and_only_a_dependency_may_lose_writes() {
    let place = Place::new("")
        .with(
            "shop.yaml",
            "services: {api: {build: .}, vote: {build: .}, cache: {image: redis}, db: {image: postgres}}",
        )
        .with("alone.yaml", "services: {cache: {image: redis}}");

    let mut command = place.command("new --from shop.yaml --tests");
    command.arg("docker compose exec -T vote pytest");
    assert_has(&Place::ends(0, command), &["not checked by a run: no local Docker or Podman has the image"]);
    let written = place.read("scenarios/shop.yaml");
    assert_has(&written, &["\nmay_lose: [\"cache\"]\n", "command: [\"pytest\"]\n  service: \"vote\"\n"]);

    place.exits(0, "new --from alone.yaml");
    assert!(!place.read("scenarios/alone.yaml").contains("may_lose"));
}

#[test]
fn an_exit_with_0_is_right_only_for_a_service_that_also_completes_without_faults() {
    let scenario = format!(
        "name: s\ncompose: c.yaml\n{BOX}\nfor: 5s\nready_within: 20s\nsteps: [kill: {{target: seed, restart_after: 1s}}]"
    );

    for (script, code, words) in [
        ("sleep 15", 0, "`seed` also exits with 0 without any fault"),
        ("test -e /lock && exit 0; echo >/lock; sleep 999", 11, "it exits with 0"),
    ] {
        let compose = format!("services: {{seed: {{image: box, command: ['{script}']}}}}");
        assert_has(&Place::new(&scenario).with("c.yaml", &compose).exits(code, "run s.yaml"), &[words]);
    }
}

#[test]
fn the_action_needs_a_scenario_and_keeps_the_summary_of_a_cancelled_hunt() {
    // This stand-in for a hunt cancels its own job.
    const HUNT: &str =
        "#!/bin/sh\ntrap 'echo 3 runs; exit 13' TERM\nkill $PPID\nfor _ in $(seq 300); do sleep 0.1; done";

    for (scenarios, code, summary) in [(" \n", 2, "the input 'scenarios' must name"), ("s.yaml", 13, "3 runs")] {
        let place = Place::new("").with("hunt", HUNT);
        let mut command = Command::new("sh");
        command.args([
            "-c",
            "chmod +x hunt && exec \"$0\"",
            concat!(env!("CARGO_MANIFEST_DIR"), "/.github/action/hunt"),
        ]);
        command.current_dir(&place.0).envs([
            ("HUNT_PROGRAM", "./hunt"),
            ("HUNT_SCENARIOS", scenarios),
            ("HUNT_FOR", ""),
            ("HUNT_OPTIONS", ""),
            ("HUNT_FAILURES", "failures"),
            ("GITHUB_OUTPUT", "outputs"),
            ("GITHUB_STEP_SUMMARY", "summary"),
        ]);

        assert_has(&Place::ends(code, command), &[summary]);
        assert_has(&place.read("summary"), &[summary]);
    }
}
