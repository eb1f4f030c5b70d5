//! `stormglass hunt`: storms by seed on all cores, until time is over or enough has failed.
//!
//! Each run is a process of its own with a limit of time. What came of it is appended to a log at once, so that a
//! hunt that was killed goes on where it was.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use serde::{Deserialize, Serialize};

use super::children::{self, Trial};
use super::failures::Failures;
use super::os;
use super::results::{FailOn, Logged, Results};
use super::run::Format;
use super::seeds::Seeds;
use super::shard::Shard;
use super::{BAD_INPUT, run, scenario, store};
use crate::base::Seed;
use crate::base::planted::Bug;
use crate::hunt::campaign::{Campaign, Record};
use crate::hunt::canary;
use crate::hunt::totals::Sum;
use crate::report::run as report;
use crate::sim::outcome::Outcome;
use crate::sim::scenario::{Scenario, Span, planted};
use crate::trace::{Digest, Rolling};
use crate::world::engine::EngineKind;

const EXAMPLES: &str = "\
Without scenarios it draws from the storms that come with the program. Each way to fail gets a folder with a scenario that shows it again. A hunt that was killed goes on when the same command is given again. The exit code is that of the gravest failure, 0 if there was none; see `stormglass --help`.

Examples:
  stormglass hunt --for 10m
  stormglass hunt goosefs-storm --seeds 0..1000 --jobs 8
  stormglass hunt --until-failures 1 --failures /tmp/failures
  stormglass hunt --seeds 0..100000 --shard 3/16 --failures /shared/found
  stormglass hunt --plant standby-reads --until-failures 1";

/// The storms that come with the program.
const STORMS: &str = "scenarios/storms";
/// The log of a hunt, in its folder.
pub const LOG: &str = "hunt.jsonl";
/// How long a hunt goes on that is told no end.
const USUAL: Span = Span::secs(600);

/// Run storms by seed and keep what fails.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario files, names of some in `scenarios/`, or folders with some.
    scenarios: Vec<String>,
    /// Real time after which no more runs begin, such as 10m or 8h.
    #[arg(long = "for", value_name = "TIME")]
    lasting: Option<Span>,
    /// These seeds of each scenario: A..B without B, A..=B with it.
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// The first seed; a fresh one if not given.
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed_base: Option<Seed>,
    /// End when so many runs have failed.
    #[arg(long, value_name = "N")]
    until_failures: Option<u64>,
    /// Run one of several parts, such as 3/16, for machines that share a hunt; `auto` takes the place of a job in Slurm's array, `auto/16`
    /// in Kubernetes' indexed Job. Its folder stands below that of failures; see `merge`.
    #[arg(long, value_name = "K/N")]
    shard: Option<Shard>,
    /// How many runs at a time; the number of cores if not given.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Plant this bug in every run.
    #[arg(long, value_name = "BUG")]
    plant: Option<Bug>,
    /// Folder for failures and for the log of the hunt.
    #[arg(long, value_name = "DIR", default_value = "failures")]
    failures: PathBuf,
    /// Count this verdict as a failure under `by_budget`.
    #[arg(long, value_enum, value_name = "VERDICT")]
    fail_on: Option<FailOn>,
    /// Real seconds after which one run is killed and counts as over budget.
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    patience: u64,
    /// How outcomes are printed: a summary, one line of JSON per run, or as a CI job shows them.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// No progress.
    #[arg(long, short)]
    quiet: bool,
}

/// What a hunt is: the same words go on where it was.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Plan {
    stormglass: String,
    scenarios: Vec<String>,
    base: Seed,
    seeds: Option<u64>,
    plant: Option<String>,
    /// Of what the scenarios say and of the program: what another one found is not taken over.
    #[serde(default)]
    digest: Option<Digest>,
    #[serde(default)]
    shard: Option<Shard>,
    #[serde(default)]
    fail_on: Option<FailOn>,
}

/// One line of the log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Hunt(Plan),
    Run {
        number: u64,
        /// Milliseconds of real time since the hunt began, pauses left out.
        at: u64,
        #[serde(flatten)]
        record: Box<Logged>,
    },
    End {},
}

