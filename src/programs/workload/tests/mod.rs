//! The team's own tests as a workload. Those that pass twice before the faults may fail during them, and must pass after them.
//!
//! | module | job |
//! |---|---|
//! | `command` | one run of the command |
//! | `gateway` | the published ports on `localhost` |
//! | `results` | which tests have failed |
//!
//! A fault can interrupt a test before it cleans up, and that test may then fail for good. So such a failure gets a *control*:
//! a replay without faults, in which only the tests are interrupted. What fails there too is no fault of the application.

mod command;
mod gateway;
mod results;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_kernel::Exit;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::Sim;
use stormglass_lab::sim::{Reporter, mistake};

use self::command::{Command, Running};
use self::results::{Baseline, Results, WHOLE_COMMAND, first_failure};
use super::wire::brief;
use super::{EndOfLoad, Workload};
use crate::runner::{SLICE, Task, last_lines};
use crate::scenario::{self, TEST_RUNNER};
use crate::stage::{Stage, kernel};

/// The first run may be slow, since it compiles the tests. It may also come before a server without a health check is up.
const FIRST_RUN_WITHIN: Duration = Duration::from_secs(1800);
const FIRST_TRIES: usize = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// A run of the command takes little simulated time and much CPU time, so a load has only about so many.
const RUNS_PER_LOAD: u64 = 5;
/// A large suite runs less often, so that a load has about so many messages. CPU time would not be the same in a replay.
const MESSAGES_PER_LOAD: u64 = 500;
/// Each stale connection in a pool may fail one request. So this many runs follow each other closely after the faults.
const QUICK_RETRIES: u32 = 6;
const QUICK_PAUSE: Duration = Duration::from_secs(1);
/// So many runs are interrupted in a control.
const INTERRUPTIONS: u64 = 8;
const LINES_OF_OUTPUT: usize = 12;
const ONLY_DEPENDENCIES: &str = "the tests call only dependencies, and none of your services; if they run your code in \
                                 their own process, no fault can show a bug of the running service";

/// How the tests have failed after the faults.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct TestFailure {
    /// Two failures are the same if these are.
    pub symptoms: BTreeSet<String>,
    /// For its control: the numbers of the messages after which the runs of the command are interrupted.
    pub interruptions: Vec<u64>,
}

/// What an order asks of the tests.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct TestOrder {
    /// They are empty unless the run is a control.
    pub interruptions: Vec<u64>,
    /// The symptoms that controls have shown.
    pub leftovers: BTreeSet<String>,
}

pub struct Tests {
    command: Command,
    reporter: Reporter,
    within: Duration,
    /// The hosts of the team's own services, after the boot.
    own_hosts: Vec<String>,
    baseline: RefCell<Baseline>,
    /// The time limit of one run, and how many messages a run without faults sends.
    time_limit: Cell<Duration>,
    messages: Cell<u64>,
    running: RefCell<Option<Running>>,
    /// How many messages the command had sent when a fault began.
    disturbed_at: RefCell<Vec<u64>>,
    /// The last run after the faults, and by test why it has not passed twice in a row in those runs.
    last: RefCell<Results>,
    failures: RefCell<BTreeMap<String, String>>,
    /// How many trial restarts it took until the tests passed.
    restarts: Cell<u32>,
    is_cured: Cell<bool>,
}

impl Tests {
    pub fn new(stage: &Stage, sim: &Sim, tests: &scenario::Tests) -> Self {
        let existing = sim.host_names();
        let names = stage.scenario.own_services().into_iter().flat_map(|service| stage.hosts_of_service(service));
        // The tests of an operator reach it through the API server.
        let own_hosts =
            names.filter(|name| existing.contains(name) && stage.scenario.control_plane.is_none()).collect();

        Self {
            own_hosts,
            command: Command::new(stage, sim, tests),
            reporter: sim.reporter(),
            within: tests.time_limit(),
            baseline: RefCell::default(),
            time_limit: Cell::new(FIRST_RUN_WITHIN),
            messages: Cell::new(0),
            running: RefCell::default(),
            disturbed_at: RefCell::default(),
            last: RefCell::default(),
            failures: RefCell::default(),
            restarts: Cell::new(0),
            is_cured: Cell::new(false),
        }
    }

