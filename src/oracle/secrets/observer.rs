//! Places that should hold no secret, searched for the values of all Secrets that the API server ever held.

use std::cell::RefCell;
use std::rc::Rc;

use crate::kube::store::Selection;
use crate::oracle::cluster::SecretSearch;
use crate::oracle::secrets::Needles;
use crate::sim::kubernetes::Kubernetes;
use crate::sim::outcome::Screen;
use crate::sim::scenario::Scenario;

/// Searches logs, command output and every API object that is no Secret. `trace` is what was found in the trace.
pub(crate) fn search(
    kubernetes: &Kubernetes,
    scenario: &Scenario,
    screens: &[Screen],
    trace: Option<SecretSearch>,
) -> Vec<SecretSearch> {
    if scenario.secrets().is_empty() {
        return Vec::new();
    }
    let needles = needles(scenario);
    let mut output = needles.search("screens", "");
    screens.iter().for_each(|screen| needles.search_more(&mut output, &screen.text));
    let mut searches: Vec<SecretSearch> = trace.into_iter().chain([output]).collect();
    for node in &kubernetes.nodes {
        let mut logs = needles.search(&format!("logs on {}", node.machine.id.node), "");
        node.machine.containers(|all| {
            all.iter().for_each(|container| needles.search_more(&mut logs, &container.log.read(None)));
        });
        searches.push(logs);
    }
    kubernetes.server.look(|store| {
        for (id, kind) in store.kinds().iter().filter(|(_, kind)| kind.kind != "Secret") {
            let mut answers = needles.search(&format!("objects of kind {}", kind.kind), "");
            for object in store.list(id, &Selection::default()) {
                needles.search_more(&mut answers, &object.to_value().to_string());
            }
            searches.push(answers);
        }
    });
    searches.retain(|search| search.bytes > 0);
    searches
}

/// Searches the texts of the trace as they come: what is kept of it for reports is its end. Nothing without secrets.
pub(crate) fn trace_search(scenario: &Scenario) -> Option<(Needles, Rc<RefCell<SecretSearch>>)> {
    if scenario.spec.kubernetes.is_none() || scenario.secrets().is_empty() {
        return None;
    }
    let needles = needles(scenario);
    let search = Rc::new(RefCell::new(needles.search("the trace", "")));
    Some((needles, search))
}

/// The values, from the manifests: an object may be gone by now.
fn needles(scenario: &Scenario) -> Needles {
    let mut needles = Needles::default();
    for (name, values) in scenario.secrets() {
        for (key, value) in values {
            needles.add(&format!("{name} {key}"), value.as_bytes());
        }
    }
    needles
}
