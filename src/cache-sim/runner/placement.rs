//! Reads the placement of pods from the API server, for reports. Reading changes nothing.

use serde_json::Value;
use stormglass_kube::store::Object;

use super::observers::claims;
use crate::deployment::kubernetes::Kubernetes;
use crate::outcome::placement::{DatasetState, NodeState, Placement, PodState, Purpose};
use crate::scenario::Scenario;

/// Kubernetes derives these taints from a node's condition and from `spec.unschedulable`.
const DERIVED_TAINTS: [&str; 3] =
    ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready", "node.kubernetes.io/unschedulable"];

pub(super) fn placement(kubernetes: &Kubernetes, scenario: &Scenario) -> Placement {
    let dataset = &scenario.dataset.metadata;

    let mut pods = Vec::new();
    for pod in kubernetes.objects("pods").iter().filter(|pod| pod.key.namespace == dataset.namespace) {
        let purpose = if kubernetes.is_subject(&pod.key.namespace, &pod.key.name) {
            Purpose::Cache
        } else if claims(pod).any(|claim| claim == dataset.name) {
            Purpose::Application
        } else {
            Purpose::Other
        };
        pods.push(pod_state(pod, purpose));
    }

    let nodes = kubernetes.objects("nodes").iter().map(|node| node_state(node)).collect();
    let object = kubernetes.object("datasets", &dataset.namespace, &dataset.name);
    Placement {
        nodes,
        pods,
        dataset: dataset_state(kubernetes, scenario),
        restores_a_backup: object.is_some_and(|object| object.at("spec.dataRestoreLocation.path").is_some()),
        operations: ended_operations(kubernetes),
    }
}

fn ended_operations(kubernetes: &Kubernetes) -> Vec<(String, String)> {
    let mut ended = Vec::new();
    for (kind, word) in [("DataLoad", "dataloads"), ("DataBackup", "databackups")] {
        for operation in kubernetes.objects(word) {
            if let Some(phase @ ("Complete" | "Failed")) = operation.at("status.phase").and_then(Value::as_str) {
                ended.push((format!("{kind} {}", operation.key.name), phase.to_owned()));
            }
        }
    }
    ended
}

fn dataset_state(kubernetes: &Kubernetes, scenario: &Scenario) -> DatasetState {
    let meta = &scenario.dataset.metadata;
    let lasting = |kind: &str| kubernetes.object(kind, &meta.namespace, &meta.name).filter(|own| !own.is_deleting());

    match (lasting("datasets"), lasting(&format!("{}runtimes", scenario.runtime.flavor().word()))) {
        (Some(dataset), Some(_)) if dataset.at("status.phase").is_some_and(|phase| phase == "Bound") => {
            DatasetState::Bound
        }
        (Some(_), Some(_)) => DatasetState::NotBound,
        _ => DatasetState::Absent,
    }
}

fn node_state(node: &Object) -> NodeState {
    let mut taints = Vec::new();
    for taint in items(node, "spec.taints") {
        let [key, value, effect] = ["key", "value", "effect"].map(|field| taint[field].as_str().unwrap_or_default());
        if !DERIVED_TAINTS.contains(&key) {
            taints.push(if value.is_empty() { format!("{key}:{effect}") } else { format!("{key}={value}:{effect}") });
        }
    }

    NodeState {
        name: node.key.name.clone(),
        taints,
        is_cordoned: node.at("spec.unschedulable") == Some(&Value::Bool(true)),
        is_ready: node.is_true("Ready"),
    }
}

fn pod_state(pod: &Object, purpose: Purpose) -> PodState {
    let node = pod.at("spec.nodeName").and_then(Value::as_str).filter(|name| !name.is_empty());
    let refusal = items(pod, "status.conditions").iter().find(|condition| condition["reason"] == "Unschedulable");
    let replica_set = pod.meta.owner_references.iter().flatten().find(|owner| owner.kind == "ReplicaSet");

    PodState {
        uid: pod.uid().to_owned(),
        name: pod.key.name.clone(),
        purpose,
        replica_set: replica_set.map(|owner| owner.uid.clone()),
        node: node.map(str::to_owned),
        is_deleting: pod.is_deleting(),
        is_finished: pod.at("status.phase").is_some_and(|phase| phase == "Succeeded"),
        restarts: items(pod, "status.containerStatuses").iter().filter_map(|row| row["restartCount"].as_u64()).sum(),
        unschedulable: refusal.and_then(|condition| condition["message"].as_str()).map(str::to_owned),
    }
}

fn items<'a>(object: &'a Object, path: &str) -> &'a [Value] {
    object.at(path).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}
