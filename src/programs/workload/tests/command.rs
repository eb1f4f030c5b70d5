//! Starts the test command, and collects what one pass of it has shown.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::container::Peer;
use stormglass_kernel::ending::{ChildCrashes, plain};
use stormglass_kernel::inspect::Inspector;
use stormglass_kernel::linux::Suspension;
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_lab::Sim;
use stormglass_lab::sim::{Client, mistake};

use super::calls::Call;
use super::control::Interruptions;
use super::gateway::TestGateway;
use super::plugin::{self, Address};
use super::results::{Case, Results, cases_in};
use super::words::plain_words_of;
use crate::runner::SLICE;
use crate::scenario::{TEST_RUNNER, Tests};
use crate::stage::{Place, Stage, kernel};

/// Options for the usual tools, each after its variable. An option of the user's own replaces it. Pytest then names its
/// tests, and renders no costly traceback. Go repeats no result from its cache.
const OPTIONS: [[&str; 2]; 2] =
    [["PYTEST_ADDOPTS", "--junitxml=/tmp/stormglass-junit.xml --tb=native"], ["GOFLAGS", "-count=1"]];
/// A service that logs random words must not fill the memory.
const MOST_LOGGED_WORDS: usize = 10_000;

/// The words that the team's services log, each with its service. None while no pass runs.
type Logged = Rc<RefCell<Option<BTreeSet<String>>>>;

pub struct Command {
    place: Place,
    words: Vec<String>,
    gateway: Rc<TestGateway>,
    logged: Logged,
    /// The XML files that it has not written, each with the time of its last change.
    old_files: BTreeMap<String, Duration>,
    suspension: RefCell<Rc<Suspension>>,
}

/// How a pass begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Fresh,
    /// Afresh, and the command is kept as it is just before it first uses the network.
    Suspending,
    /// From there, or afresh if no command is kept.
    Copy,
}

/// One pass of the command.
pub struct Running {
    client: Client<Exit>,
    capture: Rc<Capture>,
    is_copy: bool,
    began: Duration,
    ends_by: Duration,
}

fn xml_files(inspector: &dyn Inspector) -> BTreeMap<String, Duration> {
    let paths = inspector.files_on_disks().into_iter().map(|(path, _)| path).filter(|path| path.ends_with(".xml"));
    paths.filter_map(|path| Some((path.clone(), inspector.changed_at(&path).ok()?))).collect()
}

fn follow_logs(stage: &Rc<Stage>, sim: &Sim) -> Logged {
    let logged = Logged::default();
    let shared = logged.clone();
    let stage = stage.clone();
    let world = sim.lab().world.clone();

    kernel(sim).watch_output(move |host, line| {
        let mut logged = shared.borrow_mut();
        let Some(words) = logged.as_mut().filter(|words| words.len() < MOST_LOGGED_WORDS) else { return };

        let host = world.host_name(host);
        let service = stage.scenario.deployment.service_of(&host).unwrap_or(&host);
        if host != TEST_RUNNER && !stage.scenario.is_dependency(service) {
            words.extend(plain_words_of(line).map(|word| format!("{service} logs {word}")));
        }
    });
    logged
}

impl Command {
    pub fn new(stage: &Rc<Stage>, sim: &Sim, tests: &Tests) -> Self {
        let gateway = Rc::new(TestGateway::new(sim, stage));
        let mut place = stage.place_of_tests(sim, tests, gateway.clone());
        plugin::install(sim, &mut place);

        for [variable, option] in OPTIONS {
            let options = place.settings.environment.entry(variable.into()).or_default();
            *options = format!("{option} {options}").trim_end().into();
        }

        let words = place.words(sim, &tests.command).unwrap_or_else(|why| mistake(&format!("tests: {why}")));
        let old_files = xml_files(&*place.inspector(sim));
        Self { place, words, gateway, logged: follow_logs(stage, sim), old_files, suspension: RefCell::default() }
    }

    pub fn has_copies(&self) -> bool {
        self.suspension.borrow().has_command()
    }

    /// Whether the passes have left a file that a fresh start would have removed or emptied by its suspension.
    pub fn has_left_files(&self, sim: &Sim) -> bool {
        self.suspension.borrow().has_other_files(&*self.place.inspector(sim))
    }

