//! A cache that serves although some of its workers or FUSE processes cannot start, as a `PartialReady` runtime does.
//!
//! Only a shortfall that is there before any fault counts. The checks of recovery then ask for as many processes as have ever run at
//! once, so they still find a process that a fault has cost.

use std::sync::Arc;

use stormglass_kube::store::Object;

use super::{Runner, Simulated};
use crate::base::SimTime;
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::fault_ledger::Effect;
use crate::outcome::Phase;
use crate::scenario::target::Role;

/// How many processes the manifests want and the cluster has never been able to run.
#[derive(Debug, Default)]
pub(super) struct Shortfall {
    pub workers: usize,
    fuses: usize,
    /// If so, the workload's clients do without FUSE pods for the whole run.
    pub lacked_a_fuse: bool,
    /// Fluid 0.7 calls a dataset `Failed` while a worker is not ready, although the cache serves.
    pub fails_the_dataset: bool,
    /// Since when the cache has served without them.
    since: Option<SimTime>,
    /// The shortfall was accepted, or it is too late for one.
    is_decided: bool,
    /// The Pending worker pods that a scale-out has added before any fault, until they get a node. They are no members.
    surplus: Vec<String>,
}

impl Runner<'_, Simulated<'_>> {
    /// Called every second.
    pub(super) fn follow_shortfall(&mut self) {
        if self.cluster.kubernetes.is_none() {
            return;
        }

        let workers = self.not_running(Role::Worker);
        let fuses = if self.needs_fuse_pods() { self.not_running(Role::Fuse) } else { 0 };
        if self.system.shortfall.is_decided {
            let shortfall = &mut self.system.shortfall;
            shortfall.workers = shortfall.workers.min(workers);
            shortfall.fuses = shortfall.fuses.min(fuses);
            shortfall.fails_the_dataset &= shortfall.workers > 0 || !shortfall.surplus.is_empty();
            return self.follow_surplus();
        }

        if workers + fuses == 0 || self.has_been_disturbed() {
            self.system.shortfall.is_decided = true;
            return;
        }
        if !self.serves_without(workers, fuses) {
            self.system.shortfall.since = None;
            return;
        }

        // A pod may wait a while for a claim or a disk, and still start by itself.
        let now = self.now();
        if now.since(*self.system.shortfall.since.get_or_insert(now)) >= RESPONSE {
            self.system.shortfall = Shortfall {
                workers,
                fuses,
                lacked_a_fuse: fuses > 0,
                fails_the_dataset: !self.is_bound(),
                since: None,
                is_decided: true,
                surplus: Vec::new(),
            };
            self.note_shortfall();
        }
    }

    fn follow_surplus(&mut self) {
        let has_no_node = |pod: &Arc<Object>| pod.at("spec.nodeName").is_none();
        let set = self.scenario.runtime.flavor().worker(&self.scenario.runtime.metadata().name);
        let is_added = |pod: &&Arc<Object>| {
            let ordinal =
                pod.key.name.strip_prefix(&set).and_then(|rest| rest.strip_prefix('-')?.parse::<usize>().ok());
            ordinal.is_some_and(|ordinal| ordinal >= self.cluster.of(Role::Worker).len())
        };
        let pods = self.objects("pods");
        let (waiting, placed): (Vec<_>, Vec<_>) = pods.iter().filter(is_added).partition(|pod| has_no_node(pod));

        let shortfall = &mut self.system.shortfall;
        shortfall.surplus.retain(|name| !placed.iter().any(|pod| pod.key.name == *name));
        let new =
            Vec::from_iter(waiting.iter().map(|pod| &pod.key.name).filter(|name| !shortfall.surplus.contains(name)));
        if new.is_empty() || self.has_been_disturbed() {
            self.system.shortfall.since = None;
            return;
        }

        let now = self.now();
        if now.since(*self.system.shortfall.since.get_or_insert(now)) < RESPONSE {
            return;
        }
        for (pod, reason) in self.held_up_pods().into_iter().filter(|(pod, _)| new.contains(&pod)) {
            self.outcome.notes.insert(0, format!("pod {pod} is Pending: {reason}"));
            self.system.shortfall.surplus.push(pod);
        }
        self.system.shortfall.fails_the_dataset |= self.has_phase("Failed");
    }

