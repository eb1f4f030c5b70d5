//! `stormglass hunt`: storms by seed on all cores, until time is over or enough has failed.

use std::path::PathBuf;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::run::Format;
use super::seeds::Seeds;
use super::{BAD_INPUT, executables, os, results, run, scenario};
use crate::base::Seed;
use crate::base::planted::Bugs;
use crate::harness::search::hunt::Limits;
use crate::harness::search::shard::Shard;
use crate::report::run as report;
use crate::scenario::{Scenario, Span, planted};
use crate::search::canary;
use crate::search::hunt::{Event, Request, hunt};
use crate::search::results::FailOn;
use crate::storm;

const EXAMPLES: &str = "\
A storm is a scenario whose faults are generated from the seed; a hunt runs many storms. Without scenarios it runs the built-in storms. Each failure signature gets a folder with a scenario that reproduces it. Repeat the command to resume an interrupted hunt. The exit code is that of the most severe failure, or 0; see `stormglass --help`.

Examples:
  stormglass hunt --for 10m
  stormglass hunt --for 8h --corpus corpus
  stormglass hunt goosefs-storm --seeds 0..1000 --jobs 8
  stormglass hunt --until-failures 1 --failures /tmp/failures
  stormglass hunt --seeds 0..100000 --shard 3/16 --failures /shared/found
  stormglass hunt --plant standby-reads --until-failures 1";

/// The storms that come with the program.
const STORMS: &str = "scenarios/storms";
/// The bugs that they have found.
const REGRESSIONS: &str = "scenarios/regress";
/// How long a hunt goes on that is told no end.
const USUAL: Span = Span::secs(600);

/// Search for failures by running randomized fault scenarios (storms).
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, scenario names, or folders of scenarios.
    scenarios: Vec<String>,
    /// Wall-clock time after which no new run starts, such as 10m or 8h.
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<Span>,
    /// Seeds to run for each scenario: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// First seed [default: random].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed_base: Option<Seed>,
    /// Stop after this many failed runs.
    #[arg(long, value_name = "N")]
    until_failures: Option<u64>,
    /// Run one shard of the hunt, such as 3/16. `auto` takes the index from a Slurm job array, `auto/16` from a
    /// Kubernetes indexed Job. Each shard writes to a subfolder of --failures; see `merge`.
    #[arg(long, value_name = "K/N")]
    shard: Option<Shard>,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Enable this planted bug in every run, or several with commas between them.
    #[arg(long, value_name = "BUG")]
    pub plant: Option<Bugs>,
    /// Output folder for failures and the hunt's log.
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Keep the runs that show new behaviour in this folder, and run variations of them. Later hunts and other shards
    /// can use the same folder.
    #[arg(long, value_name = "DIR")]
    pub corpus: Option<PathBuf>,
    /// Treat this verdict as a failure even in scenarios with `verdict: by_budget`.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Option<FailOn>,
    /// Wall-clock seconds after which one run is killed and counts as over budget.
    #[arg(long = "timeout", alias = "patience", value_name = "SECONDS", default_value_t = 120)]
    patience: u64,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

impl Args {
    pub fn folder(&self) -> PathBuf {
        self.shard.map_or_else(|| self.failures.clone(), |shard| self.failures.join(shard.folder()))
    }

    pub fn base(&self) -> Option<Seed> {
        self.seeds.map(Seeds::first).or(self.seed_base)
    }

    /// Of one hunt in so many scenarios.
    pub fn limits(&self, scenarios: usize) -> Limits {
        let lasting = self.lasting.or((self.seeds.is_none() && self.until_failures.is_none()).then_some(USUAL));
        let runs = self.seeds.map(|seeds| (seeds.all().len() * scenarios) as u64);
        Limits { time: lasting.map(Span::get), runs, failures: self.until_failures, shard: self.shard }
    }
}

/// The storms that canaries run in; none if no bug can be planted, as in real Alluxio, or one is in every run.
fn canary_scenarios(args: &Args, scenarios: &[Scenario]) -> Option<Vec<Scenario>> {
    if args.plant.is_some() || !planted::POSSIBLE || crate::outcome::upstream::chosen().is_some() {
        return Some(Vec::new());
    }
    let own: Vec<Scenario> = scenarios.iter().filter(|scenario| canary::fits(scenario)).cloned().collect();
    if own.is_empty() { Some(vec![scenario::open(canary::HOME)?]) } else { Some(own) }
}

