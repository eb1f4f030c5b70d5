//! A fault at the moment it strikes: whom it means, and what kinds of faults have in common.

use std::collections::{BTreeMap, BTreeSet};

use super::part::{Meter, Part, Site};
use crate::base::{HostId, Seed, Stream};
use crate::deployment::cluster::Cluster;
use crate::deployment::kubernetes::Barrier;
use crate::kube::trouble::{Trouble, Troubles};
use crate::scenario::{Direction, Odds, Span, Targets};
use crate::world::disk::DiskFault;
use crate::world::engine::LinkCounters;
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

/// What a fault has at hand when it begins.
pub struct Strike<'a> {
    /// Where.
    pub site: Site<'a>,
    /// Its number among all faults of the run.
    pub number: usize,
    /// Whom it is aimed at.
    pub members: &'a [usize],
    /// Who leads now, or led last.
    pub leader: Option<usize>,
    /// Picks where one of several is meant, and which bit rots.
    pub chance: &'a mut Stream,
}

impl Strike<'_> {
    /// How many of the members `hit` found to hit.
    pub fn count(&mut self, hit: impl Fn(&mut Cluster, &Lab, usize) -> bool) -> u64 {
        let site = &mut self.site;
        self.members.iter().filter(|&&member| hit(site.cluster, site.lab, member)).count() as u64
    }

    /// Members are started again after so long, unless somebody did it before.
    pub fn restarts(&self, members: &[usize], after: Option<Span>) -> Vec<Part> {
        let Some(after) = after else { return Vec::new() };
        let at = self.site.lab.now() + after.0;
        let again = |&member: &usize| {
            let start = self.site.cluster.members[member].incarnation;
            Part::for_good(member, Some(at), move |site| {
                if site.cluster.members[member].incarnation == start {
                    site.cluster.start(site.lab, member);
                }
                0
            })
        };
        members.iter().map(again).collect()
    }

    /// The directions between the members and `to`.
    pub fn ways(&mut self, to: &Targets, direction: Direction) -> Vec<Way> {
        let cluster = &*self.site.cluster;
        let peers = cluster.resolve(to, self.leader, &self.site.faults.victim, self.chance);
        let mut found = Vec::new();
        for &member in self.members {
            for &peer in peers.iter().filter(|&&peer| peer != member) {
                let (here, there) = (cluster.members[member].host, cluster.members[peer].host);
                // On Kubernetes several stand on one host, and no cut goes through it.
                if here == there {
                    continue;
                }
                if direction != Direction::In {
                    found.push(Way { member, from: here, to: there });
                }
                if direction != Direction::Out {
                    found.push(Way { member, from: there, to: here });
                }
            }
        }
        found
    }

    /// Does something to each direction between the members and others until it is undone. `counter` tells what came of it, each
    /// direction once.
    pub fn on_links(
        &mut self,
        (to, direction): (&Targets, Direction),
        counter: fn(&LinkCounters) -> u64,
        begin: impl Fn(&mut Site<'_>, Way),
        end: impl Fn(&mut Site<'_>, Way) + Copy + 'static,
    ) -> Vec<Part> {
        let ways = self.ways(to, direction);
        let mut counted = BTreeSet::new();
        let part = |way: Way| {
            let (from, to) = (way.from, way.to);
            let read = move |lab: &Lab| counter(&lab.world.link_counters(from, to));
            let meter = counted.insert((from, to)).then(|| Meter::new(self.site.lab, read));
            begin(&mut self.site, way);
            let part = Part::new(way.member, move |site| {
                end(site, way);
                0
            });
            match meter {
                Some(meter) => part.metered(meter),
                None => part,
            }
        };
        ways.into_iter().map(part).collect()
    }

    /// Puts a fault on the disks of the members; a kubelet's is that of its node.
    pub fn on_disks(&mut self, fault: impl Fn() -> DiskFault) -> Vec<Part> {
        let (lab, cluster) = (self.site.lab, &*self.site.cluster);
        let of_host = |m: usize| lab.disks.mounts(cluster.members[m].host).into_iter().find(|(at, _)| at == "/");
        let disk = |m: usize| cluster.members[m].disk.or_else(|| of_host(m).map(|(_, disk)| disk));
        let part = |&member: &usize| {
            let disk = disk(member)?;
            let id = lab.disks.inject(disk, fault()).ok()?;
            let end = move |site: &mut Site<'_>| {
                site.lab.disks.clear(id);
                0
            };
            Some(Part::new(member, end).on_disk(disk).metered(Meter::new(lab, move |lab| lab.disks.hits(id))))
        };
        self.members.iter().filter_map(part).collect()
    }

    /// Lets requests to a service go wrong for `clients`, each with the member that it was found by.
    pub fn on_service<Whom: Clone + PartialEq + 'static, How: Copy + 'static>(
        &mut self,
        troubles: &Troubles<Whom, How>,
        clients: BTreeMap<Whom, usize>,
        how: How,
        odds: Odds,
    ) -> Vec<Part> {
        let part = |(whom, member)| {
            let chance = Seed(self.chance.bits()).stream("trouble", 0);
            let id = troubles.begin(Trouble { whom, how, odds: (odds.num, odds.den), chance });
            let (counted, ended) = (troubles.clone(), troubles.clone());
            let end = move |_: &mut Site<'_>| {
                ended.end(id);
                0
            };
            Part::new(member, end).metered(Meter::new(self.site.lab, move |_| counted.hits(id)))
        };
        clients.into_iter().map(part).collect()
    }

    /// The nodes of Kubernetes on the members' hosts, each once, with the member that it was found by.
    pub fn nodes(&self) -> Vec<(usize, usize)> {
        let Some(kubernetes) = &self.site.cluster.kubernetes else { return Vec::new() };
        let mut seen = BTreeSet::new();
        let node = |&member: &usize| Some((member, kubernetes.node_on(self.site.cluster.members[member].host)?));
        self.members.iter().filter_map(node).filter(|(_, node)| seen.insert(*node)).collect()
    }

    /// Puts a barrier up on the members' nodes.
    pub fn on_nodes(&mut self, barrier: Barrier) -> Vec<Part> {
        let nodes = self.nodes();
        let Some(kubernetes) = &mut self.site.cluster.kubernetes else { return Vec::new() };
        let part = |(member, node): (usize, usize)| {
            kubernetes.shut(node, barrier);
            Part::new(member, move |site| {
                if let Some(kubernetes) = &mut site.cluster.kubernetes {
                    kubernetes.open(node, barrier);
                }
                0
            })
        };
        nodes.into_iter().map(part).collect()
    }
}
