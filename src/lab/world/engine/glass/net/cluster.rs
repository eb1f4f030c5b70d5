//! What the network of a Kubernetes cluster adds: pods behind nodes, the virtual addresses of Services, and policies.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use super::Net;
use crate::base::HostId;
use crate::base::seed::mix;

/// Whether a host with this address may open a connection.
type Policy = Arc<dyn Fn(Ipv4Addr, SocketAddrV4) -> bool + Send + Sync + std::panic::RefUnwindSafe>;

#[derive(Default)]
pub(super) struct Cluster {
    backends: BTreeMap<SocketAddrV4, Vec<SocketAddrV4>>,
    policy: Option<Policy>,
    /// The pods that use the network of their node.
    on_host_network: BTreeSet<HostId>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.backends.fmt(f)
    }
}

impl Cluster {
    /// Where the connection with this number goes. Without a backend that is a port which refuses it.
    pub fn translate(&self, to: SocketAddrV4, serial: u64) -> SocketAddrV4 {
        let Some(backends) = self.backends.get(&to) else { return to };
        backends
            .get(mix(serial) as usize % backends.len().max(1))
            .copied()
            .unwrap_or(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0))
    }
}

#[doc(hidden)]
impl Net {
    /// A cut of a link of `node` also cuts `pod`.
    pub fn set_carrier(&mut self, pod: HostId, node: HostId) {
        self.links.carry(pod, node);
    }

    /// The node of a pod.
    pub fn carrier(&self, pod: HostId) -> Option<HostId> {
        self.links.carriers.get(&pod).copied()
    }

    /// Whether the programs of a pod use the address, the ports and the links of its node.
    pub fn set_host_network(&mut self, pod: HostId, uses_it: bool) {
        if uses_it {
            self.cluster.on_host_network.insert(pod);
        } else {
            self.cluster.on_host_network.remove(&pod);
        }
    }

    /// The host whose network the programs of this host use.
    pub fn network_of(&self, host: HostId) -> HostId {
        self.carrier(host).filter(|_| self.cluster.on_host_network.contains(&host)).unwrap_or(host)
    }

    /// Replaces all virtual addresses. Each TCP connection to one goes to one of its backends.
    pub fn set_backends(&mut self, backends: BTreeMap<SocketAddrV4, Vec<SocketAddrV4>>) {
        self.cluster.backends = backends;
    }

    /// A SYN that the policy does not allow is dropped. A host always reaches itself, and a node its pods.
    pub fn set_policy(&mut self, policy: Option<Policy>) {
        self.cluster.policy = policy;
    }

    pub(super) fn admits(&self, [from, to]: [HostId; 2], source: Ipv4Addr, target: SocketAddrV4) -> bool {
        self.cluster
            .policy
            .as_ref()
            .is_none_or(|allows| from == to || self.carrier(to) == Some(from) || allows(source, target))
    }
}
