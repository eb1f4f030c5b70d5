//! The rules of kinds that a manifest easily breaks.
//!
//! Follows kubernetes `pkg/apis/*/validation`, for the fields that are simulated. `tests/variations.rs` compares it with the real API
//! server. Differs: only the common errors have upstream's exact words, and a message never quotes a whole object.

mod kind_fields;
mod pod;
mod pod_fields;
mod rules;
mod text;
mod update;

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;

pub(super) use self::kind_fields::is_outside;
use self::pod::pod_spec;
pub(super) use self::rules::is_set;
use self::text::{LABEL, QUALIFIED, SUBDOMAIN, is_label, is_qualified, is_subdomain};
pub(super) use self::update::update;
use super::failure::{FieldError, Refusal, forbidden_field, invalid, invalid_value, required};
use super::meta::Meta;
use super::schema;
use crate::erased;
use crate::kind::{Body, Kind};
use crate::matching::selector::{Labels, labels_match};

/// The name of a new object.
pub(super) fn name(kind: &Kind, name: &str) -> Result<(), Refusal> {
    let (fits, why) = match kind.kind.as_str() {
        "Service" if name.starts_with(|first: char| first.is_ascii_digit()) => {
            (false, "a DNS-1035 label must start with a letter")
        }
        "Namespace" | "Service" | "StatefulSet" => (is_label(name), LABEL),
        "PodDisruptionBudget" => {
            (![".", ".."].contains(&name) && !name.contains(['/', '%']), "may not contain '/' or '%'")
        }
        _ => (is_subdomain(name), SUBDOMAIN),
    };
    if fits { Ok(()) } else { Err(invalid(kind, name, &[invalid_value("metadata.name", name, why)])) }
}

/// The labels, annotations and finalizers of a new or changed object.
pub(super) fn metadata(kind: &Kind, name: &str, meta: &Meta) -> Result<(), Refusal> {
    let all = meta.labels.iter().flatten();
    let mut errors: Vec<_> = all.filter_map(|(key, value)| text::label("metadata.labels", key, value)).collect();
    let annotations = meta.annotations.iter().flatten().filter(|(key, _)| !kind_fields::ANNOTATION.0(key));
    errors.extend(annotations.map(|(key, _)| invalid_value("metadata.annotations", key, QUALIFIED.1)));
    let is_standard = |name: &str| kind.custom || ["kubernetes", "orphan", "foregroundDeletion"].contains(&name);
    let finalizers =
        meta.finalizers.iter().flatten().filter(|own| !is_qualified(own) || !own.contains('/') && !is_standard(own));
    let why = "name is neither a standard finalizer name nor is it fully qualified";
    errors.extend(finalizers.map(|own| invalid_value("metadata.finalizers", own, why)));
    if errors.is_empty() { Ok(()) } else { Err(invalid(kind, name, &errors)) }
}

/// A new object's content.
pub(super) fn object(kind: &Kind, name: &str, body: &Body) -> Result<(), Refusal> {
    let mut errors = Vec::new();
    let spec = || body.get("spec");
    match kind.kind.as_str() {
        "Pod" => {
            pod_spec(spec(), "spec", &mut errors);
            spec().inspect(|spec| rules::check(spec, pod_fields::OF_POD_ALONE, "spec", &mut errors));
        }
        "Deployment" => {
            template(spec(), &mut errors);
            strategy(spec(), &mut errors);
        }
        "ReplicaSet" | "StatefulSet" | "DaemonSet" => template(spec(), &mut errors),
        "Job" => {
            let pod = spec().and_then(|spec| spec.pointer("/template/spec"));
            pod_spec(pod, "spec.template.spec", &mut errors);
            errors.extend(spec().filter(|spec| !spec["selector"].is_null()).and_then(unselected));
            if pod.and_then(|pod| pod.get("restartPolicy")).is_none_or(|policy| policy == "Always") {
                errors.push(wanting("spec.template.spec.restartPolicy", "valid values: [\"OnFailure\" \"Never\"]"));
            }
        }
        "PersistentVolumeClaim" => {
            let at = |path: &str| spec().and_then(|spec| spec.pointer(path));
            if at("/accessModes/0").is_none() {
                errors.push(wanting("spec.accessModes", "at least 1 access mode is required"));
            }
            if at("/resources/requests/storage").is_none() {
                errors.push(required("spec.resources[storage]"));
            }
            pod::resources(at("/resources").unwrap_or(&Value::Null), "spec.resources", &mut errors);
            for mode in items(at("/accessModes")) {
                let modes = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
                errors.extend(one_of("spec.accessModes", Some(mode), &modes));
            }
        }
        "Service" => service(spec().unwrap_or(&Value::Null), &mut errors),
        "StorageClass" => {
            let modes = ["Immediate", "WaitForFirstConsumer"];
            errors.extend(one_of("volumeBindingMode", body.get("volumeBindingMode"), &modes));
        }
        "PodDisruptionBudget" => budget(spec().unwrap_or(&Value::Null), &mut errors),
        "PriorityClass" => {
            if name.starts_with("system-") {
                errors.push(forbidden_field(
                    "metadata.name",
                    "priority class names with 'system-' prefix are reserved for system use only",
                ));
            } else if body.get("value").and_then(Value::as_i64).is_some_and(|value| value > 1_000_000_000) {
                errors.push(forbidden_field("value", "maximum allowed value of a user defined priority is 1000000000"));
            }
        }
        _ => {}
    }
    if !kind.custom && matches!(&*kind.kind, "Deployment" | "ReplicaSet" | "StatefulSet" | "DaemonSet" | "Job") {
        for field in ["replicas", "minReadySeconds", "parallelism", "completions", "backoffLimit"] {
            errors.extend(at_least(&format!("spec.{field}"), spec().and_then(|spec| spec.get(field)), 0));
        }
        let policy = spec().and_then(|spec| spec.get("podManagementPolicy"));
        errors.extend(one_of("spec.podManagementPolicy", policy, &["OrderedReady", "Parallel"]));
    }
    let rules = kind_fields::of(&kind.kind);
    if !kind.custom && !rules.is_empty() {
        rules::check(&body.to_map().into(), rules, "", &mut errors);
    }
    schema::check(kind, body, &mut errors);
    if errors.is_empty() { Ok(()) } else { Err(invalid(kind, name, &errors)) }
}

