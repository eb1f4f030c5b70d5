//! One of the cache's own faults at the moment of its injection.

use std::collections::{BTreeMap, BTreeSet};

use super::site::{Site, part};
use crate::base::{Seed, Stream};
use crate::cache::deployment::cluster::Cluster;
use crate::cache::deployment::kubernetes::Barrier;
use crate::cache::scenario::{Direction, Odds, Span, Targets};
use crate::harness::inject::{self, Aim, Lasts, Meter, Part, Way};
use crate::kube::trouble::{Trouble, Troubles};
use crate::world::disk::DiskFault;
use crate::world::engine::LinkCounters;
use crate::world::lab::Lab;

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
            Part::in_lab(member, move |_| ended.end(id)).metered(Meter::new(self.site.lab, move |_| counted.hits(id)))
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
        let shut = |(member, node): (usize, usize)| {
            kubernetes.shut(node, barrier);
            part(member, move |site| site.cluster.kubernetes.iter_mut().for_each(|own| own.open(node, barrier)))
        };
        nodes.into_iter().map(shut).collect()
    }

    /// The harness's strike with these peers.
    fn shared<R>(&mut self, to: (&Targets, Direction), act: impl FnOnce(&inject::Strike<'_>) -> R) -> R {
        let (site, members, direction) = (&mut self.site, self.members.to_vec(), to.1);
        let peers = site.cluster.resolve(to.0, self.leader, &site.faults.victim, self.chance);
        let aim = Aim { text: String::new(), blocks: None, members, peers, direction, lasts: Lasts::UntilHealed };
        act(&inject::Strike { subject: site, number: self.number, aim: &aim })
    }
}

/// Released, and no longer used: the registry's kinds have [`inject::Strike`].
impl Strike<'_> {
    /// Members are started again after so long, unless somebody did it before.
    pub fn restarts(&self, members: &[usize], after: Option<Span>) -> Vec<Part> {
        let Some(after) = after else { return Vec::new() };
        let restart = |&member: &usize| Part::restart(&self.site, member, Some(self.site.lab.now() + after.0));
        members.iter().map(restart).collect()
    }

    /// The directions between the members and `to`.
    pub fn ways(&mut self, to: &Targets, direction: Direction) -> Vec<Way> {
        self.shared((to, direction), |strike| strike.ways())
    }

    /// Does something to each direction between the members and others until it is undone. `counter` tells what came of it.
    pub fn on_links(
        &mut self,
        to: (&Targets, Direction),
        counter: fn(&LinkCounters) -> u64,
        begin: impl Fn(&mut Site<'_>, Way),
        end: impl Fn(&mut Site<'_>, Way) + Copy + 'static,
    ) -> Vec<Part> {
        let ways = self.shared(to, |strike| strike.metered_ways(counter));
        ways.iter().for_each(|(way, _)| begin(&mut self.site, *way));
        ways.into_iter().map(|(way, meter)| part(way.member, move |site| end(site, way)).metered(meter)).collect()
    }

    /// Puts a fault on the disks of the members.
    pub fn on_disks(&mut self, fault: impl Fn() -> DiskFault) -> Vec<Part> {
        self.shared((&Targets(Vec::new()), Direction::Both), |strike| strike.on_disks(&fault()))
    }
}
