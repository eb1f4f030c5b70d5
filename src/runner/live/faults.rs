//! The faults of a live run: signals to masters and workers, and rules of the proxy. Every other one is skipped, with the reason.

use std::collections::BTreeSet;

use stormglass_serve::child::Signal;

use super::Run;
use super::proxy::{CLIENTS, Rule};
use crate::base::{SimTime, lock};
use crate::deployment::cluster::{latency, names};
use crate::oracle::FaultEffect;
use crate::outcome::Failover;
use crate::outcome::progress::FaultNews;
use crate::scenario::{Direction, Fault, Role, Target, Targets};
use crate::world::engine::Latency;

/// What is still to be done about a fault.
pub struct Active {
    /// Its place among the record's faults.
    number: usize,
    members: Vec<usize>,
    due: Option<SimTime>,
    then: Then,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Then {
    Heal,
    Thaw,
    Start,
    /// The grace of this start is over.
    Kill(u32),
}

type Injected = Result<(&'static str, u64), &'static str>;

impl Run<'_> {
    fn resolve(&mut self, targets: &Targets) -> Vec<usize> {
        let (cluster, mut found) = (&self.cluster, BTreeSet::new());
        let last = || {
            self.outcome
                .failovers
                .last()
                .and_then(|last| cluster.members.iter().position(|member| member.plan.name == last.old_leader))
        };
        let leader = cluster.leader().map(|(leader, _)| leader).or_else(last);
        let followers: Vec<usize> =
            cluster.of(Role::Master).into_iter().filter(|index| Some(*index) != leader).collect();
        for target in &targets.0 {
            let mut pick = |all: &[usize]| {
                let runs = |index: &usize| {
                    cluster.processes[*index].is_some() || cluster.members[*index].plan.role == Role::Fuse
                };
                Vec::from_iter(self.chance.pick(&all.iter().copied().filter(runs).collect::<Vec<_>>()).copied())
            };
            found.extend(match target {
                Target::Leader => Vec::from_iter(leader),
                Target::Followers => followers.clone(),
                Target::Follower => pick(&followers),
                Target::Worker => pick(&cluster.of(Role::Worker)),
                Target::Fuse => pick(&cluster.of(Role::Fuse)),
                Target::Victim => self.victim.clone(),
                fixed => (0..cluster.members.len()).filter(|index| names(fixed, &cluster.members[*index])).collect(),
            });
        }
        found.into_iter().collect()
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        let (members, at, leader) = (self.resolve(fault.target()), self.now(), self.cluster.leader());
        let hosts: Vec<String> = members.iter().map(|index| self.cluster.name(*index)).collect();
        if fault.is_remedy() {
            self.progress.on_fault(at, &fault.to_string(), &hosts, FaultNews::Remedies);
            return match fault {
                Fault::Restart(restart) if restart.new_address => {
                    self.skip(fault.to_string(), "a process keeps its address");
                    self.start(&members);
                }
                Fault::Restart(_) => self.start(&members),
                Fault::Thaw(_) => self.finish(|active| {
                    active.then == Then::Thaw && active.members.iter().any(|own| members.contains(own))
                }),
                _ => self.finish(|active| {
                    matches!(active.then, Then::Thaw | Then::Heal)
                        && active.members.iter().any(|own| members.contains(own))
                }),
            };
        }
        self.victim.clone_from(&members);
        let (counted, effects) = match self.begin(fault, &members) {
            Ok(begun) => begun,
            Err(why) => return self.skip(fault.to_string(), why),
        };
        self.record.faults.push(FaultEffect {
            fault: fault.to_string(),
            at,
            counted: counted.into(),
            effects,
            skipped: None,
        });
        self.progress.on_fault(at, &fault.to_string(), &hosts, FaultNews::Begins);
        if let Some((leader, facts)) = leader.filter(|(leader, _)| fault.ends_leadership() && members.contains(leader))
        {
            self.term.1 = facts.serving;
            let (fault, old_leader) = (fault.to_string(), self.cluster.name(leader));
            self.outcome.failovers.push(Failover {
                fault,
                old_leader,
                killed_at: at,
                new_leader: None,
                new_leader_at: None,
                serving_at: None,
            });
        }
    }

    pub(super) fn skip(&mut self, fault: String, why: &str) {
        self.record.faults.push(FaultEffect {
            fault,
            at: self.now(),
            counted: String::new(),
            effects: 0,
            skipped: Some(why.into()),
        });
    }

    fn later(&mut self, members: &[usize], due: Option<SimTime>, then: Then) {
        self.active.push(Active { number: self.record.faults.len(), members: members.to_vec(), due, then });
    }

    fn begin(&mut self, fault: &Fault, members: &[usize]) -> Injected {
        let now = self.now();
        let ends = fault.lasting().map(|span| now + span.0);
        let (signal, counted) = match fault {
            Fault::Kill(_) => (Signal::KILL, "processes killed"),
            Fault::Terminate(_) => (Signal::TERM, "processes told to end"),
            Fault::Freeze(_) => (Signal::STOP, "processes stopped"),
            Fault::Partition(_) | Fault::Hold(_) => return self.on_links(fault, members, None),
            Fault::Degrade(links) if links.loss.is_none() && links.burst.is_none() => {
                return self.on_links(fault, members, links.latency.map(latency));
            }
            Fault::Degrade(_) => return Err("a proxy cannot lose segments"),
            _ => return Err("live runs have signals, partitions and delays only"),
        };
        if members.iter().any(|index| !matches!(self.cluster.members[*index].plan.role, Role::Master | Role::Worker)) {
            return Err("clients and under-stores run inside the harness");
        }
        let mut hit = 0;
        for &index in members {
            let Some(process) = &mut self.cluster.processes[index] else { continue };
            hit += u64::from(process.child.signal(signal));
            (process.frozen, process.ending) =
                (process.frozen || signal == Signal::STOP, process.ending || signal != Signal::STOP);
            match fault {
                Fault::Freeze(_) => self.later(&[index], ends, Then::Thaw),
                Fault::Terminate(stop) => {
                    self.later(&[index], Some(now + stop.grace.0), Then::Kill(self.cluster.members[index].incarnation))
                }
                _ => self.cluster.processes[index] = None,
            }
        }
        match (fault, ends) {
            (Fault::Kill(_), Some(ends)) => self.later(members, Some(ends), Then::Start),
            (Fault::Terminate(stop), Some(ends)) => self.later(members, Some(ends + stop.grace.0), Then::Start),
            _ => {}
        }
        Ok((counted, hit))
    }

    fn on_links(&mut self, fault: &Fault, from: &[usize], latency: Option<Latency>) -> Injected {
        let (to, direction) = fault.peers().ok_or("it names no links")?;
        let to = self.resolve(to);
        let [near, far] = [from, &to].map(|side| self.senders(side));
        let (near, far, mut ways) = (near?, far?, BTreeSet::new());
        for (a, b) in near.iter().flat_map(|a| far.iter().map(move |b| (a, b))).filter(|(a, b)| a != b) {
            ways.extend((direction != Direction::In).then(|| (a.clone(), b.clone())));
            ways.extend((direction != Direction::Out).then(|| (b.clone(), a.clone())));
        }
        if ways.is_empty() {
            return Err("links to under-stores pass no proxy");
        }
        lock(&self.cluster.network.0).insert(self.record.faults.len(), Rule { ways, latency, hits: 0 });
        self.later(from, fault.lasting().map(|span| self.now() + span.0), Then::Heal);
        Ok(("segments held back", 0))
    }

    /// The names by which the proxy knows these members.
    fn senders(&self, members: &[usize]) -> Result<Vec<String>, &'static str> {
        let fuses = self.cluster.of(Role::Fuse);
        let named = fuses.iter().filter(|fuse| members.contains(fuse)).count();
        if named > 0 && named < fuses.len() {
            return Err("all clients share one link");
        }
        let servers = members
            .iter()
            .filter(|index| matches!(self.cluster.members[**index].plan.role, Role::Master | Role::Worker));
        Ok(servers.map(|index| self.cluster.name(*index)).chain((named > 0).then(|| CLIENTS.into())).collect())
    }

