//! `stormglass run` on one seed of a scenario of executables.

use std::path::Path;

use stormglass_cache_sim::report::page;
use stormglass_programs::{Executables, Outcome, Outputs, Scenario, Verbosity, Verdict};

use super::{Named, Results};
use crate::cli::os;
use crate::cli::run::{Args, Format, TraceFormat, read_variation};
use crate::cli::system::Ended;
use crate::driver::{Folders, Input, Run, Small, SystemUnderTest};
use crate::harness::search::files;

pub fn run(named: &Named, args: &Args) -> Ended {
    refuse_to_overwrite(args)?;

    let seed = args.seed.or(named.own_seed()).unwrap_or_default();
    let input = match &args.variation {
        Some(text) => read_variation(seed, text)?,
        None => Input::new(0, seed),
    };
    if input.small == Some(Small::Storm {}) {
        return Err("--variation: only the cache has small storms".into());
    }
    if let Some(Small::Failure(failure)) = &input.small
        && let Some(why) = named.system.why_not(failure)
    {
        return Err(format!("--variation: `{}` cannot have the failure `{}`: {why}", failure.of, failure.name));
    }
    if input.variation.is_some() && !named.system.can_vary(0) {
        return Err(format!("{} has no `storm`, so there is nothing to vary; leave out --variation", named.path));
    }

    let outputs = Outputs {
        trace: args.trace.clone(),
        perfetto: args.trace_format == TraceFormat::Perfetto,
        report: args.report.clone(),
        again: named.again(&input),
        is_only_run: true,
    };
    let run = named.system.run_alone(&input, &outputs);
    let outcome = &run.outcome;
    if outcome.verdict == Verdict::BadInput {
        return Err(format!("{}: {}", named.path, outcome.message));
    }

    if let Some(path) = &args.write_plan
        && let Err(error) = crate::driver::save_plan(&named.system, &Executables::plan(outcome), None, path)
    {
        os::lost(&path.display().to_string(), &error);
    }
    if let Some(folder) = &args.failures {
        keep(named, &input, &run, folder);
    }

    let verbosity = if args.quiet {
        Verbosity::Brief
    } else if args.full {
        Verbosity::Full
    } else {
        Verbosity::Plain
    };
    match args.format {
        Format::Json => named.print_json(&input, outcome),
        Format::Text if outcome.verdict == Verdict::Pass => os::out(&outcome.text(named.name(), verbosity)),
        Format::Text => os::out(&format!("{}reproduce: {}\n", outcome.text(named.name(), verbosity), outputs.again)),
        format => {
            let mut results = Results { cases: vec![named.case(&input, outcome)], ..Results::default() };
            results.add_notes(named.name(), &outcome.notes());
            results.print(format);
        }
    }
    Ok(outcome.verdict.exit_code())
}

fn refuse_to_overwrite(args: &Args) -> Result<(), String> {
    let report = args.report.as_ref().filter(|path| files::read(path).is_some_and(|text| !page::is_page(&text)));
    let plan = args.write_plan.as_ref().filter(|path| path.exists());
    if let Some(path) = report.or(plan) {
        return Err(format!("{} already exists; choose another name", path.display()));
    }

    match args.trace.as_ref().filter(|path| Scenario::is_at(path)) {
        Some(path) => Err(format!("{} is a scenario; choose another name for the trace", path.display())),
        None => Ok(()),
    }
}

fn keep(named: &Named, input: &Input, run: &Run<Outcome>, folder: &Path) {
    match Folders::new(folder, false).keep(&named.system, input, run) {
        Ok(None) => {}
        Ok(Some(plan)) => {
            os::lost(&plan.display().to_string(), &std::io::Error::other("it does not fail the same way again"))
        }
        Err((folder, error)) => os::lost(&folder.display().to_string(), &error),
    }
}