    fn run(&self, sim: &Sim) -> Results {
        self.command.run(sim, self.time_limit.get(), None)
    }

    /// The first run that passes, or else one whose report has the same passed tests as the run before it.
    fn first_pass(&self, sim: &Sim) -> Results {
        let mut latest = self.run(sim);
        let cannot_start = matches!(latest.exit, Some(Exit::Code(126 | 127)));

        for _ in 1..FIRST_TRIES {
            if latest.has_succeeded() || cannot_start {
                break;
            }

            sim.run_for(FIRST_PAUSE);
            let before = std::mem::replace(&mut latest, self.run(sim));
            if !latest.passed().is_empty() && latest.passed() == before.passed() {
                return latest;
            }
        }

        if !latest.has_succeeded() && latest.passed().is_empty() {
            self.refuse_failing(sim, &latest);
        }
        latest
    }

    /// Ends the run as bad input. The cause may be a service that has ended in its boot.
    fn refuse_failing(&self, sim: &Sim, results: &Results) -> ! {
        let advice = match results.exit {
            Some(Exit::Code(126 | 127)) => "give `tests` an `image` that has the program, or `copy` it",
            _ => "check that your services run, the addresses that the tests call, and the files in `tests.copy`",
        };

        let output = results.excerpt(2 * LINES_OF_OUTPUT) + &last_lines(&kernel(sim), &self.own_hosts);
        mistake(&format!("the tests fail without any fault: {}; {advice}{output}", results.ending()))
    }

    /// A pass proves nothing if the tests also pass when they cannot reach any service.
    fn require_failure_without_services(&self, sim: &Sim, baseline: &Baseline, failed: Option<&Results>) {
        let cut_off = self.command.run(sim, self.time_limit.get(), Some(0));
        if !baseline.failures_in(&cut_off).is_empty() {
            return;
        }

        if let Some(failed) = failed {
            self.refuse_failing(sim, failed);
        }
        mistake("the tests also pass when they cannot reach any service; let the command exit with an error then");
    }

    /// Warns of what the runs without faults have shown to limit a pass.
    fn warn_of_limits(&self, sim: &Sim, baseline: &Baseline) {
        if !baseline.left_out.is_empty() {
            let names = Vec::from_iter(baseline.left_out.iter().map(|name| format!("`{}`", brief(name)))).join(", ");
            self.reporter
                .warn(format!("these tests do not pass twice without any fault, so they are left out: {names}"));
        }

        if self.runs_per_load() == 1 {
            let advice = "with a few tests that use each dependency, a hunt makes more runs";
            self.reporter.warn(format!("the tests are large, so they run only once during the faults; {advice}"));
        }

        let world = &sim.lab().world;
        let runner = sim.machine(TEST_RUNNER).0;
        let has_called = |host: &String| world.link_counters(runner, sim.machine(host).0).sent > 0;
        if !self.own_hosts.is_empty() && !self.own_hosts.iter().any(has_called) {
            self.reporter.warn(ONLY_DEPENDENCIES.into());
        }
    }

    fn runs_per_load(&self) -> u32 {
        (MESSAGES_PER_LOAD / self.messages.get().max(1)).clamp(1, RUNS_PER_LOAD) as u32
    }

    /// A fault is about to begin.
    pub fn note_fault(&self) {
        if self.running.borrow().is_some() {
            self.disturbed_at.borrow_mut().push(self.command.gateway.sent.get());
        }
    }

    /// Carries out the interruptions of a control. Call it before the load.
    pub fn interrupt(&self, sim: &Sim, order: &TestOrder) {
        for messages in &order.interruptions {
            self.command.run(sim, self.time_limit.get(), Some(*messages));
        }
    }