    /// Whether a step may be the reason for a Pending pod. Such a pod must start after the heal.
    fn has_been_disturbed(&self) -> bool {
        let has_booted = self.phase.is_some_and(|(phase, _)| phase != Phase::Boot);
        let is_cordoned = |node: &Arc<Object>| node.at("spec.unschedulable").is_some_and(|value| value == true);

        // A written scenario that creates its cache by hand needs commands for that.
        has_booted && self.scenario.is_storm()
            || self.faults.ledger.entries.iter().any(|entry| entry.effect != Effect::Reconfigured)
            || self.objects("nodes").iter().any(is_cordoned)
    }

    fn not_running(&self, role: Role) -> usize {
        self.cluster.members[self.cluster.of(role)].iter().filter(|member| !member.running()).count()
    }

    /// Whether the cache serves with all other processes, and Kubernetes says why the missing ones have not started.
    fn serves_without(&self, workers: usize, fuses: usize) -> bool {
        let running_workers = self.cluster.of(Role::Worker).len() - workers;
        let has_a_mount = fuses < self.cluster.of(Role::Fuse).len();
        let is_set_up = self.is_bound() || workers > 0 && self.has_phase("Failed");
        if running_workers == 0 || !has_a_mount || !is_set_up || !self.leader_counts(running_workers) {
            return false;
        }

        let mut members = self.cluster.of(Role::Worker).chain(self.cluster.of(Role::Fuse));
        let has_ended = |index: usize| {
            let member = &self.cluster.members[index];
            member.incarnation > 0 && !member.running()
        };
        if members.any(has_ended) {
            return false;
        }

        // A pod that is Pending without a reason may only be pulling its image.
        let Some(kubernetes) = &self.cluster.kubernetes else { return false };
        let held_up = self.held_up_pods();
        self.objects("pods").iter().all(|pod| {
            let is_pending = pod.at("status.phase").is_some_and(|phase| phase == "Pending");
            let is_own = kubernetes.is_subject(&pod.key.namespace, &pod.key.name);
            !is_pending || !is_own || held_up.iter().any(|(name, _)| *name == pod.key.name)
        })
    }

    /// The names of the Pending pods that something holds up, each with the reason.
    fn held_up_pods(&self) -> Vec<(String, String)> {
        let pods = self.cluster.kubernetes.iter().flat_map(|kubernetes| kubernetes.pending_pods());
        pods.map(|(pod, reason)| (pod.trim_start_matches("pod/").to_owned(), reason)).collect()
    }

    fn note_shortfall(&mut self) {
        let mut notes = Vec::new();
        let Shortfall { workers, fuses, .. } = self.system.shortfall;
        for (role, missing, name) in [(Role::Worker, workers, "workers"), (Role::Fuse, fuses, "FUSE processes")] {
            let all = self.cluster.of(role).len();
            if missing > 0 {
                notes.push(format!("at {:.3} s the cache serves with {} of {all} {name}", self.now(), all - missing));
            }
        }
        if self.system.shortfall.fails_the_dataset {
            notes.push("this version of Fluid calls the dataset Failed until all workers are ready".into());
        }
        for (pod, reason) in self.held_up_pods() {
            notes.push(format!("pod {pod} is Pending: {reason}"));
        }

        // A terminal shows only the first notes.
        self.outcome.notes.splice(0..0, notes);
    }

    /// The objects that cannot settle because of the shortfall, by the names that the check of convergence gives them.
    pub(super) fn short_objects(&self) -> Vec<String> {
        let shortfall = &self.system.shortfall;
        if shortfall.workers + shortfall.fuses + shortfall.surplus.len() == 0 {
            return Vec::new();
        }

        let meta = self.scenario.runtime.metadata();
        let flavor = self.scenario.runtime.flavor();
        let held_up = self.held_up_pods();

        let mut objects = Vec::new();
        if shortfall.fails_the_dataset {
            objects.push(format!("dataset {}/{}", meta.namespace, meta.name));
        }
        for (set, missing) in
            [(flavor.worker(&meta.name), shortfall.workers), (flavor.fuse(&meta.name), shortfall.fuses)]
        {
            let own = held_up.iter().filter(|(pod, _)| pod.rsplit_once('-').is_some_and(|(owner, _)| owner == set));
            let (surplus, members): (Vec<_>, Vec<_>) = own.partition(|(pod, _)| shortfall.surplus.contains(pod));
            for (pod, _) in members.into_iter().take(missing).chain(surplus) {
                objects.push(format!("pod {}/{pod}", meta.namespace));
                objects.extend(
                    ["statefulset", "daemonset"].map(|kind| format!("status of {kind} {}/{set}", meta.namespace)),
                );
            }
        }
        objects
    }
}
