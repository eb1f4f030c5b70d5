//! `stormglass run` on the cache: one run in this process. Many are those of `sweep`.

use std::io::Write;
use std::path::Path;

use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::outcome::progress::{self, Progress, Silent};
use stormglass_cache_sim::outcome::signature::signature;
use stormglass_cache_sim::outcome::totals::Totals;
use stormglass_cache_sim::report::brief::brief;
use stormglass_cache_sim::report::chronicle::Chronicle;
use stormglass_cache_sim::report::page::{self, Film};
use stormglass_cache_sim::report::{ci, run as report};
use stormglass_cache_sim::runner::upstream::{Judged, Manner};
use stormglass_cache_sim::runner::{self, Options};
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::children::Trial;
use stormglass_cache_sim::search::moved::saved_as;
use stormglass_cache_sim::search::results::FailOn;
use stormglass_cache_sim::search::system::judged;
use stormglass_cache_sim::storm;

use super::sweep::{self, Told};
use crate::base::Seed;
use crate::cli::live::Live;
use crate::cli::progress::Lines;
use crate::cli::run::{Args, Format, TraceFormat, can_run, guarded, read_variation, trace_file};
use crate::cli::system::Ended;
use crate::cli::{BAD_INPUT, os, scenario, upstream};
use crate::driver::{Folders, Input, OnExt4};
use crate::harness::search::files;
use crate::steps::{OnDisk, StepKind};
use crate::trace::perfetto::perfetto;
use crate::trace::written::Both;
use crate::world::disk::FileSystemKind;
use crate::world::engine::EngineKind;

/// Runs; gives the exit code.
pub fn run(mut scenarios: Vec<Scenario>, args: &Args) -> Ended {
    for scenario in &mut scenarios {
        scenario.plant(args.plant);
    }
    if !scenarios.iter().all(|scenario| can_run(args.engine, scenario)) {
        return Ok(BAD_INPUT);
    }
    if args.engine == EngineKind::Live && (args.trace.is_some() || args.report.is_some() || args.failures.is_some()) {
        return Err("a live run has no trace and cannot be replayed; leave out --trace, --report and --failures".into());
    }

    match (&scenarios[..], &args.variation, args.seeds) {
        ([scenario], Some(variation), _) => {
            varied(scenario, &read_variation(seed_of(scenario, args), variation)?, args)
        }
        ([scenario], None, None) => one(scenario, args),
        _ => {
            args.require_no_single_outputs()?;
            Ok(sweep::run(scenarios, args))
        }
    }
}

fn seed_of(scenario: &Scenario, args: &Args) -> Seed {
    args.seed.or(scenario.spec.seed).unwrap_or_default()
}

fn one(scenario: &Scenario, args: &Args) -> Ended {
    let seed = seed_of(scenario, args);
    if let Some(path) = args.write_plan.as_deref().filter(|_| args.variation.is_none() && !upstream::is_restarted()) {
        write_plan(scenario, &Input::new(0, seed), path)?;
    }
    if let Some(path) =
        args.report.as_deref().filter(|path| files::read(path).is_some_and(|text| !page::is_page(&text)))
    {
        return Err(format!("{} already exists and is not a report; choose another name", path.display()));
    }

    let film = args.report.is_some().then(Film::default);
    let Ok(trace) = open_trace(args, film.as_ref().map(|film| film.trace_of(scenario))) else { return Ok(BAD_INPUT) };
    let wants_summary = args.format == Format::Text && os::out_is_terminal() && !args.full && !args.quiet;
    let mut chronicle = wants_summary.then(Chronicle::default);

    let options = Options { seed, engine: args.engine, trace };
    let outcome = carry_out(scenario, options, film.clone(), chronicle.as_mut(), args)?;
    let mut outcome = FailOn::apply(args.fail_on, outcome);

    if let (Some(path), Some(film)) = (&args.report, film)
        && let Err(error) = files::write(path, &page::page(film, &outcome, &os::program()))
    {
        os::lost(&path.display().to_string(), &error);
    }

    if let Some(folder) = &args.failures {
        let system = sweep::system(vec![scenario.clone()], args);
        let kept = Folders::new(folder, false).keep(&system, &Input::new(0, seed), &judged(outcome.clone(), None));
        if let Err((folder, error)) = kept {
            os::lost(&folder.display().to_string(), &error);
        }
    }

    // The runs of a sweep, a hunt and a shrinker print JSON, and must not take twice as long.
    if args.format == Format::Text
        && let Some(line) = rerun_on_ext4(scenario, &outcome).as_ref().and_then(OnExt4::line)
    {
        outcome.notes.push(line);
    }

    match chronicle {
        Some(chronicle) if outcome.as_declared() => {
            os::painted(&brief(scenario, &outcome, &chronicle, os::out_columns(), os::out_paint()));
        }
        _ => print(&outcome, args),
    }
    Ok(outcome.exit_code())
}

