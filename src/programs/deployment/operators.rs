//! The signs in manifests that a pod calls the Kubernetes API: CRDs, webhooks, and roles that may write.

use std::collections::BTreeSet;

use super::yaml::{Document, Node};

const WRITES: [&str; 5] = ["*", "create", "delete", "patch", "update"];

#[derive(Clone, Default)]
pub struct Operators {
    /// The first sign, with its place in a file.
    pub sign: Option<String>,
    /// The kinds that CRDs define.
    pub defined_kinds: BTreeSet<String>,
    /// The objects of those kinds, as `kubectl wait` names them.
    pub custom_objects: Vec<String>,
}

fn text_below<'n>(node: &'n Node, keys: &[&str]) -> Option<&'n str> {
    keys.iter().try_fold(node, |node, key| node.get(key))?.text().ok()
}

/// Events alone change nothing.
fn may_write(rule: &Node) -> bool {
    let has =
        |key: &str, fits: &dyn Fn(&str) -> bool| rule.items_at(key).iter().any(|word| word.text().is_ok_and(fits));
    has("verbs", &|verb| WRITES.contains(&verb)) && has("resources", &|resource| resource != "events")
}

fn sign_of(object: &Node) -> Option<&'static str> {
    match text_below(object, &["kind"])? {
        "CustomResourceDefinition" => Some("a CRD"),
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => Some("a webhook"),
        "Role" | "ClusterRole" if object.items_at("rules").iter().any(may_write) => {
            Some("a role that may write to the API")
        }
        _ => None,
    }
}

pub fn find(documents: &[Document]) -> Operators {
    let objects = Vec::from_iter(documents.iter().flat_map(|own| own.root.items_at("items").iter().chain([&own.root])));

    let mut operators = Operators::default();
    for object in &objects {
        let Some(sign) = sign_of(object) else { continue };
        operators.sign.get_or_insert_with(|| format!("{} has {sign}", object.place()));
        operators.defined_kinds.extend(text_below(object, &["spec", "names", "kind"]).map(String::from));
    }

    for object in documents.iter().map(|own| &own.root) {
        let kind = text_below(object, &["kind"]).filter(|kind| operators.defined_kinds.contains(*kind));
        let Some((kind, name)) = kind.zip(text_below(object, &["metadata", "name"])) else { continue };

        let namespace = text_below(object, &["metadata", "namespace"]).map(|namespace| format!(" -n {namespace}"));
        operators.custom_objects.push(format!("{}/{name}{}", kind.to_lowercase(), namespace.unwrap_or_default()));
    }
    operators
}
