//! The commands on scenarios of executables.

mod assess;
mod assessment;
mod stall_table;
mod many;
mod one;
mod script;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_programs::{DockerScript, Executables, Outcome, Scenario, Verbosity, Verdict};

pub use self::assess::assess;
pub use self::many::merge;
pub use self::script::write_script;
use super::run::{Format, Plain};
use super::search::Search;
use super::system::{Commands, Ended};

use stormglass_cache_sim::report::ci;

use super::{check, explain, hunt, os, run, shrink};
use crate::base::{Seed, visible_line};
use crate::driver::{Failure, Input, Start, SystemUnderTest, read_known, shell_word};
use crate::rt::platform;
use crate::world::engine::EngineKind;

/// The verdict of one scenario, or why the input cannot be used.
type Judged = Result<Verdict, String>;

/// The scenario files that a command names.
pub struct OnExecutables {
    paths: Vec<String>,
}

/// A scenario, and the path that the user gave.
struct Named {
    path: String,
    system: Executables,
    /// The file of `--known`.
    known: Option<PathBuf>,
    /// Several scenarios each have a folder of their own, because their signatures can be equal.
    subfolder: Option<PathBuf>,
}

/// Refuses the scenario of executables at `path` on a machine that cannot run it.
pub fn require_platform(path: &str) -> Result<(), String> {
    platform::require_linux_on_x86_64(&format!("{path} is a scenario of executables, which"))
}

impl OnExecutables {
    pub fn new(paths: Vec<String>) -> Result<Self, String> {
        let stems: BTreeSet<_> = paths.iter().map(|path| Path::new(path).file_stem()).collect();
        if stems.len() < paths.len() {
            return Err(
                "two scenarios have the same file name, and would share a failure folder; use a command for each"
                    .into(),
            );
        }
        Ok(Self { paths })
    }

    fn load(&self, timeout: Duration, known: Option<&Path>) -> Result<Vec<Named>, String> {
        let signatures = known.map(read_known).transpose()?.unwrap_or_default();

        let mut all = Vec::new();
        for path in &self.paths {
            let mut scenario = Scenario::load(Path::new(path))?;
            scenario.known.extend(signatures.iter().cloned());

            all.push(Named {
                path: path.clone(),
                system: Executables::new(scenario, timeout, os::program()),
                known: known.map(Path::to_owned),
                subfolder: Path::new(path).file_stem().filter(|_| self.paths.len() > 1).map(PathBuf::from),
            });
        }
        Ok(all)
    }

    fn load_plan(&self, search: &Search) -> Result<Named, String> {
        match <[Named; 1]>::try_from(self.load(search.timeout.0, None)?) {
            Ok([named]) => Ok(named),
            Err(_) => Err(format!("{} has several scenarios; name one", search.failure)),
        }
    }
}

impl Named {
    fn name(&self) -> &str {
        &self.system.scenario().name
    }

    fn own_seed(&self) -> Option<Seed> {
        self.system.scenario().seed.map(Seed)
    }

    fn folder_in(&self, folder: &Path) -> PathBuf {
        self.subfolder.as_ref().map_or_else(|| folder.to_owned(), |own| folder.join(own))
    }

    /// The command that repeats a run.
    fn again(&self, input: &Input) -> String {
        command_of(input, &self.path, self.known.as_deref())
    }

    fn print_json(&self, input: &Input, outcome: &Outcome) {
        os::json(&outcome.json(self.name(), &self.path, &self.again(input)));
    }

    fn case(&self, input: &Input, outcome: &Outcome) -> ci::Case {
        let failure = |kind| ci::Failure { kind, text: outcome.message.clone(), again: self.again(input) };
        ci::Case {
            group: self.name().into(),
            name: match &input.small {
                Some(small) => format!("seed {}, {small}", input.seed),
                None => format!("seed {}", input.seed),
            },
            failure: outcome.signature().filter(|_| self.system.has_failed(outcome)).map(failure),
        }
    }

    /// Runs a seed. It is an error if that leaves no failure to search.
    fn failure(&self, seed: Option<Seed>) -> Result<(Failure<'_, Executables>, Outcome), String> {
        let input = Input::new(0, seed.or(self.own_seed()).unwrap_or_default());
        let run = self.system.run(&input, &Start::default());

        if run.outcome.verdict == Verdict::Pass {
            return Err(format!("{}, so there is no failure to search", run.outcome.headline(self.name())));
        }
        match Failure::new(&self.system, Executables::plan(&run.outcome), &run.ending) {
            Some(failure) if run.fingerprint.is_some() => Ok((failure, run.outcome)),
            _ => Err(run.outcome.message),
        }
    }

