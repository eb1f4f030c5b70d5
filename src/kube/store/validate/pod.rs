//! Rules for the spec of a pod or of a template: `ValidatePodSpec`.

use serde_json::Value;

use super::pod_fields::{POD, REQUIRED};
use super::text::{LABEL, is_label};
use super::{at_least, items, one_of, port_number, rules, wanting, wrong};
use crate::matching::amount::of_json as amount;
use crate::store::failure::{FieldError, forbidden_field, required};

pub(super) fn pod_spec(spec: Option<&Value>, path: &str, errors: &mut Vec<FieldError>) {
    let Some(spec) = spec.filter(|spec| !items(spec.get("containers")).is_empty()) else {
        return errors.push(required(&format!("{path}.containers")));
    };
    let volumes = items(spec.get("volumes"));
    let mut names = Vec::new();
    for (index, volume) in volumes.iter().enumerate() {
        errors.extend(name(volume, &format!("{path}.volumes[{index}].name"), &mut names));
    }
    names.clear();
    for list in ["containers", "initContainers"] {
        for (index, one) in items(spec.get(list)).iter().enumerate() {
            let at = format!("{path}.{list}[{index}]");
            errors.extend(name(one, &format!("{at}.name"), &mut names));
            container(one, volumes, &at, errors);
        }
    }
    errors.extend(one_of(
        &format!("{path}.restartPolicy"),
        spec.get("restartPolicy"),
        &["Always", "OnFailure", "Never"],
    ));
    for (index, one) in items(spec.get("tolerations")).iter().enumerate() {
        toleration(one, &format!("{path}.tolerations[{index}]"), errors);
    }
    placement(spec, path, errors);
    rules::check(spec, POD, path, errors);
}

/// A name that is there, well formed, and not among those `taken`.
fn name<'v>(named: &'v Value, field: &str, taken: &mut Vec<&'v str>) -> Option<FieldError> {
    let name = named["name"].as_str().unwrap_or_default();
    if name.is_empty() {
        return Some(required(field));
    }
    if taken.contains(&name) {
        return Some(FieldError {
            field: field.into(),
            reason: "FieldValueDuplicate",
            message: format!("Duplicate value: {name:?}"),
        });
    }
    taken.push(name);
    (!is_label(name)).then(|| wrong(field, &named["name"], LABEL))
}

fn container(container: &Value, volumes: &[Value], at: &str, errors: &mut Vec<FieldError>) {
    if container["image"].as_str().is_none_or(str::is_empty) {
        errors.push(required(&format!("{at}.image")));
    }
    for (index, port) in items(container.get("ports")).iter().enumerate() {
        if port["name"].as_str().is_some_and(|name| name.len() > 15) {
            errors.push(wrong(
                &format!("{at}.ports[{index}].name"),
                &port["name"],
                "must be no more than 15 characters",
            ));
        }
        errors.extend(port_number(&format!("{at}.ports[{index}].containerPort"), &port["containerPort"]));
    }
    let mounts = items(container.get("volumeMounts"));
    for (index, mount) in mounts.iter().enumerate() {
        if mounts[..index].iter().any(|other| other["mountPath"] == mount["mountPath"]) {
            errors.push(wrong(&format!("{at}.volumeMounts[{index}].mountPath"), &mount["mountPath"], "must be unique"));
        }
        if !volumes.iter().any(|volume| volume["name"] == mount["name"]) {
            let (field, message) =
                (format!("{at}.volumeMounts[{index}].name"), format!("Not found: {}", mount["name"]));
            errors.push(FieldError { field, reason: "FieldValueNotFound", message });
        }
        if mount["mountPropagation"] == "Bidirectional" && container["securityContext"]["privileged"] != true {
            let why = "Bidirectional mount propagation is available only to privileged containers";
            errors.push(forbidden_field(&format!("{at}.volumeMounts.mountPropagation"), why));
        }
    }
    resources(&container["resources"], &format!("{at}.resources"), errors);
    for kind in ["livenessProbe", "readinessProbe", "startupProbe"] {
        let Some(probe) = container.get(kind) else { continue };
        match ["exec", "httpGet", "tcpSocket", "grpc"].iter().filter(|handler| probe.get(handler).is_some()).count() {
            0 => errors.push(wanting(&format!("{at}.{kind}"), "must specify a handler type")),
            1 => {}
            _ => errors.push(forbidden_field(&format!("{at}.{kind}"), "may not specify more than 1 handler type")),
        }
        if kind != "readinessProbe" && probe["successThreshold"].as_i64().is_some_and(|count| count > 1) {
            errors.push(wrong(&format!("{at}.{kind}.successThreshold"), &probe["successThreshold"], "must be 1"));
        }
    }
}

