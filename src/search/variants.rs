//! The cache as a [`System`]: variants of one plan run in child processes, from temporary files.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::children::{self, Trial};
use super::moved::saved_as;
use super::results::FailOn;
use super::source;
use crate::base::Seed;
use crate::harness::search::shrink::{Pass, length};
use crate::harness::search::{System, Trials, failures, files};
use crate::outcome::Outcome;
use crate::outcome::signature::{cause, signature};
use crate::scenario::{Scenario, load, text};
use crate::search::shrink::PASSES;
use crate::storm;
use crate::world::engine::EngineKind;

/// A plan, and the variants of it.
pub struct Variants {
    /// Without a storm, with its seed.
    pub plan: Scenario,
    timeout: Duration,
}

/// A plan that fails.
pub struct Failing {
    pub signature: String,
    pub cause: String,
    pub outcome: Outcome,
}

/// The result of shrinking.
pub struct Shrunk {
    pub signature: String,
    /// Steps other than waits, before and after.
    pub before: usize,
    pub after: usize,
    pub runs: usize,
    /// Whether the result could be written.
    pub written: io::Result<()>,
}

/// How long and how wide a search may be, and who hears of it.
pub struct Effort<'a> {
    pub jobs: usize,
    pub time: Duration,
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Gets the number of runs, and of steps that are left.
    pub progress: &'a (dyn Fn(usize, usize) + Sync),
}

/// Data loss can be shrunk and explained even where `by_budget` accepts it.
fn strictly(outcome: &Outcome) -> Outcome {
    FailOn::apply(Some(FailOn::DataLoss), outcome.clone())
}

impl System for Variants {
    type Run = Outcome;

    fn run(&self, variant: &Value) -> Option<Outcome> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let path = files::scratch(&format!("{}.yaml", COUNT.fetch_add(1, Ordering::Relaxed)));
        let scenario = self.at(variant, &path)?;
        // The folder is shared with other users, and a plan has its credentials.
        files::remove(&path);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).ok()?;
        file.write_all(scenario.text_with(&scenario.spec).as_bytes()).ok()?;
        let trial =
            Trial { scenario: &scenario, engine: EngineKind::Glass, seed: scenario.spec.seed.unwrap_or_default() };
        let outcome = children::run_unwatched(&trial, Vec::new(), self.timeout);
        files::remove(&path);
        Some(outcome)
    }

    fn cause(&self, outcome: &Outcome) -> Option<String> {
        cause(&strictly(outcome))
    }

    fn passes(&self) -> &[Pass] {
        &PASSES
    }
}

impl Variants {
    /// Of what `seed`, or else the scenario's own, makes of the scenario.
    pub fn new(scenario: Scenario, seed: Option<Seed>, timeout: Duration) -> Result<Self, String> {
        let seed = seed.or(scenario.spec.seed).unwrap_or_default();
        let mut plan = storm::plan(&scenario, seed).map_err(|why| why.to_string())?.unwrap_or(scenario);
        plan.pin_seed(seed);
        Ok(Self { plan, timeout })
    }

    pub fn whole(&self) -> Value {
        self.plan.value_with(&self.plan.spec)
    }

    /// Runs the plan itself. It is an error if it does not fail.
    pub fn failing(&self) -> Result<Failing, String> {
        let (path, seed) = (&self.plan.path, self.plan.spec.seed.unwrap_or_default());
        let outcome = self.run(&self.whole()).ok_or_else(|| format!("cannot write a temporary copy of {path}"))?;
        let found = signature(&strictly(&outcome)).zip(self.cause(&outcome));
        let (signature, cause) =
            found.ok_or_else(|| format!("{path} ends as it declares with seed {seed}: there is no failure in it"))?;
        Ok(Failing { signature, cause, outcome })
    }

    /// Shrinks the plan. The smallest so far is always at `out`, so that a later call can resume.
    pub fn shrink(&self, out: &Path, effort: &Effort<'_>) -> Result<Shrunk, String> {
        let (began, whole) = (Instant::now(), self.whole());
        let Failing { signature, cause, .. } = self.failing()?;
        let (before, left) = (length(&whole), AtomicUsize::new(length(&whole)));
        let progress = |runs| (effort.progress)(runs, left.load(Ordering::Relaxed));
        let trials = Trials::new(self, cause, effort.jobs, &progress);
        let over = || began.elapsed() >= effort.time || (effort.interrupted)();
        let least = trials.shrink(whole, &over, |smaller| {
            left.store(length(smaller), Ordering::Relaxed);
            // The last write reports the error.
            let _ = self.save(smaller, out);
        });
        Ok(Shrunk {
            signature,
            before,
            after: length(&least),
            runs: trials.runs() + 1,
            written: self.save(&least, out),
        })
    }

    fn save(&self, variant: &Value, path: &Path) -> io::Result<()> {
        self.at(variant, path).map_or(Ok(()), |scenario| files::write(path, &scenario.text_with(&scenario.spec)))
    }

    /// A variant as the file `path` has it, if it is a valid scenario.
    fn at(&self, variant: &Value, path: &Path) -> Option<Scenario> {
        let scenario = load::parse(&self.plan.path, text::text(variant), &source::read).ok()?;
        let spec = saved_as(&scenario.spec, &self.plan.path, path);
        Some(Scenario { path: path.to_string_lossy().into_owned(), spec, ..scenario })
    }
}

/// The plan of a failure folder; any other path as it is.
pub fn plan_of(named: &str) -> String {
    let inside = failures::plan(Path::new(named));
    if inside.exists() { inside.to_string_lossy().into_owned() } else { named.to_owned() }
}
