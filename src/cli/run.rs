//! `stormglass run`: one run in this process. Many are those of [`sweep`].

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::live::Live;
use super::os;
use super::progress::Lines;
use super::seeds::Seeds;
use super::{BAD_INPUT, executables, scenario, sweep};
use crate::base::Seed;
use crate::base::planted::Bugs;
use crate::erased;
use crate::harness::search::files;
use crate::harness::variation::Branch;
use crate::oracle::Verdict;
use crate::outcome::progress::{self, Progress, Silent};
use crate::outcome::totals::Totals;
use crate::outcome::{Outcome, upstream};
use crate::report::brief::brief;
use crate::report::page::{self, Film};
use crate::report::{ci, run as report};
use crate::runner::{self, Options};
use crate::scenario::Scenario;
use crate::search::children::{self, Trial};
use crate::search::failures::Failures;
use crate::search::moved::saved_as;
use crate::search::results::FailOn;
use crate::storm;
use crate::trace::perfetto::perfetto;
use crate::trace::written::Both;
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
The report ends with the trace hash, which is the same for the same scenario and seed. A run that does not end as its scenario declares prints the command that reproduces it. A single run exits with the code of its verdict; a range exits with 0 if every seed ended as declared. See `stormglass --help`.

Examples:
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
    /// Simulation engine, see `stormglass engines`; or `live` for real processes.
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
    /// Write the storm's generated plan as a plain scenario, and run that scenario.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    pub write_plan: Option<PathBuf>,
    /// Enable this planted (deliberate) bug, or several with commas between them.
    #[arg(long, value_name = "BUG")]
    pub plant: Option<Bugs>,
    /// Output folder for failures: one subfolder per failure signature, with an HTML report and a scenario that
    /// reproduces it.
    #[arg(long, value_name = "DIR")]
    pub failures: Option<PathBuf>,
    /// Treat this verdict as a failure even in scenarios with `verdict: by_budget`.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Option<FailOn>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Print only the result, without progress.
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the whole report of a passing run to a terminal too. A pipe always gets it.
    #[arg(long, conflicts_with = "quiet")]
    full: bool,
    /// Parallel runs for a range of seeds [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Wall-clock seconds after which one run of a range is killed and counts as over budget.
    #[arg(long = "timeout", alias = "patience", value_name = "SECONDS", default_value_t = 300)]
    pub patience: u64,
    /// With --write-plan: vary the storm as a line of a hunt's seen.jsonl says.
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
    /// One line of JSON per run.
    Json,
    /// JUnit XML.
    Junit,
    /// Markdown, for a GitHub job summary.
    Markdown,
}

/// How a comparison is printed.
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
    let timeout = Duration::from_secs(args.patience);
    if let Some(code) = executables::with(&args.scenarios, timeout, |all| executables::run(all, args)) {
        return code;
    }
    let Some(mut scenarios) = scenario::open_all(&args.scenarios) else { return BAD_INPUT };
    for scenario in &mut scenarios {
        scenario.plant(args.plant);
    }
    if !scenarios.iter().all(|scenario| can_run(args.engine, scenario)) {
        return BAD_INPUT;
    }
    if args.engine == EngineKind::Live && (args.trace.is_some() || args.report.is_some() || args.failures.is_some()) {
        os::err("error: a live run has no trace and cannot be replayed; leave out --trace, --report and --failures\n");
        return BAD_INPUT;
    }
    if let ([scenario], Some(variation)) = (&*scenarios, &args.variation) {
        if upstream::chosen().is_some() && args.write_plan.is_none() {
            os::err("error: real Alluxio gives no feedback for a corpus; leave out --corpus and --variation\n");
            return BAD_INPUT;
        }
        return varied(scenario, variation, args);
    }
    match (&*scenarios, args.seeds) {
        ([scenario], None) => one(scenario, args),
        _ if args.trace.is_some() || args.report.is_some() || args.write_plan.is_some() || args.variation.is_some() => {
            os::err("error: --trace, --report, --write-plan and --variation are for one scenario\n");
            BAD_INPUT
        }
        _ => sweep::run(&scenarios, args),
    }
}

