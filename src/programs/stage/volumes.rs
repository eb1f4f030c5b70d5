//! The mounts of compose services. Whatever a container can write to is a simulated disk, so no write reaches this machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;

use stormglass_kernel::container::volumes::{self, OPEN_TO_ALL, SHARED_MEMORY, SHARED_MEMORY_SIZE};
use stormglass_kernel::container::{self, Source as Backing};
use stormglass_kernel::{Image, runtime};
use stormglass_lab::__private::PageCache;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::world::disk::{DiskConfig, DiskId, Disks};

use crate::deployment::compose::{Container, Mount, Source, Tmpfs};
use crate::images::{BOUND, Images};

pub struct Volumes<'a> {
    containers: &'a [Container],
    images: &'a Images,
    /// By [`identity`].
    disks: BTreeMap<String, DiskId>,
}

#[derive(Default)]
pub struct Mounted {
    pub mounts: Vec<container::Mount>,
    pub memory: Vec<Memory>,
    /// The places of those with `noexec`.
    pub noexec: Vec<String>,
}

/// A tmpfs, and how its root looks when it is new.
pub struct Memory {
    pub disk: DiskId,
    host: HostId,
    path: String,
    owner: [u32; 2],
    mode: u32,
}

impl Memory {
    pub fn empty(&self, disks: &Disks) {
        let _ = disks.wipe(self.disk);
        let _ = disks
            .find(self.host, &self.path)
            .and_then(|root| volumes::claim_directory(disks, root, self.owner, self.mode));
    }
}

/// The same for all mounts of one volume. None for a volume that only one mount can have.
fn identity(source: &Source) -> Option<String> {
    match source {
        Source::Volume { name, .. } => name.clone(),
        Source::Bind(path) => Some(path.display().to_string()),
        Source::Memory(tmpfs) => tmpfs.name.clone(),
        Source::Text { .. } | Source::Device(_) => None,
    }
}

impl<'a> Volumes<'a> {
    pub const fn new(containers: &'a [Container], images: &'a Images) -> Self {
        Self { containers, images, disks: BTreeMap::new() }
    }

    /// The mounts of this volume in all containers, each with its host.
    fn users(&self, source: &Source) -> impl Iterator<Item = (&'a str, &'a Mount)> {
        let own = identity(source);
        let all = self.containers.iter().flat_map(|spec| spec.mounts.values().map(|mount| (spec.host.as_str(), mount)));
        all.filter(move |(_, mount)| own.is_some() && identity(&mount.source) == own)
    }

    /// The content of a mount that no container can change.
    fn fixed_content(&self, source: &Source) -> Option<Image> {
        match source {
            Source::Text { content, mode, owner } => {
                Some(runtime::single_file(BOUND, content.as_bytes(), *mode, *owner))
            }
            Source::Bind(path) if self.users(source).all(|(_, mount)| mount.is_read_only) => {
                self.images.bound.get(path).cloned()
            }
            _ => None,
        }
    }

    pub fn mount(&mut self, sim: &Sim, spec: &Container, user: [u32; 2]) -> Result<Mounted, String> {
        let image = &self.images.named[&spec.image];
        let anonymous = Mount { source: Source::Volume { name: None, copies_image: true }, is_read_only: false };
        let of_image = runtime::config(image).volumes.iter().map(|target| (target, &anonymous));
        let mut all =
            BTreeMap::from_iter(of_image.chain(&spec.mounts).map(|(target, mount)| (image.resolve(target), mount)));

        let size = spec.limits.shared_memory.or(Some(SHARED_MEMORY_SIZE));
        let tmpfs = Tmpfs { size, mode: Some(OPEN_TO_ALL), ..Tmpfs::default() };
        let shared_memory = Mount { source: Source::Memory(tmpfs), is_read_only: false };
        all.entry(SHARED_MEMORY.into()).or_insert(&shared_memory);

        let mut mounted = Mounted::default();
        for (at, mount) in all {
            let source = if let Some(files) = self.fixed_content(&mount.source) {
                Backing::Files(RefCell::new(files), BOUND.into())
            } else if let Source::Device(device) = &mount.source {
                Backing::Device(device.clone())
            } else {
                let (disk, path) = self
                    .attach(sim, spec, (&at, &mount.source), user)
                    .map_err(|error| format!("cannot mount {at}: {error}"))?;
                if let Source::Memory(tmpfs) = &mount.source {
                    // runc gives a tmpfs the mode of the directory that it covers.
                    let covered = runtime::directory_at(image, &at).filter(|_| tmpfs.name.is_none());
                    let mode = tmpfs.mode.or(covered.map(|(_, mode)| mode)).unwrap_or(OPEN_TO_ALL);
                    let host = sim.machine(&spec.host).0;
                    mounted.memory.push(Memory { disk, host, path: path.clone(), owner: tmpfs.owner, mode });
                    if tmpfs.is_noexec() {
                        mounted.noexec.push(at.clone());
                    }
                }
                Backing::Disk(path)
            };
            mounted.mounts.push(container::Mount { at, source, read_only: mount.is_read_only });
        }
        Ok(mounted)
    }

    /// Mounts the disk of a volume on the container's host. Returns the disk, and the path of the volume's content on that host.
    fn attach(
        &mut self,
        sim: &Sim,
        spec: &Container,
        (at, source): (&str, &Source),
        user: [u32; 2],
    ) -> io::Result<(DiskId, String)> {
        let disks = &sim.lab().disks;
        let host = sim.machine(&spec.host).0;
        let known = identity(source).and_then(|name| self.disks.get(&name).copied());
        let disk = known.unwrap_or_else(|| match source {
            Source::Memory(tmpfs) => volumes::add_memory(disks, tmpfs.size),
            _ => disks.add_disk(DiskConfig { shared: true, ..DiskConfig::default() }),
        });
        self.disks.extend(identity(source).map(|name| (name, disk)));

        // The root of a disk is a directory, so a single file needs a mount point of its own.
        let is_file = matches!(source, Source::Bind(path) if runtime::is_file(self.images.bound.get(path), BOUND));
        let mount_point = if is_file { format!("/.mounts{at}") } else { at.into() };
        let path = if is_file { format!("{mount_point}{BOUND}") } else { at.into() };
        disks.mount(host, &mount_point, disk).map_err(io::Error::other)?;

        // Docker fills a volume from the first container that finds it empty.
        let is_empty = PageCache(disks).names(disks.find(host, &mount_point)?)?.is_empty();
        match source {
            Source::Volume { copies_image: true, .. } if is_empty => {
                runtime::fill_volume(disks, (host, &path), (&self.images.named[&spec.image], at), None)?;
            }
            Source::Bind(bound) if is_empty && let Some(content) = self.images.bound.get(bound) => {
                runtime::fill_volume(disks, (host, &path), (content, BOUND), Some(user))?;
            }
            _ => {}
        }

        if matches!(source, Source::Memory(_)) {
            return Ok((disk, path));
        }

        let is_shared = self.users(source).any(|(other, _)| other != spec.host);
        if is_shared && !is_file {
            sim.reporter()
                .warn(format!("several containers share the volume at {at}, so no disk fault or power loss hits it"));
        } else if !is_shared {
            sim.own_disk(&spec.host, disk);
        }
        Ok((disk, path))
    }
}
