//! Variants of one scenario, tried in processes of their own, from files that go away.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value;

use super::children::{self, Trial};
use super::results::FailOn;
use super::shell::moved;
use super::{os, scenario, store};
use crate::base::Seed;
use crate::hunt::signature::signature;
use crate::sim::outcome::Outcome;
use crate::sim::scenario::{Scenario, Spec, load, text};
use crate::sim::storm;
use crate::world::engine::EngineKind;

/// What is searched, and with how much.
#[derive(Debug, clap::Args)]
pub struct Search {
    /// Folder of a failure, or a scenario file.
    pub failure: String,
    /// The seed; that of the scenario if not given.
    #[arg(long, value_name = "N")]
    seed: Option<Seed>,
    /// How many runs at a time; the number of cores if not given.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Real seconds after which one run is killed.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
    /// No progress.
    #[arg(long, short)]
    pub quiet: bool,
}

impl Search {
    /// Of `failure`, on all cores and without a word.
    pub fn quiet(failure: String, patience: u64) -> Self {
        Self { failure, seed: None, jobs: None, patience, quiet: true }
    }
}

/// Where variants of a scenario are tried.
pub struct Trials {
    /// What they come from, without a storm.
    pub plan: Scenario,
    jobs: usize,
    limit: Duration,
    runs: AtomicUsize,
}

impl Trials {
    /// Of the scenario that is named; says what is wrong with it.
    pub fn new(named: &str, search: &Search) -> Option<Self> {
        let scenario = scenario::open(named)?;
        let seed = search.seed.or(scenario.spec.seed).unwrap_or_default();
        let mut plan = match storm::plan(&scenario, seed) {
            Ok(plan) => plan.unwrap_or(scenario),
            Err(why) => {
                os::err(&format!("error: {why}\n"));
                return None;
            }
        };
        plan.spec.seed = Some(seed);
        let (jobs, limit) = (search.jobs.unwrap_or_else(os::cores), Duration::from_secs(search.patience));
        Some(Self { plan, jobs, limit, runs: AtomicUsize::new(0) })
    }

    /// How many runs there were.
    pub fn runs(&self) -> usize {
        self.runs.load(Ordering::Relaxed)
    }

    /// What the plan's failure is called, and its run; says so if it does not fail.
    pub fn failure(&self, named: &str) -> Option<(String, Outcome)> {
        let outcome = self.run(&text::value(&self.plan.spec))?;
        let wanted = failure(&outcome);
        if wanted.is_none() {
            os::err(&format!(
                "error: {named} ends as it declares with seed {}: there is no failure in it\n",
                outcome.seed
            ));
        }
        Some((wanted?, outcome))
    }

    /// The first that fails as wanted. Those behind one that was found do not begin any more.
    pub fn first(
        &self,
        variants: &[Value],
        wanted: &str,
        over: &(dyn Fn() -> bool + Sync),
        tick: &(dyn Fn() + Sync),
    ) -> Option<usize> {
        let found = AtomicUsize::new(usize::MAX);
        let due = (0..variants.len()).take_while(|at| *at < found.load(Ordering::Relaxed) && !over());
        let fails = |at: usize| {
            if self.fails(&variants[at], wanted) {
                found.fetch_min(at, Ordering::Relaxed);
            }
        };
        os::each(due, self.jobs, fails, |()| tick());
        Some(found.into_inner()).filter(|at| *at < variants.len())
    }

    /// Which of them fail as wanted.
    pub fn all(&self, variants: &[Value], wanted: &str, tick: &(dyn Fn() + Sync)) -> Vec<bool> {
        let mut found = vec![false; variants.len()];
        let try_one = |at: usize| (at, self.fails(&variants[at], wanted));
        os::each(0..variants.len(), self.jobs, try_one, |(at, fails)| {
            found[at] = fails;
            tick();
        });
        found
    }

    fn fails(&self, variant: &Value, wanted: &str) -> bool {
        self.run(variant).as_ref().and_then(failure).is_some_and(|failure| failure == wanted)
    }

    /// What comes of a variant; none if it is no scenario.
    pub fn run(&self, variant: &Value) -> Option<Outcome> {
        let number = self.runs.fetch_add(1, Ordering::Relaxed);
        let path = os::scratch(&format!("{number}.yaml"));
        let scenario = self.at(variant, &path)?;
        store::write(&path, &storm::text(&scenario.spec)).ok()?;
        let trial =
            Trial { scenario: &scenario, engine: EngineKind::Glass, seed: scenario.spec.seed.unwrap_or_default() };
        let outcome = children::run_unwatched(&trial, Vec::new(), self.limit);
        os::remove(&path);
        Some(outcome)
    }

    /// A variant as the file `path` has it, if it is a scenario.
    pub fn at(&self, variant: &Value, path: &Path) -> Option<Scenario> {
        let scenario = load::parse(&self.plan.path, text::text(variant), &os::read).ok()?;
        let folder = |path: &str| Path::new(&os::absolute(path)).parent().map(Path::to_path_buf).unwrap_or_default();
        let shown = path.to_string_lossy().into_owned();
        let moved = moved(&scenario.spec, &folder(&self.plan.path), &folder(&shown));
        Some(Scenario { path: shown, spec: Spec { name: stem(path), ..moved }, ..scenario })
    }
}

/// The scenario file of a failure's folder, which has its name; any other path as it is.
pub fn scenario_of(named: &str) -> String {
    let inside = Path::new(named).join(format!("{}.yaml", stem(Path::new(named))));
    let inside = inside.to_string_lossy().into_owned();
    if os::exists(&inside) { inside } else { named.to_owned() }
}

/// Where the smallest variant of a scenario stands.
pub fn small(path: &str) -> PathBuf {
    let path = Path::new(path);
    path.with_file_name(format!("{}-small.yaml", stem(path)))
}

fn stem(path: &Path) -> String {
    path.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default()
}

/// The failure signature. Data loss can be shrunk and explained even where `by_budget` accepts it.
fn failure(outcome: &Outcome) -> Option<String> {
    signature(&FailOn::apply(Some(FailOn::DataLoss), outcome.clone()))
}
