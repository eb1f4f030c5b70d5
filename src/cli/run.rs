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
use super::{BAD_INPUT, scenario, sweep};
use crate::base::Seed;
use crate::base::planted::Bug;
use crate::harness::search::files;
use crate::hunt::totals::Totals;
use crate::oracle::Verdict;
use crate::report::page::{self, Film};
use crate::report::{ci, run as report};
use crate::search::children::{self, Trial};
use crate::search::failures::Failures;
use crate::search::moved::saved_as;
use crate::search::results::FailOn;
use crate::sim::outcome::Outcome;
use crate::sim::progress::{self, Progress, Silent};
use crate::sim::scenario::{Planted, Scenario};
use crate::sim::{self, Options, storm};
use crate::trace::perfetto::perfetto;
use crate::trace::written::Both;
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
The last line of a run's report is the hash of its trace: same scenario, same seed, same hash. A run that did not end as its scenario declares prints the command that shows it again. One run exits with the code of its verdict, a range with 0 if every seed ended as declared; see `stormglass --help`.

Examples:
  stormglass run goosefs-leader-crash
  stormglass run goosefs-leader-crash --seed 7 --trace /tmp/crash-7.trace
  stormglass run goosefs-leader-crash --seed 7 --report crash-7.html
  stormglass run goosefs-leader-crash --seeds 0..100
  stormglass run goosefs-leader-crash --seed 7 --engine turmoil
  stormglass run scenarios --failures failures --format junit > stormglass.xml
  stormglass run goosefs-leader-crash --seeds 0..1000 --jobs 8 --format json > outcomes.jsonl";

/// Run a scenario and judge it.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, names of some in `scenarios/`, or folders with some.
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// The number from which everything random follows; decimal, or hexadecimal after 0x.
    /// Without it, the scenario's own, or 0.
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub seed: Option<Seed>,
    /// Run a range of seeds, each in its own process: A..B without B, A..=B with it.
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<Seeds>,
    /// What the world runs on: glass, or a second opinion.
    #[arg(long, value_name = "ENGINE", default_value_t)]
    pub engine: EngineKind,
    /// Write the whole trace to a file, one event per line.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    trace: Option<PathBuf>,
    /// How the trace is written: a line per event, or for Perfetto's viewer.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = TraceFormat::Text, requires = "trace")]
    trace_format: TraceFormat,
    /// Write a page that shows the run, to be opened in a browser.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    report: Option<PathBuf>,
    /// Write what the seed makes of a storm as a plain scenario, and run that.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    write_plan: Option<PathBuf>,
    /// Plant a deliberate bug, by its name.
    #[arg(long, value_name = "BUG")]
    pub plant: Option<Bug>,
    /// Folder for failures: one for each way to fail, with a page, and a scenario that shows it again.
    #[arg(long, value_name = "DIR")]
    pub failures: Option<PathBuf>,
    /// Count this verdict as a failure under `by_budget`.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Option<FailOn>,
    /// How outcomes are printed: a report, one line of JSON per run, or as a CI job shows them.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// No progress, and of the report only how it ended.
    #[arg(long, short)]
    pub quiet: bool,
    /// How many runs of a range at a time; the number of cores if not given.
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Real seconds after which one run of a range is killed and counts as over budget.
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    pub patience: u64,
}

/// How outcomes are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A report for people.
    Text,
    /// One line of JSON per run.
    Json,
    /// JUnit's XML, as CI servers read it.
    Junit,
    /// A summary that GitHub shows on a job's page.
    Markdown,
}

/// How a comparison is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Plain {
    /// A report for people.
    Text,
    /// Lines of JSON.
    Json,
}

/// How a trace is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    /// One event per line.
    Text,
    /// Chrome's format: open it at ui.perfetto.dev.
    Perfetto,
}

/// Runs; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(mut scenarios) = scenario::open_all(&args.scenarios) else { return BAD_INPUT };
    if !available(args.engine) {
        return BAD_INPUT;
    }
    for scenario in &mut scenarios {
        scenario.spec.planted = args.plant.map(Planted).or(scenario.spec.planted);
    }
    match (&*scenarios, args.seeds) {
        ([scenario], None) => one(scenario, args),
        _ if args.trace.is_some() || args.report.is_some() || args.write_plan.is_some() => {
            os::err("error: --trace, --report and --write-plan are for one scenario\n");
            BAD_INPUT
        }
        _ => sweep::run(&scenarios, args),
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
    if let Some(Err(why)) = args.write_plan.as_deref().map(|path| write_plan(scenario, seed, path)) {
        os::err(&format!("error: {why}\n"));
        return BAD_INPUT;
    }
    if let Some(taken) =
        args.report.as_deref().filter(|path| files::read(path).is_some_and(|text| !page::is_page(&text)))
    {
        os::err(&format!("error: {} is there already, and no report; write another name\n", taken.display()));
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
    let outcome = {
        let mut progress = watcher(scenario, seed, args);
        let mut film = film.clone().map_or_else(|| Box::new(Silent) as Box<dyn Progress>, |film| Box::new(film));
        let trial = Trial { scenario, engine: args.engine, seed };
        let told = guarded(&trial, || sim::run(scenario, options, &mut progress::Both(&mut *progress, &mut *film)));
        FailOn::apply(args.fail_on, Outcome { plant: args.plant.map(|bug| bug.name().to_owned()), ..told })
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
        Format::Text => os::painted(&report::report(&outcome, &os::program(), os::out_paint())),
        Format::Junit => os::out(&ci::junit_with(&cases, &totals)),
        Format::Markdown => os::out(&(ci::markdown(&cases) + &ci::coverage(&totals))),
    }
    outcome.verdict.exit_code()
}

/// Writes the plain scenario that a seed makes of a storm.
fn write_plan(scenario: &Scenario, seed: Seed, path: &Path) -> Result<(), String> {
    let shown = path.display();
    if path.exists() {
        return Err(format!("{shown} is there already; write another name"));
    }
    let plan = storm::plan(scenario, seed).map_err(|why| why.to_string())?;
    let plan = plan.ok_or_else(|| format!("{} is no storm: it is a plain scenario already", scenario.path))?;
    let spec = saved_as(&plan.spec, &scenario.path, path);
    if let Err(error) = files::write(path, &storm::text(&spec)) {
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
