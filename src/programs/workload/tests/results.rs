//! What one run of a test command has shown: its exit, its output, and the tests in its JUnit XML.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_kernel::Exit;

/// The name of a test if the command names none.
pub const WHOLE_COMMAND: &str = "";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Case {
    Passed,
    Skipped,
    /// With the first line of its message.
    Failed(String),
}

#[derive(Debug, Default, Clone)]
pub struct Results {
    /// None if the command has not ended in time.
    pub exit: Option<Exit>,
    pub output: String,
    /// By name. It is empty unless the command has written JUnit XML.
    pub cases: BTreeMap<String, Case>,
}

/// The tests of a report. Any other text has none.
pub fn cases_in(xml: &str) -> BTreeMap<String, Case> {
    let Ok(document) = roxmltree::Document::parse(xml) else { return BTreeMap::new() };
    let mut cases = BTreeMap::new();

    for case in document.descendants().filter(|node| node.has_tag_name("testcase")) {
        let name = case.attribute("name").unwrap_or_default();
        let name = match case.attribute("classname").filter(|class| !class.is_empty() && *class != name) {
            Some(class) => format!("{class}.{name}"),
            None => name.into(),
        };

        let child = |tags: &[&str]| case.children().find(|node| tags.contains(&node.tag_name().name()));
        let result = match child(&["failure", "error"]) {
            Some(failure) => {
                let texts = failure.attribute("message").into_iter().chain(failure.text());
                let line = texts.flat_map(str::lines).map(str::trim).find(|line| !line.is_empty());
                Case::Failed(line.unwrap_or_default().into())
            }
            None if child(&["skipped"]).is_some() => Case::Skipped,
            None => Case::Passed,
        };

        // Two tests may share a name, and the failure of either counts.
        let known = cases.entry(name).or_insert(Case::Passed);
        if *known == Case::Passed {
            *known = result;
        }
    }
    cases
}

/// The name of a failed test in a line of `go test`, of pytest, or of the Test Anything Protocol.
fn failed_test_in(line: &str) -> Option<&str> {
    let line = line.trim();
    let of_go = || line.strip_prefix("--- FAIL: ")?.split(' ').next();
    let of_pytest = || line.strip_prefix("FAILED ")?.split(" - ").next();
    let of_tap = || Some(line.strip_prefix("not ok ")?.split_once(" - ")?.1);
    of_go().or_else(of_pytest).or_else(of_tap)
}

/// The words of a message, without those that differ between runs. A number of three digits stays, since it is mostly a status.
fn essence_of(line: &str) -> String {
    let is_status = |word: &str| word.len() == 3 && word.starts_with(['1', '2', '3', '4', '5']);
    let stays = |word: &&str| match word.chars().filter(char::is_ascii_digit).count() {
        0 => !word.is_empty(),
        digits => digits == word.len() && is_status(word),
    };

    let words = line.split(|character: char| !character.is_alphanumeric() && character != '.');
    Vec::from_iter(words.filter(stays)).join(" ")
}

fn indented(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("\n    {}", &line[..line.floor_char_boundary(200)])).collect()
}

impl Results {
    pub fn has_succeeded(&self) -> bool {
        self.exit == Some(Exit::Code(0))
    }

    pub fn passed(&self) -> BTreeSet<&String> {
        self.cases.iter().filter(|(_, case)| **case == Case::Passed).map(|(name, _)| name).collect()
    }

    pub fn ending(&self) -> String {
        self.exit.map_or_else(|| "it does not end".into(), |exit| exit.to_string())
    }

    /// Its last lines, indented for a report.
    pub fn tail(&self, count: usize) -> String {
        let lines = Vec::from_iter(self.output.lines().filter(|line| !line.trim().is_empty()));
        indented(&lines[lines.len().saturating_sub(count)..])
    }

    /// The lines that say why a test has failed. The Test Anything Protocol has them after that test, and other tools at the end.
    pub fn excerpt(&self, count: usize) -> String {
        let from_failure = self.output.lines().skip_while(|line| !line.trim_start().starts_with("not ok "));
        let lines = Vec::from_iter(from_failure.take(count));
        if lines.is_empty() { self.tail(count) } else { indented(&lines) }
    }
}

/// What the runs without faults have shown.
#[derive(Default)]
pub struct Baseline {
    /// The tests that have passed in all of them.
    required: BTreeSet<String>,
    /// The tests that have failed in one of them.
    pub left_out: BTreeSet<String>,
    usual_lines: BTreeSet<String>,
}

impl Baseline {
    /// None if the second run has failed, and has not said in which tests.
    pub fn of(first: &Results, second: &Results) -> Option<Self> {
        let required = BTreeSet::from_iter((&first.passed() & &second.passed()).into_iter().cloned());
        let failed = first.cases.iter().chain(&second.cases).filter(|(_, case)| matches!(case, Case::Failed(_)));
        let left_out = BTreeSet::from_iter(failed.map(|(name, _)| name.clone()));

        let usual_lines = first.output.lines().chain(second.output.lines()).map(essence_of).collect();
        let are_failures_named = second.exit.is_some() && !left_out.is_empty() && !required.is_empty();
        let can_go_on = second.has_succeeded() || are_failures_named;
        can_go_on.then_some(Self { required, left_out, usual_lines })
    }

