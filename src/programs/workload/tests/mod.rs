//! The team's own tests as a workload. Those that pass twice before the faults may fail during them, and must pass after them.
//!
//! | module | job |
//! |---|---|
//! | `command`, `gateway` | one pass of the command, and its network |
//! | `plugin`, `marks` | pytest's plugin, and what it shows of each test |
//! | `results`, `calls` | what that pass has shown: its tests, and its requests |
//! | `setup`, `baseline` | the passes without faults, and how a later pass differs from them |
//! | `copies` | whether a pass may be a copy of an earlier start |
//! | `suite`, `part` | the few tests that a run takes from a large suite |
//! | `schedule`, `passes` | when the passes begin |
//! | `standing` | whether the suite has recovered |
//! | `timing` | how long that has taken |
//! | `answers` | the wrong answers under faults |
//! | `control` | whether the faults are to blame |
//! | `words` | what stays the same in the texts of two passes |

mod answers;
mod baseline;
mod calls;
mod command;
mod control;
mod copies;
mod gateway;
mod marks;
mod part;
mod passes;
mod plugin;
mod results;
mod schedule;
mod setup;
mod standing;
mod suite;
mod timing;
mod words;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{Act, Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::Sim;
use stormglass_lab::sim::Reporter;

use self::baseline::{Baseline, TestFailure, WHOLE_COMMAND};
use self::command::{Command, Start};
use self::control::{Charge, Control, ControlPass, Judged, Repetition, Symptoms, WrongAnswer};
pub use self::control::{Choice, Observed, Suspicion, TestOrder};
use self::passes::{Course, Passes};
use self::schedule::Schedule;
use self::standing::{Pass, Standing};
use self::suite::Suite;
pub use self::timing::OutageOfTests;
use super::recovery::Recovery;
use super::wire::brief;
use super::{EndOfLoad, Workload};
use crate::runner::{SLICE, Task};
use crate::scenario;
use crate::stage::Stage;

const LINES_OF_OUTPUT: usize = 12;
/// After a trial restart, a service without a health check is ready before it listens.
const PAUSE_AFTER_RESTART: Duration = Duration::from_secs(5);
const JUDGED: &str = "the tests were judged";

pub struct Tests {
    stage: Rc<Stage>,
    command: Command,
    reporter: Reporter,
    within: Duration,
    is_timed: bool,
    always_right: Vec<String>,
    pub order: RefCell<TestOrder>,
    /// Of the tests that this run has.
    baseline: RefCell<Baseline>,
    suite: RefCell<Suite>,
    /// How many tests of the whole suite must pass, and how many are left out.
    whole_size: Cell<usize>,
    left_out: Cell<usize>,
    /// The tests that this run has taken. It is empty if the run has the whole suite.
    pub chosen: RefCell<BTreeSet<String>>,
    /// Of one pass.
    time_limit: Cell<Duration>,
    passes: OnceCell<Passes>,
    /// Why the run proves nothing, if its failure also shows without its faults.
    pub excuse: RefCell<Option<String>>,
}

fn subject_of(failure: &TestFailure) -> String {
    match &*failure.name {
        WHOLE_COMMAND => "the test command".into(),
        name => format!("the test `{}`", brief(name)),
    }
}

fn first_line(why: &str) -> String {
    brief(why.lines().next().unwrap_or_default())
}

fn tests_of(failures: &[TestFailure]) -> BTreeSet<String> {
    failures.iter().map(|failure| failure.test.clone()).collect()
}

impl Tests {
    pub fn new(stage: &Rc<Stage>, sim: &Sim, tests: &scenario::Tests) -> Self {
        Self {
            stage: stage.clone(),
            command: Command::new(stage, sim, tests),
            reporter: sim.reporter(),
            within: tests.time_limit(),
            is_timed: tests.timed,
            always_right: tests.always_right.clone(),
            order: RefCell::default(),
            baseline: RefCell::default(),
            suite: RefCell::default(),
            whole_size: Cell::default(),
            left_out: Cell::default(),
            chosen: RefCell::default(),
            time_limit: Cell::default(),
            passes: OnceCell::new(),
            excuse: RefCell::default(),
        }
    }

    /// The hosts that the team's own services have now. The tests of an operator reach it only through the API server.
    fn own_hosts(&self, sim: &Sim) -> Vec<String> {
        let scenario = &self.stage.scenario;
        let existing = sim.host_names();
        let hosts = scenario.own_services().into_iter().flat_map(|service| self.stage.hosts_of_service(service));
        hosts.filter(|host| existing.contains(host) && scenario.control_plane.is_none()).collect()
    }

    pub fn is_control(&self) -> bool {
        self.order.borrow().control.is_some()
    }

    /// A fault is about to begin.
    pub fn note_fault(self: &Rc<Self>, sim: &Sim, fault: &Act) {
        let Some(Course::Own { schedule, .. }) = self.passes.get().map(|passes| &passes.course) else { return };
        let start = fault.lasting.and_then(|lasting| schedule.borrow_mut().aim_into_fault(sim.now(), lasting.0));
        if let Some(start) = start {
            self.clone().advance_at(sim, start);
        }
    }

