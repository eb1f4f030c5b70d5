//! Many runs of `stormglass run`: scenarios and seeds, each run in a child process, told in their order.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::os::{self, Surroundings};
use super::run::{Args, Format, bar};
use crate::base::Seed;
use crate::outcome::Outcome;
use crate::outcome::signature::signature;
use crate::outcome::totals::Totals;
use crate::report::{ci, run as report, sweep};
use crate::scenario::Scenario;
use crate::search::children::{self, Trial};
use crate::search::failures::Failures;
use crate::search::results::FailOn;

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

/// Runs every seed of every scenario; gives the exit code.
pub fn run(scenarios: &[Scenario], args: &Args) -> u8 {
    let seeds = |scenario: &Scenario| match args.seeds {
        Some(seeds) => seeds.all(),
        None => vec![args.seed.or(scenario.spec.seed).unwrap_or_default()],
    };
    let runs: Vec<(&Scenario, Seed)> =
        scenarios.iter().flat_map(|scenario| seeds(scenario).into_iter().map(move |seed| (scenario, seed))).collect();
    let bar = bar(runs.len(), args.quiet);
    let limit = Duration::from_secs(args.patience);
    let plant: Vec<String> = args.plant.iter().flat_map(|bug| ["--plant".into(), bug.to_string()]).collect();
    let one = |(number, (scenario, seed)): (usize, (&Scenario, Seed))| {
        let trial = Trial { scenario, engine: args.engine, seed };
        (
            number,
            FailOn::apply(
                args.fail_on,
                children::run_with(&trial, plant.clone(), None, &Surroundings::default(), limit),
            ),
        )
    };
    let mut failures = args.failures.as_deref().map(|folder| Failures::new(folder, limit));
    // Those that came before their turn wait for it.
    let (mut early, mut outcomes, mut bad) = (BTreeMap::new(), Vec::new(), 0);
    let jobs = args.jobs.unwrap_or_else(os::cores);
    os::each(runs.iter().copied().enumerate(), jobs, one, |(number, outcome)| {
        if !outcome.as_declared() {
            bad += 1;
            if !args.quiet {
                let line = report::headline(&outcome, os::err_paint());
                bar.suspend(|| os::err_painted(&format!("{line}\n")));
            }
            if let Some(failures) = &mut failures {
                bar.suspend(|| keep(failures, runs[number].0, &outcome, args));
            }
        }
        bar.set_message(format!("{bad} not as declared"));
        bar.inc(1);
        early.insert(number, outcome);
        while let Some(next) = early.remove(&outcomes.len()) {
            if args.format == Format::Json {
                os::json(&Told::new(&next));
            }
            outcomes.push(next);
        }
    });
    bar.finish_and_clear();
    outcomes.extend(early.into_values());
    let cases = || -> Vec<ci::Case> { outcomes.iter().map(|outcome| ci::Case::of(outcome, &os::program())).collect() };
    match args.format {
        Format::Text => os::painted(&sweep::summary(&outcomes, &os::program(), os::out_paint())),
        Format::Json => {}
        Format::Junit => os::out(&ci::junit_with(&cases(), &Totals::of(&outcomes))),
        Format::Markdown => os::out(&(ci::markdown(&cases()) + &ci::coverage(&Totals::of(&outcomes)))),
    }
    sweep::exit_code(&outcomes)
}

/// Keeps a run that did not end as declared among the failures.
pub fn keep(failures: &mut Failures, scenario: &Scenario, outcome: &Outcome, args: &Args) {
    let Some(name) = signature(outcome) else { return };
    if let Err(error) = failures.keep(&name, (scenario, outcome.seed, args.plant), outcome) {
        os::lost(&name, &error);
    }
}
