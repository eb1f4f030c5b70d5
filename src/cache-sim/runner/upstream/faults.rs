//! Faults on the hosts of real Alluxio. The registry's kinds reach its JVMs; a fault that cannot is skipped, with the reason.

use std::any::Any;
use std::time::Duration;

use stormglass_cache::observe::MasterFacts;
use stormglass_kube::fluid::api::VolumeType;

use super::parts::Parts;
use super::{Signal, Upstream, has_jvm, logs};
use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Life};
use crate::faults::{self, Faults, cannot_restore, end_due, heal_all};
use crate::harness::inject::ledger::Ledger;
use crate::harness::inject::{Aim, Begun, Injector, Ledgered, Part, Rule, Subject, Way};
use crate::oracle::deadlines::{REST, SHORT};
use crate::oracle::fault_ledger::Effect;
use crate::runner::{Runner, System};
use crate::scenario::fault::Stop;
use crate::scenario::profile::GRACE;
use crate::scenario::properties::has_ufs_journal;
use crate::scenario::{Fault, Role, Scenario};
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// From a node's power to its containers, as in the simulated Kubernetes.
const NODE_START: Duration = Duration::from_secs(10);

const NO_SUCH_PROCESS: &str =
    "its target does not run; FUSE daemons need `access: mount`, and an under-store needs the simulated bucket";

/// The JVMs as faults reach them.
pub struct Site<'a, 'p> {
    system: &'a mut Upstream<'p>,
    cluster: &'a mut Cluster,
    faults: &'a mut Faults,
    scenario: &'a Scenario,
    /// The fault that begins now.
    cause: String,
}

/// The end of a deleted pod: its member, and the fault.
struct PodGoes(usize, String);

impl Site<'_, '_> {
    fn expose_blocks(&mut self, member: usize, cause: &str) {
        if self.cluster.members[member].plan.role == Role::Worker {
            let (files, now) = (self.system.place.files(member), self.now());
            self.system.losses.expose(&files, cause, now);
        }
    }

    /// As the kubelet does it: SIGTERM, and SIGKILL after the grace period. Then a new pod starts, with new `emptyDir` volumes.
    fn delete_pods(&mut self, members: &[usize]) -> Begun {
        let mut parts = Vec::new();
        for &member in members {
            let ignored = self.cluster.members[member].plan.role == Role::Master && self.scenario.has_master_scripts();
            if !ignored {
                self.terminate(member);
            }
            let until = self.now() + if ignored { GRACE } else { SHORT };
            let goes = PodGoes(member, self.cause.clone());
            parts.push(Part::for_good(member, Some(until), |subject| subject.finish(Box::new(goes))));
        }
        Begun::at_once("pods deleted", members.len() as u64).with(parts)
    }

    fn replace_pod(&mut self, PodGoes(member, cause): PodGoes) {
        self.kill(member, self.generation(member));
        let (runtime, now) = (&self.scenario.runtime, self.now());
        let is_master = self.cluster.members[member].plan.role == Role::Master;
        let on_empty_dir = match is_master {
            true => !self.scenario.journal_is_on_a_volume(),
            false => runtime.tieredstore().levels.iter().any(|level| level.volume_type == VolumeType::EmptyDir),
        };
        if on_empty_dir {
            self.expose_blocks(member, &cause);
            self.system.place.wipe(member);
            self.cluster.members[member].storage += 1;
            is_master.then(|| self.system.losses.erase(member, &cause, now));
        }
        self.system.restarts.insert(member, now + SHORT);
    }

    /// The masters among the members, if they have their journals on a volume or on a host's own disk.
    fn with_volumes(&self, members: &[usize]) -> Vec<usize> {
        let has_one = self.scenario.spec.kubernetes.is_none() || self.scenario.journal_is_on_a_volume();
        self.cluster.of(Role::Master).filter(|master| has_one && members.contains(master)).collect()
    }

