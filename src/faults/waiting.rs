//! Faults that wait for something to hit: `parameters.fault_wait`.
//!
//! A fault on a link, a disk or a service is in force while it waits, but until its first effect it is not in the ledger, does not count
//! against fault tolerance, and so excuses nothing.

use std::time::Duration;

use super::Faults;
use crate::base::{SimTime, Stream};
use crate::deployment::cluster::{Cluster, Life, Member, whole_blocks};
use crate::scenario::fault::Stop;
use crate::scenario::{Fault, Target};
use crate::world::lab::Lab;

/// A fault that has had no effect yet.
pub(super) struct Waiting {
    number: usize,
    lasting: Duration,
    /// When that was last known.
    idle_at: SimTime,
}

impl Faults {
    /// Whether a fault that acts at once has nothing to hit now.
    pub(crate) fn is_early(
        &self,
        (lab, cluster): (&Lab, &Cluster),
        fault: &Fault,
        leader: Option<usize>,
        mut chance: Stream,
    ) -> bool {
        let mut resolve = |targets| cluster.resolve(targets, leader, &self.victim, &mut chance);
        let targets = resolve(fault.target());
        let mut members = targets.iter().map(|&member| &cluster.members[member]);
        let hits = match fault {
            // It would outlast the step that starts its target again.
            Fault::Kill(Stop { restart_after: None, .. }) => true,
            Fault::PowerLoss(_) => members.any(|member| member.life != Life::Dark),
            Fault::Freeze(_) => members.any(|member| member.life == Life::Up),
            Fault::Kill(_) | Fault::Terminate(_) | Fault::OutOfMemory(_) | Fault::ClockJump(_) => {
                members.any(Member::running)
            }
            Fault::ResetConnections(links) => {
                let peers = resolve(&links.to);
                let with = |member: &Member| {
                    let host = member.host;
                    peers.iter().map(move |&peer| (host, cluster.members[peer].host)).filter(|(a, b)| a != b)
                };
                lab.world.any_connection(&members.flat_map(with).collect::<Vec<_>>())
            }
            Fault::BitRot(_) => targets.iter().any(|&member| !whole_blocks(lab, cluster, member).is_empty()),
            // A cluster that the steps create has no leader at first.
            _ => fault.is_remedy() || !targets.is_empty() || !fault.target().0.contains(&Target::Leader),
        };
        !hits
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

    /// Whether any of these faults is past its wait.
    pub(super) fn any_began(&self, mut faults: impl Iterator<Item = usize>) -> bool {
        faults.any(|number| !self.waits(number))
    }

    pub(super) fn waits(&self, number: usize) -> bool {
        self.waiting.iter().any(|waiting| waiting.number == number)
    }
}
