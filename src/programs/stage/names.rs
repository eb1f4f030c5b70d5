//! Docker's networks: which containers reach each other, and what its name server tells each.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::rc::Rc;
use std::sync::Arc;

use stormglass_kernel::container::{Names, Peer};
use stormglass_lab::base::HostId;
use stormglass_lab::world::engine::World;

use super::service::{Service, State};
use crate::deployment::compose::Network;

pub const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

struct Endpoint {
    host: String,
    network: Network,
    state: Rc<Cell<State>>,
}

/// The containers that have a network of their own, by address.
#[derive(Default)]
pub struct Directory(RefCell<BTreeMap<Ipv4Addr, Endpoint>>);

/// The directory as a container on these networks sees it.
struct Resolver {
    directory: Rc<Directory>,
    networks: BTreeSet<String>,
}

impl Names for Resolver {
    fn shows(&self, name: &str, address: Ipv4Addr) -> bool {
        // The scenario's own programs are on every network.
        let endpoints = self.directory.0.borrow();
        let Some(Endpoint { network, state, .. }) = endpoints.get(&address) else { return true };

        let local = network.local_names.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
        let holds_on = local.map_or(&network.networks, |(_, networks)| networks);
        matches!(state.get(), State::Running(_)) && !holds_on.is_disjoint(&self.networks)
    }

    fn name_of(&self, address: Ipv4Addr) -> Option<String> {
        let endpoints = self.directory.0.borrow();
        let network = &endpoints.get(&address)?.network;
        let common = network.networks.intersection(&self.networks).next()?;

        Some(format!("{}.{common}", network.container_name))
    }
}

impl Directory {
    pub fn seen_from(self: &Rc<Self>, network: &Network) -> Rc<dyn Names> {
        Rc::new(Resolver { directory: self.clone(), networks: network.networks.clone() })
    }

    /// Publishes the names, and keeps containers without a common network apart. `hosts` are those of the services.
    ///
    /// Call it again after a change of an address. The directory keeps the old address, which a client may still try.
    pub fn connect(&self, world: &dyn World, services: &[Service], hosts: &[HostId]) {
        let Some(glass) = world.as_glass() else { return };

        let mut records: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
        let mut networks = BTreeMap::new();
        for Service { spec, state, .. } in services {
            let owner = spec.network.owner.as_ref().unwrap_or(&spec.host);
            let place = services.iter().position(|other| other.spec.host == *owner);
            let Some(address) = place.and_then(|place| glass.network(|net, _| net.address(hosts[place]))) else {
                continue;
            };

            for name in &spec.network.names {
                records.entry(name).or_default().push(address.into());
            }
            if spec.network.owner.is_none() {
                networks.insert(address, spec.network.networks.clone());
                let endpoint =
                    Endpoint { host: spec.host.clone(), network: spec.network.clone(), state: state.clone() };
                self.0.borrow_mut().insert(address, endpoint);
            }
        }
        for (name, addresses) in records {
            world.set_dns(name, &addresses);
        }

        let allows = move |from: Ipv4Addr, to: SocketAddrV4| {
            networks.get(&from).zip(networks.get(to.ip())).is_none_or(|(own, other)| !own.is_disjoint(other))
        };
        glass.network(|net, _| net.set_policy(Some(Arc::new(allows))));
    }

    pub fn knows(&self, address: Ipv4Addr) -> bool {
        self.0.borrow().contains_key(&address)
    }

    pub fn hosts_of(&self, peer: &Peer) -> Vec<String> {
        let mut hosts = Vec::new();
        for (address, endpoint) in self.0.borrow().iter() {
            let is_named = |name: &String| *peer == Peer::Name(name.to_ascii_lowercase());
            if *peer == Peer::Address(*address) || endpoint.network.names.iter().any(is_named) {
                hosts.push(endpoint.host.clone());
            }
        }
        hosts
    }
}
