//! Runs what is meant to end: the programs of `setup`, `clients` and `checks`, and the tasks of built-in workloads.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::ending::plain;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_kernel::{Executable, run_as_client};
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack, ProcessEnd};
use stormglass_lab::Sim;
use stormglass_lab::harness::value::Span;
use stormglass_lab::sim::{Client, mistake};

use crate::log::WIDTH;
use crate::scenario::Program;
use crate::stage::{Incarnation, Place, Stage, WITHIN, kernel};

/// Between two looks at the tasks.
pub const SLICE: Duration = Duration::from_millis(50);

/// The report of a stuck program has so many hosts, and so many waits of each.
const HOSTS: usize = 6;
const WAITS: usize = 3;

/// The name of a count in the result.
pub const STOPPED_EARLY: &str = "clients stopped for an early check";

/// The code of a built-in workload on one host. It gets the settings of that host's programs.
pub type BuiltIn = Rc<dyn Fn(Settings) -> Pin<Box<dyn Future<Output = ()>>>>;

enum Code {
    /// On the program's host with this index.
    Program(Box<Program>, usize),
    BuiltIn(BuiltIn),
}

/// What a task is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    Setup,
    Client,
    Check,
    /// A built-in workload waits for the system, or reads its data back.
    Workload,
}

impl Duty {
    /// The beginning of the signature of a task that is stuck. Earlier releases had no more.
    const fn never_ends(self) -> &'static str {
        match self {
            Self::Setup => "setup does not end",
            Self::Client => "client does not end",
            Self::Check => "check does not end",
            Self::Workload => "workload does not end",
        }
    }
}

pub struct Task {
    /// Its host, or its container, or a pattern of those.
    target: String,
    duty: Duty,
    within: Duration,
    code: Code,
    /// None while its host or its container is down.
    attempt: Option<Attempt>,
    has_begun: bool,
}

/// One start of a task.
struct Attempt {
    host: String,
    client: Client<Result<(), Box<ProcessEnd>>>,
    capture: Rc<Capture>,
    /// The container that it ends with, and that container's start.
    container: Option<(String, Incarnation)>,
}

impl Task {
    pub fn built_in(target: &str, duty: Duty, within: Duration, code: BuiltIn) -> Self {
        Self { target: target.into(), duty, within, code: Code::BuiltIn(code), attempt: None, has_begun: false }
    }

    /// One task for each of a program's hosts.
    pub fn all_of(program: &Program, duty: Duty) -> Vec<Self> {
        let within = program.within.map_or(WITHIN, Span::get);

        let mut tasks = Vec::new();
        for (index, host) in program.hosts.iter().enumerate() {
            let code = Code::Program(Box::new(program.clone()), index);
            tasks.push(Self { target: host.clone(), duty, within, code, attempt: None, has_begun: false });
        }
        tasks
    }

    fn host(&self) -> &str {
        self.attempt.as_ref().map_or(&self.target, |attempt| &attempt.host)
    }
}

pub struct Runner<'a> {
    pub stage: &'a Stage,
    pub sim: &'a Sim,
    /// When the scenario's `for` is over.
    pub end_of_faults: &'a Cell<Duration>,
}

