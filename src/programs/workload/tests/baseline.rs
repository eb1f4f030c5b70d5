//! What two passes without faults have shown, and how a later pass differs from them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_kernel::Exit;

use super::calls::{Answer, Call};
use super::results::{Ending, Results};
use super::words::{Vocabulary, plain_words_of};

/// The name of a test if the command names none.
pub const WHOLE_COMMAND: &str = "";
/// A test that sleeps so long before it repeats a request is waiting for something.
const SHORTEST_POLL: Duration = Duration::from_millis(40);

/// Why a test has not passed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestFailure {
    /// The same for each pass, also if its name has a fresh ID.
    pub test: String,
    /// As this pass has named it.
    pub name: String,
    pub why: String,
    /// Otherwise it was skipped, or has not run, or has not ended.
    pub has_run: bool,
}

/// An answer that is no error, and has another status than its request gets without faults.
pub struct OtherAnswer {
    pub title: String,
    pub status: u16,
    pub usual_status: u16,
}

/// How many of the requests with one title have succeeded, and how many were refused.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Admissions {
    pub successes: usize,
    pub refusals: usize,
}

const fn is_success(status: Option<u16>) -> bool {
    matches!(status, Some(200..300))
}

/// A success in place of these lets somebody in, or shows what should not exist.
const fn is_refusal(status: Option<u16>) -> bool {
    matches!(status, Some(401 | 403 | 404))
}

impl Admissions {
    fn of(statuses: &[Option<u16>]) -> Self {
        let count = |is_counted: fn(Option<u16>) -> bool| statuses.iter().filter(|own| is_counted(**own)).count();
        Self { successes: count(is_success), refusals: count(is_refusal) }
    }
}

/// How often the tests of one name have passed and failed in a pass.
#[derive(Default, Clone, Copy)]
struct Tally {
    passed: usize,
    failed: usize,
}

/// For each of two passes, by the title of a request: its status each time.
type Statuses = [BTreeMap<String, Vec<Option<u16>>>; 2];

/// What two passes of a few tests have shown, where that differs from the whole suite.
#[derive(Clone, Serialize, Deserialize)]
pub struct Narrowing {
    tests: BTreeSet<String>,
    statuses: Statuses,
    delays_of_calls: Vec<Duration>,
    fewest_calls: usize,
}

#[derive(Default, Clone)]
pub struct Baseline {
    lasting_names: BTreeSet<String>,
    words_of_names: Vocabulary,
    /// By test: the fewest passes and the most failures.
    usual: BTreeMap<String, Tally>,
    usual_exits: Vec<Exit>,
    /// The words of the command's output, and those that the services have logged.
    usual_words: BTreeSet<String>,
    pub words_of_requests: Rc<Vocabulary>,
    usual_statuses: Statuses,
    usual_answers: BTreeSet<(String, Option<Answer>)>,
    /// The titles of the requests that a test repeats until they succeed. On a slow link, the first one does.
    awaited: BTreeSet<String>,
    /// For each call of a pass: how long after the start of the command it began.
    pub delays_of_calls: Vec<Duration>,
    pub fewest_calls: usize,
    pub longest_pass: Duration,
    pub longest_call: Duration,
}

impl Baseline {
    pub fn of(first: &Results, second: &Results) -> Self {
        let passes = [first, second];
        let [names, later_names] = passes.map(|pass| BTreeSet::from_iter(pass.cases.iter().map(|case| &*case.name)));
        let [requests, later_requests] = passes.map(|pass| pass.calls.iter().filter_map(Call::http_request));

        let answered = passes.iter().flat_map(|pass| &pass.calls).filter_map(|call| Some(call.ended? - call.began));

        let mut baseline = Self {
            longest_pass: (first.ended - first.began).max(second.ended - second.began),
            longest_call: answered.max().unwrap_or_default(),
            lasting_names: names.intersection(&later_names).map(ToString::to_string).collect(),
            words_of_names: Vocabulary::of(names.into_iter(), later_names.into_iter()),
            words_of_requests: Rc::new(Vocabulary::of(requests, later_requests)),
            delays_of_calls: second.delays_of_calls(),
            fewest_calls: first.calls.len().min(second.calls.len()),
            ..Self::default()
        };

        let [tallies, later_tallies] = passes.map(|pass| baseline.tallies_of(pass));
        for test in tallies.keys().chain(later_tallies.keys()) {
            let [one, other] = [&tallies, &later_tallies].map(|all| all.get(test).copied().unwrap_or_default());
            let usual = Tally { passed: one.passed.min(other.passed), failed: one.failed.max(other.failed) };
            baseline.usual.insert(test.clone(), usual);
        }

        let [texts, later_texts] = passes.map(|pass| pass.calls.iter().map(|call| &*call.text));
        let words_of_texts = Vocabulary::of(texts, later_texts);

        baseline.usual_statuses = passes.map(|pass| baseline.statuses_of(&pass.calls));
        for pass in passes {
            baseline.usual_exits.extend(pass.exit);
            baseline.usual_words.extend(plain_words_of(&pass.output).map(String::from));
            baseline.usual_words.extend(pass.logged.iter().cloned());
            for call in &pass.calls {
                baseline.usual_answers.insert((call.title(&baseline.words_of_requests), call.answer));
            }
            for [call, next] in pass.calls.array_windows() {
                let has_slept = call.ended.is_some_and(|ended| next.began >= ended + SHORTEST_POLL);
                let has_changed = is_refusal(call.status()) && is_success(next.status());
                if has_slept && has_changed && next.repeats(call, &words_of_texts) {
                    baseline.awaited.insert(call.title(&baseline.words_of_requests));
                }
            }
        }
        baseline
    }

