//! `stormglass assess` on a scenario of executables: what each usual failure does to an application's tests, or to the
//! clients of a file system.

use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_cache_sim::search::assess::replace;
use stormglass_programs::{Executables, Outcome, Scenario, Verbosity, Verdict, prolonged};

use super::assessment::{Assessment, Cell, Effect, Limits, Subject};
use super::stall_table::Figures;
use crate::base::Seed;
use crate::cli::assess::Args;
use crate::cli::run::{Format, bar};
use crate::cli::system::Ended;
use crate::cli::{UNWRITTEN, os};
use crate::driver::{Input, Small, Start, SystemUnderTest, UsualFailure, save_plan, shell_word};
use crate::harness::search::{child, files};

/// Every plan begins with this text, so no other file is replaced.
const HEAD_OF_PLAN: &str = "# Written by stormglass ";

/// One scenario, with the folder of its plans.
struct Assessed {
    path: String,
    system: Executables,
    folder: PathBuf,
}

/// Why there is no table.
enum Stopped {
    BadInput(String),
    /// The deployment fails before any fault.
    Unbooted(Box<Outcome>),
}

impl Assessed {
    fn subject(&self) -> Subject {
        if self.system.scenario().is_file_system() { Subject::FileSystem } else { Subject::Application }
    }

    fn load(path: &str, folder: PathBuf, timeout: Duration) -> Result<Self, String> {
        let scenario = Scenario::load(Path::new(path))?;
        let scenario = scenario.for_assessment().map_err(|why| format!("{path} cannot be assessed: {why}"))?;
        Ok(Self { path: path.into(), system: Executables::new(scenario, timeout, os::program()), folder })
    }

    /// Returns the command that replays the run.
    fn save(&self, failure: &UsualFailure, outcome: &Outcome) -> Option<String> {
        let path = self.folder.join(format!("{}-{}.yaml", failure.name, failure.of));
        let written = if files::read(&path).is_some_and(|text| !text.starts_with(HEAD_OF_PLAN)) {
            Err(std::io::Error::other("it exists, and assess did not write it; choose another --out"))
        } else {
            save_plan(&self.system, &Executables::plan(outcome), Some(outcome), &path)
        };

        written.inspect_err(|error| os::lost(&path.to_string_lossy(), error)).ok()?;
        Some(format!("{} run {}", os::program(), shell_word(&path.to_string_lossy())))
    }

    fn run(&self, failure: &UsualFailure, seed: Seed) -> Result<(Effect, Outcome), Stopped> {
        let input = Input { small: Some(Small::Failure(failure.clone())), ..Input::new(0, seed) };
        let outcome = self.system.run(&input, &Start::default()).outcome;

        if outcome.verdict == Verdict::BadInput {
            return Err(Stopped::BadInput(format!("{}: {}", self.path, outcome.message)));
        }
        if !outcome.has_booted() && outcome.verdict != Verdict::OverBudget {
            return Err(Stopped::Unbooted(Box::new(outcome)));
        }
        let effect = match self.subject() {
            Subject::Application => Effect::on_application(&outcome),
            Subject::FileSystem => Effect::on_file_system(&outcome),
        };
        Ok((effect, outcome))
    }

    /// A cell shows the worst of its runs.
    fn cell(&self, failure: &UsualFailure, seeds: &[Seed]) -> Result<Cell, Stopped> {
        let UsualFailure { name, of } = failure.clone();
        let cell = |effect, figures, replay| Cell { failure: name, of, effect, figures, replay };
        if let Some(why) = self.system.why_not(failure) {
            return Ok(cell(Effect::NotRun { why }, None, None));
        }

        let mut runs = Vec::new();
        for seed in seeds {
            let (effect, outcome) = self.run(failure, *seed)?;
            let longer = prolonged(failure).filter(|_| effect.is_unnoticed());
            runs.push((effect, outcome));

            if let Some(longer) = longer {
                runs.push(self.run(&longer, *seed)?);
            }
        }

        let struck = runs.iter().filter(|(effect, _)| !matches!(effect, Effect::NotRun { .. }));
        let struck = Vec::from_iter(struck.map(|(_, outcome)| outcome));
        let figures = (self.subject() == Subject::FileSystem && !struck.is_empty()).then(|| Figures::of(&struck));

        let (effect, outcome) = Effect::worst(runs).unzip();
        let replay = outcome.filter(|run| !run.trace_hash().is_empty()).and_then(|run| self.save(failure, &run));
        Ok(cell(effect.unwrap_or(Effect::NotRun { why: "it has no seed".into() }), figures, replay))
    }