/// Amounts are well formed, and no request is above its limit.
pub(super) fn resources(resources: &Value, at: &str, errors: &mut Vec<FieldError>) {
    for bound in ["limits", "requests"] {
        for (name, value) in resources[bound].as_object().into_iter().flatten() {
            let limit = &resources["limits"][name];
            let why = match amount(value) {
                None => "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
                    .to_owned(),
                Some(..0) => "must be greater than or equal to 0".to_owned(),
                Some(own) if amount(limit).is_some_and(|limit| own > limit) => {
                    format!("must be less than or equal to {name} limit of {}", limit.as_str().unwrap_or_default())
                }
                Some(_) => continue,
            };
            errors.push(wrong(&format!("{at}.{bound}"), value, &why));
        }
    }
}

fn toleration(toleration: &Value, at: &str, errors: &mut Vec<FieldError>) {
    let set = |field: &str| toleration.get(field).filter(|value| *value != "");
    let (effect, operator) = (format!("{at}.effect"), format!("{at}.operator"));
    if set("tolerationSeconds").is_some() && toleration["effect"] != "NoExecute" {
        errors.push(wrong(
            &effect,
            &toleration["effect"],
            "effect must be 'NoExecute' when `tolerationSeconds` is set",
        ));
    }
    match (toleration["operator"] == "Exists", set("key"), set("value")) {
        (true, _, Some(value)) => {
            errors.push(wrong(&operator, value, "value must be empty when `operator` is 'Exists'"))
        }
        (false, None, _) => {
            errors.push(wrong(&operator, &toleration["operator"], "operator must be Exists when `key` is empty"))
        }
        _ => {}
    }
    errors.extend(one_of(&operator, set("operator"), &["Equal", "Exists"]));
    errors.extend(one_of(&effect, set("effect"), &["NoSchedule", "PreferNoSchedule", "NoExecute"]));
}

/// Spread constraints and affinities.
fn placement(spec: &Value, path: &str, errors: &mut Vec<FieldError>) {
    let key = |term: &Value, at: &str| {
        term["topologyKey"]
            .as_str()
            .is_none_or(str::is_empty)
            .then(|| wanting(&format!("{at}.topologyKey"), "can not be empty"))
    };
    for (index, rule) in items(spec.get("topologySpreadConstraints")).iter().enumerate() {
        let at = format!("{path}.topologySpreadConstraints[{index}]");
        errors.extend(at_least(&format!("{at}.maxSkew"), rule.get("maxSkew"), 1).or_else(|| key(rule, &at)));
        errors.extend(one_of(
            &format!("{at}.whenUnsatisfiable"),
            rule.get("whenUnsatisfiable"),
            &["DoNotSchedule", "ScheduleAnyway"],
        ));
    }
    for kind in ["podAffinity", "podAntiAffinity"] {
        for (index, term) in items(spec["affinity"][kind].get(REQUIRED)).iter().enumerate() {
            errors.extend(key(term, &format!("{path}.affinity.{kind}.{REQUIRED}[{index}]")));
        }
    }
    for (index, term) in items(spec["affinity"]["nodeAffinity"][REQUIRED].get("nodeSelectorTerms")).iter().enumerate() {
        for (number, rule) in items(term.get("matchExpressions")).iter().enumerate() {
            let at = format!(
                "{path}.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[{index}].matchExpressions[{number}]"
            );
            errors.extend(one_of(
                &format!("{at}.operator"),
                rule.get("operator"),
                &["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"],
            ));
            if (rule["operator"] == "In" || rule["operator"] == "NotIn") && items(rule.get("values")).is_empty() {
                errors.push(wanting(&format!("{at}.values"), "must be specified when `operator` is 'In' or 'NotIn'"));
            }
        }
    }
}
