//! Compares a reported success with its effect at once, before later work can make up for it.

use std::ops::RangeInclusive;

use stormglass_cache::observe::{MasterFacts, Role as Raft};

use crate::base::SimTime;
use crate::oracle::Reason;
use crate::oracle::deadlines::{RESPONSE, SHORT};
use crate::oracle::fault_ledger::{Entry, Layer};
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::target::Role;
use crate::scenario::{CommandLine, Parameters};

/// The most audits for write-through files in one run. Each replays the journals.
const AUDITS: u64 = 4;

#[derive(Clone, Copy)]
enum Effect {
    Leads(usize),
    Removed(usize),
    /// A snapshot covers this index of this cluster.
    Checkpoint {
        cluster: u64,
        index: u64,
    },
}

struct Claim {
    command: &'static str,
    effect: Effect,
    began: SimTime,
    /// When the command reported success.
    reported: Option<SimTime>,
    seen: bool,
}

#[derive(Default)]
pub(super) struct Claims {
    all: Vec<Claim>,
    /// When a command began to move the leadership.
    elections: Vec<SimTime>,
    slow_closes: u64,
    audits: u64,
}

impl Runner<'_, Simulated<'_>> {
    /// Starts to watch for the effect of an operator's command.
    pub(in crate::runner) fn expect_effect(&mut self, command: &CommandLine) {
        let text = command.to_string();
        self.system.auditor.claims.elections.extend(text.contains("quorum elect").then_some(self.system.lab.now()));
        // The status of a longer line may be another command's.
        if !text.contains(" fsadmin journal ")
            || text.contains(['|', ';', '&', '!', '$', '\n'])
            || self.objects("datasets").len() > 1
        {
            return;
        }
        let named = self.cluster.of(Role::Master).find(|master| {
            let address = format!("{}:", self.cluster.members[*master].plan.name);
            text.split([' ', '=']).any(|word| word.starts_with(&address))
        });
        let (command, effect) = match (named, self.system.auditor.committed) {
            (Some(master), _) if text.contains("quorum elect") => ("quorum elect", Effect::Leads(master)),
            (Some(master), _) if text.contains("quorum remove") => ("quorum remove", Effect::Removed(master)),
            (_, Some(committed)) if text.ends_with("journal checkpoint") => {
                ("journal checkpoint", Effect::Checkpoint { cluster: committed.cluster, index: committed.entry.index })
            }
            _ => return,
        };
        self.system.auditor.claims.all.push(Claim {
            command,
            effect,
            began: self.now(),
            reported: None,
            seen: self.shows(effect),
        });
    }

    /// When clients may time out without a fault: on slow disks until the calm, and while a new leader waits for its workers.
    pub(super) fn slowed(&self) -> Vec<RangeInclusive<SimTime>> {
        let slow = self.scenario.spec.parameters.disk.sync.max.0 > Parameters::default().disk.sync.max.0;
        let disks = slow.then(|| SimTime::ZERO..=self.healed.unwrap_or(SimTime::NEVER));
        self.system.auditor.claims.elections.iter().map(|began| *began..=*began + RESPONSE).chain(disks).collect()
    }

    pub(in crate::runner) fn command_ended(&mut self, status: u8) {
        let (reported, all) = (Some(self.now()), &mut self.system.auditor.claims.all);
        let claim = all.pop_if(|claim| claim.reported.is_none()).filter(|_| status == 0);
        all.extend(claim.map(|claim| Claim { reported, ..claim }));
    }

    fn shows(&self, effect: Effect) -> bool {
        let mut masters = self.cluster.members[self.cluster.of(Role::Master)].iter();
        match effect {
            Effect::Leads(master) => self.cluster.members[master].observer.look(|facts| facts.role == Raft::Leader),
            Effect::Removed(master) => self.cluster.voters.iter().all(|set| !set.contains(&master)),
            Effect::Checkpoint { cluster, index } => masters.any(|master| {
                let is_running = master.running();
                master.observer.look(|facts| shows_checkpoint(facts, is_running, cluster, index))
            }),
        }
    }

