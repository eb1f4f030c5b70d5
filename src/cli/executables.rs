//! `run`, `check`, `hunt`, `shrink` and `explain` for scenarios of executables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_exec::{Hunted, Outcome, Outputs, Pool, Request, Scenario, Search, Verdict, keep};

use super::run::{Format, TraceFormat, bar};
use super::seeds::Seeds;
use super::{BAD_INPUT, check, hunt, os, run, search};
use crate::base::{Seed, visible_line};
use crate::harness::search::files;
use crate::outcome::shell_word;
use crate::report::{ci, page};
use crate::world::engine::EngineKind;

/// An exit code, or why the input cannot be used.
type Ended = Result<u8, String>;

/// Loads the files and folders that are `named`, and passes them to `command`. `None` if no scenario of executables is among them.
pub fn with(named: &[String], timeout: Duration, command: impl FnOnce(&[Named]) -> Ended) -> Option<u8> {
    let paths: Vec<String> =
        named.iter().flat_map(|name| os::yaml_files(name).unwrap_or_else(|_| vec![name.clone()])).collect();
    let (own, others): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| Scenario::is_at(Path::new(path)));
    let first = own.first()?.clone();
    let ended = match others.iter().find(|path| !super::scenario::is_manifest(path)) {
        Some(other) => Err(format!("{first} is a scenario of executables, and {other} is not; use a command for each")),
        None if crate::outcome::upstream::chosen().is_some() => {
            Err(format!("{first} is a scenario of executables, which names its own programs; leave out --upstream"))
        }
        None if own.iter().map(|path| Path::new(path).file_stem()).collect::<BTreeSet<_>>().len() < own.len() => {
            Err("two scenarios have the same file name, and would share a failure folder; use a command for each"
                .into())
        }
        None => {
            let load = |path: String| Ok(Named { pool: Pool::new(Scenario::load(Path::new(&path))?, timeout), path });
            own.into_iter().map(load).collect::<Result<Vec<_>, String>>().and_then(|all| command(&all))
        }
    };
    Some(os::or_error(ended).unwrap_or(BAD_INPUT))
}

/// A scenario, and the path that the user gave.
pub struct Named {
    path: String,
    pool: Pool,
}

impl Named {
    fn name(&self) -> &str {
        &self.pool.scenario.name
    }

    fn seed(&self, given: Option<Seed>) -> u64 {
        given.map(|seed| seed.0).or(self.pool.scenario.seed).unwrap_or_default()
    }

    fn seeds(&self, range: Option<Seeds>, one: Option<Seed>) -> Seeds {
        range.unwrap_or(Seeds::one(Seed(self.seed(one))))
    }

    fn again(&self, seed: u64) -> String {
        format!("{} run {} --seed {seed}", os::program(), shell_word(&self.path))
    }

    fn print_json(&self, outcome: &Outcome) {
        let mut line = outcome.json(self.name());
        line["reproduce"] = self.again(outcome.seed).into();
        os::json(&line);
    }

    fn case(&self, outcome: &Outcome) -> ci::Case {
        let failure = |kind| ci::Failure { kind, text: outcome.message.clone(), again: self.again(outcome.seed) };
        ci::Case {
            group: self.name().into(),
            name: format!("seed {}", outcome.seed),
            failure: outcome.signature().map(failure),
        }
    }

    /// Runs many seeds. `cases` gets what the formats for CI show at the end.
    fn many(&self, request: &Request<'_>, (format, quiet): (Format, bool), cases: &mut Vec<ci::Case>) -> Ended {
        let bar = bar(request.limits.runs.unwrap_or_default() as usize, quiet);
        let mut hunted: Hunted = stormglass_exec::hunt(&self.pool, request, |outcome| {
            if format == Format::Json {
                self.print_json(outcome);
            }
            if outcome.verdict != Verdict::Pass && !quiet {
                bar.suspend(|| os::err(&format!("{}\n", outcome.headline(self.name()))));
            }
            cases.push(self.case(outcome));
            bar.inc(1);
            bar.set_length(bar.length().unwrap_or_default().max(bar.position()));
        })?;
        bar.finish_and_clear();
        hunted.unwritten.drain(..).for_each(|(what, error)| os::lost(&what, &error));
        // A resumed hunt has failures that were told before.
        let earlier = hunted
            .failures
            .keys()
            .filter(|name| !cases.iter().flat_map(|case| &case.failure).any(|told| told.kind == **name));
        let earlier: Vec<_> =
            earlier.map(|name| (name.clone(), "found before the hunt was resumed".to_owned())).collect();
        for (kind, text) in
            hunted.problems.iter().map(|(verdict, why)| (verdict.to_string(), why.clone())).chain(earlier)
        {
            (format == Format::Json).then(|| os::err(&format!("{kind}: {text}\n")));
            let failure =
                Some(ci::Failure { kind: kind.clone(), text, again: self.again(request.base.unwrap_or_default()) });
            cases.push(ci::Case { group: self.name().into(), name: kind, failure });
        }
        if format == Format::Text {
            os::out(&hunted.text(self.name(), request.folder, request.program));
        }
        Ok(hunted.verdict().exit_code())
    }
}

