//! Runs variants of a plan in parallel, to shrink and explain its failure.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;

use super::explain::{Part, explain};
use super::shrink::shrink;
use super::{System, child};

/// Tries variants of a plan that fails for one cause.
pub struct Trials<'a, S> {
    system: &'a S,
    cause: String,
    jobs: usize,
    /// Called after each run, with the number of runs so far.
    progress: &'a (dyn Fn(usize) + Sync),
    runs: AtomicUsize,
}

impl<'a, S: System> Trials<'a, S> {
    /// Variants count as failing if [`System::cause`] gives `cause`.
    pub fn new(system: &'a S, cause: String, jobs: usize, progress: &'a (dyn Fn(usize) + Sync)) -> Self {
        Self { system, cause, jobs, progress, runs: AtomicUsize::new(0) }
    }

    /// How many runs there were.
    pub fn runs(&self) -> usize {
        self.runs.load(Ordering::Relaxed)
    }

    /// The smallest plan that is found until `over`. `smaller` gets each one on the way.
    pub fn shrink(&self, plan: Value, over: &(dyn Fn() -> bool + Sync), mut smaller: impl FnMut(&Value)) -> Value {
        shrink(plan, self.system.passes(), &mut |variants| {
            self.first(variants, over).inspect(|found| smaller(&variants[*found]))
        })
    }

    /// The steps that the failure needs, with their windows; none if it was `over` before that was known.
    pub fn explain(&self, plan: &Value, over: &(dyn Fn() -> bool + Sync)) -> Option<Vec<Part>> {
        let parts = explain(plan, &mut |variants| if over() { vec![true; variants.len()] } else { self.all(variants) });
        (!over()).then_some(parts)
    }

    /// Which of the variants fail.
    pub fn all(&self, variants: &[Value]) -> Vec<bool> {
        let mut failed = vec![false; variants.len()];
        child::each(
            0..variants.len(),
            self.jobs,
            |at| (at, self.fails(&variants[at])),
            |(at, fails)| failed[at] = fails,
        );
        failed
    }

    /// The first variant that fails. Those after it are not started.
    fn first(&self, variants: &[Value], over: &(dyn Fn() -> bool + Sync)) -> Option<usize> {
        let found = AtomicUsize::new(usize::MAX);
        let due = (0..variants.len()).take_while(|at| *at < found.load(Ordering::Relaxed) && !over());
        let attempt = |at: usize| {
            if self.fails(&variants[at]) {
                found.fetch_min(at, Ordering::Relaxed);
            }
        };
        child::each(due, self.jobs, attempt, |()| {});
        Some(found.into_inner()).filter(|at| *at < variants.len())
    }

    fn fails(&self, variant: &Value) -> bool {
        let cause = self.system.run(variant).and_then(|run| self.system.cause(&run));
        (self.progress)(self.runs.fetch_add(1, Ordering::Relaxed) + 1);
        cause.as_ref() == Some(&self.cause)
    }
}
