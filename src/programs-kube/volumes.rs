//! The volumes of a pod. A disk is mounted on the pod's host, and each container sees its own part of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use stormglass_kernel::Image;
use stormglass_kernel::container::volumes::{self as disks, OPEN_TO_ALL, SHARED_MEMORY, SHARED_MEMORY_SIZE};
use stormglass_kernel::container::{Mount, Source};
use stormglass_kernel::runtime;
use stormglass_kernel::settings::Settings;
use stormglass_kube::csi::mount::{FileSystem, below};
use stormglass_kube::runtime::{ContainerMount, MountKind};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::Files;
use stormglass_lab::world::disk::{DiskConfig, DiskId, Timing};

use crate::context::volume_group;
use crate::node::Node;
use crate::node_files::{NodeFiles, ON_POD};
use crate::plane::{Plane, list, text};
use crate::projection::{Projection, TOKEN};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// What outlives a container's root file system.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Volume {
    /// A cloud disk, by its handle.
    Claim(String),
    /// A volume with a disk of its own, such as an `emptyDir`: the node's number, the file system and the directory.
    Local(u8, FileSystem, String),
    /// The file system of the pod's node.
    Node,
}

/// All volumes that were ever mounted.
#[derive(Default)]
pub struct Known {
    disks: BTreeMap<Volume, DiskId>,
    /// The paths that pods could write to, each after the name of its node.
    node_paths: BTreeSet<(String, String)>,
    /// By handle: the bytes of each cloud disk that has grown.
    grown: BTreeMap<String, u64>,
}

impl Known {
    pub fn grow(&mut self, sim: &Sim, handle: &str, bytes: u64) {
        self.grown.insert(handle.into(), bytes);
        if let Some(disk) = self.disks.get(&Volume::Claim(handle.into())) {
            let _exists = sim.lab().disks.resize(*disk, bytes);
        }
    }

    pub fn wipe(&self, sim: &Sim) {
        for disk in self.disks.values() {
            let _exists = sim.lab().disks.wipe(*disk);
        }
        for (node, path) in &self.node_paths {
            NodeFiles::of(sim, node).empty(sim, path);
        }
    }
}

pub struct Volumes {
    host: HostId,
    /// By mount point on the host.
    disks: BTreeMap<String, (Volume, DiskId)>,
    /// By name: the volumes that the kubelet writes.
    files: BTreeMap<String, Projection>,
    /// The volumes that have got their owners and modes. The kubelet does that once for each pod.
    prepared: BTreeSet<DiskId>,
}

/// Makes a directory of a host and those above it, durably.
pub fn make_directories(sim: &Sim, host: HostId, path: &str) {
    let (disks, mut above) = (&sim.lab().disks, 1);
    for end in path.match_indices('/').map(|(end, _)| end).chain([path.len()]).filter(|end| *end > 0) {
        if disks.create_dir(host, &path[..end]).result.is_ok() {
            let _ = disks.sync_dir_begin(host, &path[..above]).result.map(|sync| disks.sync_end(sync));
        }
        above = end;
    }
}

/// The kubelet gives the directories of a new `subPath` the mode of their volume, and with that its group.
fn make_sub_path(sim: &Sim, host: HostId, root: &str, path: &str) {
    let all = &sim.lab().disks;
    make_directories(sim, host, path);

    let attributes_of = |path: &str| all.find(host, path).and_then(|id| all.status(id)).ok()?.attributes;
    let Some(mut attributes) = attributes_of(root) else { return };
    attributes.owner[0] = 0;

    let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
    for directory in ends.filter(|end| *end > root.len()).filter_map(|end| all.find(host, &path[..end]).ok()) {
        let _disk_may_fail = disks::claim_directory(all, directory, attributes.owner, attributes.mode);
    }
}

/// A path of the kubelet, `.../PLUGIN~KIND/NAME/SUB`, as that of the volume and the `subPath`.
fn split(source: &str) -> (&str, &str) {
    let within = source.find('~').and_then(|plugin| Some(plugin + source[plugin..].match_indices('/').nth(1)?.0));
    source.split_at(within.unwrap_or(source.len()))
}