    fn snapshot(&mut self, members: &[usize], name: &str) -> Begun {
        let (number, now, mut masters) = (self.system.snapshots.len(), self.now(), self.with_volumes(members));
        masters.retain(|&own| self.system.place.snapshot(own, number, self.cluster.members[own].life == Life::Up));
        (!masters.is_empty()).then(|| self.system.losses.snapshot(name, now));
        self.system.snapshots.push((name.into(), masters.clone()));
        Begun::at_once("snapshots taken", masters.len() as u64)
    }

    fn restore(&mut self, members: &[usize], name: &str) -> Begun {
        let ((number, mut masters), now) = (self.system.snapshot_of(members, name), self.now());
        masters.retain(|&master| self.system.place.restore(master, number));
        masters.iter().for_each(|&master| self.cluster.members[master].storage += 1);
        self.system.losses.restore(masters.len(), name, &self.cause, now);
        Begun::at_once("volumes put back", masters.len() as u64)
    }
}

impl Subject for Site<'_, '_> {
    fn injector(&self) -> &Injector {
        &self.faults.injector
    }

    fn lab(&self) -> Option<&Lab> {
        self.system.place.lab()
    }

    fn now(&self) -> SimTime {
        self.system.place.now()
    }

    fn name(&self, member: usize) -> String {
        self.cluster.members[member].plan.name.clone()
    }

    fn host(&self, member: usize) -> HostId {
        self.cluster.members[member].host
    }

    fn disks(&self, member: usize) -> Vec<DiskId> {
        Vec::from_iter(self.cluster.members[member].disk)
    }

    fn runs(&self, member: usize) -> bool {
        self.cluster.members[member].running()
    }

    fn generation(&self, member: usize) -> u64 {
        self.cluster.members[member].incarnation.into()
    }

    fn kill(&mut self, member: usize, generation: u64) -> u64 {
        if self.generation(member) != generation || !self.runs(member) {
            return 0;
        }
        self.cluster.set_life(member, Life::Stopped);
        if self.scenario.spec.kubernetes.is_some() {
            self.system.restarts.insert(member, self.now() + SHORT);
        }
        self.system.place.signal(member, Signal::Kill)
    }

    fn terminate(&mut self, member: usize) -> u64 {
        let asked = self.system.place.signal(member, Signal::Terminate);
        self.cluster.members[member].ending |= asked > 0;
        asked
    }

    fn freeze(&mut self, member: usize) -> bool {
        let frozen =
            self.cluster.members[member].life == Life::Up && self.system.place.signal(member, Signal::Stop) > 0;
        if frozen {
            self.cluster.set_life(member, Life::Frozen);
        }
        frozen
    }

    fn thaw(&mut self, member: usize, generation: u64) -> u64 {
        if (self.generation(member), self.cluster.members[member].life) != (generation, Life::Frozen) {
            // It ended before it could go on.
            return 1;
        }
        self.cluster.set_life(member, Life::Up);
        self.system.place.signal(member, Signal::Continue)
    }

    fn power_loss(&mut self, member: usize) -> u64 {
        if self.cluster.members[member].life == Life::Dark {
            return 0;
        }
        self.expose_blocks(member, &self.cause.clone());
        self.system.place.power_loss(member);
        self.system.restarts.remove(&member);
        self.cluster.set_life(member, Life::Dark);
        1
    }

    fn start(&mut self, member: usize, generation: u64) {
        if self.generation(member) != generation || self.runs(member) {
            return;
        }
        if self.cluster.members[member].life == Life::Dark && self.scenario.spec.kubernetes.is_some() {
            self.cluster.set_life(member, Life::Stopped);
            self.system.restarts.insert(member, self.now() + NODE_START);
            return;
        }
        self.system.restarts.remove(&member);
        let own = &mut self.cluster.members[member];
        (own.incarnation, own.ending, own.quit) = (own.incarnation + 1, false, false);
        own.observer.replace(MasterFacts { cluster: Some(self.system.losses.formats()), ..logs::at_start() });
        self.system.registered.remove(&member);
        let backup = self.system.start_from.clone().map(|uri| ("master.journal.init.from.backup".into(), uri));
        match has_jvm(&own.plan).then(|| self.system.place.start(member, Vec::from_iter(backup))) {
            Some(Err(error)) => self.system.crashes.push(format!("{} cannot be started: {error}", own.plan.name)),
            _ => self.cluster.set_life(member, Life::Up),
        }
    }

