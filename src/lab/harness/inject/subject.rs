//! What faults can reach of a system under test.

use std::any::Any;

use super::ledger::{Blocked, Layer, Ledger};
use super::{Injector, Rule, Way};
use crate::base::{HostId, SimTime};
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// A system under test. Its members are numbered: the processes of the cache, or the hosts and pods of a user's test.
///
/// A *generation* names what runs on a member now, so that the end of a fault leaves later processes alone.
pub trait Subject {
    /// Its faults.
    fn injector(&self) -> &Injector;
    /// The simulated world; none in a live run.
    fn lab(&self) -> Option<&Lab>;
    /// The time of the run.
    fn now(&self) -> SimTime;
    /// A member's name.
    fn name(&self, member: usize) -> String;
    /// The host that it is on now.
    fn host(&self, member: usize) -> HostId;
    /// The disks that hold its data.
    fn disks(&self, member: usize) -> Vec<DiskId>;
    /// Whether a process of it exists, frozen or not.
    fn runs(&self, member: usize) -> bool;
    /// Its current generation.
    fn generation(&self, member: usize) -> u64;

    /// Kills what is left of a generation. Returns how many processes that were.
    fn kill(&mut self, member: usize, generation: u64) -> u64;
    /// Sends SIGTERM. Returns how many processes got it.
    fn terminate(&mut self, member: usize) -> u64;
    /// Pauses the member. Returns whether a thaw is needed.
    fn freeze(&mut self, member: usize) -> bool;
    /// Ends one pause of a generation. Returns what the pause delayed.
    fn thaw(&mut self, member: usize, generation: u64) -> u64;
    /// Cuts the power of the member's host. Returns how much that stopped.
    fn power_loss(&mut self, member: usize) -> u64;
    /// Gives the member power and starts it, unless a later generation has started.
    fn start(&mut self, member: usize, generation: u64);

    /// The member whose start gives this one its power back: the node of a pod.
    fn machine(&self, member: usize) -> usize {
        member
    }

    /// Whether a fault between two members on one host hits that host's loopback.
    fn faults_loopback(&self) -> bool {
        false
    }

    /// Puts a fault's rule on one direction of a link.
    fn impose(&mut self, way: Way, fault: usize, rule: Rule) {
        if let Some(lab) = self.lab() {
            self.injector().overlaps(|overlaps| overlaps.impose(lab, (way.from, way.to), fault, rule));
        }
    }

    /// Takes that rule off. Returns the effects that the world's counters do not show.
    fn lift(&mut self, way: Way, fault: usize, rule: Rule) -> u64 {
        if let Some(lab) = self.lab() {
            self.injector().overlaps(|overlaps| overlaps.lift(lab, (way.from, way.to), fault, rule));
        }
        0
    }

    /// Whether a ledger entry still holds. None if it holds for as long as its fault.
    fn is_blocked(&self, _layer: Layer, _member: usize, _host: HostId, _generation: u64) -> Option<bool> {
        None
    }

    /// Runs what the system gave to [`Part::own`](super::Part::own), and returns its effects.
    fn finish(&mut self, _end: Box<dyn Any>) -> u64 {
        0
    }
}

/// A [`Subject`] with its ledger.
pub trait Ledgered: Subject {
    /// What its ledger holds.
    type Effect: From<Blocked>;

    /// Changes the ledger.
    fn ledger<R>(&mut self, change: impl FnOnce(&mut Ledger<Self::Effect>) -> R) -> R;
}
