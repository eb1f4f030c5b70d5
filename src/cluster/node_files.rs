//! The file system of a node. Its kubelet and the `hostPath` volumes of all its pods see the same files.
//!
//! The host of a pod with such a volume has the node's disks below [`ON_POD`].

use stormglass_kernel::container::volumes::{self as disks, OPEN_TO_ALL, SHARED_MEMORY};
use stormglass_kube::kube::csi::mount::{below, is_within};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::world::disk::{Attributes, DiskId};

use crate::volumes::make_directories;

pub const ON_POD: &str = "/.node";

pub const KUBELET_ROOT: &str = "/var/lib/kubelet";
/// A plugin registers through a socket in this directory.
pub const PLUGIN_REGISTRY: &str = "/var/lib/kubelet/plugins_registry";
const CERTIFICATES: &str = "/var/lib/kubelet/pki";
const CONFIGURATION: &str = "/etc/kubernetes";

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

    /// A container runtime follows a symbolic link at the source of a volume, as some CSI plugins publish one.
    pub fn follow_link(self, sim: &Sim, path: &str) -> String {
        let all = &sim.lab().disks;
        let is_link = |attributes: Attributes| attributes.mode & libc::S_IFMT == libc::S_IFLNK;

        let link = all.find(self.host, path).ok();
        let link = link.filter(|id| all.status(*id).is_ok_and(|status| status.attributes.is_some_and(is_link)));
        match link.and_then(|id| all.content(id, |bytes| String::from_utf8_lossy(bytes).into_owned()).ok()) {
            Some(target) if target.starts_with('/') => below(&target, ""),
            Some(target) => below(parent(path), &target),
            None => path.into(),
        }
    }

    /// Makes what is missing at the source of a volume. Returns whether the source is a directory, or none if the disk
    /// has failed.
    pub fn provide(self, sim: &Sim, path: &str, wants_file: bool) -> Option<bool> {
        let all = &sim.lab().disks;

        if all.find(self.host, path).is_err() {
            make_directories(sim, self.host, if wants_file { parent(path) } else { path });
            if wants_file {
                let mut attributes = Attributes::default();
                attributes.mode = libc::S_IFREG | 0o644;
                all.create_node(self.host, path, attributes, &[]).result.ok()?;
            }
        }
        Some(all.status(all.find(self.host, path).ok()?).ok()?.kind == FileKind::Dir)
    }

    /// Removes all files at and below a path, except those of Kubernetes itself. The directories stay.
    pub fn empty(self, sim: &Sim, path: &str) {
        if [KUBELET_ROOT, CONFIGURATION].iter().any(|own| is_within(path, own)) {
            return;
        }

        let all = &sim.lab().disks;
        match all.read_dir(self.host, path).result {
            Ok(entries) => entries.iter().for_each(|(name, _)| self.empty(sim, &below(path, name))),
            Err(_) => _ = all.remove_file(self.host, path),
        }
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("/", |(parent, _)| parent)
}
