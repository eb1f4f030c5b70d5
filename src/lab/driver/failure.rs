//! One failure: its smallest plan, the steps that it needs, and how many other seeds have it.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;

use super::system::{Ending, Run, SystemUnderTest};
use super::version::with_version;
use crate::harness::report::contrast::Contrast;
use crate::harness::search::explain::{Change, Part, neighbours, window};
use crate::harness::search::shrink::{Pass, length};
use crate::harness::search::{System, Trials, files};

/// A plan that fails.
pub struct Failure<'a, S> {
    variants: Variants<'a, S>,
    /// The name of its folder.
    pub signature: String,
    cause: String,
    plan: Value,
}

/// How long and how wide a search may be, and who hears of it.
pub struct Effort<'a> {
    /// Runs at a time.
    pub jobs: usize,
    /// No run starts once this is true.
    pub is_over: &'a (dyn Fn() -> bool + Sync),
    /// Gets the number of runs so far, and of the steps that are left.
    pub progress: &'a (dyn Fn(usize, usize) + Sync),
}

/// The result of shrinking.
pub struct Shrunk {
    /// Steps other than waits, before shrinking.
    pub before: usize,
    /// The same after it.
    pub after: usize,
    /// How many runs it took.
    pub runs: usize,
    /// Whether the smallest plan failed the same way once more.
    pub is_confirmed: bool,
    /// Whether the smallest plan could be written.
    pub written: io::Result<()>,
}

/// A step without which the plan passes.
pub struct Need {
    /// As the user reads it.
    pub step: String,
    /// When it must come, to follow "only if it comes".
    pub window: String,
    part: Part,
}

/// The passing run that is most like a failing one.
#[derive(serde::Serialize)]
pub struct NearestPass {
    /// How its plan differs, to follow "passes if".
    pub change: String,
    /// How the two runs differ.
    #[serde(flatten)]
    pub contrast: Contrast,
}

/// Writes a plan that the user keeps, with the program's version.
///
/// # Errors
/// As std's.
pub fn save_plan<S: SystemUnderTest>(
    system: &S,
    plan: &Value,
    outcome: Option<&S::Outcome>,
    out: &Path,
) -> io::Result<()> {
    system.save_plan(plan, outcome, out)?;

    let text = files::read(out).ok_or_else(|| io::Error::other("the plan cannot be read back"))?;
    files::write(out, &with_version(&text))
}

/// A system, as the algorithms of the search run it.
struct Variants<'a, S> {
    system: &'a S,
    is_shrinking: bool,
}

impl<S: SystemUnderTest> System for Variants<'_, S> {
    type Run = Run<S::Outcome>;

    fn run(&self, plan: &Value) -> Option<Self::Run> {
        if self.is_shrinking && !self.system.may_shrink_to(plan) {
            return None;
        }
        self.system.run_plan(plan)
    }

    fn cause(&self, run: &Self::Run) -> Option<String> {
        match &run.ending {
            Ending::Failed { cause, .. } => Some(cause.clone()),
            Ending::Passed | Ending::Void(_) => None,
        }
    }

    fn passes(&self) -> &[Pass] {
        self.system.passes()
    }
}

impl<'a, S: SystemUnderTest> Failure<'a, S> {
    /// The failure of a plan that has ended so; none if that is no failure.
    pub fn new(system: &'a S, plan: Value, ending: &Ending) -> Option<Self> {
        let Ending::Failed { signature, cause } = ending else { return None };
        Some(Self {
            variants: Variants { system, is_shrinking: false },
            signature: signature.clone(),
            cause: cause.clone(),
            plan,
        })
    }