/// Whether a failure under `posix` shows on ext4. None if the run has not failed, or the file system had no part in it.
fn rerun_on_ext4(scenario: &Scenario, outcome: &Outcome) -> Option<OnExt4> {
    let is_simulated = scenario.upstream.is_none() && outcome.engine != EngineKind::Live;
    let is_posix = scenario.spec.filesystem != Some(FileSystemKind::Ext4);
    let mut kinds = outcome.faults.iter().filter_map(|effect| StepKind::of_any_form(&effect.kind));
    let can_lose_changes =
        kinds.any(|kind| matches!(kind.properties.disk, OnDisk::DropsUnsynced | OnDisk::TakesSnapshot));
    if !is_simulated || !is_posix || !can_lose_changes || outcome.violations.is_empty() || outcome.as_declared() {
        return None;
    }
    let wanted = signature(outcome)?;

    let mut scenario = scenario.clone();
    scenario.spec.filesystem = Some(FileSystemKind::Ext4);
    let trial = Trial { scenario: &scenario, engine: outcome.engine, seed: outcome.seed };
    let options = Options { seed: trial.seed, engine: trial.engine, trace: None };
    let again = guarded(&trial, || runner::run(&scenario, options, &mut Silent));

    Some(match signature(&again) {
        Some(signature) if signature == wanted => OnExt4::Shows,
        Some(signature) => OnExt4::FailsOtherwise { signature },
        None => OnExt4::NotSeen { runs: 1 },
    })
}

/// Where the trace goes: to its file, and to the film of the report. Prints why it cannot.
fn open_trace(args: &Args, film: Option<Box<dyn Write>>) -> Result<Option<Box<dyn Write>>, ()> {
    let mut file = trace_file(args.trace.as_deref())?;
    if args.trace_format == TraceFormat::Perfetto {
        file = file.map(perfetto);
    }

    Ok(match (file, film) {
        (Some(file), Some(film)) => Some(Box::new(Both(file, film))),
        (file, film) => file.or(film),
    })
}

/// Runs the scenario on real Alluxio, as real processes, or in the simulator.
fn carry_out(
    scenario: &Scenario,
    options: Options,
    film: Option<Film>,
    chronicle: Option<&mut Chronicle>,
    args: &Args,
) -> Result<Outcome, String> {
    let is_simulated = scenario.upstream.is_none() && args.engine != EngineKind::Live;
    let mut watcher: Box<dyn Progress> = if args.quiet {
        Box::new(Silent)
    } else if is_simulated && os::err_is_terminal() {
        Box::new(Live::new(&scenario.spec.name, options.seed, os::err_paint()))
    } else {
        Box::new(Lines::default())
    };
    let mut film: Box<dyn Progress> = match film {
        Some(film) => Box::new(film),
        None => Box::new(Silent),
    };
    let mut silent = Silent;
    let chronicle: &mut dyn Progress = match chronicle {
        Some(chronicle) => chronicle,
        None => &mut silent,
    };
    let mut reports = progress::Both(&mut *film, chronicle);
    let mut progress = progress::Both(&mut *watcher, &mut reports);

    if scenario.upstream.is_some() {
        let manner = Manner { engine: options.engine, trace: options.trace, ..Manner::default() };
        return Ok(upstream::run(scenario, Input::new(0, options.seed), manner, &mut progress)?.outcome);
    }
    if !is_simulated {
        return runner::live::run(scenario, options.seed, &mut progress);
    }

    let trial = Trial { scenario, engine: args.engine, seed: options.seed };
    let outcome = guarded(&trial, || runner::run(scenario, options, &mut progress));
    Ok(Outcome { plant: args.plant.map(|bugs| bugs.to_string()), ..outcome })
}