impl Runner<'_> {
    /// Whether a task ends with its container, and starts again with the next one.
    fn follows_container(&self, task: &Task) -> bool {
        matches!(task.duty, Duty::Client | Duty::Workload) && self.stage.is_container(&task.target)
    }

    /// Starts the tasks that do not run, if their hosts and containers are up.
    pub fn start(&self, tasks: &mut [Task]) {
        for task in tasks.iter_mut().filter(|task| task.attempt.is_none()) {
            task.attempt = self.attempt(task);

            if task.attempt.is_some() && std::mem::replace(&mut task.has_begun, true) {
                let why = if self.follows_container(task) { "with their containers" } else { "after a power loss" };
                self.sim.reporter().count(&format!("clients restarted {why}"), 1);
            }
        }
    }

    fn attempt(&self, task: &Task) -> Option<Attempt> {
        let Self { stage, sim, .. } = *self;

        let mut container = None;
        let mut name = task.target.clone();
        if self.follows_container(task) {
            name = stage.resolve(sim, &name).ok()?;
            container = Some((name.clone(), stage.incarnation(sim, &name)?));
        }

        let place = match &task.code {
            Code::Program(program, index) => stage.place_in(program, *index, &name),
            Code::BuiltIn(_) => {
                stage.place(&name).or_else(|| Some(Place { host: name.clone(), settings: Settings::default() }))
            }
        };
        let Some(Place { host, mut settings }) = place else {
            mistake(&format!(
                "no pod `{name}` runs; name one of {}, or give the program a host and an `image` of its own",
                stage.servers().join(", ")
            ))
        };
        sim.machine(&host);
        if sim.power_losses(&host).1 {
            return None;
        }

        let (client, capture) = match &task.code {
            Code::Program(..) => {
                if task.has_begun {
                    let left = self.end_of_faults.get().saturating_sub(sim.now());
                    settings.set_variable("STORMGLASS_SECONDS".into(), left.as_secs_f64().to_string());
                }
                let (program, capture) = run_as_client(&Executable::from(settings), sim);
                (sim.start_client(&host, program), capture)
            }
            Code::BuiltIn(code) => {
                let capture = Rc::new(Capture::default());
                let work = code(Settings { capture: Some(capture.clone()), ..settings });
                let work = async move {
                    work.await;
                    Ok(())
                };

                // A storm cuts the links of a host only while a client runs on it.
                let has_own_host = task.duty == Duty::Client && container.is_none() && !self.has_server(&host);
                let client = if has_own_host { sim.start_client(&host, work) } else { sim.start_command(&host, work) };
                (client, capture)
            }
        };

        if container.is_some() || self.has_server(&host) {
            sim.spare_process(&host, client.process());
        }
        Some(Attempt { host, client, capture, container })
    }

    fn has_server(&self, host: &str) -> bool {
        self.stage.scenario.servers.iter().any(|server| server.hosts.iter().any(|own| own == host))
    }

    /// Lets time pass, drops the tasks that have ended, and starts again those that a fault has ended.
    pub fn advance(&self, time: Duration, tasks: &mut Vec<Task>) {
        self.sim.run_for(time);
        tasks.retain_mut(|task| self.goes_on(task));
        self.start(tasks);
    }

    fn goes_on(&self, task: &mut Task) -> bool {
        let sim = self.sim;

        // A client whose pod comes back after the faults has nothing left to do.
        let Some(Attempt { host, client, container, .. }) = &task.attempt else {
            return task.duty != Duty::Client || !self.follows_container(task) || sim.now() < self.end_of_faults.get();
        };
        let ended = client.take();
        let is_homeless = container.as_ref().is_some_and(|(name, own)| self.stage.incarnation(sim, name) != Some(*own));

        match ended {
            Some(Ok(())) => return false,
            Some(Err(end)) if !is_homeless => {
                let kind = if task.duty == Duty::Setup { FailureKind::Crash } else { FailureKind::Violation };
                if container.is_some() {
                    sim.reporter().warn(format!(
                        "the program that has failed in `{host}` is one of the scenario's `setup`, `clients` or `checks`, \
                         and not that container's own"
                    ));
                }
                sim.report(Failure::on(host, kind, Evidence::End(end)).at(sim.lab().now()));

                let lack = Lack::optional(format!("what the program on `{host}` does after its known bug"));
                let claim = format!("the program on `{host}` ran to its end");
                sim.reporter().note_covered(|covered| covered.require(&claim, false, lack));
                return false;
            }
            _ => {}
        }

        let has_lost_power =
            !sim.lab().world.running(client.process()) && (container.is_some() || self.has_server(host));
        if is_homeless || has_lost_power {
            sim.lab().world.kill(client.process());
            task.attempt = None;
        }
        true
    }

    /// Whether the history judges each program among these clients. Any other program may check something at its end.
    pub fn may_stop(&self, clients: &[Task]) -> bool {
        let mut programs = clients.iter().filter(|task| matches!(task.code, Code::Program(..)));
        programs.all(|task| kernel(self.sim).reports().has_history_of(task.host()))
    }

    /// Kills the programs among these clients. Their open operations have an unknown outcome.
    pub fn stop_programs(&self, clients: &mut Vec<Task>) {
        for task in clients.extract_if(.., |task| matches!(task.code, Code::Program(..))) {
            if let Some(attempt) = task.attempt {
                self.sim.lab().world.kill(attempt.client.process());
                self.sim.reporter().count(STOPPED_EARLY, 1);
            }
        }
    }

    /// Runs the tasks, and returns whether each has ended.
    pub fn finish(&self, mut tasks: Vec<Task>) -> bool {
        let sim = self.sim;
        if sim.has_lost_service() {
            return false;
        }
        self.start(&mut tasks);

        let first = sim.now();
        let mut began = first;
        let mut have_all_ended = true;
        loop {
            // A task in a pod may wait for other pods, which have a time of their own to come back in.
            let is_late = |task: &Task| sim.now() - began >= task.within;
            if tasks.iter().any(|task| is_late(task) && self.follows_container(task))
                && sim.now() - first < self.stage.ready_within()
                && !self.stage.unready(sim.now()).is_empty()
            {
                began = sim.now();
            }

            for task in tasks.extract_if(.., |task| sim.now() - began >= task.within) {
                sim.report(Failure::on(task.host(), FailureKind::Stuck, Evidence::Finding(self.why_stuck(&task))));
                have_all_ended = false;
            }

            if tasks.is_empty() {
                return have_all_ended;
            }
            self.advance(SLICE, &mut tasks);
        }
    }

    /// The finding is named after what the task waits for: its last line, or else its program.
    fn why_stuck(&self, task: &Task) -> Finding {
        let never_ends = task.duty.never_ends();
        let last_line = task.attempt.as_ref().and_then(|attempt| attempt.capture.recent.latest_line());

        let subject = last_line.unwrap_or_else(|| match &task.code {
            _ if task.attempt.is_none() => "its container is down".into(),
            Code::Program(program, _) => {
                program.command.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default().into()
            }
            Code::BuiltIn(_) => "a call hangs".into(),
        });
        let advice = format!("it had {:?} without a fault; see `within`", task.within);
        let waits = waits(&kernel(self.sim), &self.stuck_host_and_servers(task.host()), |host| host == task.host());
        let text = format!("{never_ends}\n  {advice}{}{waits}", self.last_lines(task.host()));

        Finding { wider_name: Some(never_ends.into()), ..Finding::new(format!("{never_ends} {subject}"), text) }
    }

    /// The last line of a stuck program, and those of the first servers. They tell a lost object from a server that never started.
    pub fn last_lines(&self, stuck: &str) -> String {
        last_lines(&kernel(self.sim), &self.stuck_host_and_servers(stuck))
    }

    fn stuck_host_and_servers(&self, stuck: &str) -> Vec<String> {
        let others = self.stage.servers().into_iter().filter(|host| host != stuck);
        Vec::from_iter([stuck.into()].into_iter().chain(others))
    }
}

/// The last line of each of the first of these hosts.
pub fn last_lines(kernel: &Kernel, hosts: &[String]) -> String {
    let mut text = String::new();
    for host in hosts.iter().take(HOSTS) {
        if let Some(line) = kernel.output(host).trim_end().lines().next_back().map(plain) {
            text += &format!("\n  last line of `{host}`: {}", &line[..line.floor_char_boundary(WIDTH)]);
        }
    }
    text
}

/// What the programs of the first of these hosts have long been waiting for. A host that is not stuck may be idle.
pub fn waits(kernel: &Kernel, hosts: &[String], is_stuck: impl Fn(&str) -> bool) -> String {
    let mut text = String::new();

    for host in hosts.iter().take(HOSTS) {
        let waits = kernel.waits(host).into_iter().filter(|wait| !wait.may_be_idle || is_stuck(host));
        text.extend(waits.take(WAITS).map(|wait| format!("\n  {}", wait.sentence)));
    }
    text
}
