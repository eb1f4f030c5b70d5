//! A container's own files: all that it writes outside of its volumes.
//!
//! Every container has a directory of its own on its node's disk, so a restarted container starts from its image. That
//! directory is removed when the container's successor starts, or when its sandbox is removed.

use std::io::ErrorKind;

use stormglass_kube::csi::mount::is_within;
use stormglass_kube::runtime::{ContainerId, ContainerSpec};

use super::{Container, Machine};
use crate::world::lab::Lab;

const ROOTS: &str = "/var/lib/containers";

/// Where the container's own files are on its node.
pub(in crate::deployment::kubernetes) fn root_of(spec: &ContainerSpec, id: &ContainerId) -> String {
    // The attempt would not do, because the kubelet may start one attempt twice. The number ends the container's ID.
    let number = id.0.rsplit('-').next().unwrap_or_default();

    format!("{ROOTS}/{}/{}-{number}", spec.pod.uid, spec.name)
}

/// Whether a path of a node is among the own files of a container, which no later container sees.
pub(crate) fn is_in_a_container(path: &str) -> bool {
    is_within(path, ROOTS)
}

impl Container {
    pub(super) fn root(&self) -> String {
        root_of(&self.spec, &self.record.id)
    }

    /// Whether it has ended, and a container with this spec takes its place.
    pub(super) fn precedes(&self, spec: &ContainerSpec) -> bool {
        !self.runs() && self.spec.pod.uid == spec.pod.uid && self.spec.name == spec.name
    }
}

impl Machine {
    /// Frees the disk space of the containers that were replaced or removed since the last call.
    pub(in crate::deployment::kubernetes) fn remove_unused_roots(&self, lab: &Lab) {
        let roots = std::mem::take(&mut self.base.state().own.unused_roots);
        if roots.is_empty() {
            return;
        }
        let Some((_, disk)) = lab.disks.mounts(self.id.host).into_iter().find(|(at, _)| at == "/") else { return };

        for root in roots {
            let paths = lab.disks.look(disk, |files| {
                // Most containers write nothing of their own, and a walk of the whole disk is costly.
                if files.contents(&root).is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                    return Vec::new();
                }
                Vec::from_iter(files.walk().into_keys().filter(|path| is_within(path, &root)))
            });

            // In reverse order, the entries of a directory come before that directory.
            for path in paths.unwrap_or_default().iter().rev() {
                let _already_gone = lab.disks.lose_entry(disk, path);
            }
        }
    }
}
