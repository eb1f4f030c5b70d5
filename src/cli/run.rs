//! `stormglass run`: its arguments, and what other commands share with it.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::runner;
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::children::{self, Trial};
use stormglass_cache_sim::search::results::FailOn;
use stormglass_planted::Bugs;

use super::seeds::Seeds;
use super::timeout::Timeout;
use super::{os, system};
use crate::base::Seed;
use crate::driver::Input;
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
The report has the trace hash, which is the same for the same scenario and seed. A run that does not end as its scenario declares prints the command that reproduces it. A single run exits with the code of its verdict, or with 0 if it ends in the `unavailable` or `data_loss` that its scenario declares; a range exits with 0 if every seed ended as declared. See `stormglass help verdicts`.

Examples:
  stormglass run shop --seed 7
  stormglass run goosefs-leader-crash
  stormglass run goosefs-leader-crash --seed 7 --trace /tmp/crash-7.trace
  stormglass run goosefs-leader-crash --seed 7 --report crash-7.html
  stormglass run goosefs-leader-crash --seeds 0..100
  stormglass run goosefs-leader-crash --seed 7 --engine turmoil
  stormglass run goosefs-leader-crash --engine live
  stormglass run scenarios --failures failures --format junit > stormglass.xml
  stormglass run goosefs-leader-crash --seeds 0..1000 --jobs 8 --format json > outcomes.jsonl";

/// Run a scenario and check its invariants.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, scenario names, or folders of scenarios.
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Random seed, decimal or 0x-prefixed hexadecimal [default: the scenario's, or 0].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub seed: Option<Seed>,
    /// Run a range of seeds, each in its own process: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<Seeds>,
    /// Simulation engine of the built-in cache (see `stormglass engines`), or `live` for real processes.
    #[arg(long, value_name = "ENGINE", default_value_t)]
    pub engine: EngineKind,
    /// Write the whole trace to a file, one event per line.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub trace: Option<PathBuf>,
    /// Format of the trace file.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = TraceFormat::Text, requires = "trace")]
    pub trace_format: TraceFormat,
    /// Write an HTML report with a timeline of the run.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub report: Option<PathBuf>,
    /// Write the faults that the storm generates as a scenario with fixed steps (a plan).
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub write_plan: Option<PathBuf>,
    /// Enable these planted (deliberate) bugs of the built-in cache, separated by commas.
    #[arg(long, value_name = "BUG")]
    pub plant: Option<Bugs>,
    /// Output folder for failures: one subfolder per failure signature, with an HTML report and a scenario that
    /// reproduces it.
    #[arg(long, value_name = "DIR")]
    pub failures: Option<PathBuf>,
    /// Treat this verdict as a failure even in scenarios with `verdict: by_budget`.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Option<FailOn>,
    /// A file with one failure signature on each line, for known bugs of your own programs or of --upstream that are
    /// counted and do not fail a run.
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Print only the result, without progress.
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the whole report, with the tables, counters, absent system calls and unused faults that a summary leaves out.
    #[arg(long, conflicts_with = "quiet")]
    pub full: bool,
    /// Parallel runs for a range of seeds [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Wall-clock time, such as 90s or 20m, after which a run is killed and counts as over budget; a single run of the
    /// built-in cache ignores it.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "5m")]
    pub timeout: Timeout,
    /// Repeat the run that the field `variation` in a failure's seen.jsonl describes; the built-in cache needs
    /// --write-plan too.
    // With `--format json` instead, it is for the child processes of a hunt.
    #[arg(long, value_name = "JSON", conflicts_with = "seeds")]
    pub variation: Option<String>,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

/// How outcomes are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// JSON.
    Json,
    /// JUnit XML.
    Junit,
    /// Markdown, for a GitHub job summary.
    Markdown,
}

/// How a result without test cases is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Plain {
    /// Human-readable text.
    Text,
    /// JSON lines.
    Json,
}

/// How a trace is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    /// One event per line.
    Text,
    /// Chrome trace format; open it at ui.perfetto.dev.
    Perfetto,
}

/// Runs; gives the exit code.
pub fn run(args: &Args) -> u8 {
    os::obey_sigterm_as_process_1();
    system::carry_out(&args.scenarios, &args.upstream, |system| system.run(args))
}

impl Args {
    /// For a command with several runs.
    pub fn require_no_single_outputs(&self) -> Result<(), String> {
        if self.trace.is_some() || self.report.is_some() || self.write_plan.is_some() || self.variation.is_some() {
            return Err("--trace, --report, --write-plan and --variation are for one scenario".into());
        }
        Ok(())
    }
}

/// The run of a seed that the value of `--variation` stands for.
pub fn read_variation(seed: Seed, text: &str) -> Result<Input, String> {
    // seen.jsonl has the JSON inside a string, which may be pasted with or without its quotes.
    let unquoted = serde_json::from_str::<String>(&format!("\"{}\"", text.trim_matches('"')));

    Input::new(0, seed).varied_by(unquoted.as_deref().unwrap_or(text)).map_err(|error| {
        format!("--variation: {error}; give the field `variation` of one line of seen.jsonl, or leave the flag out if it has none")
    })
}

/// As [`available`], where the engine may also be the live one.
pub fn can_run(engine: EngineKind, scenario: &Scenario) -> bool {
    match engine {
        _ if scenario.upstream.is_some() => super::upstream::takes(scenario, engine),
        EngineKind::Live => os::or_error(runner::live::refusal(scenario).map_or(Ok(()), Err)).is_some(),
        simulator => available(simulator),
    }
}

/// Whether this build has the engine; says what to do if not.
pub fn available(engine: EngineKind) -> bool {
    let available = engine.available();
    if let Err(why) = available {
        os::err(&format!("error: {why}\n"));
    }
    available.is_ok()
}

/// Where the trace goes that was asked for; prints why it cannot.
pub fn trace_file(path: Option<&Path>) -> Result<Option<Box<dyn Write>>, ()> {
    let Some(path) = path else { return Ok(None) };
    os::create(path).map(Some).map_err(|error| {
        os::err(&format!("error: cannot write the trace to {}: {error}\n", path.display()));
    })
}

/// A panic of the harness itself is a finding like any other; the run is over and its pieces are not used again.
pub fn guarded(trial: &Trial<'_>, run: impl FnOnce() -> Outcome) -> Outcome {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        children::died(trial, Verdict::Crash, format!("the harness panicked: {}", message(&*panic)))
    })
}

/// The text of a panic.
fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "without a message".into())
}

/// The progress bar of a range; on a terminal only.
pub fn bar(count: usize, quiet: bool) -> ProgressBar {
    let shown = !quiet && os::err_is_terminal();
    let target = if shown { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
    let bar = ProgressBar::with_draw_target(Some(count as u64), target);
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds, {msg}, {eta} left");
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
