//! Failure folders: their plans and timelines, and the search for the faults that a failure needs.

use std::fmt::Write;
use std::io;
use std::path::Path;

use serde_json::{Value, json};
use stormglass_lab::base::Seed;
use stormglass_lab::harness::search::explain::window;
use stormglass_lab::harness::search::failures::{self, REPORT, Seen, Store};
use stormglass_lab::harness::search::shrink::length;
use stormglass_lab::harness::search::{System, Trials, files};
use stormglass_lab::session::read_step;

use crate::{Outcome, Outputs, Pool, Scenario, Verdict};

impl Outcome {
    /// Writes the plan that repeats this run.
    pub fn write_plan(&self, scenario: &Scenario, path: &Path) -> io::Result<()> {
        files::write(path, &scenario.plan(self.seed, &self.answer).text()?)
    }
}

/// Adds a failed run to the folder of its signature. One that was killed has told no steps, so it has no plan.
pub(crate) fn store(failures: &mut Store, scenario: &Scenario, outcome: &Outcome) -> io::Result<()> {
    let Some(signature) = outcome.signature().filter(|_| !outcome.trace_hash().is_empty()) else { return Ok(()) };
    let seen = Seen { scenario: scenario.name.clone(), seed: Seed(outcome.seed), variation: None };
    failures.keep(&signature, seen, outcome.answer.steps().len(), |folder| {
        outcome.write_plan(scenario, &failures::plan(folder))
    })
}

/// Keeps one failed run below `folder`, with its timeline.
pub fn keep(pool: &Pool, outcome: &Outcome, folder: &Path, program: &str) -> io::Result<()> {
    store(&mut Store::new(folder), &pool.scenario, outcome)?;
    let plan =
        outcome.signature().map(|signature| failures::plan(&folder.join(signature))).filter(|plan| plan.exists());
    plan.map_or(Ok(()), |plan| write_report(pool, &plan, program).map_err(io::Error::other))
}

/// Replays a plan of a failure folder from its file alone, and writes the timeline beside it.
pub(crate) fn write_report(pool: &Pool, plan: &Path, program: &str) -> Result<(), String> {
    let (pool, again) = (pool.of(Scenario::load(plan)?), format!("{program} run {}", plan.display()));
    let report = std::path::absolute(plan.with_file_name(REPORT)).ok();
    let outcome = pool.run(pool.scenario.seed.unwrap_or_default(), &Outputs { report, again, ..Outputs::default() });
    let name = plan.parent().and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
    if outcome.signature() == name {
        return Ok(());
    }
    Err(format!("{} does not fail the same way again: {}", plan.display(), outcome.headline(&pool.scenario.name)))
}

/// A failed run, and variants of its faults.
pub struct Search<'a> {
    pool: &'a Pool,
    pub outcome: Outcome,
    pub signature: String,
    jobs: usize,
}

impl System for Search<'_> {
    type Run = Outcome;

    fn run(&self, plan: &Value) -> Option<Outcome> {
        let steps = plan["steps"].as_array()?.clone();
        self.pool.scenario.with_steps(steps.clone()).validate().ok()?;
        Some(self.pool.branch_with(plan["seed"].as_u64()?, steps))
    }

    fn cause(&self, run: &Outcome) -> Option<String> {
        run.signature()
    }
}

impl<'a> Search<'a> {
    /// Fails unless the seed does.
    pub fn new(pool: &'a Pool, seed: u64, jobs: usize) -> Result<Self, String> {
        let outcome = pool.branch(seed);
        match outcome.signature() {
            None => Err(format!("{}, so there is no failure to search", outcome.headline(&pool.scenario.name))),
            Some(_) if outcome.verdict == Verdict::BadInput || outcome.trace_hash().is_empty() => Err(outcome.message),
            Some(signature) => Ok(Self { pool, outcome, signature, jobs }),
        }
    }

    fn whole(&self) -> Value {
        json!({"seed": self.outcome.seed, "steps": self.outcome.answer.steps()})
    }

    /// Writes the smallest plan to `out`, after each reduction too. Returns the faults before and after, and the number of runs.
    pub fn shrink(
        &self,
        out: &Path,
        over: &(dyn Fn() -> bool + Sync),
        progress: &(dyn Fn(usize) + Sync),
    ) -> io::Result<[usize; 3]> {
        let (trials, plan) = (
            Trials::new(self, self.signature.clone(), self.jobs, progress),
            self.pool.scenario.plan(self.outcome.seed, &self.outcome.answer),
        );
        self.outcome.write_plan(&self.pool.scenario, out)?;
        let steps = |value: &Value| value["steps"].as_array().cloned().unwrap_or_default();
        let least = trials.shrink(self.whole(), over, |less| {
            drop(plan.with_steps(steps(less)).text().map(|text| files::write(out, &text)))
        });
        // That run has cuts of its own.
        let last = self.run(&least).filter(|last| last.signature().as_ref() == Some(&self.signature));
        last.ok_or_else(|| io::Error::other("the smallest plan does not fail the same way again"))?
            .write_plan(&self.pool.scenario, out)?;
        Ok([length(&self.whole()), length(&least), trials.runs()])
    }

    /// Replaces the timeline of a failure folder by that of its shrunk plan.
    pub fn report(&self, plan: &Path, program: &str) -> Result<(), String> {
        write_report(self.pool, plan, program)
    }

    /// The steps that the failure needs, their windows, and how many of the next `others` seeds fail with the same steps.
    pub fn explain(&self, others: u64, progress: &(dyn Fn(usize) + Sync)) -> String {
        let (trials, whole) = (Trials::new(self, self.signature.clone(), self.jobs, progress), self.whole());
        let (parts, mut text) =
            (trials.explain(&whole, &|| false).unwrap_or_default(), format!("{}\n", self.signature));
        if parts.is_empty() {
            text += "  no single step is needed: it fails without any one of them\n";
        }
        for part in parts {
            let (line, _) = read_step(&whole["steps"][part.at]).unwrap_or_default();
            let at = self.outcome.answer.times.get(part.at).copied().unwrap_or_default();
            let _ = writeln!(text, "  fails only if `{line}` comes{}", window(&part, at));
        }
        let plans = Vec::from_iter(
            (1..=others).map(|by| json!({"seed": self.outcome.seed.wrapping_add(by), "steps": whole["steps"]})),
        );
        text + &format!(
            "  fails with {} of {others} other seeds\n",
            trials.all(&plans).iter().filter(|fails| **fails).count()
        )
    }
}
