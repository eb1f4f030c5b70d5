//! What each test of a large suite uses, and which few of them the storm of a seed takes.

use std::collections::BTreeSet;
use std::ops::Range;

use super::baseline::{Baseline, TestFailure};
use super::results::Results;

/// One of so many seeds has the whole suite.
pub const SEEDS_PER_WHOLE_SUITE: u64 = 16;
/// A test may build on the one before it, so a part has consecutive tests.
const TESTS_PER_PART: usize = 5;
/// If the parts do not pass alone, each gets so many of the tests before it.
const EARLIER_TESTS: usize = 15;

/// What a run must have a test for, if the suite has one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Dependency(String),
    AlwaysRight,
}

struct Test {
    name: String,
    /// None unless it passes without faults, and fails without the services. Only such a test can show a bug.
    topics: Option<BTreeSet<Topic>>,
}

/// The tests in the order in which they run. It is empty unless the command can run a few of them.
#[derive(Default)]
pub struct Suite(Vec<Test>);

impl Suite {
    /// `cut_off` has the failures of a pass that could reach no service.
    pub fn of(
        baseline: &Baseline,
        [first, second]: [&Results; 2],
        cut_off: &[TestFailure],
        is_always_right: impl Fn(&str) -> bool,
    ) -> Self {
        let required = BTreeSet::from_iter(baseline.required());
        let noticing = BTreeSet::from_iter(cut_off.iter().map(|failure| &failure.test));
        if first.cases.len() != second.cases.len() {
            return Self::default();
        }

        let mut tests = Vec::new();
        for (one, other) in first.cases.iter().zip(&second.cases) {
            let name = baseline.test_of(&one.name);
            let Some((activity, other_activity)) = one.activity.as_ref().zip(other.activity.as_ref()) else {
                return Self::default();
            };
            // In a shuffled suite, a place means another test at each start.
            if name != baseline.test_of(&other.name) {
                return Self::default();
            }

            // A service may also call a dependency by itself, but seldom during the same test of both passes.
            let dependencies = &activity.dependencies & &other_activity.dependencies;
            let mut topics = BTreeSet::from_iter(dependencies.into_iter().map(Topic::Dependency));
            topics.extend(is_always_right(&name).then_some(Topic::AlwaysRight));

            let can_show_bug = required.contains(&name) && noticing.contains(&name);
            tests.push(Test { topics: can_show_bug.then_some(topics), name });
        }
        Self(tests)
    }

    pub const fn has_parts(&self) -> bool {
        !self.0.is_empty()
    }

    /// None if no test is known to use this dependency.
    pub fn users_of(&self, dependency: &str) -> Option<BTreeSet<&String>> {
        let topic = Topic::Dependency(dependency.into());
        let users = self.0.iter().filter(|test| test.topics.as_ref().is_some_and(|topics| topics.contains(&topic)));
        Some(BTreeSet::from_iter(users.map(|test| &test.name))).filter(|users| !users.is_empty())
    }

    /// None if the suite lacks one of these tests.
    pub fn places_of(&self, names: &BTreeSet<String>) -> Option<Vec<usize>> {
        let places = Vec::from_iter((0..self.0.len()).filter(|place| names.contains(&self.0[*place].name)));
        let found = BTreeSet::from_iter(places.iter().map(|place| &self.0[*place].name));
        (found.len() == names.len()).then_some(places)
    }

    fn topics_of(&self, part: &Range<usize>) -> impl Iterator<Item = &Topic> {
        self.0[part.clone()].iter().flat_map(|test| test.topics.iter().flatten())
    }

    /// The seeds take the parts in turn. Further parts join that one until each topic has a test.
    fn parts_of(&self, seed: u64) -> Vec<Range<usize>> {
        let mut all = Vec::new();
        for start in (0..self.0.len()).step_by(TESTS_PER_PART) {
            let part = start..self.0.len().min(start + TESTS_PER_PART);
            if self.0[part.clone()].iter().any(|test| test.topics.is_some()) {
                all.push(part);
            }
        }
        if all.is_empty() || seed.is_multiple_of(SEEDS_PER_WHOLE_SUITE) {
            return Vec::new();
        }

        let turn = seed - seed / SEEDS_PER_WHOLE_SUITE - 1;
        let in_turn = |parts: &[Range<usize>]| parts[(turn % parts.len() as u64) as usize].clone();
        let mut chosen = vec![in_turn(&all)];

        for topic in BTreeSet::from_iter(all.iter().flat_map(|part| self.topics_of(part))) {
            let has_topic = |part: &Range<usize>| self.topics_of(part).any(|own| own == topic);
            if !chosen.iter().any(has_topic) {
                chosen.push(in_turn(&Vec::from_iter(all.iter().filter(|part| has_topic(part)).cloned())));
            }
        }
        chosen
    }

    /// The tests that the storm of a seed tries to take, the fewest first. After those comes the whole suite.
    pub fn choices_of(&self, seed: u64) -> Vec<BTreeSet<String>> {
        let parts = self.parts_of(seed);
        let mut choices = Vec::new();

        for earlier in [0, EARLIER_TESTS] {
            let tests = parts.iter().flat_map(|part| &self.0[part.start.saturating_sub(earlier)..part.end]);
            let names = BTreeSet::from_iter(tests.map(|test| test.name.clone()));

            // To try a choice takes two passes, so half of the suite would save nothing.
            let size = self.0.iter().filter(|test| names.contains(&test.name)).count();
            if size > 0 && 2 * size < self.0.len() && !choices.contains(&names) {
                choices.push(names);
            }
        }
        choices
    }
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::Seed;

    use super::*;

    const DEPENDENCIES: [&str; 3] = ["cache", "db", "queue"];

    /// A third of its tests call no service, and each dependency has fewer tests than the one before.
    fn random_suite(seed: u64) -> Suite {
        let mut rng = Seed(seed).stream("suite", 0);
        let mut tests = Vec::new();

        for place in 0..100 + rng.below(200) {
            let used = (1..).zip(DEPENDENCIES).filter(|(rank, _)| rng.below(rank * rank * rank * 2) == 0);
            let topics = used.map(|(_, name)| Topic::Dependency(name.into())).collect();
            tests.push(Test { name: format!("test {place}"), topics: (rng.below(3) > 0).then_some(topics) });
        }
        Suite(tests)
    }

    #[test]
    fn each_seed_has_a_test_of_each_dependency_and_the_seeds_go_through_all_tests() {
        for seed in 0..50 {
            let suite = random_suite(seed);
            let useful = suite.0.iter().filter(|test| test.topics.is_some());
            let mut left = BTreeSet::from_iter(useful.map(|test| &test.name));

            let first = seed * 1001;
            for seed in first..first + 2 + suite.0.len() as u64 / 4 {
                let choices = suite.choices_of(seed);
                assert_eq!(choices.is_empty(), seed.is_multiple_of(SEEDS_PER_WHOLE_SUITE));
                let Some(chosen) = choices.first() else { continue };

                assert!(chosen.len() <= TESTS_PER_PART * (1 + DEPENDENCIES.len()));
                for users in DEPENDENCIES.iter().filter_map(|name| suite.users_of(name)) {
                    assert!(users.iter().any(|test| chosen.contains(*test)), "{seed}: {chosen:?}");
                }
                left.retain(|test| !chosen.contains(*test));
            }
            assert!(left.is_empty(), "{seed}: {left:?}");
        }
    }
}
