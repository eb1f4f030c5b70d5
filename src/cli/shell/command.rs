//! The subcommand: a run whose steps are typed.

use std::path::PathBuf;

use super::session::Session;
use crate::base::Seed;
use crate::cache::outcome::progress::{Progress, Silent};
use crate::cache::report::run as report;
use crate::cache::runner::{self, Options};
use crate::cache::search::children::Trial;
use crate::cache::storm;
use crate::command_line::progress::Lines;
use crate::command_line::run::{available, guarded, trace_file};
use crate::command_line::{BAD_INPUT, os, scenario};
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
Starts the scenario's cluster and reads commands from standard input instead of running its steps; `help` lists them. Ctrl-C interrupts the current command. `quit`, Ctrl-D or end of input heals all faults, checks the invariants, and exits with the code of the verdict; see `stormglass --help`. The same input and seed reproduce the same run.

Examples:
  stormglass shell goosefs-on-kubernetes
  stormglass shell goosefs-leader-crash --seed 7 --trace /tmp/session.trace
  printf '%s\\n' 'run 10s' 'kill leader' 'until leader: changed' 'save mine.yaml' | stormglass shell goosefs-leader-crash";

/// Open an interactive shell in a running simulation.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario file or name.
    scenario: String,
    /// Random seed, decimal or 0x-prefixed hexadecimal [default: the scenario's, or 0].
    #[arg(long, value_name = "N")]
    seed: Option<Seed>,
    /// Simulation engine; see `stormglass engines`.
    #[arg(long, value_name = "ENGINE", default_value_t)]
    engine: EngineKind,
    /// Write the whole trace to a file, one event per line.
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Print only the result, without progress.
    #[arg(long, short)]
    quiet: bool,
}

/// Runs; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(scenario) = scenario::open(&args.scenario) else { return BAD_INPUT };
    let seed = args.seed.or(scenario.spec.seed).unwrap_or_default();
    // What a session is kept as must not be drawn again: a storm is a plain scenario from here on.
    let mut scenario = match storm::plan(&scenario, seed) {
        Ok(plan) => plan.unwrap_or(scenario),
        Err(why) => {
            os::err(&format!("error: the storm's plan is not a valid scenario: {why}\n"));
            return BAD_INPUT;
        }
    };
    scenario.pin_seed(seed);
    if !available(args.engine) {
        return BAD_INPUT;
    }
    let Ok(trace) = trace_file(args.trace.as_deref()) else { return BAD_INPUT };
    let (paint, program) = (os::out_paint(), os::program());
    let options = Options { seed, engine: args.engine, trace };
    let mut progress: Box<dyn Progress> = if args.quiet { Box::new(Silent) } else { Box::new(Lines::default()) };
    let mut session = Session::new(&scenario, !args.quiet);
    let trial = Trial { scenario: &scenario, engine: args.engine, seed };
    let mut outcome = guarded(&trial, || runner::run_interactively(&scenario, options, &mut *progress, &mut session));
    // They were shown when they were typed.
    outcome.screens.clear();
    // The scenario's own steps would not show this run again.
    if !outcome.as_declared() {
        outcome.path = session.reproduced_by(&outcome.trace_hash.to_string());
    }
    let told = if args.quiet {
        report::ending(&outcome, &program, paint).trim_start().to_owned()
    } else {
        report::report(&outcome, &program, paint)
    };
    session.close();
    os::painted(&told);
    outcome.verdict.exit_code()
}
