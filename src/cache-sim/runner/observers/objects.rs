//! What the other objects of Kubernetes and Fluid converge to after a storm: nodes, workloads, claims and data operations.
//!
//! A written scenario may leave any of them unfinished on purpose, so only `by_budget` runs are held to this.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use stormglass_kube::controllers::meta::controlled_by;
use stormglass_kube::fluid::api::CALCULATING;
use stormglass_kube::store::{Object, Selection};

use super::aims::claims;
use crate::deployment::kubernetes::Kubernetes;

/// What is wrong with a dataset whose files Fluid has not counted.
pub(crate) const UNCOUNTED: &str = "ufsTotal is not counted";

/// Every object by kind and name, with what is wrong with it.
pub(crate) fn look(kubernetes: &Kubernetes) -> Vec<(String, Option<String>)> {
    let all = kubernetes.server.look(|store| {
        let (mut all, everything) = (Vec::new(), Selection::default());
        for (id, kind) in store.kinds().iter().filter(|(_, kind)| !matches!(&*kind.kind, "Event" | "Lease")) {
            all.extend(store.list(id, &everything).map(|object| (kind.kind.to_lowercase(), object.clone())));
        }
        Objects(all)
    });
    let uids: BTreeSet<&str> = all.0.iter().map(|(_, object)| object.uid()).collect();
    let judge = |(kind, object): &(String, Arc<Object>)| {
        let owners = object.meta.owner_references.as_deref().unwrap_or_default();
        let orphan = !owners.is_empty() && owners.iter().all(|owner| !uids.contains(&*owner.uid));
        let wrong = match () {
            // What a pod still uses stays for as long as the pod does.
            () if object.is_deleting() => None,
            () if orphan => Some("left behind by its owner".to_owned()),
            () => all.wrong(kind, object),
        };
        (format!("status of {kind} {}/{}", object.key.namespace, object.key.name), wrong)
    };
    all.0.iter().map(judge).collect()
}

struct Objects(Vec<(String, Arc<Object>)>);

fn number(object: &Object, path: &str) -> u64 {
    object.at(path).and_then(Value::as_u64).unwrap_or(0)
}

fn text<'a>(object: &'a Object, path: &str) -> &'a str {
    object.at(path).and_then(Value::as_str).unwrap_or_default()
}

fn items<'a>(object: &'a Object, path: &str) -> &'a [Value] {
    object.at(path).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The first of the status fields that is not `wanted`.
fn counts(object: &Object, fields: &[&str], wanted: u64) -> Option<String> {
    let mut shown = fields.iter().map(|field| (field, number(object, &format!("status.{field}"))));
    shown.find(|(_, shown)| *shown != wanted).map(|(field, shown)| format!("{field} {shown} of {wanted}"))
}

fn unless(fine: bool, what: &str) -> Option<String> {
    (!fine).then(|| what.to_owned())
}

impl Objects {
    fn of<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Object> {
        self.0.iter().filter(move |(own, _)| own == kind).map(|(_, object)| &**object)
    }

    fn live_pods(&self) -> impl Iterator<Item = &Object> {
        self.of("pod").filter(|pod| !matches!(text(pod, "status.phase"), "Succeeded" | "Failed"))
    }

    fn wrong(&self, kind: &str, object: &Object) -> Option<String> {
        let replicas = number(object, "spec.replicas");
        match kind {
            "node" => {
                let lost = |taint: &Value| {
                    matches!(
                        taint["key"].as_str(),
                        Some("node.kubernetes.io/unreachable" | "node.kubernetes.io/not-ready")
                    )
                };
                unless(object.is_true("Ready") && !items(object, "spec.taints").iter().any(lost), "not ready")
            }
            "deployment" => {
                counts(object, &["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"], replicas)
            }
            "replicaset" => self.set(object, &["replicas", "readyReplicas"], replicas),
            "statefulset" => self
                .set(object, &["replicas", "readyReplicas"], replicas)
                .or_else(|| rolled(object, "updatedReplicas", replicas)),
            "daemonset" => {
                let desired = number(object, "status.desiredNumberScheduled");
                self.set(object, &["currentNumberScheduled", "numberReady"], desired)
                    .or_else(|| rolled(object, "updatedNumberScheduled", desired))
            }
            "job" => {
                let active = self.live_pods().filter(|pod| controlled_by(&pod.meta, &object.meta)).count() as u64;
                let ended = object.is_true("Complete") || object.is_true("Failed");
                unless(ended || active > 0, "unfinished without a pod").or_else(|| counts(object, &["active"], active))
            }
            "volumeattachment" => {
                let volume = text(object, "spec.source.persistentVolumeName");
                let claim = self.of("persistentvolumeclaim").find(|claim| text(claim, "spec.volumeName") == volume);
                let uses = |pod: &Object| claim.is_some_and(|claim| claims(pod).any(|name| name == claim.key.name));
                unless(
                    self.live_pods()
                        .any(|pod| text(pod, "spec.nodeName") == text(object, "spec.nodeName") && uses(pod)),
                    "attached without a pod",
                )
            }
            "persistentvolume" => unless(
                text(object, "status.phase") != "Released"
                    || text(object, "spec.persistentVolumeReclaimPolicy") != "Delete",
                "released and not deleted",
            ),
            "dataload" | "databackup" => {
                unless(matches!(text(object, "status.phase"), "Complete" | "Failed"), "unfinished")
            }
            "dataset" if text(object, "status.phase") == "Bound" => {
                let locked =
                    object.at("status.operationRef").and_then(Value::as_object).is_some_and(|locks| !locks.is_empty());
                unless(![CALCULATING, ""].contains(&text(object, "status.ufsTotal")), UNCOUNTED)
                    .or_else(|| {
                        unless(
                            items(object, "status.mounts").len() == items(object, "spec.mounts").len(),
                            "mounts differ from the spec",
                        )
                    })
                    .or_else(|| unless(!locked, "locked by an operation"))
            }
            _ => None,
        }
    }

    /// A set has `wanted` pods, and its status says so for its latest generation.
    fn set(&self, set: &Object, fields: &[&str], wanted: u64) -> Option<String> {
        let pods = self.live_pods().filter(|pod| controlled_by(&pod.meta, &set.meta)).count() as u64;
        let observed =
            set.meta.generation.is_none_or(|latest| latest.unsigned_abs() == number(set, "status.observedGeneration"));
        (pods != wanted)
            .then(|| format!("{pods} of {wanted} pods"))
            .or_else(|| counts(set, fields, wanted))
            .or_else(|| unless(observed, "of an older generation"))
    }
}

/// A rolling update reaches every pod that is not held back by a partition.
fn rolled(set: &Object, field: &str, wanted: u64) -> Option<String> {
    let rolls = text(set, "spec.updateStrategy.type") != "OnDelete"
        && number(set, "spec.updateStrategy.rollingUpdate.partition") == 0;
    counts(set, &[field], wanted).filter(|_| rolls)
}