    fn impose(&mut self, way: Way, fault: usize, rule: Rule) {
        match self.system.place.lab() {
            Some(lab) => faults::Site { lab, cluster: self.cluster, faults: self.faults }.impose(way, fault, rule),
            None => _ = self.system.place.cut(way, true),
        }
    }

    fn lift(&mut self, way: Way, fault: usize, rule: Rule) -> u64 {
        match self.system.place.lab() {
            Some(lab) => faults::Site { lab, cluster: self.cluster, faults: self.faults }.lift(way, fault, rule),
            None => self.system.place.cut(way, false),
        }
    }

    fn finish(&mut self, end: Box<dyn Any>) -> u64 {
        if let Ok(goes) = end.downcast::<PodGoes>() {
            self.replace_pod(*goes);
        }
        0
    }
}

impl Ledgered for Site<'_, '_> {
    type Effect = Effect;

    fn ledger<R>(&mut self, change: impl FnOnce(&mut Ledger<Effect>) -> R) -> R {
        change(&mut self.faults.ledger)
    }
}

/// Why real Alluxio cannot suffer this fault.
fn refusal(cluster: &Cluster, parts: Parts, is_live: bool, fault: &Fault, aim: &Aim) -> Option<&'static str> {
    let fuses = cluster.of(Role::Fuse);
    let role = |member: &usize| cluster.members[*member].plan.role;
    let can_be_hit = |member: &usize| parts.has(role(member));
    let some_clients = |side: &Vec<usize>| {
        !parts.mount && (1..fuses.len()).contains(&side.iter().filter(|member| fuses.contains(member)).count())
    };
    let has_links = |side: &Vec<usize>| side.iter().any(|member| can_be_hit(member) || role(member) == Role::Fuse);
    let is_anywhere = matches!(
        fault,
        Fault::Kill(_)
            | Fault::Terminate(_)
            | Fault::Freeze(_)
            | Fault::PowerLoss(_)
            | Fault::Partition(_)
            | Fault::DeletePod(_)
            | Fault::SnapshotVolumes(_)
            | Fault::RestoreVolumes(_)
    );
    match fault {
        Fault::Restart(restart) if restart.new_address => Some("a host keeps its address"),
        _ if fault.is_remedy() => None,
        Fault::StoreFails(_) if parts.buckets => None,
        Fault::StoreFails(_) | Fault::Overwrite(_) | Fault::BitRot(_) => {
            Some("it needs our own cache or its under-stores")
        }
        _ if is_live && !is_anywhere => {
            Some("live runs have signals, power losses, partitions and faults on volumes only")
        }
        Fault::SnapshotVolumes(_) | Fault::RestoreVolumes(_)
            if cluster.kubernetes.is_none() && aim.members.iter().any(|member| role(member) != Role::Master) =>
        {
            Some("here only the masters' disks have snapshots")
        }
        _ if fault.action().is_none() && !is_anywhere && cluster.kubernetes.is_none() => Some("it needs Kubernetes"),
        _ if fault.link().is_none() => (!aim.members.iter().all(can_be_hit)).then_some(NO_SUCH_PROCESS),
        _ if some_clients(&aim.members) || some_clients(&aim.peers) => Some("all clients share one host"),
        _ => (!has_links(&aim.members) || !has_links(&aim.peers)).then_some("the under-store has no links"),
    }
}

