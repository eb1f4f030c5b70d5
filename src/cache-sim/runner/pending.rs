//! What a cluster has not finished after the heal.

use stormglass_cache::observe::{EntryId, Role as Raft};

use super::Simulated;
use super::stuck::Wait;
use super::{End, Runner};
use crate::oracle::fault_ledger::Effect;
use crate::scenario::ExpectedVerdict;
use crate::scenario::target::Role;

/// Entries that a follower may lag behind under load.
const LAG: u64 = 64;

/// One condition of a recovered cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Majority,
    Masters,
    Together,
    Objects,
    Service,
    Delivered,
    Persisted,
    Scan,
    Space,
    Equal,
    Status,
    Redirects,
    Rest,
}

impl Check {
    pub const fn wanted(self) -> &'static str {
        match self {
            Self::Majority => "the majority serves without the rest",
            Self::Masters => "every master runs under its name",
            Self::Together => "the cluster is back together",
            Self::Objects => "every object settles",
            Self::Service => "changes are acknowledged again",
            Self::Delivered => "delayed requests arrive",
            Self::Persisted => "files reach their under-store",
            Self::Scan => "the final scan sees the whole tree",
            Self::Space => "workers give space back",
            Self::Equal => "all masters vote and have applied the same entries",
            Self::Status => "every status field is exact",
            Self::Redirects => "every master names the leader",
            Self::Rest => "the cluster comes to rest",
        }
    }
}

fn index(entry: Option<EntryId>) -> u64 {
    entry.map_or(0, |entry| entry.index)
}

impl Runner<'_, Simulated<'_>> {
    /// The first of these conditions that does not hold, and what waits for what. A check that sends requests takes simulated time.
    pub(super) fn pending(&mut self, checks: &[Check]) -> Result<Option<(Check, Wait)>, End> {
        for &check in checks {
            let wait = match check {
                Check::Majority => self.majority_waits()?,
                Check::Masters => self.absent_master().filter(|_| self.masters_are_owed()),
                Check::Together => self.unregistered().or_else(|| self.behind(LAG, |_| true)),
                Check::Objects => self.unsettled_object(),
                Check::Service => self.unserved()?,
                Check::Delivered => self.undelivered(),
                Check::Persisted => self.unpersisted(),
                Check::Scan => self.scan()?,
                Check::Space => self.wasted_space(),
                Check::Equal => self.non_voter().or_else(|| self.behind(0, |_| true)),
                Check::Status => self.wrong_status(),
                Check::Redirects => self.misdirected()?,
                Check::Rest => self.restless()?,
            };
            if let Some(wait) = wait {
                return Ok(Some((check, wait)));
            }
        }
        Ok(None)
    }

    /// While a partition lasts, the masters outside it must elect a leader, catch up and answer a change.
    fn majority_waits(&mut self) -> Result<Option<Wait>, End> {
        let Some(leader) = self.watch.leader().filter(|_| self.led()) else { return Ok(Some(self.leaderless())) };
        let host = self.cluster.members[leader].host;
        let follows = |master: usize| {
            self.faults.talk(host, self.cluster.members[master].host)
                && self.in_quorum(master)
                && self.cluster.facts(master).is_some_and(|facts| facts.may_vote)
        };
        if let Some(wait) = self.behind(LAG, follows) {
            return Ok(Some(wait));
        }
        let probe = self.system.workload.probe(&self.system.lab, &self.cluster, host);
        self.unanswered(probe)
    }

    /// Lost journals may cost the majority for good, but Kubernetes must still run every master. A written scenario may leave one
    /// without a node on purpose.
    fn masters_are_owed(&self) -> bool {
        let commanded = || self.faults.ledger.entries.iter().any(|entry| entry.effect == Effect::Reconfigured);
        self.core.is_out()
            && !self.going_down()
            && (self.scenario.spec.verdict == ExpectedVerdict::ByBudget || !commanded())
    }