/// The files of a pod's service account. The token opens nothing.
pub fn account(namespace: &str, image: Option<&Image>) -> Mount {
    let files = [("/namespace", namespace), ("/token", TOKEN), ("/ca.crt", "")];
    let files = files.iter().fold(Image::default(), |all, (path, text)| all.with_mode(path, text.as_bytes(), 0o644));
    Mount { at: resolve(ACCOUNT, image), source: Source::Files(RefCell::new(files), String::new()), read_only: true }
}

fn resolve(target: &str, image: Option<&Image>) -> String {
    image.cloned().unwrap_or_default().resolve(target)
}

impl Volumes {
    pub const fn new(host: HostId) -> Self {
        Self { host, disks: BTreeMap::new(), files: BTreeMap::new(), prepared: BTreeSet::new() }
    }

    fn of_kind(&self, picks: impl Fn(&Volume) -> bool) -> Vec<DiskId> {
        let mut disks: Vec<DiskId> =
            self.disks.values().filter(|(volume, _)| picks(volume)).map(|(_, disk)| *disk).collect();
        disks.sort();
        disks.dedup();
        disks
    }

    pub fn claims(&self) -> Vec<DiskId> {
        self.of_kind(|volume| matches!(volume, Volume::Claim(_)))
    }

    /// Those that a disk fault reaches: all that are not in memory.
    pub fn on_disks(&self) -> Vec<DiskId> {
        self.of_kind(|volume| matches!(volume, Volume::Claim(_) | Volume::Node | Volume::Local(_, FileSystem::Host, _)))
    }

    /// Reads the pod's ConfigMaps and Secrets again.
    pub fn refresh(&mut self, sim: &Sim, plane: &Plane, pod: &Value) {
        for volume in list(&pod["spec"]["volumes"]) {
            let projection = self.files.entry(text(&volume["name"]).into()).or_default();
            projection.refresh(plane, pod, volume, sim.lab().world.wall().as_secs());
        }
    }

    pub fn files(&self, volume: &str) -> Image {
        self.files.get(volume).map(|projection| projection.image.clone()).unwrap_or_default()
    }

    /// The `/dev/shm` that all containers of the pod share.
    pub fn shared_memory(&self, sim: &Sim) -> Option<Mount> {
        const ON_HOST: &str = "/.shm";
        let all = &sim.lab().disks;

        if all.mounts(self.host).iter().all(|(at, _)| at != ON_HOST) {
            all.mount(self.host, ON_HOST, disks::add_memory(all, Some(SHARED_MEMORY_SIZE))).ok()?;
        }
        disks::claim_directory(all, all.find(self.host, ON_HOST).ok()?, [0; 2], OPEN_TO_ALL).ok()?;
        Some(Mount { at: SHARED_MEMORY.into(), source: Source::Disk(ON_HOST.into()), read_only: false })
    }

    /// A `VOLUME` of an image, which each start of a container fills again. `directory` is its place on the host.
    pub fn of_image(&self, sim: &Sim, image: &Image, at: String, directory: String) -> Option<Mount> {
        make_directories(sim, self.host, &directory);
        runtime::fill_volume(&sim.lab().disks, (self.host, &directory), (image, &at), None).ok()?;
        Some(Mount { at, source: Source::Disk(directory), read_only: false })
    }

    /// Gives a volume what the cloud and the kubelet give it before a container sees it.
    fn prepare(
        &self,
        sim: &Sim,
        pod: &Value,
        mount: &ContainerMount,
        root: &str,
        settings: &Settings,
    ) -> std::io::Result<()> {
        let all = &sim.lab().disks;
        let is_claim = matches!(self.disks.get(root), Some((Volume::Claim(_), _)));

        if is_claim && settings.strict_files {
            disks::format(all, self.host, root)?;
        } else if mount.kind == MountKind::EmptyDir {
            disks::claim_directory(all, all.find(self.host, root)?, [0; 2], 0o777)?;
        }

        match volume_group(pod).filter(|_| is_claim || mount.kind == MountKind::EmptyDir) {
            Some(group) => {
                let trusts_root = is_claim && pod["spec"]["securityContext"]["fsGroupChangePolicy"] == "OnRootMismatch";
                disks::give_to_group(all, self.host, root, group, trusts_root)
            }
            None => Ok(()),
        }
    }

