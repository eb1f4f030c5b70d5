//! Where clients write and with which write type, so that every kind of cluster meets every kind of write.

use serde_json::json;

use super::chance;
use super::sizes::edit_manifest;
use crate::base::Seed;
use crate::scenario::features::WRITE_TYPES;
use crate::scenario::mounts::is_writable;
use crate::scenario::{Scenario, Spec, UnderStore};

const NAME: &str = "storm-output";
const ENDPOINT: &str = "s3.storm.example";

/// A storm that `restores` always gets a store, and mostly uploads in the background.
pub(super) fn draw(spec: &mut Spec, scenario: &Scenario, restores: bool, seed: Seed) {
    let (mut rng, mounts) = (chance(seed, "stores", 0), &scenario.dataset.spec.mounts);
    let writable = mounts.iter().position(is_writable);
    // Tachyon has neither mounts nor write types.
    let fixed = spec.tachyon.is_some();
    if fixed || writable.is_none() && (mounts.iter().any(|mount| mount.path() == "/") || !(restores || rng.ratio(1, 2)))
    {
        return;
    }
    // Uploads in the background have the most states.
    let is_favoured = rng.ratio(if restores { 2 } else { 1 }, 3);
    let write_type = if is_favoured { Some(&"ASYNC_THROUGH") } else { rng.pick(&WRITE_TYPES) };
    let directory = rng.ratio(1, 2) && !spec.under_stores.iter().any(UnderStore::is_directory);
    let url = if directory { format!("file:///srv/{NAME}/") } else { format!("s3://{NAME}/") };
    if writable.is_none() {
        spec.under_stores.push(UnderStore {
            url: url.clone(),
            endpoint: (!directory).then(|| ENDPOINT.into()),
            credentials: None,
            files: Vec::new(),
        });
        spec.workload.root = format!("/{NAME}/work");
    }
    edit_manifest(spec, scenario, &["Dataset"], |dataset| {
        let own = dataset["metadata"]["name"] == *scenario.dataset.metadata.name;
        let Some(all) = dataset["spec"]["mounts"].as_array_mut().filter(|_| own) else { return };
        let options = json!({"fs.s3.endpoint": ENDPOINT, "fs.s3.accessKeyId": "made-up-storm-id", "fs.s3.accessKeySecret": "made-up-storm-key"});
        let options = if directory { json!({}) } else { options };
        all.extend(writable.is_none().then(|| json!({"mountPoint": url, "name": NAME, "options": options})));
        let option = format!("{}user.file.writetype.default", scenario.runtime.flavor().prefix());
        // A later version of the dataset may have other mounts.
        let name = writable.map_or(NAME, |position| &mounts[position].name);
        if let Some(mount) = all.iter_mut().find(|mount| mount["name"].as_str().unwrap_or_default() == name) {
            mount["options"][option] = json!(write_type);
        }
    });
}
