//! The hosts of a test as faults reach them. A member is a host, and a generation is the last process that started on it.

use std::any::Any;

use super::Sim;
use crate::base::{HostId, ProcessId, SimTime};
use crate::harness::inject::ledger::{Blocked, Layer, Ledger};
use crate::harness::inject::{Injector, Ledgered, Subject};
use crate::rt::signal::listens;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// Ends a fault of [`Sim::fault`], and returns its effects.
pub(super) type End = Box<dyn FnOnce(&Sim) -> u64>;

pub(super) struct Hosts<'s>(pub &'s Sim);

impl Hosts<'_> {
    fn processes(&self, member: usize, generation: u64) -> Vec<ProcessId> {
        let mut running = self.0.all_running(&self.name(member));
        running.retain(|process| u64::from(process.0) < generation);
        running
    }

    /// Returns the turns that frozen processes had missed when another fault ended them.
    fn forget_ended_freezes(&self, member: usize, generation: u64) -> u64 {
        let Some(glass) = self.0.lab.world.as_glass() else { return 0 };
        let mut turns = 0;

        self.0.freezes.borrow_mut().retain(|process, count| {
            let is_own = *count > 0 && u64::from(process.0) < generation;
            let lost = glass.turns_lost(self.host(member), *process).filter(|_| is_own);
            turns += lost.unwrap_or_default() as u64;
            lost.is_none()
        });
        turns
    }
}

impl Subject for Hosts<'_> {
    fn injector(&self) -> &Injector {
        &self.0.injector
    }

    fn lab(&self) -> Option<&Lab> {
        Some(&self.0.lab)
    }

    fn now(&self) -> SimTime {
        self.0.lab.now()
    }

    fn name(&self, member: usize) -> String {
        self.0.names.borrow()[member].clone()
    }

    fn host(&self, member: usize) -> HostId {
        self.0.with(&self.name(member), |host| host.id)
    }

    fn disks(&self, member: usize) -> Vec<DiskId> {
        self.0.with(&self.name(member), |host| host.disks())
    }

    fn runs(&self, member: usize) -> bool {
        !self.processes(member, u64::MAX).is_empty()
    }

    fn generation(&self, member: usize) -> u64 {
        self.0.with(&self.name(member), |host| host.latest).map_or(0, |process| u64::from(process.0) + 1)
    }

    fn kill(&mut self, member: usize, generation: u64) -> u64 {
        let killed = self.processes(member, generation);
        killed.iter().for_each(|process| self.0.lab.world.kill(*process));
        killed.len() as u64
    }

    fn terminate(&mut self, member: usize) -> u64 {
        let (asked, world) = (self.processes(member, u64::MAX), &self.0.lab.world);
        for process in &asked {
            if listens(*process) { world.terminate(*process) } else { world.kill(*process) }
        }
        asked.len() as u64
    }

    fn freeze(&mut self, member: usize) -> bool {
        let frozen = self.processes(member, u64::MAX);
        for process in &frozen {
            *self.0.freezes.borrow_mut().entry(*process).or_default() += 1;
            self.0.lab.world.freeze(*process);
        }
        !frozen.is_empty()
    }

    /// The last of several freezes that overlap counts the effects of all.
    fn thaw(&mut self, member: usize, generation: u64) -> u64 {
        let thaw = |process: ProcessId| {
            let mut freezes = self.0.freezes.borrow_mut();
            let left = freezes.entry(process).or_insert(1);
            *left -= 1;
            if *left == 0 { self.0.lab.world.thaw(process) as u64 } else { 0 }
        };
        let late_turns: u64 = self.processes(member, generation).into_iter().map(thaw).sum();
        late_turns + self.forget_ended_freezes(member, generation)
    }

    fn power_loss(&mut self, member: usize) -> u64 {
        let ran = self.processes(member, u64::MAX).len();
        self.0.lab.power_loss(self.host(member));
        self.0.with(&self.name(member), |host| host.power_losses += 1);
        ran as u64
    }

    /// Of several faults that keep a host down, the last one to end starts it.
    fn start(&mut self, member: usize, _: u64) {
        if !self.0.injector.blocks(member, &[Layer::Power]) {
            self.0.lab.world.power_on(self.host(member));
        }
        self.0.start(&self.name(member));
    }

    fn faults_loopback(&self) -> bool {
        true
    }

    fn finish(&mut self, end: Box<dyn Any>) -> u64 {
        end.downcast::<End>().map_or(0, |end| end(self.0))
    }
}

impl Ledgered for Hosts<'_> {
    type Effect = Blocked;

    fn ledger<R>(&mut self, change: impl FnOnce(&mut Ledger<Blocked>) -> R) -> R {
        change(&mut self.0.ledger.borrow_mut())
    }
}
