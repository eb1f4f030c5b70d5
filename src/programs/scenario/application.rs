//! The keys `dependencies` and `must_survive`. They tell a team's own services from those that it only uses.

use super::Scenario;
use super::validate::require;

impl Scenario {
    /// Whether it tests a team's own services, and not each server alike.
    pub(crate) const fn is_application(&self) -> bool {
        self.dependencies.is_some()
    }

    pub(crate) fn is_dependency(&self, service: &str) -> bool {
        self.dependencies.as_ref().is_some_and(|all| all.contains(service))
    }

    /// Whether a host, a pattern of pods or a role stands only for dependencies.
    pub(crate) fn is_host_of_dependency(&self, host: &str) -> bool {
        let is_of_one = |host: &str| self.deployment.service_of(host).is_some_and(|name| self.is_dependency(name));

        match self.roles.get(host) {
            Some(role) => role.on.names().iter().all(|host| is_of_one(host)),
            None => is_of_one(host),
        }
    }

    /// Whether these hosts of a failure are all dependencies. A failure that names no host is the application's.
    pub(crate) fn are_all_dependencies(&self, hosts: &[String]) -> bool {
        !hosts.is_empty() && hosts.iter().all(|host| self.is_host_of_dependency(host))
    }

    /// The team's own services that keep running.
    pub(crate) fn own_services(&self) -> Vec<&str> {
        let is_job = |name: &str| self.deployment.jobs.contains(name) || self.jobs.contains(name);
        let names = self.deployment.services.keys().map(String::as_str);
        names.filter(|name| !self.is_dependency(name) && !is_job(name)).collect()
    }

    pub(super) fn validate_application(&self) -> Result<(), String> {
        let has_keys = self.is_application() || !self.must_survive.is_empty();
        require(self.is_deployed() || !has_keys, "`dependencies` and `must_survive` need `compose` or `manifests`")?;

        let services = &self.deployment.services;
        let mut named = self.dependencies.iter().flatten().chain(&self.must_survive);
        if let Some(unknown) = named.find(|name| !services.contains_key(*name)) {
            let known = Vec::from_iter(services.keys().map(String::as_str)).join(", ");
            return Err(format!("there is no `{unknown}` for `dependencies` or `must_survive`; there are: {known}"));
        }

        let has_own_service = !self.own_services().is_empty() || !self.servers.is_empty() || self.tests.is_some();
        require(
            !self.is_application() || has_own_service,
            "every service is in `dependencies`, so none is under test; take yours off that list, or leave the key out",
        )
    }
}
