//! One of the cache's own faults at the moment of its injection.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_kube::trouble::{Trouble, Troubles};

use super::site::{Site, part};
use crate::base::{Seed, Stream};
use crate::deployment::cluster::Cluster;
use crate::deployment::kubernetes::Barrier;
use crate::harness::inject::{Meter, Part};
use crate::scenario::Odds;
use crate::world::lab::Lab;

/// What a fault has at hand when it begins.
pub struct Strike<'a> {
    /// Where.
    pub site: Site<'a>,
    /// Its number among all faults of the run.
    pub number: usize,
    /// Whom it is aimed at.
    pub members: &'a [usize],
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
}