/// As [`available`], where the engine may also be the live one.
pub fn can_run(engine: EngineKind, scenario: &Scenario) -> bool {
    match engine {
        _ if upstream::chosen().is_some() => super::upstream::takes(scenario, engine),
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

fn one(scenario: &Scenario, args: &Args) -> u8 {
    let seed = args.seed.or(scenario.spec.seed).unwrap_or_default();
    let unwritten = args.write_plan.as_deref().filter(|_| args.variation.is_none() && !super::upstream::is_restarted());
    if let Some(Err(why)) = unwritten.map(|path| write_plan(scenario, seed, &[], path)) {
        os::err(&format!("error: {why}\n"));
        return BAD_INPUT;
    }
    if let Some(taken) =
        args.report.as_deref().filter(|path| files::read(path).is_some_and(|text| !page::is_page(&text)))
    {
        os::err(&format!("error: {} already exists and is not a report; choose another name\n", taken.display()));
        return BAD_INPUT;
    }
    let Ok(trace) = trace_file(args.trace.as_deref()) else { return BAD_INPUT };
    let trace = match args.trace_format {
        TraceFormat::Text => trace,
        TraceFormat::Perfetto => trace.map(perfetto),
    };
    let film = args.report.is_some().then(Film::default);
    let trace = match (trace, film.as_ref().map(Film::trace)) {
        (Some(trace), Some(film)) => Some(Box::new(Both(trace, film)) as Box<dyn Write>),
        (trace, film) => trace.or(film),
    };
    let options = Options { seed, engine: args.engine, trace };
    let outcome = if let Some(directory) = upstream::chosen() {
        let mut progress: Box<dyn Progress> = if args.quiet { Box::new(Silent) } else { Box::new(Lines::default()) };
        let mut film = film.clone().map_or_else(|| Box::new(Silent) as Box<dyn Progress>, |film| Box::new(film));
        let ran = super::upstream::run(directory, scenario, options, &mut progress::Both(&mut *progress, &mut *film));
        let Some(outcome) = os::or_error(ran) else { return BAD_INPUT };
        FailOn::apply(args.fail_on, outcome)
    } else if args.engine == EngineKind::Live {
        let mut progress: Box<dyn Progress> = if args.quiet { Box::new(Silent) } else { Box::new(Lines::default()) };
        let Some(outcome) = os::or_error(runner::live::run(scenario, seed, &mut *progress)) else { return BAD_INPUT };
        FailOn::apply(args.fail_on, outcome)
    } else {
        let mut progress = watcher(scenario, seed, args);
        let mut film = film.clone().map_or_else(|| Box::new(Silent) as Box<dyn Progress>, |film| Box::new(film));
        let trial = Trial { scenario, engine: args.engine, seed };
        let told = guarded(&trial, || runner::run(scenario, options, &mut progress::Both(&mut *progress, &mut *film)));
        FailOn::apply(args.fail_on, Outcome { plant: args.plant.map(|bug| bug.to_string()), ..told })
    };
    if let (Some(path), Some(film)) = (&args.report, film)
        && let Err(error) = files::write(path, &page::page(film, &outcome, &os::program()))
    {
        os::lost(&path.display().to_string(), &error);
    }
    if let Some(folder) = &args.failures {
        let mut failures = Failures::new(folder, Duration::from_secs(args.patience));
        sweep::keep(&mut failures, scenario, &outcome, args);
    }
    let (cases, totals) = ([ci::Case::of(&outcome, &os::program())], Totals::of(std::slice::from_ref(&outcome)));
    match args.format {
        Format::Json => os::json(&sweep::Told::new(&outcome)),
        Format::Text if args.quiet => {
            os::painted(report::ending(&outcome, &os::program(), os::out_paint()).trim_start())
        }
        Format::Text
            if os::out_is_terminal() && !args.full && outcome.verdict == Verdict::Pass && outcome.as_declared() =>
        {
            os::painted(&brief(&outcome, &os::program(), os::out_paint()))
        }
        Format::Text => os::painted(&report::report(&outcome, &os::program(), os::out_paint())),
        Format::Junit => os::out(&ci::junit_with(&cases, &totals)),
        Format::Markdown => os::out(&(ci::markdown(&cases) + &ci::coverage(&totals))),
    }
    outcome.verdict.exit_code()
}

fn varied(scenario: &Scenario, variation: &str, args: &Args) -> u8 {
    // seen.jsonl has the JSON inside a string, which may be pasted with or without its quotes.
    let unquoted = serde_json::from_str::<String>(&format!("\"{}\"", variation.trim_matches('"')));
    let read = erased::from_json::<Vec<Branch>>(unquoted.as_deref().unwrap_or(variation))
        .map_err(|error| format!("--variation: {error}; give the field `variation` of one line of seen.jsonl, or leave the flag out if it has none"));
    let Some(variation) = os::or_error(read) else { return BAD_INPUT };
    let Some(path) = &args.write_plan else {
        if args.format != Format::Json || args.trace.is_some() || args.report.is_some() || args.failures.is_some() {
            os::err("error: a variation is replayed from its plan; add --write-plan FILE\n");
            return BAD_INPUT;
        }
        return for_hunt(scenario, &variation, args);
    };
    let seed = args.seed.or(scenario.spec.seed).unwrap_or_default();
    // From the file, so that the report names what reproduces the run.
    let written = os::or_error(write_plan(scenario, seed, &variation, path));
    let plan = written.and_then(|()| scenario::open_all(&[path.display().to_string()]));
    plan.map_or(BAD_INPUT, |plan| one(&plan[0], args))
}

/// Prints the outcome and the feedback, a line each.
fn for_hunt(scenario: &Scenario, variation: &[Branch], args: &Args) -> u8 {
    let (trial, mut feedback) = (Trial { scenario, engine: args.engine, seed: args.seed.unwrap_or_default() }, None);
    let outcome = guarded(&trial, || {
        let (outcome, own) =
            runner::run_varied(scenario, Options { seed: trial.seed, engine: trial.engine, trace: None }, variation);
        feedback = Some(own);
        Outcome { plant: args.plant.map(|bug| bug.to_string()), ..outcome }
    });
    os::json(&outcome);
    os::json(&feedback);
    outcome.verdict.exit_code()
}

/// Writes the plain scenario that a seed makes of a storm.
fn write_plan(scenario: &Scenario, seed: Seed, variation: &[Branch], path: &Path) -> Result<(), String> {
    let shown = path.display();
    if path.exists() {
        return Err(format!("{shown} already exists; choose another name"));
    }
    let plan = storm::varied(scenario, seed, variation).map_err(|why| why.to_string())?;
    let plan = plan.ok_or_else(|| format!("{} has no `storm`, so there is no plan to write", scenario.path))?;
    let spec = saved_as(&plan.spec, &scenario.path, path);
    if let Err(error) = files::write(path, &plan.text_with(&spec)) {
        os::lost(&shown.to_string(), &error);
    }
    Ok(())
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

/// Who watches the run.
fn watcher(scenario: &Scenario, seed: Seed, args: &Args) -> Box<dyn Progress> {
    if args.quiet {
        Box::new(Silent)
    } else if os::err_is_terminal() {
        Box::new(Live::new(&scenario.spec.name, seed, os::err_paint()))
    } else {
        Box::new(Lines::default())
    }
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
