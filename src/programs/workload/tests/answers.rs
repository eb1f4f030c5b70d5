//! What the passes have seen of the faults: how many have met one, and the answers that were wrong, and no errors.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_kernel::runtime::matches;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding};

use super::baseline::{OtherAnswer, TestFailure, WHOLE_COMMAND};
use super::control::{Subject, WrongAnswer};
use super::standing::Pass;
use super::words::plain_words_of;
use super::{LINES_OF_OUTPUT, Tests, first_line, subject_of};
use crate::workload::wire::brief;

/// A run lists at most so many distinct wrong answers.
const MOST_LISTED: usize = 8;

fn describe(other: &OtherAnswer) -> String {
    format!("`{}` got {}, and gets {} without faults", brief(&other.title), other.status, other.usual_status)
}

impl Tests {
    pub(super) fn count_passes(&self, passes: &[Pass]) {
        let faults = self.reporter.past_faults();
        let has_met_fault = |pass: &&Pass| faults.iter().any(|fault| pass.results.time_of_calls().meets(fault));

        let met = Vec::from_iter(passes.iter().filter(has_met_fault));
        let failed = met.iter().filter(|pass| !pass.failures.is_empty()).count();
        self.reporter.count("runs of the tests during the faults", met.len() as u64);
        self.reporter.count("failed runs of the tests during the faults", failed as u64);
        self.reporter.note_covered(|covered| covered.add_passes_at_faults(met.len() as u64));
    }

    pub(super) fn is_always_right(&self, test: &str) -> bool {
        self.always_right.iter().any(|pattern| matches(pattern, test))
    }

    /// The wrong answers that fail a run unless its control explains them, each with its description.
    pub(super) fn wrong_answers_in(&self, passes: &[Pass]) -> BTreeMap<WrongAnswer, String> {
        let baseline = self.baseline.borrow();
        let is_chosen = |failure: &&TestFailure| self.is_always_right(&failure.test);
        let mut wrong = BTreeMap::new();

        for (place, pass) in passes.iter().enumerate().filter(|(_, pass)| !pass.failures.is_empty()) {
            let admissions = baseline.admissions_in(&pass.results.calls);
            for other in baseline.doubtful_successes_in(&pass.results) {
                let subject = Subject::Requests(other.title.clone(), admissions[&other.title]);
                wrong.insert(WrongAnswer { pass: place, subject }, describe(&other));
            }
            for failure in pass.failures.iter().filter(|failure| failure.has_run).filter(is_chosen) {
                let subject = Subject::Test(failure.test.clone());
                wrong.insert(WrongAnswer { pass: place, subject }, first_line(&failure.why));
            }
        }
        wrong
    }

    pub(super) fn failure_of_wrong_answer(pass: &Pass, subject: &Subject, description: &str) -> Failure {
        let (name, failure) = match subject {
            Subject::Test(test) => (test, pass.failures.iter().find(|failure| failure.test == *test)),
            Subject::Requests(title, _) => (title, pass.failures.first().filter(|_| pass.failures.len() == 1)),
        };
        let test = failure.map_or_else(|| "a test".into(), subject_of);

        let text = format!(
            "{test} gets a wrong answer at {:.3}: {description}\n  no error of its requests explains that{}",
            pass.results.began.as_secs_f64(),
            pass.results.excerpt(LINES_OF_OUTPUT)
        );
        let subject = if name == WHOLE_COMMAND { "a test".into() } else { brief(name) };
        Failure::new(
            FailureKind::Violation,
            Evidence::Finding(Finding::new("gets a wrong answer", text).about(&subject)),
        )
    }

    /// Warns of each distinct wrong answer. Most of them are no bug, as when a service hides what it cannot read.
    pub(super) fn list_wrong_answers(&self, passes: &[Pass]) {
        let baseline = self.baseline.borrow();
        let mut lines = BTreeSet::new();

        for Pass { results, failures, .. } in passes.iter().filter(|pass| !pass.failures.is_empty()) {
            let others = baseline.other_answers_in(results);
            lines.extend(others.iter().map(describe));

            if others.is_empty() && !results.has_met_error() {
                for failure in failures.iter().filter(|failure| failure.has_run) {
                    let why = Vec::from_iter(plain_words_of(&first_line(&failure.why)).map(String::from)).join(" ");
                    lines.insert(format!("{} failed, although no request met an error: {why}", subject_of(failure)));
                }
            }
        }

        for line in lines.iter().take(MOST_LISTED) {
            self.reporter.warn(format!("a wrong answer under faults: {line}; see `tests.always_right`"));
        }
    }
}
