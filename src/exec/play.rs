//! The phases of a run: boot and setup; clients and faults; recovery and checks.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::reports::{UNCHECKED, UNDECIDED};
use stormglass_kernel::{Executable, Image};
use stormglass_lab::base::Seed;
use stormglass_lab::harness::search::shrink::length;
use stormglass_lab::session::{MISTAKE, Panic, Session};
use stormglass_lab::sim::{Client, fail, mistake};

use crate::scenario::{Program, Scenario, Storm};
use crate::{Outcome, Verdict};

/// So many consecutive seeds share a boot.
const SEEDS_PER_BOOT: u64 = 16;
/// The default for a program's `within`.
const WITHIN: Duration = Duration::from_secs(120);
/// Between two looks at the clients.
const SLICE: Duration = Duration::from_millis(50);
/// Lines of output that a failure is shown with, and their width.
const LINES: usize = 20;
const WIDTH: usize = 200;

thread_local! {
    /// No Rust code of the user runs here, so a panic is the harness's own.
    static PANICKED: Cell<bool> = const { Cell::new(false) };
}

pub const fn boot_of(seed: u64) -> u64 {
    seed / SEEDS_PER_BOOT
}

/// The faults and the latest other lines, each with its number.
#[derive(Default)]
struct Log {
    faults: Vec<(u64, String)>,
    others: VecDeque<(u64, String)>,
    count: u64,
}

impl Log {
    fn add(&mut self, mut line: String) {
        self.count += 1;
        line.truncate(line.floor_char_boundary(WIDTH));
        if matches!(line.split_whitespace().nth(1), Some("fault" | "ends")) {
            return self.faults.push((self.count, line));
        }
        (self.others.len() == LINES).then(|| self.others.pop_front());
        self.others.push_back((self.count, line));
    }

    fn lines(&self) -> Vec<String> {
        let mut all: Vec<_> = self.faults.iter().rev().take(2 * LINES).chain(&self.others).collect();
        all.sort();
        all.into_iter().map(|(_, line)| line.clone()).collect()
    }
}

/// A program that is to end.
struct Started<'s> {
    host: &'s str,
    within: Duration,
    client: Client<Result<(), String>>,
}

pub struct Play<'s> {
    scenario: &'s Scenario,
    image: Image,
    pub session: Session,
    log: Rc<RefCell<Log>>,
    booted: bool,
    /// Of a failure that this module has found.
    verdict: Cell<Option<Verdict>>,
}

impl<'s> Play<'s> {
    pub fn new(scenario: &'s Scenario, image: Image, seed: u64, trace: Option<Box<dyn Write>>, report: bool) -> Self {
        let log = Rc::new(RefCell::new(Log::default()));
        let into = log.clone();
        std::panic::set_hook(Box::new(|_| PANICKED.set(true)));
        let session = Session::new(Seed(boot_of(seed)), trace, report, move |line| into.borrow_mut().add(line));
        Self { scenario, image, session, log, booted: false, verdict: Cell::new(None) }
    }

    pub fn kernel(&self) -> Rc<Kernel> {
        Kernel::of(&self.session.sim).unwrap_or_else(|why| mistake(&why))
    }

    fn executable(&self, program: &Program, index: usize) -> Executable {
        let (scenario, host) = (self.scenario, &program.hosts[index]);
        let expand = |text: &str| text.replace("$(HOSTNAME)", host).replace("$(NUMBER)", &(index + 1).to_string());
        let mut own = Executable::new(&self.image, program.command.iter().map(|word| expand(word)));
        own = own.env("STORMGLASS_SECONDS", scenario.lasting.0.as_secs_f64().to_string());
        own = scenario.env.iter().chain(&program.env).fold(own, |own, (name, value)| own.env(name, expand(value)));
        own = program.files.iter().fold(own, |own, (path, text)| own.file(path, expand(text.text())));
        own = program.directory.iter().fold(own, |own, path| own.current_dir(path));
        own = program.user.iter().fold(own, |own, id| own.user(*id, *id));
        own = program.cpus.iter().fold(own, |own, cpus| own.cpus(*cpus));
        own = if program.dirsync { own.dirsync() } else { own };
        own = if program.auto_da_alloc { own.auto_da_alloc() } else { own };
        own = program.spin_limit.iter().fold(own, |own, limit| own.spin_limit(limit.0));
        scenario.allow_unsupported.iter().fold(own, |own, call| own.allow_unsupported(call))
    }

