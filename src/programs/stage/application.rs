//! Tells the simulation which servers are the team's own, and which are its dependencies.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_lab::Sim;

use super::{Stage, kernel};

impl Stage {
    pub(super) fn tell_services_apart(self: &Rc<Self>, sim: &Sim) {
        let scenario = &self.scenario;

        // A storm with `only` hits every server alike.
        if scenario.is_application() && scenario.storm.as_ref().is_none_or(|storm| storm.only.is_none()) {
            let stage = self.clone();
            let unwanted = scenario.storm.as_ref().map(|storm| storm.without.clone()).unwrap_or_default();
            sim.set_dependencies(Rc::new(move |host| stage.scenario.is_host_of_dependency(host)), unwanted);
        }

        if scenario.is_application() {
            self.follow_errors(sim);
        }

        let stage = self.clone();
        let reporter = sim.reporter();
        sim.judge_exits_after_peers(Rc::new(move |host| {
            let scenario = &stage.scenario;
            let Some(service) = scenario.deployment.service_of(host) else { return true };
            if scenario.must_survive.contains(service) {
                return false;
            }

            if scenario.is_application() && !scenario.is_dependency(service) {
                reporter.warn(format!(
                    "`{service}` exited while a peer was down, and only its restart brought it back; \
                     with `must_survive: [{service}]`, that is a failure"
                ));
            }
            true
        }));
    }

    fn follow_errors(self: &Rc<Self>, sim: &Sim) {
        let stage = self.clone();
        let world = sim.lab().world.clone();
        let reporter = sim.reporter();
        let has_had_fault = Cell::new(false);

        kernel(sim).watch_output(move |host, line| {
            // The list of the faults is long only once it is no longer asked for.
            has_had_fault.set(has_had_fault.get() || !reporter.past_faults().is_empty());
            stage.errors.add(host, world.world_now(), line, has_had_fault.get());
        });
    }

    /// The hosts that a service has now.
    pub fn hosts_of_service(&self, service: &str) -> Vec<String> {
        let mut hosts = self.servers();
        hosts.retain(|host| self.scenario.deployment.service_of(host) == Some(service));
        hosts
    }
}
