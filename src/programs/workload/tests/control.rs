//! One control decides blame: the same run, with the same passes and restarts, but without the faults.
//!
//! A fault can interrupt a test before it cleans up, and a suite can run into a limit by itself. So in the control, each
//! request fails that has failed under the faults. What goes wrong there in the same way is no proof of a bug.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::baseline::{Admissions, Baseline, WHOLE_COMMAND};
use super::calls::{Call, Request};
use super::standing::Pass;
use super::words::Vocabulary;

/// What becomes of a request in a control.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    Served,
    /// It does not reach the service.
    Refused,
    /// The service carries it out, and the answer is lost.
    Unanswered,
    /// The service carries it out, and the test gets this status.
    Fails(u16),
    /// Its connection is refused. Nobody knows which request it was.
    NeverSent,
}

/// The fates of the requests of one pass.
pub struct Interruptions {
    vocabulary: Rc<Vocabulary>,
    /// Each after the title of its request. A fate is taken out once it has come.
    fates: Vec<(String, Fate)>,
    /// The place of the fate that is next, if the requests come in the same order as under the faults.
    next: usize,
    of_unlisted: Fate,
}

impl Interruptions {
    pub fn of_every_request() -> Self {
        Self { vocabulary: Rc::default(), fates: Vec::new(), next: 0, of_unlisted: Fate::Refused }
    }

    pub fn lets_connect(&mut self) -> bool {
        let is_refused = self.fates.get(self.next).is_some_and(|(_, fate)| *fate == Fate::NeverSent);
        if is_refused {
            self.fates.remove(self.next);
        }
        !is_refused
    }

    /// A connection that is still open here may have been lost under the faults, so any request may be one never sent.
    pub fn fate_of(&mut self, call: &Call) -> Fate {
        let title = call.title(&self.vocabulary);
        let (skipped, coming) = self.fates.split_at(self.next);
        let ahead = coming.iter().position(|(own, fate)| *own == title || *fate == Fate::NeverSent);
        let place = ahead.map(|ahead| self.next + ahead).or_else(|| skipped.iter().position(|(own, _)| *own == title));
        let Some(place) = place else { return self.of_unlisted };

        self.next = place;
        match self.fates.remove(place) {
            (_, Fate::NeverSent) => Fate::Refused,
            (_, fate) => fate,
        }
    }
}

/// A pass that a control repeats.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Repetition {
    /// From the start of the load.
    pub start: Duration,
    fates: Vec<(String, Fate)>,
    /// Of the requests that were never sent under the faults.
    of_unlisted: Fate,
}

impl Repetition {
    /// `has_wrong_answer` says that the control is to decide about the answers of this very pass.
    pub fn of(pass: &Pass, has_wrong_answer: bool, baseline: &Baseline, start_of_load: Duration) -> Self {
        let results = &pass.results;
        let fate_of = |call: &Call| match call.status() {
            _ if call.request == Request::NeverSent => Fate::NeverSent,
            _ if !baseline.is_interrupted(call) => Fate::Served,
            Some(status) => Fate::Fails(status),
            None => Fate::Unanswered,
        };
        let fates = results.calls.iter().map(|call| (call.title(&baseline.words_of_requests), fate_of(call)));

        // A test that stops at a wrong answer skips its clean-up too. But to refuse its further requests would make it
        // fail in the control, and so explain that answer.
        let was_cut_off = results.has_failed_lookup || results.exit.is_none();
        let has_stopped = !pass.failures.is_empty() && !has_wrong_answer;
        let of_unlisted = if was_cut_off || has_stopped { Fate::Refused } else { Fate::Served };
        Self { start: results.began - start_of_load, fates: fates.collect(), of_unlisted }
    }

    /// The calls of the control's pass that stand beside those under the faults.
    ///
    /// A script stops at its wrong answer, and goes on in the control. Those later requests explain nothing.
    pub fn comparable<'c>(&self, calls: &'c [Call], vocabulary: &Vocabulary) -> &'c [Call] {
        let is_same = |(call, (title, _)): (&Call, &(String, Fate))| call.title(vocabulary) == *title;
        let beginning = calls.get(..self.fates.len());
        beginning.filter(|beginning| beginning.iter().zip(&self.fates).all(is_same)).unwrap_or(calls)
    }

    pub fn interruptions(&self, baseline: &Baseline) -> Interruptions {
        let vocabulary = baseline.words_of_requests.clone();
        Interruptions { vocabulary, fates: self.fates.clone(), next: 0, of_unlisted: self.of_unlisted }
    }
}

