//! The objects of a real control plane at the end of a run, in a form that two correct runs agree on.

mod deleted;
mod difference;
mod identities;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::deleted::{Deleted, Deletion};
pub use self::difference::{CalmRuns, Difference};
use self::identities::{Identities, is_pem};
use crate::machines::host_of;
use crate::plane::real::{Observed, Resource};
use crate::plane::{Watched, list, text};

/// Built-in resources that record where and when things have run, which every fault may change.
const RECORDS: &str = "controllerrevisions csinodes endpoints endpointslices events leases nodes persistentvolumes replicasets \
    volumeattachments";
/// The template of such an owner is compared in place of its pods.
const SETS: [&str; 4] = ["DaemonSet", "Job", "ReplicaSet", "StatefulSet"];
/// Fields that count changes, or that the API server draws.
const COUNTERS: [&str; 5] = ["generation", "healthCheckNodePort", "nodePort", "observedGeneration", "resourceVersion"];
/// The domains of the annotations that controllers and kubectl leave, as `kubectl rollout restart` does.
const NOTES: &str = "batch control-plane.alpha deployment endpoints kubectl pv volume volume.beta";

/// The value of each field, by its path.
type Fields = BTreeMap<String, String>;

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Snapshot {
    /// By resource, and then by name.
    objects: BTreeMap<String, BTreeMap<String, Fields>>,
    /// The names of all pods, also of those that are not compared.
    pods: BTreeSet<String>,
    /// In the order of their times.
    deletions: Vec<Deletion>,
    /// By revision: the object that has had it as its version.
    versions: BTreeMap<u64, String>,
    /// What the scenario's own programs have written.
    writes_of_clients: BTreeSet<String>,
}

impl Snapshot {
    pub(crate) fn of(observed: &Observed) -> Self {
        let pods = observed.objects_under_test().filter(|(resource, _)| resource.to_string() == "pods");

        Self {
            pods: pods.map(|(_, pod)| host_of(&pod.namespace, &pod.name)).collect(),
            deletions: observed.deletions.all(),
            versions: observed.versions.clone(),
            writes_of_clients: observed.writes_of_clients.clone(),
            ..Self::of_objects(observed.objects_under_test(), Identities(&observed.random_names))
        }
    }

    pub fn has_same_objects(&self, other: &Self) -> bool {
        self.objects == other.objects
    }

    fn of_objects<'a>(all: impl Iterator<Item = (&'a Resource, &'a Watched)>, identities: Identities<'_>) -> Self {
        let mut by_name: BTreeMap<(String, String), Vec<Fields>> = BTreeMap::new();
        for (resource, object) in all.filter(|(resource, object)| is_compared(resource, object)) {
            let namespace = if object.namespace.is_empty() { "default" } else { &object.namespace };
            let name = host_of(namespace, &identities.remove_from(&object.name));
            by_name.entry((resource.to_string(), name)).or_default().push(fields_of(resource, object, identities));
        }

        // Objects with generated names are numbered in the order of their contents.
        let mut snapshot = Self::default();
        for ((resource, name), mut alike) in by_name {
            alike.sort();
            for (fields, number) in alike.into_iter().zip(1..) {
                let name = if number > 1 { format!("{name}#{number}") } else { name.clone() };
                snapshot.objects.entry(resource.clone()).or_default().insert(name, fields);
            }
        }
        snapshot
    }
}

pub fn is_compared(resource: &Resource, object: &Watched) -> bool {
    if !resource.is_built_in() {
        return true;
    }

    let owners = list(&object.value["metadata"]["ownerReferences"]);
    let is_of = |kinds: &[&str]| owners.iter().any(|owner| kinds.contains(&text(&owner["kind"])));
    match resource.plural.as_str() {
        // Nobody replaces a pod without an owner.
        "pods" => !owners.is_empty() && !is_of(&SETS),
        // The lock of a "leader for life" goes with its pod, and the next leader may remove it.
        "configmaps" if is_of(&["Pod"]) => {
            ["data", "binaryData"].into_iter().any(|field| !object.value[field].is_null())
        }
        "jobs" => !is_of(&["CronJob"]),
        plural => !RECORDS.split(' ').any(|record| record == plural),
    }
}

fn fields_of(resource: &Resource, object: &Watched, identities: Identities<'_>) -> Fields {
    let mut value = object.value.clone();
    value["metadata"]["name"].take();

    if let Some(annotations) = value["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|key, _| !is_note_of_kubernetes(key));
    }
    // Readiness covers the status of what Kubernetes runs.
    if resource.is_built_in() {
        value["status"].take();
    }
    // A schema can have more fields than all other objects together.
    if resource.is_built_in() && resource.plural == "customresourcedefinitions" {
        for version in value["spec"]["versions"].as_array_mut().into_iter().flatten() {
            version["schema"].take();
        }
    }
    if resource.to_string() == "secrets" {
        // An operator may copy the whole Secret into an annotation.
        for place in ["/data", "/metadata/annotations"] {
            for content in
                value.pointer_mut(place).and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut())
            {
                *content = hidden(text(content)).into();
            }
        }
    }

    let mut fields = Fields::new();
    flatten(&value, "", identities, &mut fields);
    fields
}

fn is_note_of_kubernetes(key: &str) -> bool {
    let domain = key.split_once('/').unwrap_or_default().0;
    let own = domain.strip_suffix(".kubernetes.io");

    ["kubernetes.io", "stormglass.dev"].contains(&domain)
        || key == "deprecated.daemonset.template.generation"
        || NOTES.split(' ').any(|note| Some(note) == own)
}

/// A report shows that a secret value differs, and never the value.
pub fn hidden(secret: &str) -> String {
    let compared = if is_pem(secret) { "<pem>" } else { secret };
    let hash = digest(&SHA256, compared.as_bytes());
    format!("{HIDDEN}{:02x?}", hash.as_ref())
}

/// The beginning of a hidden value.
const HIDDEN: &str = "<secret>";

fn flatten(value: &Value, path: &str, identities: Identities<'_>, fields: &mut Fields) {
    match value {
        Value::Null => {}
        Value::Object(keys) => {
            for (key, value) in keys {
                // The reason and the message of a condition tell how it came about.
                let is_history = path.contains("conditions[") && !["type", "status"].contains(&key.as_str());
                let is_note = path.ends_with("template.metadata.annotations") && is_note_of_kubernetes(key);
                let is_chosen = path == "data" || path.starts_with("spec") && key == "generation";
                let is_counter = COUNTERS.contains(&key.as_str()) && !is_chosen;

                if !is_counter && !is_history && !is_note {
                    let path = format!("{path}.{}", identities.remove_from(key));
                    flatten(value, path.trim_start_matches('.'), identities, fields);
                }
            }
        }
        Value::Array(items) => {
            let keys = keys_of(items, identities);
            for (item, key) in items.iter().zip(keys) {
                flatten(item, &format!("{path}[{key}]"), identities, fields);
            }
        }
        Value::String(text) => _ = fields.insert(path.into(), identities.remove_from(text)),
        other => _ = fields.insert(path.into(), other.to_string()),
    }
}

/// Items that all differ in their name or their type go by that, and any others by their place.
fn keys_of(items: &[Value], identities: Identities<'_>) -> Vec<String> {
    for field in ["name", "type"] {
        let written = items.iter().filter_map(|item| item[field].as_str());
        let keys = Vec::from_iter(written.map(|key| identities.remove_from(key)));
        if BTreeSet::from_iter(&keys).len() == items.len() {
            return keys;
        }
    }
    (0..items.len()).map(|place| place.to_string()).collect()
}
