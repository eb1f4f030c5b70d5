//! A *trial* is a boot without faults that finds out what the files of a deployment do not tell. It has no load.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Play;
use crate::runner::SLICE;
use crate::workload;

/// What a trial has seen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// The services that have completed, although nothing names them as jobs.
    pub jobs: BTreeSet<String>,
    /// By each dependency that has told its settings: whether those let a crash or a failover take a write.
    pub may_lose: BTreeMap<String, bool>,
}

impl Play<'_> {
    /// Gives each service that could be a job the time to complete.
    pub(super) fn await_unnamed_jobs(&self) {
        let sim = &self.session.sim;
        let Some(services) = self.stage.services.get() else { return };

        let end = sim.now() + self.stage.ready_within();
        while sim.now() < end && services.has_running_one_shot() {
            sim.run_for(5 * SLICE);
        }
        self.facts.borrow_mut().jobs = services.completed_one_shots();
    }

    pub(super) fn ask_dependencies(&self) {
        let sim = &self.session.sim;

        for watcher in workload::watchers(&self.stage, sim) {
            self.runner().finish(watcher.clone().set_up(sim));
            let Some(database) = watcher.database() else { continue };

            for (host, promise) in &database.past.promises {
                let Some(service) = self.scenario.deployment.service_of(host) else { continue };
                *self.facts.borrow_mut().may_lose.entry(service.into()).or_default() |= promise.may_lose_with_power();
            }
        }
    }
}
