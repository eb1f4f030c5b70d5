//! The volume that applications mount, and its claim.

use serde_json::{Value, json};

use super::blueprint::Blueprint;
use super::pods::metadata;
use crate::csi::fluid::{FLUID_PATH, FUSE_LABEL, MOUNT_TYPE};
use crate::fluid::labels;

/// Name of Fluid's CSI driver.
pub const DRIVER: &str = "fuse.csi.fluid.io";

/// The StorageClass of volume and claim: nobody provisions it.
const STORAGE_CLASS: &str = "fluid";

/// The volume; its claim is set before there is one, so that no other takes it. Who mounts it goes where a fuse may run.
pub fn persistent_volume(b: &Blueprint) -> Value {
    let fuse = labels::fuse(&b.namespace, &b.name, &b.dataset_uid);
    let common = labels::common(&b.namespace, &b.name, &b.dataset_uid);
    let mut volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": { "name": b.profile.volume(&b.namespace, &b.name), "labels": {} },
        "spec": {
            "accessModes": b.access_modes,
            "capacity": { "storage": b.profile.volume_capacity },
            "storageClassName": STORAGE_CLASS,
            "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": { "namespace": b.namespace, "name": b.name },
            "csi": {
                "driver": DRIVER,
                "volumeHandle": b.profile.volume(&b.namespace, &b.name),
                "volumeAttributes": {
                    FLUID_PATH: b.flavor.mount_point(&b.namespace, &b.name),
                    MOUNT_TYPE: b.flavor.mount_type(),
                    "runtime_namespace": b.namespace,
                    "runtime_name": b.name,
                    FUSE_LABEL: fuse,
                },
            },
        },
    });
    volume["metadata"]["labels"][common] = "true".into();
    let allowed = |(key, value)| json!({ "key": key, "operator": "In", "values": [value] });
    let allowed: Vec<_> = b.fuse.node_selector.iter().map(allowed).collect();
    if !allowed.is_empty() {
        volume["spec"]["nodeAffinity"] =
            json!({ "required": { "nodeSelectorTerms": [{ "matchExpressions": allowed }] } });
    }
    volume
}

/// The claim.
pub fn claim(b: &Blueprint) -> Value {
    let common = labels::common(&b.namespace, &b.name, &b.dataset_uid);
    let mut marks = json!({});
    marks[common.as_str()] = "true".into();
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata(b, &b.name, marks.clone()),
        "spec": {
            "accessModes": b.access_modes,
            "resources": { "requests": { "storage": b.profile.volume_capacity } },
            "storageClassName": STORAGE_CLASS,
            "volumeName": b.profile.volume(&b.namespace, &b.name),
        },
    })
}
