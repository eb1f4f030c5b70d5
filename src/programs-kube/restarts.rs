//! Warns of a container that restarts again and again without a fault, as a wrong liveness probe makes it.

use std::collections::BTreeMap;

use stormglass_lab::Sim;

/// So many starts with no fault between them are a loop.
const LOOP: u32 = 3;

/// By container of a pod: the faults so far at its last start, and its starts since the last fault.
#[derive(Default)]
pub struct Restarts(BTreeMap<String, (u64, u32)>);

impl Restarts {
    pub fn note(&mut self, sim: &Sim, pod: &str, container: &str) {
        let (faults, starts) = self.0.entry(container.into()).or_default();
        let calm = sim.faults_so_far().is_some_and(|now| std::mem::replace(faults, now) == now);
        *starts = if calm { *starts + 1 } else { 0 };
        if *starts >= LOOP {
            sim.reporter().warn(format!("the container `{container}` of `{pod}` keeps restarting without a fault"));
        }
    }
}
