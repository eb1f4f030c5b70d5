//! Why a scenario fails: which of its steps it needs, and when they must come.
//!
//! Each step is left out once, and moved until the scenario passes. Whether one fails is the caller's to find out.

use std::time::Duration;

use serde_json::{Value, json};

use super::shrink::{acts, without};
use crate::harness::value::Span;

/// Tells of each scenario whether it fails in the same way.
pub type Fails<'a> = &'a mut dyn FnMut(&[Value]) -> Vec<bool>;

/// A step is moved so far at most.
const FAR: Duration = Duration::from_secs(51);
/// An edge is found to so much.
const CLOSE: Duration = Duration::from_millis(50);
/// So many other seeds are tried for a passing run.
const NEAR_SEEDS: u64 = 4;
/// So many moves of a step run side by side.
const TRIES_AT_ONCE: usize = 4;

/// What is known of one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Its place among the steps.
    pub at: usize,
    /// How much earlier it may come; none if that never mattered.
    pub earlier: Option<Duration>,
    /// How much later.
    pub later: Option<Duration>,
}

/// The steps without which the scenario passes, each with its room.
pub fn explain(scenario: &Value, fails: Fails<'_>) -> Vec<Part> {
    let steps = scenario["steps"].as_array().map_or(&[][..], Vec::as_slice);
    let own: Vec<usize> = (0..steps.len()).filter(|at| acts(&steps[*at])).collect();
    let less: Vec<Value> = own.iter().map(|at| without(scenario, &format!("/steps/{at}"))).collect();
    let needed = own.iter().zip(fails(&less)).filter(|(_, fails)| !fails).map(|(at, _)| *at);
    needed
        .map(|at| Part {
            at,
            earlier: room(&|by| moved(scenario, at, -by), fails),
            later: room(&|by| moved(scenario, at, by), fails),
        })
        .collect()
}

/// How a scenario that may pass differs from one that fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The step at this place comes so much earlier.
    Earlier(usize, Duration),
    /// The step at this place comes so much later.
    Later(usize, Duration),
    /// The same steps have this seed.
    Seed(u64),
    /// The step at this place is left out.
    Without(usize),
}

/// The scenarios just outside of the rooms of these steps, and then those that differ more.
/// One with the same faults is nearer than one that lacks a fault, since both runs then log the usual errors of that fault.
pub fn neighbours(scenario: &Value, parts: &[Part]) -> Vec<(Change, Value)> {
    let mut shifts = Vec::new();
    for part in parts {
        shifts.extend(part.earlier.map(|room| (-((room + CLOSE).as_millis() as i64), part.at)));
        shifts.extend(part.later.map(|room| ((room + CLOSE).as_millis() as i64, part.at)));
    }
    shifts.sort_by_key(|(by, _)| by.abs());

    let mut all = Vec::new();
    for (by, at) in shifts {
        let time = Duration::from_millis(by.unsigned_abs());
        let change = if by < 0 { Change::Earlier(at, time) } else { Change::Later(at, time) };
        all.extend(moved(scenario, at, by).map(|moved| (change, moved)));
    }
    for later in 1..=NEAR_SEEDS {
        let seed = scenario["seed"].as_u64().unwrap_or_default().wrapping_add(later);
        let mut reseeded = scenario.clone();
        reseeded["seed"] = seed.into();
        all.push((Change::Seed(seed), reseeded));
    }
    for part in parts.iter().rev() {
        all.push((Change::Without(part.at), without(scenario, &format!("/steps/{}", part.at))));
    }
    all
}

/// The window of a step that came `at`, to follow "fails only if it comes".
pub fn window(part: &Part, at: Duration) -> String {
    let (before, after) = (|by| at.saturating_sub(by).as_secs_f64(), |by: Duration| (at + by).as_secs_f64());
    match (part.earlier, part.later) {
        (Some(earlier), Some(later)) => format!(" between {:.2} s and {:.2} s", before(earlier), after(later)),
        (Some(earlier), None) => format!(" at {:.2} s or later", before(earlier)),
        (None, Some(later)) => format!(" by {:.2} s", after(later)),
        (None, None) => ", at any time".into(),
    }
}