    /// The pass that has failed after the deadline, and its place.
    fn late_pass(&self) -> Option<(usize, Pass)> {
        let passes = self.passes.get()?;
        let (Standing::Late(place), _) = passes.verdict.get()? else { return None };
        Some((place, passes.all.borrow()[place].clone()))
    }

    /// How the suite keeps failing, and the place of the pass from which on it has failed so.
    /// `cured_by` is the service whose trial restart has ended that.
    fn symptoms(&self, cured_by: Option<&str>) -> Option<(Symptoms, usize)> {
        let (last_place, last) = self.late_pass()?;
        let passes = self.passes.get()?;
        let (_, terms) = passes.verdict.get()?;
        let all = passes.all.borrow();

        let baseline = self.baseline.borrow();
        let symptoms_of = |pass: &Pass| baseline.symptoms_of(&pass.results, &pass.failures);
        let has_failed = |pass: &&Pass| pass.results.began >= terms.calm_since && !pass.failures.is_empty();
        let earlier = Vec::from_iter(all[..last_place].iter().rev().take_while(has_failed).map(symptoms_of));

        let tests = tests_of(&last.failures);
        let latest = symptoms_of(&last);
        let before = earlier.first().unwrap_or(&latest);
        let mut symptoms = Symptoms { tests, lasting: &latest & before, all: &latest | before };
        let alike = earlier.iter().take_while(|earlier| symptoms.lasting.is_subset(earlier)).count();

        // What a restart cures is in the memory of a service. A control must show that too.
        if let Some(service) = cured_by {
            symptoms.add(format!("the restart of {service} cures it"));
        }
        Some((symptoms, last_place - alike))
    }

    /// What it has shown as a control.
    pub fn observed(&self, cured_by: Option<&str>) -> Observed {
        let Some(passes) = self.passes.get() else { return Observed::default() };
        let baseline = self.baseline.borrow();
        let order = self.order.borrow();
        let summary_of = |(place, pass): (usize, &Pass)| {
            let all = &pass.results.calls;
            let repetition = order.control.as_ref().and_then(|control| control.repetitions.get(place));
            let calls =
                repetition.map_or(&all[..], |repetition| repetition.comparable(all, &baseline.words_of_requests));
            ControlPass { failed_tests: tests_of(&pass.failures), admissions: baseline.admissions_in(calls) }
        };

        let passes = passes.all.borrow().iter().enumerate().map(summary_of).collect();
        Observed { passes, symptoms: self.symptoms(cured_by).map(|(symptoms, _)| symptoms) }
    }

    /// The control for a failure of this kind, which [`Workload::conclude`] has returned.
    pub fn suspicion(&self, kind: FailureKind, cured_by: Option<&str>) -> Option<Suspicion> {
        let passes = self.passes.get()?;
        let all = passes.all.borrow();
        let repeat = |count: usize, wrong_answers: &BTreeSet<WrongAnswer>| {
            let mut repetitions = Vec::new();
            for (place, pass) in all[..count].iter().enumerate() {
                let has_wrong_answer = wrong_answers.iter().any(|wrong| wrong.pass == place);
                repetitions.push(Repetition::of(pass, has_wrong_answer, &self.baseline.borrow(), passes.start_of_load));
            }
            repetitions
        };

        if kind == FailureKind::Violation {
            let doubtful = BTreeSet::from_iter(self.wrong_answers_in(&all).into_keys());
            let wrong_answers = &doubtful - &self.order.borrow().excuses.wrong_answers;
            let control = Control { repetitions: repeat(wrong_answers.last()?.pass + 1, &wrong_answers), judged: None };
            return Some(Suspicion { charge: Charge::WrongAnswers(wrong_answers), control });
        }

        // From that pass on, the errors are the failure itself. The control must come to them without any help.
        let (symptoms, first) = self.symptoms(cured_by)?;
        let (_, terms) = passes.verdict.get()?;
        let (_, last) = self.late_pass()?;
        let [from, deadline, end] = [all[first].results.began, terms.deadline, last.results.began]
            .map(|time| time.saturating_sub(passes.start_of_load));

        let judged = Some(Judged { from, deadline, end });
        let control = Control { repetitions: repeat(first, &BTreeSet::new()), judged };
        Some(Suspicion { charge: Charge::Late(symptoms), control })
    }

    /// The first wrong answer that no control has shown too.
    fn judge_answers(&self, passes: &[Pass]) -> Option<Failure> {
        let excused = self.order.borrow().excuses.wrong_answers.clone();
        if !excused.is_empty() {
            self.reporter.count("doubtful answers explained by a control", excused.len() as u64);
        }

        let mut all = self.wrong_answers_in(passes).into_iter();
        let (wrong, description) = all.find(|(wrong, _)| !excused.contains(wrong))?;
        Some(Self::failure_of_wrong_answer(&passes[wrong.pass], &wrong.subject, &description))
    }

