//! `stormglass hunt`: storms by seed on all cores, until time is over or enough has failed.

use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use stormglass_cache_sim::search::results;
use stormglass_planted::Bugs;

use super::run::Format;
use super::seeds::Seeds;
use super::timeout::Timeout;
use super::{os, run, system};
use crate::base::Seed;
use crate::driver::{
    EarlierHunt, Enumeration, Event, Hunt, Record, Replayed, Share, Summary, SystemUnderTest, Tolerance, counted,
};
use crate::harness::search::hunt::Limits;
use crate::harness::search::shard::Shard;
use crate::harness::value::Span;

const EXAMPLES: &str = "\
A storm is a scenario whose faults are generated from the seed; a hunt runs many storms. Unless --seeds or `--search storms` is given, about half of its time goes to short runs with one or two faults, as in `enumerate`. Without scenarios it tests only the built-in cache. Failures are grouped by signature, a name made from what went wrong. Each signature gets a folder with a scenario that reproduces it. Repeat the command to resume an interrupted hunt. The exit code is that of the most severe failure, or 0; see `stormglass help verdicts`.

Examples:
  stormglass hunt my-scenario --for 10m
  stormglass hunt --for 8h --against last-night
  stormglass hunt goosefs-storm --seeds 0..1000 --jobs 8
  stormglass hunt --until-failures 1 --failures /tmp/failures
  stormglass hunt --seeds 0..100000 --shard 3/16 --failures /shared/found
  stormglass hunt redis.yaml --for 1h --known known.yaml
  stormglass hunt --plant standby-reads --until-failures 1";

/// How long a hunt goes on that is told no end.
const USUAL: Span = Span::secs(600);

/// Search for failures by running randomized fault scenarios (storms).
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, scenario names, or folders of scenarios [default: the storms of the built-in cache].
    pub scenarios: Vec<String>,
    /// Wall-clock time after which no new run starts, such as 10m or 8h [default: 10m, unless --seeds or
    /// --until-failures is given].
    #[arg(long = "for", value_name = "TIME")]
    pub lasting: Option<Span>,
    /// Seeds to run for each scenario: A..B excludes B, A..=B includes it.
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<Seeds>,
    /// First seed [default: random].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub seed_base: Option<Seed>,
    /// Stop after this many failed runs.
    #[arg(long, value_name = "N")]
    pub until_failures: Option<u64>,
    /// Run one shard of the hunt into a subfolder of --failures, for `merge`: 3/16, `auto` in a Slurm job array, or
    /// `auto/16` in a Kubernetes indexed Job.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Enable these planted (deliberate) bugs of the built-in cache in every run, separated by commas.
    #[arg(long, value_name = "BUG")]
    pub plant: Option<Bugs>,
    /// Output folder for failures and the hunt's log.
    #[arg(long, value_name = "DIR", default_value = "failures")]
    pub failures: PathBuf,
    /// The output folder of an earlier hunt: say which failures are new, still there, or fixed.
    #[arg(long, value_name = "DIR", conflicts_with = "shard")]
    pub against: Option<PathBuf>,
    /// Keep the runs that reach new coverage in this folder, which hunts and shards can share, and run mutations of
    /// them.
    #[arg(long, value_name = "DIR")]
    pub corpus: Option<PathBuf>,
    /// What to run [default: `both`, or `storms` with --seeds].
    #[arg(long, value_enum, value_name = "RUNS")]
    pub search: Option<Searching>,
    /// Fail on this result, which is otherwise only reported; repeat the flag for both.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Vec<FailOn>,
    /// Wall-clock time after which one run is killed and counts as over budget, such as 90s or 20m.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "5m")]
    pub timeout: Timeout,
    /// A file with one failure signature on each line, for known bugs of your own programs or of --upstream that are
    /// counted and do not fail a run.
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Print the whole summary, with its counters and tables.
    #[arg(long)]
    pub full: bool,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
    #[command(flatten)]
    pub upstream: super::upstream::Flag,
}

/// The runs of a hunt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Searching {
    /// Storms alone.
    Storms,
    /// Storms, and for about half of the time short runs with one or two faults, as in `enumerate`.
    Both,
    /// The enumeration alone, as `stormglass enumerate` runs it.
    #[value(skip)]
    Sites,
}

impl Args {
    /// The hunt's enumeration. `share` is that of `--search both`.
    pub fn enumeration(&self, share: Share) -> Result<Option<Enumeration>, String> {
        match (self.search, self.seeds) {
            (Some(Searching::Sites), _) => Ok(Some(Enumeration::Whole)),
            (Some(Searching::Both), Some(_)) => {
                Err("--seeds runs the storms of those seeds and nothing else; use --seed-base, or `enumerate`".into())
            }
            (Some(Searching::Both), None) if share.scenarios.is_empty() => {
                Err("--search both needs a storm that can be enumerated; add `storm: {}`, or use `enumerate`".into())
            }
            (Some(Searching::Both) | None, None) if !share.scenarios.is_empty() => Ok(Some(Enumeration::Beside(share))),
            _ => Ok(None),
        }
    }

