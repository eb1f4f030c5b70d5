//! Real Alluxio on the simulated Kubernetes: Fluid sets it up, its members follow their pods, and faults are those of our own cache.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use super::containers::{Containers, Event};
use super::{Upstream, logs};
use crate::base::SimTime;
use crate::deployment::cluster::by_disk;
use crate::deployment::kubernetes::{DRAIN_HELD_UP, Kubernetes};
use crate::harness::inject;
use crate::oracle::observation::{self, MasterObservation};
use crate::runner::fluid::NODES_WITHIN;
use crate::runner::{End, Runner};
use crate::scenario::journal::JournalPlace;
use crate::scenario::{Fault, Role, Run};

/// Fluid must have bound the dataset within this.
const BOUND_WITHIN: Duration = Duration::from_secs(600);

/// The words of the `kubectl` commands that can remove a pod.
const CHANGING_VERBS: &str = "apply delete drain patch replace restart scale set taint undo";

pub struct Pods {
    pub containers: Rc<Containers>,
    /// The pod of each member that is being deleted, by its UID, and the cause at the time of the deletion.
    deletions: BTreeMap<usize, (String, Option<String>)>,
    /// The pods whose journals the oracles know to be gone.
    erased: BTreeSet<String>,
    /// The containers of the FUSE daemons that ran at the last look.
    daemons: BTreeSet<String>,
    /// The last fault or command that could have moved each member.
    causes: BTreeMap<usize, String>,
    /// The storage of each master, when its container last started.
    journals: BTreeMap<usize, u32>,
    /// The files that each worker had when it last stopped.
    blocks: BTreeMap<usize, Vec<String>>,
}

impl Pods {
    pub const fn new(containers: Rc<Containers>) -> Self {
        Self {
            containers,
            deletions: BTreeMap::new(),
            erased: BTreeSet::new(),
            daemons: BTreeSet::new(),
            causes: BTreeMap::new(),
            journals: BTreeMap::new(),
            blocks: BTreeMap::new(),
        }
    }
}

/// Whether a fault on members of these roles can make Kubernetes replace a pod: it evicts one, or hides its node from the control plane.
fn can_move_pods(fault: &Fault, mut roles: impl Iterator<Item = Role>) -> bool {
    matches!(fault, Fault::DeletePod(_) | Fault::Drain(_) | Fault::Taint(_) | Fault::PowerLoss(_))
        || !fault.is_remedy() && roles.any(|role| matches!(role, Role::Node | Role::Control))
}

impl Runner<'_, Upstream<'_>> {
    /// Creates Fluid and the manifests, and starts the clients' JVM. Creates the application once the dataset is bound.
    pub(super) fn boot_pods(&mut self) -> Result<(), End> {
        let (Some(spec), Some(pods)) = (&self.scenario.spec.kubernetes, &self.system.pods) else { return Ok(()) };
        let containers = pods.containers.clone();
        if let Some(lab) = self.system.place.lab().filter(|_| self.system.parts.buckets) {
            for store in self.cluster.of(Role::UnderStore) {
                self.cluster.start(lab, store);
            }
        }
        self.install_fluid(spec, NODES_WITHIN)?;
        self.create_manifests()?;

        // Fluid mounts the buckets through the clients' JVM.
        if self.wait_for(BOUND_WITHIN, |_| containers.knows_the_masters())? {
            self.system.place.spawn(containers.clients(&self.scenario.dataset.metadata.namespace));
        }
        if !self.wait_for(BOUND_WITHIN, |run| run.is_bound() || run.system.has_crashed())? || !self.is_bound() {
            self.show("kubectl get pod -A -o wide")?;
            return Err(End::Stuck("the dataset was not bound".into()));
        }
        if self.system.parts.mount { self.create_application() } else { Ok(()) }
    }

    /// Whether the member's pod exists, and is not being deleted.
    pub(super) fn has_pod(&self, member: usize) -> bool {
        let Some(uid) = &self.cluster.members[member].pod else { return false };
        self.objects("pods").iter().any(|pod| pod.uid() == uid && !pod.is_deleting())
    }

