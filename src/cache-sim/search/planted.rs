//! Scores one planted bug: how soon storms find it, and how far its plan shrinks.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use stormglass_planted::Bugs;

use super::system::Cache;
use crate::base::Seed;
use crate::driver::{self, Effort, Ending, Execution, Folders, Input, Start, SystemUnderTest, report_shrunk};
use crate::harness::search::{child, failures};
use crate::oracle::Verdict;
use crate::scenario::Scenario;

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
    pub jobs: usize,
    /// The wall-clock time for shrinking.
    pub shrink_for: Duration,
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
    /// While it shrinks, it gets the number of runs, and of the steps that are left.
    pub progress: &'a (dyn Fn(usize, usize) + Sync),
}

/// Looks for a bug. `ran` gets the number of storms so far, and `unwritten` what could not be written.
pub fn score(
    bug: Bugs,
    request: &Request<'_>,
    folder: &Path,
    ran: impl Fn(u64),
    unwritten: impl Fn(&Path, io::Error),
) -> Row {
    let control = Cache::new(request.scenarios.to_vec(), request.timeout);
    let planted = Cache { plant: Some(bug), ..Cache::new(request.scenarios.to_vec(), request.timeout) };

    let input = |number: u64| {
        let scenario = (number % request.scenarios.len() as u64) as usize;
        Input::new(scenario, Seed(request.base.0.wrapping_add(number)))
    };
    let found = AtomicU64::new(0);
    let is_over = || found.load(Ordering::Relaxed) >= request.finds || (request.interrupted)();
    let execution = Execution {
        jobs: request.jobs,
        repeat_every: None,
        failures: None,
        replaces_plans: false,
        interrupted: &is_over,
    };

    let cpu_before = child::children_time();
    let mut folders = Folders::new(folder, false);
    let mut storms = 0;
    let mut finds = Vec::new();
    driver::sweep(&planted, (0..request.storms).map(input), &execution, |finished| {
        storms += 1;
        ran(storms);

        // A run that was cut short shows nothing, and neither does a seed that fails without the bug.
        let has_failed = finished.run.ending != Ending::Passed && finished.run.outcome.verdict != Verdict::OverBudget;
        if !has_failed || control.run(&finished.input, &Start::default()).ending != Ending::Passed {
            return;
        }

        found.fetch_add(1, Ordering::Relaxed);
        finds.push(finished.number);
        if let Err((folder, error)) = folders.keep(&planted, &finished.input, &finished.run) {
            unwritten(&folder, error);
        }
    });

    let found = finds.len() as u64;
    let cpu_seconds = tenths(child::children_time().saturating_sub(cpu_before) / found.max(1) as u32);
    let example = folders.shortest().and_then(|folder| shrink(&control, &folder, request, &unwritten));
    Row { bug: bug.to_string(), storms, found, median: median(finds), cpu_seconds, example }
}

/// Shrinks the plan of a failure folder.
fn shrink(
    cache: &Cache,
    folder: &Path,
    request: &Request<'_>,
    unwritten: &impl Fn(&Path, io::Error),
) -> Option<Example> {
    let began = Instant::now();
    let plan = failures::plan(folder);
    let out = failures::shrunk(&plan);

    let system = Cache::of_plan(cache.load(&plan)?, None, request.timeout).ok()?;
    let (mut failure, _) = system.failure().ok()?;

    let is_over = || began.elapsed() >= request.shrink_for || (request.interrupted)();
    let shrunk = failure.shrink(&out, &Effort { jobs: request.jobs, is_over: &is_over, progress: request.progress });
    let shrink_seconds = tenths(began.elapsed());

    if let Err(error) = shrunk.written.and_then(|()| report_shrunk(&system, folder)) {
        unwritten(&out, error);
    }
    Some(Example {
        failure: failure.signature,
        scenario: out.to_string_lossy().into_owned(),
        steps_before: shrunk.before,
        steps: shrunk.after,
        shrink_seconds,
    })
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
