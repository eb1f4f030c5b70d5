//! Enters in the ledger which member each fault blocks, from its injection to its end.

use super::Faults;
use crate::base::SimTime;
use crate::deployment::cluster::{Cluster, Life};
use crate::oracle::fault_ledger::{Cause, Effect, Entry, Layer};
use crate::scenario::Fault;

/// A ledger entry that has not ended.
pub(super) struct Blocking {
    entry: usize,
    /// The fault's number.
    fault: usize,
    member: usize,
    /// Which start of the member it hit.
    incarnation: u32,
}

impl Faults {
    /// Call before the fault begins.
    pub(super) fn block(&mut self, cluster: &Cluster, fault: &Fault, members: &[usize], now: SimTime) {
        let Some(layer) = fault.blocks() else { return };
        for &index in members {
            let member = &cluster.members[index];
            if matches!(layer, Layer::Process | Layer::Scheduling) && !member.running() {
                continue;
            }
            let effect = Effect::Blocked { layer, member: member.plan.name.clone(), host: member.host };
            let entry = self.ledger.open(&Cause::fault(fault), effect, now);
            self.blocking.push(Blocking {
                entry,
                fault: self.all.len(),
                member: index,
                incarnation: member.incarnation,
            });
        }
    }

    /// Ends the entries whose faults are over; all of them if everything is `healed`.
    pub(super) fn unblock(&mut self, cluster: &Cluster, now: SimTime, healed: bool) {
        self.blocking.retain(|open| {
            let entry = &mut self.ledger.entries[open.entry];
            let lasts = match entry.effect {
                _ if healed => false,
                Effect::Blocked { layer: Layer::Process, .. } => {
                    cluster.members[open.member].incarnation == open.incarnation
                }
                Effect::Blocked { layer: Layer::Power, host, .. } => {
                    cluster.members.iter().any(|member| member.host == host && member.life == Life::Dark)
                }
                _ => self.all[open.fault].begun.parts.iter().any(|part| part.member == open.member),
            };
            if !lasts {
                // One that waited in vain never began.
                (entry.from, entry.until) = (entry.from.min(now), now);
            }
            lasts
        });
    }

    /// Moves the start of a fault's entries.
    pub(super) fn block_from(&mut self, number: usize, from: SimTime) {
        self.blocking
            .iter()
            .filter(|open| open.fault == number)
            .for_each(|open| self.ledger.entries[open.entry].from = from);
    }

    /// The entries that block a member now.
    pub(crate) fn active(&self) -> impl Iterator<Item = &Entry> {
        self.blocking.iter().filter(|open| !self.waits(open.fault)).map(|open| &self.ledger.entries[open.entry])
    }
}
