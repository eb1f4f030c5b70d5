//! Repeats rare sequences and lets them overlap with a failover, so that they meet the state that is left over from the first time.

use std::time::Duration;

use serde_json::json;

use super::step_of;
use crate::base::Stream;
use crate::scenario::{Span, Step};

type Timed = Vec<(Duration, Step)>;

/// The sequence that `draw` fits into a time. One time in three it comes twice, on the same hosts, in the two halves of the time until `end`.
pub(super) fn once_or_twice(end: Duration, rng: &mut Stream, draw: impl Fn(Duration, &mut Stream) -> Timed) -> Timed {
    let once = draw(end, &mut rng.clone());
    let mut twice = draw(end / 2, rng);
    if !rng.ratio(1, 3) || twice.len() < once.len() {
        return once;
    }

    for (at, step) in twice.clone() {
        twice.push((at + end / 2, step));
    }
    twice
}

/// One time in three, the leader fails within seconds of a step of a sequence. A command holds up the steps, so the fault is a trigger.
pub(super) fn overlap(sequence: &[(Duration, Step)], rng: &mut Stream) -> Option<(Duration, Step)> {
    let (at, _) = rng.pick(sequence).filter(|_| rng.ratio(1, 3))?;
    let lasting = Span::millis(1 << rng.range(7..=14));

    let fault = if rng.ratio(1, 2) {
        json!({"kill": {"target": "leader", "restart_after": lasting}})
    } else {
        json!({"partition": {"from": "leader", "to": "masters", "for": lasting}})
    };
    let moment = json!({"says": "disk ", "nth": rng.range(1..=8), "on": "masters", "within": "20s", "then": fault});
    Some((*at, step_of(json!({"moment": moment}))))
}

/// One fault in eight comes again on the same hosts, while they recover from it.
pub(super) fn echo(at: Duration, step: &Step, rng: &mut Stream) -> Option<(Duration, Step)> {
    let lasting = step.fault()?.lasting().filter(|_| rng.ratio(1, 8))?;
    let pause = Duration::from_millis(1 << rng.range(3..=13));

    Some((at + lasting.0 + pause, step.clone()))
}