/// From the start of the load: when a control begins to judge its passes, its deadline, and the time of its last pass.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Judged {
    pub from: Duration,
    pub deadline: Duration,
    pub end: Duration,
}

/// The passes of a run without faults.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Control {
    pub repetitions: Vec<Repetition>,
    /// None if it ends with those.
    pub judged: Option<Judged>,
}

impl Control {
    /// Nobody knows whether a service has carried out a request that has failed. So a control comes in both forms.
    pub fn forms(&self) -> Vec<Self> {
        let mut refusing = self.clone();
        let mut differs = false;

        for (_, fate) in refusing.repetitions.iter_mut().flat_map(|pass| &mut pass.fates) {
            if matches!(fate, Fate::Unanswered | Fate::Fails(_)) {
                *fate = Fate::Refused;
                differs = true;
            }
        }
        differs.then_some(refusing).into_iter().chain([self.clone()]).collect()
    }
}

/// How a suite keeps failing.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Symptoms {
    /// The tests that have failed in its last pass.
    pub tests: BTreeSet<String>,
    /// What its last two failed passes have both shown, which leaves fresh names out.
    pub lasting: BTreeSet<String>,
    /// What either has shown.
    pub all: BTreeSet<String>,
}

impl Symptoms {
    pub fn add(&mut self, symptom: String) {
        self.lasting.insert(symptom.clone());
        self.all.insert(symptom);
    }

    /// Whether controls have failed in the same way. Each of their two forms may explain some of the tests.
    fn are_shown_by<'c>(&self, controls: impl Iterator<Item = &'c Self>) -> bool {
        let mut tests = BTreeSet::new();
        let mut shown = BTreeSet::new();

        // If the same tests fail with an error that this run lacks, they fail for another reason.
        for control in controls.filter(|control| control.tests != self.tests || control.lasting.is_subset(&self.all)) {
            tests.extend(&control.tests);
            shown.extend(&control.all);
        }
        self.tests.iter().all(|test| tests.contains(test)) && self.lasting.iter().all(|own| shown.contains(own))
    }
}

/// What may be a wrong answer that fails a run. Its control decides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WrongAnswer {
    /// The place of its pass.
    pub pass: usize,
    pub subject: Subject,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    /// The requests with this title may have had a success in place of a refusal.
    Requests(String, Admissions),
    /// This test of `always_right` has failed.
    Test(String),
}

/// What one pass of a control has shown.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ControlPass {
    pub failed_tests: BTreeSet<String>,
    /// By the title of the requests.
    pub admissions: BTreeMap<String, Admissions>,
}

/// What a control has shown.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Observed {
    pub passes: Vec<ControlPass>,
    /// None if the suite has recovered.
    pub symptoms: Option<Symptoms>,
}

impl Observed {
    fn explains(&self, wrong: &WrongAnswer) -> bool {
        let Some(pass) = self.passes.get(wrong.pass) else { return false };

        match &wrong.subject {
            Subject::Test(test) => pass.failed_tests.contains(test),
            // The counts do not depend on the order of the requests, which differs among tests that run at once.
            Subject::Requests(title, own) => {
                let here = pass.admissions.get(title).copied().unwrap_or_default();
                own.successes <= here.successes || own.refusals >= here.refusals
            }
        }
    }
}

/// What the faults are suspected of.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Charge {
    /// The run has reported the first one.
    WrongAnswers(BTreeSet<WrongAnswer>),
    Late(Symptoms),
}

/// The failure of a run, with the control that decides about it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Suspicion {
    pub charge: Charge,
    pub control: Control,
}

/// What controls have shown of a run's failures.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Excuses {
    pub wrong_answers: BTreeSet<WrongAnswer>,
    pub is_late_without_faults: bool,
}

impl Suspicion {
    /// The named tests that keep failing after the faults.
    pub fn late_tests(&self) -> Vec<&String> {
        match &self.charge {
            Charge::Late(symptoms) => symptoms.tests.iter().filter(|test| *test != WHOLE_COMMAND).collect(),
            Charge::WrongAnswers(_) => Vec::new(),
        }
    }

