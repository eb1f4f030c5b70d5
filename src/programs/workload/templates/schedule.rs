//! Runs the commands of one test template: one `first_`, the drivers under the faults, and then one `eventually_` or `finally_`.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_kernel::settings::Settings;
use stormglass_kernel::{Executable, run_as_client};
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack, ProcessEnd};
use stormglass_lab::Sim;
use stormglass_lab::base::Stream;
use stormglass_lab::sim::Client;

use super::{Command, Kind, TEMPLATES};
use crate::runner::{SLICE, last_lines};
use crate::stage::{Incarnation, Place, Stage, kernel};

/// The default of `antithesis.within`.
const WITHIN: Duration = Duration::from_secs(600);
/// Before an `eventually_` command kills them, the drivers get so long if none has ended yet. A driver may run for good.
const OVERTIME: Duration = Duration::from_secs(60);
/// The most parallel drivers at a time.
const MOST_PARALLEL: usize = 4;
/// The longest pause between two starts.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

struct Running<'a> {
    command: &'a Command,
    host: String,
    /// The container that it ends with, and that container's start.
    container: (String, Incarnation),
    client: Client<Result<(), Box<ProcessEnd>>>,
}

pub struct Schedule<'a> {
    stage: &'a Stage,
    sim: &'a Sim,
    rng: Stream,
    /// Those of all templates.
    all: &'a [Command],
    template: &'a str,
    running: Vec<Running<'a>>,
    /// The driver that starts as soon as its kind allows.
    next_driver: Option<&'a Command>,
    next_start: Duration,
    has_driver_begun: bool,
    has_fault_killed: bool,
    succeeded: Vec<&'a Command>,
    /// The commands that were killed with their containers, or that a known bug kept from ending. They have no result.
    cut_short: Vec<&'a Command>,
}

impl<'a> Schedule<'a> {
    /// Draws a template, and runs one of its first commands. None without any command.
    pub fn begin(all: &'a [Command], stage: &'a Stage, sim: &'a Sim) -> Option<Self> {
        let mut rng = sim.chance("templates");
        let templates = Vec::from_iter(BTreeSet::from_iter(all.iter().map(|command| command.template.as_str())));

        let mut own = Self {
            template: rng.pick(&templates)?,
            stage,
            sim,
            rng,
            all,
            running: Vec::new(),
            next_driver: None,
            next_start: Duration::ZERO,
            has_driver_begun: false,
            has_fault_killed: false,
            succeeded: Vec::new(),
            cut_short: Vec::new(),
        };
        let first = own.draw(&[Kind::First]);
        own.run_alone(first);

        // The drivers rely on that command, and it may not be safe to run twice.
        if let Some(first) = first.filter(|first| own.was_cut_short(first)) {
            sim.reporter().void(FailureKind::Unchecked, first.why_cut_short());
        }

        own.next_driver = own.draw(&[Kind::Parallel, Kind::Serial, Kind::Singleton]);
        Some(own)
    }