impl<'p> Runner<'_, Upstream<'p>> {
    fn site(&mut self, cause: String) -> Site<'_, 'p> {
        Site {
            system: &mut self.system,
            cluster: &mut self.cluster,
            faults: &mut self.faults,
            scenario: self.scenario,
            cause,
        }
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        let mut aim = self.faults.aim(&self.cluster, fault, self.watch.last_leader(), &mut self.chance);
        self.aim_at_running_daemons(&mut aim.members);
        self.aim_at_running_daemons(&mut aim.peers);
        let restores = || match fault {
            Fault::RestoreVolumes(image) if self.scenario.spec.kubernetes.is_none() => {
                cannot_restore(&self.cluster, &self.system.snapshot_of(&aim.members, &image.name).1)
            }
            _ => None,
        };
        if let Some(why) =
            refusal(&self.cluster, self.system.parts, self.system.place.lab().is_none(), fault, &aim).or_else(restores)
        {
            // A storm draws FUSE processes too, and nobody has asked for those.
            let only_fuse = aim.members.iter().all(|member| self.cluster.of(Role::Fuse).contains(member));
            if self.system.is_drawn && why == NO_SUCH_PROCESS && only_fuse {
                return self.outcome.notes.push(format!("the storm's `{fault}` is left out: {why}"));
            }
            self.system.trace("fault", format!("{fault} skipped: {why}"));
            return self.skip(fault.into(), why);
        }

        // No disk is replaced under a process, so the masters on the volumes end first. The kubelet restarts them.
        if let Fault::RestoreVolumes(image) = fault
            && !self.faults.running_holders(&self.cluster, &image.name, &aim.members).is_empty()
        {
            self.inject(&Fault::Kill(Stop { target: image.target.clone(), restart_after: None }));
        }

        let members = &self.cluster.members;
        let is_hit = |worker: usize| aim.members.iter().any(|aimed| members[*aimed].host == members[worker].host);
        let mut workers = self.cluster.of(Role::Worker).filter(|worker| members[*worker].running());
        if matches!(fault, Fault::PowerLoss(_)) && workers.any(is_hit) {
            self.system.worker_power_losses.push(self.system.place.now());
        }
        let drops_unsynced =
            matches!(fault, Fault::PowerLoss(_) | Fault::SnapshotVolumes(_)) && self.system.place.lab().is_some();
        if drops_unsynced && has_ufs_journal(&self.scenario.runtime) && self.cluster.of(Role::Master).any(is_hit) {
            if matches!(fault, Fault::PowerLoss(_)) {
                self.system.causes.note_unsynced(self.system.place.now());
            } else {
                self.system.causes.unsynced_snapshots.push(self.system.place.now());
            }
        }

        if self.system.pods.is_some() {
            // A restart would start our own programs on the others.
            let restarts = matches!(fault, Fault::Restart(_));
            aim.members.retain(|member| !restarts || self.system.parts.has(self.cluster.members[*member].plan.role));
            self.inject_on_pods(fault, &aim);
        } else {
            faults::inject(&mut self.site(fault.to_string()), fault, &aim, |site, _| match fault {
                Fault::DeletePod(_) => site.delete_pods(&aim.members),
                Fault::SnapshotVolumes(image) => site.snapshot(&aim.members, &image.name),
                Fault::RestoreVolumes(image) => site.restore(&aim.members, &image.name),
                _ => {
                    aim.members.iter().for_each(|&member| site.start(member, site.generation(member)));
                    Begun::default()
                }
            });
        }
        self.note_injected(fault, &aim.members);
    }

    /// Notes the JVMs that have ended, ends the faults that are due, and starts the processes that are.
    pub(super) fn follow_hosts(&mut self, now: SimTime) {
        for (index, how) in self.system.place.exits() {
            self.cluster.set_life(index, Life::Stopped);
            let disk_fails = !self.cluster.members[index].ending && self.note_exit(index, &how, now);
            if self.scenario.spec.kubernetes.is_some() || disk_fails {
                self.system.restarts.insert(index, now + if disk_fails { REST } else { SHORT });
            }
        }
        if let Some(lab) = self.system.place.lab() {
            self.faults.injector.start_clocks(lab, &mut self.faults.ledger, now);
        }
        let ended = end_due(&mut self.site(String::new()));
        self.note_ended(&ended);
        let due = Vec::from_iter(self.system.restarts.iter().filter(|(_, at)| **at <= now).map(|(member, _)| *member));
        let site = &mut self.site(String::new());
        due.into_iter().for_each(|member| site.start(member, site.generation(member)));
    }

    /// Ends every fault, and starts whatever does not run.
    pub(super) fn heal_hosts(&mut self) {
        let members = self.cluster.members.len();
        heal_all(&mut self.site(String::new()), members);
    }
}
