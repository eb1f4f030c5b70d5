//! Exports and Helm output: what does not concern the cache is left out, and so is what only a running cluster has.

use serde_json::{Value, json};
use stormglass_cache::ufs::access::{ANONYMOUS, is_key};
use stormglass_cache::ufs::bucket::Scheme;
use stormglass_cache::ufs::redact;
use stormglass_kube::kind::fields::judge;

use super::manifests::items;
use super::workloads::WEBHOOK_LABEL;
use crate::deployment::kubernetes::knows_image;
use crate::scenario::chaos::is_chaos;
use crate::scenario::control::kinds;
use crate::scenario::diagnostic::closest;

/// The value of every key that assess writes into a Secret.
pub const MADE_UP: &str = "made-up-by-assess";
/// What stands for a credential elsewhere. Were it the same, the oracles would take it for a Secret's value that has leaked. It is valid base64.
const WITHHELD: &str = "withheld";
const REFUSED: &str = "some of their fields are wrong or not simulated";
/// The kinds that decide how the cache fails. A mistake in one of them is refused.
const OF_THE_CACHE: [&str; 8] = [
    "Namespace",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "PodDisruptionBudget",
    "PriorityClass",
    "Secret",
    "StorageClass",
    "Node",
];
/// What a server adds to the metadata of an object.
const OF_THE_SERVER: [&str; 8] = [
    "creationTimestamp",
    "finalizers",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

fn is_fluids(object: &Value) -> bool {
    object["apiVersion"].as_str().is_some_and(|version| version.starts_with("data.fluid.io/"))
}

/// Whether the kinds of [`OF_THE_CACHE`] may have this `apiVersion`.
fn is_builtin(version: &str) -> bool {
    ["v1", "policy/v1", "scheduling.k8s.io/v1", "storage.k8s.io/v1"].contains(&version)
}

fn images(value: &Value) -> Vec<&str> {
    match value {
        Value::Object(fields) => fields.values().flat_map(images).chain(value["image"].as_str()).collect(),
        Value::Array(items) => items.iter().flat_map(images).collect(),
        _ => Vec::new(),
    }
}

/// Why an object is left out, if it is. `datasets` are the names of the Datasets beside it.
pub fn why_skipped(object: &Value, datasets: &[&str]) -> Option<&'static str> {
    let (version, kind) = (object["apiVersion"].as_str()?, object["kind"].as_str()?);
    let is_dataset = |name: &Value| name.as_str().is_some_and(|name| datasets.contains(&name));
    let made_by_fluid = object["spec"]["csi"]["driver"] == "fuse.csi.fluid.io"
        || kind == "PersistentVolumeClaim" && is_dataset(&object["metadata"]["name"]);
    let is_refused = || !judge(kind, object).refused.is_empty();
    let is_hook = !object["metadata"]["annotations"]["helm.sh/hook"].is_null();
    match () {
        () if ["DataLoad", "DataBackup"].contains(&kind) && is_refused() => Some(REFUSED),
        () if is_fluids(object) || is_chaos(object) => None,
        () if made_by_fluid || items(&object["metadata"]["ownerReferences"]).next().is_some() => {
            Some("a controller makes them")
        }
        () if OF_THE_CACHE.contains(&kind) => None,
        // A misspelt one is refused too.
        () if kinds().by_kind(version, kind).is_none()
            && closest(kind, OF_THE_CACHE).is_some()
            && is_builtin(version) =>
        {
            None
        }
        () if kinds().by_kind(version, kind).is_none() => Some("they are not simulated"),
        () if is_hook && ["Pod", "Job"].contains(&kind) => Some("they are Helm's hooks or tests"),
        () if is_refused() => Some(REFUSED),
        () if kind == "Pod" && object["metadata"]["labels"][WEBHOOK_LABEL] == "true" => {
            Some("Fluid's webhook refuses them until the dataset is bound")
        }
        () => images(&object["spec"])
            .into_iter()
            .any(|image| !knows_image(image))
            .then_some("their images do not run here"),
    }
}

/// As the API server does for a custom resource. Templates leave many keys without a value.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, own| !own.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Removes the fields that the API server set, including a claim's binding, and those that it would drop.
pub fn as_written(object: &mut Value) {
    if is_fluids(object) {
        drop_nulls(object);
    }
    let is_export = !object["metadata"]["uid"].is_null();
    let is_claim = object["kind"] == "PersistentVolumeClaim";
    let has_generated_selector = object["kind"] == "Job" && object["spec"]["manualSelector"] != true;
    let mut remove = |pointer: &str, names: &[&str]| {
        if let Some(Value::Object(fields)) = object.pointer_mut(pointer) {
            fields.retain(|name, _| !names.contains(&name.as_str()));
        }
    };
    remove("", &["status"]);
    remove("/metadata", &OF_THE_SERVER);
    if is_export {
        // The last applied configuration is among them, with any keys in it.
        remove("/metadata/annotations", &["kubectl.kubernetes.io/last-applied-configuration"]);
    }
    if is_export && is_claim {
        remove("/metadata", &["annotations"]);
        remove("/spec", &["volumeName"]);
    }
    if is_export && has_generated_selector {
        remove("/spec", &["selector"]);
    }
}