fn items(list: Option<&Value>) -> &[Value] {
    list.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// A value, shown as it is, that breaks a rule.
fn wrong(field: &str, value: &Value, why: &str) -> FieldError {
    FieldError { field: field.into(), reason: "FieldValueInvalid", message: format!("Invalid value: {value}: {why}") }
}

fn at_least(field: &str, value: Option<&Value>, least: i64) -> Option<FieldError> {
    let value = value.filter(|value| value.as_i64().is_some_and(|number| number < least))?;
    Some(wrong(field, value, &format!("must be greater than or equal to {least}")))
}

fn one_of(field: &str, value: Option<&Value>, all: &[&str]) -> Option<FieldError> {
    let value = value?.as_str().filter(|value| !all.contains(value))?;
    let message = format!("Unsupported value: {value:?}: supported values: \"{}\"", all.join("\", \""));
    Some(FieldError { field: field.into(), reason: "FieldValueNotSupported", message })
}

fn port_number(field: &str, value: &Value) -> Option<FieldError> {
    let out_of_range = value.as_i64().is_some_and(|port| !(1..=65535).contains(&port));
    out_of_range.then(|| wrong(field, value, "must be between 1 and 65535, inclusive"))
}

fn service(spec: &Value, errors: &mut Vec<FieldError>) {
    let ports = items(spec.get("ports"));
    if ports.is_empty() && spec["clusterIP"] != "None" {
        errors.push(required("spec.ports"));
    }
    for (index, port) in ports.iter().enumerate() {
        if ports.len() > 1 && !rules::is_set(&port["name"]) {
            errors.push(required(&format!("spec.ports[{index}].name")));
        }
        errors.extend(port_number(&format!("spec.ports[{index}].port"), &port["port"]));
    }
}

fn budget(spec: &Value, errors: &mut Vec<FieldError>) {
    if !spec["minAvailable"].is_null() && !spec["maxUnavailable"].is_null() {
        let message = "Invalid value: minAvailable and maxUnavailable cannot be both set".into();
        errors.push(FieldError { field: "spec".into(), reason: "FieldValueInvalid", message });
    }
    for name in ["minAvailable", "maxUnavailable"] {
        let field = format!("spec.{name}");
        errors.extend(at_least(&field, spec.get(name), 0));
        let percent = |text: &str| {
            text.strip_suffix('%').and_then(|number| number.parse::<u8>().ok()).is_some_and(|number| number <= 100)
        };
        if spec[name].as_str().is_some_and(|text| !percent(text)) {
            errors.push(wrong(&field, &spec[name], "must be an integer, or a percentage of at most 100%"));
        }
    }
    let policy = "unhealthyPodEvictionPolicy";
    errors.extend(one_of(&format!("spec.{policy}"), spec.get(policy), &["AlwaysAllow", "IfHealthyBudget"]));
}

/// A field that must be there, and what it should say.
fn wanting(field: &str, what: &str) -> FieldError {
    FieldError { message: format!("Required value: {what}"), ..required(field) }
}

/// The template's labels must satisfy the selector.
fn unselected(spec: &Value) -> Option<FieldError> {
    let selector = erased::from_value::<LabelSelector>(&spec["selector"]).ok()?;
    let labels = erased::from_value::<Labels>(&spec["template"]["metadata"]["labels"]).ok();
    (!labels_match(&selector, labels.as_ref())).then(|| FieldError {
        field: "spec.template.metadata.labels".into(),
        reason: "FieldValueInvalid",
        message: "Invalid value: `selector` does not match template `labels`".into(),
    })
}

/// A claim template may be mounted as if it were a volume.
fn template(spec: Option<&Value>, errors: &mut Vec<FieldError>) {
    let at = |path: &str| spec.and_then(|spec| spec.pointer(path));
    let wanted = at("/selector/matchLabels").and_then(Value::as_object);
    let expressions = at("/selector/matchExpressions").and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    if wanted.is_none_or(serde_json::Map::is_empty) && !expressions {
        errors.push(required("spec.selector"));
    } else {
        errors.extend(spec.and_then(unselected));
    }
    for (key, value) in at("/template/metadata/labels").and_then(Value::as_object).into_iter().flatten() {
        errors.extend(text::label("spec.template.labels", key, value.as_str().unwrap_or_default()));
    }
    let mut pod = at("/template/spec").cloned().unwrap_or(Value::Null);
    let claims = at("/volumeClaimTemplates").and_then(Value::as_array).cloned().unwrap_or_default();
    if let Some(pod) = pod.as_object_mut().filter(|_| !claims.is_empty()) {
        let names = BTreeSet::from_iter(claims.iter().map(|claim| claim["metadata"]["name"].as_str()));
        let named = names.into_iter().map(|name| serde_json::json!({"name": name}));
        let volumes = pod.entry("volumes").or_insert_with(|| Value::Array(Vec::new()));
        if let Some(volumes) = volumes.as_array_mut() {
            volumes.retain(|volume| claims.iter().all(|claim| claim["metadata"]["name"] != volume["name"]));
            volumes.extend(named);
        }
    }
    pod_spec(Some(&pod), "spec.template.spec", errors);
    // What a controller replaces must be meant to run for ever.
    if let Some(policy) = pod.get("restartPolicy").and_then(Value::as_str).filter(|policy| *policy != "Always") {
        errors.push(FieldError {
            field: "spec.template.spec.restartPolicy".into(),
            reason: "FieldValueNotSupported",
            message: format!("Unsupported value: {policy:?}: supported values: \"Always\""),
        });
    }
}

/// A rolling update must be able to move; one that recreates has no numbers.
fn strategy(spec: Option<&Value>, errors: &mut Vec<FieldError>) {
    let at = |field: &str| spec.and_then(|spec| spec.pointer(&format!("/strategy/{field}")));
    let rolling = "spec.strategy.rollingUpdate";
    match at("type").and_then(Value::as_str).unwrap_or_default() {
        "Recreate" if at("rollingUpdate").is_some() => {
            errors.push(forbidden_field(rolling, "may not be specified when strategy `type` is 'Recreate'"));
        }
        "Recreate" => {}
        "RollingUpdate" => {
            let zero = |field: &str| match at(&format!("rollingUpdate/{field}")) {
                Some(Value::Number(number)) => number.as_i64() == Some(0),
                Some(Value::String(text)) => text.trim_end_matches('%') == "0",
                _ => false,
            };
            if zero("maxSurge") && zero("maxUnavailable") {
                let why = "may not be 0 when `maxSurge` is 0";
                errors.push(invalid_value(&format!("{rolling}.maxUnavailable"), "0", why));
            }
            for field in ["maxSurge", "maxUnavailable"] {
                if let Some(text) = at(&format!("rollingUpdate/{field}")).and_then(Value::as_str)
                    && text.strip_suffix('%').is_none_or(|number| number.parse::<u32>().is_err())
                {
                    let why = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  \
                        or '93%', regex used for validation is '[0-9]+%')";
                    errors.push(invalid_value(&format!("{rolling}.{field}"), text, why));
                }
            }
        }
        other => errors.push(FieldError {
            field: "spec.strategy.type".into(),
            reason: "FieldValueNotSupported",
            message: format!("Unsupported value: {other:?}: supported values: \"Recreate\", \"RollingUpdate\""),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_names() {
        for good in ["a", "0", "a.b-c", "jindo-master-0", &"a".repeat(63)] {
            assert!(is_subdomain(good), "{good}");
        }
        for bad in ["", "A", "a_b", "-a", "a-", "a..b", ".a", "a/b", &"a".repeat(254)] {
            assert!(!is_subdomain(bad), "{bad}");
        }
        assert!(is_label("a-b") && !is_label("a.b") && !is_label(&"a".repeat(64)));
    }
}