    fn assess(&self, names: &[&str], args: &Args) -> Result<Vec<Cell>, Stopped> {
        let mut failures = Vec::new();
        for name in names {
            let parts = self.system.scenario().assessed_parts(name);
            failures.extend(parts.into_iter().map(|of| UsualFailure { name: (*name).into(), of }));
        }

        // The first cell shows whether the deployment boots, which each other one would try again.
        let seeds = args.seeds.map_or_else(|| vec![Seed(0)], |seeds| seeds.all());
        let bar = bar(failures.len(), args.quiet).with_message("assessing");
        let mut cells = Vec::new();
        let first = failures.iter().position(|failure| self.system.why_not(failure).is_none()).map_or(0, |at| at + 1);

        for places in [0..first, first..failures.len()] {
            let mut ended = Vec::new();
            let run = |place: usize| (place, self.cell(&failures[place], &seeds));
            child::each(places, args.jobs.unwrap_or_else(os::cores), run, |(place, cell)| {
                bar.inc(1);

                // A log has no bar, and must keep the cells of a job that is cancelled.
                if let Ok(Cell { failure, of, effect, .. }) = &cell
                    && bar.is_hidden()
                    && !args.quiet
                {
                    os::err(&format!("{failure} of {of}: {}\n", effect.in_brief()));
                }
                ended.push((place, cell));
            });

            ended.sort_by_key(|(place, _)| *place);
            for (_, cell) in ended {
                cells.push(cell.inspect_err(|_| bar.finish_and_clear())?);
            }
        }
        bar.finish_and_clear();
        Ok(cells)
    }
}

/// `paths` are the scenario, and that of `--against`.
pub fn assess(paths: &[String], args: &Args) -> Ended {
    let load = |(path, label): (&String, &str)| Assessed::load(path, args.out.join(label), args.timeout.0);
    let all: Vec<Assessed> = paths.iter().zip(["a", "b"]).map(load).collect::<Result<_, _>>()?;

    let subject = all[0].subject();
    if all.iter().any(|other| other.subject() != subject) {
        return Err("--against: an application cannot be compared with a file system".into());
    }
    if let Some(flag) = args.flag_of_cache(subject == Subject::FileSystem) {
        return Err(format!("{flag} does not apply to {}; leave it out", subject.in_words()));
    }

    let mut names = Vec::from_iter(subject.failures().iter().map(|(name, _)| *name));
    if let Some(other) = args.only.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(format!("--only: {} has no failure `{other}`; it has {}", subject.in_words(), names.join(", ")));
    }
    names.retain(|name| args.only.is_empty() || args.only.iter().any(|own| own == name));

    let limits = Limits { max_outage: args.max_outage.map(|limit| limit.0), allows_loss: args.fail_on.is_none() };
    let mut assessment = Assessment::new(subject, limits);
    for assessed in &all {
        match assessed.assess(&names, args) {
            Ok(cells) => assessment.add(&assessed.path, cells),
            Err(Stopped::BadInput(why)) => return Err(why),
            Err(Stopped::Unbooted(outcome)) => {
                let text = outcome.text(&assessed.system.scenario().name, Verbosity::Brief);
                os::err(&format!("error: {} does not work even without a failure\n{text}", assessed.path));
                return Ok(outcome.verdict.exit_code());
            }
        }
    }

    match args.format {
        Format::Text => os::painted(&assessment.text(os::out_paint())),
        Format::Json => os::json(&assessment),
        Format::Junit => os::out(&assessment.junit()),
        Format::Markdown => os::out(&assessment.markdown()),
    }

    let page = args.out.join("index.html");
    if let Err(error) = replace(&page, stormglass_cache_sim::report::assess_page::HEAD, &assessment.page()) {
        os::lost(&page.to_string_lossy(), &error);
        return Ok(UNWRITTEN);
    }
    Ok(assessment.verdict().exit_code())
}