/// One run to be done.
pub struct Next<'a> {
    /// Its place among all, from 0.
    pub number: u64,
    /// What is run.
    pub scenario: &'a Scenario,
    /// With which seed.
    pub seed: Seed,
    /// And which bug.
    pub plant: Option<Bug>,
}

impl<'a> Next<'a> {
    /// The run with this number: scenarios take turns. With `seeds`, each has all of them; else every run has its own, for storms of one
    /// seed are alike.
    pub fn new(scenarios: &'a [Scenario], (base, seeds): (Seed, Option<u64>), number: u64, plant: Option<Bug>) -> Self {
        let count = scenarios.len() as u64;
        let seed = Seed(base.0.wrapping_add(if seeds.is_some() { number / count } else { number }));
        Self { number, scenario: &scenarios[(number % count) as usize], seed, plant }
    }

    /// Runs it in a process of its own.
    pub fn run(&self, limit: Duration) -> Outcome {
        let trial = Trial { scenario: self.scenario, engine: EngineKind::Glass, seed: self.seed };
        let plant = self.plant.map(|bug| vec!["--plant".to_owned(), bug.name().to_owned()]);
        children::run_unwatched(&trial, plant.unwrap_or_default(), limit)
    }
}

/// The storms in which the canaries of a hunt fly; none where no bug can be planted, or one is in every run.
fn cages(args: &Args, scenarios: &[Scenario]) -> Option<Vec<Scenario>> {
    if args.plant.is_some() || !planted::POSSIBLE {
        return Some(Vec::new());
    }
    let own: Vec<Scenario> = scenarios.iter().filter(|scenario| canary::fits(scenario)).cloned().collect();
    if own.is_empty() { Some(vec![scenario::open(canary::HOME)?]) } else { Some(own) }
}

