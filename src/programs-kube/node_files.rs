//! The file system of a node. Its kubelet and the `hostPath` volumes of all its pods see the same files.
//!
//! The host of a pod with such a volume has the node's disks below [`ON_POD`].

use stormglass_kernel::container::volumes::{self as disks, OPEN_TO_ALL, SHARED_MEMORY};
use stormglass_kernel::file_mode;
use stormglass_kube::csi::mount::{below, is_within};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::world::disk::{Attributes, DiskId};

use crate::volumes::make_directories;

pub const ON_POD: &str = "/.node";

/// A plugin registers through a socket in this directory.
pub const PLUGIN_REGISTRY: &str = "/var/lib/kubelet/plugins_registry";
const CERTIFICATES: &str = "/var/lib/kubelet/pki";
const CONFIGURATION: &str = "/etc/kubernetes";

const OF_KUBERNETES: [&str; 5] =
    [PLUGIN_REGISTRY, CERTIFICATES, CONFIGURATION, "/var/lib/kubelet/pods", "/var/lib/kubelet/plugins/kubernetes.io"];

/// Linux follows so many symbolic links in one path.
const MOST_LINKS: u32 = 40;

/// Each tmpfs of a node, with the mode of its root and its paths.
const IN_MEMORY: [(u32, &[&str]); 2] = [(OPEN_TO_ALL, &[SHARED_MEMORY]), (0o755, &["/run", "/var/run"])];

#[derive(Clone, Copy)]
pub struct NodeFiles {
    host: HostId,
}

impl NodeFiles {
    pub fn of(sim: &Sim, node: &str) -> Self {
        Self { host: sim.machine(node).0 }
    }

    /// Gives a new node what kubeadm and systemd leave on it. Only a real control plane has a `kubeconfig`.
    pub fn install(sim: &Sim, node: &str, kubeconfig: Option<&str>) {
        let all = &sim.lab().disks;
        let (host, root) = sim.machine(node);
        let _exists = all.share(root);

        for (_, paths) in IN_MEMORY {
            let disk = disks::add_memory(all, None);
            for path in paths {
                make_directories(sim, host, path);
                let _is_new = all.mount(host, path, disk);
            }
        }

        for path in [PLUGIN_REGISTRY, CERTIFICATES, CONFIGURATION] {
            make_directories(sim, host, path);
        }
        if let Some(text) = kubeconfig {
            let _is_new = all.put_file(root, &format!("{CONFIGURATION}/kubelet.conf"), text.as_bytes());
        }
    }

    /// Mounts the node's disks on the host of a pod, unless they are there.
    pub fn show_to(self, sim: &Sim, pod: HostId) {
        let all = &sim.lab().disks;
        for (at, disk) in all.mounts(self.host) {
            let _may_be_there = all.mount(pod, &below(ON_POD, &at), disk);
        }

        // These roots belong to no pod. A tmpfs loses its mode with the power.
        for (mode, paths) in IN_MEMORY.into_iter().chain([(0o755, &["/"][..])]) {
            let root = all.find(self.host, paths[0]);
            let _disk_may_fail = root.and_then(|root| disks::claim_directory(all, root, [0; 2], mode));
        }
    }

    /// The disk that holds a path of the node, the path on that disk, and whether the disk is memory.
    pub fn disk_of(self, sim: &Sim, path: &str) -> Option<(DiskId, String, bool)> {
        // The longest mount point comes first.
        let (at, disk) = sim.lab().disks.mounts(self.host).into_iter().find(|(at, _)| is_within(path, at))?;
        Some((disk, below("/", &path[at.len().min(path.len())..]), at != "/"))
    }

    /// A container runtime follows the symbolic links in the source of a volume. Some CSI plugins publish such a link.
    pub fn follow_links(self, sim: &Sim, path: &str) -> String {
        let mut resolved = String::from("/");
        let mut names = Vec::from_iter(path.rsplit('/').map(String::from));
        let mut links_left = MOST_LINKS;

        while let Some(name) = names.pop() {
            let next = match name.as_str() {
                "" | "." => continue,
                ".." => below(parent(&resolved), ""),
                name => below(&resolved, name),
            };

            match self.target_of_link(sim, &next).filter(|_| links_left > 0) {
                Some(target) => {
                    links_left -= 1;
                    if target.starts_with('/') {
                        resolved = "/".into();
                    }
                    names.extend(target.rsplit('/').map(String::from));
                }
                None => resolved = next,
            }
        }
        resolved
    }

    fn target_of_link(self, sim: &Sim, path: &str) -> Option<String> {
        let all = &sim.lab().disks;
        let file = all.find(self.host, path).ok()?;

        let is_link = all.status(file).ok()?.attributes?.mode & file_mode::TYPE == file_mode::LINK;
        is_link.then(|| all.content(file, |bytes| String::from_utf8_lossy(bytes).into_owned()).ok())?
    }

    /// Makes what is missing at the source of a volume. Returns whether the source is a directory, or none if the disk
    /// has failed.
    pub fn provide(self, sim: &Sim, path: &str, wants_file: bool) -> Option<bool> {
        let all = &sim.lab().disks;

        if all.find(self.host, path).is_err() {
            make_directories(sim, self.host, if wants_file { parent(path) } else { path });
            if wants_file {
                let mut attributes = Attributes::default();
                attributes.mode = file_mode::REGULAR | 0o644;
                all.create_node(self.host, path, attributes, &[]).result.ok()?;
            }
        }
        Some(all.status(all.find(self.host, path).ok()?).ok()?.kind == FileKind::Dir)
    }

    /// Removes all that is in a directory, except the files of Kubernetes itself.
    pub fn empty(self, sim: &Sim, directory: &str) {
        let all = &sim.lab().disks;

        for (name, kind) in all.read_dir(self.host, directory).result.unwrap_or_default() {
            let path = below(directory, &name);
            if OF_KUBERNETES.iter().any(|own| is_within(&path, own)) {
                continue;
            }

            if kind == FileKind::Dir {
                self.empty(sim, &path);
                let _may_hold_what_stays = all.remove_dir(self.host, &path);
            } else {
                let _disk_may_fail = all.remove_file(self.host, &path);
            }
        }
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("/", |(parent, _)| parent)
}
