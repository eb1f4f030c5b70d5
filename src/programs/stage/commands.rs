//! Commands beside the programs of a host: the steps `run`, `admin` and `kubectl`, health checks, and the lines of a shell.

use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::linux::Suspension;
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_lab::__private::Words;
use stormglass_lab::Sim;
use stormglass_lab::base::ProcessId;
use stormglass_lab::harness::value::Span;
use stormglass_lab::sim::Client;

use super::{Place, Stage, WITHIN, kernel};
use crate::scenario::control_plane::split;
use crate::workload::OBSERVER;

/// A command of a step.
pub struct Running {
    /// Without its words, which no report has.
    label: String,
    may_fail: bool,
    within: Duration,
    started: Result<Started, String>,
}

struct Started {
    process: ProcessId,
    /// None if the command was killed.
    result: Box<dyn FnOnce() -> Option<Result<(), String>>>,
}

impl Place {
    /// A text goes to the image's shell. Many images have none, and then it is only split into words.
    pub fn words(&self, sim: &Sim, command: &Words) -> Result<Vec<String>, String> {
        match command {
            Words::Text(text) if self.inspector(sim).find("/bin/sh").is_ok() => {
                Ok(vec!["/bin/sh".into(), "-c".into(), text.clone()])
            }
            Words::Text(_)
                if split(command)?
                    .iter()
                    .any(|word| ["&&", "||", "|", ">", "<"].contains(&word.as_str()) || word.ends_with(';')) =>
            {
                Err(format!("the image of `{}` has no /bin/sh; run one program at a time", self.host))
            }
            _ => split(command),
        }
    }

    /// Starts a command that the faults on the host's processes do not hit.
    pub fn start(self, sim: &Sim, args: Vec<String>, capture: &Rc<Capture>) -> Result<Client<Exit>, String> {
        self.require_power(sim)?;
        let process = kernel(sim).execute(Settings { args, capture: Some(capture.clone()), ..self.settings });
        Ok(sim.start_command(&self.host, async move { process.await.0 }))
    }

    /// The same for a copy of a command that was suspended here.
    pub fn resume(self, sim: &Sim, command: Rc<Suspension>, capture: &Rc<Capture>) -> Result<Client<Exit>, String> {
        self.require_power(sim)?;
        let process = kernel(sim).resume(command, Settings { capture: Some(capture.clone()), ..self.settings });
        Ok(sim.start_command(&self.host, process))
    }

    fn require_power(&self, sim: &Sim) -> Result<(), String> {
        sim.machine(&self.host);
        if sim.power_losses(&self.host).1 {
            return Err(format!("`{}` has no power", self.host));
        }
        Ok(())
    }
}

impl Stage {
    pub(super) fn start_command(&self, sim: &Sim, on: &str, command: &Words, may_fail: bool, within: Option<Span>) {
        sim.fault("run", &[on], |_| 1).end();

        let start = || {
            let mut place = self.place(on).ok_or("no container runs there")?;
            let seconds = self.scenario.lasting.0.as_secs_f64().to_string();
            place.settings.environment.entry("STORMGLASS_SECONDS".into()).or_insert(seconds);

            let words = place.words(sim, command)?;
            let capture = Rc::new(Capture::default());
            let client = place.start(sim, words, &capture)?;

            let process = client.process();
            let result = move || {
                client.take().map(|exit| if exit == Exit::Code(0) { Ok(()) } else { Err(capture.failure(exit)) })
            };
            Ok(Started { process, result: Box::new(result) })
        };
        self.commands.borrow_mut().push(Running {
            label: format!("the command on `{on}` at {:.3}", sim.lab().now()),
            may_fail,
            within: within.map_or(WITHIN, Span::get),
            started: start(),
        });
    }

    pub(super) fn start_admin(&self, sim: &Sim, target: &str, command: &str, may_fail: bool) {
        sim.fault("admin", &[command, target], |_| 1).end();

        let work = self.workloads.borrow().iter().find_map(|workload| workload.clone().administer(target, command));
        let started = work.ok_or_else(|| format!("no workload on `{target}` has that command")).map(|work| {
            let client = sim.start_command(OBSERVER, work);
            Started { process: client.process(), result: Box::new(move || client.take()) }
        });

        let label = format!("`{command}` on `{target}` at {:.3}", sim.lab().now());
        self.commands.borrow_mut().push(Running { label, may_fail, within: WITHIN, started });
    }

    pub(super) fn start_kubectl(&self, sim: &Sim, command: &Words, may_fail: bool) {
        sim.fault("kubectl", &[], |_| 1).end();

        let started = self.kubectl(sim, command).map(|client| Started {
            process: client.process(),
            result: Box::new(move || client.take().map(|printed| printed.map(drop))),
        });
        let label = format!("kubectl at {:.3}", sim.lab().now());
        self.commands.borrow_mut().push(Running { label, may_fail, within: WITHIN, started });
    }

    pub fn kubectl(&self, sim: &Sim, command: &Words) -> Result<Client<Result<String, String>>, String> {
        Ok(self.cluster().ok_or("kubectl needs a scenario with `manifests`")?.start_kubectl(sim, split(command)?))
    }

    /// Whether the command of a step still runs.
    pub fn has_running_command(&self, sim: &Sim) -> bool {
        let runs = |started: &Started| sim.lab().world.running(started.process);
        self.commands.borrow().iter().any(|command| command.started.as_ref().is_ok_and(runs))
    }

    /// Judges the commands that have ended, and ends those that have had their time. Returns whether any still runs.
    pub fn settle_commands(&self, sim: &Sim, waited: Duration) -> bool {
        let world = &sim.lab().world;
        let mut commands = self.commands.borrow_mut();
        let is_over = |one: &mut Running| {
            waited >= one.within || !one.started.as_ref().is_ok_and(|started| world.running(started.process))
        };

        for Running { label, may_fail, within, started } in commands.extract_if(.., is_over) {
            let result = started.and_then(|Started { process, result }| {
                world.kill(process);
                result().unwrap_or_else(|| {
                    Err(format!("it lost its power, or did not end within {within:?} without a fault"))
                })
            });

            sim.reporter().count(if result.is_ok() { "commands" } else { "commands that failed" }, 1);
            if let Some(why) = result.err().filter(|_| !may_fail) {
                self.failed_commands
                    .borrow_mut()
                    .push(format!("{label} failed: {why}\n  if it may, give the step `may_fail: true`"));
            }
        }
        !commands.is_empty()
    }
}
