//! `stormglass compare`: the same seeds on every engine that this build has.

use serde::Serialize;
use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::compare::{Comparison, Distribution, Opinion, distributions};
use stormglass_cache_sim::report::engines::comparison;
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::children::{self, Trial};

use super::os::{self, Surroundings};
use super::run::Plain;
use super::seeds::Seeds;
use super::timeout::Timeout;
use super::{BAD_INPUT, run, scenario};
use crate::base::Seed;
use crate::world::engine::EngineKind;

/// Engines do not agree.
const DISAGREEMENT: u8 = 18;

const EXAMPLES: &str = "\
Runs each seed once on each engine, in separate processes. Verdicts and violated invariants must agree; otherwise it names the first oracle that differs and exits with code 18. A run in which an engine skipped a fault is not compared; if nothing was compared, the exit code is 17. The same seed gives a different schedule on each engine, so operations, failover times and final states are shown but not compared.

Examples:
  stormglass compare goosefs-leader-crash --seeds 0..20
  stormglass compare goosefs-leader-crash --seeds 0..20 --engines glass,turmoil
  stormglass compare goosefs-leader-crash --seeds 0..20 --format json > opinions.jsonl";

/// Run the same seeds on several engines and compare the verdicts.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario file or name.
    scenario: String,
    /// Range of seeds: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B", default_value = "0..10")]
    seeds: Seeds,
    /// Engines to compare, separated by commas; `live` is real processes [default: all simulators in this build].
    #[arg(long, value_name = "ENGINES", value_delimiter = ',')]
    engines: Vec<EngineKind>,
    /// Output format: a table, or one JSON line per seed and a last one with the failover times.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    format: Plain,
    /// Print no progress.
    #[arg(long, short)]
    quiet: bool,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Wall-clock time after which one run is killed and counts as over budget, such as 90s or 20m.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "10m")]
    pub timeout: Timeout,
}

#[derive(Serialize)]
struct Times<'a> {
    distributions: &'a [Distribution],
}

/// Compares; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(scenario) = scenario::open(&args.scenario) else { return BAD_INPUT };
    let Some(engines) = engines(args, &scenario) else { return BAD_INPUT };
    let all = opinions(&scenario, &engines, args);
    let times = distributions(&all);
    match args.format {
        Plain::Text => os::painted(&comparison(&scenario.spec.name, &all, &times, os::out_paint())),
        Plain::Json => {
            all.iter().for_each(os::json);
            os::json(&Times { distributions: &times });
        }
    }
    exit_code(&all)
}

fn exit_code(all: &[Comparison]) -> u8 {
    if all.iter().any(|c| c.disagreement.is_some()) {
        DISAGREEMENT
    } else if all.iter().any(Comparison::compared) {
        0
    } else {
        Verdict::Skipped.exit_code()
    }
}

/// The engines to ask; none if there are not two, or one of them is not here.
fn engines(args: &Args, scenario: &Scenario) -> Option<Vec<EngineKind>> {
    let mut engines = if args.engines.is_empty() { EngineKind::built() } else { args.engines.clone() };
    engines.sort();
    engines.dedup();
    if !engines.iter().all(|engine| run::can_run(*engine, scenario)) {
        return None;
    }
    if engines.len() < 2 {
        os::err(
            "error: comparing needs two engines; use `--engines glass,live`, or `cargo run --features second-opinions -- compare ...`\n",
        );
        return None;
    }
    Some(engines)
}

/// One comparison per seed, in the order of seeds.
fn opinions(scenario: &Scenario, engines: &[EngineKind], args: &Args) -> Vec<Comparison> {
    let seeds = args.seeds.all();
    let trials: Vec<(Seed, EngineKind)> =
        seeds.iter().flat_map(|seed| engines.iter().map(|engine| (*seed, *engine))).collect();
    let bar = run::bar(trials.len(), args.quiet);
    let limit = args.timeout.0;
    let program = os::program();
    let mut found: Vec<(Seed, Opinion)> = Vec::new();
    let one = |(seed, engine)| {
        let (outcome, _) =
            children::run(&Trial { scenario, engine, seed }, Vec::new(), None, &Surroundings::default(), limit);
        (seed, Opinion::of(&outcome, &program))
    };
    os::each(trials, args.jobs.unwrap_or_else(os::cores), one, |opinion| {
        bar.inc(1);
        found.push(opinion);
    });
    bar.finish_and_clear();
    let of =
        |seed: &Seed| found.iter().filter(|(other, _)| other == seed).map(|(_, opinion)| opinion.clone()).collect();
    seeds.iter().map(|seed| Comparison::new(*seed, of(seed))).collect()
}
