//! The networks of a service, and the names that it has on them.

use std::net::{IpAddr, Ipv4Addr};

use super::project::Project;
use super::{Container, Network, Subnet, keys};
use crate::deployment::yaml::Node;

/// The simulator's own host has this address, and the name `test`.
const TAKEN: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

impl<'a> Project<'a> {
    pub fn network(&mut self, service: &Node) -> Result<Network, String> {
        let mut network = Network {
            hostname: service.text_at("hostname")?.filter(|name| !name.is_empty()).map(String::from),
            search: service.texts_at("dns_search")?.into_iter().map(String::from).collect(),
            resolver_options: service.texts_at("dns_opt")?.into_iter().map(String::from).collect(),
            extra_hosts: self.extra_hosts(service)?,
            ..Network::default()
        };

        if let Some(mode) = service.get("network_mode") {
            network.owner = self.network_owner(mode)?.map(String::from);
            match mode.text()? {
                "none" => return Ok(network),
                _ if network.owner.is_some() => return Ok(network),
                "bridge" | "default" => self.idle.add("network_mode", mode),
                _ => {
                    self.idle.refusals.insert(mode.error(
                        "this `network_mode` is not simulated; put the service on a network, or use `service:NAME`",
                    ));
                }
            }
        }

        for (name, attachment) in service.entries_at("networks")? {
            self.idle.check(attachment, &keys::ATTACHMENT)?;
            let joined = self.network_name(name, attachment)?;
            for alias in attachment.texts_at("aliases")? {
                network.local_names.entry(alias.into()).or_default().insert(joined.clone());
            }
            network.networks.insert(joined);

            if let Some(node) = attachment.get("ipv4_address") {
                let address = node.text()?.parse().ok().filter(|address| *address != TAKEN);
                let address =
                    address.ok_or_else(|| node.error(format_args!("expected an IPv4 address other than {TAKEN}")))?;
                network.subnet = self.subnet(name, attachment, address)?;
                if network.address.replace(address).is_some() {
                    return Err(node.error("a simulated host has one address; keep one `ipv4_address`"));
                }
            }
        }
        if network.networks.is_empty() {
            network.networks.insert(self.network_name("default", service)?);
        }
        Ok(network)
    }

    /// The service that `service:NAME` or `container:NAME` names.
    pub fn network_owner(&self, mode: &Node) -> Result<Option<&'a str>, String> {
        let Some((kind @ ("service" | "container"), wanted)) = mode.text()?.split_once(':') else { return Ok(None) };

        self.service_of(kind, wanted, mode).map(Some)
    }

    /// The service with this name, or for the kind `container` the one with this `container_name`.
    pub fn service_of(&self, kind: &str, wanted: &str, user: &Node) -> Result<&'a str, String> {
        for (name, service) in &self.services {
            let own = if kind == "service" { Some(*name) } else { service.text_at("container_name")? };
            if own == Some(wanted) {
                return Ok(name);
            }
        }
        Err(user.error(format_args!("there is no {kind} `{wanted}`, or its profile is not enabled")))
    }

    /// The subnet in a network's `ipam` that has this address.
    fn subnet(&self, key: &str, user: &Node, address: Ipv4Addr) -> Result<Option<Subnet>, String> {
        let ipam = self.definition("networks", key, user).ok().and_then(|definition| definition.get("ipam"));

        for pool in ipam.map_or(&[][..], |ipam| ipam.items_at("config")) {
            let Some((base, prefix)) = pool.text_at("subnet")?.and_then(|subnet| subnet.split_once('/')) else {
                continue;
            };
            let (Ok(base), Ok(prefix @ 1..=30)) = (base.parse::<Ipv4Addr>(), prefix.parse::<u8>()) else { continue };

            let mask = Ipv4Addr::from_bits(u32::MAX << (32 - prefix));
            if address & mask == base & mask {
                let first = Ipv4Addr::from_bits((base & mask).to_bits() + 1);
                let gateway = pool.text_at("gateway")?.and_then(|gateway| gateway.parse().ok()).unwrap_or(first);
                return Ok(Some(Subnet { prefix, gateway }));
            }
        }
        Ok(None)
    }

    /// As Docker knows it.
    fn network_name(&self, key: &str, user: &Node) -> Result<String, String> {
        let written = match self.definition("networks", key, user) {
            Err(_) if key == "default" => None,
            definition => definition?.text_at("name")?,
        };
        Ok(written.map_or_else(|| format!("{}_{key}", self.name), String::from))
    }

    fn extra_hosts(&mut self, service: &Node) -> Result<String, String> {
        let mut lines = String::new();
        for entry in service.items_at("extra_hosts") {
            let (name, address) = entry.text()?.split_once(['=', ':']).unwrap_or_default();
            match address.trim_matches(['[', ']', ' ']).parse::<IpAddr>() {
                Ok(address) => lines += &format!("{address}\t{name}\n"),
                Err(_) if address == "host-gateway" => {
                    // The name resolves, but no port of the user's machine is open there.
                    lines += &format!("{TAKEN}\t{name}\n");
                    self.idle.add("host-gateway", entry);
                }
                Err(_) => return Err(entry.error("expected `NAME=ADDRESS`")),
            }
        }
        Ok(lines)
    }

    /// The names under which Docker's DNS server knows a replica.
    pub fn add_names(&self, container: &mut Container, service: &Node, number: u32) -> Result<(), String> {
        let Container { host, service: name, network, .. } = container;
        let hostname = network.hostname.as_ref().unwrap_or(host);
        network.full_name = service.text_at("domainname")?.map(|domain| format!("{hostname}.{domain}"));

        let own =
            service.text_at("container_name")?.map_or_else(|| format!("{}-{name}-{number}", self.name), String::from);
        network.container_name.clone_from(&own);
        network.names.extend([name.clone(), hostname.clone(), own].into_iter().chain(network.full_name.clone()));

        for other in self.services.values() {
            let links = other.texts_at("links")?.into_iter().filter_map(|link| link.split_once(':'));
            network.names.extend(links.filter(|(linked, _)| linked == name).map(|(_, alias)| alias.to_owned()));
        }

        // The container has its own names on all its networks.
        network.local_names.retain(|alias, _| !network.names.contains(alias));
        let everywhere = network.names.iter().map(|name| (name.clone(), network.networks.clone()));

        for (short, networks) in Vec::from_iter(everywhere.chain(network.local_names.clone())) {
            for domain in networks {
                network.local_names.insert(format!("{short}.{domain}"), [domain].into());
            }
        }
        network.names.extend(network.local_names.keys().cloned());
        Ok(())
    }
}
