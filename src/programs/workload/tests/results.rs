//! What one pass of a test command has shown: its exit, its output, the tests in its JUnit XML, and its calls.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_lab::__private::{PastFault, masked};

use super::calls::Call;

/// With the last two, Surefire and Gradle report a test that has passed only when they ran it again.
const FAILURES: [&str; 4] = ["failure", "error", "flakyFailure", "flakyError"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    Passed,
    Skipped,
    /// With its message and its text.
    Failed(String),
}

/// A stretch of simulated time.
#[derive(Debug, Clone, Copy)]
pub struct Period {
    pub from: Duration,
    pub until: Duration,
}

impl Period {
    pub fn meets(self, fault: &PastFault) -> bool {
        fault.from.elapsed() <= self.until && self.from <= fault.until.elapsed()
    }

    pub fn is_within(self, fault: &PastFault) -> bool {
        fault.from.elapsed() <= self.from && self.until <= fault.until.elapsed()
    }
}

/// What the simulator has seen of one test.
#[derive(Debug, Clone)]
pub struct Activity {
    pub time: Period,
    /// Those to which another service has sent something meanwhile.
    pub dependencies: BTreeSet<String>,
}

/// One test of a report. Several may have the same name.
#[derive(Debug, Clone)]
pub struct Case {
    pub name: String,
    pub ending: Ending,
    /// None unless the command marks the bounds of its tests.
    pub activity: Option<Activity>,
}

#[derive(Debug, Default, Clone)]
pub struct Results {
    /// Otherwise the command has started afresh.
    pub is_copy: bool,
    pub began: Duration,
    pub ended: Duration,
    /// None if the command has not ended in time.
    pub exit: Option<Exit>,
    pub output: String,
    /// It is empty unless the command has written JUnit XML.
    pub cases: Vec<Case>,
    pub calls: Vec<Call>,
    pub has_failed_lookup: bool,
    /// The words that the team's services have logged meanwhile, each with its service.
    pub logged: BTreeSet<String>,
}

/// The tests of a report. Any other text has none.
pub fn cases_in(xml: &str) -> Vec<Case> {
    let Ok(document) = roxmltree::Document::parse(xml) else { return Vec::new() };
    let mut cases = Vec::new();

    for case in document.descendants().filter(|node| node.has_tag_name("testcase")) {
        let name = case.attribute("name").unwrap_or_default();
        let name = match case.attribute("classname").filter(|class| !class.is_empty() && *class != name) {
            Some(class) => format!("{class}.{name}"),
            None => name.into(),
        };

        let mut texts = Vec::new();
        let mut has_failed = false;
        for failure in case.children().filter(|node| FAILURES.contains(&node.tag_name().name())) {
            has_failed = true;
            texts.extend(failure.attribute("message"));
            texts.extend(failure.descendants().filter(|node| node.is_text()).filter_map(|node| node.text()));
        }

        let ending = if has_failed {
            Ending::Failed(texts.join("\n").trim().into())
        } else if case.children().any(|node| node.has_tag_name("skipped")) {
            Ending::Skipped
        } else {
            Ending::Passed
        };
        cases.push(Case { name: masked(&name).into(), ending, activity: None });
    }
    cases
}

/// The name of a failed test in a line of `go test`, of pytest, or of the Test Anything Protocol.
fn failed_test_in(line: &str) -> Option<&str> {
    let line = line.trim();
    let of_go = || line.strip_prefix("--- FAIL: ")?.split(' ').next();
    let of_pytest = || line.strip_prefix("FAILED ")?.split(" - ").next().filter(|name| !name.starts_with('('));
    let of_unittest = || line.strip_prefix("FAIL: ").or_else(|| line.strip_prefix("ERROR: "))?.split_once(" (");
    let of_tap = || Some(line.strip_prefix("not ok ")?.split_once(" - ")?.1);

    let of_unittest = || Some(of_unittest()?.0).filter(|name| !name.contains(' '));
    of_go().or_else(of_pytest).or_else(of_unittest).or_else(of_tap)
}

fn indented(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("\n    {}", &line[..line.floor_char_boundary(200)])).collect()
}

impl Results {
    pub fn has_succeeded(&self) -> bool {
        self.exit == Some(Exit::Code(0))
    }

    /// For each call: how long after the start of the pass it began.
    pub fn delays_of_calls(&self) -> Vec<Duration> {
        self.calls.iter().map(|call| call.began - self.began).collect()
    }

    pub fn time_of_calls(&self) -> Period {
        let from = self.calls.first().map_or(self.began, |call| call.began);
        let until = self.calls.last().and_then(|call| call.ended).unwrap_or(self.ended);
        Period { from, until }
    }

    /// The tests whose bounds are known, in the order in which they have run.
    pub fn marked_tests(&self) -> Vec<(&str, &Activity)> {
        self.cases.iter().filter_map(|case| Some((&*case.name, case.activity.as_ref()?))).collect()
    }

    pub fn count_calls_in(&self, time: Period) -> usize {
        let before = |time| self.calls.partition_point(|call| call.began < time);
        before(time.until) - before(time.from)
    }

    pub fn count_passed(&self) -> usize {
        self.cases.iter().filter(|case| case.ending == Ending::Passed).count()
    }

    pub fn has_failed_case(&self) -> bool {
        self.cases.iter().any(|case| matches!(case.ending, Ending::Failed(_)))
    }

    /// Whether any of its requests has got an error, or no answer.
    pub fn has_met_error(&self) -> bool {
        self.has_failed_lookup || self.calls.iter().any(Call::has_met_error)
    }

    /// The first test that its output names as failed. That serves a command without a report.
    pub fn failed_test_in_output(&self) -> Option<&str> {
        self.output.lines().find_map(failed_test_in)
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

    /// A pass with these tests, which are apart by spaces. A test has failed if its name begins with `!`.
    #[cfg(test)]
    pub fn of_tests(tests: &str) -> Self {
        let case = |name: &str| match name.strip_prefix('!') {
            Some(name) => Case { name: name.into(), ending: Ending::Failed("got 409".into()), activity: None },
            None => Case { name: name.into(), ending: Ending::Passed, activity: None },
        };
        let exit = Some(Exit::Code(tests.contains('!').into()));
        Self { exit, cases: tests.split_whitespace().map(case).collect(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_has_its_whole_text_and_a_retry_hides_none() {
        let cases = cases_in(
            "<testsuite><testcase name='a'><failure message='Failed'>got 500</failure></testcase>\
             <testcase name='b'><flakyFailure message='reset'/></testcase>\
             <testcase name='c'><skipped/></testcase></testsuite>",
        );

        let endings = [Ending::Failed("Failed\ngot 500".into()), Ending::Failed("reset".into()), Ending::Skipped];
        assert_eq!(Vec::from_iter(cases.into_iter().map(|case| case.ending)), endings);
    }

    #[test]
    fn a_command_without_a_report_is_named_by_its_output() {
        for output in [
            "ok\n--- FAIL: TestCart (0.01s)",
            "FAILED TestCart - assert 1",
            "# x\nnot ok 2 - TestCart",
            "FAILED (errors=3)\nERROR: TestCart (api.Shop.TestCart)",
        ] {
            let failed = Results { output: output.into(), ..Results::default() };
            assert_eq!(failed.failed_test_in_output(), Some("TestCart"));
        }
    }
}
