//! Crashes and disk errors of one host at the disk calls that make, rename or remove a file, so that recovery meets every half-made state.

use std::time::Duration;

use serde_json::json;

use super::{Scene, step_of};
use crate::base::Stream;
use crate::cache::scenario::{Scenario, Span, Step, Targets};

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

/// The steps with their times before `end`. None on Kubernetes, where each crash would double a kubelet's back-off.
pub(super) fn draw(scenario: &Scenario, scene: &Scene, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    let mut steps = Vec::new();
    if scene.on_kubernetes() || !scenario.spec.workload.writes() {
        return steps;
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
