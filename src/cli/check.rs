//! `stormglass check`: is a run the same run in another process?
//!
//! The second process gets another working directory and another environment, and addresses are random in each. Whatever
//! leaks from there into a run shows as the first difference of the two traces.

use serde_json::json;

use super::run::Plain;
use super::seeds::Seeds;
use super::timeout::Timeout;
use super::{os, run, system};
use crate::base::Seed;
use crate::driver::{Input, Run, Start, SystemUnderTest, repeat};
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
Runs each seed in two child processes and compares their traces. If they differ, it prints the first differing event with its context, keeps both traces, and exits with code 14. The verdict of a run is ignored, as long as the run leaves a trace.

Examples:
  stormglass check shop --seeds 0..5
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
    /// Output format.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    pub format: Plain,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Wall-clock time after which one run is killed, such as 90s or 20m.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "5m")]
    pub timeout: Timeout,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

/// Checks; gives the exit code.
pub fn run(args: &Args) -> u8 {
    system::carry_out(&args.scenarios, &args.upstream, |system| system.check(args))
}

/// A seed that was not shown to be deterministic.
pub struct Doubt {
    pub seed: Seed,
    /// Whether its two runs differ. Otherwise a run has left no trace to compare.
    pub differs: bool,
    pub message: String,
}

/// The line of JSON for a scenario, of which `seeds` seeds were checked.
pub fn print_json(scenario: &str, seeds: usize, doubts: &[Doubt]) {
    let listed = |differs: bool| {
        let own = doubts.iter().filter(|doubt| doubt.differs == differs);
        Vec::from_iter(own.map(|doubt| json!({"seed": doubt.seed.0, "message": doubt.message})))
    };
    os::json(&json!({
        "scenario": scenario,
        "seeds": seeds,
        "deterministic": seeds - doubts.len(),
        "nondeterministic": listed(true),
        "undecided": listed(false),
    }));
}

/// The last line of a scenario's check. A seed is undecided if a run of it has left no trace, as after a timeout.
pub fn counts(all: usize, differing: usize, undecided: usize) -> String {
    let mut parts = Vec::new();

    if differing > 0 {
        parts.push(format!("{differing} of {all} seeds are nondeterministic"));
    } else if undecided < all {
        parts.push(format!("{} of {all} seeds are deterministic", all - undecided));
    }
    if undecided > 0 {
        parts.push(format!("{undecided} of {all} seeds left no trace to compare"));
    }
    parts.join("; ")
}

/// Runs each seed of a scenario twice, whatever its verdict. Returns one run for each seed, which says so if the two differ.
pub fn run_twice<S: SystemUnderTest>(
    system: &S,
    scenario: usize,
    own_seed: Option<Seed>,
    args: &Args,
) -> Vec<Run<S::Outcome>> {
    let seeds = args.seeds.unwrap_or(Seeds::one(args.seed.or(own_seed).unwrap_or_default())).all();
    let bar = run::bar(seeds.len(), args.quiet);

    let twice = |seed| {
        let input = Input::new(scenario, seed);
        (seed, repeat(system, &input, system.run(&input, &Start::default())))
    };
    let mut runs = Vec::new();
    os::each(seeds, args.jobs.unwrap_or_else(os::cores), twice, |run| {
        bar.inc(1);
        runs.push(run);
    });
    bar.finish_and_clear();

    runs.sort_by_key(|(seed, _)| *seed);
    runs.into_iter().map(|(_, run)| run).collect()
}
