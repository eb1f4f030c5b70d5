//! A cache that ends without the workers that its clients need, as after `kubectl scale --replicas=0`.
//!
//! Its masters go on acknowledging changes, so the checks of recovery hold. If calls fail meanwhile, that is an outage all the same.

use stormglass_cache::wire::WriteType;

use super::{Runner, Simulated};
use crate::deployment::kubernetes::Part;
use crate::oracle::Verdict;
use crate::outcome::Outcome;
use crate::scenario::Scenario;
use crate::scenario::properties::durable_copies;
use crate::scenario::target::Role;

impl Runner<'_, Simulated<'_>> {
    /// Called every second.
    pub(super) fn follow_workers(&mut self) {
        if self.running_workers() >= self.system.needed_workers {
            self.system.lacks_workers_since = None;
        } else {
            let now = self.now();
            self.system.lacks_workers_since.get_or_insert(now);
        }
    }

    /// On Kubernetes it counts the workers that a scale-out has added, too.
    fn running_workers(&self) -> usize {
        let members = &self.cluster.members[self.cluster.of(Role::Worker)];
        let running_members = members.iter().filter(|member| member.running()).count();
        let kubernetes = self.cluster.kubernetes.as_ref().filter(|_| running_members < self.system.needed_workers);
        let Some(kubernetes) = kubernetes else { return running_members };

        let on_nodes = kubernetes.nodes.iter().map(|node| {
            node.machine.containers(|all| {
                let workers =
                    all.iter().filter(|container| container.runs() && matches!(container.part, Part::Worker(_)));
                workers
                    .filter(|worker| kubernetes.is_subject(&worker.spec.pod.namespace, &worker.spec.pod.name))
                    .count()
            })
        });
        on_nodes.sum()
    }

    /// Turns a pass into an outage, if the workers stayed away to the end and a client's call went unserved without them.
    pub(super) fn judge_lack_of_workers(&self, outcome: &mut Outcome) {
        let Some(since) = self.system.lacks_workers_since else { return };
        if self.torn_down() || !self.system.workload.recorder().stalls.has_unserved_call_after(since) {
            return;
        }

        let lack = match self.system.needed_workers {
            1 => "no worker runs".to_owned(),
            copies => format!("fewer workers run than the {copies} that `replication.durable` asks for"),
        };
        outcome.notes.insert(0, format!("from {since:.3} s to the end {lack}, and calls of clients fail"));
        outcome.coverage.within_tolerance = false;
        if outcome.verdict == Verdict::Pass {
            outcome.verdict = Verdict::ExpectedUnavailability;
        }
    }
}

/// How many workers it takes to write a file.
pub(super) fn needed_workers(scenario: &Scenario) -> usize {
    let copies = durable_copies(&scenario.runtime);
    let mut mounts = scenario.dataset.spec.mounts.iter();
    if copies > 1 && mounts.any(|mount| scenario.options_of(mount).write_type() == WriteType::AsyncThrough) {
        copies
    } else {
        1
    }
}
