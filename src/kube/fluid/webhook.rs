//! Fluid's admission webhook: what becomes of a new pod with the label `fuse.serverful.fluid.io/inject: "true"`.
//!
//! Follows `pkg/webhook` of fluid-cloudnative/fluid and the plugins that its chart turns on. Differs: it is a part of the API
//! server, so it is never down; nodes where no fuse may run are left out by the volume's own affinity.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::api::DatasetPhase;
use super::labels::{self, DATASET_COUNT};
use crate::kind::Body;
use crate::store::Store;

/// Label of pods that the webhook changes.
const INJECT: &str = "fuse.serverful.fluid.io/inject";

/// A dataset that a pod mounts.
struct Mounted {
    claim: String,
    /// The label of nodes that cache it.
    cached: String,
}

/// Changes a new pod of `namespace` as the webhook does.
///
/// # Errors
/// Why the pod is refused.
pub fn admit(
    store: &Store,
    namespace: &str,
    marks: Option<&BTreeMap<String, String>>,
    pod: &mut Body,
) -> Result<(), String> {
    if marks.and_then(|marks| marks.get(INJECT)).is_none_or(|value| value != "true") {
        return Ok(());
    }
    let denied = |why| format!("admission webhook \"fuse.serverful.fluid.io\" denied the request: {why}");
    let mounted = pod.get("spec").map_or(Ok(Vec::new()), |spec| datasets(store, namespace, spec)).map_err(denied)?;
    pod.change("spec", |spec| {
        propagate(spec, &mounted);
        for dataset in &mounted {
            let near = json!({ "key": dataset.cached, "operator": "In", "values": ["true"] });
            match marks.and_then(|marks| marks.get(&format!("fluid.io/dataset.{}.sched", dataset.claim))) {
                Some(how) if how == "required" => require(spec, &near),
                _ => prefer(spec, near),
            }
        }
        if mounted.is_empty() {
            prefer(spec, json!({ "key": DATASET_COUNT, "operator": "DoesNotExist" }));
        }
    });
    Ok(())
}

fn list<'v>(of: &'v Value, name: &str) -> impl Iterator<Item = &'v Value> {
    of.get(name).and_then(Value::as_array).into_iter().flatten()
}

fn claim(volume: &Value) -> Option<&str> {
    volume.pointer("/persistentVolumeClaim/claimName")?.as_str()
}

/// The datasets whose claims a pod mounts.
fn datasets(store: &Store, namespace: &str, spec: &Value) -> Result<Vec<Mounted>, String> {
    let mut found = Vec::new();
    for claim in list(spec, "volumes").filter_map(claim) {
        if store.find_word("persistentvolumeclaims", namespace, claim).is_none() {
            return Err(format!("failed to get the following PVCs [{claim}]"));
        }
        let Some(dataset) = store.find_word("datasets", namespace, claim) else { continue };
        let phase = dataset.at("status.phase").and_then(Value::as_str).unwrap_or_default();
        if phase.is_empty() || phase == DatasetPhase::NotBound.to_string() {
            return Err(format!("dataset \"{namespace}/{claim}\" not bound"));
        }
        found.push(Mounted { claim: claim.into(), cached: labels::common(namespace, claim, dataset.uid()) });
    }
    Ok(found)
}

/// Containers see what is mounted over a dataset's volume later, which is how a fuse comes back to them.
fn propagate(spec: &mut Value, mounted: &[Mounted]) {
    let ours = |volume: &&Value| claim(volume).is_some_and(|claim| mounted.iter().any(|own| own.claim == claim));
    let names: Vec<Value> = list(spec, "volumes").filter(ours).map(|volume| volume["name"].clone()).collect();
    let containers = spec.get_mut("containers").and_then(Value::as_array_mut).into_iter().flatten();
    let mounts = containers.filter_map(|container| container.get_mut("volumeMounts")?.as_array_mut()).flatten();
    for mount in mounts.filter(|mount| names.contains(&mount["name"]) && mount.get("mountPropagation").is_none()) {
        mount["mountPropagation"] = "HostToContainer".into();
    }
}

fn prefer(spec: &mut Value, node: Value) {
    let term = json!({ "weight": 100, "preference": { "matchExpressions": [node] } });
    let all = &mut spec["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
    match all {
        Value::Array(terms) => terms.push(term),
        none => *none = json!([term]),
    }
}

/// Every way to match must match this as well.
fn require(spec: &mut Value, node: &Value) {
    let required = &mut spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    match &mut required["nodeSelectorTerms"] {
        Value::Array(terms) => {
            for term in terms {
                match &mut term["matchExpressions"] {
                    Value::Array(all) => all.push(node.clone()),
                    none => *none = json!([node]),
                }
            }
        }
        none => *none = json!([{ "matchExpressions": [node] }]),
    }
}
