//! Many runs of `stormglass run`: scenarios and seeds, each run in a child process, told in their order.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::outcome::totals::Totals;
use stormglass_cache_sim::report::{ci, run as report, sweep};
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::results::Results;
use stormglass_cache_sim::search::system::Cache;

use crate::cli::os;
use crate::cli::run::{Args, Format, bar};
use crate::cli::seeds::Seeds;
use crate::cli::summary::print_problems;
use crate::driver::{self, Execution, Input, Summary, SystemUnderTest};

/// An outcome as one line of JSON, with the command that shows it again.
#[derive(Serialize)]
pub struct Told<'a> {
    #[serde(flatten)]
    outcome: &'a Outcome,
    reproduce: String,
}

impl<'a> Told<'a> {
    /// Of a run.
    pub fn new(outcome: &'a Outcome) -> Self {
        Self { outcome, reproduce: outcome.reproduce(&os::program()) }
    }
}

/// The scenarios, as these arguments run them.
pub fn system(scenarios: Vec<Scenario>, args: &Args) -> Cache {
    Cache {
        scenarios,
        engine: args.engine,
        plant: args.plant,
        fail_on: args.fail_on,
        known: args.known.clone(),
        timeout: args.timeout.0,
        memory: None,
        warm: Default::default(),
    }
}

/// Runs every seed of every scenario; gives the exit code.
pub fn run(scenarios: Vec<Scenario>, args: &Args) -> u8 {
    let mut inputs = Vec::new();
    for (place, scenario) in scenarios.iter().enumerate() {
        let seeds = args.seeds.unwrap_or(Seeds::one(args.seed.or(scenario.spec.seed).unwrap_or_default()));
        inputs.extend(seeds.all().into_iter().map(|seed| Input::new(place, seed)));
    }

    let bar = bar(inputs.len(), args.quiet);
    let execution = Execution {
        jobs: args.jobs.unwrap_or_else(os::cores),
        repeat_every: None,
        failures: args.failures.as_deref(),
        replaces_plans: false,
        interrupted: &os::is_unread,
    };

    // Those that end before their turn wait for it.
    let mut early = BTreeMap::new();
    let mut outcomes = Vec::new();
    let mut failed = 0;
    let mut results = Results::default();
    let system = system(scenarios, args);
    driver::sweep(&system, inputs, &execution, |finished| {
        results.add(&system.record(&finished), Duration::ZERO);

        let outcome = finished.run.outcome;
        if !outcome.as_declared() {
            failed += 1;
            if !args.quiet {
                bar.suspend(|| os::err_painted(&format!("{}\n", report::headline(&outcome, os::err_paint()))));
            }
        }
        if let Some((folder, error)) = &finished.unsaved {
            bar.suspend(|| os::lost(&folder.to_string_lossy(), error));
        }
        bar.set_message(format!("{failed} not as declared"));
        bar.inc(1);

        early.insert(finished.number, outcome);
        while let Some(next) = early.remove(&(outcomes.len() as u64)) {
            if args.format == Format::Json {
                os::json(&Told::new(&next));
            }
            outcomes.push(next);
        }
    });
    bar.finish_and_clear();

    outcomes.extend(early.into_values());

    // The scenarios are the user's choice, so a sweep owes only the faults that their storms name.
    let summary = &mut results.summary;
    if failed == 0 {
        for why in summary.judge_named_kinds() {
            summary.add_shortfall(why);
        }
    }
    print_summary(&outcomes, summary, args.format);
    print_problems(summary);
    summary.verdict().exit_code()
}

fn print_summary(outcomes: &[Outcome], summary: &Summary, format: Format) {
    let program = os::program();
    let mut cases = Vec::from_iter(outcomes.iter().map(|outcome| ci::Case::of(outcome, &program)));
    for (verdict, why) in &summary.problems {
        let failure = ci::Failure { kind: verdict.to_string(), text: why.clone(), again: String::new() };
        cases.push(ci::Case { group: "sweep".into(), name: "all seeds".into(), failure: Some(failure) });
    }

    match format {
        Format::Text => os::painted(&sweep::summary(outcomes, &program, os::out_paint())),
        Format::Json => {}
        Format::Junit => os::out(&ci::junit_with(&cases, &Totals::of(outcomes))),
        Format::Markdown => os::out(&(ci::markdown(&cases) + &ci::coverage(&Totals::of(outcomes)))),
    }
}
