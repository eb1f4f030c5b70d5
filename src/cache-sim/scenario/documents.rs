//! The objects that a scenario's manifests and files hold.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use serde_json::Value;
use stormglass_kube::compiled;

use super::{ManifestSource, Scenario};

/// The objects of a manifest file, with those of a `List` in its place.
pub fn objects_in(text: &str) -> Vec<Value> {
    let documents = compiled::documents(text).unwrap_or_default();
    let items = |document: Value| match document["items"].as_array() {
        Some(items) if document["kind"] == "List" => items.clone(),
        _ => vec![document],
    };
    documents.into_iter().flat_map(items).collect()
}

/// Adds the strings and numbers in `value`. `field` and `parent` are the names of the two fields that lead to it.
fn strings(value: &Value, (parent, field): (&str, &str), found: &mut Vec<(Option<String>, String)>) {
    let option = matches!(parent, "options" | "sharedOptions" | "properties" | "env").then(|| field.to_owned());
    match value {
        Value::String(text) => found.push((option, text.clone())),
        Value::Number(number) => found.push((option, number.to_string())),
        Value::Array(items) => items.iter().for_each(|item| strings(item, ("", ""), found)),
        // A container's variable, or a probe's header: an item of a list, and never a map of options.
        Value::Object(_)
            if field.is_empty()
                && let (Some(name), Some(own)) = (value["name"].as_str(), value.get("value")) =>
        {
            found.push((None, name.into()));
            strings(own, ("env", name), found);
        }
        Value::Object(fields) => fields.iter().for_each(|(name, own)| strings(own, (field, name), found)),
        _ => {}
    }
}

impl Scenario {
    /// Every string in the manifests and files, except in Secrets. That of an option or a property comes with its name.
    pub(crate) fn manifest_strings(&self) -> Vec<(Option<String>, String)> {
        let mut found = Vec::new();
        for object in self.objects().iter().filter(|object| object["kind"] != "Secret") {
            strings(object, ("", ""), &mut found);
        }
        found
    }

    /// The text of a manifest.
    pub(crate) fn text_of<'a>(&'a self, source: &'a ManifestSource) -> &'a str {
        match source {
            ManifestSource::File(name) => self.files.get(name).map_or("", String::as_str),
            ManifestSource::Inline(text) => text,
        }
    }

    /// The objects of the manifests, and those of the files that steps may apply.
    pub(crate) fn objects(&self) -> Vec<Value> {
        self.texts().flat_map(objects_in).collect()
    }

    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        let files = self.spec.kubernetes.iter().flat_map(|kubernetes| &kubernetes.files);
        let files = files.filter_map(|name| self.files.get(name)).map(String::as_str);
        self.spec.manifests.iter().map(|source| self.text_of(source)).chain(files)
    }

    /// The values of the Secrets among the manifests and files, by name and key.
    pub fn secrets(&self) -> BTreeMap<String, BTreeMap<String, String>> {
        let mut all: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
        // A run asks several times, and most files have none. Only an escape or a tag can hide the word.
        let texts = self.texts().filter(|text| text.contains("Secret") || text.contains(['\\', '!']));
        for secret in texts.flat_map(objects_in).filter(|object| object["kind"] == "Secret") {
            let Some(name) = secret["metadata"]["name"].as_str() else { continue };
            let entries = |field: &str| secret[field].as_object().into_iter().flatten();
            let decoded = entries("data").filter_map(|(key, value)| {
                let ByteString(bytes) = serde_json::from_value(value.clone()).ok()?;
                Some((key.clone(), String::from_utf8(bytes).ok()?))
            });
            let plain =
                entries("stringData").filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
            all.entry(name.to_owned()).or_default().extend(decoded.chain(plain));
        }
        all
    }

    /// The zone of a node.
    pub(crate) fn zone_of(&self, node: &str) -> Option<&str> {
        let node = self.spec.kubernetes.as_ref()?.nodes.get(node)?;
        node.zone.as_ref().or_else(|| node.labels.get("topology.kubernetes.io/zone")).map(String::as_str)
    }
}