    /// Keeps the cause of each deletion, since later faults have no part in what the pod loses.
    fn follow_deletions(&mut self, now: SimTime) {
        for index in self.cluster.of(Role::Master).chain(self.cluster.of(Role::Worker)) {
            let member = &self.cluster.members[index];
            let Some(uid) = member.pod.clone().filter(|_| !self.has_pod(index)) else { continue };
            let Some(pods) = &mut self.system.pods else { return };
            if pods.deletions.get(&index).is_none_or(|(known, _)| *known != uid) {
                pods.deletions.insert(index, (uid.clone(), pods.causes.get(&index).cloned()));
            }

            // The journal is gone now, though the next pod may start much later. Until then, other masters may begin a new cluster.
            if member.plan.role == Role::Master
                && !member.running()
                && pods.erased.insert(uid)
                && !self.scenario.journal_is_on_a_volume()
                && let Some(last) = self.watch.masters.iter().rfind(|seen| seen.name == member.plan.name).cloned()
            {
                let empty = MasterObservation {
                    at: now,
                    storage: member.storage + 1,
                    term: 0,
                    role: observation::Role::Follower,
                    acks_writes: false,
                    ..last
                };
                self.watch.masters.push(empty);
            }
        }
    }

    fn follow_daemons(&mut self, now: SimTime) {
        let Some(pods) = &mut self.system.pods else { return };
        let running = self.cluster.members[self.cluster.of(Role::Fuse)].iter().filter(|member| member.running());
        let ran = std::mem::replace(&mut pods.daemons, running.filter_map(|member| member.container.clone()).collect());
        if !ran.is_subset(&pods.daemons) {
            self.system.closes.daemon_ends.push(now);
        }
        self.replace_disconnected_application();
    }

    /// The files in a worker's tiers.
    pub(super) fn files_of(&self, member: usize) -> Vec<String> {
        if !self.system.parts.pods {
            return self.system.place.files(member);
        }

        let (member, Some(lab)) = (&self.cluster.members[member], self.system.place.lab()) else { return Vec::new() };
        let on_disk = |(disk, tiers): (_, Vec<String>)| {
            lab.disks.look(disk, |files| Vec::from_iter(tiers.iter().flat_map(|tier| files.statuses(tier).into_keys())))
        };
        by_disk(lab, member.host, &member.store).into_iter().flat_map(on_disk).flatten().collect()
    }

    fn running_workers(&self) -> Vec<usize> {
        self.cluster.of(Role::Worker).filter(|worker| self.cluster.members[*worker].running()).collect()
    }

    /// Carries out what the kubelets have ordered, and takes in what the containers have done.
    pub(super) fn follow_containers(&mut self, now: SimTime) {
        let ran = self.running_workers();
        let (Some(lab), Some(pods)) = (self.system.place.lab(), &self.system.pods) else { return };
        self.faults.injector.start_clocks(lab, &mut self.faults.ledger, now);
        self.cluster.serve(lab);
        let (events, ended) = (pods.containers.events(), self.faults.expire(lab, &mut self.cluster, now));
        self.note_ended(&ended);
        if self.cluster.kubernetes.as_mut().is_some_and(Kubernetes::give_up_drains) {
            self.outcome.notes.push(DRAIN_HELD_UP.into());
        }
        if let Some(kubernetes) = &mut self.cluster.kubernetes {
            kubernetes.note_tolerated_taints(&mut self.outcome.notes);
        }
        self.cluster.kubernetes.as_mut().map(|kubernetes| kubernetes.retry_drains(now));
        let stopped = ran.into_iter().filter(|worker| !self.cluster.members[*worker].running());
        let files = Vec::from_iter(stopped.map(|worker| (worker, self.files_of(worker))));
        self.system.pods.iter_mut().for_each(|pods| pods.blocks.extend(files.clone()));
        self.follow_deletions(now);
        self.follow_daemons(now);
        for (container, event) in events {
            if let Event::Logged(line) = &event {
                self.system.closes.read(line, now);
            }
            let member = self.cluster.members.iter().position(|own| own.container.as_ref() == Some(&container));
            match (event, member) {
                (Event::CannotStart(note), _) if !self.outcome.notes.contains(&note) => self.outcome.notes.push(note),
                (Event::Started, Some(member)) => self.container_started(member, now),
                (Event::Logged(line), Some(member)) => self.read_log(member, &line),
                (Event::Exited { how, .. }, Some(member)) => _ = self.note_exit(member, &how, now),
                (Event::Exited { name, how }, None) => {
                    self.system.crashes.push(format!("{name} exited at {now:.3} s: {how}"))
                }
                _ => {}
            }
        }
    }