    pub(super) fn start(&mut self, members: &[usize]) {
        for &index in members {
            if let Err(error) = self.cluster.start(index) {
                self.record.crashes.push(format!("{} cannot be started: {error}", self.cluster.name(index)));
            }
        }
    }

    /// Does what is due.
    pub(super) fn expire(&mut self) {
        let now = self.now();
        self.finish(|active| active.due.is_some_and(|due| due <= now));
    }

    /// Ends every fault, and starts whatever does not run.
    pub(super) fn heal_all(&mut self) {
        self.finish(|_| true);
        self.start(&Vec::from_iter(0..self.cluster.members.len()));
    }

    fn finish(&mut self, which: impl Fn(&Active) -> bool) {
        for Active { number, members, then, .. } in
            self.active.extract_if(.., |active| which(active)).collect::<Vec<_>>()
        {
            match (then, &members[..]) {
                (Then::Start, _) => self.start(&members),
                (Then::Heal, _) => {
                    self.record.faults[number].effects =
                        lock(&self.cluster.network.0).remove(&number).map_or(0, |rule| rule.hits)
                }
                (Then::Thaw, [index]) => {
                    if let Some(process) = &mut self.cluster.processes[*index] {
                        process.frozen = !process.child.signal(Signal::CONT);
                    }
                }
                (Then::Kill(start), [index]) if self.cluster.members[*index].incarnation == start => {
                    self.cluster.processes[*index] = None
                }
                _ => {}
            }
        }
    }
}