/// How far a step can be moved one way: as far as that still fails, if some way further it does not.
fn room(moved: &dyn Fn(i64) -> Option<Value>, fails: Fails<'_>) -> Option<Duration> {
    let close = CLOSE.as_millis() as i64;
    let steps = std::iter::successors(Some(close), |by| Some(by * 2)).take_while(|by| *by <= FAR.as_millis() as i64);
    let tries: Vec<(i64, Value)> = steps.filter_map(|by| Some((by, moved(by)?))).collect();

    // The tries beyond the first one that passes would change nothing.
    let mut found = tries.chunks(TRIES_AT_ONCE).flat_map(|chunk| {
        let scenarios = Vec::from_iter(chunk.iter().map(|(_, scenario)| scenario.clone()));
        fails(&scenarios)
    });
    let passes = found.position(|fails| !fails)?;
    let (mut inside, mut outside) = (if passes == 0 { 0 } else { tries[passes - 1].0 }, tries[passes].0);
    while outside - inside > close {
        let middle = i64::midpoint(inside, outside);
        let still = moved(middle).is_some_and(|scenario| fails(&[scenario]) == [true]);
        if still { inside = middle } else { outside = middle }
    }
    Some(Duration::from_millis(inside as u64))
}

/// The scenario with a step so many milliseconds later; those behind it keep their times where a wait between them allows.
fn moved(scenario: &Value, at: usize, by: i64) -> Option<Value> {
    let mut scenario = scenario.clone();
    let steps = scenario["steps"].as_array_mut()?;
    let wait =
        |step: Option<&Value>| step?.get("wait")?.as_str()?.parse::<Span>().ok().map(|span| span.0.as_millis() as i64);
    let write = |ms: i64| json!({"wait": Span::millis(ms as u64).to_string()});
    let before = at.checked_sub(1).and_then(|before| wait(steps.get(before)));
    let begins = before.unwrap_or(0) + by;
    if begins < 0 {
        return None;
    }
    if let Some(after) = wait(steps.get(at + 1)) {
        steps[at + 1] = write((after - by).max(1));
    }
    match before {
        Some(_) => steps[at - 1] = write(begins.max(1)),
        None => steps.insert(at, write(begins.max(1))),
    }
    Some(scenario)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a step comes, by the waits before it.
    fn time(scenario: &Value, key: &str) -> Option<u64> {
        let mut now = 0;
        for step in scenario["steps"].as_array()? {
            match step.get("wait").and_then(Value::as_str) {
                Some(wait) => now += wait.parse::<Span>().ok()?.0.as_millis() as u64,
                None if step.get(key).is_some() => return Some(now),
                None => {}
            }
        }
        None
    }

    #[test]
    fn the_step_that_matters_has_its_window() {
        let steps =
            json!([{"wait": "30s"}, {"freeze": "worker/0"}, {"wait": "10s"}, {"kill": "leader"}, {"wait": "1m"}]);
        let mut runs = 0;
        let mut fails = |all: &[Value]| {
            runs += all.len();
            all.iter().map(|one| time(one, "kill").is_some_and(|at| (38_000..=43_900).contains(&at))).collect()
        };
        let parts = explain(&json!({ "steps": steps }), &mut fails);
        let [Part { at: 3, earlier: Some(earlier), later: Some(later) }] = parts[..] else { panic!("{parts:?}") };
        assert!(
            (1_950..=2_000).contains(&earlier.as_millis()) && (3_850..=3_900).contains(&later.as_millis()),
            "{parts:?}"
        );
        assert!(runs < 50, "{runs}");

        let neighbours = neighbours(&json!({ "steps": steps }), &parts);
        let times = Vec::from_iter(neighbours.iter().map(|(.., scenario)| time(scenario, "kill")));
        assert!(
            matches!(times[..], [Some(37_950..38_000), Some(43_901..=43_950), Some(40_000), .., None]),
            "{times:?}"
        );
    }

    #[test]
    fn where_time_does_not_matter_there_is_no_window() {
        let steps = json!([{"kill": "leader"}, {"wait": "10s"}]);
        let mut fails = |all: &[Value]| all.iter().map(|one| time(one, "kill").is_some()).collect();
        assert_eq!(explain(&json!({ "steps": steps }), &mut fails), [Part { at: 0, earlier: None, later: None }]);
    }
}
