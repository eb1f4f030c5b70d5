//! The steps of the scenario: wait, type a command, expect something, inject a fault.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::shell::{Files, MemberShell};
use super::{End, Runner};
use crate::base::{HostId, lock};
use crate::oracle::{Goal, Reason};
use crate::outcome::Screen;
use crate::scenario::command::MAY_FAIL;
use crate::scenario::fault::Restart;
use crate::scenario::step::OutputExpect;
use crate::scenario::target::Role;
use crate::scenario::{Fault, Run, Step, Target, Targets};
use crate::shell::{self, INTERRUPTED, Line, TIMED_OUT};
use crate::stack::client::Printed;
use crate::trace::Kind;
use crate::workload::Operator;

impl Runner<'_> {
    pub(super) fn steps(&mut self) -> Result<(), End> {
        let steps = &self.scenario.spec.steps;
        for (index, step) in steps.iter().enumerate() {
            self.trace_step(step);
            self.progress.on_step(self.now(), index, steps.len(), step);
            self.at_step = Some(index);
            self.step(step)?;
            if matches!(step, Step::Run(_)) {
                self.require_success(&steps[index + 1..]);
            }
        }
        self.at_step = None;
        Ok(())
    }

    /// Without the mark that it may fail, which a saved session adds: it must replay with the same trace hash.
    pub(super) fn trace_step(&self, step: &Step) {
        // A command from the prompt may have credentials that the trace's writer does not know.
        let text = crate::stack::ufs::redact::text(step.to_string().trim_end_matches(MAY_FAIL));
        self.lab.world.record(None, Kind::Harness { what: "step", text });
    }

    /// A command that failed makes the run vacuous, unless one of the `later` steps checks its output. In a storm's plan it is counted.
    fn require_success(&mut self, later: &[Step]) {
        let Some(screen) = self.outcome.screens.last().filter(|screen| screen.status != 0) else { return };
        let mut own = later.iter().take_while(|step| !matches!(step, Step::Run(_)));
        let checks = |output: &OutputExpect| output.contains.iter().chain(&output.lacks).any(|text| !text.is_empty());
        if own.any(|step| matches!(step, Step::Expect(expect) if expect.output.as_ref().is_some_and(checks))) {
            return;
        }
        if self.scenario.spec.is_plan() {
            return self.auditor.skip("M2", Reason::StepMissed);
        }
        let (step, said) = (self.step_name(&screen.command), screen.text.lines().last().unwrap_or_default());
        let name = format!(
            "{step} failed with status {} ({said}); if it may fail, append `|| true` or `expect` its output",
            screen.status
        );
        self.goals.push(Goal { name, reached: 0 });
    }

    pub(super) fn step(&mut self, step: &Step) -> Result<(), End> {
        // Chance of its own, by what it says: a step that is taken out of the scenario changes none of the others.
        let text = step.to_string();
        let before = self.taken.entry(text.clone()).or_default();
        self.chance = self.seed.fork("story", 0).stream(&text, *before);
        *before += 1;
        match step {
            Step::Wait(span) => self.advance(self.now() + span.0),
            Step::Moment(moment) => self.await_moment(moment),
            Step::Run(run) => self.type_command(run),
            Step::Expect(expect) => self.expect(expect),
            Step::Fault(fault) => {
                self.strike(fault, self.chance.clone());
                Ok(())
            }
        }
    }

    /// Where a command is typed: on the host that the step names, otherwise in the first master's pod that runs, as in
    /// the documents, otherwise on the first fuse client.
    fn terminal(&mut self, run: &Run) -> Option<usize> {
        let leader = self.watch.last_leader();
        let named = run.on.as_ref().and_then(|on| {
            let on = Targets(vec![on.clone()]);
            self.cluster.resolve(&on, leader, &self.faults.victim, &mut self.chance).first().copied()
        });
        let up = |i: &usize| self.cluster.members[*i].running();
        named.or_else(|| self.cluster.of(Role::Master).chain(self.cluster.of(Role::Fuse)).find(up))
    }

    pub(super) fn type_command(&mut self, run: &Run) -> Result<(), End> {
        let entries = self.before_command(&run.command);
        self.expect_effect(&run.command);
        let screen = self.execute(run, self.files())?;
        self.command_ended(screen.status);
        self.after_command(&entries, screen.status);
        self.show_screen(screen);
        Ok(())
    }

    pub(super) fn show_screen(&mut self, screen: Screen) {
        self.progress.on_screen(&screen);
        self.outcome.screens.push(screen);
    }

    pub(super) fn execute(&mut self, run: &Run, files: Files) -> Result<Screen, End> {
        let (command, at) = (run.command.to_string(), self.now());
        let (host, out) = if run.command.uses_kubectl() {
            ("user".to_owned(), self.type_as_user(run.command.line(), files)?)
        } else {
            let Some(on) = self.terminal(run) else {
                if self.scenario.spec.is_plan() {
                    let (name, host, text) = (command.clone(), String::new(), "no host is up\n".into());
                    return Ok(Screen { name, command, host, at, took: Duration::ZERO, status: u8::MAX, text });
                }
                return Err(End::Stuck(format!("no host to type `{command}` on")));
            };
            let member = &self.cluster.members[on];
            let (host, named) = (member.host, (member.plan.name.clone(), member.plan.role));
            let (options, recorder) = (self.cluster.programs().client_options(), self.workload.recorder().clone());
            let (variables, starts) = (self.variables.clone(), self.starts.clone());
            let shell =
                move || MemberShell { operator: Operator::new(options, recorder), host: named, variables, starts };
            (self.lab.world.host_name(host), self.type_line(host, Step::COMMAND_BOUND, run.command.line(), shell)?)
        };
        Ok(Screen {
            name: run.name.clone().unwrap_or_else(|| command.clone()),
            command,
            host,
            at,
            took: self.now().since(at),
            status: out.status,
            text: out.text,
        })
    }

    /// Starts what a typed command wants started.
    fn start_what_was_typed(&mut self) {
        let hosts = std::mem::take(&mut *lock(&self.starts));
        if !hosts.is_empty() {
            let target = Targets(hosts.into_iter().map(Target::Host).collect());
            self.inject(&Fault::Restart(Restart { target, new_address: false }));
        }
    }

    /// Runs a line as one program on a host. What it printed until the bound is kept; its exit code then is 124.
    pub(super) fn type_line<S: shell::Runner + 'static>(
        &mut self,
        host: HostId,
        bound: Duration,
        line: &Line,
        shell: impl FnOnce() -> S + Send + 'static,
    ) -> Result<Printed, End> {
        let bound = bound.max(line.bound());
        let (ended, text): (Arc<Mutex<Option<u8>>>, Arc<Mutex<String>>) = Default::default();
        let (done, out, line, variables) = (ended.clone(), text.clone(), line.clone(), self.variables.clone());
        let program = async move {
            let shell = shell();
            let print = |_, piece: &str| lock(&out).push_str(piece);
            let status = shell::run(&line, &shell, &variables, &print).await;
            *lock(&done) = Some(status);
        };
        let Ok(process) = self.lab.world.start(host, "bash", Box::pin(program)) else {
            return Err(End::Stuck(format!("nothing can be typed on {}: no power", self.lab.world.host_name(host))));
        };
        let waited = self.wait_for(bound, |runner| {
            runner.start_what_was_typed();
            lock(&ended).is_some()
        });
        self.lab.world.kill(process);
        if waited == Err(End::Stopped) {
            lock(&ended).get_or_insert(INTERRUPTED);
        } else {
            waited?;
        }
        let (status, mut text) = (*lock(&ended), std::mem::take(&mut *lock(&text)));
        if status.is_none() && text.is_empty() {
            text.push_str("no answer\n");
        }
        self.lab.world.record(Some(host), Kind::Harness { what: "screen", text: text.clone() });
        Ok(Printed { text, status: status.unwrap_or(TIMED_OUT) })
    }
}
