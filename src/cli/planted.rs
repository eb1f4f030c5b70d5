//! `stormglass planted`: which planted bugs storms find, how soon, and how small what shows them gets.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::ProgressBar;
use serde::Serialize;

use super::failures::Failures;
use super::hunt::{Next, storms};
use super::run::Plain;
use super::shrink::{self, Shrunk};
use super::trials::{Search, scenario_of, small};
use super::{BAD_INPUT, os, run, store};
use crate::base::Seed;
use crate::base::planted::Bug;
use crate::hunt::signature::signature;
use crate::oracle::Verdict;
use crate::report::table::{render, table};
use crate::sim::scenario::{Scenario, Span, planted};

const EXAMPLES: &str = "\
Plants one bug after the other and runs the storms that come with the program until enough of them have failed; then it makes the smallest of those as small as it can. A failure counts only if the same seed passes without the bug. A hunt that finds no planted bug says little when it finds no other. The exit code is 0 if all of them were found, else 13.

Examples:
  stormglass planted
  stormglass planted standby-reads late-pin --times 1
  stormglass planted --storms 500 --shrink 30s --format json";

/// So many steps are read at a glance.
const FEW: usize = 5;

/// Plant bugs, and see which of them storms find.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Their names; all of them if none is given.
    bugs: Vec<Bug>,
    /// Storms after which a bug counts as missed.
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    storms: u64,
    /// How often each is to be found.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    times: u64,
    /// Real time for making the smallest example of each smaller.
    #[arg(long, value_name = "TIME", default_value = "2m")]
    shrink: Span,
    /// The first seed; a fresh one if not given.
    #[arg(long, value_name = "N")]
    seed_base: Option<Seed>,
    /// How many runs at a time; the number of cores if not given.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Real seconds after which one run is killed.
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    patience: u64,
    /// Folder for what was found, a folder for each bug.
    #[arg(long, value_name = "DIR", default_value = "failures/planted")]
    failures: PathBuf,
    /// How the table is printed: for people, or one line of JSON for each bug as soon as it is known.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    format: Plain,
    /// No progress.
    #[arg(long, short)]
    quiet: bool,
}

/// What became of one bug.
#[derive(Debug, Serialize)]
struct Row {
    bug: &'static str,
    /// How many storms ran.
    storms: u64,
    /// How many of them found it.
    found: u64,
    /// Storms from one find to the next, the median.
    #[serde(skip_serializing_if = "Option::is_none")]
    median: Option<u64>,
    /// Processor seconds for a find; for all storms if there was none.
    cpu_seconds: f64,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    example: Option<Example>,
}

/// The smallest storm that found it.
#[derive(Debug, Serialize)]
struct Example {
    /// Which promise it broke, by which roles.
    failure: String,
    /// The scenario that was made of it.
    scenario: String,
    steps_before: usize,
    steps: usize,
    shrink_seconds: f64,
}

/// Looks for them; gives the exit code.
pub fn run(args: &Args) -> u8 {
    if !planted::POSSIBLE {
        os::err("error: this build has no planted bugs\n  = build it with the feature `planted`\n");
        return BAD_INPUT;
    }
    if let Err(error) = store::make_dir(&args.failures) {
        os::err(&format!("error: cannot write {}: {error}\n", args.failures.display()));
        return BAD_INPUT;
    }
    let Some(scenarios) = storms() else { return BAD_INPUT };
    let bugs = if args.bugs.is_empty() { &Bug::ALL[..] } else { &args.bugs };
    let base = args.seed_base.unwrap_or_else(|| Seed(store::fresh_seed()));
    let (interrupted, bar) = (os::interrupts(), run::bar(bugs.len(), args.quiet));
    let mut rows = Vec::new();
    for bug in bugs.iter().take_while(|_| !interrupted()) {
        let row = hunted(*bug, args, (&scenarios, base), &interrupted, &bar);
        if args.format == Plain::Json {
            os::json(&row);
        }
        rows.push(row);
        bar.inc(1);
    }
    bar.finish_and_clear();
    if args.format == Plain::Text {
        os::out(&told(&rows));
    }
    let all = rows.len() == bugs.len() && rows.iter().all(|row| row.found > 0);
    if all { 0 } else { Verdict::Vacuous.exit_code() }
}

