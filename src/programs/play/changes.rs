//! The pace of a scenario's `changes`: whether the operator keeps up with them, and whether they come to their end.

use std::time::Duration;

use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding};
use stormglass_lab::sim::mistake;
use stormglass_programs_kube::{CalmRuns, Cluster, Condition, Snapshot, USER};

use super::Play;
use super::ahead::in_fork;
use super::calm::Calm;
use crate::deployment::changes::{Action, Change};
use crate::runner::{SLICE, Task};
use crate::workload::Changes;

/// The extra time in which an operator shows that it had not finished. Many look at their objects once a minute.
pub(super) const GRACE: Duration = Duration::from_secs(65);
/// The beginning of the signature of a change that does not end.
const NEVER_ENDS: &str = "client does not end";

/// The object that a step waits for; none for a step that writes.
fn awaited(step: &Change) -> Option<String> {
    match &step.action {
        Action::Wait(words) => Condition::parse(words).ok().map(|condition| condition.subject()),
        Action::Assert(own) | Action::Deny(own) | Action::Delete(own) | Action::CleanUp(own) => Some(own.subject()),
        _ => None,
    }
}

impl Play<'_> {
    /// What the operator has done between two snapshots. A status may change all the time, so it does not count.
    pub(super) fn work_between(&self, before: &Snapshot, after: &Snapshot) -> Option<String> {
        if let Some(deletion) = after.deletions_since(before).iter().find(|own| own.author.is_some()) {
            return Some(format!("deletes `{}`", deletion.what.subject()));
        }

        let mut ignored = self.scenario.control_plane.as_ref()?.ignore.clone();
        ignored.push("*:status*".into());
        let unchanged = CalmRuns { ends: [before.clone(), before.clone()], ignored, overtaken: Vec::new() };
        unchanged.difference(after).map(|difference| format!("changes `{}`", difference.subject))
    }

    /// Call it between two slices of time. Where the changes of a calm run have stopped, it finds out what the operator
    /// would still do if the next change did not come.
    pub(super) fn look_past_stop(&self) {
        let Some(changes) = self.stage.changes.get().filter(|changes| changes.has_stopped.get()) else { return };
        let snapshot = || self.stage.cluster().and_then(Cluster::snapshot).unwrap_or_default();

        let before = snapshot();
        let after = in_fork(&self.kernel(), || {
            self.session.sim.run_for(GRACE);
            snapshot()
        });
        changes.has_stopped.set(false);

        let (Calm::Own(own), Ok(after), ([.., last], [next, ..])) = (&self.calm, after, changes.progress()) else {
            return;
        };
        let now = self.session.sim.lab().now();
        own.pending.borrow_mut().extend(after.deletions_since(&before).into_iter().map(|deletion| (now, deletion)));

        if let Some(work) = self.work_between(&before, &after) {
            own.warn(format!(
                "the operator had not finished {} when {} began: with more time, it {work}; put a `wait` between the \
                 two, or raise `for`",
                last.name, next.name
            ));
        }
    }

    /// Lets time pass until the last change has ended. Each step has the time of `ready_within`.
    pub(super) fn await_changes(&self, clients: &mut Vec<Task>) {
        let Some(changes) = self.stage.changes.get() else { return };

        if let (Calm::Own(own), Some(late)) = (&self.calm, changes.progress().1.iter().find(|step| step.is_paced)) {
            own.warn(format!("{} begins only after `for`, so it meets no fault; raise `for`", late.name));
        }

        while let (earlier, [step, ..]) = changes.progress() {
            let is_present = || changes.progress().0.len() == earlier.len();
            let trouble = || {
                let obstacle = changes.obstacle()?;
                is_present().then(|| format!("{}: {obstacle}", step.name))
            };
            let mut wait = self.begin_wait();

            while is_present() {
                if !matches!(step.action, Action::Sleep(_)) && self.has_run_out(&mut wait, &trouble) {
                    self.report_stuck_change(changes, step, &wait.time_given());
                    return changes.give_up();
                }
                self.look_past_stop();
                self.runner().advance(SLICE, clients);
            }
        }
    }

    fn report_stuck_change(&self, changes: &Changes, step: &Change, time_given: &str) {
        let sim = &self.session.sim;
        let why = changes.obstacle().unwrap_or_else(|| "it gets no answer".into());
        let name = &step.name;

        let subject = awaited(step);
        let is_own_command = !step.is_of_test && matches!(step.action, Action::Kubectl(_));
        if sim.reporter().time_of_last_fault().is_none() && !is_own_command {
            let what = subject.map_or("keeps failing".into(), |subject| format!("waits in vain for `{subject}`"));
            let gap = if step.follows_gap { "; it may need a step that is left out" } else { "" };
            mistake(&format!(
                "control_plane: changes, entry {}: {name} {what}, without any fault: {why}{gap}",
                step.entry
            ));
        }

        let Some(subject) = subject else {
            let text = format!("{NEVER_ENDS}\n  {name} has failed: {why}\n  {time_given}; see `ready_within`");
            let finding = Finding::new(format!("{NEVER_ENDS} workload: {name} has failed: {why}"), text);
            let finding = Finding { wider_name: Some(NEVER_ENDS.into()), ..finding };
            return sim.report(Failure::on(USER, FailureKind::Stuck, Evidence::Finding(finding)));
        };

        let text = format!("waits in vain for `{subject}` in {name}: {why}\n  {time_given}; see `ready_within`");
        let finding = Finding::new("a change waits in vain", text).about(&subject);
        sim.report(Failure::on(USER, FailureKind::Stuck, Evidence::Finding(finding)));
    }
}
