//! Crashes and disk errors in the middle of work on a file or a mount, so that recovery meets every half-made state.

use std::time::Duration;

use serde_json::json;

use super::{Scene, step_of};
use crate::base::Stream;
use crate::scenario::{Scenario, Span, Step, Targets};

const OF_A_MASTER: [&str; 6] = [
    "stage segment",
    "stage segment",
    "disk write *.snapshot",
    "disk rename *.snapshot",
    "disk remove *.snapshot",
    "disk remove *.journal",
];
const OF_A_WORKER: [&str; 4] =
    ["disk write */tmp/", "disk rename */blocks/", "disk rename */blocks/", "disk remove */blocks/"];

/// The steps with their times before `end`.
pub(super) fn draw(scenario: &Scenario, scene: &Scene, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    match &scenario.spec.kubernetes {
        // Each crash doubles a kubelet's back-off, so masters and workers would mostly be down.
        Some(kubernetes) if kubernetes.fuse_recovery => of_mounts(end, rng),
        None if scenario.spec.workload.writes() => [of_servers(scene, end, rng), of_transfers(end, rng)].concat(),
        _ => Vec::new(),
    }
}

/// In half of the storms: the mounts crash again after Fluid has recovered them.
fn of_mounts(end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    if rng.ratio(1, 2) {
        return Vec::new();
    }

    let kill = step_of(json!({"kill": {"target": "fuses", "restart_after": "1s"}}));
    vec![(end * 3 / 4, kill.clone()), (end * 63 / 64, kill)]
}

/// Blocks that are half written: one write of a fetch fails, or the client dies.
fn of_transfers(end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    let mut steps = Vec::new();
    for _ in 0..rng.below(4) {
        let fault = json!({"disk_error": {"target": "workers", "on": "write", "for": "1ms"}});
        let moment = json!({"says": "request store GET", "nth": rng.range(1..=4), "within": "40s", "then": fault});
        steps.push((rng.duration(Duration::ZERO, end / 2), step_of(json!({"moment": moment}))));
    }

    // It comes late, since a restart of the worker would clean up.
    if rng.ratio(1, 6) {
        let fault = json!({"kill": {"target": "fuses", "restart_after": "100ms"}});
        let moment = json!({"says": "request worker write", "within": "20s", "then": fault});
        steps.push((end * 63 / 64, step_of(json!({"moment": moment}))));
    }
    steps
}

fn of_servers(scene: &Scene, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    let mut steps = Vec::new();

    // One call fails and the next one works. A longer fault would fail a wrong retry too.
    if !scene.shares_journal() && rng.ratio(1, 2) {
        let fault =
            json!({"disk_error": {"target": "masters", "on": rng.pick(&["write", "sync", "sync"]), "for": "1ms"}});
        steps.push((rng.duration(end / 6, end), step_of(fault)));
    }

    let master = scene.shuffled_masters(rng).pop().filter(|_| !scene.shares_journal()).map(Targets::from);
    for (host, lines) in [(master, &OF_A_MASTER[..]), (scene.worker(rng), &OF_A_WORKER)] {
        let Some(host) = host.filter(|_| rng.ratio(2, 3)) else { continue };

        for _ in 0..rng.range(3..=8) {
            let brief = Span::millis(1 << rng.range(5..=9));
            let fault = match rng.below(6) {
                0 => json!({"disk_error": {"target": host, "on": rng.pick(&["write", "sync"]), "for": brief}}),
                1 | 2 => json!({"kill": {"target": host, "restart_after": brief}}),
                _ => json!({"power_loss": {"target": host, "restart_after": brief}}),
            };

            let moment = json!({"says": rng.pick(lines), "on": host, "within": "40s", "then": fault});
            steps.push((rng.duration(end / 6, end * 7 / 8), step_of(json!({"moment": moment}))));
        }
    }
    steps
}