/// Looks for one.
fn hunted(
    bug: Bug,
    args: &Args,
    (scenarios, base): (&[Scenario], Seed),
    interrupted: &(dyn Fn() -> bool + Sync),
    bar: &ProgressBar,
) -> Row {
    let (before, limit, found) = (os::children_time(), Duration::from_secs(args.patience), AtomicU64::new(0));
    let folder = args.failures.join(bug.name());
    let mut failures = Failures::new(&folder, limit);
    let due = (0..args.storms).take_while(|_| found.load(Ordering::Relaxed) < args.times && !interrupted());
    let (mut ran, mut finds) = (0, Vec::new());
    os::each(
        due.map(|number| Next::new(scenarios, (base, None), number, Some(bug))),
        args.jobs.unwrap_or_else(os::cores),
        |next| {
            let outcome = next.run(limit);
            // A run that was cut short shows nothing, and neither does a seed that fails without the bug.
            let control = || Next { plant: None, ..next }.run(limit).as_declared();
            let failure = signature(&outcome).filter(|_| outcome.verdict != Verdict::OverBudget && control());
            found.fetch_add(u64::from(failure.is_some()), Ordering::Relaxed);
            (outcome, failure, next)
        },
        |(outcome, failure, next)| {
            ran += 1;
            bar.set_message(format!("{bug}: {ran} storms"));
            let Some(name) = failure else { return };
            if let Err(error) = failures.keep(&name, (next.scenario, next.seed, next.plant), &outcome) {
                os::lost(&folder.join(&name).to_string_lossy(), &error);
            }
            finds.push(next.number);
        },
    );
    let spent = os::children_time().saturating_sub(before);
    let found = found.into_inner();
    let example = failures.least().map(|name| scenario_of(&folder.join(name).to_string_lossy()));
    let example = example.and_then(|path| {
        let (begun, out) = (os::now(), small(&path));
        bar.set_message(format!("{bug}: found, and getting smaller"));
        let shrunk =
            shrink::smallest(&path, &Search::quiet(path.clone(), args.patience), args.shrink, &out, interrupted)?;
        let Shrunk { failure, before: steps_before, now: steps, .. } = shrunk;
        let scenario = out.to_string_lossy().into_owned();
        Some(Example { failure, scenario, steps_before, steps, shrink_seconds: tenths(begun.elapsed()) })
    });
    let cpu_seconds = tenths(spent / found.max(1) as u32);
    Row { bug: bug.name(), storms: ran, found, median: median(finds), cpu_seconds, example }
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

/// The table, and what it comes to.
fn told(rows: &[Row]) -> String {
    let cells = |row: &Row| {
        let storms = row.median.map_or_else(|| format!("not in {}", row.storms), |median| median.to_string());
        let mut cells = vec![row.bug.to_owned(), storms, format!("{:.0}", row.cpu_seconds)];
        if let Some(Example { failure, steps_before, steps, shrink_seconds, .. }) = &row.example {
            cells.extend([
                steps_before.to_string(),
                steps.to_string(),
                format!("{shrink_seconds:.0}"),
                failure.clone(),
            ]);
        }
        cells
    };
    let columns = ["BUG", "STORMS", "CPU S", "STEPS", "SHRUNK", "IN S", "FOUND AS"];
    let found = rows.iter().filter(|row| row.found > 0).count();
    let small = rows.iter().filter_map(|row| row.example.as_ref()).filter(|one| one.steps <= FEW).count();
    let table = render(&table("planted", &columns, rows.iter().map(cells).collect()), 0);
    format!("{table}\n{found} of {} planted bugs found, {small} of them shown in {FEW} steps or fewer\n", rows.len())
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