    /// Starts the command again and again until the end of the load.
    fn keep_running(self: Rc<Self>, sim: &Sim, until: EndOfLoad, period: Duration, mut next_start: Duration) {
        if sim.now() >= until.get() {
            return;
        }

        let mut running = self.running.borrow_mut();
        if let Some(results) = running.as_ref().and_then(|running| self.command.results_of(sim, running)) {
            let has_failed = !self.baseline.borrow().failures_in(&results).is_empty();
            self.reporter.count("runs of the tests during the faults", 1);
            self.reporter.count("failed runs of the tests during the faults", has_failed.into());
            *running = None;
        }
        if running.is_none() && sim.now() >= next_start {
            *running = self.command.start(sim, self.time_limit.get(), None);
            next_start = sim.now() + period;
        }

        drop(running);
        sim.after(SLICE, move |sim| self.keep_running(sim, until, period, next_start));
    }

    /// Runs the command, and drops the failures of the tests that now pass twice in a row.
    fn try_again(&self, sim: &Sim, failures: &mut Option<BTreeMap<String, String>>) -> Results {
        let mut results = self.run(sim);
        let mut now = self.baseline.borrow().failures_in(&results);

        // One pass can be luck, as when only one connection of a pool is dead.
        let has_new_pass = failures.as_ref().is_none_or(|earlier| earlier.keys().any(|name| !now.contains_key(name)));
        if has_new_pass && !now.contains_key(WHOLE_COMMAND) {
            let second = self.run(sim);
            let again = self.baseline.borrow().failures_in(&second);
            if !again.is_empty() {
                results = second;
                now.extend(again);
            }
        }

        // A run that names no test says nothing about the single tests.
        if let Some(earlier) =
            failures.as_ref().filter(|earlier| !earlier.contains_key(WHOLE_COMMAND) && !now.contains_key(WHOLE_COMMAND))
        {
            now.retain(|name, _| earlier.contains_key(name));
        }
        *failures = Some(now);
        results
    }

    /// None unless the tests have failed after the faults.
    pub fn failure(&self) -> Option<TestFailure> {
        let failures = self.failures.borrow();
        if failures.is_empty() {
            return None;
        }

        // What a restart cures is in the memory of a service. A control must show that too.
        let mut symptoms = self.baseline.borrow().symptoms_of(&failures, &self.last.borrow());
        if self.is_cured.get() {
            symptoms.insert(format!("cured by restart {}", self.restarts.get()));
        }

        // The message on its way at a fault may or may not have arrived.
        let all = self.messages.get();
        let disturbed = self.disturbed_at.borrow();
        let at_faults = disturbed.iter().filter(|sent| **sent > 0).flat_map(|sent| [*sent, sent + 1]);
        let evenly = (1..=INTERRUPTIONS).map(|step| (all * step / INTERRUPTIONS).saturating_sub(1).max(1));

        let mut interruptions = Vec::new();
        for messages in at_faults.chain(evenly) {
            if !interruptions.contains(&messages) && interruptions.len() < INTERRUPTIONS as usize {
                interruptions.push(messages);
            }
        }
        Some(TestFailure { symptoms, interruptions })
    }

    /// Whether controls have shown all symptoms of its failure. That is counted.
    pub fn excuse_leftovers(&self, order: &TestOrder) -> bool {
        if !self.failure().is_some_and(|failure| failure.symptoms.is_subset(&order.leftovers)) {
            return false;
        }

        let (name, _) = first_failure(&self.failures.borrow(), &self.last.borrow());
        let test = name.map_or_else(|| "a test".into(), |name| format!("the test `{}`", brief(&name)));
        self.reporter.count("failures on what an interrupted test left behind", 1);
        self.reporter.warn(format!(
            "{test} fails on what an interrupted run has left behind, also without any fault; that is no failure of \
             the application; let the test clean up first, or use new names in each run"
        ));
        true
    }
}

impl Workload for Tests {
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        let first = self.first_pass(sim);

        let began = sim.now();
        let second = self.run(sim);
        self.time_limit.set(self.within.max(3 * (sim.now() - began)));
        self.messages.set(self.command.gateway.sent.get());

        let Some(baseline) = Baseline::of(&first, &second) else {
            if !first.has_succeeded() {
                self.refuse_failing(sim, &first);
            }
            mistake(&format!(
                "the tests pass once, and fail when they run again without any fault: {}; let them clean up, or let the \
                 command run all tests and write JUnit XML, so that those which cannot repeat are left out{}",
                second.ending(),
                second.tail(2 * LINES_OF_OUTPUT)
            ))
        };
        if self.messages.get() == 0 {
            mistake("the tests send nothing to any service, so no fault can reach them; name the tests of your API");
        }

