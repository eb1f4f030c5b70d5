//! Traces each exit of a member's process to a fault, a command or a rule of upstream.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_cache::observe::Observer;

use crate::base::{HostId, SimTime};
use crate::oracle::deadlines::{AFTERMATH, REACTION, RESPONSE};
use crate::oracle::evidence::{Exit, ExitKind};
use crate::oracle::fault_ledger::{Effect, Layer, before};
use crate::oracle::{Reason, Violation};
use crate::runner::Simulated;
use crate::runner::{Runner, SLICE};
use crate::scenario::target::Role;

/// A member's process.
struct Process {
    observer: Arc<Observer>,
    incarnation: u32,
    host: HostId,
    pod: Option<String>,
    container: Option<String>,
}

#[derive(Default)]
pub(super) struct Processes {
    /// By member, at the last look.
    running: BTreeMap<usize, Process>,
    /// FUSE processes that still run while their member follows another pod on that node, each with that member.
    twins: Vec<(usize, Process)>,
    changes: u64,
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn follow_exits(&mut self) {
        self.follow_members();
        self.follow_twins();
    }

    fn follow_members(&mut self) {
        if std::mem::replace(&mut self.system.auditor.processes.changes, self.cluster.changes())
            == self.cluster.changes()
        {
            return;
        }
        let running = self.cluster.members.iter().enumerate().filter(|(_, member)| member.running());
        let running = running.map(|(index, member)| {
            (
                index,
                Process {
                    observer: member.observer.clone(),
                    incarnation: member.incarnation,
                    host: member.host,
                    pod: member.pod.clone(),
                    container: member.container.clone(),
                },
            )
        });
        for (index, process) in std::mem::replace(&mut self.system.auditor.processes.running, running.collect()) {
            let same = |now: &Process| {
                (now.incarnation, now.host, &now.pod) == (process.incarnation, process.host, &process.pod)
            };
            if self.system.auditor.processes.running.get(&index).is_some_and(same) {
                continue;
            }

            if self.cluster.members[index].plan.role == Role::Fuse && self.still_runs(&process) {
                self.system.auditor.processes.twins.push((index, process));
            } else {
                self.judge_exit(index, &process);
            }
        }
    }

    fn follow_twins(&mut self) {
        for (member, process) in std::mem::take(&mut self.system.auditor.processes.twins) {
            let followed = self.system.auditor.processes.running.get(&member);
            if followed.is_some_and(|followed| followed.container == process.container) {
                continue;
            }

            if self.still_runs(&process) {
                self.system.auditor.processes.twins.push((member, process));
            } else {
                self.judge_exit(member, &process);
            }
        }
    }

    fn still_runs(&self, process: &Process) -> bool {
        let Some(container) = &process.container else { return false };

        let mut nodes = self.cluster.kubernetes.iter().flat_map(|kubernetes| &kubernetes.nodes);
        nodes.any(|node| {
            node.machine.containers(|all| all.iter().any(|one| one.runs() && one.record.id.0 == *container))
        })
    }

    fn judge_exit(&mut self, member: usize, process: &Process) {
        let at = self.now();
        let explained = self.exit_has_cause(member, process, before(at, RESPONSE));

        if !explained && let Some(reason) = self.excuse_for_exit(member, process) {
            self.system.auditor.skip("L4", reason);
        } else {
            let mut what = format!("{} exited", self.cluster.members[member].plan.name);
            if !explained {
                what = self.with_error(what, process);
            }
            self.system.auditor.evidence.exits.push(Exit { kind: ExitKind::Process, what, at, explained });
        }
    }

    /// Adds the process's error to the words for an unexplained exit. A crash loop is one violation, with its first error.
    fn with_error(&self, exited: String, process: &Process) -> String {
        let mut earlier = self.system.auditor.evidence.exits.iter();
        if let Some(first) = earlier.find(|exit| !exit.explained && exit.what.starts_with(&exited)) {
            return first.what.clone();
        }

        match self.error_of(process.container.as_deref(), process.host) {
            Some(error) => format!("{exited}{}{error}", Violation::WITH_ERROR),
            None => exited,
        }
    }