/// Hunts; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(scenarios) = scenarios(args) else { return BAD_INPUT };
    if args.plant.is_some() && !planted::POSSIBLE {
        os::err("error: this build has no planted bugs\n  = build it with the feature `planted`\n");
        return BAD_INPUT;
    }
    let Some(cages) = cages(args, &scenarios) else { return BAD_INPUT };
    let folder = args.shard.map_or_else(|| args.failures.clone(), |shard| args.failures.join(shard.folder()));
    let log = folder.join(LOG);
    // Kept until the hunt ends.
    let alone = store::alone(&log);
    if matches!(alone, Ok(None)) {
        os::err(&format!(
            "error: another hunt writes to {} now\n  = wait for its end, or name another folder with --failures\n",
            log.display()
        ));
        return BAD_INPUT;
    }
    let (plan, done, before) = match begin(args, &scenarios, &folder) {
        Ok(begun) => begun,
        Err(why) => {
            os::err(&format!("error: {why}\n"));
            return BAD_INPUT;
        }
    };
    let mut results = Results::default();
    done.iter().for_each(|(_, run)| results.add(run));
    let campaign = &results.campaign;
    if !done.is_empty() && !args.quiet {
        os::err(&format!("goes on after {} runs of {}\n", campaign.runs, log.display()));
    }
    // Canaries have numbers of their own.
    let numbers: BTreeSet<(u64, bool)> = done.iter().map(|(number, run)| (*number, run.record.canary)).collect();
    let begun = os::now();
    let spent = || before + begun.elapsed();
    let lasting = args.lasting.or((args.seeds.is_none() && args.until_failures.is_none()).then_some(USUAL));
    let enough = |campaign: &Campaign| args.until_failures.is_some_and(|most| campaign.failed() >= most.max(1));
    let (stop, full) = (AtomicBool::new(enough(campaign)), plan.seeds.map(|seeds| seeds * scenarios.len() as u64));
    let interrupted = os::interrupts();
    let more = |number: &u64| {
        let late = lasting.is_some_and(|lasting| spent() >= lasting.0);
        !late && !stop.load(Ordering::Relaxed) && !interrupted() && full.is_none_or(|full| *number < full)
    };
    let own = |number: &u64| args.shard.is_none_or(|shard| shard.has(*number));
    let storms = (0u64..).take_while(more).filter(|number| own(number) && !numbers.contains(&(*number, false)));
    let mut storms = storms.map(|number| Next::new(&scenarios, (plan.base, plan.seeds), number, args.plant)).fuse();
    let caught = AtomicBool::new(campaign.canaries.1 > 0);
    let wanted = |_: &u64| !cages.is_empty() && !caught.load(Ordering::Relaxed) && !interrupted();
    let canaries = (0..canary::MOST).take_while(wanted).filter(|number| !numbers.contains(&(*number, true)));
    let canaries = canaries.map(|number| Next::new(&cages, (plan.base, None), number, Some(canary::BUG)));
    // Canaries come early, for a hunt may be ended at any time; after one storm, so that the shortest hunt has one.
    let work = storms.next().into_iter().chain(canaries).chain(storms);
    let full = full.map(|full| args.shard.map_or(full, |shard| shard.count(full)));
    let bar = bar(lasting, full, args.quiet);
    let limit = Duration::from_secs(args.patience);
    let mut failures = Failures::new(&folder, limit);
    os::each(
        work,
        args.jobs.unwrap_or_else(os::cores),
        |next| (FailOn::apply(args.fail_on, next.run(limit)), next),
        |(outcome, next)| {
            let canary = args.plant.is_none() && next.plant.is_some();
            let record = Record::of(&next.scenario.path, &outcome, canary);
            let minimum = next.scenario.spec.storm.as_ref().map(|storm| storm.coverage).unwrap_or_default();
            let run = Logged { record, coverage: Some(Sum::of(&outcome, minimum)) };
            results.add(&run);
            let campaign = &results.campaign;
            caught.store(campaign.canaries.1 > 0, Ordering::Relaxed);
            if enough(campaign) {
                // Before its folder is written, for that takes longer than many a run.
                stop.store(true, Ordering::Relaxed);
            }
            if args.format == Format::Json {
                os::json(&run);
            }
            if let Some(name) = run.record.failure.as_ref().filter(|_| !canary) {
                if let Err(error) = failures.keep(name, (next.scenario, next.seed, next.plant), &outcome) {
                    let place = folder.join(name);
                    bar.suspend(|| os::lost(&place.to_string_lossy(), &error));
                }
                if !args.quiet {
                    let line = report::headline(&outcome, os::err_paint());
                    bar.suspend(|| os::err_painted(&format!("{line}: {name}\n")));
                }
            }
            let at = spent().as_millis() as u64;
            if let Err(error) = append(&log, &Line::Run { number: next.number, at, record: Box::new(run) }) {
                bar.suspend(|| os::lost(&log.display().to_string(), &error));
            }
            let done = if full.is_some() { campaign.runs } else { spent().as_secs() };
            bar.set_position(done);
            bar.set_message(format!("{} storms, {} failed", campaign.runs, campaign.failed()));
        },
    );
    bar.finish_and_clear();
    if !interrupted() {
        // Nothing is left to go on with.
        let _ = append(&log, &Line::End {});
    }
    results.conclude(args.format, spent(), &folder.to_string_lossy())
}

