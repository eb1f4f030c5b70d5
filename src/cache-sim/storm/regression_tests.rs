//! The regression scenarios that a hunt with a corpus can draw.

#![expect(clippy::disallowed_methods, reason = "the tests read the scenario files, and run a script")]

use std::collections::BTreeSet;
use std::process::Command;

use super::{can_vary, timing, varied};
use crate::base::Seed;
use crate::harness::variation::{Branch, Trigger};
use crate::scenario::{Fault, Scenario, Span, Step, load};

/// Cargo runs these tests in the folder of their package.
const ROOT: &str = "../../";

fn drawable() -> Vec<Scenario> {
    let read = |path: &str| std::fs::read(path).map_err(|error| error.to_string());

    let mut scenarios = Vec::new();
    for entry in std::fs::read_dir(format!("{ROOT}scenarios/regress")).unwrap() {
        let path = entry.unwrap().path().to_string_lossy().into_owned();
        if path.ends_with(".yaml") {
            scenarios.push(load(&path, &read).unwrap_or_else(|error| panic!("{error}")));
        }
    }

    scenarios.retain(can_vary);
    assert!(!scenarios.is_empty());
    scenarios
}

#[cfg_attr(feature = "all-tests", test)]
fn added_faults_fit_the_deployment_of_each() {
    for scenario in drawable() {
        let hosts = scenario.hosts();

        for seed in 0..8 {
            let host = hosts[seed as usize % hosts.len()].name.clone();
            let trigger = Some(Trigger { says: "disk sync".into(), host });
            let branch = Branch { at: Span::millis(1), seed: Seed(seed), layers: 2, adds: false, trigger };

            let plan = varied(&scenario, Seed(seed), &[branch]);
            assert!(matches!(plan, Ok(Some(_))), "{}, seed {seed}: {plan:?}", scenario.path);
        }
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn an_api_server_that_stays_down_is_stopped_after_the_last_command() {
    let scenarios = drawable();
    let scenario = scenarios.iter().find(|scenario| scenario.spec.name == "alluxio-pod-after-its-cache").unwrap();
    let stops_for_good = |step: &Step| {
        step.fault().is_some_and(|fault| {
            matches!(fault, Fault::Kill(_) | Fault::Terminate(_))
                && fault.lasting().is_none()
                && fault.target().to_string() == "kube-apiserver"
        })
    };

    let mut stops = 0;
    for seed in 0..3000 {
        let branch = Branch { at: Span::millis(1), seed: Seed(seed), layers: 0, adds: false, trigger: None };
        let steps = timing::overlaid(scenario, Seed(seed), &[branch]);
        let Some(stop) = steps.iter().position(stops_for_good) else { continue };

        assert!(!steps[stop..].iter().any(|step| matches!(step, Step::Run(_))), "seed {seed}");
        stops += 1;
    }
    assert!(stops > 0);
}

#[test]
fn the_nightly_stage_runs_each_on_sixteen_seeds() {
    let output = Command::new(format!("{ROOT}.ci/nightly")).arg("regressions").env("PROGRAM", "echo").output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();

    let swept: BTreeSet<String> = printed
        .lines()
        .filter(|line| line.contains("--seeds 16..32"))
        .filter_map(|line| line.split(' ').nth(1).map(|path| format!("{ROOT}{path}")))
        .collect();
    let drawn: BTreeSet<String> = drawable().into_iter().map(|scenario| scenario.path).collect();

    assert_eq!(swept, drawn);
}
