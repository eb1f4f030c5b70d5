//! Runs the command of a step on a simulated host.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_cache::client::Printed;

use super::Simulated;
use super::shell::{Files, MemberShell};
use super::{End, Runner, System};
use crate::base::{HostId, lock};
use crate::outcome::Screen;
use crate::scenario::fault::Restart;
use crate::scenario::target::Role;
use crate::scenario::{Fault, Run, Step, Target, Targets};
use crate::shell::{self, INTERRUPTED, Line, TIMED_OUT};
use crate::trace::Kind;
use crate::workload::Operator;

impl Runner<'_, Simulated<'_>> {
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
        if !entries.is_empty() {
            self.remember_release();
        }
        self.expect_effect(&run.command);
        let screen = self.execute(run, self.files())?;
        self.command_ended(screen.status);
        self.after_command(&entries, screen.status);
        self.note_command(run, &screen);
        self.show_screen(screen);
        Ok(())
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
            let (options, recorder) =
                (self.cluster.programs().client_options(), self.system.workload.recorder().clone());
            let (variables, starts) = (self.variables.clone(), self.system.starts.clone());
            let (operator, requests) = (|| Operator::new(options, recorder), self.system.requests.clone());
            let shell = move || MemberShell { operator: operator(), host: named, variables, starts, requests };
            (
                self.system.lab.world.host_name(host),
                self.type_line(host, Step::COMMAND_BOUND, run.command.line(), shell)?,
            )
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
    pub(super) fn start_what_was_typed(&mut self) {
        self.system.requests.clone().answer(|command| self.carry_out(command));
        let hosts = std::mem::take(&mut *lock(&self.system.starts));
        if !hosts.is_empty() {
            let target = Targets(hosts.into_iter().map(Target::Host).collect());
            self.inject(&Fault::Restart(Restart { target, new_address: false }));
        }
    }
}

impl<Y: System> Runner<'_, Y> {
    /// Runs a line as one program on a host. What it printed until the bound is kept; its exit code then is 124.
    pub(super) fn type_line<S: shell::Runner + 'static>(
        &mut self,
        host: HostId,
        bound: Duration,
        line: &Line,
        shell: impl FnOnce() -> S + Send + 'static,
    ) -> Result<Printed, End> {
        let Some(world) = self.system.lab().map(|lab| lab.world.clone()) else {
            return Err(End::Stuck("a live run has no hosts to type on".into()));
        };
        let bound = bound.max(line.bound());
        let (ended, text): (Arc<Mutex<Option<u8>>>, Arc<Mutex<String>>) = Default::default();
        let (done, out, line, variables) = (ended.clone(), text.clone(), line.clone(), self.variables.clone());
        let program = async move {
            let shell = shell();
            let print = |_, piece: &str| lock(&out).push_str(piece);
            let status = shell::run(&line, &shell, &variables, &print).await;
            *lock(&done) = Some(status);
        };
        let Ok(process) = world.start(host, "bash", Box::pin(program)) else {
            return Err(End::Stuck(format!("nothing can be typed on {}: no power", world.host_name(host))));
        };
        let waited = self.wait_for(bound, |runner| {
            Y::while_typing(runner);
            lock(&ended).is_some()
        });
        world.kill(process);
        if waited == Err(End::Stopped) {
            lock(&ended).get_or_insert(INTERRUPTED);
        } else {
            waited?;
        }
        let (status, mut text) = (*lock(&ended), std::mem::take(&mut *lock(&text)));
        if status.is_none() && text.is_empty() {
            text.push_str("no answer\n");
        }
        world.record(Some(host), Kind::Harness { what: "screen", text: text.clone() });
        Ok(Printed { text, status: status.unwrap_or(TIMED_OUT) })
    }
}
