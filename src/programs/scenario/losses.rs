//! The keys about lost data. `may_lose` names the servers whose losses the user accepts, as far as their settings allow
//! those. `must_survive_disk_loss` names those whose disks the system can do without.

use std::collections::BTreeSet;

use stormglass_kernel::runtime::matches;

use super::Scenario;
use super::roles::Hosts;
use super::validate::require;

impl Scenario {
    /// Whether a name in one of these keys stands for a host. It is the name of a service, or a pattern of hosts.
    fn stands_for(&self, name: &str, host: &str) -> bool {
        self.deployment.service_of(host) == Some(name) || matches(name, host)
    }

    /// Whether a loss on this host is accepted.
    pub(crate) fn may_lose_on(&self, host: &str) -> bool {
        self.may_lose.iter().any(|name| self.stands_for(name, host))
    }

    /// The name by which `may_lose` knows a host.
    pub(crate) fn service_or_host<'a>(&'a self, host: &'a str) -> &'a str {
        self.deployment.service_of(host).unwrap_or(host)
    }

    /// The names in `must_survive_disk_loss`.
    pub(crate) fn redundant_names(&self) -> &[String] {
        self.must_survive_disk_loss.as_ref().map_or(&[], Hosts::names)
    }

    /// Whether the system must outlive the loss of this host's disk.
    pub(crate) fn is_redundant(&self, host: &str) -> bool {
        self.redundant_names().iter().any(|name| self.stands_for(name, host))
    }

    /// Checks that each name in `must_survive_disk_loss` stands for one of these servers.
    pub(crate) fn validate_redundant_among(&self, servers: &[String]) -> Result<(), String> {
        for name in self.redundant_names() {
            if !servers.iter().any(|host| self.stands_for(name, host)) {
                return Err(format!(
                    "must_survive_disk_loss: there is no server `{name}`; there are: {}",
                    servers.join(", ")
                ));
            }
        }
        Ok(())
    }

    pub(super) fn validate_disk_loss(&self) -> Result<(), String> {
        if self.must_survive_disk_loss.is_none() {
            return Ok(());
        }
        require(!self.redundant_names().is_empty(), "`must_survive_disk_loss` is empty; name a server")?;

        let mut left_out = self.storm.iter().flat_map(|storm| &storm.without);
        require(
            left_out.all(|kind| kind != "restore_volumes"),
            "`must_survive_disk_loss` needs `restore_volumes`, which `storm.without` leaves out",
        )?;

        // The pods are known only after the boot.
        if self.is_on_kubernetes() { Ok(()) } else { self.validate_redundant_among(&self.server_hosts()) }
    }

    pub(super) fn validate_may_lose(&self) -> Result<(), String> {
        let mut known = BTreeSet::from_iter(self.server_hosts());
        known.extend(self.deployment.services.keys().cloned());

        // An operator starts pods that no manifest names.
        let is_known = |name: &String| self.has_control_plane() || known.iter().any(|own| matches(name, own));
        match self.may_lose.iter().find(|name| !is_known(name)) {
            Some(unknown) => {
                let known = Vec::from_iter(known.iter().map(String::as_str)).join(", ");
                Err(format!("there is no `{unknown}` for `may_lose`; there are: {known}"))
            }
            None => Ok(()),
        }
    }
}
