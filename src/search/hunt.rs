//! A hunt on the cache: storms by seed, with canaries that show that it would notice a bug.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::children::{self, Trial};
use super::failures::Failures;
use super::results::{FailOn, Logged, Results};
use crate::base::Seed;
use crate::base::planted::Bugs;
use crate::harness::search::guide::{Choice, Guide, Setting};
use crate::harness::search::hunt::{Hunt, Limits, Log};
use crate::harness::search::probe::Feedback;
use crate::harness::search::shard::Shard;
use crate::harness::search::{child, files};
use crate::harness::variation::Branch;
use crate::outcome::Outcome;
use crate::outcome::campaign::Record;
use crate::outcome::totals::Sum;
use crate::scenario::Scenario;
use crate::search::canary;
use crate::storm;
use crate::trace::{Digest, Rolling};
use crate::world::engine::EngineKind;

/// What identifies a hunt in its log: the same command resumes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    stormglass: String,
    pub scenarios: Vec<String>,
    pub base: Seed,
    pub seeds: Option<u64>,
    plant: Option<String>,
    /// Of the program and the scenarios: runs of other code are not resumed.
    #[serde(default)]
    digest: Option<Digest>,
    #[serde(default)]
    pub shard: Option<Shard>,
    #[serde(default)]
    fail_on: Option<FailOn>,
    #[serde(default)]
    corpus: bool,
}

/// What to hunt.
pub struct Request<'a> {
    pub scenarios: &'a [Scenario],
    /// The storms that canaries run in; none for a hunt without canaries.
    pub canary_scenarios: &'a [Scenario],
    /// The first seed; that of the resumed hunt or a fresh one if none is given.
    pub base: Option<Seed>,
    /// How many seeds each scenario gets.
    pub seeds: Option<u64>,
    pub limits: Limits,
    pub plant: Option<Bugs>,
    pub fail_on: Option<FailOn>,
    pub jobs: usize,
    pub timeout: Duration,
    pub folder: &'a Path,
    pub corpus: Option<&'a Path>,
    /// With a corpus: scenarios that are run now and then, with other seeds and more faults.
    pub regressions: &'a [Scenario],
}

