//! Faults that wait for something to hit: `parameters.fault_wait`.
//!
//! A fault on a link, a disk or a service is in force while it waits, but its ledger entries begin with its first effect: until then it
//! excuses nothing.

use std::time::Duration;

use super::Faults;
use crate::base::{SimTime, Stream};
use crate::sim::cluster::{Cluster, Life};
use crate::sim::scenario::Fault;
use crate::sim::scenario::fault::Stop;
use crate::world::lab::Lab;

/// A fault that has had no effect yet.
pub(super) struct Waiting {
    number: usize,
    lasting: Duration,
    /// When that was last known.
    idle_at: SimTime,
}

impl Faults {
    /// Whether a fault needs a target that is up, and has none.
    pub(crate) fn is_early(&self, cluster: &Cluster, fault: &Fault, leader: Option<usize>, mut chance: Stream) -> bool {
        let is_hit: fn(Life) -> bool = match fault {
            // It would outlast the step that starts its target again.
            Fault::Kill(Stop { restart_after: None, .. }) => return false,
            Fault::PowerLoss(_) => |life| life != Life::Dark,
            Fault::Freeze(_) => |life| life == Life::Up,
            Fault::Kill(_)
            | Fault::Terminate(_)
            | Fault::OutOfMemory(_)
            | Fault::ClockJump(_)
            | Fault::ResetConnections(_) => |life| matches!(life, Life::Up | Life::Frozen),
            _ => return false,
        };
        let members = cluster.resolve(fault.target(), leader, &self.victim, &mut chance);
        !members.into_iter().any(|member| is_hit(cluster.members[member].life))
    }

    /// Keeps the last fault in force until it has an effect, for `wait` at most; its own time counts from that effect.
    pub(crate) fn await_effect(&mut self, fault: &Fault, wait: Duration) {
        let (Some(lasting), Some(active)) = (fault.lasting(), self.all.last_mut()) else { return };
        if active.begun.parts.iter().any(|part| part.meter.is_some()) {
            active.begun.parts.iter_mut().for_each(|part| part.until = Some(active.at + wait.max(lasting.0)));
            let (number, idle_at) = (self.all.len() - 1, self.all[self.all.len() - 1].at);
            self.waiting.push(Waiting { number, lasting: lasting.0, idle_at });
            self.block_from(number, SimTime::NEVER);
        }
    }

    /// Call before anything asks what the faults excuse.
    pub(crate) fn start_clocks(&mut self, lab: &Lab, now: SimTime) {
        for waiting in std::mem::take(&mut self.waiting) {
            let begun = &mut self.all[waiting.number].begun;
            if begun.effects > 0 || begun.parts.iter().any(|part| part.effects(lab) > 0) {
                begun.parts.iter_mut().for_each(|part| part.until = Some(now + waiting.lasting));
                self.block_from(waiting.number, waiting.idle_at);
            } else if !begun.parts.is_empty() {
                self.waiting.push(Waiting { idle_at: now, ..waiting });
            }
        }
    }

    pub(super) fn waits(&self, number: usize) -> bool {
        self.waiting.iter().any(|waiting| waiting.number == number)
    }
}
