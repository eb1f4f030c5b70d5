//! Faults that leave a component with wrong state in its memory, and the calm in which that state lasts until the checks.
//!
//! A leader that has given a file up, or a controller that has missed a deletion, is right again after its next restart. A storm that
//! restarts everything again and again hides such bugs.

use std::time::Duration;

use serde_json::json;

use super::{Scene, chance, step_of};
use crate::base::{Seed, Stream};
use crate::scenario::{Fault, Odds, Role, Span, Step, Storm};

/// Whether the seed's storm lets one leader lead throughout.
pub(super) fn spares_masters(storm: &Storm, seed: Seed) -> bool {
    // The storms that may destroy data are few, and rollbacks need them all.
    super::losses::is_lossless(storm, seed) && chance(seed, "spares masters", 0).ratio(2, 5)
}

/// Whether a fault is aimed at the masters, or stops them together with its target.
pub(super) fn hits_masters(fault: &Fault, scene: &Scene) -> bool {
    let takes_the_node = matches!(fault, Fault::PowerLoss(_)) || fault.refuses_writes();
    matches!(scene.role(fault.target()), Some(Role::Master | Role::ZooKeeper))
        || scene.on_kubernetes() && takes_the_node
}

/// In a third of the storms: a store fails from the beginning. The cache lists a directory only once, and remembers what it got.
pub(super) fn first_outage(scene: &Scene, rng: &mut Stream) -> Option<(Duration, Step)> {
    let (store, _) = scene.store(rng).filter(|_| rng.ratio(1, 3))?;
    let fault = json!({"store_fails": {"target": store, "answers": "error", "for": Span::secs(rng.range(2..=15))}});

    // The mount point itself may be listed before it.
    let moment = json!({"says": "request store", "nth": rng.range(1..=4), "within": "2m", "then": fault});
    Some((Duration::ZERO, step_of(json!({"moment": moment}))))
}

/// In two thirds of the storms: an outage that lasts until about their `end`, and for longer than its peers wait.
pub(super) fn last_outage(scene: &Scene, end: Duration, rng: &mut Stream) -> Option<(Duration, Step)> {
    // A node is missed after 50 s, an unreadable block after 20 s, and a store after 30 s.
    let lasting = Span::secs(rng.range(if scene.on_kubernetes() { 55..=80 } else { 30..=70 }));
    let at = end.checked_sub(lasting.0).filter(|_| rng.ratio(2, 3))?;

    if scene.on_kubernetes() && rng.ratio(1, 2) {
        return Some((
            at,
            step_of(json!({"partition": {"from": scene.node(rng)?, "to": "kube-apiserver", "for": lasting}})),
        ));
    }

    let workers = if rng.ratio(1, 2) { json!("workers") } else { json!(scene.worker(rng)?) };
    let fault = match rng.below(4) {
        0 => json!({"store_fails": {"target": scene.store(rng)?.0, "answers": "error", "for": lasting}}),
        1 if !scene.on_kubernetes() => json!({"kill": {"target": workers, "restart_after": lasting}}),
        2 if !scene.on_kubernetes() => json!({"partition": {"from": workers, "to": "masters", "for": lasting}}),
        _ => json!({"freeze": {"target": workers, "for": lasting}}),
    };
    // So that work is pending.
    Some((at, step_of(json!({"moment": {"says": "op * begins: complete", "within": "30s", "then": fault}}))))
}

/// In a third of the storms: faults of the API server at some of the steps that change objects, so that controllers miss or repeat the change.
pub(super) fn missed_changes(steps: &[(Duration, Step)], seed: Seed) -> Vec<(Duration, Step)> {
    let mut faults = Vec::new();
    if !chance(seed, "missed changes", 0).ratio(1, 3) {
        return faults;
    }

    for (at, step) in steps {
        let changes_objects = match step {
            Step::Run(run) => run.command.uses_kubectl(),
            other => matches!(other, Step::Fault(Fault::DeletePod(_) | Fault::Drain(_) | Fault::Taint(_))),
        };
        let mut rng = chance(seed, "missed change", at.as_millis() as u64);
        if changes_objects && rng.ratio(1, 3) {
            let answers = rng.pick(&["expired", "expired", "lost", "error"]);
            let lasting = Span::millis(1 << rng.range(8..=12));
            let at_once = step_of(json!({"api_fails": {"answers": answers, "for": lasting}}));
            faults.push((*at, if rng.ratio(1, 2) { at_once } else { interruption("request api", &mut rng) }));
        }
    }
    faults
}

/// In a third of the storms: the API server fails some requests for half of the time until `end`. Every kind of request then fails at
/// times, while no controller loses its lease and starts afresh.
pub(super) fn flaky_api(end: Duration, seed: Seed) -> Option<Step> {
    let mut rng = chance(seed, "flaky API", 0);
    let answers = rng.pick(&["error", "error", "lost"]).filter(|_| rng.ratio(1, 3))?;
    let odds = Odds { num: 1, den: 4 << rng.below(2) };
    let lasting = Span::secs(end.as_secs() / 2 + 1);

    Some(step_of(json!({"api_fails": {"answers": answers, "odds": odds, "for": lasting}})))
}

/// A fault between two of the next requests that match `says`: a controller has done half of its work.
pub(super) fn interruption(says: &str, rng: &mut Stream) -> Step {
    let answers = rng.pick(&["error", "error", "lost", "conflict"]);
    let fault = json!({"api_fails": {"answers": answers, "for": Span::millis(1 << rng.range(4..=11))}});

    step_of(json!({"moment": {"says": says, "nth": rng.range(1..=12), "within": "1m", "then": fault}}))
}