    fn check(&self, args: &check::Args) -> Judged {
        let runs = check::run_twice(&self.system, 0, self.own_seed(), args);
        let outcomes: Vec<Outcome> = runs.into_iter().map(|run| run.outcome).collect();

        if let Some(refused) = outcomes.iter().find(|outcome| outcome.verdict == Verdict::BadInput) {
            return Err(format!("{}: {}", self.path, refused.message));
        }

        // A run without a trace shows nothing.
        let has_failed =
            |outcome: &&Outcome| outcome.verdict == Verdict::Nondeterministic || outcome.trace_hash().is_empty();
        // A difference says more than a boot that fails.
        let has_difference = outcomes.iter().any(|outcome| outcome.verdict == Verdict::Nondeterministic);
        let early = outcomes.iter().find(|outcome| !outcome.has_booted() && !has_failed(outcome) && !has_difference);
        let failed: Vec<&Outcome> = outcomes.iter().filter(has_failed).collect();
        let worst = failed.iter().map(|outcome| outcome.verdict).max().unwrap_or(Verdict::Pass);

        if args.format == Plain::Json {
            let doubts = outcomes.iter().filter(|outcome| has_failed(outcome) || !outcome.has_booted());
            check::print_json(self.name(), outcomes.len(), &Vec::from_iter(doubts.map(doubt_of)));
            return Ok(if early.is_some() { Verdict::Vacuous } else { worst });
        }
        if let Some(early) = early {
            os::out(&format!(
                "{}vacuous: it fails before the faults begin\n",
                early.text(self.name(), Verbosity::Brief)
            ));
            return Ok(Verdict::Vacuous);
        }

        for outcome in &failed {
            os::out(&outcome.text(self.name(), Verbosity::Brief));
        }

        let differing = failed.iter().filter(|outcome| outcome.verdict == Verdict::Nondeterministic).count();
        let counts = check::counts(outcomes.len(), differing, failed.len() - differing);
        os::out(&format!("{}: {counts}\n", visible_line(self.name())));
        if let ([one], []) = (&outcomes[..], &failed[..]) {
            os::out(&format!("trace {}\n", one.trace_hash()));
        }
        Ok(worst)
    }
}

fn doubt_of(outcome: &Outcome) -> check::Doubt {
    let differs = outcome.verdict == Verdict::Nondeterministic;
    check::Doubt { seed: Seed(outcome.seed), differs, message: outcome.message.clone() }
}

/// The command that repeats a run of the scenario at `path`.
fn command_of(input: &Input, path: &str, known: Option<&Path>) -> String {
    let mut command = format!("{} run {} --seed {}", os::program(), shell_word(path), input.seed);

    if let Some(variation) = input.variation_text() {
        command += &format!(" --variation {}", shell_word(&variation));
    }
    if let Some(file) = known {
        command += &format!(" --known {}", shell_word(&file.to_string_lossy()));
    }
    command
}

/// Refuses a flag of the cache, if it is given.
fn refuse(flag: &str, is_given: bool) -> Result<(), String> {
    if is_given { Err(format!("{flag} does not apply to a scenario of executables; leave it out")) } else { Ok(()) }
}

/// What the formats for CI show at the end of a command.
#[derive(Default)]
struct Results {
    cases: Vec<ci::Case>,
    /// Each scenario with its runs and its failed runs, if it had many. A case may then stand for several runs, or for none.
    totals: Vec<(String, u64, u64)>,
    /// The warnings of each scenario, and what it has covered.
    notes: String,
}

impl Results {
    fn add_notes(&mut self, scenario: &str, notes: &[String]) {
        self.notes += &format!("{}\n", visible_line(scenario));
        for note in notes {
            self.notes += &format!("  {}\n", visible_line(note));
        }
    }

    fn markdown(&self) -> String {
        if self.totals.is_empty() {
            return ci::markdown(&self.cases);
        }
        let rows = Vec::from_iter(self.totals.iter().map(|(name, runs, failed)| (name.as_str(), *runs, *failed)));
        ci::markdown_with_totals(&self.cases, &rows)
    }

    fn print(&self, format: Format) {
        match format {
            Format::Junit => os::out(&ci::junit_with_output(&self.cases, "coverage", &self.notes)),
            Format::Markdown => os::out(&(self.markdown() + &ci::preformatted(&self.notes))),
            Format::Text | Format::Json => {}
        }
    }
}

/// Carries out a command on each item, and prints the results that it collects. Returns the exit code of the most severe verdict.
fn each<T>(all: &[T], format: Format, mut command: impl FnMut(&T, &mut Results) -> Judged) -> Ended {
    let mut results = Results::default();
    let mut most_severe = Verdict::Pass;

    for item in all {
        most_severe = most_severe.max(command(item, &mut results)?);
    }

    results.print(format);
    Ok(most_severe.exit_code())
}

impl Commands for OnExecutables {
    fn run(&self, args: &run::Args) -> Ended {
        refuse("--engine", args.engine != EngineKind::default())?;
        refuse("--plant", args.plant.is_some())?;

        let all = self.load(args.timeout.0, args.known.as_deref())?;
        if let ([named], None) = (&all[..], args.seeds) {
            return one::run(named, args);
        }

        args.require_no_single_outputs()?;
        many::sweep(&all, args)
    }

    fn check(&self, args: &check::Args) -> Ended {
        refuse("--engine", args.engine != EngineKind::default())?;
        each(&self.load(args.timeout.0, None)?, Format::Text, |named, _| named.check(args))
    }

    fn hunt(&self, args: &hunt::Args) -> Ended {
        refuse("--plant", args.plant.is_some())?;

        let mut all = self.load(args.timeout.0, args.known.as_deref())?;
        for Named { system, .. } in &mut all {
            system.tolerance = hunt::FailOn::tolerance(&args.fail_on);

            // A hunt that names its seeds runs each of them.
            if args.seed_count().is_none() {
                system.steer();
            }
        }
        many::hunt(&all, args)
    }

    fn shrink(&self, args: &shrink::Args, files: &shrink::Files) -> Ended {
        let named = self.load_plan(&args.search)?;
        let (failure, _) = named.failure(args.search.seed)?;
        let wording = shrink::Wording { step: "fault", flags: String::new() };
        let code = shrink::shrink(&named.system, failure, args, files, &wording)?;

        if DockerScript::check(named.system.scenario()).is_ok() {
            let plan = shell_word(&files.out.to_string_lossy());
            os::err(&format!("for real Docker: {} script {plan}\n", os::program()));
        }
        Ok(code)
    }

    fn explain(&self, args: &explain::Args) -> Ended {
        let named = self.load_plan(&args.search)?;
        let (failure, outcome) = named.failure(args.search.seed)?;
        Ok(explain::explain(&failure, &outcome, args))
    }
}
