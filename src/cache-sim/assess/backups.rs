//! Makes up the backup that a restored dataset starts from. The made-up backup is empty.
//!
//! What matters of a backup in a failure is its place: a claim for one node, or a node's directory, limits where a master
//! can move. So that place stays in the manifests, and an annotation tells the masters to start without the file.

use serde_json::{Value, json};
use stormglass_kube::fluid::backup::{BackupLocation, Place};
use stormglass_kube::kind::fields::with_jvm_properties;

use super::manifests::items;
use crate::deployment::kubernetes::EMPTY_BACKUP;

/// Makes up the backup that the object names, if it names one. Returns the assumption in words.
pub(super) fn make_up(object: &mut Value, all: &[Value]) -> Option<String> {
    if let Some(property) = backup_property(object) {
        annotate(object)?;
        return Some(format!("the backup that `{property}` names is made up, and empty"));
    }

    let path = object["spec"]["dataRestoreLocation"]["path"].as_str()?.to_owned();
    let assumption = format!("the backup of `dataRestoreLocation` in {path} is made up, and empty");
    match BackupLocation::parse(&path).ok()?.place {
        Place::Claim(claim) if !is_for_one_node(&claim, all) => {
            // The simulated cloud has only disks. A volume that all nodes can mount holds no master back.
            object["spec"].as_object_mut()?.remove("dataRestoreLocation");
            Some(format!("{assumption}; every node can mount its claim"))
        }
        Place::Claim(_) | Place::Node => {
            annotate(object)?;
            Some(assumption)
        }
    }
}

/// The property by which a runtime's masters start from a backup, if it is set.
fn backup_property(object: &Value) -> Option<String> {
    let runtime = with_jvm_properties(object["kind"].as_str()?, object);
    let parts = [&runtime["spec"], &runtime["spec"]["master"]];

    let mut names = parts.into_iter().filter_map(|part| part["properties"].as_object()).flat_map(|all| all.keys());
    names.find(|name| name.ends_with(".master.journal.init.from.backup")).cloned()
}

/// Whether the manifests have this claim, and no two nodes can mount it.
fn is_for_one_node(name: &str, all: &[Value]) -> bool {
    let claim =
        all.iter().find(|object| object["kind"] == "PersistentVolumeClaim" && object["metadata"]["name"] == name);

    claim.is_some_and(|claim| {
        items(&claim["spec"]["accessModes"]).all(|mode| mode != "ReadWriteMany" && mode != "ReadOnlyMany")
    })
}

/// None if the metadata is malformed, which the object's own checks report.
fn annotate(object: &mut Value) -> Option<()> {
    let metadata = object.get_mut("metadata")?.as_object_mut()?;
    let annotations = metadata.entry("annotations").or_insert_with(|| json!({})).as_object_mut()?;

    annotations.insert(EMPTY_BACKUP.into(), json!("true"));
    Some(())
}
