//! What an update may not change: the `Validate…Update` of each kind.

use serde_json::Value;

use super::kind_fields::BESIDE_SOURCE;
use super::pod_fields::REQUIRED;
use super::rules::is_set;
use super::{items, object, wrong};
use crate::kind::{Body, Kind};
use crate::store::failure::{FieldError, Refusal, forbidden_field, invalid};
use crate::store::object::Object;

/// Fields that may not change.
pub(in crate::store) fn update(kind: &Kind, old: &Object, new: &Body) -> Result<(), Refusal> {
    const NONE: Value = Value::Null;
    let has_changed = |field: &str| !same(old.body.get(field).unwrap_or(&NONE), new.get(field).unwrap_or(&NONE));
    // Of a ConfigMap or a Secret.
    if old.body.get("immutable") == Some(&Value::Bool(true)) {
        let changed = ["immutable", "data", "binaryData"].into_iter().filter(|field| has_changed(field));
        let errors: Vec<_> =
            changed.map(|field| forbidden_field(field, "field is immutable when `immutable` is set")).collect();
        if !errors.is_empty() {
            return Err(invalid(kind, &old.key.name, &errors));
        }
    }
    let fixed: &[&str] = match kind.kind.as_str() {
        "StorageClass" => &["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"],
        "PriorityClass" => &["value", "preemptionPolicy"],
        "Secret" => &["type"],
        _ => &[],
    };
    if let Some(field) = fixed.iter().find(|field| has_changed(field)) {
        let error =
            wrong(field, new.get(field).filter(|value| !value.is_object()).unwrap_or(&NONE), "field is immutable");
        return Err(invalid(kind, &old.key.name, &[error]));
    }
    if matches!(&*kind.kind, "ConfigMap" | "Secret" | "StorageClass") {
        return object(kind, &old.key.name, new);
    }
    if old.body.field("spec") == new.field("spec") {
        return Ok(());
    }
    if kind.custom {
        return object(kind, &old.key.name, new);
    }
    let change = match kind.kind.as_str() {
        "Pod" => pod_change,
        "StatefulSet" => stateful_set_change,
        "DaemonSet" | "Deployment" | "ReplicaSet" => |was: &Value, is: &Value| immutable(was, is, &["selector"]),
        "Job" if old.at("status.startTime").is_some() => |was: &Value, is: &Value| job_change(was, is, true),
        "Job" => |was: &Value, is: &Value| job_change(was, is, false),
        "PersistentVolume" => volume_change,
        "PersistentVolumeClaim" => claim_change,
        "Service" => service_change,
        "PodDisruptionBudget" => |_: &Value, _: &Value| None,
        // Nobody looks at what is in a lease.
        _ => return Ok(()),
    };
    let (was, is) = (old.body.get("spec").unwrap_or(&NONE), new.get("spec").unwrap_or(&NONE));
    match change(was, is) {
        Some(error) => Err(invalid(kind, &old.key.name, &[error])),
        None => object(kind, &old.key.name, new),
    }
}

fn service_change(was: &Value, is: &Value) -> Option<FieldError> {
    let address = is.get("clusterIP").filter(|address| **address != was["clusterIP"])?;
    Some(wrong("spec.clusterIPs[0]", &Value::Array(vec![address.clone()]), "may not change once set"))
}

/// The first of these fields that changed.
fn immutable(was: &Value, is: &Value, fields: &[&str]) -> Option<FieldError> {
    let field = fields.iter().find(|field| !same(&was[field], &is[field]))?;
    let message = "Invalid value: field is immutable".to_owned();
    Some(FieldError { field: format!("spec.{field}"), reason: "FieldValueInvalid", message })
}

fn stateful_set_change(was: &Value, is: &Value) -> Option<FieldError> {
    let free = [
        "replicas",
        "ordinals",
        "template",
        "updateStrategy",
        "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy",
        "minReadySeconds",
    ];
    differ(was, is, &free).then(|| {
        let why = "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', \
            'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and \
            'minReadySeconds' are forbidden";
        forbidden_field("spec", why)
    })
}

/// Whether two values are the same to Go, for which an empty list, map or text is none.
fn same(was: &Value, is: &Value) -> bool {
    let is_zero = |value: &Value| !is_set(value) || value.as_object().is_some_and(serde_json::Map::is_empty);
    match (was, is) {
        (Value::Object(a), Value::Object(b)) => a.keys().chain(b.keys()).all(|key| same(&was[key], &is[key])),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b)),
        _ => was == is || is_zero(was) && is_zero(is),
    }
}

