//! Which masters vote. A master may be missing from the quorum only after a `quorum remove` that names it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_cache::observe::Voters;

use crate::base::SimTime;
use crate::oracle::evidence::{Exit, ExitKind};
use crate::oracle::fault_ledger::Effect;
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::target::Role;

/// What is known of one cluster incarnation.
#[derive(Default)]
pub(super) struct Quorum {
    /// The latest change that any master has committed.
    settled: Voters,
    /// The later changes that were seen in any log.
    later: Vec<Voters>,
    /// When each master was last added: an earlier command does not explain a later removal.
    added: BTreeMap<usize, SimTime>,
    /// The masters that are, or may be about to be, out of the quorum.
    out: BTreeSet<usize>,
}

impl Runner<'_, Simulated<'_>> {
    /// The configurations under which the last committed entry may have been committed, each with its sets of voters.
    pub(super) fn configurations(&self) -> Vec<Vec<Vec<String>>> {
        let (own, masters) = (&self.system.auditor.quorum, &self.system.auditor.evidence.masters);
        let names = |ids: &BTreeSet<u64>| {
            masters.iter().zip(1..).filter(|(_, id)| ids.contains(id)).map(|(name, _)| name.clone()).collect()
        };
        let sets = |voters: &Voters| {
            if voters.sets.is_empty() { vec![masters.clone()] } else { voters.sets.iter().map(names).collect() }
        };
        own.later.iter().chain([&own.settled]).map(sets).collect()
    }

    /// Sets the voter sets that may be in force: those of the last committed change, and of later ones in a running master's log.
    pub(super) fn follow_quorum(&mut self) {
        let (masters, now) = (self.cluster.of(Role::Master), self.now());
        let (own, cluster) =
            (&mut self.system.auditor.quorum, self.system.auditor.committed.map(|committed| committed.cluster));
        let mut pending: Vec<Voters> = Vec::new();
        let before = own.settled.since;
        for member in &self.cluster.members[masters.clone()] {
            let foreign = member.observer.look(|facts| facts.cluster.is_some() && facts.cluster != cluster);
            if !member.running()
                || foreign
                || self.system.auditor.outdated.iter().any(|old| Arc::ptr_eq(old, &member.observer))
            {
                continue;
            }
            member.observer.look_at_quorum(|known| {
                // The entry that forms a group removes nobody. S6 finds masters that form groups of their own.
                if known.latest.since.is_none_or(|entry| entry.index == 0) {
                    return;
                }
                if known.committed.since > own.settled.since {
                    own.settled = known.committed.clone();
                }
                pending.extend((known.latest.since > own.settled.since).then(|| known.latest.clone()));
            });
        }
        let whole = own.out.is_empty() && self.cluster.voters.iter().all(|set| set.len() == masters.len());
        if whole && pending.is_empty() && before == own.settled.since {
            return;
        }
        own.later.retain(|voters| !pending.contains(voters));
        own.later.extend(pending.iter().cloned());
        own.later.retain(|voters| voters.since > own.settled.since);
        let later = pending.iter().filter(|voters| voters.since > own.settled.since);
        let by_index = |ids: &BTreeSet<u64>| {
            masters.clone().zip(1..).filter(|(_, id)| ids.contains(id)).map(|(master, _)| master).collect()
        };
        let mut sets: BTreeSet<Vec<usize>> =
            later.chain([&own.settled]).flat_map(|voters| &voters.sets).map(by_index).collect();
        sets.extend(own.settled.sets.is_empty().then(|| masters.clone().collect()));
        let out: BTreeSet<usize> = masters.filter(|master| sets.iter().any(|set| !set.contains(master))).collect();
        if before != own.settled.since {
            own.added.extend(own.out.difference(&out).map(|master| (*master, now)));
        }
        for master in out.difference(&own.out) {
            let (name, since) = (&self.cluster.members[*master].plan.name, own.added.get(master).copied());
            let asked = self.faults.ledger.find(&Effect::QuorumRemove(name.clone()), since.unwrap_or_default(), now);
            let what = format!("{name} was removed from the quorum");
            self.system.auditor.evidence.exits.push(Exit {
                kind: ExitKind::Voter,
                what,
                at: now,
                explained: asked.is_some(),
            });
        }
        own.out = out;
        self.cluster.voters = sets.into_iter().collect();
    }
}