    /// Adds what these controls excuse. Returns whether that covers the failure which the run has reported.
    pub fn excuse(&self, controls: &[Observed], excuses: &mut Excuses) -> bool {
        match &self.charge {
            Charge::Late(symptoms) => {
                let of_controls = controls.iter().filter_map(|control| control.symptoms.as_ref());
                excuses.is_late_without_faults = symptoms.are_shown_by(of_controls);
                excuses.is_late_without_faults
            }
            Charge::WrongAnswers(all) => {
                let is_explained = |wrong: &&WrongAnswer| controls.iter().any(|control| control.explains(wrong));
                excuses.wrong_answers.extend(all.iter().filter(is_explained).cloned());
                all.first().is_some_and(|first| excuses.wrong_answers.contains(first))
            }
        }
    }
}

/// Which tests of a large suite a run takes.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub enum Choice {
    /// Those of its seed if it has a storm, and otherwise all.
    #[default]
    BySeed,
    Named(BTreeSet<String>),
    Whole,
}

impl Choice {
    /// That of a scenario or a plan with these tests in `tests.only`.
    pub fn of(only: BTreeSet<String>) -> Self {
        if only.is_empty() { Self::BySeed } else { Self::Named(only) }
    }
}

/// What an order asks of the tests.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct TestOrder {
    pub control: Option<Control>,
    pub excuses: Excuses,
    pub choice: Choice,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first word is the test.
    fn symptoms(words: &str) -> Symptoms {
        let all = BTreeSet::from_iter(words.split(' ').map(String::from));
        Symptoms { tests: words.split(' ').take(1).map(String::from).collect(), lasting: all.clone(), all }
    }

    #[test]
    fn a_control_excuses_only_the_same_failure() {
        let is_excused = |own, control| symptoms(own).are_shown_by([symptoms(control)].iter());

        assert!(is_excused("a 500 duplicate", "a 500 duplicate"));
        assert!(!is_excused("a 500 locked", "a 500 duplicate"));
        assert!(!is_excused("a 500", "a 500 duplicate"), "the bug is silent");
        assert!(!is_excused("b 500 duplicate", "a 500 duplicate"));
        assert!(!symptoms("a").are_shown_by([].iter()));
    }

    #[test]
    fn a_refused_connection_keeps_its_place_among_requests_with_one_title() {
        let call = Call::begin(b"12345", Duration::ZERO);
        let fates = [Fate::Served, Fate::NeverSent, Fate::Unanswered, Fate::NeverSent, Fate::Served];
        let mut own = Interruptions::of_every_request();
        own.fates = fates.map(|fate| (call.title(&own.vocabulary), fate)).into();

        assert_eq!((own.lets_connect(), own.fate_of(&call)), (true, Fate::Served));
        assert!(!own.lets_connect());
        assert_eq!(
            [(); 4].map(|()| own.fate_of(&call)),
            [Fate::Unanswered, Fate::Refused, Fate::Served, Fate::Refused]
        );
    }

    #[test]
    fn the_requests_after_the_end_of_a_stopped_pass_are_not_compared() {
        let vocabulary = Vocabulary::default();
        let call = |bytes: &&str| Call::begin(bytes.as_bytes(), Duration::ZERO);
        let compared = |under_faults: &[&str], in_control: &[&str]| {
            let fates = under_faults.iter().map(|bytes| (call(bytes).title(&vocabulary), Fate::Served)).collect();
            let repetition = Repetition { start: Duration::ZERO, fates, of_unlisted: Fate::Served };
            repetition.comparable(&Vec::from_iter(in_control.iter().map(call)), &vocabulary).len()
        };

        assert_eq!(compared(&["a"], &["a", "bb", "a"]), 1);
        assert_eq!(compared(&["bb"], &["a", "bb", "a"]), 3, "the tests run in another order");
        assert_eq!(compared(&["a", "bb"], &["a"]), 1);
    }

    #[test]
    fn only_more_successes_and_fewer_refusals_than_in_the_control_are_a_wrong_answer() {
        let admissions = [("GET /".into(), Admissions { successes: 1, refusals: 2 })].into();
        let control =
            Observed { passes: vec![ControlPass { failed_tests: BTreeSet::new(), admissions }], symptoms: None };
        let is_explained = |successes, refusals| {
            let subject = Subject::Requests("GET /".into(), Admissions { successes, refusals });
            control.explains(&WrongAnswer { pass: 0, subject })
        };

        assert!(!is_explained(2, 1));
        assert!(is_explained(1, 0), "a test has polled less often");
        assert!(is_explained(5, 2), "a test has polled more often");
    }
}
