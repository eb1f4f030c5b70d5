//! Starts the test command, and collects its results.

use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::ending::{ChildCrashes, plain};
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_lab::Sim;
use stormglass_lab::sim::{Client, mistake};

use super::gateway::TestGateway;
use super::results::{Results, cases_in};
use crate::runner::SLICE;
use crate::scenario::Tests;
use crate::stage::{Place, Stage};

/// With this option, pytest names its tests. A `--junitxml` of the user's own replaces it.
const PYTEST: [&str; 2] = ["PYTEST_ADDOPTS", "--junitxml=/tmp/stormglass-junit.xml"];

pub struct Command {
    place: Place,
    words: Vec<String>,
    pub gateway: Rc<TestGateway>,
}

/// One run of the command.
pub struct Running {
    client: Client<Exit>,
    capture: Rc<Capture>,
    ends_by: Duration,
}

impl Command {
    pub fn new(stage: &Stage, sim: &Sim, tests: &Tests) -> Self {
        let gateway = Rc::new(TestGateway::new(sim, &stage.scenario));
        let mut place = stage.place_of_tests(sim, tests, gateway.clone());

        let [variable, option] = PYTEST;
        let options = place.settings.environment.entry(variable.into()).or_default();
        *options = format!("{option} {options}").trim_end().into();

        let words = place.words(sim, &tests.command).unwrap_or_else(|why| mistake(&format!("tests: {why}")));
        Self { place, words, gateway }
    }

    /// After `most_messages`, its connections fail. It is killed after `time_limit`.
    pub fn start(&self, sim: &Sim, time_limit: Duration, most_messages: Option<u64>) -> Option<Running> {
        self.gateway.sent.set(0);
        self.gateway.most.set(most_messages);

        // A test may crash in any way during a fault.
        let capture = Rc::new(Capture { child_crashes: ChildCrashes::Excused, ..Capture::default() });
        let place =
            Place { host: self.place.host.clone(), settings: Settings { init: false, ..self.place.settings.clone() } };
        let client = place.start(sim, self.words.clone(), &capture).ok()?;
        Some(Running { client, capture, ends_by: sim.now() + time_limit })
    }

    /// None while it runs, and has time left.
    pub fn results_of(&self, sim: &Sim, running: &Running) -> Option<Results> {
        let exit = running.client.take();
        if exit.is_none() && sim.now() < running.ends_by {
            return None;
        }

        // That also ends what it has left in the background.
        sim.lab().world.kill(running.client.process());
        let output = Vec::from_iter(running.capture.both.text().lines().map(plain)).join("\n");
        let mut results = Results { exit, output, ..Results::default() };

        // Each report is emptied, so that the next run cannot pass by it.
        let inspector = self.place.inspector(sim);
        for (path, _) in inspector.files_on_disks().iter().filter(|(path, _)| path.ends_with(".xml")) {
            let cases = cases_in(&String::from_utf8_lossy(&inspector.read(path).unwrap_or_default()));
            if !cases.is_empty() && inspector.truncate(path, 0).is_ok() {
                results.cases.extend(cases);
            }
        }
        Some(results)
    }

    pub fn finish(&self, sim: &Sim, running: &Running) -> Results {
        loop {
            if let Some(results) = self.results_of(sim, running) {
                return results;
            }
            sim.run_for(SLICE);
        }
    }

    /// Lets time pass until it has ended.
    pub fn run(&self, sim: &Sim, time_limit: Duration, most_messages: Option<u64>) -> Results {
        self.start(sim, time_limit, most_messages).map(|running| self.finish(sim, &running)).unwrap_or_default()
    }
}