/// Hunts; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let timeout = Duration::from_secs(args.patience);
    if let Some(code) = executables::with(&args.scenarios, timeout, |all| executables::hunt(all, args)) {
        return code;
    }
    let Some(scenarios) = scenarios(args) else { return BAD_INPUT };
    if args.plant.is_some() && !planted::POSSIBLE {
        os::err("error: this build has no planted bugs\n  = build it with the feature `planted`\n");
        return BAD_INPUT;
    }
    let Some(canary_scenarios) = canary_scenarios(args, &scenarios) else { return BAD_INPUT };
    let Some(regressions) = regressions(args) else { return BAD_INPUT };
    let (folder, limits) = (args.folder(), args.limits(scenarios.len()));
    let (lasting, runs) = (limits.time.map(Span), limits.runs);
    let seeds = args.seeds.map(|seeds| seeds.all().len() as u64);
    let request = Request {
        scenarios: &scenarios,
        canary_scenarios: &canary_scenarios,
        base: args.base(),
        seeds,
        limits,
        plant: args.plant,
        fail_on: args.fail_on,
        jobs: args.jobs.unwrap_or_else(os::cores),
        timeout,
        folder: &folder,
        corpus: args.corpus.as_deref(),
        regressions: &regressions,
    };
    let bar = bar(lasting, runs.map(|runs| args.shard.map_or(runs, |shard| shard.count(runs))), args.quiet);
    let interrupted = os::interrupts();
    let ended = hunt(&request, &|| interrupted() || os::is_unread(), |event| match event {
        Event::Resumed(..) if args.quiet => {}
        Event::Resumed(runs, log) => os::err(&format!("resuming after {runs} runs of {}\n", log.display())),
        Event::Unwritten(path, error) => bar.suspend(|| os::lost(&path.to_string_lossy(), &error)),
        Event::Warning(text) => os::err(&format!("warning: {text}\n")),
        Event::Ran { run, outcome, results, spent } => {
            if args.format == Format::Json {
                os::json(run);
            }
            if let Some(name) = run.record.failure.as_ref().filter(|_| !run.record.canary && !args.quiet) {
                let varied = if run.variation.is_empty() { "" } else { ", in a variation" };
                let line = report::headline(outcome, os::err_paint());
                bar.suspend(|| os::err_painted(&format!("{line}{varied}: {name}\n")));
            }
            let campaign = &results.campaign;
            bar.set_position(if runs.is_some() { campaign.runs } else { spent.as_secs() });
            bar.set_message(format!("{} storms, {} failed", campaign.runs, campaign.failed()));
        }
    });
    bar.finish_and_clear();
    let Some((found, spent)) = os::or_error(ended) else { return BAD_INPUT };
    results::write_page(&found, spent, &folder);
    results::conclude(&found, args.format, spent, &folder.to_string_lossy())
}

/// What is hunted in.
fn scenarios(args: &Args) -> Option<Vec<Scenario>> {
    if args.scenarios.is_empty() { storms() } else { scenario::open_all(&args.scenarios) }
}

/// The regression scenarios that seed a corpus; none if the command names its scenarios.
fn regressions(args: &Args) -> Option<Vec<Scenario>> {
    let wanted = args.corpus.is_some() && args.scenarios.is_empty();
    let files = wanted.then(|| scenario::yaml_files(REGRESSIONS).ok()).flatten().unwrap_or_default();
    let all: Vec<Scenario> = files
        .iter()
        .filter(|path| !scenario::is_manifest(path))
        .map(|path| scenario::open(path))
        .collect::<Option<_>>()?;
    Some(all.into_iter().filter(storm::can_vary).collect())
}

/// The storms that come with the program; says so if there are none.
pub fn storms() -> Option<Vec<Scenario>> {
    match scenario::yaml_files(STORMS) {
        Ok(files) if !files.is_empty() => files.iter().map(|path| scenario::open(path)).collect(),
        _ => {
            os::err(&format!("error: there are no storms in {STORMS}; name a scenario\n"));
            None
        }
    }
}

/// The progress of a hunt: of its time, or of its runs.
fn bar(lasting: Option<Span>, full: Option<u64>, quiet: bool) -> ProgressBar {
    let length = full.or(lasting.map(|lasting| lasting.0.as_secs())).unwrap_or_default();
    let unit = if full.is_some() { "storms" } else { "s" };
    let style = ProgressStyle::with_template(&format!("{{bar:40}} {{pos}}/{{len}} {unit}: {{msg}}"));
    run::bar(length as usize, quiet).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
