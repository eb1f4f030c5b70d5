//! A fault at the moment of its injection, and what the kinds have in common.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Aim, Lasts, Meter, Part, Rule, Subject};
use crate::base::HostId;
use crate::harness::link::Direction;
use crate::world::disk::{DiskFault, Odds};
use crate::world::engine::{DnsFault, Latency, LinkCounters};
use crate::world::lab::Lab;

/// One direction of a link that a fault means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Way {
    /// The member that is hit.
    pub member: usize,
    /// Who sends.
    pub from: HostId,
    /// Who should receive.
    pub to: HostId,
}

/// What a kind of fault has at hand when it begins.
pub struct Strike<'a> {
    /// The system under test.
    pub subject: &'a mut dyn Subject,
    /// The fault's number in its run.
    pub number: usize,
    /// Its targets and its duration.
    pub aim: &'a Aim,
}

impl Strike<'_> {
    /// The sum of what `hit` returns for each member.
    pub fn count(&mut self, hit: impl Fn(&mut dyn Subject, usize) -> u64) -> u64 {
        self.aim.members.iter().map(|&member| hit(self.subject, member)).sum()
    }

    /// Starts these members `later` after the fault's end, unless something else has started them.
    pub fn restarts(&self, members: &[usize], later: Duration) -> Vec<Part> {
        let until = match self.aim.lasts {
            Lasts::For(time) => Some(self.subject.now() + time + later),
            Lasts::UntilEnded => None,
            Lasts::UntilHealed => return Vec::new(),
        };
        members.iter().map(|&member| Part::restart(self.subject, member, until)).collect()
    }

    /// The directions between the members and their peers.
    pub fn ways(&self) -> Vec<Way> {
        let mut found = Vec::new();
        for &member in &self.aim.members {
            let here = self.subject.host(member);
            let linked = |there: &HostId| *there != here || self.subject.faults_loopback();
            for there in self.aim.peers.iter().map(|&peer| self.subject.host(peer)).filter(linked) {
                found.extend((self.aim.direction != Direction::In).then_some(Way { member, from: here, to: there }));
                found.extend((self.aim.direction != Direction::Out).then_some(Way { member, from: there, to: here }));
            }
        }
        found
    }

    /// The [`Self::ways`], with one meter of `counter` for each pair of hosts.
    pub fn metered_ways(&self, counter: fn(&LinkCounters) -> u64) -> Vec<(Way, Option<Meter>)> {
        let mut counted = BTreeSet::new();
        let metered = |way: Way| {
            let read = move |lab: &Lab| counter(&lab.world.link_counters(way.from, way.to));
            (way, self.subject.lab().filter(|_| counted.insert((way.from, way.to))).map(|lab| Meter::new(lab, read)))
        };
        self.ways().into_iter().map(metered).collect()
    }

    /// Puts a rule on each direction between the members and their peers.
    pub fn on_links(&mut self, rule: Rule) -> Vec<Part> {
        let (ways, number) = (self.metered_ways(rule.counter()), self.number);
        let part = |(way, meter): (Way, _)| {
            self.subject.impose(way, number, rule);
            if rule.cuts() {
                self.subject.injector().overlaps(|overlaps| overlaps.close(way, number));
            }
            let end = move |subject: &mut dyn Subject| {
                if rule.cuts() {
                    subject.injector().overlaps(|overlaps| overlaps.open(way, number));
                }
                subject.lift(way, number, rule)
            };
            Part::new(way.member, end).metered(meter)
        };
        ways.into_iter().map(part).collect()
    }

    /// Puts a fault on the members' disks.
    pub fn on_disks(&self, fault: &DiskFault) -> Vec<Part> {
        let Some(lab) = self.subject.lab() else { return Vec::new() };
        let always = |odds: &Odds| odds.num >= odds.den;
        let (fails_calls, refuses_writes) = match fault {
            DiskFault::WriteError { odds, .. } | DiskFault::SyncError { odds, .. } => (true, always(odds)),
            DiskFault::Full { .. } | DiskFault::ReadOnly => (true, true),
            DiskFault::ReadError { .. } => (true, false),
            DiskFault::Stall => (false, true),
            DiskFault::LyingSync { .. } | DiskFault::Slow { .. } => (false, false),
        };
        let part = |member: usize, disk| {
            let id = lab.disks.inject(disk, fault.clone()).ok()?;
            let mut part = Part::in_lab(member, move |lab| lab.disks.clear(id));
            (part.errors, part.refuses_writes) = (fails_calls.then_some(id), refuses_writes);
            Some(part.on_disk(disk).metered(Meter::new(lab, move |lab| lab.disks.hits(id))))
        };
        let parts = |&member: &usize| self.subject.disks(member).into_iter().filter_map(move |disk| part(member, disk));
        self.aim.members.iter().flat_map(parts).collect()
    }

    /// Makes the members' resolvers answer wrongly or late.
    pub fn on_resolvers(&self, answers: Option<DnsFault>, latency: Option<Latency>) -> Vec<Part> {
        let (Some(lab), number) = (self.subject.lab(), self.number) else { return Vec::new() };
        let part = |&member: &usize| {
            let host = self.subject.host(member);
            let meter = Meter::new(lab, move |lab| lab.world.dns_affected(host));
            self.subject.injector().overlaps(|overlaps| overlaps.mislead(lab, host, number, answers, latency));
            let end = move |subject: &mut dyn Subject| {
                if let Some(lab) = subject.lab() {
                    subject.injector().overlaps(|overlaps| overlaps.set_right(lab, host, number));
                }
                0
            };
            Part::new(member, end).metered(meter)
        };
        self.aim.members.iter().map(part).collect()
    }
}
