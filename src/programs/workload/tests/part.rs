//! Narrows a run to a few tests of a large suite, and says which tests have met the faults of each dependency.
//!
//! All passes of the run have the same few tests, and so have its control and its plan. Every rule holds for them as it
//! does for a small suite.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_lab::__private::driver::ROUND_SEED;
use stormglass_lab::__private::{Lack, PastFault};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use super::Tests;
use super::baseline::Narrowing;
use super::command::Start;
use super::control::Choice;
use super::results::{Case, Ending, Results};
use super::standing::Pass;
use super::suite::Selection;
use crate::play::in_fork;
use crate::stage::kernel;

fn passed_again(tests: usize) -> String {
    match tests {
        0 => "the tests passed again".into(),
        1 => "1 test passed again".into(),
        _ => format!("{tests} tests passed again"),
    }
}

impl Tests {
    /// Call it before the load. It takes the tests that the order names, or else those of a storm's seed.
    pub fn take_part(&self, sim: &Sim, seed_of_storm: Option<u64>) {
        let choice = self.order.borrow().choice.clone();
        let suite = self.suite.borrow();
        let candidates = match (&choice, seed_of_storm) {
            (Choice::Named(tests), _) => vec![tests.clone()],
            // The objects of a control plane are compared with those of a run that has the whole suite.
            (Choice::BySeed, Some(seed)) if self.stage.scenario.control_plane.is_none() => suite.candidates_of(seed),
            _ => Vec::new(),
        };

        for tests in candidates {
            let Some(selection) = suite.select(&tests) else { continue };
            let Some(narrowing) = self.try_alone(sim, &tests, &selection) else { continue };

            let is_chosen = self.command.choose(sim, &selection.addresses);
            is_chosen.unwrap_or_else(|why| mistake(&format!("cannot choose a few tests: {why}")));
            self.baseline.borrow_mut().narrow(narrowing);
            self.chosen.replace(tests);
            return;
        }

        if matches!(choice, Choice::Named(_)) {
            let why = "the tests in `tests.only` are gone, cannot run alone, or also pass without the services";
            self.reporter.warn(format!("{why}; the whole suite runs"));
        }
    }

    /// None unless these tests pass twice without the others, and do as much as among them.
    fn try_alone(&self, sim: &Sim, tests: &BTreeSet<String>, selection: &Selection<'_>) -> Option<Narrowing> {
        let trial = || {
            self.command.choose(sim, &selection.addresses).ok()?;
            let run = || {
                let results = self.command.run(sim, Start::Copy, self.time_limit.get(), None);
                selection.is_done_by(&results).then_some(results)
            };
            self.baseline.borrow().narrowing(tests, [&run()?, &run()?])
        };

        // In a fork, tests that fail leave nothing behind in the services.
        let narrowing = in_fork(&kernel(sim), || catch_unwind(AssertUnwindSafe(trial)).ok().flatten());
        narrowing.unwrap_or_else(|why| mistake(&format!("cannot try a few tests alone: {why}")))
    }

    pub(super) fn note_recovery(&self, has_recovered: bool) {
        let whole = self.whole_size.get();
        let size = self.baseline.borrow().size();
        let failing = || Lack::optional("the tests that fail after the faults");

        self.reporter.note_covered(|covered| {
            if self.chosen.borrow().is_empty() {
                return covered.claim(&passed_again(whole), has_recovered, failing());
            }

            let remedy = match self.order.borrow().choice {
                Choice::Named(_) => "see `tests.only`".into(),
                _ => format!("a storm whose seed is a multiple of {ROUND_SEED} has all"),
            };
            let lack = Lack::optional(format!("the whole suite: a run has {size} of {whole} tests; {remedy}"));
            covered.claim(&passed_again(whole), false, lack);
            covered.claim("the few tests of a run passed again", has_recovered, failing());
        });
    }

    pub(super) fn note_tests_at_faults(&self, passes: &[Pass]) {
        let scenario = &self.stage.scenario;
        let baseline = self.baseline.borrow();
        let suite = self.suite.borrow();
        let faults = self.reporter.past_faults();

        for dependency in scenario.dependencies.iter().flatten() {
            let is_its_host = |host: &String| scenario.deployment.service_of(host) == Some(dependency);
            let users = if suite.has_parts() { suite.users_of(dependency) } else { baseline.required().collect() };

            let mut met = BTreeSet::new();
            for fault in faults.iter().filter(|fault| fault.hosts.iter().any(is_its_host)) {
                let cases = passes.iter().flat_map(|pass| cases_during(&pass.results, fault));
                met.extend(cases.map(|case| baseline.test_of(&case.name)).filter(|test| users.contains(test)));
            }

            // Without the bounds of the tests, nobody can say that none has met a fault.
            if suite.has_parts() || !met.is_empty() {
                self.reporter.note_covered(|covered| covered.add_tests_at_faults(dependency, met, users.len()));
            }
        }
    }
}

/// A test whose bounds are unknown counts if its whole pass lies within the fault, or if it has failed in a pass that
/// has met the fault.
fn cases_during<'r>(results: &'r Results, fault: &PastFault) -> impl Iterator<Item = &'r Case> {
    let of_pass = results.time_of_calls();

    results.cases.iter().filter(move |case| match &case.activity {
        Some(activity) => activity.time.meets(fault),
        None => of_pass.is_within(fault) || of_pass.meets(fault) && matches!(case.ending, Ending::Failed(_)),
    })
}