fn refuse(flags: &[(&str, bool)]) -> Result<(), String> {
    let given = flags.iter().find(|(_, given)| *given);
    given.map_or(Ok(()), |(flag, _)| Err(format!("{flag} does not apply to a scenario of executables; leave it out")))
}

fn print_cases(format: Format, cases: &[ci::Case]) {
    match format {
        Format::Junit => os::out(&ci::junit(cases)),
        Format::Markdown => os::out(&ci::markdown(cases)),
        Format::Text | Format::Json => {}
    }
}

/// Runs each scenario, and returns the first exit code that is not 0.
fn each(all: &[Named], format: Format, mut run: impl FnMut(&Named, &mut Vec<ci::Case>) -> Ended) -> Ended {
    let mut cases = Vec::new();
    let codes = all.iter().map(|named| run(named, &mut cases)).collect::<Result<Vec<_>, _>>()?;
    print_cases(format, &cases);
    Ok(codes.into_iter().find(|code| *code != 0).unwrap_or_default())
}

/// Several scenarios each have a folder of their own, because their signatures can be equal.
fn folder_of(named: &Named, all: &[Named], folder: &Path) -> PathBuf {
    Path::new(&named.path).file_stem().filter(|_| all.len() > 1).map_or_else(|| folder.into(), |stem| folder.join(stem))
}

pub fn run(all: &[Named], args: &run::Args) -> Ended {
    let other_engine = args.engine != EngineKind::default();
    refuse(&[
        ("--engine", other_engine),
        ("--plant", args.plant.is_some()),
        ("--fail-on", args.fail_on.is_some()),
        ("--variation", args.variation.is_some()),
    ])?;
    if let ([named], None) = (all, args.seeds) {
        return run_one(named, args);
    }
    if args.trace.is_some() || args.report.is_some() || args.write_plan.is_some() {
        return Err("--trace, --report and --write-plan are for one scenario".into());
    }
    let (program, interrupted) = (os::program(), os::interrupts());
    let ended = each(all, args.format, |named, cases| {
        let (seeds, folder) =
            (named.seeds(args.seeds, args.seed), args.failures.as_ref().map(|folder| folder_of(named, all, folder)));
        let request = Request {
            base: Some(seeds.first().0),
            limits: crate::harness::search::hunt::Limits { runs: Some(seeds.all().len() as u64), ..Default::default() },
            jobs: args.jobs.unwrap_or_else(os::cores),
            folder: folder.as_deref(),
            resumes: false,
            program: &program,
            interrupted: &interrupted,
        };
        named.many(&request, (args.format, args.quiet), cases)
    });
    // Unlike a hunt, a range promises every one of its seeds.
    ended.map(|code| if code == 0 && interrupted() { Verdict::Vacuous.exit_code() } else { code })
}

fn run_one(named: &Named, args: &run::Args) -> Ended {
    let taken = |path: &&PathBuf| files::read(path).is_some_and(|text| !page::is_page(&text));
    if let Some(path) = args.report.as_ref().filter(taken).or(args.write_plan.as_ref().filter(|path| path.exists())) {
        return Err(format!("{} already exists; choose another name", path.display()));
    }
    if let Some(path) = args.trace.as_ref().filter(|path| Scenario::is_at(path)) {
        return Err(format!("{} is a scenario; choose another name for the trace", path.display()));
    }
    let seed = named.seed(args.seed);
    let perfetto = args.trace_format == TraceFormat::Perfetto;
    let outputs =
        Outputs { trace: args.trace.clone(), perfetto, report: args.report.clone(), again: named.again(seed) };
    let outcome = named.pool.run(seed, &outputs);
    if outcome.verdict == Verdict::BadInput {
        return Err(format!("{}: {}", named.path, outcome.message));
    }
    if let Some((path, Err(error))) =
        args.write_plan.as_ref().map(|path| (path, outcome.write_plan(&named.pool.scenario, path)))
    {
        os::lost(&path.display().to_string(), &error);
    }
    if let Some((folder, Err(error))) =
        args.failures.as_ref().map(|folder| (folder, keep(&named.pool, &outcome, folder, &os::program())))
    {
        os::lost(&folder.display().to_string(), &error);
    }
    match args.format {
        Format::Json => named.print_json(&outcome),
        Format::Text if outcome.verdict == Verdict::Pass => os::out(&outcome.text(named.name(), args.quiet)),
        Format::Text => os::out(&format!("{}reproduce: {}\n", outcome.text(named.name(), args.quiet), outputs.again)),
        format => print_cases(format, &[named.case(&outcome)]),
    }
    Ok(outcome.verdict.exit_code())
}

