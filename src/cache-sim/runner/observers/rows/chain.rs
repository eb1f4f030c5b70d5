//! The way from what runs to a row, and who on it cannot do its part: a kubelet, the API server, the controllers, Fluid's own,
//! the master that it asks.
//!
//! Upstream's rows stand still then, as they do here. It is told from who runs and from the nodes' leases, as Kubernetes itself
//! knows it, so that whatever silences somebody counts.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_kube::apiserver::ApiFailure;
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::install::runtime_controller;
use stormglass_kube::kubelet::node::LEASE_NAMESPACE;
use stormglass_kube::store::Store;

use crate::base::SimTime;
use crate::deployment::cluster::{Cluster, Life};
use crate::deployment::kubernetes::{Component, Kubernetes, Node};
use crate::oracle::deadlines::NOTICE;
use crate::scenario::target::Role;
use crate::world::lab::Lab;

/// Programs of the control plane without which no change of a pod gets to a row. Masters are asked by their names.
const NEEDED: [Component; 3] = [Component::ApiServer, Component::ControllerManager, Component::Dns];

/// When each node was heard of last.
#[derive(Default)]
pub(crate) struct Chain {
    /// The version of its lease, and since when it is that.
    leases: BTreeMap<String, (u64, SimTime)>,
    /// Errors injected into the API server up to the last sample.
    injected: u64,
    /// The same of lookups, where controllers run. A kubelet beside them keeps its connection, and its lease shows nothing.
    misled: u64,
}

impl Chain {
    /// Why whoever writes the rows cannot know better now.
    pub fn broken(
        &mut self,
        lab: &Lab,
        cluster: &Cluster,
        kubernetes: &Kubernetes,
        flavor: Flavor,
        now: SimTime,
    ) -> Option<String> {
        let mut silent = Vec::new();
        let unmissed = kubernetes.server.look(|store| {
            let is_silent = |node: &&Node| !self.hears(store, node, now) || !node.powered;
            silent.extend(kubernetes.nodes.iter().filter(is_silent).map(|node| node.machine.id.node.as_str()));
            silent.iter().find(|node| is_ready(store, node)).copied()
        });
        let hits = kubernetes.server.troubles.hits_of(|_, _| true);
        let injected = std::mem::replace(&mut self.injected, hits) != hits;
        let controller = runtime_controller(flavor);
        let writer = writer(kubernetes, &controller);
        let hosts = writer.map(|node| node.machine.id.host).into_iter();
        let lookups: u64 = hosts.chain([kubernetes.plane_host.0]).map(|host| lab.world.dns_affected(host)).sum();
        let misled = std::mem::replace(&mut self.misled, lookups) < lookups;
        unasked(cluster)
            .or_else(|| missing(cluster, &NEEDED))
            .or_else(|| injected.then(|| "the API server returns injected errors".into()))
            .or_else(|| unwritten(&controller, writer, &silent))
            .or_else(|| kubernetes.keeps_fluid_waiting().then(|| "the masters do not answer Fluid".into()))
            .or_else(|| unmissed.map(|node| format!("{node} is unreachable and not yet marked NotReady")))
            .or_else(|| misled.then(|| "the controllers' DNS lookups are faulty".into()))
    }

    /// Whether a node's lease is renewed as often as it should be.
    fn hears(&mut self, store: &Store, node: &Node, now: SimTime) -> bool {
        let name = &node.machine.id.node;
        let version = store.find_word("leases", LEASE_NAMESPACE, name).map_or(0, |lease| lease.version);
        self.renewed(name, version, now) <= node.config.lease_renew + NOTICE
    }

    /// Takes down the version of a node's lease. Gives for how long it has been that.
    fn renewed(&mut self, node: &str, version: u64, now: SimTime) -> Duration {
        match self.leases.get_mut(node) {
            Some((known, since)) if *known == version => now.since(*since),
            Some(known) => {
                *known = (version, now);
                Duration::ZERO
            }
            None => {
                self.leases.insert(node.to_owned(), (version, now));
                Duration::ZERO
            }
        }
    }
}

/// Whether Kubernetes takes a node for well. If not, no pod on it counts as ready, whatever runs there.
pub(crate) fn is_ready(store: &Store, node: &str) -> bool {
    store.find_word("nodes", "", node).is_some_and(|node| node.is_true("Ready"))
}

/// Fluid asks master 0 and nobody else, and it asks the leader.
fn unasked(cluster: &Cluster) -> Option<String> {
    let first = &cluster.members[cluster.of(Role::Master).next()?];
    if first.process.is_none() || first.life != Life::Up {
        return Some(format!("{} does not answer", first.plan.name));
    }
    let Some(leader) = cluster.leader().and_then(|leader| cluster.facts(leader)) else {
        return Some("no master leads".into());
    };
    // One that is cut off from the masters holds its blocks all the same.
    let running = cluster.of(Role::Worker).filter(|&worker| cluster.members[worker].life == Life::Up).count();
    (leader.live_workers < running).then(|| "the leader does not count a running worker as live".into())
}

/// Which program of the control plane that is needed does not run, if one does not.
pub(crate) fn missing(cluster: &Cluster, needed: &[Component]) -> Option<String> {
    let needed = |name: &str| needed.iter().any(|component| component.name() == name);
    let mut control = cluster.of(Role::Control).map(|index| &cluster.members[index]);
    let missing = control.find(|member| needed(&member.plan.name) && member.life != Life::Up)?;
    Some(format!("{} does not run", missing.plan.name))
}

/// How often the API server has failed the control plane in one of these ways.
pub(crate) fn failed_plane(kubernetes: &Kubernetes, ways: &[ApiFailure]) -> u64 {
    kubernetes.server.troubles.hits_of(|whom, how| *whom == kubernetes.plane_host.1 && ways.contains(&how))
}

/// The node on which the rows' controller runs.
fn writer<'k>(kubernetes: &'k Kubernetes, controller: &str) -> Option<&'k Node> {
    let own = |pod: &str| pod.strip_prefix(controller).is_some_and(|rest| rest.starts_with('-'));
    kubernetes.running(own, |_| true).map(|(node, _)| node)
}

/// Nobody writes the rows while their controller is away: its pod tolerates every taint and stays on a node that is dead.
fn unwritten(controller: &str, writer: Option<&Node>, silent: &[&str]) -> Option<String> {
    let Some(node) = writer else { return Some(format!("no {controller} runs")) };
    let name = node.machine.id.node.as_str();
    silent.contains(&name).then(|| format!("{controller} is on {name}, which is unreachable"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_as_old_as_its_last_change() {
        let mut chain = Chain::default();
        let mut age = |node: &str, version, secs| chain.renewed(node, version, SimTime::from_secs(secs)).as_secs();
        let seen = [("a", 1, 0), ("b", 7, 5), ("a", 1, 9), ("a", 2, 10), ("a", 2, 25), ("b", 7, 25), ("a", 3, 26)];
        assert_eq!(seen.map(|(node, version, secs)| age(node, version, secs)), [0, 0, 9, 0, 15, 20, 0]);
    }
}