    pub(super) fn absent_master(&self) -> Option<Wait> {
        let kubernetes = self.cluster.kubernetes.as_ref()?;
        self.cluster.members[self.cluster.of(Role::Master)].iter().find_map(|member| {
            let name = &member.plan.name;
            if member.running() && member.observer.look(|facts| facts.role != Raft::Down) {
                (!kubernetes.finds(name)).then(|| Wait::new(name, "its DNS record", format!("nobody finds {name}")))
            } else {
                let pod = self.object("pods", &self.scenario.runtime.metadata().namespace, name);
                Some(Wait::new(
                    name,
                    if pod.is_some() { "its container" } else { "its pod" },
                    format!("{name} does not run"),
                ))
            }
        })
    }

    /// TCP delivers a request up to two minutes after its link is back, even if the client has given up. It must not change the tree
    /// under the final scan.
    fn undelivered(&self) -> Option<Wait> {
        let world = &self.system.lab.world;
        let (from, to) = world.retransmitting().map(|(from, to)| (world.host_name(from), world.host_name(to)))?;
        Some(Wait::new(to.to_string(), "a retransmission", format!("{from} has undelivered bytes for {to}")))
    }

    pub(super) fn wanted_workers(&self) -> usize {
        let runtime = &self.scenario.runtime;
        // The user may have scaled the runtime in.
        let object = self.object(
            &format!("{}runtimes", runtime.flavor().word()),
            &runtime.metadata().namespace,
            &runtime.metadata().name,
        );
        let wanted =
            object.and_then(|object| object.at("spec.replicas")?.as_u64()).map_or(usize::MAX, |count| count as usize);
        (self.cluster.of(Role::Worker).len() - self.system.shortfall.workers).min(wanted)
    }

    fn unregistered(&self) -> Option<Wait> {
        let leader = &self.cluster.members[self.watch.leader()?];
        let (live, safe_mode) = leader.observer.look(|facts| (facts.live_workers, facts.safe_mode));
        let name = &leader.plan.name;
        let workers = self.wanted_workers();

        // A worker whose pod went to another node is counted until the masters miss it.
        let mut effects = self.faults.ledger.entries.iter().map(|entry| &entry.effect);
        if live < workers
            || live > workers && !effects.any(|effect| matches!(effect, Effect::PodRemoved(_) | Effect::Reconfigured))
        {
            return Some(Wait::new(name, "its workers", format!("the leader counts {live} of {workers} workers")));
        }
        safe_mode.then(|| Wait::new(name, "the end of safe mode", "the leader is in safe mode"))
    }

    /// The first of the `chosen` masters that is more than `lag` entries behind the leader.
    fn behind(&self, lag: u64, chosen: impl Fn(usize) -> bool) -> Option<Wait> {
        let Some(leader) = self.watch.leader() else { return Some(self.leaderless()) };
        let committed =
            self.cluster.members[leader].observer.look(|facts| index(facts.committed).max(index(facts.applied)));
        self.cluster.of(Role::Master).filter(|master| chosen(*master)).find_map(|master| {
            let member = &self.cluster.members[master];
            let applied = if member.running() { member.observer.look(|facts| index(facts.applied)) } else { 0 };
            let seen = || format!("{} has applied {applied} of {committed} changes", member.plan.name);
            (applied.abs_diff(committed) > lag).then(|| self.master_waits(master, seen()).with_progress(applied))
        })
    }

    fn non_voter(&self) -> Option<Wait> {
        let shared = self.cluster.programs().journal_host().is_some();
        self.cluster.of(Role::Master).find_map(|master| {
            let member = &self.cluster.members[master];
            let lack = match () {
                () if !self.in_quorum(master) => "is not in the quorum",
                () if !shared && !member.observer.look(|facts| facts.may_vote) => "does not vote",
                () => return None,
            };
            Some(self.master_waits(master, format!("{} {lack}", member.plan.name)))
        })
    }

    pub(super) fn in_quorum(&self, master: usize) -> bool {
        self.cluster.voters.iter().all(|set| set.contains(&master))
    }
}
