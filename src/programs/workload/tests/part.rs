//! Narrows a run to a few tests of a large suite, and says which tests have met the faults of each dependency.
//!
//! All passes of the run have the same few tests, and so have its control and its plan. Every rule holds for them as it
//! does for a small suite.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_lab::__private::Lack;
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use super::Tests;
use super::baseline::Part;
use super::command::Start;
use super::standing::Pass;
use super::suite::SEEDS_PER_WHOLE_SUITE;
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
        let named = self.order.borrow().only.clone();
        let suite = self.suite.borrow();
        let choices = match seed_of_storm {
            _ if !named.is_empty() => vec![named.clone()],
            // The objects of a control plane are compared with those of a run that has the whole suite.
            Some(seed) if self.stage.scenario.control_plane.is_none() => suite.choices_of(seed),
            _ => Vec::new(),
        };

        for tests in choices {
            let Some(places) = suite.places_of(&tests) else { continue };
            let Some(part) = self.try_part(sim, &tests, &places) else { continue };

            self.command.choose(sim, &places).unwrap_or_else(|why| mistake(&format!("cannot choose tests: {why}")));
            self.baseline.borrow_mut().narrow_to(part);
            self.chosen.replace(tests);
            return;
        }

        if !named.is_empty() {
            self.reporter.warn("the tests in `tests.only` are gone, or cannot run alone; the whole suite runs".into());
        }
    }

    /// None unless these tests pass twice without the others.
    fn try_part(&self, sim: &Sim, tests: &BTreeSet<String>, places: &[usize]) -> Option<Part> {
        let trial = || {
            self.command.choose(sim, places).ok()?;
            let run = || {
                let results = self.command.run(sim, Start::Copy, self.time_limit.get(), None);
                (results.cases.len() == places.len()).then_some(results)
            };
            self.baseline.borrow().part(tests, [&run()?, &run()?])
        };

        // In a fork, a part that fails leaves nothing behind in the services.
        let part = in_fork(&kernel(sim), || catch_unwind(AssertUnwindSafe(trial)).ok().flatten());
        part.unwrap_or_else(|why| mistake(&format!("cannot try a part of the tests: {why}")))
    }

    pub(super) fn note_recovery(&self, has_recovered: bool) {
        let whole = self.whole_size.get();
        let size = self.baseline.borrow().size();
        let failing = || Lack::optional("the tests that fail after the faults");

        self.reporter.note_covered(|covered| {
            if self.chosen.borrow().is_empty() {
                return covered.claim(&passed_again(whole), has_recovered, failing());
            }

            let lack = Lack::optional(format!(
                "the whole suite after the faults: a run has {size} of {whole} tests, and only a storm whose seed is a \
                 multiple of {SEEDS_PER_WHOLE_SUITE} has all"
            ));
            covered.claim(&passed_again(whole), false, lack);
            covered.claim("the few tests of a run passed again", has_recovered, failing());
        });
    }

    /// Where the bounds of a test are unknown, it counts for the time of its pass, and for every dependency.
    pub(super) fn note_tests_at_faults(&self, passes: &[Pass]) {
        let scenario = &self.stage.scenario;
        let baseline = self.baseline.borrow();
        let suite = self.suite.borrow();
        let required = BTreeSet::from_iter(baseline.required());
        let faults = self.reporter.past_faults();

        for dependency in scenario.dependencies.iter().flatten().filter(|_| !required.is_empty()) {
            let is_its_host = |host: &String| scenario.deployment.service_of(host) == Some(dependency);
            let own_faults = Vec::from_iter(faults.iter().filter(|fault| fault.hosts.iter().any(is_its_host)));
            let users = suite.users_of(dependency);

            let mut met = BTreeSet::new();
            for results in passes.iter().map(|pass| &pass.results) {
                for case in &results.cases {
                    let time = case.activity.as_ref().map_or_else(|| results.time_of_calls(), |own| own.time);
                    if own_faults.iter().any(|fault| time.meets(fault)) {
                        met.insert(baseline.test_of(&case.name));
                    }
                }
            }
            met.retain(|test| required.contains(test) && users.as_ref().is_none_or(|users| users.contains(test)));

            let all = users.map_or(self.whole_size.get(), |users| users.len());
            self.reporter.note_covered(|covered| covered.add_tests_at_faults(dependency, met, all));
        }
    }
}
