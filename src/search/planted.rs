//! Scores one planted bug: how soon storms find it, and how far its plan shrinks.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::failures::{Failures, report_shrunk};
use super::hunt::Next;
use super::source;
use super::variants::{Effort, Shrunk, Variants};
use crate::base::Seed;
use crate::base::planted::Bugs;
use crate::harness::search::{child, failures};
use crate::oracle::Verdict;
use crate::outcome::signature::signature;
use crate::scenario::{Scenario, load};

/// What became of one bug.
#[derive(Debug, Serialize)]
pub struct Row {
    pub bug: String,
    /// How many storms ran.
    pub storms: u64,
    /// How many of them found it.
    pub found: u64,
    /// Storms from one find to the next, the median.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median: Option<u64>,
    /// Processor seconds for a find; for all storms if there was none.
    pub cpu_seconds: f64,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub example: Option<Example>,
}

/// The smallest storm that found it.
#[derive(Debug, Serialize)]
pub struct Example {
    /// Which promise it broke, by which roles.
    pub failure: String,
    /// The scenario that was made of it.
    pub scenario: String,
    pub steps_before: usize,
    pub steps: usize,
    pub shrink_seconds: f64,
}

/// How each bug is looked for.
pub struct Request<'a> {
    pub scenarios: &'a [Scenario],
    pub base: Seed,
    /// The most storms, and the finds that are enough.
    pub storms: u64,
    pub finds: u64,
    pub timeout: Duration,
    /// Its `time` is for shrinking.
    pub effort: Effort<'a>,
}

/// Looks for a bug. `ran` gets the number of storms so far, and `unwritten` what could not be written.
pub fn score(
    bug: Bugs,
    request: &Request<'_>,
    folder: &Path,
    ran: impl Fn(u64),
    unwritten: impl Fn(&Path, io::Error),
) -> Row {
    let (before, timeout, found) = (child::children_time(), request.timeout, AtomicU64::new(0));
    let mut kept = Failures::new(folder, timeout);
    let more = |_: &u64| found.load(Ordering::Relaxed) < request.finds && !(request.effort.interrupted)();
    let due = (0..request.storms)
        .take_while(more)
        .map(|number| Next::new(request.scenarios, (request.base, None), number, Some(bug)));
    let (mut storms, mut finds) = (0, Vec::new());
    child::each(
        due,
        request.effort.jobs,
        |next| {
            let outcome = next.run(timeout);
            // A run that was cut short shows nothing, and neither does a seed that fails without the bug.
            let control = || Next { plant: None, ..next }.run(timeout).as_declared();
            let failure = signature(&outcome).filter(|_| outcome.verdict != Verdict::OverBudget && control());
            found.fetch_add(u64::from(failure.is_some()), Ordering::Relaxed);
            (outcome, failure, next)
        },
        |(outcome, failure, next)| {
            storms += 1;
            ran(storms);
            let Some(name) = failure else { return };
            if let Err(error) = kept.keep(&name, (next.scenario, next.seed, next.plant), &outcome) {
                unwritten(&folder.join(&name), error);
            }
            finds.push(next.number);
        },
    );
    let (spent, found) = (child::children_time().saturating_sub(before), found.into_inner());
    let example = kept.shortest().and_then(|folder| {
        let (began, plan) = (Instant::now(), failures::plan(&folder));
        let (scenario, out) = (load(&plan.to_string_lossy(), &source::read).ok()?, failures::shrunk(&plan));
        let shrunk = Variants::new(scenario, None, timeout).and_then(|variants| variants.shrink(&out, &request.effort));
        let Shrunk { signature, before, after, written, .. } = shrunk.ok()?;
        let shrink_seconds = tenths(began.elapsed());
        if let Err(error) = written.and_then(|()| report_shrunk(&folder, timeout)) {
            unwritten(&out, error);
        }
        let scenario = out.to_string_lossy().into_owned();
        Some(Example { failure: signature, scenario, steps_before: before, steps: after, shrink_seconds })
    });
    let cpu_seconds = tenths(spent / found.max(1) as u32);
    Row { bug: bug.to_string(), storms, found, median: median(finds), cpu_seconds, example }
}

/// Seconds, for people.
fn tenths(time: Duration) -> f64 {
    (time.as_secs_f64() * 10.0).round() / 10.0
}

/// Storms from one find to the next: the one in the middle.
fn median(mut numbers: Vec<u64>) -> Option<u64> {
    numbers.sort_unstable();
    let before = std::iter::once(0).chain(numbers.iter().map(|number| number + 1));
    let mut gaps: Vec<u64> = numbers.iter().zip(before).map(|(number, before)| number + 1 - before).collect();
    gaps.sort_unstable();
    gaps.get(gaps.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_of_the_storms_between_two_finds() {
        for (numbers, want) in [(vec![], None), (vec![6], Some(7)), (vec![9, 0], Some(9)), (vec![4, 2, 102], Some(3))] {
            assert_eq!(median(numbers.clone()), want, "{numbers:?}");
        }
    }
}