/// Gives keys to the buckets of a Dataset that have none, for those are reached with the node's role. Returns whether there was one.
pub fn add_keys(dataset: &mut Value) -> bool {
    let has_keys = |options: &Value, encrypted: &Value| {
        let names = options.as_object().into_iter().flat_map(|options| options.keys().map(String::as_str));
        names
            .chain(items(encrypted).filter_map(|option| option["name"].as_str()))
            .any(|name| is_key(name) || name == ANONYMOUS)
    };
    let shared = has_keys(&dataset["spec"]["sharedOptions"], &dataset["spec"]["sharedEncryptOptions"]);
    let Some(Value::Array(mounts)) = dataset.pointer_mut("/spec/mounts").filter(|_| !shared) else { return false };
    let mut added = false;
    for mount in mounts.iter_mut().filter(|mount| mount["options"].is_null() || mount["options"].is_object()) {
        let names = match mount["mountPoint"].as_str().and_then(Scheme::of) {
            _ if has_keys(&mount["options"], &mount["encryptOptions"]) => continue,
            Some(Scheme::S3) => ["aws.accessKeyId", "aws.secretKey"],
            Some(Scheme::Oss) => ["fs.oss.accessKeyId", "fs.oss.accessKeySecret"],
            Some(Scheme::Cosn) => ["fs.cosn.userinfo.secretId", "fs.cosn.userinfo.secretKey"],
            None => continue,
        };
        names.into_iter().for_each(|name| mount["options"][name] = json!(MADE_UP));
        added = true;
    }
    added
}

/// Replaces every credential, so that the object may be written to a file.
pub fn mask(object: &mut Value) {
    if object["kind"] == "Secret" {
        let keys =
            ["data", "stringData"].into_iter().filter_map(|field| object[field].as_object()).flat_map(|all| all.keys());
        let (keys, metadata) = (Value::from_iter(keys.map(|key| (key.clone(), MADE_UP))), &object["metadata"]);
        let mut secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": metadata["name"]}, "stringData": keys});
        if let Some(namespace) = metadata.get("namespace") {
            secret["metadata"]["namespace"] = namespace.clone();
        }
        return *object = secret;
    }
    if object["kind"] == "ConfigMap" {
        for field in ["data", "binaryData"] {
            object.get_mut(field).into_iter().for_each(|entries| mask_below(entries, Hide::All));
        }
    }
    mask_below(object, Hide::InText);
}

#[derive(Clone, Copy, PartialEq)]
enum Hide {
    /// Credentials within a text, such as the password of a URL.
    InText,
    /// Also the entries of this map whose names suggest one.
    ByName,
    All,
}

/// Whether a word is a flag whose value, the next word, is a credential.
fn asks_for_one(word: &str) -> bool {
    word.starts_with('-') && !word.contains(['=', ' ']) && redact::is_credential(word)
}

fn masked(text: &str) -> String {
    let (mut hidden, mut at, mut asked) = (vec![false; text.len()], 0, false);
    for piece in text.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        if !word.is_empty() && word != "\\" && std::mem::replace(&mut asked, asks_for_one(word)) {
            // A quoted value may have spaces.
            let quote = word.chars().next().filter(|first| ['"', '\''].contains(first));
            let quoted = quote.and_then(|quote| text[at + 1..].find(quote));
            hidden[quoted.map_or(at..at + word.len(), |length| at + 1..at + 1 + length)].fill(true);
        }
        at += piece.len();
    }
    redact::credentials(text).into_iter().for_each(|range| hidden[range].fill(true));
    let shown = |(at, own): (usize, char)| match hidden[at] {
        false => &text[at..at + own.len_utf8()],
        true if at > 0 && hidden[at - 1] => "",
        true => WITHHELD,
    };
    text.char_indices().map(shown).collect()
}

fn mask_below(value: &mut Value, hide: Hide) {
    match value {
        Value::String(_) | Value::Number(_) if hide == Hide::All => *value = json!(WITHHELD),
        Value::String(text) => *text = masked(text),
        Value::Array(items) => {
            let mut hide = Hide::InText;
            for item in items {
                let next = if item.as_str().is_some_and(asks_for_one) { Hide::All } else { Hide::InText };
                mask_below(item, std::mem::replace(&mut hide, next));
            }
        }
        Value::Object(fields) => {
            // A container's variable, or a probe's header.
            let names_one = fields.get("name").and_then(Value::as_str).is_some_and(redact::is_credential);
            for (name, own) in fields {
                let hide = match name.as_str() {
                    _ if hide == Hide::All || hide == Hide::ByName && redact::is_credential(name) => Hide::All,
                    "value" if names_one => Hide::All,
                    "annotations" | "env" | "options" | "parameters" | "properties" | "sharedOptions"
                    | "volumeAttributes" => Hide::ByName,
                    _ => Hide::InText,
                };
                mask_below(own, hide);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_credential_is_left_in_an_object() {
        let pod = |container: Value| json!({"kind": "Pod", "spec": {"containers": [container]}});
        for mut object in [
            json!({"kind": "ConfigMap", "data": {"a": "hush"}, "binaryData": {"b": "hush"}}),
            json!({"kind": "ConfigMap", "metadata": {"annotations": {"token": "hush"}}}),
            pod(json!({"args": ["--password", "hush", "--token=hush"]})),
            pod(json!({"command": ["sh", "-c", "login --password  hush; login --token 'é hush' s3://me:hush@b/"]})),
            pod(json!({"env": [{"name": "API_TOKEN", "value": "hush"}]})),
        ] {
            mask(&mut object);
            let text = object.to_string();
            assert!(!text.contains("hush") && !text.contains(MADE_UP) && text.contains(WITHHELD), "{text}");
        }
    }

    #[test]
    fn a_misspelt_kind_of_the_cache_is_not_skipped() {
        for (version, kind, skipped) in [
            ("policy/v1", "PodDisruptionBudgets", false),
            ("v1", "LimitRange", true),
            ("example.org/v1", "Secrets", true),
        ] {
            assert_eq!(why_skipped(&json!({"apiVersion": version, "kind": kind}), &[]).is_some(), skipped, "{kind}");
        }
    }
}
