//! The propagation of bind mounts of directories between a node and a container. It has the rules of the FUSE mounts in
//! `kube::machine::propagation`.

use stormglass_kernel::container::{Bind, NodeBinds, Sharing};
use stormglass_kube::csi::mount::{FileSystem, MountTable, below, is_within};
use stormglass_kube::runtime::{ContainerMount, Propagation};

use crate::node::Node;
use crate::node_files::ON_POD;

pub struct Binds {
    node: Node,
    volumes: Vec<ContainerMount>,
    at_start: MountTable,
}

/// `path`, moved from below one directory to below another.
fn moved(path: &str, from: &str, to: &str) -> String {
    below(to, &path[from.trim_end_matches('/').len()..])
}

impl Binds {
    /// For a container that starts now.
    pub fn new(node: Node, volumes: Vec<ContainerMount>) -> Self {
        let at_start = node.base.state().table.clone();
        Self { node, volumes, at_start }
    }

    fn volume_of(&self, path: &str) -> Option<&ContainerMount> {
        self.volumes.iter().filter(|volume| is_within(path, &volume.target)).max_by_key(|volume| volume.target.len())
    }

    fn on_node(&self, path: &str) -> Option<String> {
        self.volume_of(path).map(|volume| moved(path, &volume.target, &volume.source))
    }
}

impl NodeBinds for Binds {
    fn binds(&self) -> Vec<Bind> {
        let state = self.node.base.state();

        let mut all = Vec::new();
        for volume in &self.volumes {
            let table = if volume.propagation == Propagation::Private { &self.at_start } else { &state.table };

            for mount in table.mounts().iter().filter(|mount| mount.place.fs == FileSystem::Host) {
                // The volume itself shows what was mounted at its source when the container started.
                let is_the_volume = mount.target == volume.source && self.at_start.mounts().contains(mount);
                if is_within(&mount.target, &volume.source) && !is_the_volume {
                    all.push(Bind {
                        at: moved(&mount.target, &volume.source, &volume.target),
                        directory: below(ON_POD, &mount.place.path),
                        read_only: mount.place.read_only,
                        on_node: Some(mount.id),
                    });
                }
            }
        }
        all
    }

    fn sharing(&self, path: &str) -> Sharing {
        match self.volume_of(path).map(|volume| volume.propagation) {
            Some(Propagation::Bidirectional) => Sharing::BothWays,
            Some(Propagation::HostToContainer) => Sharing::FromNode,
            _ => Sharing::Nothing,
        }
    }

    fn bind(&self, bind: &Bind) -> bool {
        let Some(target) = self.on_node(&bind.at).filter(|_| is_within(&bind.directory, ON_POD)) else { return false };
        self.node.base.state().table.bind(&moved(&bind.directory, ON_POD, "/"), &target, bind.read_only).is_ok()
    }

    fn unbind(&self, at: &str) {
        if let Some(target) = self.on_node(at) {
            let _the_node_was_first = self.node.base.state().table.unmount(&target);
        }
    }
}