/// A value without the fields at these paths, whose steps `/` separates. A step into a list goes into each item.
fn without(value: &Value, free: &[&str]) -> Value {
    fn remove(value: &mut Value, path: &str) {
        match (value, path.split_once('/')) {
            (Value::Array(all), _) => all.iter_mut().for_each(|item| remove(item, path)),
            (Value::Object(fields), None) => drop(fields.remove(path)),
            (Value::Object(fields), Some((step, rest))) => {
                fields.get_mut(step).into_iter().for_each(|own| remove(own, rest))
            }
            _ => {}
        }
    }
    let mut rest = value.clone();
    free.iter().for_each(|path| remove(&mut rest, path));
    rest
}

/// Whether two specs differ in other than these fields.
fn differ(was: &Value, is: &Value, free: &[&str]) -> bool {
    !same(&without(was, free), &without(is, free))
}

fn pod_change(was: &Value, is: &Value) -> Option<FieldError> {
    let has_all = |of: &Value, within: &Value, list: &str, free: &[&str]| {
        items(of.get(list)).iter().all(|one| items(within.get(list)).iter().any(|other| !differ(one, other, free)))
    };
    let deadline = |spec: &Value| spec["activeDeadlineSeconds"].as_i64().unwrap_or(i64::MAX);
    let mut free =
        vec!["tolerations", "activeDeadlineSeconds", "schedulingGates", "containers/image", "initContainers/image"];
    if is_set(&was["schedulingGates"]) && only_narrows(was, is) {
        free.extend(["nodeSelector", "affinity/nodeAffinity"]);
    }
    let allowed = has_all(was, is, "tolerations", &["tolerationSeconds"])
        && has_all(is, was, "schedulingGates", &[])
        && deadline(is) <= deadline(was)
        && !differ(was, is, &free);
    (!allowed).then(|| {
        let why = "pod updates may not change fields other than `spec.containers[*].image`,\
            `spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing \
            tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";
        forbidden_field("spec", why)
    })
}

/// Whether a pod only adds to what it requires of its node.
fn only_narrows(was: &Value, is: &Value) -> bool {
    let terms = |spec: &Value| items(spec["affinity"]["nodeAffinity"][REQUIRED].get("nodeSelectorTerms")).to_vec();
    let extends = |(old, new): (&Value, &Value)| {
        ["matchExpressions", "matchFields"].iter().all(|list| items(new.get(list)).starts_with(items(old.get(list))))
    };
    let (old, new) = (terms(was), terms(is));
    was["nodeSelector"].as_object().into_iter().flatten().all(|(key, value)| is["nodeSelector"][key] == *value)
        && (old.is_empty() || old.len() == new.len() && old.iter().zip(&new).all(extends))
}

/// A Job that has been suspended from its start may still be told where to run.
fn job_change(was: &Value, is: &Value, has_started: bool) -> Option<FieldError> {
    let placement = [
        "metadata/labels",
        "metadata/annotations",
        "spec/nodeSelector",
        "spec/tolerations",
        "spec/schedulingGates",
        "spec/affinity/nodeAffinity",
    ];
    let is_free = was["suspend"] == true && !has_started && !differ(&was["template"], &is["template"], &placement);
    immutable(was, is, &["template", "selector", "completions", "completionMode"][usize::from(is_free)..])
}

fn volume_change(was: &Value, is: &Value) -> Option<FieldError> {
    let source =
        || forbidden_field("spec.persistentvolumesource", "spec.persistentvolumesource is immutable after creation");
    let fixed = &["nodeAffinity", "volumeMode"][usize::from(was["nodeAffinity"].is_null())..];
    differ(was, is, &BESIDE_SOURCE).then(source).or_else(|| immutable(was, is, fixed))
}

/// An unbound claim may be bound.
fn claim_change(was: &Value, is: &Value) -> Option<FieldError> {
    let bound = was.get("volumeName").and_then(Value::as_str).is_some_and(|volume| !volume.is_empty());
    let storage = |spec: &Value| spec.pointer("/resources/requests/storage").cloned();
    if bound && storage(was) != storage(is) {
        // Differs: upstream takes more, and the volume grows if its class allows that.
        return Some(forbidden_field("spec.resources.requests.storage", "volumes do not grow here"));
    }
    let mut free = if bound { vec!["resources/requests", "volumeAttributesClassName"] } else { vec!["volumeName"] };
    if was.get("storageClassName").is_none() {
        free.push("storageClassName");
    }
    differ(was, is, &free).then(|| {
        let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound \
            claims";
        forbidden_field("spec", why)
    })
}