    fn start(&self, program: &'s Program) -> Vec<Started<'s>> {
        let (sim, within) = (&self.session.sim, program.within.map_or(WITHIN, |time| time.0));
        let start = |(index, host): (usize, &'s String)| Started {
            host,
            within,
            client: sim.start_client(host, self.executable(program, index).client(sim)),
        };
        program.hosts.iter().enumerate().map(start).collect()
    }

    fn fail(&self, verdict: Verdict, message: &str) -> ! {
        self.verdict.set(Some(verdict));
        fail(message)
    }

    /// Lets time pass, and drops the programs that have ended well.
    fn advance(&self, time: Duration, running: &mut Vec<Started<'_>>) {
        let sim = &self.session.sim;
        sim.run_for(time);
        running.retain(|Started { host, client, .. }| match client.take() {
            Some(Err(error)) => {
                let verdict = if self.booted { Verdict::SafetyViolation } else { Verdict::Crash };
                self.fail(verdict, &format!("`{host}` ended at {:.6} with an error: {error}", sim.lab().now()))
            }
            ended => ended.is_none(),
        });
    }

    fn wait(&self, what: &str, mut running: Vec<Started<'_>>) {
        let (sim, began) = (&self.session.sim, self.session.sim.now());
        while !running.is_empty() {
            if let Some(Started { host, within, .. }) = running.iter().find(|own| sim.now() - began >= own.within) {
                self.fail(
                    Verdict::LivenessViolation,
                    &format!("`{host}` {what} does not end\n  it had {within:?} without a fault; see `within`"),
                );
            }
            self.advance(SLICE, &mut running);
        }
    }

    pub fn boot(&mut self) -> Result<(), Panic> {
        let (scenario, sim) = (self.scenario, &self.session.sim);
        catch_unwind(AssertUnwindSafe(|| {
            self.session.phase("boot");
            for program in &scenario.servers {
                for (index, host) in program.hosts.iter().enumerate() {
                    self.executable(program, index).server(sim, host);
                    program.may_crash.then(|| sim.may_crash(host));
                }
            }
            // A storm needs to know the other ends of the servers' links.
            scenario.clients.iter().flat_map(|program| &program.hosts).for_each(|host| _ = sim.machine(host));
            scenario.setup.iter().for_each(|program| self.wait("setup", self.start(program)));
        }))?;
        self.booted = true;
        Ok(())
    }

    /// `steps` replace the storm of the seed.
    pub fn run(&mut self, seed: u64, steps: Option<&[Value]>) -> Result<(), Panic> {
        catch_unwind(AssertUnwindSafe(|| {
            self.session.reseed(Seed(seed), steps);
            self.kernel().reseed(Seed(seed));
            let (scenario, sim, lasting) = (self.scenario, &self.session.sim, self.scenario.lasting.0);
            let names = |names: &'s [String]| Vec::from_iter(names.iter().map(String::as_str));
            self.session.phase("faults");
            match &scenario.storm {
                _ if steps.is_some() => {
                    steps
                        .into_iter()
                        .flatten()
                        .flat_map(stormglass_lab::session::read_step)
                        .flat_map(|(_, hosts)| hosts)
                        .for_each(|host| _ = sim.machine(&host));
                    sim.storm_named(&[], lasting);
                }
                Some(Storm { only: Some(only), .. }) => sim.storm_named(&names(only), lasting),
                Some(Storm { without, .. }) => sim.full_storm_without(&names(without), lasting),
                None => {}
            }
            let (mut clients, end) =
                (scenario.clients.iter().flat_map(|program| self.start(program)).collect(), sim.now() + lasting);
            while sim.now() < end {
                self.advance(SLICE.min(end - sim.now()), &mut clients);
            }
            sim.heal();
            self.session.phase("recovery");
            self.wait("client", clients);
            self.session.phase("checks");
            scenario.checks.iter().for_each(|program| self.wait("check", self.start(program)));
        }))?;
        self.session.finish()
    }

    pub fn conclude(&mut self, seed: u64, panic: Option<&Panic>) -> Outcome {
        let panicked = PANICKED.get();
        // It fails if the trace cannot be written.
        let mut answer = match catch_unwind(AssertUnwindSafe(|| self.session.conclude(panic))) {
            Ok(answer) => answer,
            Err(why) => {
                let why =
                    why.downcast_ref::<String>().map_or("the run has no result", |why| why.trim_start_matches(MISTAKE));
                return Outcome::without_run(seed, Verdict::BadInput, why.into());
            }
        };
        answer.warnings.extend(answer.machine.differences(&self.scenario.machine));
        let said = answer.failure.as_ref().map(|(_, message)| message.as_str());
        let (verdict, message) = match said.map(|said| (said, said.strip_prefix(MISTAKE))) {
            // Written faults must act. A plan with a `machine` was drawn, and stands for one seed of many.
            None if self.scenario.machine.is_empty()
                && length(&serde_json::json!({"steps": self.scenario.steps})) > 0
                && answer.storms.effective == 0 =>
            {
                (Verdict::Vacuous, "none of the steps had an effect; use the hosts while the faults last")
            }
            None => (Verdict::Pass, ""),
            Some((said, _)) if panicked => (Verdict::Crash, said),
            Some((_, Some(why))) if why.starts_with(UNCHECKED) => (Verdict::Vacuous, why),
            Some((_, Some(why))) if why.starts_with(UNDECIDED) => (Verdict::OverBudget, why),
            Some((_, Some(why))) => (Verdict::BadInput, why),
            Some((said, None)) => (self.verdict.get().unwrap_or_else(|| verdict_of(said)), said),
        };
        let log = if verdict == Verdict::Pass { Vec::new() } else { self.log.borrow().lines() };
        Outcome { seed, verdict, message: message.into(), log, booted: self.booted, answer }
    }
}

/// Of a failure that the lab has found.
fn verdict_of(message: &str) -> Verdict {
    match message.split_once("` ") {
        _ if message.starts_with("the simulation stopped") => Verdict::OverBudget,
        Some((_, what)) if what.starts_with("ended at ") || what.starts_with("panicked at ") => Verdict::Crash,
        _ => Verdict::SafetyViolation,
    }
}