    /// From now on, each pass starts afresh.
    pub fn drop_copies(&self) {
        self.suspension.take();
    }

    /// From now on, each pass runs only these tests, if the command can do that.
    pub fn choose(&self, sim: &Sim, tests: &[Address<'_>]) -> io::Result<()> {
        plugin::choose(&*self.place.inspector(sim), tests)
    }

    /// The pass is killed after `time_limit`.
    pub fn start(
        &self,
        sim: &Sim,
        start: Start,
        time_limit: Duration,
        interruptions: Option<Interruptions>,
    ) -> Option<Running> {
        self.gateway.begin_pass(interruptions);
        self.logged.replace(Some(BTreeSet::new()));

        // A test may crash in any way during a fault.
        let capture = Rc::new(Capture { child_crashes: ChildCrashes::Excused, ..Capture::default() });
        let mut settings = Settings { init: false, ..self.place.settings.clone() };
        if start == Start::Suspending {
            self.drop_copies();
            settings.suspension = Some(self.suspension.borrow().clone());
        }

        let place = Place { host: self.place.host.clone(), settings };
        let is_copy = start == Start::Copy && self.has_copies();
        let client = if is_copy {
            place.resume(sim, self.suspension.borrow().clone(), &capture).ok()?
        } else {
            place.start(sim, self.words.clone(), &capture).ok()?
        };
        Some(Running { client, capture, is_copy, began: sim.now(), ends_by: sim.now() + time_limit })
    }

    /// None while it runs, and has time left.
    pub fn results_of(&self, sim: &Sim, running: &Running) -> Option<Results> {
        let exit = running.client.take();
        if exit.is_none() && sim.now() < running.ends_by {
            return None;
        }

        // That also ends what it has left in the background.
        sim.lab().world.kill(running.client.process());

        let mut calls = self.gateway.end_pass();
        let mut has_failed_lookup = false;
        for contact in kernel(sim).contacts_of(sim.machine(&self.place.host).0) {
            match &contact.peer {
                _ if contact.process != running.client.process() || !contact.has_missed_peer() => {}
                Peer::Address(address) if address.is_loopback() => {}
                Peer::Address(_) => calls.push(Call::never_sent(contact.opened_at)),
                Peer::Name(_) => has_failed_lookup = true,
            }
        }
        calls.sort_by_key(|call| call.began);

        let mut cases = self.take_reports(sim);
        self.gateway.marks.end_pass(&mut cases);

        Some(Results {
            is_copy: running.is_copy,
            began: running.began,
            ended: sim.now(),
            exit,
            output: Vec::from_iter(running.capture.both.text().lines().map(plain)).join("\n"),
            cases,
            calls,
            has_failed_lookup,
            logged: self.logged.take().unwrap_or_default(),
        })
    }

    /// Each report is deleted, so that the next pass can neither pass by it nor add to it.
    fn take_reports(&self, sim: &Sim) -> Vec<Case> {
        let inspector = self.place.inspector(sim);
        let mut cases = Vec::new();

        for (path, changed_at) in xml_files(&*inspector) {
            if self.old_files.get(&path) == Some(&changed_at) {
                continue;
            }

            let own = cases_in(&String::from_utf8_lossy(&inspector.read(&path).unwrap_or_default()));
            let taken = match self.suspension.borrow().offset_in(&path) {
                // The next copy has this file open, and writes the rest of it.
                Some(offset) => inspector.truncate(&path, offset),
                None if own.is_empty() => continue,
                // A file that is mounted by itself cannot be deleted.
                None => inspector.remove(&path).or_else(|_| inspector.truncate(&path, 0)),
            };
            if taken.is_ok() {
                cases.extend(own);
            }
        }
        cases
    }

    /// Lets time pass until it has ended.
    pub fn run(&self, sim: &Sim, start: Start, time_limit: Duration, interruptions: Option<Interruptions>) -> Results {
        let Some(running) = self.start(sim, start, time_limit, interruptions) else { return Results::default() };
        loop {
            if let Some(results) = self.results_of(sim, &running) {
                return results;
            }
            sim.run_for(SLICE);
        }
    }
}
