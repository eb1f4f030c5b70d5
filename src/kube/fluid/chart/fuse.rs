//! The fuse pods: a DaemonSet on the nodes that ask for a mount.
//!
//! Until something labels a node there is no pod, and upstream reports the role `Ready` all the same.

use serde_json::{Value, json};

use super::blueprint::Blueprint;
use super::memory;
use super::pods::{self, container, metadata, own_volumes, template};
use crate::fluid::flavor::Flavor;
use crate::fluid::labels;
use crate::fluid::profile::{FuseNodes, WorkerSet};

/// The DaemonSet.
pub fn set(b: &Blueprint) -> Value {
    let name = b.flavor.fuse(&b.name);
    let root = b.flavor.mount_root(&b.namespace, &b.name);
    let (mut volumes, mut mounts) = own_volumes(b, &b.fuse);
    volumes.push(json!({ "name": "fuse-mount", "hostPath": { "path": root, "type": "DirectoryOrCreate" } }));
    mounts.push(json!({ "name": "fuse-mount", "mountPath": root, "mountPropagation": "Bidirectional" }));
    if b.flavor == Flavor::Jindo {
        let (volume, mount) = pods::jindo_config(&b.name);
        volumes.push(volume);
        mounts.push(mount);
    }
    let point = b.flavor.mount_point(&b.namespace, &b.name);
    let mut one = container(b, &memory::fuse(b), &format!("{}-fuse", b.flavor.word()), &["fuse", &point, "/"], &[]);
    one["volumeMounts"] = mounts.into();
    one["securityContext"] = json!({ "privileged": true });
    one["lifecycle"] = json!({ "preStop": { "exec": { "command": unmount_command(b.flavor, &point) } } });

    let mut pod = template(b, "fuse", &b.fuse, vec![one], volumes);
    if b.profile.has_critical_fuse() {
        pod["spec"]["priorityClassName"] = "system-node-critical".into();
    }
    let wanted = match b.profile.fuse {
        FuseNodes::OnDemand => labels::fuse(&b.namespace, &b.name, &b.dataset_uid),
        FuseNodes::WithWorkers => labels::common(&b.namespace, &b.name, &b.dataset_uid),
    };
    pod["spec"]["nodeSelector"][wanted] = "true".into();

    // Only the GooseFS chart names no strategy.
    let rolls = b.flavor == Flavor::GooseFs && b.profile.workers == WorkerSet::StatefulSet;
    json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": metadata(b, &name, pods::labels_of(b, "fuse")),
        "spec": {
            "selector": { "matchLabels": pods::selector(b, "fuse") },
            "updateStrategy": { "type": if rolls { "RollingUpdate" } else { "OnDelete" } },
            "template": pod,
        },
    })
}

/// The `preStop` hook of a FUSE container that mounts `point`.
pub fn unmount_command(flavor: Flavor, point: &str) -> Vec<String> {
    if flavor == Flavor::Jindo {
        return vec!["/prestop.sh".into()];
    }

    let word = flavor.word();
    vec![format!("/opt/{word}/integration/fuse/bin/{word}-fuse"), "unmount".into(), point.into()]
}