    fn excuse_late_pass(&self, pass: &Pass) {
        let why = format!("{} fails in the same way without any fault", subject_of(&pass.failures[0]));
        let advice = "let it clean up what an interrupted pass has left behind, use new names in each pass, or raise \
                      the limit that repeated passes reach";

        self.reporter.warn(format!("{why}; {advice}"));
        self.excuse.replace(Some(format!("the run is excused, and proves nothing: {why}")));
    }

    fn failure_of_late_pass(&self, Pass { results, failures, .. }: &Pass) -> Failure {
        let first = &failures[0];
        let (name, subject) = match &*first.name {
            WHOLE_COMMAND => ("a test", "the tests fail".into()),
            name => (if first.test == WHOLE_COMMAND { name } else { &first.test }, subject_of(first) + " fails"),
        };
        let others = match failures.len() - 1 {
            0 => String::new(),
            1 => "\n  1 more test fails".into(),
            count => format!("\n  {count} more tests fail"),
        };

        let text = format!(
            "{subject} after the faults: {}{others}\n  the tests had {:?} without a fault; see `tests.within`{}",
            first_line(&first.why),
            self.within,
            results.excerpt(LINES_OF_OUTPUT)
        );
        Failure::new(FailureKind::Stuck, Evidence::Finding(Finding::new("fails after the faults", text).about(name)))
    }

    fn note_covered(&self, has_recovered: bool) {
        self.note_recovery(has_recovered);
        let left_out = self.left_out.get();
        let is_judged = self.excuse.borrow().is_none();

        self.reporter.note_covered(|covered| {
            covered.require(JUDGED, is_judged, Lack::required("every run is excused, so no run has judged the tests"));

            let lack = Lack::optional(format!("{left_out} of the tests, which do not pass twice without any fault"));
            covered.require("no test was left out", left_out == 0, lack);
        });
    }
}

impl Workload for Tests {
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let (baseline, suite, time_limit) = self.learn_baseline(sim);
        self.whole_size.set(baseline.size());
        self.left_out.set(baseline.left_out().len());
        self.baseline.replace(baseline);
        self.suite.replace(suite);
        self.time_limit.set(time_limit);
        Vec::new()
    }

    fn load(self: Rc<Self>, sim: &Sim, end_of_load: EndOfLoad) -> Vec<Task> {
        let control = self.order.borrow().control.clone();
        let (starts, course) = match control {
            Some(control) => {
                let starts = control.repetitions.iter().map(|repetition| sim.now() + repetition.start);
                (starts.collect(), Course::OfControl(control))
            }
            None => {
                let schedule = Schedule::new(sim, &self.baseline.borrow().delays_of_calls, end_of_load.get());
                let recovery = Recovery::follow(&self.stage, sim, self.within, end_of_load.clone());
                (schedule.aimed(), Course::Own { schedule: schedule.into(), recovery, end_of_load })
            }
        };

        self.passes.get_or_init(|| Passes::new(course, sim.now()));
        for start in starts {
            self.clone().advance_at(sim, start);
        }
        self.keep_running(sim);
        Vec::new()
    }

    fn final_reads(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let Some(passes) = self.passes.get() else { return Vec::new() };
        passes.start_of_checks.set(Some(sim.now()));

        while !Self::has_ended(passes) {
            sim.run_for(SLICE);
        }
        Vec::new()
    }

    fn can_retry(&self) -> bool {
        true
    }

    fn retry(self: Rc<Self>, sim: &Sim, is_served: Rc<Cell<bool>>) -> Vec<Task> {
        let Some((_, late)) = self.late_pass() else { return Vec::new() };
        let before = tests_of(&late.failures);

        // Another test may still fail on what it has left behind.
        let has_fewer_failures = || {
            let results = self.command.run(sim, Start::Copy, self.time_limit.get(), None);
            let now = tests_of(&self.baseline.borrow().failures_in(&results));
            now.len() < before.len() && now.is_subset(&before)
        };

        for _ in 0..2 {
            sim.run_for(PAUSE_AFTER_RESTART);
            if (0..2).all(|_| has_fewer_failures()) {
                is_served.set(true);
                break;
            }
        }
        Vec::new()
    }

    fn conclude(&self) -> Vec<Failure> {
        let Some(passes) = self.passes.get() else { return Vec::new() };
        let passes = passes.all.borrow();
        let late = self.late_pass().map(|(_, pass)| pass);
        if self.is_control() {
            return late.iter().map(|pass| self.failure_of_late_pass(pass)).collect();
        }

        // A run that has had no fault is its own control.
        let has_had_faults = !self.reporter.past_faults().is_empty();
        let is_late_without_faults = !has_had_faults || self.order.borrow().excuses.is_late_without_faults;
        let mut failures = Vec::from_iter(self.judge_answers(&passes).filter(|_| has_had_faults));

        match &late {
            Some(pass) if is_late_without_faults => self.excuse_late_pass(pass),
            Some(pass) => failures.push(self.failure_of_late_pass(pass)),
            None if failures.is_empty() && has_had_faults => self.list_wrong_answers(&passes),
            None => {}
        }
        self.count_passes(&passes);
        self.note_tests_at_faults(&passes);
        self.note_covered(late.is_none());
        failures
    }
}