    /// None unless these passes have had only those tests, and each has done as well as in the whole suite.
    pub fn narrowing(&self, tests: &BTreeSet<String>, passes @ [first, second]: [&Results; 2]) -> Option<Narrowing> {
        let narrowing = Narrowing {
            tests: tests.clone(),
            statuses: passes.map(|pass| self.statuses_of(&pass.calls)),
            delays_of_calls: second.delays_of_calls(),
            fewest_calls: first.calls.len().min(second.calls.len()),
        };
        let mut narrowed = self.clone();
        narrowed.narrow(narrowing.clone());

        let is_usual = |pass: &Results| {
            let own = BTreeSet::from_iter(pass.marked_tests().iter().map(|(name, _)| self.test_of(name)));
            own == *tests && narrowed.failures_in(pass).is_empty()
        };
        passes.into_iter().all(is_usual).then_some(narrowing)
    }

    pub fn narrow(&mut self, narrowing: Narrowing) {
        self.usual.retain(|test, _| narrowing.tests.contains(test));
        self.usual_statuses = narrowing.statuses;
        self.delays_of_calls = narrowing.delays_of_calls;
        self.fewest_calls = narrowing.fewest_calls;
    }

    /// What a test is known by in every pass.
    pub fn test_of(&self, name: &str) -> String {
        if self.lasting_names.contains(name) { name.into() } else { self.words_of_names.pattern_of(name) }
    }

    fn tallies_of(&self, results: &Results) -> BTreeMap<String, Tally> {
        let mut tallies: BTreeMap<String, Tally> = BTreeMap::new();
        for case in &results.cases {
            let tally = tallies.entry(self.test_of(&case.name)).or_default();
            tally.passed += usize::from(case.ending == Ending::Passed);
            tally.failed += usize::from(matches!(case.ending, Ending::Failed(_)));
        }
        tallies
    }

    fn statuses_of(&self, calls: &[Call]) -> BTreeMap<String, Vec<Option<u16>>> {
        let mut statuses: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for call in calls {
            statuses.entry(call.title(&self.words_of_requests)).or_default().push(call.status());
        }
        statuses
    }

    /// How many tests must pass.
    pub fn size(&self) -> usize {
        self.usual.values().map(|tally| tally.passed).sum()
    }

    /// The tests that have passed in both passes.
    pub fn required(&self) -> impl Iterator<Item = &String> {
        self.usual.iter().filter(|(_, tally)| tally.passed > 0).map(|(test, _)| test)
    }

    /// The tests that have failed in one of the passes.
    pub fn left_out(&self) -> Vec<&String> {
        self.usual.iter().filter(|(_, tally)| tally.failed > 0).map(|(test, _)| test).collect()
    }

    /// The tests that have failed come first. A test that is skipped now has not passed either, since it may skip
    /// without its database.
    pub fn failures_in(&self, results: &Results) -> Vec<TestFailure> {
        let of_command = || {
            let name = results.failed_test_in_output().unwrap_or(WHOLE_COMMAND).into();
            TestFailure { test: WHOLE_COMMAND.into(), name, why: results.ending(), has_run: results.exit.is_some() }
        };
        if results.cases.is_empty() && !results.has_succeeded() {
            return vec![of_command()];
        }

        let tallies = self.tallies_of(results);
        let mut failures = Vec::new();
        for case in &results.cases {
            let Ending::Failed(why) = &case.ending else { continue };
            let test = self.test_of(&case.name);
            if tallies[&test].failed > self.usual.get(&test).map_or(0, |usual| usual.failed) {
                failures.push(TestFailure { test, name: case.name.clone(), why: why.clone(), has_run: true });
            }
        }

        for (test, usual) in &self.usual {
            let tally = tallies.get(test);
            let is_listed = failures.iter().any(|failure| failure.test == *test);
            if !is_listed && tally.map_or(0, |tally| tally.passed) < usual.passed {
                let why = if tally.is_some() { "it is skipped" } else { "it has not run" };
                failures.push(TestFailure { test: test.clone(), name: test.clone(), why: why.into(), has_run: false });
            }
        }

        // A command may fail after its last test. A test that is left out explains only the exit that it had before.
        let is_usual_exit = results.exit.is_some_and(|exit| self.usual_exits.contains(&exit));
        let is_explained = !failures.is_empty() || results.has_failed_case() && is_usual_exit;
        if !results.has_succeeded() && !is_explained {
            failures.push(of_command());
        }
        failures
    }