    /// A master may have another journal now, and a worker may lack blocks. Without a cause, neither excuses a loss.
    fn container_started(&mut self, index: usize, now: SimTime) {
        let (files, member) = (self.files_of(index), &mut self.cluster.members[index]);
        let Upstream { pods: Some(pods), losses, registered, exits, .. } = &mut self.system else { return };
        member.quit = false;
        exits.errors.remove(&index);
        member.observer.replace(logs::at_start());
        registered.remove(&index);
        let before = pods.journals.insert(index, member.storage).filter(|_| member.plan.role == Role::Master);
        let replaced = before.is_some_and(|before| before != member.storage);
        let name = |path: &String| path.rsplit('/').next().map(String::from);
        let mut missing = pods.blocks.remove(&index).unwrap_or_default();
        missing.retain(|path| files.iter().all(|own| name(own) != name(path)));
        // A container may restart in its old pod before that goes, so a cause stays until it has had its effect.
        let cause = (replaced || !missing.is_empty()).then(|| {
            let latest = pods.causes.remove(&index);
            pods.deletions.remove(&index).and_then(|(_, cause)| cause).or(latest)
        });
        match (member.plan.role, cause.flatten()) {
            (Role::Master, Some(cause)) => losses.erase(index, &cause, now),
            (_, Some(cause)) => losses.expose(&missing, &cause, now),
            (_, None) => {}
        }
    }

    pub(super) fn inject_on_pods(&mut self, fault: &Fault, aim: &inject::Aim) {
        let (cause, now) = (fault.to_string(), self.now());
        self.follow_deletions(now);
        let workers = Vec::from_iter(self.cluster.of(Role::Worker).map(|worker| (worker, self.files_of(worker))));
        let storage = Vec::from_iter(self.cluster.of(Role::Master).map(|master| self.cluster.members[master].storage));
        let ran = self.running_workers();
        let Upstream { place, pods: Some(pods), losses, .. } = &mut self.system else { return };
        let Some(lab) = place.lab() else { return };
        self.faults.inject_at(lab, &mut self.cluster, (fault, aim), &mut self.chance);
        let members = &self.cluster.members;
        // A deletion hits only its pod, and the other faults all pods of a node.
        let is_hit = |member: &usize| match fault {
            Fault::DeletePod(_) => aim.members.contains(member),
            _ => aim.members.iter().any(|aimed| members[*aimed].host == members[*member].host),
        };
        let roles = aim.members.iter().chain(&aim.peers).map(|member| members[*member].plan.role);
        // A journal that is on no volume goes with any restart of its container.
        let may_restart_on_new_journal =
            !fault.is_remedy() && matches!(self.scenario.runtime.journal_place(), JournalPlace::Container(_));
        if can_move_pods(fault, roles) || may_restart_on_new_journal {
            pods.causes.extend((0..members.len()).filter(is_hit).map(|member| (member, cause.clone())));
        }
        for (worker, files) in workers.into_iter().filter(|(worker, _)| !members[*worker].running()) {
            (matches!(fault, Fault::PowerLoss(_)) && is_hit(&worker)).then(|| losses.expose(&files, &cause, now));
            pods.blocks.extend(ran.contains(&worker).then_some((worker, files)));
        }
        let masters = self.cluster.of(Role::Master);
        match fault {
            Fault::SnapshotVolumes(image) if aim.members.iter().any(|member| masters.contains(member)) => {
                losses.snapshot(&image.name, now);
            }
            Fault::RestoreVolumes(image) => {
                let restored = Vec::from_iter(masters.filter(|master| members[*master].storage != storage[*master]));
                pods.journals.extend(restored.iter().map(|master| (*master, members[*master].storage)));
                losses.restore(restored.len(), &image.name, &cause, now);
            }
            _ => {}
        }
    }

    /// Runs a line of `kubectl`. Any pod may move after one that changes something.
    pub(super) fn kubectl(&mut self, run: &Run) -> Result<(), End> {
        let (line, members) = (run.command.to_string(), 0..self.cluster.members.len());
        let changes = line.split_whitespace().any(|word| CHANGING_VERBS.split(' ').any(|verb| verb == word));
        let causes = members.filter(|_| changes).map(|member| (member, line.clone()));
        if let Some(pods) = &mut self.system.pods {
            pods.causes.extend(causes);
        }
        self.show_as(run.name.as_ref().unwrap_or(&line), &line)
    }

    /// Ends every fault, and gives every node its power and its kubelet back.
    pub(super) fn heal_pods(&mut self) {
        let Some(lab) = self.system.place.lab() else { return };
        self.faults.end_all(lab, &mut self.cluster);
        for member in 0..self.cluster.members.len() {
            if self.system.parts.has(self.cluster.members[member].plan.role) {
                self.cluster.thaw(lab, member);
                self.cluster.start(lab, member);
            }
        }
    }
}