    pub(super) fn follow_claims(&mut self) {
        let mut all = std::mem::take(&mut self.system.auditor.claims.all);
        for claim in
            all.iter_mut().filter(|claim| !claim.seen && claim.reported.is_none_or(|at| self.now() <= at + SHORT))
        {
            claim.seen = self.shows(claim.effect);
        }
        let (own, closes) = (&mut self.system.auditor.claims, self.system.workload.recorder().slow_closes());
        own.all = all;
        // A close that had to wait took an error path. S2 checks that its file is in the under-store now.
        let waits = |mount| self.scenario.options_of(mount).write_type().waits();
        if std::mem::replace(&mut own.slow_closes, closes) < closes
            && own.audits < AUDITS
            && self.scenario.dataset.spec.mounts.iter().any(waits)
        {
            own.audits += 1;
            self.audit();
        }
    }

    /// Notes for S14 whether each command that reported success had its effect.
    pub(in crate::runner) fn judge_claims(&mut self, lives: &[SimTime]) {
        for Claim { command, began, reported, seen, .. } in std::mem::take(&mut self.system.auditor.claims.all) {
            let (Some(at), ledger) = (reported, &self.faults.ledger) else { continue };
            // A master that is stopped right then does not show what it did.
            let masters = &self.cluster.members[self.cluster.of(Role::Master)];
            let stops = |entry: &Entry| {
                entry.from >= began
                    && matches!(entry.effect.layer(), Some(Layer::Process | Layer::Power | Layer::Scheduling))
                    && masters.iter().any(|master| entry.effect.hits(&master.plan.name, master.host))
            };
            if !seen
                && (ledger.during(began, at + SHORT).any(stops)
                    || lives.iter().any(|life| (began..=at + SHORT).contains(life)))
            {
                self.system.auditor.skip("S14", Reason::Blocked);
            } else {
                let wrong = (!seen).then(|| format!("`{command}` succeeded without its effect at {at:.3} s"));
                self.system.auditor.evidence.claims.push(wrong);
            }
        }
    }
}

/// Whether a master shows the effect of a `journal checkpoint` that began when `cluster` had committed `index`.
fn shows_checkpoint(facts: &MasterFacts, is_running: bool, cluster: u64, index: u64) -> bool {
    let Some(snapshot) = facts.snapshot else { return false };

    // If the journals were lost, the masters may re-bootstrap while the command waits. The log indexes of the new
    // cluster do not continue those of the old one. A stopped master may still have the facts of an earlier cluster.
    if facts.cluster.is_some_and(|own| own != cluster) {
        return is_running && facts.role == Raft::Leader;
    }
    snapshot.index >= index
}

#[cfg(test)]
mod tests {
    use stormglass_cache::observe::EntryId;

    use super::*;

    /// The cluster that was there when the command began, and the index that it had committed.
    const ASKED: u64 = 7;
    const COMMITTED: u64 = 100;
    const OTHER: u64 = 8;

    fn master(cluster: u64, role: Raft, snapshot_index: Option<u64>) -> MasterFacts {
        let snapshot = snapshot_index.map(|index| EntryId { term: 1, index });
        MasterFacts { cluster: Some(cluster), role, snapshot, ..MasterFacts::default() }
    }

    #[test]
    fn only_the_leader_of_a_new_cluster_proves_a_checkpoint_with_a_lower_index() {
        let proves = |facts: MasterFacts| shows_checkpoint(&facts, true, ASKED, COMMITTED);

        assert!(proves(master(ASKED, Raft::Leader, Some(COMMITTED))));
        assert!(!proves(master(ASKED, Raft::Leader, Some(COMMITTED - 1))));

        assert!(proves(master(OTHER, Raft::Leader, Some(5))));
        assert!(!proves(master(OTHER, Raft::Leader, None)));
        assert!(!proves(master(OTHER, Raft::Follower, Some(5))));
    }

    #[test]
    fn a_snapshot_that_an_earlier_cluster_has_left_proves_no_checkpoint() {
        let stopped_leader = master(OTHER, Raft::Leader, Some(500));
        assert!(!shows_checkpoint(&stopped_leader, false, ASKED, COMMITTED));

        let running_follower = master(OTHER, Raft::Follower, Some(500));
        assert!(!shows_checkpoint(&running_follower, true, ASKED, COMMITTED));
    }
}
