//! The runtime's properties in a scenario without Kubernetes, where each member of the cache is a host.
//!
//! Timers, sizes and the write type act there as they do in pods. A host has its own address, ports and directories, so a property
//! that names one has no effect, and gets a note. One that would change how a run ends is refused.

use stormglass_kube::kind::fields::Place;

use super::Scenario;
use super::check::{ADD_KUBERNETES, Problem};
use crate::oracle::model::within;

/// These say where a member is, or where its journal is. They are named without their prefix.
const PLACES: [&str; 8] = [
    "master.embedded.journal.addresses",
    "master.embedded.journal.port",
    "master.hostname",
    "master.journal.folder",
    "master.journal.type",
    "master.rpc.addresses",
    "master.rpc.port",
    "worker.rpc.port",
];

/// A property with the runtime's prefix.
struct Property {
    place: Place,
    /// Without the prefix.
    name: String,
    value: String,
}

/// The properties of the runtime and of its components; none with Kubernetes.
fn properties(scenario: &Scenario) -> Vec<Property> {
    let mut found = Vec::new();
    if scenario.spec.kubernetes.is_some() {
        return found;
    }

    let spec = scenario.runtime.spec();
    for component in [None, Some("master"), Some("worker"), Some("fuse")] {
        let part = component.map_or(&spec, |name| &spec[name]);

        for (full_name, value) in part["properties"].as_object().into_iter().flatten() {
            let Some(name) = full_name.strip_prefix(scenario.runtime.flavor().prefix()) else { continue };
            let steps = ["spec"].into_iter().chain(component).chain(["properties", full_name]);

            found.push(Property {
                place: Place(steps.map(String::from).collect()),
                name: name.into(),
                value: value.as_str().unwrap_or_default().into(),
            });
        }
    }
    found
}

/// The properties that only pods can follow.
pub(super) fn problems(scenario: &Scenario) -> Vec<Problem> {
    let mut problems = Vec::new();

    for Property { place, name, value } in properties(scenario) {
        let needs_pods = match name.as_str() {
            "master.journal.init.from.backup" => true,
            // Several hosts always form one Raft group, with their journals on disks.
            "master.journal.type" => scenario.runtime.masters() > 1 && value != "EMBEDDED",
            "master.journal.folder" => within(&value, "/dev/shm"),
            _ => name.starts_with("worker.tieredstore.level"),
        };

        if needs_pods {
            let message = format!("this value of `{name}` needs Fluid's controllers");
            problems.push(Problem { place: place.0.join("."), message, help: ADD_KUBERNETES.into() });
        }
    }
    problems
}

/// The properties that act only in pods, as a note for the report.
pub(super) fn note(scenario: &Scenario) -> Option<String> {
    let mut places = Vec::new();
    for property in properties(scenario) {
        if PLACES.contains(&property.name.as_str()) {
            places.push(property.place.to_string());
        }
    }

    (!places.is_empty()).then(|| format!("without effect unless the scenario has `kubernetes`: {}", places.join(", ")))
}