/// What the caller hears of.
pub enum Event<'a> {
    /// So many runs were taken from this log.
    Resumed(u64, &'a Path),
    /// A run has ended, after so much of the hunt's time.
    Ran {
        run: &'a Logged,
        outcome: &'a Outcome,
        results: &'a Results,
        spent: Duration,
    },
    Unwritten(&'a Path, io::Error),
    Warning(&'a str),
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
    pub plant: Option<Bugs>,
}

impl<'a> Next<'a> {
    /// The run with this number: scenarios take turns. With `seeds`, each has all of them; else every run has its own, for storms of one
    /// seed are alike.
    pub fn new(
        scenarios: &'a [Scenario],
        (base, seeds): (Seed, Option<u64>),
        number: u64,
        plant: Option<Bugs>,
    ) -> Self {
        let count = scenarios.len() as u64;
        let seed = Seed(base.0.wrapping_add(if seeds.is_some() { number / count } else { number }));
        Self { number, scenario: &scenarios[(number % count) as usize], seed, plant }
    }

    /// Runs it in a process of its own.
    pub fn run(&self, limit: Duration) -> Outcome {
        self.run_varied(None, limit).0
    }

    fn run_varied(&self, variation: Option<&[Branch]>, limit: Duration) -> (Outcome, Option<Feedback>) {
        let trial = Trial { scenario: self.scenario, engine: EngineKind::Glass, seed: self.seed };
        let plant = self.plant.map(|bug| vec!["--plant".to_owned(), bug.to_string()]);
        children::run_varied(&trial, plant.unwrap_or_default(), variation, limit)
    }
}

/// Hunts until a limit is reached or it is `interrupted`. Returns the results and the time spent.
pub fn hunt(
    request: &Request<'_>,
    interrupted: &(dyn Fn() -> bool + Sync),
    mut notify: impl FnMut(Event<'_>),
) -> Result<(Results, Duration), String> {
    let Request { scenarios, canary_scenarios, folder, timeout, plant, .. } = *request;
    let (header, all) = (header(request), scenarios.iter().chain(request.regressions).collect::<Vec<_>>());
    let guide = request.corpus.map(|corpus| guide(request, corpus, &all, &header, &mut notify)).transpose()?;
    let same = |old: &Header| *old == Header { base: request.base.unwrap_or(old.base), ..header.clone() };
    let (log, before) = Log::open::<_, Logged>(folder, header.clone(), same)?;
    let (hunt, mut results) = (Hunt::new(request.limits, before.spent), Results::default());
    before.runs.iter().zip(&before.times).for_each(|((_, run), at)| results.add(run, *at));
    (0..results.campaign.failed()).for_each(|_| hunt.fail());
    if !before.runs.is_empty() {
        notify(Event::Resumed(results.campaign.runs, log.path()));
    }
    // Canaries have numbers of their own.
    let done: BTreeSet<(u64, bool)> = before.runs.iter().map(|(number, run)| (*number, run.record.canary)).collect();
    let (base, caught) = (before.header.base, AtomicBool::new(results.campaign.canaries.1 > 0));
    let storms = hunt.numbers().take_while(|_| !interrupted()).filter(|number| !done.contains(&(*number, false)));
    let choose = |number| {
        let next = Next::new(scenarios, (base, request.seeds), number, plant);
        let Some(guide) = &guide else { return (next, None) };
        let choice = guide.choose((number % scenarios.len() as u64) as usize, next.seed);
        (Next { scenario: all[choice.scenario], seed: choice.input.seed, ..next }, Some(choice))
    };
    let mut storms = storms.map(choose).fuse();
    let wanted = |_: &u64| !canary_scenarios.is_empty() && !caught.load(Ordering::Relaxed) && !interrupted();
    let canaries = (0..canary::MOST).take_while(wanted).filter(|number| !done.contains(&(*number, true)));
    let canaries =
        canaries.map(|number| (Next::new(canary_scenarios, (base, None), number, Some(canary::BUG.into())), None));
    // Canaries come early, since a hunt may be stopped at any time; after one storm, so that the shortest hunt has one.
    let work = storms.next().into_iter().chain(canaries).chain(storms);
    let mut failures = Failures::new(folder, timeout);
    let run = |(next, choice): (_, Option<Choice>)| {
        let (outcome, feedback) =
            Next::run_varied(&next, choice.as_ref().map(|choice| &*choice.input.variation), timeout);
        let outcome = FailOn::apply(request.fail_on, outcome);
        let new = guide
            .as_ref()
            .zip(choice.as_ref())
            .map(|(guide, choice)| guide.report(choice, feedback.filter(|_| outcome.as_declared())));
        let varied = choice.filter(|_| storm::can_vary(next.scenario));
        (outcome, next, varied.map(|choice| choice.input.variation).unwrap_or_default(), new)
    };
    child::each(work, request.jobs, run, |(outcome, next, variation, new)| {
        let is_canary = plant.is_none() && next.plant.is_some();
        let minimum = next.scenario.spec.storm.as_ref().map(|storm| storm.coverage).unwrap_or_default();
        let record = Record::of(&next.scenario.path, &outcome, is_canary);
        let run = Logged { record, coverage: Some(Sum::of(&outcome, minimum)), variation, new };
        results.add(&run, hunt.spent());
        caught.store(results.campaign.canaries.1 > 0, Ordering::Relaxed);
        if let Some(signature) = run.record.failure.as_ref().filter(|_| !is_canary) {
            // Before the folder is written, which takes longer than many runs.
            hunt.fail();
            if let Err(error) =
                failures.keep_varied(signature, (next.scenario, next.seed, next.plant), &run.variation, &outcome)
            {
                notify(Event::Unwritten(&folder.join(signature), error));
            }
        }
        if let Err(error) = log.run(next.number, hunt.spent(), &run) {
            notify(Event::Unwritten(log.path(), error));
        }
        // Which run was first to show a behaviour depends on the machine.
        let run = Logged { new: None, ..run };
        notify(Event::Ran { run: &run, outcome: &outcome, results: &results, spent: hunt.spent() });
    });
    if let Some(((history, unwritten), corpus)) = guide.map(Guide::finish).zip(request.corpus) {
        results.learning.history = history;
        unwritten.into_iter().for_each(|error| notify(Event::Unwritten(corpus, error)));
    }
    if !interrupted() {
        log.end();
    }
    Ok((results, hunt.spent()))
}

fn guide<'a>(
    request: &Request<'_>,
    folder: &'a Path,
    all: &[&Scenario],
    header: &Header,
    notify: &mut impl FnMut(Event<'_>),
) -> Result<Guide<'a>, String> {
    // A planted bug makes it another program.
    let mut build = Rolling::default();
    build.bytes(format!("{:?} {:?}", header.digest, header.plant).as_bytes());
    let (guide, warnings) = Guide::open(Setting {
        folder,
        scenarios: all.iter().map(|scenario| scenario.spec.name.clone()).collect(),
        storms: request.scenarios.len(),
        build: build.digest(),
        repeatable: request.base.is_some(),
        shard: request.limits.shard,
    })?;
    warnings.iter().for_each(|warning| notify(Event::Warning(warning)));
    Ok(guide)
}

fn header(request: &Request<'_>) -> Header {
    let content = |scenario: &Scenario| serde_json::to_vec(&(&scenario.spec, &scenario.files)).unwrap_or_default();
    Header {
        stormglass: env!("CARGO_PKG_VERSION").into(),
        scenarios: request.scenarios.iter().map(|scenario| scenario.path.clone()).collect(),
        base: request.base.unwrap_or_else(|| Seed(files::fresh_seed())),
        seeds: request.seeds,
        plant: request.plant.map(|bug| bug.to_string()),
        digest: Some(files::own_digest(
            &request.scenarios.iter().chain(request.regressions).map(content).collect::<Vec<_>>(),
        )),
        shard: request.limits.shard,
        fail_on: request.fail_on,
        corpus: request.corpus.is_some(),
    }
}