fn print(outcome: &Outcome, args: &Args) {
    let program = os::program();
    let paint = os::out_paint();
    let cases = [ci::Case::of(outcome, &program)];
    let totals = Totals::of(std::slice::from_ref(outcome));

    // An outcome does not know the file of its known bugs.
    let with_known = |text: String| {
        let Some(file) = &args.known else { return text };
        let command = outcome.reproduce(&program);
        text.replace(&command, &format!("{command} --known {}", crate::driver::shell_word(&file.to_string_lossy())))
    };

    match args.format {
        Format::Json => os::json(&Told::new(outcome)),
        Format::Text if args.quiet => os::painted(with_known(report::ending(outcome, &program, paint)).trim_start()),
        Format::Text => os::painted(&with_known(report::report(outcome, &program, paint))),
        Format::Junit => os::out(&ci::junit_with(&cases, &totals)),
        Format::Markdown => os::out(&(ci::markdown(&cases) + &ci::coverage(&totals))),
    }
}

fn varied(scenario: &Scenario, input: &Input, args: &Args) -> Ended {
    let Some(path) = &args.write_plan else {
        if args.format != Format::Json || args.report.is_some() || args.failures.is_some() {
            return Err("a variation is replayed from its plan; add --write-plan FILE".into());
        }
        return for_hunt(scenario, input, args);
    };

    // From the file, so that the report names what reproduces the run.
    write_plan(scenario, input, path)?;
    match scenario::open_on(&path.display().to_string(), scenario.upstream.as_deref()) {
        Some(plan) => one(&plan, args),
        None => Ok(BAD_INPUT),
    }
}

/// Prints the outcome on one line, and the feedback or the survey on another.
fn for_hunt(scenario: &Scenario, input: &Input, args: &Args) -> Ended {
    let Ok(trace) = open_trace(args, None) else { return Ok(BAD_INPUT) };
    let Judged { outcome, feedback, survey } = if scenario.upstream.is_some() {
        upstream::run(scenario, input.clone(), Manner { engine: args.engine, trace, ..Manner::default() }, &mut Silent)?
    } else {
        on_own_cache(scenario, input, trace, args)
    };

    os::json(&outcome);
    if input.small.is_some() {
        os::json(&survey);
    } else {
        os::json(&feedback);
    }
    Ok(outcome.exit_code())
}

fn on_own_cache(scenario: &Scenario, input: &Input, trace: Option<Box<dyn Write>>, args: &Args) -> Judged {
    let trial = Trial { scenario, engine: args.engine, seed: args.seed.unwrap_or_default() };

    let mut feedback = None;
    let mut survey = None;

    let outcome = guarded(&trial, || {
        let options = Options { seed: trial.seed, engine: trial.engine, trace };
        let outcome;
        if let Some(small) = &input.small {
            (outcome, survey) = runner::run_small(scenario, options, small);
        } else {
            let own;
            (outcome, own) = runner::run_varied(scenario, options, input.branches());
            feedback = Some(own);
        }
        Outcome { plant: args.plant.map(|bugs| bugs.to_string()), ..outcome }
    });
    Judged { outcome, feedback, survey }
}

/// Writes the plain scenario that a seed makes of a storm.
fn write_plan(scenario: &Scenario, input: &Input, path: &Path) -> Result<(), String> {
    let shown = path.display();
    if path.exists() {
        return Err(format!("{shown} already exists; choose another name"));
    }
    let plan = match &input.small {
        Some(small) => Some(storm::small_plan(scenario, input.seed, small)?),
        None => storm::varied(scenario, input.seed, input.branches()).map_err(|why| why.to_string())?,
    };
    let plan = plan.ok_or_else(|| format!("{} has no `storm`, so there is no plan to write", scenario.path))?;
    let spec = saved_as(&plan.spec, &scenario.path, path);
    if let Err(error) = files::write(path, &crate::driver::with_version(&plan.text_with(&spec))) {
        os::lost(&shown.to_string(), &error);
    }
    Ok(())
}
