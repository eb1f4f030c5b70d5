//! The health check of one container, with Docker's defaults and timing.

use std::rc::Rc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use stormglass_kernel::Exit;
use stormglass_kernel::ending::ChildCrashes;
use stormglass_kernel::settings::Capture;
use stormglass_lab::Sim;
use stormglass_lab::sim::Client;

use super::Place;
use crate::deployment::compose::Healthcheck;

const UNCHECKED: &str = "its health check has not passed yet";

/// Between two checks of a container that is not healthy. A longer interval would use up the time in which it must be ready.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

struct Probe {
    client: Client<Exit>,
    capture: Rc<Capture>,
    deadline: Duration,
}

pub struct Monitor {
    command: Vec<String>,
    interval: Duration,
    timeout: Duration,
    start_period: Duration,
    start_interval: Duration,
    retries: u32,
    child_crashes: ChildCrashes,
    /// When the container started; none while it is down.
    since: Option<Duration>,
    due: Duration,
    probe: Option<Probe>,
    failures: u32,
    problem: Option<String>,
}

impl Monitor {
    /// The service's settings over those of its image. None without a test.
    pub fn new(own: &Healthcheck, of_image: &Value, may_crash: bool) -> Option<Self> {
        let test = own.test.clone().or_else(|| Vec::deserialize(&of_image["Test"]).ok())?;
        let command = match test.split_first()? {
            (kind, words) if kind == "CMD" => words.into(),
            (kind, words) if kind == "CMD-SHELL" => [&["/bin/sh".to_owned(), "-c".to_owned()], words].concat(),
            _ => return None,
        };

        let number = |key: &str| of_image[key].as_u64().filter(|number| *number > 0);
        let time = |own: Option<Duration>, key, seconds| {
            own.or(number(key).map(Duration::from_nanos)).unwrap_or(Duration::from_secs(seconds))
        };
        Some(Self {
            command,
            interval: time(own.interval, "Interval", 30),
            timeout: time(own.timeout, "Timeout", 30),
            start_period: time(own.start_period, "StartPeriod", 0),
            start_interval: time(own.start_interval, "StartInterval", 5),
            retries: own.retries.unwrap_or(number("Retries").unwrap_or(3) as u32),
            child_crashes: ChildCrashes::of_hook(may_crash),
            since: None,
            due: Duration::ZERO,
            probe: None,
            failures: 0,
            problem: Some(UNCHECKED.into()),
        })
    }

    /// Why the container is not healthy.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Forgets all earlier checks, and makes the next one due now.
    pub fn doubt(&mut self, sim: &Sim) {
        if let Some(probe) = self.probe.take() {
            sim.lab().world.kill(probe.client.process());
        }
        self.problem = Some(UNCHECKED.into());
        self.due = sim.now();
    }

    /// Starts and ends the checks that are due. `since` is when the container started, if it runs.
    pub fn follow(&mut self, sim: &Sim, since: Option<Duration>, place: impl FnOnce() -> Place) {
        let world = &sim.lab().world;
        if std::mem::replace(&mut self.since, since) != since {
            self.doubt(sim);
            self.schedule(sim.now());
        }

        if let Some(probe) =
            self.probe.take_if(|probe| !world.running(probe.client.process()) || sim.now() >= probe.deadline)
        {
            world.kill(probe.client.process());
            self.conclude(&probe);
            self.schedule(sim.now());
        }

        if since.is_some() && self.probe.is_none() && sim.now() >= self.due {
            let capture = Rc::new(Capture { quiet: true, child_crashes: self.child_crashes, ..Capture::default() });
            let client = place().start(sim, self.command.clone(), &capture).ok();
            self.probe = client.map(|client| Probe { client, capture, deadline: sim.now() + self.timeout });
        }
    }

    fn schedule(&mut self, now: Duration) {
        let is_starting = self.problem.is_some() && self.since.is_some_and(|since| now < since + self.start_period);
        let interval = if is_starting { self.start_interval } else { self.interval };
        self.due = now + if self.problem.is_some() { interval.min(LONGEST_WAIT) } else { interval };
    }

    fn conclude(&mut self, probe: &Probe) {
        let why = match probe.client.take() {
            Some(Exit::Code(0)) => {
                self.failures = 0;
                self.problem = None;
                return;
            }
            Some(exit) => format!(
                "ends with {exit}: {}",
                probe.capture.both.text().trim_end().lines().next_back().unwrap_or("no output")
            ),
            None => format!("takes more than {:?}", self.timeout),
        };

        self.failures += 1;
        if self.problem.is_some() || self.failures >= self.retries {
            self.problem = Some(format!("its health check {why}"));
        }
    }
}