    pub fn folder(&self) -> PathBuf {
        self.shard.map_or_else(|| self.failures.clone(), |shard| self.failures.join(shard.folder()))
    }

    pub fn base(&self) -> Option<Seed> {
        self.seeds.map(Seeds::first).or(self.seed_base)
    }

    /// How many seeds each scenario gets.
    pub fn seed_count(&self) -> Option<u64> {
        self.seeds.map(Seeds::count)
    }

    /// Of one hunt in so many scenarios.
    pub fn limits(&self, scenarios: usize) -> Limits {
        let lasting = self.lasting.or((self.seeds.is_none() && self.until_failures.is_none()).then_some(USUAL));
        let runs = self.seed_count().map(|seeds| seeds * scenarios as u64);
        Limits { time: lasting.map(Span::get), runs, failures: self.until_failures, shard: self.shard }
    }
}

/// Compares a hunt whose failures are in `folder` with an earlier one.
pub fn compare(
    earlier: &EarlierHunt,
    summary: &mut Summary,
    folder: &Path,
    is_over: &dyn Fn() -> bool,
    replay: &dyn Fn(&Path) -> Replayed,
) {
    let replay =
        |plan: &Path| if is_over() { Replayed::Unjudged("the hunt was interrupted".into()) } else { replay(plan) };

    if let Err(error) = earlier.compare(summary, folder, &replay) {
        os::lost(&folder.to_string_lossy(), &error);
    }
}

/// Hunts; gives the exit code.
pub fn run(args: &Args) -> u8 {
    system::carry_out(&args.scenarios, &args.upstream, |system| system.hunt(args))
}

/// What a hunt only reports, unless the user asks for a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum FailOn {
    /// A loss that the scenario accepts: by `may_lose`, by a restore, or because faults destroyed every copy in the cache.
    DataLoss,
    /// A service in the scenario's `dependencies` has failed by itself.
    Dependency,
}

impl FailOn {
    pub fn tolerance(asked: &[Self]) -> Tolerance {
        Tolerance { data_loss: !asked.contains(&Self::DataLoss), dependencies: !asked.contains(&Self::Dependency) }
    }

    /// The cache has no dependencies.
    pub fn of_cache(asked: &[Self]) -> Option<results::FailOn> {
        asked.contains(&Self::DataLoss).then_some(results::FailOn::DataLoss)
    }
}

/// Shows a hunt's progress, of its runs or else of its time, and prints its messages.
#[derive(Clone)]
pub struct Watcher {
    bar: ProgressBar,
    counts_runs: bool,
    is_quiet: bool,
}

impl Watcher {
    pub fn new(Hunt { limits, enumeration, .. }: &Hunt<'_>, is_quiet: bool) -> Self {
        // Nobody knows beforehand how many tries a seed has.
        let runs = limits.runs.filter(|_| enumeration.is_none());
        let runs = runs.map(|runs| limits.shard.map_or(runs, |shard| shard.count(runs)));
        let length = runs.or(limits.time.map(|time| time.as_secs())).unwrap_or_default();

        let unit = if runs.is_some() { "storms" } else { "s" };
        let progress = if length == 0 { "{pos}" } else { "{bar:40} {pos}/{len}" };
        let style = ProgressStyle::with_template(&format!("{progress} {unit}: {{msg}}"));
        let bar =
            run::bar(length as usize, is_quiet).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        Self { bar, counts_runs: runs.is_some(), is_quiet }
    }

    /// Prints what is the same for every system: that the hunt is resumed, its warnings, and what it could not write.
    pub fn print_notices<S: SystemUnderTest>(&self, event: &Event<'_, S>) {
        match event {
            Event::Resumed(runs, log) => {
                let count = runs.iter().filter(|(record, _)| !record.is_canary()).count();
                if !self.is_quiet {
                    os::err(&format!("resuming after {} of {}\n", counted(count, "run", "runs"), log.display()));
                }
            }
            Event::Warning(text) => os::err(&format!("warning: {text}\n")),
            Event::Unwritten(path, error) => self.bar.suspend(|| os::lost(&path.to_string_lossy(), error)),
            Event::Ran(finished, ..) => {
                if let Some((folder, error)) = &finished.unsaved {
                    self.bar.suspend(|| os::lost(&folder.to_string_lossy(), error));
                }
            }
        }
    }

    /// Prints the line of a failed run. Its text has been made safe for a terminal.
    pub fn print(&self, line: &str) {
        if !self.is_quiet {
            self.bar.suspend(|| os::err_painted(&format!("{line}\n")));
        }
    }

    pub fn show(&self, runs: u64, failed: u64, spent: Duration) {
        self.bar.set_position(if self.counts_runs { runs } else { spent.as_secs() });
        self.bar.set_message(format!("{}, {failed} failed", counted(runs, "run", "runs")));
    }

    pub fn finish(self) {
        self.bar.finish_and_clear();
    }
}
