//! A spec as the file that a person would have written: in the usual order, without what is at its default.

use serde_json::{Map, Value, json};

use super::{Limits, Parameters, Spec, Workload};

/// The keys in the order in which people write them.
const ORDER: [&str; 23] = [
    "name",
    "about",
    "profile",
    "nodes",
    "filesystem",
    "kubernetes",
    "manifests",
    "inline_files",
    "upgrade",
    "tachyon",
    "under_stores",
    "links",
    "parameters",
    "access",
    "workload",
    "usage",
    "limits",
    "planted",
    "known",
    "seed",
    "verdict",
    "steps",
    "storm",
];

/// A spec as data, without what is at its default.
pub fn value(spec: &Spec) -> Value {
    let mut value = serde_json::to_value(spec).unwrap_or_default();
    let usual = json!({
        "parameters": Parameters::default(), "workload": Workload::default(), "limits": Limits::default(),
        "verdict": "pass", "steps": [],
    });
    if let Value::Object(usual) = &usual {
        // Sections of parameters are mappings of their own, whose fields have defaults too; other mappings are whole values.
        leave_out(
            &mut value,
            usual,
            &["parameters", "workload", "limits", "raft", "zookeeper", "master", "worker", "client", "disk", "clock"],
        );
    }
    // The default depends on the dataset.
    if !spec.manifests.is_empty() && spec.workload.has_clients() {
        value["workload"]["root"] = json!(spec.workload.root);
    }
    value
}

/// Takes out what is as `usual`, also within the mappings `partly`.
fn leave_out(value: &mut Value, usual: &Map<String, Value>, partly: &[&str]) {
    let Value::Object(own) = value else { return };
    own.retain(|key, value| {
        let Some(usual) = usual.get(key) else { return true };
        if let (Value::Object(usual), true) = (usual, partly.contains(&key.as_str())) {
            leave_out(value, usual, partly);
            return value != &json!({});
        }
        value != usual
    });
}

/// The text of a scenario file that holds `value`.
pub fn text(value: &Value) -> String {
    let Value::Object(all) = value else { return String::new() };
    let known = ORDER.iter().filter_map(|key| Some((*key, all.get(*key)?)));
    // Only maps with odd keys cannot be written, and a spec has none.
    let section = |(key, value): (&str, &Value)| serde_saphyr::to_string(&json!({key: value})).unwrap_or_default();
    known.map(section).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_its_place() {
        let schema: Value = serde_json::from_str(&super::super::schema::schema()).expect("JSON");
        let mut keys: Vec<&String> = schema["properties"].as_object().expect("keys").keys().collect();
        let mut order = ORDER.map(str::to_owned);
        keys.sort();
        order.sort();
        assert_eq!(keys, order.iter().collect::<Vec<_>>());
    }
}
