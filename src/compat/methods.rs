//! The released methods of the cache's own types that take a released type.

use super::fault::Fault;
use super::outcome::Outcome;
use super::scenario::Scenario;
use crate::base::{Seed, SimTime};
use crate::cache::deployment::cluster::Cluster;
use crate::cache::deployment::kubernetes::{Ground, Kubernetes};
use crate::cache::faults::{Aim, Faults};
use crate::cache::outcome::campaign::Record;
use crate::cache::outcome::compare::Opinion;
use crate::cache::report::ci::Case;
use crate::cache::scenario::KubernetesSpec;
use crate::cache::scenario::fault::scene::Scene;
use crate::world::lab::Lab;

impl Record {
    /// Of a run.
    pub fn of(scenario: &str, outcome: &Outcome, canary: bool) -> Self {
        Self::of_run(scenario, &outcome.own(), canary)
    }
}

impl Opinion {
    /// Of a run.
    pub fn of(outcome: &Outcome, program: &str) -> Self {
        Self::of_run(&outcome.own(), program)
    }
}

impl Case {
    /// Of one run.
    pub fn of(outcome: &Outcome, program: &str) -> Self {
        Self::of_run(&outcome.own(), program)
    }
}

impl Scene {
    /// What a storm of this scenario can hit.
    pub fn of(scenario: &Scenario) -> Self {
        Self::new(&scenario.own())
    }
}

impl Kubernetes {
    /// Builds the nodes and the control plane.
    pub fn new(
        lab: &Lab,
        scenario: &Scenario,
        spec: &KubernetesSpec,
        seed: Seed,
        ground: impl FnMut(usize) -> Ground,
    ) -> Self {
        Self::build(lab, &scenario.own(), spec, seed, ground)
    }
}

impl Faults {
    /// Injects a fault, or for a remedy takes faults back. Gives the members it was aimed at.
    pub fn inject(&mut self, lab: &Lab, cluster: &mut Cluster, fault: &Fault, aim: Aim<'_>) -> Vec<usize> {
        self.strike(lab, cluster, &fault.own(), aim)
    }

    /// Notes a fault that is left out, and why.
    pub fn skip(&mut self, fault: &Fault, at: SimTime, why: String) {
        self.leave_out(&fault.own(), at, why);
    }
}
