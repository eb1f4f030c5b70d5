//! The subcommand: a run whose steps are typed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_cache_sim::outcome::progress::{Progress, Silent};
use stormglass_cache_sim::report::run as report;
use stormglass_cache_sim::runner::upstream::Manner;
use stormglass_cache_sim::runner::{self, Options};
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::children::Trial;
use stormglass_cache_sim::storm;
use stormglass_programs::shell::{END, Shell};

use super::input::Input;
use super::session::Session;
use super::{complete, executables};
use crate::base::{Seed, SimTime};
use crate::cli::progress::Lines;
use crate::cli::run::{available, guarded, trace_file};
use crate::cli::system::Ended;
use crate::cli::{BAD_INPUT, os, scenario, upstream};
use crate::driver;
use crate::harness::search::failures;
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
With --at, it replays the run to that time, and opens a shell on a copy of it. It exits with the status of the last line.

On a scenario of executables, a line runs on --host with the programs of its image. `:help` lists the commands that copy
files out, write a core file, let time pass, inject a fault and go back. Without --at, it opens at the end of the run.

On a scenario of the cache without --at, it starts the cluster and reads commands from standard input instead of running its steps; `help` lists them. Ctrl-C interrupts the current command. `quit`, Ctrl-D or end of input heals all faults, checks the invariants, and exits with the code of the verdict; see `stormglass help verdicts`. The same input and seed reproduce the same run.

Examples:
  stormglass shell failures/lost-write --at 41.2s --host db-1
  stormglass shell failures/lost-write --at 41.2s --host db-1 \\
    -c 'ls -l /data' -c ':get /data data'
  stormglass shell goosefs-on-kubernetes
  stormglass shell goosefs-leader-crash --seed 7 --trace /tmp/session.trace
  printf '%s\\n' 'run 10s' 'kill leader' 'until leader: changed' 'save mine.yaml' |
    stormglass shell goosefs-leader-crash";

/// Open an interactive shell in a running simulation.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// A scenario file or name, or a failure folder.
    scenario: String,
    /// Replay the run until this simulated time, such as 41.2s, or until its `end`.
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "trace")]
    at: Option<Duration>,
    /// For executables: the host, service or pod to start on [default: the one that failed, or the first server].
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Run this line instead of reading standard input; repeat the flag for more lines, which run until one fails.
    #[arg(long, short, value_name = "LINE")]
    command: Vec<String>,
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
    #[command(flatten)]
    upstream: upstream::Flag,
}

pub(super) fn moment(text: &str) -> Result<Duration, String> {
    if text == "end" { Ok(END) } else { stormglass_programs::parse_time(text) }
}

/// Runs; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let plan = failures::plan(Path::new(&args.scenario));
    let named = if plan.exists() { plan.to_string_lossy().into_owned() } else { args.scenario.clone() };
    if !args.quiet && plan.exists() && failures::shrunk(&plan).exists() {
        os::err(&format!(
            "this is the run of {named}; for the shrunk one, name {}\n",
            failures::shrunk(&plan).display()
        ));
    }

    let path = PathBuf::from(scenario::resolve(&named));
    let ended = if stormglass_programs::Scenario::is_at(&path) {
        on_executables(&path, args)
    } else if args.host.is_some() {
        Err(format!("--host is for scenarios of executables, and {named} is none"))
    } else {
        on_the_cache(&named, args)
    };
    os::or_error(ended).unwrap_or(BAD_INPUT)
}

fn on_executables(path: &Path, args: &Args) -> Ended {
    crate::cli::executables::require_platform(&path.to_string_lossy())?;
    if args.trace.is_some() || args.engine != EngineKind::default() || args.upstream.directory()?.is_some() {
        return Err("--trace, --engine and --upstream do not apply to a shell on executables; leave them out".into());
    }
    let scenario = stormglass_programs::Scenario::load(path)?;
    let seed = args.seed.map(|seed| seed.0).or(scenario.seed).unwrap_or_default();

    let start = (args.at.unwrap_or(END), args.host.clone().unwrap_or_default());
    let shell = Shell::open(scenario, seed, start, executables::show)?;
    executables::run(shell, Input::new(&args.command, stormglass_programs::shell::complete))
}

/// Each jump is a new run. It has a thread of its own, since a thread's hash keys follow from the seed only in its first run.
fn visit(scenario: &Scenario, seed: Seed, args: &Args, mut input: Input) -> Ended {
    let mut next = args.at;
    while let Some(at) = next {
        next = os::apart(|| {
            let mut session = Session::new(scenario, &mut input, false);
            session.at = Some(at);

            let pause = SimTime::ZERO + at;
            if scenario.upstream.is_some() {
                let manner = Manner { prompt: Some((&mut session, Some(pause))), ..Manner::default() };
                upstream::run(scenario, driver::Input::new(0, seed), manner, &mut Silent)?;
            } else {
                runner::visit(
                    scenario,
                    Options { seed, engine: args.engine, trace: None },
                    &mut Silent,
                    &mut session,
                    pause,
                );
            }
            Ok::<_, String>(session.jump)
        })?;
    }
    Ok(input.status)
}

fn on_the_cache(named: &str, args: &Args) -> Ended {
    let directory = args.upstream.directory()?;
    if directory.is_some() && args.engine != EngineKind::Glass {
        return Err("a shell on real Alluxio needs the engine glass; leave out --engine".into());
    }

    let Some(scenario) = scenario::open_on(named, directory.as_deref()) else { return Ok(BAD_INPUT) };
    let seed = args.seed.or(scenario.spec.seed).unwrap_or_default();
    // What a session is kept as must not be drawn again: a storm is a plain scenario from here on.
    let plan =
        storm::plan(&scenario, seed).map_err(|why| format!("the storm's plan is not a valid scenario: {why}"))?;
    let mut scenario = plan.unwrap_or(scenario);
    scenario.pin_seed(seed);
    if !available(args.engine) {
        return Ok(BAD_INPUT);
    }

    let mut input = Input::new(&args.command, complete);
    if args.at.is_some() {
        return visit(&scenario, seed, args, input);
    }

    let Ok(trace) = trace_file(args.trace.as_deref()) else { return Ok(BAD_INPUT) };
    let (paint, program) = (os::out_paint(), os::program());
    let mut progress: Box<dyn Progress> = if args.quiet { Box::new(Silent) } else { Box::new(Lines::default()) };
    let mut session = Session::new(&scenario, &mut input, !args.quiet);
    let trial = Trial { scenario: &scenario, engine: args.engine, seed };
    let mut outcome = if scenario.upstream.is_some() {
        let manner = Manner { trace, prompt: Some((&mut session, None)), ..Manner::default() };
        upstream::run(&scenario, driver::Input::new(0, seed), manner, &mut *progress)?.outcome
    } else {
        let options = Options { seed, engine: args.engine, trace };
        guarded(&trial, || runner::run_interactively(&scenario, options, &mut *progress, &mut session))
    };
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
    Ok(match outcome.exit_code() {
        0 if !args.command.is_empty() => input.status,
        code => code,
    })
}