    /// A disk that the cloud has detached by force is gone, and nothing is written to the directory below it.
    pub fn drop_detached(&mut self, sim: &Sim, node: &Node) {
        let detached = |_: &String, (volume, _): &mut (Volume, DiskId)| matches!(volume, Volume::Claim(handle) if !node.base.has_disk(handle));
        for (at, _) in self.disks.extract_if(.., detached) {
            let disks = &sim.lab().disks;
            let _ = disks.detach(self.host, &at);
            let _ = disks.mount(self.host, &at, disks.add_disk(DiskConfig { capacity: 0, ..DiskConfig::default() }));
        }
    }

    /// A container's view of a volume; none if the node does not have it now.
    pub fn mount(
        &mut self,
        sim: &Sim,
        node: &Node,
        known: &mut Known,
        pod: &Value,
        mount: &ContainerMount,
        settings: &Settings,
    ) -> Option<Mount> {
        let at = resolve(&mount.target, settings.image.as_ref());
        let read_only = mount.read_only;
        let (whole, part) = if mount.kind == MountKind::HostPath { (&*mount.source, "") } else { split(&mount.source) };
        if mount.kind == MountKind::Files {
            return Some(Mount {
                at,
                source: Source::Files(RefCell::new(self.files(&mount.volume)), part.into()),
                read_only,
            });
        }
        let place = node
            .base
            .state()
            .table
            .resolve(if mount.kind == MountKind::EmptyDir { whole } else { &mount.source })
            .ok()?;
        if place.fs == FileSystem::Host && mount.kind != MountKind::EmptyDir {
            let read_only = read_only || place.read_only;
            if !read_only {
                known.node_paths.insert((node.base.name.clone(), place.path.clone()));
            }

            let source = self.mount_node_path(sim, node, &place.path, &at, wants_file(pod, mount))?;
            return Some(Mount { at, source, read_only });
        }

        // The pods of one node may share any volume.
        let (shared, disks) = (DiskConfig { shared: true, ..DiskConfig::default() }, &sim.lab().disks);
        let (volume, config, part) = match place.fs {
            FileSystem::Device(handle) => {
                let bytes = node.base.cloud.with(|disks, now| disks.disks(now).get(&handle).map(|disk| disk.bytes))?;
                let capacity = known.grown.get(&handle).copied().unwrap_or(bytes.try_into().ok()?);
                (
                    Volume::Claim(handle),
                    DiskConfig { capacity, timing: Timing::CLOUD, ..shared },
                    place.path.trim_end_matches('/'),
                )
            }
            other => {
                let config = DiskConfig { volatile: other != FileSystem::Host, ..shared };
                (Volume::Local(node.base.number, other, place.path.clone()), config, part.trim_end_matches('/'))
            }
        };
        let disk = *known.disks.entry(volume.clone()).or_insert_with(|| disks.add_disk(config));
        let own = format!("/.volumes/{}", disk.0);
        // The second is for the lab's own programs on this host.
        for at in [&own].into_iter().chain(part.is_empty().then_some(&at)) {
            if disks.mount(self.host, at, disk).is_ok() {
                self.disks.insert(at.clone(), (volume.clone(), disk));
            }
        }
        if !self.prepared.contains(&disk) {
            self.prepare(sim, pod, mount, &own, settings).ok()?;
            self.prepared.insert(disk);
        }

        let directory = format!("{own}{part}");
        if !part.is_empty() {
            make_sub_path(sim, self.host, &own, &directory);
        }
        Some(Mount { at, source: Source::Disk(directory), read_only })
    }

    /// Shows a file or a directory of the node. `at` is its path in the container.
    fn mount_node_path(&mut self, sim: &Sim, node: &Node, path: &str, at: &str, wants_file: bool) -> Option<Source> {
        let files = NodeFiles::of(sim, &node.base.name);
        files.show_to(sim, self.host);
        let is_directory = files.provide(sim, path, wants_file)?;

        let (disk, on_disk, is_memory) = files.disk_of(sim, path)?;
        if !is_memory {
            self.disks.insert(ON_POD.into(), (Volume::Node, disk));
        }
        // The lab's own programs on this host find the directory at the same path as the container.
        if is_directory {
            let _may_be_there = sim.lab().disks.mount_directory(self.host, at, disk, &on_disk);
        }
        Some(Source::Disk(below(ON_POD, path)))
    }
}

/// Whether the source of a mount becomes a file if it is missing.
fn wants_file(pod: &Value, mount: &ContainerMount) -> bool {
    let volume = list(&pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == *mount.volume);
    volume.is_some_and(|volume| volume["hostPath"]["type"] == "FileOrCreate")
}