/// What is hunted in.
fn scenarios(args: &Args) -> Option<Vec<Scenario>> {
    if args.scenarios.is_empty() { storms() } else { scenario::open_all(&args.scenarios) }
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

/// The plan, the runs that were done before, and how long they took.
type Begun = (Plan, Vec<(u64, Logged)>, Duration);

/// Of all that a run follows from, but its seed.
fn digest(scenarios: &[Scenario]) -> Digest {
    let mut rolling = Rolling::default();
    store::own_bytes(|piece| rolling.bytes(piece));
    for scenario in scenarios {
        rolling.bytes(&serde_json::to_vec(&(&scenario.spec, &scenario.files)).unwrap_or_default());
    }
    rolling.digest()
}

/// Takes a hunt up that was killed, or begins a new one.
fn begin(args: &Args, scenarios: &[Scenario], folder: &Path) -> Result<Begun, String> {
    let log = &folder.join(LOG);
    let cannot = |error| format!("cannot write {}: {error}", log.display());
    store::make_dir(folder).map_err(cannot)?;
    let plan = Plan {
        stormglass: env!("CARGO_PKG_VERSION").into(),
        scenarios: scenarios.iter().map(|scenario| scenario.path.clone()).collect(),
        base: args.seeds.map(Seeds::first).or(args.seed_base).unwrap_or_else(|| Seed(store::fresh_seed())),
        seeds: args.seeds.map(|seeds| seeds.all().len() as u64),
        plant: args.plant.map(|bug| bug.name().to_owned()),
        digest: Some(digest(scenarios)),
        shard: args.shard,
        fail_on: args.fail_on,
    };
    if let Some((old, done, spent)) = unfinished(log) {
        // Who names no seed means those of before.
        let base = if args.seeds.is_none() && args.seed_base.is_none() { old.base } else { plan.base };
        if (Plan { base, ..plan.clone() }) == old {
            store::end_line(log).map_err(cannot)?;
            return Ok((old, done, spent));
        }
    }
    store::end_line(log).and_then(|()| append(log, &Line::Hunt(plan.clone()))).map_err(cannot)?;
    Ok((plan, Vec::new(), Duration::ZERO))
}

/// The runs of the last hunt of a log, with their numbers, and how long they took.
pub fn logged(log: &Path) -> Option<Part> {
    let ((plan, runs, spent), _) = last(log)?;
    // Logs of older releases do not name their shard.
    let shard = plan.shard.or_else(|| Shard::of_folder(log.parent()?.file_name()?.to_str()?));
    let runs: Vec<Logged> = runs.into_iter().map(|(_, run)| run).collect();
    let all = plan.seeds.unwrap_or(0) * plan.scenarios.len() as u64;
    let done = runs.iter().filter(|run| !run.record.canary).count() as u64;
    let missing = shard.map_or(all, |shard| shard.count(all)).saturating_sub(done);
    Some(Part { runs, spent, shard, seeds: plan.seeds.map(|count| (plan.base, count)), missing })
}

/// A hunt or one of its shards, as its log has it.
pub struct Part {
    pub runs: Vec<Logged>,
    pub spent: Duration,
    pub shard: Option<Shard>,
    /// The first seed and how many, if it was given a range.
    pub seeds: Option<(Seed, u64)>,
    /// How many runs of that range it did not do.
    pub missing: u64,
}

/// The last hunt of a log, if it did not end.
fn unfinished(log: &Path) -> Option<Begun> {
    last(log).filter(|(_, ended)| !ended).map(|(begun, _)| begun)
}

/// The last hunt of a log, and whether it ended. A line that was cut short is no line.
fn last(log: &Path) -> Option<(Begun, bool)> {
    let text = store::read(log)?;
    let mut last: Option<(Begun, bool)> = None;
    for line in text.lines().filter_map(|line| serde_json::from_str(line).ok()) {
        match (line, &mut last) {
            (Line::Hunt(plan), _) => last = Some(((plan, Vec::new(), Duration::ZERO), false)),
            (Line::Run { number, at, record }, Some(((_, done, spent), _))) => {
                done.push((number, *record));
                *spent = Duration::from_millis(at);
            }
            (Line::End {}, Some((_, ended))) => *ended = true,
            (Line::Run { .. } | Line::End {}, None) => {}
        }
    }
    last
}

fn append(log: &Path, line: &Line) -> std::io::Result<()> {
    store::append(log, &serde_json::to_string(line)?)
}

/// The progress of a hunt: of its time, or of its runs.
fn bar(lasting: Option<Span>, full: Option<u64>, quiet: bool) -> ProgressBar {
    let length = full.or(lasting.map(|lasting| lasting.0.as_secs())).unwrap_or_default();
    let unit = if full.is_some() { "storms" } else { "s" };
    let style = ProgressStyle::with_template(&format!("{{bar:40}} {{pos}}/{{len}} {unit}: {{msg}}"));
    run::bar(length as usize, quiet).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
