//! What each test of a large suite uses, and which few of them the storm of a seed takes.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_lab::__private::driver::ROUND_SEED;

use super::baseline::{Baseline, TestFailure};
use super::plugin::Address;
use super::results::Results;

/// A test may build on the one before it, so a part has consecutive tests.
const TESTS_PER_PART: usize = 5;
/// If the parts do not pass alone, each gets so many of the tests before it.
const EARLIER_TESTS: usize = 15;

/// What a run must have a test for, if the suite has one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    /// The test fails if it cannot reach any service.
    Outage,
    /// It does, and a service calls this dependency while it runs.
    Dependency(String),
    AlwaysRight,
}

struct Test {
    name: String,
    /// Whether it has passed without faults. Otherwise it has no topics.
    is_required: bool,
    fewest_calls: usize,
    topics: BTreeSet<Topic>,
}

/// Some tests of a suite, and what they have done within it.
pub struct Selection<'s> {
    pub addresses: Vec<Address<'s>>,
    fewest_calls: usize,
}

impl Selection<'_> {
    /// A test that goes through the results of an earlier one passes alone too, but without its requests.
    pub fn is_done_by(&self, results: &Results) -> bool {
        results.marked_tests().len() == self.addresses.len() && results.calls.len() >= self.fewest_calls.max(1)
    }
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
        let [of_first, of_second] = [first, second].map(Results::marked_tests);
        if of_first.len() != of_second.len() {
            return Self::default();
        }

        let mut tests = Vec::new();
        for ((name, activity), (later_name, later_activity)) in of_first.into_iter().zip(of_second) {
            // In a shuffled suite, no test can count on the one before it.
            let name = baseline.test_of(name);
            if name != baseline.test_of(later_name) {
                return Self::default();
            }

            let is_required = required.contains(&name);
            let mut topics = BTreeSet::new();
            if is_required && noticing.contains(&name) {
                // Two passes rule out a call that a service makes by itself now and then, but no constant polling.
                let dependencies = &activity.dependencies & &later_activity.dependencies;
                topics.extend(dependencies.into_iter().map(Topic::Dependency));
                topics.insert(Topic::Outage);
            }
            if is_required && is_always_right(&name) {
                topics.insert(Topic::AlwaysRight);
            }

            let fewest_calls = first.count_calls_in(activity.time).min(second.count_calls_in(later_activity.time));
            tests.push(Test { name, is_required, fewest_calls, topics });
        }
        Self(tests)
    }

    pub const fn has_parts(&self) -> bool {
        !self.0.is_empty()
    }

    /// All required tests, if none is known to use this dependency.
    pub fn users_of(&self, dependency: &str) -> BTreeSet<&String> {
        let topic = Topic::Dependency(dependency.into());
        let is_used = self.0.iter().any(|test| test.topics.contains(&topic));

        let users = self.0.iter().filter(|test| if is_used { test.topics.contains(&topic) } else { test.is_required });
        users.map(|test| &test.name).collect()
    }

    /// None if the suite lacks one of these tests, or if all of them pass without the services.
    pub fn select(&self, names: &BTreeSet<String>) -> Option<Selection<'_>> {
        let tests = Vec::from_iter(self.0.iter().enumerate().filter(|(_, test)| names.contains(&test.name)));
        let found = BTreeSet::from_iter(tests.iter().map(|(_, test)| &test.name));
        let notices_outage = tests.iter().any(|(_, test)| test.topics.contains(&Topic::Outage));

        (found.len() == names.len() && notices_outage).then(|| Selection {
            addresses: tests.iter().map(|(place, test)| Address { name: &test.name, place: *place }).collect(),
            fewest_calls: tests.iter().map(|(_, test)| test.fewest_calls).sum(),
        })
    }

    fn topics_of(&self, part: &Range<usize>) -> impl Iterator<Item = &Topic> {
        self.0[part.clone()].iter().flat_map(|test| &test.topics)
    }

    /// The seeds take the parts with requests in turn. Further parts join that one until each topic has a test.
    /// A round seed takes none, and so has the whole suite.
    fn parts_of(&self, seed: u64) -> Vec<Range<usize>> {
        let mut all = Vec::new();
        for start in (0..self.0.len()).step_by(TESTS_PER_PART) {
            let part = start..self.0.len().min(start + TESTS_PER_PART);
            if self.0[part.clone()].iter().any(|test| test.is_required && test.fewest_calls > 0) {
                all.push(part);
            }
        }
        if all.is_empty() || seed.is_multiple_of(ROUND_SEED) {
            return Vec::new();
        }

        let turn = seed - seed / ROUND_SEED - 1;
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
    pub fn candidates_of(&self, seed: u64) -> Vec<BTreeSet<String>> {
        let parts = self.parts_of(seed);
        let mut candidates = Vec::new();

        for earlier in [0, EARLIER_TESTS] {
            let tests = parts.iter().flat_map(|part| &self.0[part.start.saturating_sub(earlier)..part.end]);
            let names = BTreeSet::from_iter(tests.map(|test| test.name.clone()));

            // To try a candidate takes two passes, so half of the suite would save nothing.
            let size = self.0.iter().filter(|test| names.contains(&test.name)).count();
            if size > 0 && 2 * size < self.0.len() && !candidates.contains(&names) {
                candidates.push(names);
            }
        }
        candidates
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use stormglass_lab::base::Seed;

    use super::super::calls::Call;
    use super::super::results::{Activity, Period};
    use super::*;

    const DEPENDENCIES: [&str; 3] = ["cache", "db", "queue"];

    /// A third of its tests call no service, and each dependency has fewer tests than the one before.
    fn random_suite(seed: u64) -> Suite {
        let mut rng = Seed(seed).stream("suite", 0);
        let mut tests = Vec::new();

        for place in 0..100 + rng.below(200) {
            let used = (1..).zip(DEPENDENCIES).filter(|(rank, _)| rng.below(rank * rank * rank * 2) == 0);
            let topics = used.map(|(_, name)| Topic::Dependency(name.into())).collect();
            let fewest_calls = rng.below(3) as usize;
            let topics = if fewest_calls > 0 { topics } else { BTreeSet::new() };
            tests.push(Test { name: format!("test {place}"), is_required: true, fewest_calls, topics });
        }
        Suite(tests)
    }

    #[test]
    fn a_test_that_accepts_errors_is_taken_but_is_no_evidence_by_itself() {
        let names = Vec::from_iter((0..40).map(|place| format!("t{place}")));
        let mut pass = Results::of_tests(&names.join(" "));
        for (second, case) in (0..).zip(&mut pass.cases) {
            let time = Period { from: Duration::from_secs(second), until: Duration::from_secs(second + 1) };
            case.activity = Some(Activity { time, dependencies: BTreeSet::new() });
            pass.calls.push(Call::begin(b"ping", time.from));
        }

        // Only the first test fails without the services.
        let baseline = Baseline::of(&pass, &pass);
        let cut_off = baseline.failures_in(&Results::of_tests(&format!("!{}", names.join(" "))));
        let suite = Suite::of(&baseline, [&pass, &pass], &cut_off, |test| test == "t39");

        let chosen = &suite.candidates_of(3)[0];
        assert!(["t0", "t10", "t39"].iter().all(|test| chosen.contains(*test)), "{chosen:?}");
        assert!(suite.select(chosen).is_some());
        assert!(suite.select(&["t39".into()].into()).is_none());
    }

    #[test]
    fn each_seed_has_a_test_of_each_dependency_and_the_seeds_go_through_all_tests() {
        for seed in 0..50 {
            let suite = random_suite(seed);
            let useful = suite.0.iter().filter(|test| test.fewest_calls > 0);
            let mut left = BTreeSet::from_iter(useful.map(|test| &test.name));

            let first = seed * 1001;
            for seed in first..first + 2 + suite.0.len() as u64 / 4 {
                let candidates = suite.candidates_of(seed);
                assert_eq!(candidates.is_empty(), seed.is_multiple_of(ROUND_SEED));
                let Some(chosen) = candidates.first() else { continue };

                assert!(chosen.len() <= TESTS_PER_PART * (1 + DEPENDENCIES.len()));
                for users in DEPENDENCIES.iter().map(|name| suite.users_of(name)) {
                    assert!(users.iter().any(|test| chosen.contains(*test)), "{seed}: {chosen:?}");
                }
                left.retain(|test| !chosen.contains(*test));
            }
            assert!(left.is_empty(), "{seed}: {left:?}");
        }
    }
}
