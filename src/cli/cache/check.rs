//! `stormglass check` on the cache.

use stormglass_cache_sim::oracle::{Verdict, Violation};
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::report::{run as report, sweep};
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::system::Cache;

use crate::base::visible;
use crate::cli::check::{Args, Doubt, counts, print_json, run_twice};
use crate::cli::run::Plain;
use crate::cli::{BAD_INPUT, os, run};
use crate::driver::Run;

/// Checks; gives the exit code.
pub fn run(scenarios: Vec<Scenario>, args: &Args) -> u8 {
    if !run::available(args.engine) {
        return BAD_INPUT;
    }
    let system = Cache { engine: args.engine, memory: None, ..Cache::new(scenarios, args.timeout.0) };

    let mut failed = Vec::new();
    for (place, scenario) in system.scenarios.iter().enumerate() {
        let runs = run_twice(&system, place, scenario.spec.seed, args);
        let count = runs.len();
        let trace_hash = runs.first().map(|run| run.outcome.trace_hash).unwrap_or_default();

        let own: Vec<Outcome> = runs.into_iter().filter_map(failure_of).collect();
        if args.format == Plain::Json {
            print_json(&scenario.spec.name, count, &Vec::from_iter(own.iter().map(doubt_of)));
            failed.extend(own);
            continue;
        }

        for outcome in &own {
            let violations: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
            os::painted(&format!(
                "{}\n{}\n\n",
                report::headline(outcome, os::out_paint()),
                visible(&violations.join("\n"))
            ));
        }

        print_counts(&scenario.spec.name, &own, count);
        if count == 1 && own.is_empty() {
            os::out(&format!("trace {trace_hash}\n"));
        }
        failed.extend(own);
    }
    sweep::exit_code(&failed)
}

/// The outcome of a seed that was not shown to be deterministic. Its verdict does not matter otherwise.
fn failure_of(run: Run<Outcome>) -> Option<Outcome> {
    let outcome = run.outcome;

    match outcome.verdict {
        Verdict::Nondeterministic => Some(outcome),
        _ if run.fingerprint.is_some() => None,
        Verdict::Crash => Some(outcome),
        _ => {
            let own = outcome.violations.first().map(ToString::to_string).unwrap_or_default();
            let what = format!("the run left no trace to compare. {own}");
            Some(Outcome { verdict: Verdict::Vacuous, violations: vec![Violation::NothingChecked { what }], ..outcome })
        }
    }
}

fn doubt_of(outcome: &Outcome) -> Doubt {
    let message = Vec::from_iter(outcome.violations.iter().map(ToString::to_string)).join("\n");
    Doubt { seed: outcome.seed, differs: outcome.verdict == Verdict::Nondeterministic, message }
}

fn print_counts(scenario: &str, failed: &[Outcome], all: usize) {
    let paint = os::out_paint();
    let differing = failed.iter().filter(|outcome| outcome.verdict == Verdict::Nondeterministic).count();

    let line = counts(all, differing, failed.len() - differing);
    let counts = if failed.is_empty() { paint.good(&line) } else { paint.bad(&line) };
    os::painted(&format!("{}: {counts}\n", paint.strong(&visible(scenario))));
}