        let failed = [&second, &first].into_iter().find(|results| !results.has_succeeded());
        self.require_failure_without_services(sim, &baseline, failed);
        self.warn_of_limits(sim, &baseline);

        self.baseline.replace(baseline);
        Vec::new()
    }

    fn load(self: Rc<Self>, sim: &Sim, until: EndOfLoad) -> Vec<Task> {
        let period = until.get().saturating_sub(sim.now()) / self.runs_per_load();

        // A fault can wait only for a message that comes after the very start of the load.
        self.keep_running(sim, until, period, sim.now() + SLICE);
        Vec::new()
    }

    fn final_reads(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        if let Some(running) = self.running.take() {
            self.command.finish(sim, &running);
        }

        let deadline = sim.now() + self.within;
        let mut pause = QUICK_PAUSE;
        let mut failures = None;
        for attempt in 0.. {
            let is_last = sim.now() >= deadline;
            self.last.replace(self.try_again(sim, &mut failures));
            if is_last || failures.as_ref().is_some_and(BTreeMap::is_empty) {
                break;
            }

            if attempt >= QUICK_RETRIES {
                pause *= 5;
            }
            sim.run_for(pause.min(deadline.saturating_sub(sim.now())));
        }

        self.failures.replace(failures.unwrap_or_default());
        Vec::new()
    }

    fn can_retry(&self) -> bool {
        true
    }

    fn retry(self: Rc<Self>, sim: &Sim, is_served: Rc<Cell<bool>>) -> Vec<Task> {
        let mut failures = Some(self.failures.borrow().clone());
        self.restarts.update(|count| count + 1);

        // A service without a health check is ready before it listens.
        for _ in 0..2 {
            sim.run_for(FIRST_PAUSE / 2);
            self.try_again(sim, &mut failures);

            // Another test may still fail on what it has left behind.
            let has_fewer =
                |left: &BTreeMap<_, _>| left.len() < self.failures.borrow().len() && !left.contains_key(WHOLE_COMMAND);
            if failures.as_ref().is_some_and(has_fewer) {
                self.is_cured.set(true);
                is_served.set(true);
                break;
            }
        }
        Vec::new()
    }

    fn conclude(&self) -> Vec<Failure> {
        let failures = self.failures.borrow();
        let size = self.baseline.borrow().size();

        let claim = match size {
            0 => "the tests passed again".into(),
            1 => "1 test passed again".into(),
            _ => format!("{size} tests passed again"),
        };
        let has_any_passed = failures.is_empty() || failures.len() < size && !failures.contains_key(WHOLE_COMMAND);
        let left_out = self.baseline.borrow().left_out.len();

        self.reporter.note_covered(|covered| {
            covered.claim(&claim, failures.is_empty(), Lack::optional("the tests that fail after the faults"));
            covered.require("a test passed again", has_any_passed, Lack::required("no test passed after the faults"));

            let lack = Lack::optional(format!("{left_out} of the tests, which do not pass twice without any fault"));
            covered.require("no test was left out", left_out == 0, lack);
        });
        if failures.is_empty() {
            return Vec::new();
        }

        let last = self.last.borrow();
        let (name, why) = first_failure(&failures, &last);
        let subject =
            name.as_ref().map_or_else(|| "the tests fail".into(), |name| format!("the test `{}` fails", brief(name)));
        let others = match failures.len() - 1 {
            0 => String::new(),
            1 => "\n  1 more test fails".into(),
            count => format!("\n  {count} more tests fail"),
        };

        let text = format!(
            "{subject} after the faults: {}{others}\n  the tests had {:?} without a fault; see `tests.within`{}",
            brief(&why),
            self.within,
            last.excerpt(LINES_OF_OUTPUT)
        );
        let finding = Finding::new("fails after the faults", text).about(name.as_deref().unwrap_or("a test"));
        vec![Failure::new(FailureKind::Stuck, Evidence::Finding(finding))]
    }
}