    /// Replaces the plan by the smallest one that is found. The smallest so far is always at `out`, so that a later command can go on.
    pub fn shrink(&mut self, out: &Path, effort: &Effort<'_>) -> Shrunk {
        let system = self.variants.system;
        let before = length(&self.plan);

        let left = AtomicUsize::new(before);
        let progress = |runs| (effort.progress)(runs, left.load(Ordering::Relaxed));
        let variants = Variants { system, is_shrinking: true };
        let trials = Trials::new(&variants, self.cause.clone(), effort.jobs, &progress);

        // The last write reports the error.
        let _ = save_plan(system, &self.plan, None, out);
        let smallest = trials.shrink(self.plan.clone(), effort.is_over, |smaller| {
            left.store(length(smaller), Ordering::Relaxed);
            let _ = save_plan(system, smaller, None, out);
        });
        let runs = trials.runs() + 1;
        self.plan = smallest;

        let last = system.run_plan(&self.plan).filter(|run| self.variants.cause(run).as_ref() == Some(&self.cause));
        let written = save_plan(system, &self.plan, last.as_ref().map(|run| &run.outcome), out);
        Shrunk { before, after: length(&self.plan), runs, is_confirmed: last.is_some(), written }
    }

    /// The steps that the failure needs; none if the effort was over before that was known. `outcome` is of a run of the plan.
    pub fn explain(&self, outcome: &S::Outcome, effort: &Effort<'_>) -> Option<Vec<Need>> {
        let progress = |runs| (effort.progress)(runs, length(&self.plan));
        let trials = Trials::new(&self.variants, self.cause.clone(), effort.jobs, &progress);

        let mut needs = Vec::new();
        for part in trials.explain(&self.plan, effort.is_over)? {
            let (step, at) = self.variants.system.step(&self.plan, part.at, outcome);
            needs.push(Need { step, window: window(&part, at), part });
        }
        Some(needs)
    }

    /// None if no plan near this one passes. `needs` are those of [`Self::explain`].
    pub fn nearest_pass(&self, needs: &[Need], outcome: &S::Outcome, effort: &Effort<'_>) -> Option<NearestPass> {
        let system = self.variants.system;
        let parts = Vec::from_iter(needs.iter().map(|need| need.part.clone()));

        let passing = |(change, plan): (Change, Value)| {
            let run = system.run_plan(&plan).filter(|run| run.ending == Ending::Passed)?;
            Some((change, plan, run))
        };
        let mut neighbours = neighbours(&self.plan, &parts).into_iter().take_while(|_| !(effort.is_over)());
        let (change, plan, run) = neighbours.find_map(passing)?;

        let step = |place| {
            let (step, at) = system.step(&self.plan, place, outcome);
            format!("`{step}` of {:.2} s", at.as_secs_f64())
        };
        let change = match change {
            Change::Earlier(at, by) => format!("{} comes {:.2} s earlier", step(at), by.as_secs_f64()),
            Change::Later(at, by) => format!("{} comes {:.2} s later", step(at), by.as_secs_f64()),
            Change::Seed(seed) => format!("the seed is {seed}"),
            Change::Without(at) => format!("{} is left out", step(at)),
        };
        let contrast = Contrast::of_pages(&self.page_of(&self.plan, outcome)?, &self.page_of(&plan, &run.outcome)?)?;
        Some(NearestPass { change, contrast })
    }

    /// The HTML report of a plan, which has the log lines and the requests of every kind of system.
    fn page_of(&self, plan: &Value, outcome: &S::Outcome) -> Option<String> {
        let system = self.variants.system;

        files::in_private_folder(|folder| {
            let path = folder.join("plan.yaml");
            let page = folder.join("plan.html");

            system.save_plan(plan, Some(outcome), &path).ok()?;
            system.confirm(&path, &page)?;
            files::read(&page)
        })
        .ok()?
    }

    /// How many of the next `count` seeds fail the same way with the same steps.
    pub fn other_seeds(&self, count: u64, effort: &Effort<'_>) -> usize {
        let seed = self.plan["seed"].as_u64().unwrap_or_default();

        let mut plans = Vec::new();
        for later in 1..=count {
            let mut plan = self.plan.clone();
            plan["seed"] = seed.wrapping_add(later).into();
            plans.push(plan);
        }

        let progress = |runs| (effort.progress)(runs, length(&self.plan));
        let trials = Trials::new(&self.variants, self.cause.clone(), effort.jobs, &progress);
        trials.all(&plans).into_iter().filter(|fails| *fails).count()
    }
}