    /// Why an exit may come later than its fault, or from a fault on another pod.
    fn excuse_for_exit(&self, member: usize, process: &Process) -> Option<Reason> {
        let (now, plan) = (self.now(), &self.cluster.members[member].plan);
        // A process responds to an event only when it has thawed and its disk answers.
        let responds_since = self.faults.ledger.running_since(&plan.name, process.host, now, RESPONSE);
        if self.exit_has_cause(member, process, responds_since) {
            return Some(Reason::Blocked);
        }
        let pod = process.pod.as_ref().filter(|_| plan.role == Role::Fuse)?;
        // A crash loop's back-off keeps the masters away long after the fault, and a wait that began then can end just after they are back.
        let wait_began = before(now, self.scenario.spec.parameters.client.retry_budget.0);
        if self.waits_to_mount(process) && self.core.last_end() > wait_began {
            return Some(Reason::NoQuorum);
        }
        // The removal of the pod that unmounted it needs a cause of its own.
        let mut nodes = self.cluster.kubernetes.iter().flat_map(|kubernetes| &kubernetes.nodes);
        nodes.any(|node| node.machine.was_displaced(pod)).then_some(Reason::Blocked)
    }

    /// A FUSE process gives up on the masters only before it mounts. After that it fails calls, and keeps running.
    fn waits_to_mount(&self, process: &Process) -> bool {
        let Some(container) = &process.container else { return false };

        let mut nodes = self.cluster.kubernetes.iter().flat_map(|kubernetes| &kubernetes.nodes);
        !nodes.any(|node| node.machine.has_mounted(container))
    }

    /// Events count as causes from `responds_since` on.
    fn exit_has_cause(&self, member: usize, process: &Process, responds_since: SimTime) -> bool {
        let (now, ledger, plan) = (self.now(), &self.faults.ledger, &self.cluster.members[member].plan);
        let struck = |layers: &[Layer], since| {
            ledger.during(since, now).any(|entry| {
                entry.effect.hits(&plan.name, process.host)
                    && entry.effect.layer().is_some_and(|layer| layers.contains(&layer))
            })
        };
        let no_masters =
            |from, until| self.core.is_out() || self.teardown().is_some() || ledger.blocked(from, until).is_some();
        let parameters = &self.scenario.spec.parameters;
        let by_rule = match plan.role {
            // It loses its volume, or must forget a cluster that is gone.
            Role::Master => {
                let detached = self
                    .cluster
                    .kubernetes
                    .iter()
                    .flat_map(|kubernetes| kubernetes.taken())
                    .any(|(.., at, forced)| *forced && now.since(*at) <= AFTERMATH);
                let votes = process.observer.look(|facts| facts.may_vote);
                detached
                    || ledger.during(before(now, AFTERMATH), now).any(|entry| match &entry.effect {
                        Effect::JournalDestroyed(_) => !votes,
                        Effect::RolledBack(_) => entry.from >= responds_since,
                        _ => false,
                    })
                    || ledger.find(&Effect::JournalDestroyed(plan.name.clone()), responds_since, now).is_some()
            }
            // It gives up on masters that are silent for its whole wait, which starts at its last heartbeat.
            Role::Worker => {
                let wait = parameters.worker.connect_retry.0;
                let latest_start = now.min(before(now, wait) + parameters.worker.heartbeat.0 + RESPONSE);
                now.elapsed() >= wait && no_masters(before(responds_since, wait), latest_start)
            }
            Role::Fuse => {
                let since = before(now, parameters.client.retry_budget.0 + REACTION);
                self.waits_to_mount(process) && no_masters(since, now)
            }
            Role::Control | Role::UnderStore | Role::ZooKeeper | Role::Node => false,
        };
        let needs_disk = match plan.role {
            Role::Control => false,
            // It reads only its configuration.
            Role::Fuse => self.waits_to_mount(process),
            _ => true,
        };

        by_rule
            || struck(&[Layer::Process, Layer::Power], before(now, SLICE))
            || (needs_disk && ledger.fails_disk(process.host, responds_since, now))
            || process.pod.as_ref().is_some_and(|pod| self.system.auditor.causes.is_removed(pod))
    }
}
