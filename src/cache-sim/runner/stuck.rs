//! What a stuck component waits for: the beginning of a liveness report, and part of its signature.

use serde_json::Value;
use stormglass_cache::observe::Role as Raft;

use super::Runner;
use super::Simulated;
use crate::base::SimTime;
use crate::oracle::Violation;
use crate::outcome::{Stuck, Table};
use crate::scenario::target::Role;

const ENTRIES: &str = "entries from the leader";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wait {
    who: String,
    /// The same words for every run with this cause.
    what: String,
    /// The evidence, with names and numbers.
    pub seen: String,
    /// How far it has come, where the evidence also changes without progress.
    progress: Option<u64>,
}

impl Wait {
    pub fn new(who: impl Into<String>, what: impl Into<String>, seen: impl Into<String>) -> Self {
        Self { who: who.into(), what: what.into(), seen: seen.into(), progress: None }
    }

    pub fn with_progress(self, progress: u64) -> Self {
        Self { progress: Some(progress), ..self }
    }

    pub fn has_moved_from(&self, last: &Self) -> bool {
        (&self.who, &self.what, self.progress) != (&last.who, &last.what, last.progress)
            || self.progress.is_none() && self.seen != last.seen
    }

    /// Whether it is a follower that is behind its leader.
    pub fn is_for_entries(&self) -> bool {
        self.what == ENTRIES
    }
}

#[derive(Default)]
pub(super) struct Waits {
    /// The first check that missed its limit.
    unrecovered: Option<Stuck>,
    /// What kept the masters from having a leader, from each time on.
    leaderless: Vec<(SimTime, Wait, Stuck)>,
    /// The last sample with a leader, or without the quorum for one.
    led: SimTime,
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn master_waits(&self, master: usize, seen: String) -> Wait {
        let (member, shared) = (&self.cluster.members[master], self.cluster.programs().journal_host().is_some());
        let (role, outdated, votes) = member.observer.look(|facts| (facts.role, facts.outdated, facts.may_vote));
        let what = match role {
            _ if !member.running() => "a restart",
            Raft::Down => "its journal to open",
            _ if outdated => "a newer journal",
            Raft::Leader | Raft::Candidate if shared => "the shared journal",
            Raft::Leader => "answers from a majority",
            _ if !self.in_quorum(master) => "admission to the quorum",
            _ if !shared && !votes => "its lost log",
            _ if self.led() => ENTRIES,
            _ if shared => "its turn in ZooKeeper",
            Raft::Candidate | Raft::Follower | Raft::Learner => "an election",
        };
        Wait::new(&member.plan.name, what, seen)
    }

    /// What the master that is closest to leading waits for.
    pub(super) fn leaderless(&self) -> Wait {
        let closeness = |master: &usize| {
            let member = &self.cluster.members[*master];
            let own = member.observer.look(|facts| (facts.role == Raft::Leader, facts.may_vote, facts.last_log));
            (member.life == crate::deployment::cluster::Life::Up, own)
        };
        self.master_waits(self.cluster.of(Role::Master).max_by_key(closeness).unwrap_or_default(), self.who_leads())
    }

    /// L1 is judged after the run, when the masters may have a leader again.
    pub(super) fn follow_leaderless(&mut self) {
        if self.led() || self.core.is_out() {
            self.system.waits.led = self.now();
            return;
        }
        let (wait, since) = (self.leaderless(), self.system.waits.led);
        if self.system.waits.leaderless.last().is_none_or(|(_, last, stuck)| *last != wait || stuck.since != since) {
            self.system.waits.leaderless.push((self.now(), wait.clone(), self.stuck(wait, since)));
        }
    }

    pub(super) fn note_stuck(&mut self, wait: Wait, since: SimTime) {
        let stuck = self.stuck(wait, since);
        self.system.waits.unrecovered.get_or_insert(stuck);
    }

    /// Adds the component's last warning, from Kubernetes' events or from its host's log.
    fn stuck(&self, Wait { who, what, seen, .. }: Wait, since: SimTime) -> Stuck {
        let name = who.rsplit('/').next().unwrap_or_default();
        let mut events = self.objects("events");
        events.retain(|event| {
            event.at("involvedObject.name").is_some_and(|own| own == name)
                && event.at("type").is_some_and(|kind| kind == "Warning")
        });
        let event = events
            .iter()
            .max_by_key(|event| event.version)
            .and_then(|event| event.at("message"))
            .and_then(Value::as_str);
        let member = self.cluster.members.iter().find(|member| member.plan.name == name && member.running());
        let warning =
            member.and_then(|member| self.system.auditor.last_warning(member.host)).or(event.map(str::to_owned));
        let seen = warning.map_or(seen.clone(), |warning| format!("{seen}; last warning: {warning}"));
        Stuck { who, what, since, seen }
    }

    /// What is stuck in a run with this violation, if it is one of liveness.
    pub(super) fn stuck_table(&self, violation: &Violation) -> Option<Table> {
        let stuck = match violation {
            Violation::NoLeader { since, bound, .. } => {
                // The bound may count from the heal, and the wait begin before it.
                let (.., then) = self.system.waits.leaderless.iter().rfind(|(at, ..)| *at <= *since + *bound)?;
                Stuck { since: then.since.min(*since), ..then.clone() }
            }
            Violation::OperationStuck { operation, .. } => {
                let who = format!("client {}", operation.client);
                self.stuck(Wait::new(who, "an answer", operation.call.to_string()), operation.invoked)
            }
            Violation::NotConverged { what, wanted, seen, .. } => {
                self.stuck(Wait::new(what, format!("the state `{wanted}`"), format!("it is `{seen}`")), self.healed?)
            }
            Violation::NotRecovered { since, .. } => {
                self.system.waits.unrecovered.clone().filter(|stuck| stuck.since == *since)?
            }
            _ => return None,
        };
        Some(stuck.table())
    }
}