pub fn check(all: &[Named], args: &check::Args) -> Ended {
    refuse(&[("--engine", args.engine != EngineKind::default())])?;
    each(all, Format::Text, |named, _| {
        let seeds = named.seeds(args.seeds, args.seed).all();
        let (bar, mut outcomes) = (bar(seeds.len(), args.quiet), Vec::new());
        let twice = |seed: Seed| named.pool.confirm(named.pool.branch(seed.0));
        os::each(seeds, args.jobs.unwrap_or_else(os::cores), twice, |outcome| {
            bar.inc(1);
            outcomes.push(outcome);
        });
        bar.finish_and_clear();
        if let Some(refused) = outcomes.iter().find(|outcome| outcome.verdict == Verdict::BadInput) {
            return Err(format!("{}: {}", named.path, refused.message));
        }
        if let Some(early) = outcomes
            .iter()
            .find(|run| !run.has_booted() && !run.trace_hash().is_empty() && run.verdict != Verdict::Nondeterministic)
        {
            os::out(&format!("{}vacuous: it fails before the faults begin\n", early.text(named.name(), true)));
            return Ok(Verdict::Vacuous.exit_code());
        }
        // A run without a trace shows nothing.
        let failed: Vec<_> = outcomes
            .iter()
            .filter(|run| run.verdict == Verdict::Nondeterministic || run.trace_hash().is_empty())
            .collect();
        failed.iter().for_each(|outcome| os::out(&outcome.text(named.name(), true)));
        os::out(&format!(
            "{}: {} of {} seeds are deterministic\n",
            visible_line(named.name()),
            outcomes.len() - failed.len(),
            outcomes.len()
        ));
        if let ([one], []) = (&outcomes[..], &failed[..]) {
            os::out(&format!("trace {}\n", one.trace_hash()));
        }
        Ok(failed.iter().map(|outcome| outcome.verdict).max().map_or(0, Verdict::exit_code))
    })
}

pub fn hunt(all: &[Named], args: &hunt::Args) -> Ended {
    refuse(&[
        ("--corpus", args.corpus.is_some()),
        ("--plant", args.plant.is_some()),
        ("--fail-on", args.fail_on.is_some()),
    ])?;
    let (program, interrupted, mut limits) = (os::program(), os::interrupts(), args.limits(1));
    limits.time = limits.time.map(|time| time / all.len() as u32);
    each(all, args.format, |named, cases| {
        let request = Request {
            base: args.base().map(|seed| seed.0),
            limits,
            jobs: args.jobs.unwrap_or_else(os::cores),
            folder: Some(&folder_of(named, all, &args.folder())),
            resumes: true,
            program: &program,
            interrupted: &|| interrupted() || os::is_unread(),
        };
        named.many(&request, (args.format, args.quiet), cases)
    })
}

fn failing<'n>(all: &'n [Named], args: &search::Search) -> Result<Search<'n>, String> {
    let [named] = all else { return Err(format!("{} has several scenarios; name one", args.failure)) };
    Search::new(&named.pool, named.seed(args.seed), args.jobs())
}

/// With `in_folder`, the failure's timeline is replaced too.
pub fn shrink(all: &[Named], args: &search::Search, out: &Path, time: Duration, in_folder: bool) -> Ended {
    let (search, began) = (failing(all, args)?, os::now());
    let (bar, interrupted) = (bar(0, args.quiet), os::interrupts());
    let shrunk = search
        .shrink(out, &|| interrupted() || began.elapsed() >= time, &|runs| bar.set_message(format!("{runs} runs")));
    bar.finish_and_clear();
    let [before, after, runs] = shrunk.map_err(|error| format!("{}: {error}", out.display()))?;
    if in_folder {
        search.report(out, &os::program())?;
    }
    let told = format!(
        "{}: {before} faults before, {after} now; {runs} runs in {} s",
        search.signature,
        began.elapsed().as_secs()
    );
    os::out(&format!("{told}\nreproduce: {} run {}\n", os::program(), out.display()));
    Ok(0)
}

pub fn explain(all: &[Named], args: &search::Search, others: u64) -> Ended {
    let (search, bar) = (failing(all, args)?, bar(0, args.quiet));
    let text = search.explain(others, &|runs| bar.set_message(format!("{runs} runs")));
    bar.finish_and_clear();
    os::out(&text);
    Ok(0)
}