    pub fn size(&self) -> usize {
        self.required.len()
    }

    /// By test: why it has not passed. A test that is skipped now has not passed either, since it may skip without its database.
    pub fn failures_in(&self, results: &Results) -> BTreeMap<String, String> {
        let mut failures = BTreeMap::new();
        if results.cases.is_empty() && !results.has_succeeded() {
            return [(WHOLE_COMMAND.into(), results.ending())].into();
        }

        for name in &self.required {
            match results.cases.get(name) {
                Some(Case::Passed) => {}
                Some(Case::Failed(why)) => _ = failures.insert(name.clone(), why.clone()),
                Some(Case::Skipped) => _ = failures.insert(name.clone(), "it is skipped".into()),
                None => _ = failures.insert(name.clone(), "it has not run".into()),
            }
        }

        // The name of a test may differ between runs, and a command may fail after its last test.
        let is_explained = !failures.is_empty() || !self.left_out.is_empty() && results.exit.is_some();
        if !results.has_succeeded() && !is_explained {
            failures.insert(WHOLE_COMMAND.into(), results.ending());
        }
        failures
    }

    /// What tells this failure from another one of the same test.
    pub fn symptoms_of(&self, failures: &BTreeMap<String, String>, results: &Results) -> BTreeSet<String> {
        let mut symptoms =
            BTreeSet::from_iter(failures.iter().map(|(name, why)| format!("{name}: {}", essence_of(why))));
        if failures.contains_key(WHOLE_COMMAND) {
            symptoms.insert(results.ending());
            symptoms.extend(results.output.lines().map(essence_of).filter(|line| !self.usual_lines.contains(line)));
        }
        symptoms
    }
}

/// The first test that has failed and why. A test that has only not run comes last. The name is none if nothing tells it.
pub fn first_failure(failures: &BTreeMap<String, String>, results: &Results) -> (Option<String>, String) {
    let has_failed = |name: &&String| matches!(results.cases.get(*name), Some(Case::Failed(_)));
    let name = failures.keys().find(has_failed).or(failures.keys().next()).map_or(WHOLE_COMMAND, String::as_str);
    let why = failures.get(name).cloned().unwrap_or_default();

    let name = if name == WHOLE_COMMAND { results.output.lines().find_map(failed_test_in) } else { Some(name) };
    (name.map(String::from), why)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a test. It has passed if it is in lower case.
    fn results(tests: &str) -> Results {
        let case = |name: char| match name {
            'a'..='z' => format!("<testcase name='{name}'/>"),
            _ => format!("<testcase name='{}'><failure message='409'/></testcase>", name.to_ascii_lowercase()),
        };
        let xml = format!("<testsuite>{}</testsuite>", String::from_iter(tests.chars().map(case)));
        let code = u8::from(tests.contains(char::is_uppercase));
        Results { exit: Some(Exit::Code(code)), output: String::new(), cases: cases_in(&xml) }
    }

    #[test]
    fn a_test_that_cannot_repeat_is_left_out_and_hides_no_other() {
        let baseline = Baseline::of(&results("abc"), &results("Abc")).unwrap();
        let failed = |tests| String::from_iter(baseline.failures_in(&results(tests)).into_keys());

        assert_eq!([failed("Abc"), failed("ABc"), failed("A")], ["", "b", "bc"]);
        assert!(Baseline::of(&results("abc"), &results("A")).is_none(), "the command stops at its first failure");
    }

    #[test]
    fn a_test_that_skips_itself_after_the_faults_has_not_passed() {
        let baseline = Baseline::of(&results("a"), &results("a")).unwrap();
        let cases =
            cases_in("<testsuites><testsuite><testcase name='a'><skipped/></testcase></testsuite></testsuites>");

        assert_eq!(baseline.failures_in(&Results { cases, ..results("") })["a"], "it is skipped");
    }

    #[test]
    fn a_command_without_a_report_is_named_by_its_output() {
        for output in ["ok\n--- FAIL: TestCart (0.01s)", "FAILED TestCart - assert 1", "# x\nnot ok 2 - TestCart"] {
            let failed = Results { exit: Some(Exit::Code(1)), output: output.into(), ..Results::default() };
            let failures = Baseline::default().failures_in(&failed);
            assert_eq!(first_failure(&failures, &failed).0.as_deref(), Some("TestCart"));
        }
    }

    #[test]
    fn two_failures_without_output_differ_in_their_exit_codes() {
        let symptoms = |code| {
            let failed = Results { exit: Some(Exit::Code(code)), ..Results::default() };
            let baseline = Baseline::default();
            baseline.symptoms_of(&baseline.failures_in(&failed), &failed)
        };
        assert!(!symptoms(52).is_subset(&symptoms(22)));
    }

    #[test]
    fn two_failures_differ_in_their_status_and_not_in_their_times() {
        assert_eq!(essence_of("got 409 for id 7f3a in 0.125 s"), essence_of("got 409 for id 11 in 2.300 s"));
        assert_ne!(essence_of("got 409"), essence_of("got 500"));
    }
}
