//! The simulated cache as faults reach it. A generation is a member's incarnation.

use std::any::Any;

use super::{Faults, Part};
use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Life, block_files};
use crate::harness::inject::ledger::{Layer, Ledger};
use crate::harness::inject::{Injector, Ledgered, Subject};
use crate::oracle::Damage;
use crate::oracle::fault_ledger::Effect;
use crate::scenario::Role;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// Where faults begin and end.
pub struct Site<'a> {
    /// The world.
    pub lab: &'a Lab,
    /// The cluster that is hit.
    pub cluster: &'a mut Cluster,
    /// What other faults are doing to it.
    pub faults: &'a mut Faults,
}

type End = Box<dyn FnOnce(&mut Site<'_>)>;

/// A part whose end needs the cluster.
pub(super) fn part(member: usize, end: impl FnOnce(&mut Site<'_>) + 'static) -> Part {
    Part::own(member, Box::new(end) as End)
}

impl Subject for Site<'_> {
    fn injector(&self) -> &Injector {
        &self.faults.injector
    }

    fn lab(&self) -> Option<&Lab> {
        Some(self.lab)
    }

    fn now(&self) -> SimTime {
        self.lab.now()
    }

    fn name(&self, member: usize) -> String {
        self.cluster.members[member].plan.name.clone()
    }

    fn host(&self, member: usize) -> HostId {
        self.cluster.members[member].host
    }

    /// A kubelet's disk is that of its node.
    fn disks(&self, member: usize) -> Vec<DiskId> {
        let root = || self.lab.disks.mounts(self.host(member)).into_iter().find(|(at, _)| at == "/");
        Vec::from_iter(self.cluster.members[member].disk.or_else(|| root().map(|(_, disk)| disk)))
    }

    fn runs(&self, member: usize) -> bool {
        self.cluster.members[member].running()
    }

    fn generation(&self, member: usize) -> u64 {
        self.cluster.members[member].incarnation.into()
    }

    fn kill(&mut self, member: usize, generation: u64) -> u64 {
        (self.generation(member) == generation && self.cluster.kill(self.lab, member)).into()
    }

    fn terminate(&mut self, member: usize) -> u64 {
        self.cluster.terminate(self.lab, member).into()
    }

    fn freeze(&mut self, member: usize) -> bool {
        self.cluster.freeze(self.lab, member)
    }

    fn thaw(&mut self, member: usize, generation: u64) -> u64 {
        let frozen = (self.generation(member), self.cluster.members[member].life) == (generation, Life::Frozen);
        // Otherwise it ended before it could go on: its turns never came.
        if frozen { self.cluster.thaw(self.lab, member) } else { 1 }
    }

    fn power_loss(&mut self, member: usize) -> u64 {
        if self.cluster.members[member].memory {
            let (worker, at) = (self.name(member), self.now());
            let lost = block_files(self.lab, self.cluster, member).into_iter();
            self.faults.damage.extend(lost.map(|file| Damage { worker: worker.clone(), block: file.block, at }));
        }
        self.cluster.power_loss(self.lab, member).into()
    }

    fn start(&mut self, member: usize, generation: u64) {
        if self.generation(member) == generation {
            self.cluster.start(self.lab, member);
        }
    }

    fn machine(&self, member: usize) -> usize {
        self.cluster.of(Role::Node).find(|&node| self.host(node) == self.host(member)).unwrap_or(member)
    }

    fn is_blocked(&self, layer: Layer, member: usize, host: HostId, generation: u64) -> Option<bool> {
        match layer {
            Layer::Process => Some(self.generation(member) == generation),
            Layer::Power => Some(self.cluster.members.iter().any(|own| own.host == host && own.life == Life::Dark)),
            _ => None,
        }
    }

    fn finish(&mut self, end: Box<dyn Any>) -> u64 {
        if let Ok(end) = end.downcast::<End>() {
            end(self);
        }
        0
    }
}

impl Ledgered for Site<'_> {
    type Effect = Effect;

    fn ledger<R>(&mut self, change: impl FnOnce(&mut Ledger<Effect>) -> R) -> R {
        change(&mut self.faults.ledger)
    }
}
