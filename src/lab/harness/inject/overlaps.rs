//! What holds for a link or a resolver while several faults are on it. Each can end before the others.

use std::collections::BTreeMap;

use super::Way;
use crate::base::HostId;
use crate::harness::layers::{Layers, Patch};
use crate::world::engine::{DnsFault, Latency, LinkCounters, SynPolicy};
use crate::world::lab::Lab;

/// What a fault does to one direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Drops every segment.
    Drop,
    /// Delivers the segments when the fault ends.
    Hold,
    /// Adds latency or loss.
    Degrade(Patch),
    /// Fails new connections.
    Connects(SynPolicy),
}

impl Rule {
    /// Whether nothing gets through.
    pub(super) const fn cuts(self) -> bool {
        matches!(self, Self::Drop | Self::Hold)
    }

    pub(super) const fn counter(self) -> fn(&LinkCounters) -> u64 {
        match self {
            Self::Drop => |counters| counters.blocked,
            Self::Hold => |counters| counters.held,
            Self::Degrade(_) => |counters| counters.ruled,
            Self::Connects(_) => |counters| counters.syns,
        }
    }
}

/// What faults want of each thing. The last fault holds, and the one before it again when that ends.
#[derive(Debug)]
pub struct Stacked<K, T>(BTreeMap<K, Vec<(usize, T)>>);

impl<K, T> Default for Stacked<K, T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, T: Copy> Stacked<K, T> {
    /// Adds a fault.
    pub fn push(&mut self, of: K, fault: usize, wants: T) {
        self.0.entry(of).or_default().push((fault, wants));
    }

    /// The faults on a thing.
    pub fn faults(&self, of: &K) -> impl Iterator<Item = usize> + use<'_, K, T> {
        self.0.get(of).into_iter().flatten().map(|(fault, _)| *fault)
    }

    /// Takes a fault off, once. If it was the one that held, returns what holds now.
    pub fn end(&mut self, of: &K, fault: usize) -> Option<Option<T>> {
        let over = self.0.get_mut(of)?;
        let at = over.iter().rposition(|(by, _)| *by == fault)?;
        let held = at + 1 == over.len();
        over.remove(at);
        held.then(|| over.last().map(|(_, wants)| *wants))
    }
}

type Link = (HostId, HostId);

#[derive(Default)]
pub(super) struct Overlaps {
    layers: Layers,
    connects: Stacked<Link, SynPolicy>,
    answers: Stacked<HostId, DnsFault>,
    lookups: Stacked<HostId, Latency>,
    /// Partitions and holds, by the member that they hit and by direction.
    cuts: Stacked<usize, ()>,
    closed: Stacked<Link, ()>,
}

impl Overlaps {
    pub fn impose(&mut self, lab: &Lab, (from, to): Link, fault: usize, rule: Rule) {
        match rule {
            Rule::Drop => lab.world.block(from, to),
            Rule::Hold => lab.world.hold(from, to),
            Rule::Degrade(patch) => self.layers.add(lab, (from, to), fault, patch),
            Rule::Connects(policy) => {
                self.connects.push((from, to), fault, policy);
                lab.world.set_syn_policy(from, to, policy);
            }
        }
    }

    pub fn lift(&mut self, lab: &Lab, (from, to): Link, fault: usize, rule: Rule) {
        match rule {
            Rule::Drop => lab.world.unblock(from, to),
            Rule::Hold => lab.world.release(from, to),
            Rule::Degrade(_) => self.layers.remove(lab, (from, to), fault),
            Rule::Connects(_) => {
                if let Some(now) = self.connects.end(&(from, to), fault) {
                    lab.world.set_syn_policy(from, to, now.unwrap_or_default());
                }
            }
        }
    }

    pub fn close(&mut self, way: Way, fault: usize) {
        self.cuts.push(way.member, fault, ());
        self.closed.push((way.from, way.to), fault, ());
    }

    pub fn open(&mut self, way: Way, fault: usize) {
        self.cuts.end(&way.member, fault);
        self.closed.end(&(way.from, way.to), fault);
    }

    pub fn cuts_of(&self, member: usize) -> impl Iterator<Item = usize> {
        self.cuts.faults(&member)
    }

    pub fn cuts_between(&self, a: HostId, b: HostId) -> impl Iterator<Item = usize> {
        self.closed.faults(&(a, b)).chain(self.closed.faults(&(b, a)))
    }

    pub fn cut_anyone(&self) -> bool {
        !self.cuts.0.is_empty()
    }

    pub fn mislead(
        &mut self,
        lab: &Lab,
        host: HostId,
        fault: usize,
        answers: Option<DnsFault>,
        latency: Option<Latency>,
    ) {
        if let Some(answers) = answers {
            self.answers.push(host, fault, answers);
            lab.world.set_dns_fault(host, Some(answers));
        }
        if let Some(latency) = latency {
            self.lookups.push(host, fault, latency);
            lab.world.set_dns_latency(host, Some(latency));
        }
    }

    pub fn set_right(&mut self, lab: &Lab, host: HostId, fault: usize) {
        if let Some(now) = self.answers.end(&host, fault) {
            lab.world.set_dns_fault(host, now);
        }
        if let Some(now) = self.lookups.end(&host, fault) {
            lab.world.set_dns_latency(host, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_fault_holds_and_each_ends_by_itself() {
        let mut all = Stacked::default();
        [(4, 'a'), (7, 'b'), (9, 'c')].into_iter().for_each(|(fault, wants)| all.push(1, fault, wants));
        assert_eq!(all.end(&1, 7), None, "it did not hold");
        assert_eq!(all.end(&1, 9), Some(Some('a')));
        assert_eq!(all.end(&1, 9), None, "once");
        assert_eq!(all.end(&1, 4), Some(None));
        assert_eq!(all.end(&2, 4), None);
        assert_eq!(all.faults(&1).count(), 0);
    }
}