    /// Whether a call has met an error. An answer that cannot be read is taken for one if it has an unusual length.
    pub fn is_interrupted(&self, call: &Call) -> bool {
        let is_usual = self.usual_answers.contains(&(call.title(&self.words_of_requests), call.answer));
        !is_usual && (call.has_met_error() || call.status().is_none())
    }

    pub fn admissions_in(&self, calls: &[Call]) -> BTreeMap<String, Admissions> {
        self.statuses_of(calls).into_iter().map(|(title, statuses)| (title, Admissions::of(&statuses))).collect()
    }

    /// Each call with its title, and with the status that it has without faults, if that is certain. After an error a
    /// test leaves requests out, so the next one with that title may be that of another test.
    fn beside_usual<'r>(&self, results: &'r Results) -> Vec<(&'r Call, String, Option<u16>)> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let mut is_in_step = !results.has_failed_lookup;
        let mut all = Vec::new();

        for call in &results.calls {
            let title = call.title(&self.words_of_requests);
            let [first, second] =
                self.usual_statuses.each_ref().map(|own| own.get(&title).map_or(&[][..], Vec::as_slice));
            let earlier = counts.entry(title.clone()).or_default();

            let is_uniform = first.iter().chain(second).all(|status| Some(status) == first.first());
            let place = if is_uniform { Some(0) } else { (is_in_step && first == second).then_some(*earlier) };
            all.push((call, title, place.and_then(|place| *first.get(place)?)));

            *earlier += 1;
            is_in_step &= !call.has_met_error();
        }
        all
    }

    /// After a write that has failed, nobody knows which answer is right.
    pub fn other_answers_in(&self, results: &Results) -> Vec<OtherAnswer> {
        let mut others = Vec::new();
        for (call, title, usual_status) in self.beside_usual(results) {
            match call.status().zip(usual_status) {
                _ if call.has_met_error() && !call.only_reads() => break,
                _ if self.awaited.contains(&title) => {}
                Some((status, usual_status)) if status != usual_status && !call.has_met_error() => {
                    others.push(OtherAnswer { title, status, usual_status });
                }
                _ => {}
            }
        }
        others
    }

    /// The successes that may stand in place of a refusal. Only a control can tell.
    pub fn doubtful_successes_in(&self, results: &Results) -> Vec<OtherAnswer> {
        let statuses = self.statuses_of(&results.calls);
        let mut doubtful = Vec::new();

        for (call, title, usual_status) in self.beside_usual(results) {
            let Some(status) = call.status().filter(|_| is_success(call.status())) else { continue };
            let usual = self.usual_statuses.each_ref().map(|own| own.get(&title).map_or(&[][..], Vec::as_slice));
            let own = &statuses[&title];

            let lacks_refusal = usual.iter().all(|usual| Admissions::of(own).refusals < Admissions::of(usual).refusals);
            // A test that repeats a request waits for a change, so it fails only by a timeout.
            let has_polled = usual.iter().all(|usual| own.len() > usual.len()) || self.awaited.contains(&title);
            if lacks_refusal && !has_polled && (usual_status.is_none() || is_refusal(usual_status)) {
                let refusal = usual[0].iter().copied().find(|status| is_refusal(*status)).flatten();
                doubtful.extend(refusal.map(|usual_status| OtherAnswer { title, status, usual_status }));
            }
        }
        doubtful
    }

    /// All that is new in a failed pass, word by word: in its failures, its answers, and the logs of the services.
    pub fn symptoms_of(&self, results: &Results, failures: &[TestFailure]) -> BTreeSet<String> {
        let is_new = |word: &&str| !self.usual_words.contains(*word);
        let mut symptoms = BTreeSet::from_iter(results.logged.difference(&self.usual_words).cloned());

        for TestFailure { test, why, .. } in failures {
            symptoms.insert(format!("{test} fails"));
            if test == WHOLE_COMMAND {
                symptoms.insert(why.clone());
                symptoms.extend(plain_words_of(&results.output).filter(is_new).map(|word| format!("it prints {word}")));
            } else {
                symptoms.extend(plain_words_of(why).map(|word| format!("{test} says {word}")));
            }
        }

        for call in &results.calls {
            let title = call.title(&self.words_of_requests);
            if !self.usual_answers.contains(&(title.clone(), call.answer)) {
                symptoms.insert(format!("{title} gets {:?}", call.status()));
            }
        }
        symptoms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(baseline: [&str; 2], later: &Results) -> String {
        let [first, second] = baseline.map(Results::of_tests);
        let failures = Baseline::of(&first, &second).failures_in(later);
        Vec::from_iter(failures.iter().map(|failure| format!("<{}>", failure.name))).concat()
    }

    #[test]
    fn a_test_that_is_left_out_hides_no_other() {
        for (baseline, later, expected) in [
            (["a b c", "!a b c"], "!a b c", ""),
            (["a b c", "!a b c"], "!a !b c", "<b>"),
            (["a b c", "!a b c"], "!a", "<b><c>"),
            (["!a b[x1]", "!a b[y2]"], "!a !b[z3]", "<b[z3]>"),
            (["!a[x1] b", "!a[y2] b"], "!a[z3] b", ""),
            (["!a[x1] a[x2]", "!a[y1] a[y2]"], "!a[z1] !a[z2]", "<a[z1]><a[z2]>"),
            (["!a b b", "!a b b"], "!a b !b", "<b>"),
            (["!a b", "!a b"], "!a b !c", "<c>"),
        ] {
            assert_eq!(failed(baseline, &Results::of_tests(later)), expected, "{later}");
        }
    }

    #[test]
    fn a_test_that_is_left_out_explains_only_its_usual_exit() {
        let later = Results { exit: Some(Exit::Code(99)), ..Results::of_tests("!a b") };
        assert_eq!(failed(["!a b", "!a b"], &later), "<>");
    }

    #[test]
    fn a_test_that_skips_itself_after_the_faults_has_not_passed() {
        let mut later = Results::of_tests("a");
        later.cases[0].ending = Ending::Skipped;
        assert_eq!(failed(["a", "a"], &later), "<a>");
    }

    /// Each call is a path and its status.
    fn calling(calls: &[(&str, u16)]) -> Results {
        let call = |(path, status): &(&str, u16)| {
            let mut call = Call::begin(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes(), Duration::ZERO);
            call.answer = Some(Answer::Status(*status));
            call
        };
        Results { calls: calls.iter().map(call).collect(), ..Results::default() }
    }

    #[test]
    fn a_success_is_doubtful_if_it_may_stand_in_place_of_a_refusal() {
        let usual = calling(&[("/admin", 403), ("/job", 200), ("/job", 404)]);
        let baseline = Baseline::of(&usual, &usual);
        let opens = |calls| !baseline.doubtful_successes_in(&calling(calls)).is_empty();

        assert!(opens(&[("/admin", 200)]));
        assert!(opens(&[("/job", 200), ("/job", 200)]));
        assert!(opens(&[("/admin", 503), ("/job", 200)]), "the first request of that title may be missing");
        assert!(!opens(&[("/admin", 403), ("/job", 200), ("/job", 503)]));
        assert!(!opens(&[("/admin", 503), ("/job", 404)]));
        assert!(!opens(&[("/job", 200), ("/job", 200), ("/job", 200)]), "the test polls");
    }

    #[test]
    fn a_refusal_is_no_answer_yet_if_its_test_sleeps_and_asks_again() {
        for (pause, is_doubtful) in [(Duration::from_millis(100), false), (Duration::from_millis(1), true)] {
            let mut usual = calling(&[("/export", 404), ("/export", 200)]);
            usual.calls[0].ended = Some(Duration::ZERO);
            usual.calls[1].began = pause;

            let doubtful = Baseline::of(&usual, &usual).doubtful_successes_in(&calling(&[("/export", 200)]));
            assert_eq!(!doubtful.is_empty(), is_doubtful);
        }
    }

    #[test]
    fn a_request_with_another_login_is_no_poll() {
        for ([refused, admitted], is_doubtful) in [
            (["X-Request-Id: ID1", "X-Request-Id: ID2"], false),
            (["Accept: text", "Accept: text\r\nX-Api-Key: ID1"], true),
            (["Authorization: Bearer ID1", "Authorization: Bearer ID2"], true),
            (["\r\npassword=wrong", "\r\npassword=right"], true),
        ] {
            let pass_with = |id: &str| {
                let mut pass = calling(&[("/me", 401), ("/me", 200)]);
                pass.calls[0].text = refused.replace("ID", id);
                pass.calls[1].text = admitted.replace("ID", id);
                pass.calls[0].ended = Some(Duration::ZERO);
                pass.calls[1].began = Duration::from_millis(100);
                pass
            };

            let baseline = Baseline::of(&pass_with("a"), &pass_with("b"));
            let doubtful = baseline.doubtful_successes_in(&calling(&[("/me", 200), ("/me", 200)]));
            assert_eq!(!doubtful.is_empty(), is_doubtful, "{admitted}");
        }
    }
}
