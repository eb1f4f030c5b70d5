//! The keys about lost data. `may_lose` names the servers whose losses the user accepts, as far as their settings allow
//! those. `must_survive_disk_loss` names those whose disks the system can do without.

use std::collections::BTreeSet;
use std::rc::Rc;

use stormglass_kernel::runtime::matches;

use super::Scenario;

impl Scenario {
    /// Whether a loss on this host is accepted.
    pub(crate) fn may_lose_on(&self, host: &str) -> bool {
        let service = self.deployment.service_of(host);
        self.may_lose.iter().any(|name| Some(name.as_str()) == service || matches(name, host))
    }

    /// The name by which `may_lose` knows a host.
    pub(crate) fn service_or_host<'a>(&'a self, host: &'a str) -> &'a str {
        self.deployment.service_of(host).unwrap_or(host)
    }

    /// Tells the hosts that `must_survive_disk_loss` names. None without that key.
    pub(crate) fn redundant_servers(&self) -> Option<Rc<impl Fn(&str) -> bool + use<>>> {
        let patterns = self.must_survive_disk_loss.as_ref()?.names().to_vec();
        Some(Rc::new(move |host: &str| patterns.iter().any(|pattern| matches(pattern, host))))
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