    fn draw(&mut self, kinds: &[Kind]) -> Option<&'a Command> {
        let fitting =
            self.all.iter().filter(|command| command.template == self.template && kinds.contains(&command.kind));
        self.rng.pick(&Vec::from_iter(fitting)).copied()
    }

    fn count(&self, fits: impl Fn(Kind) -> bool) -> usize {
        self.running.iter().filter(|running| fits(running.command.kind)).count()
    }

    fn was_cut_short(&self, command: &Command) -> bool {
        self.cut_short.iter().any(|other| std::ptr::eq(*other, command))
    }

    /// None while its container is down.
    fn start(&mut self, command: &'a Command) -> Option<()> {
        let Self { stage, sim, .. } = *self;
        let name = stage.resolve(sim, &command.container).ok()?;
        let incarnation = stage.incarnation(sim, &name)?;
        let Place { host, settings } = stage.container(&name)?;

        let args = vec![format!("{TEMPLATES}/{}", command.name())];
        let (program, _) = run_as_client(&Executable::from(Settings { args, ..settings }), sim);
        let client = sim.start_command(&host, program);

        self.running.push(Running { command, host, container: (name, incarnation), client });
        Some(())
    }

    /// Judges the commands that have ended. One that has ended with its container has not failed.
    fn settle(&mut self) {
        let Self { stage, sim, .. } = *self;

        for running in std::mem::take(&mut self.running) {
            let Running { command, host, container: (name, incarnation), client } = &running;

            match client.take() {
                Some(Ok(())) => self.succeeded.push(command),
                _ if stage.incarnation(sim, name) != Some(*incarnation) => {
                    sim.lab().world.kill(client.process());
                    sim.reporter().count("test commands killed with their containers", 1);
                    self.cut_short.push(command);
                    self.has_fault_killed = true;
                }
                Some(Err(end)) if end.names_disk_error && sim.excuses(client.process(), &end.brief()) => {
                    sim.reporter().count("test commands that a disk error ended", 1);
                    self.has_fault_killed = true;
                }
                Some(Err(end)) => {
                    let reason = end.panic.as_ref().or(end.last_line.as_ref()).map_or("", String::as_str);
                    let text = format!("ran `{}`, which failed at {:.6}: {end}", command.name(), sim.lab().now());
                    let finding = Finding::new(format!("failed {reason}"), text).about(&command.name());
                    sim.report(Failure::on(host, FailureKind::Violation, Evidence::Finding(finding)));
                }
                None => self.running.push(running),
            }
        }
    }

    /// Call it after each slice of the time of the faults.
    pub fn drive(&mut self) {
        self.settle();
        if self.sim.now() < self.next_start {
            return;
        }
        self.next_start = self.sim.now() + self.rng.duration(Duration::ZERO, LONGEST_PAUSE);

        let drivers = self.count(Kind::is_driver);
        let has_room = drivers < MOST_PARALLEL && drivers == self.count(|kind| kind == Kind::Parallel);
        if let Some(driver) = self.next_driver.filter(|next| drivers == 0 || next.kind == Kind::Parallel && has_room)
            && self.start(driver).is_some()
        {
            self.has_driver_begun = true;
            self.next_driver = self.draw(&[Kind::Parallel, Kind::Serial]).filter(|_| driver.kind != Kind::Singleton);
        }

        if self.count(|kind| kind == Kind::Anytime) == 0
            && self.rng.ratio(1, 2)
            && let Some(command) = self.draw(&[Kind::Anytime])
        {
            self.start(command);
        }
    }

    fn wait_at_most(&mut self, time: Duration) {
        let deadline = self.sim.now() + time;
        while !self.running.is_empty() && self.sim.now() < deadline {
            self.sim.run_for(SLICE);
            self.settle();
        }
    }

    fn await_all(&mut self) {
        let sim = self.sim;
        let within = self.stage.scenario.antithesis.as_ref().and_then(|own| own.within).map_or(WITHIN, |time| time.0);

        self.wait_at_most(within);

        for Running { command, host, .. } in &self.running {
            self.cut_short.push(command);

            let text = format!(
                "ran `{}`, which does not end\n  it had {within:?} without a fault; see `antithesis.within`{}",
                command.name(),
                last_lines(&kernel(sim), std::slice::from_ref(host))
            );
            let finding = Finding::new("does not end", text).about(&command.name());
            sim.report(Failure::on(host, FailureKind::Stuck, Evidence::Finding(finding)));
        }
        self.kill_all();
    }

    fn kill_all(&mut self) {
        for running in self.running.drain(..) {
            self.sim.lab().world.kill(running.client.process());
        }
    }

    fn run_alone(&mut self, command: Option<&'a Command>) {
        let Some(command) = command else { return };

        if self.start(command).is_none() {
            let why = format!(
                "`{}` cannot run, since `{}` has exited; keep that container running",
                command.name(),
                command.container
            );
            self.sim.reporter().void(FailureKind::Unchecked, why);
        }
        self.await_all();
    }

    /// Ends the drivers once the faults have ended. Returns the command that ends the run.
    pub fn end_drivers(&mut self) -> Option<&'a Command> {
        self.settle();
        let kinds: &[Kind] =
            if self.has_fault_killed { &[Kind::Eventually] } else { &[Kind::Eventually, Kind::Finally] };
        let last = self.draw(kinds).filter(|_| self.has_driver_begun);

        if last.is_some_and(|last| last.kind == Kind::Eventually) {
            if !self.succeeded.iter().any(|command| command.kind.is_driver()) {
                self.wait_at_most(OVERTIME);
            }
            self.kill_all();
        } else {
            self.await_all();
        }
        last.filter(|last| last.kind == Kind::Eventually || !self.has_fault_killed)
    }

    /// Runs that command, and notes what the run has covered.
    pub fn end(mut self, last: Option<&'a Command>) {
        self.run_alone(last);
        let has_last = last.is_some() || self.draw(&[Kind::Eventually, Kind::Finally]).is_some();
        let unfinished = last.filter(|last| self.was_cut_short(last));

        // Without a last command, only the `anytime_` commands check what the drivers have done.
        let is_anytime = |command: &Command| command.template == self.template && command.kind == Kind::Anytime;
        let needs_anytime = !has_last && self.all.iter().any(is_anytime);

        let reporter = self.sim.reporter();
        reporter.count("test commands that succeeded", self.succeeded.len() as u64);
        reporter.note_covered(|covered| {
            for name in self.all.iter().map(Command::name) {
                let has_succeeded = self.succeeded.iter().any(|command| command.name() == name);
                covered.claim(
                    &format!("`{name}` succeeded"),
                    has_succeeded,
                    Lack::optional(format!("the command `{name}`")),
                );
            }

            let why = "`eventually_` needs a driver, and `finally_` needs that no fault kills a command";
            let lack = match unfinished {
                Some(command) => Lack::required(command.why_cut_short()),
                None => Lack::required(format!("no last command of the template `{}` ran; {why}", self.template)),
            };
            let had_last = !has_last || last.is_some() && unfinished.is_none();
            covered.require(&format!("the template `{}` had its last command", self.template), had_last, lack);

            if needs_anytime {
                let has_checked = self.succeeded.iter().any(|command| is_anytime(command));
                let why = format!("no `anytime_` command of the template `{}` ran to its end", self.template);
                let claim = format!("the template `{}` has checked something", self.template);
                covered.require(&claim, has_checked, Lack::required(format!("{why}, and it has no last command")));
            }

            let has_tested = self.succeeded.iter().any(|command| command.kind != Kind::First);
            let lack = Lack::required(format!("no driver or check of the template `{}` ran to its end", self.template));
            covered.require(&format!("the template `{}` has tested something", self.template), has_tested, lack);
        });
    }
}
