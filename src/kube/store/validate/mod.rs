//! The rules of kinds that a manifest easily breaks.
//!
//! Follows kubernetes `pkg/apis/*/validation`. Differs: it has the rules that bear on failover, storage and placement, and
//! the common slips of names and numbers. A message never quotes a whole object.

mod pod;
mod text;

use serde_json::Value;

use self::pod::pod_spec;
use self::text::{LABEL, SUBDOMAIN, is_label, is_subdomain};
use super::failure::{FieldError, Refusal, forbidden_field, invalid, invalid_value, required};
use super::meta::Meta;
use super::object::Object;
use super::schema;
use crate::kube::kind::{Body, Kind};

/// The name of a new object.
pub(super) fn name(kind: &Kind, name: &str) -> Result<(), Refusal> {
    let (fits, why) = match kind.kind.as_str() {
        "Namespace" | "Service" => (is_label(name), LABEL),
        _ => (is_subdomain(name), SUBDOMAIN),
    };
    if fits { Ok(()) } else { Err(invalid(kind, name, &[invalid_value("metadata.name", name, why)])) }
}

/// The labels of a new or changed object.
pub(super) fn labels(kind: &Kind, name: &str, meta: &Meta) -> Result<(), Refusal> {
    let all = meta.labels.iter().flatten();
    let errors: Vec<_> = all.filter_map(|(key, value)| text::label("metadata.labels", key, value)).collect();
    if errors.is_empty() { Ok(()) } else { Err(invalid(kind, name, &errors)) }
}

/// A new object's content.
pub(super) fn object(kind: &Kind, name: &str, body: &Body) -> Result<(), Refusal> {
    let mut errors = Vec::new();
    let spec = || body.get("spec");
    match kind.kind.as_str() {
        "Pod" => pod_spec(spec(), "spec", &mut errors),
        "Deployment" => {
            template(spec(), &mut errors);
            strategy(spec(), &mut errors);
        }
        "ReplicaSet" | "StatefulSet" | "DaemonSet" => template(spec(), &mut errors),
        "Job" => {
            let pod = spec().and_then(|spec| spec.pointer("/template/spec"));
            pod_spec(pod, "spec.template.spec", &mut errors);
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
        if ports.len() > 1 && port["name"].is_null() {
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

/// The template's labels must satisfy the selector. A claim template may be mounted as if it were a volume.
fn template(spec: Option<&Value>, errors: &mut Vec<FieldError>) {
    let at = |path: &str| spec.and_then(|spec| spec.pointer(path));
    let labels = at("/template/metadata/labels");
    let wanted = at("/selector/matchLabels").and_then(Value::as_object);
    let matches = |(key, value): (&String, &Value)| labels.and_then(|labels| labels.get(key)) == Some(value);
    let expressions = at("/selector/matchExpressions").and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    if wanted.is_none_or(serde_json::Map::is_empty) && !expressions {
        errors.push(required("spec.selector"));
    } else if !wanted.into_iter().flatten().all(matches) {
        errors.push(FieldError {
            field: "spec.template.metadata.labels".into(),
            reason: "FieldValueInvalid",
            message: "Invalid value: `selector` does not match template `labels`".into(),
        });
    }
    for (key, value) in labels.and_then(Value::as_object).into_iter().flatten() {
        errors.extend(text::label("spec.template.labels", key, value.as_str().unwrap_or_default()));
    }
    let mut pod = at("/template/spec").cloned().unwrap_or(Value::Null);
    let claims = at("/volumeClaimTemplates").and_then(Value::as_array).cloned().unwrap_or_default();
    if let Some(pod) = pod.as_object_mut().filter(|_| !claims.is_empty()) {
        let named = claims.iter().map(|claim| serde_json::json!({"name": claim.pointer("/metadata/name")}));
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

/// Fields that may not change.
pub(super) fn update(kind: &Kind, old: &Object, new: &Body) -> Result<(), Refusal> {
    const NONE: Value = Value::Null;
    // Of a ConfigMap or a Secret.
    if old.body.get("immutable") == Some(&Value::Bool(true)) {
        let fields = ["immutable", "data", "binaryData"].into_iter();
        let changed = fields.filter(|field| old.body.field(field) != new.field(field));
        let errors: Vec<_> =
            changed.map(|field| forbidden_field(field, "field is immutable when `immutable` is set")).collect();
        return if errors.is_empty() { Ok(()) } else { Err(invalid(kind, &old.key.name, &errors)) };
    }
    let fixed: &[&str] = match kind.kind.as_str() {
        "StorageClass" => &["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"],
        "PriorityClass" => &["value", "preemptionPolicy"],
        _ => &[],
    };
    if let Some(field) = fixed.iter().find(|field| old.body.field(field) != new.field(field)) {
        let error =
            wrong(field, new.get(field).filter(|value| !value.is_object()).unwrap_or(&NONE), "field is immutable");
        return Err(invalid(kind, &old.key.name, &[error]));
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
        "Job" => |was: &Value, is: &Value| immutable(was, is, &["template", "selector"]),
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
    let field = fields.iter().find(|field| was.get(field) != is.get(field))?;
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

/// Whether two specs differ in other than these fields.
fn differ(was: &Value, is: &Value, free: &[&str]) -> bool {
    let rest = |spec: &Value| {
        let mut rest = spec.clone();
        if let Some(fields) = rest.as_object_mut() {
            free.iter().for_each(|field| drop(fields.remove(*field)));
        }
        rest
    };
    rest(was) != rest(is)
}

fn pod_change(was: &Value, is: &Value) -> Option<FieldError> {
    let images = |spec: &Value| {
        let mut spec = spec.clone();
        for list in ["containers", "initContainers"] {
            for container in spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
                container.as_object_mut().map(|container| container.remove("image"));
            }
        }
        spec
    };
    let kept = |spec: &Value| spec.get("tolerations").and_then(Value::as_array).cloned().unwrap_or_default();
    let now = kept(is);
    let lost = kept(was).into_iter().any(|toleration| !now.contains(&toleration));
    let free = ["tolerations", "activeDeadlineSeconds", "terminationGracePeriodSeconds", "schedulingGates"];
    (lost || differ(&images(was), &images(is), &free)).then(|| {
        let why = "pod updates may not change fields other than `spec.containers[*].image`,\
            `spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing \
            tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";
        forbidden_field("spec", why)
    })
}

/// An unbound claim may be bound.
fn claim_change(was: &Value, is: &Value) -> Option<FieldError> {
    let bound = was.get("volumeName").and_then(Value::as_str).is_some_and(|volume| !volume.is_empty());
    let storage = |spec: &Value| spec.pointer("/resources/requests/storage").cloned();
    if bound && storage(was) != storage(is) {
        // Differs: upstream takes more, and the volume grows if its class allows that.
        return Some(forbidden_field("spec.resources.requests.storage", "volumes do not grow here"));
    }
    let mut free = vec!["resources", "volumeAttributesClassName"];
    if !bound {
        free.push("volumeName");
    }
    if was.get("storageClassName").is_none() {
        free.push("storageClassName");
    }
    differ(was, is, &free).then(|| {
        let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound \
            claims";
        forbidden_field("spec", why)
    })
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
