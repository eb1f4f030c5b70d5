//! `stormglass check`: is a run the same run in another process?
//!
//! The second process gets another working directory and another environment, and addresses are random in each. Whatever
//! leaks from there into a run shows as the first difference of the two traces.

use std::path::PathBuf;
use std::time::Duration;

use super::os::{self, Surroundings};
use super::seeds::Seeds;
use super::{BAD_INPUT, executables, run, scenario};
use crate::base::{Seed, visible};
use crate::oracle::{Verdict, Violation};
use crate::outcome::Outcome;
use crate::report::{run as report, sweep};
use crate::search::check::{CONTEXT, compare, judged};
use crate::search::children::{self, Trial};
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
Runs each seed in two child processes and compares their traces. If they differ, it prints the first differing event with its context, keeps both traces, and exits with code 14. The verdict of a run is ignored, as long as the run leaves a trace.

Examples:
  stormglass check goosefs-leader-crash --seed 7
  stormglass check goosefs-leader-crash --seeds 0..20
  stormglass check scenarios/storms --seeds 0..100
  stormglass check goosefs-leader-crash --seed 7 --engine turmoil";

/// Check determinism: run each seed twice and compare the traces.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, scenario names, or folders of scenarios.
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Random seed [default: the scenario's, or 0].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub seed: Option<Seed>,
    /// Range of seeds: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<Seeds>,
    /// Simulation engine; see `stormglass engines`.
    #[arg(long, value_name = "ENGINE", default_value_t)]
    pub engine: EngineKind,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Wall-clock seconds after which one run is killed.
    #[arg(long = "timeout", alias = "patience", value_name = "SECONDS", default_value_t = 300)]
    patience: u64,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

/// What came of one seed.
struct Checked {
    /// The first run, with the difference as its violation if there is one.
    outcome: Outcome,
    /// What to tell; empty if the runs are the same.
    difference: String,
}

/// Checks; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let timeout = Duration::from_secs(args.patience);
    if let Some(code) = executables::with(&args.scenarios, timeout, |all| executables::check(all, args)) {
        return code;
    }
    let Some(scenarios) = scenario::open_all(&args.scenarios) else { return BAD_INPUT };
    if !run::available(args.engine) {
        return BAD_INPUT;
    }
    let bar = run::bar(args.seeds.map_or(1, |seeds| seeds.all().len()) * scenarios.len(), args.quiet);
    let jobs = args.jobs.unwrap_or_else(os::cores);
    let mut differ: Vec<Outcome> = Vec::new();
    for scenario in &scenarios {
        let seeds = args.seeds.unwrap_or(Seeds::one(args.seed.or(scenario.spec.seed).unwrap_or_default()));
        let mut all: Vec<Checked> = Vec::new();
        os::each(
            seeds.all(),
            jobs,
            |seed| check(&Trial { scenario, engine: args.engine, seed }, timeout),
            |checked| {
                if !checked.difference.is_empty() {
                    bar.suspend(|| os::painted(&format!("{}\n\n", checked.difference)));
                }
                bar.inc(1);
                all.push(checked);
            },
        );
        bar.suspend(|| conclude(&all));
        differ.extend(all.into_iter().filter(|checked| !checked.difference.is_empty()).map(|checked| checked.outcome));
    }
    bar.finish_and_clear();
    sweep::exit_code(&differ)
}

/// Tells what came of a scenario.
fn conclude(all: &[Checked]) {
    let paint = os::out_paint();
    let differ = all.iter().filter(|checked| !checked.difference.is_empty()).count();
    let name = all.first().map_or("", |checked| checked.outcome.scenario.as_str());
    let word = if differ == 0 {
        paint.good(&format!("{} of {} seeds are deterministic", all.len(), all.len()))
    } else {
        paint.bad(&format!("{differ} of {} seeds are nondeterministic", all.len()))
    };
    os::painted(&format!("{}: {word}\n", paint.strong(&visible(name))));
    if let ([one], 0) = (all, differ) {
        os::out(&format!("trace {}\n", one.outcome.trace_hash));
    }
}

fn check(trial: &Trial<'_>, limit: Duration) -> Checked {
    let seed = trial.seed;
    let trace = |side: &str| os::scratch(&format!("{seed}-{side}.trace"));
    let (left_trace, right_trace) = (trace("left"), trace("right"));
    let elsewhere = Surroundings {
        dir: Some(std::path::absolute("/").unwrap_or_else(|_| PathBuf::from("."))),
        env: vec![("STORMGLASS_NOISE".into(), "x".repeat(997)), ("TZ".into(), "Pacific/Chatham".into())],
        ..Surroundings::default()
    };
    let left = children::run(trial, Some(&left_trace), &Surroundings::default(), limit);
    let right = children::run(trial, Some(&right_trace), &elsewhere, limit);
    let kept = [&left_trace, &right_trace];
    if os::anything_lost() {
        // Half a trace shows nothing, and takes room where there is none.
        kept.into_iter().for_each(|path| os::remove(path));
        let violation = Violation::NothingChecked { what: "its trace could not be written".into() };
        let difference = format!("seed {seed}: {violation}");
        return Checked {
            outcome: Outcome { verdict: Verdict::Vacuous, violations: vec![violation], ..left },
            difference,
        };
    }
    let compared = os::lines(&left_trace)
        .and_then(|l| os::lines(&right_trace).map(|r| (l, r)))
        .and_then(|(l, r)| compare((&left, l), (&right, r), CONTEXT));
    let (verdict, violations) = match compared {
        Ok(None) if left.events == 0 => {
            let own = left.violations.first().map(ToString::to_string).unwrap_or_default();
            let what = format!("the run left no trace to compare. {own}");
            (Verdict::Vacuous, vec![Violation::NothingChecked { what }])
        }
        Ok(None) => {
            kept.into_iter().for_each(|path| os::remove(path));
            return Checked { outcome: left, difference: String::new() };
        }
        Ok(Some(mismatch)) => (Verdict::Nondeterministic, judged(&left, &right, Some(&mismatch))),
        Err(error) => {
            // A run that crashed before its trace was there: its own violation says more than the missing file.
            let own = left.violations.first().or(right.violations.first()).map(ToString::to_string);
            let message = own.unwrap_or_else(|| format!("a trace cannot be read: {error}"));
            (Verdict::Crash, vec![Violation::Crashed { message }])
        }
    };
    let difference: Vec<String> = violations.iter().map(ToString::to_string).collect();
    let outcome = Outcome { verdict, violations, violation_counts: Vec::new(), violation_times: Vec::new(), ..left };
    let headline = report::headline(&outcome, os::out_paint());
    let traces = format!("traces: {} {}", left_trace.display(), right_trace.display());
    Checked { difference: format!("{headline}\n{}\n{traces}", visible(&difference.join("\n"))), outcome }
}
