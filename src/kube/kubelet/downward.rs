//! The downward API beyond plain fields: the amounts of a container's resources, and the files of a `downwardAPI` volume.
//!
//! Follows `pkg/api/v1/resource/helpers.go` and `pkg/fieldpath`. Differs: a node reserves nothing, so all that it has is allocatable.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod, ResourceFieldSelector, ResourceRequirements};
use serde_json::Value;

use super::admission::amount;
use super::config::{Capacity, USUAL_CAPACITY};
use super::environment::{Facts, field_value};

/// A resource of `own` or of the container that the selector names, in units of the divisor and rounded up.
pub(super) fn resource_value(
    selector: &ResourceFieldSelector,
    own: Option<&Container>,
    pod: &Pod,
    capacity: &Capacity,
) -> Result<String, String> {
    let container = match selector.container_name.as_deref().filter(|name| !name.is_empty()) {
        Some(name) => {
            let mut all =
                pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
            all.find(|container| container.name == name)
        }
        None => own,
    };
    let container = container.ok_or("the container of a resourceFieldRef is not found")?;

    let unsupported = || format!("unsupported container resource : {}", selector.resource);
    let (section, name) = selector.resource.split_once('.').ok_or_else(unsupported)?;
    let (allocatable, one) = match name {
        "cpu" => (capacity.cpu_milli, 1000),
        "memory" => (capacity.memory, 1),
        "ephemeral-storage" => (capacity.ephemeral_storage, 1),
        _ if name.starts_with("hugepages-") => (0, 1),
        _ => return Err(unsupported()),
    };

    let is_limit = section == "limits";
    let written = amount(container.resources.as_ref(), name, is_limit).filter(|written| *written > 0);
    let value = written.unwrap_or(if is_limit { allocatable } else { 0 });

    // A divisor is read in the unit of its resource.
    let limits = selector.divisor.clone().map(|divisor| [(name.to_owned(), divisor)].into());
    let divisor = amount(Some(&ResourceRequirements { limits, ..ResourceRequirements::default() }), name, true);
    Ok(value.div_ceil(divisor.filter(|divisor| *divisor > 0).unwrap_or(one)).to_string())
}

fn lines(map: Option<&BTreeMap<String, String>>) -> String {
    let lines = map.into_iter().flatten().map(|(key, value)| format!("{key}={}", Value::from(value.as_str())));
    Vec::from_iter(lines).join("\n")
}

/// The content of the file for one of the `items` of a `downwardAPI` volume.
pub fn file(item: &Value, pod: &Value) -> Option<String> {
    let pod: Pod = crate::erased::from_value(pod).ok()?;
    let no_facts = Facts { pod_ip: String::new(), host_ip: String::new(), node: String::new() };

    match item["fieldRef"]["fieldPath"].as_str() {
        Some("metadata.labels") => Some(lines(pod.metadata.labels.as_ref())),
        Some("metadata.annotations") => Some(lines(pod.metadata.annotations.as_ref())),
        Some(path) => field_value(path, &pod, &no_facts),
        None => {
            let selector = crate::erased::from_value(&item["resourceFieldRef"]).ok()?;
            resource_value(&selector, None, &pod, &USUAL_CAPACITY).ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_amount_is_rounded_up_and_a_missing_limit_is_that_of_the_node() {
        let resources = json!({"limits": {"cpu": "1250m"}, "requests": {"memory": "65Mi"}});
        let pod = json!({
            "metadata": {"labels": {"a": "1", "b": "x\"y"}},
            "spec": {"containers": [{"name": "app", "resources": resources}]},
        });

        for (resource, divisor, want) in [
            ("limits.cpu", "0", "2"),
            ("limits.cpu", "1m", "1250"),
            ("requests.memory", "2Mi", "33"),
            ("limits.memory", "1Gi", "16"),
            ("requests.ephemeral-storage", "1", "0"),
        ] {
            let item = json!({"resourceFieldRef": {"containerName": "app", "resource": resource, "divisor": divisor}});
            assert_eq!(file(&item, &pod).as_deref(), Some(want), "{resource} in {divisor}");
        }
        assert_eq!(
            file(&json!({"fieldRef": {"fieldPath": "metadata.labels"}}), &pod).unwrap(),
            "a=\"1\"\nb=\"x\\\"y\""
        );
    }
}
