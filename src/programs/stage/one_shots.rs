//! The services that run once, although neither the compose file nor the scenario says so.

use std::collections::BTreeSet;

use stormglass_kernel::Exit;

use super::service::{Service, State};
use super::services::Services;

/// The name of a count in the result.
pub const COMPLETED: &str = "services that completed";

impl Services {
    /// Lets these services exit with 0, unless a port, a health check or a restart policy shows that they are servers.
    pub fn let_complete(&self, is_wanted: impl Fn(&str) -> bool) {
        for service in self.all.iter().filter(|service| is_wanted(&service.spec.service)) {
            let may_be_one_shot = service.spec.may_be_one_shot() && service.health.is_none();
            service.may_complete.set(may_be_one_shot && !service.is_job.get());
        }
    }

    fn one_shots(&self) -> impl Iterator<Item = &Service> {
        self.all.iter().filter(|service| service.may_complete.get())
    }

    pub fn has_running_one_shot(&self) -> bool {
        self.one_shots().any(|service| !matches!(service.state.get(), State::Ended(_)))
    }

    /// The services whose containers have all exited with 0.
    pub fn completed_one_shots(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.one_shots().map(|service| service.spec.service.clone()));
        for service in self.one_shots().filter(|service| service.state.get() != State::Ended(Exit::Code(0))) {
            names.remove(&service.spec.service);
        }
        names
    }
}
