//! The store against a recording of the real API server: the same variations of manifests are refused, and the others become the same objects.
//!
//! `.ci/real-kubernetes/variations` records them by seed. `VARIATIONS` names another recording than the sample beside this file.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test reads its input")]

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};
use stormglass_kube::kind::{Kinds, fields};
use stormglass_kube::store::{Object, Part, Patch, Refusal, Store, StoreConfig, Validation};
use stormglass_rt::base::Seed;

/// Parts of the paths of what the server draws at random, what its controllers add, and the service account, which is not simulated.
const UNCOMPARED: [&str; 7] = [
    "/clusterIP",
    "odePort",
    "controller-uid",
    "/deployment.kubernetes.io~1",
    "/deprecated.daemonset.",
    "/pv.kubernetes.io~1",
    "/serviceAccount",
];

/// Values by JSON pointer.
type Leaves = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(untagged)]
enum Line {
    Base { base: String, manifest: Value, object: Leaves },
    Variation { of: String, create: Option<Value>, update: Option<Value>, differs: Option<Leaves> },
}

fn add_leaves(value: &Value, path: &str, all: &mut Leaves) {
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, own)| add_leaves(own, &format!("{path}/{}", key.replace('/', "~1")), all));
        }
        Value::Array(items) => (0..).zip(items).for_each(|(at, own)| add_leaves(own, &format!("{path}/{at}"), all)),
        _ => drop(all.insert(path.into(), value.clone())),
    }
}

/// Without the zero values, which Go leaves out.
fn compared(mut all: Leaves) -> Leaves {
    let zeros = [json!(null), json!(""), json!(0), json!(false)];
    all.retain(|path, value| !zeros.contains(value) && !UNCOMPARED.iter().any(|part| path.contains(part)));
    all
}

fn leaves(object: &Object) -> Leaves {
    let (mut value, mut all) = (object.to_value(), Leaves::new());
    value["metadata"] =
        json!({"name": object.key.name, "labels": object.meta.labels, "annotations": object.meta.annotations});
    value["status"].take();
    add_leaves(&value, "", &mut all);
    compared(all)
}

/// Creates a manifest in a new store, and then updates it.
fn outcome(kinds: &Arc<Kinds>, manifest: Value, update: Option<&Patch>) -> Result<Leaves, Refusal> {
    let now = Timestamp::UNIX_EPOCH;
    let mut store = Store::new(kinds.clone(), StoreConfig::default(), Seed(1).stream("test", 0), now);
    let kind = kinds.by_kind(manifest["apiVersion"].as_str().unwrap(), manifest["kind"].as_str().unwrap()).unwrap();
    let namespace = if kinds.get(kind).namespaced { "default" } else { "" };
    let mut object = store.create(kind, namespace, manifest, Validation::Warn, now)?;
    if let Some(patch) = update {
        object = store.patch(kind, &object.key, patch, Part::Whole, Validation::Warn)?;
    }
    Ok(leaves(&object))
}

#[test]
fn it_refuses_and_completes_what_the_real_api_server_does() {
    let other = std::env::var_os("VARIATIONS").map(|file| std::fs::read_to_string(file).unwrap());
    let (kinds, mut bases, mut wrong) = (Arc::new(Kinds::builtin()), BTreeMap::new(), Vec::new());
    let (mut accepted, mut refused, mut unsupported) = (0, 0, 0);
    for line in other.as_deref().unwrap_or(include_str!("variations.jsonl")).lines() {
        let (manifest, update, real) = match serde_json::from_str(line).unwrap() {
            Line::Base { base, manifest, object } => {
                bases.insert(base, (manifest.clone(), object.clone()));
                (manifest, None, Some(object))
            }
            Line::Variation { of, create, update, differs } => {
                let (manifest, usual) = bases[&of].clone();
                let real = differs.map(|differs| usual.into_iter().chain(differs).collect());
                (Patch::Json(create.unwrap_or(json!([]))).apply(manifest).unwrap(), update.map(Patch::Json), real)
            }
        };
        let written = update.as_ref().map_or(Ok(manifest.clone()), |patch| patch.apply(manifest.clone())).unwrap();
        // Users get another refusal for a field that is not simulated.
        if !fields::judge(manifest["kind"].as_str().unwrap_or_default(), &written).refused.is_empty() {
            unsupported += 1;
            continue;
        }
        let ours = match (outcome(&kinds, manifest, update.as_ref()), real.map(compared)) {
            (Err(_), None) => {
                refused += 1;
                continue;
            }
            (Ok(ours), Some(real)) if ours == real => {
                accepted += 1;
                continue;
            }
            (Ok(ours), Some(real)) => {
                let paths = ours.keys().chain(real.keys()).filter(|path| ours.get(*path) != real.get(*path));
                json!(BTreeMap::from_iter(paths.map(|path| (path, [ours.get(path), real.get(path)])))).to_string()
            }
            (Ok(_), None) => "accepted".into(),
            (Err(refusal), Some(_)) => refusal.message,
        };
        wrong.push(format!("{line:.400}\n  ours: {ours:.400}"));
    }
    let counts = format!("{accepted} accepted, {refused} refused, {unsupported} with a field that is not simulated");
    assert!(wrong.is_empty(), "{}\n{} differ; {counts}", wrong.join("\n"), wrong.len());
    assert!(accepted.min(refused) > 5 * unsupported, "{counts}");
}
