//! What a fault or a world needs of an engine, and whether the engine has it.
//!
//! Rule: a fault is injected whole or skipped by name; an engine never does half of it in silence.

use crate::scenario::{Fault, Scenario};
use crate::world::engine::{Capability, EngineKind, Support, World};

fn cannot(kind: EngineKind, capability: Capability) -> String {
    format!("{kind} cannot: {capability}")
}

/// Why the fault is left out, if the engine lacks something of it.
pub fn lacking(world: &dyn World, fault: &Fault) -> Option<String> {
    let lacks = fault.needs().into_iter().find(|needed| world.can(*needed) == Support::No);
    lacks.map(|capability| cannot(world.kind(), capability))
}

/// What the engine leaves out of the scenario's world, for the notes.
pub fn left_out(world: &dyn World, scenario: &Scenario) -> Vec<String> {
    let links = &scenario.spec.links;
    let asked = [
        (Capability::LinkLatency, links.iter().any(|rule| rule.latency.is_some())),
        (Capability::LinkLoss, links.iter().any(|rule| rule.loss.is_some() || rule.burst.is_some())),
        (Capability::Bandwidth, links.iter().any(|rule| rule.bandwidth.is_some())),
    ];
    let lacks = asked.into_iter().filter(|(capability, asked)| *asked && world.can(*capability) == Support::No);
    lacks.map(|(capability, _)| format!("left out of links: {}", cannot(world.kind(), capability))).collect()
}
