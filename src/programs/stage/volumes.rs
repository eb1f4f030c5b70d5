//! The mounts of compose services. Whatever a container can write to is a simulated disk, so no write reaches this machine.
//!
//! A bind mount within a writable one is a part of that one's disk. A writable one within a read-only one is mounted there too.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use stormglass_kernel::container::volumes::{self, OPEN_TO_ALL, SHARED_MEMORY, SHARED_MEMORY_SIZE};
use stormglass_kernel::container::{self, Source as Backing, below};
use stormglass_kernel::{Image, runtime};
use stormglass_lab::__private::PageCache;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::world::disk::{DiskConfig, DiskId, Disks, FileId};

use crate::deployment::compose::{Container, Mount, Source, Tmpfs};
use crate::images::{BOUND, Images};

/// The mode of a directory that Docker makes for a missing path.
const NEW_DIRECTORY: u32 = 0o755;

pub struct Volumes<'a> {
    containers: &'a [Container],
    images: &'a Images,
    /// By [`Self::identity`].
    disks: BTreeMap<String, DiskId>,
    /// The roots of the bind mounts whose files have got their owner.
    owned: BTreeSet<FileId>,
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

impl<'a> Volumes<'a> {
    pub const fn new(containers: &'a [Container], images: &'a Images) -> Self {
        Self { containers, images, disks: BTreeMap::new(), owned: BTreeSet::new() }
    }

    /// The paths of this machine that any container may write to. Each comes before those within it.
    fn writable_paths(&self) -> BTreeSet<&'a Path> {
        let mut paths = BTreeSet::new();
        for mount in self.containers.iter().flat_map(|spec| spec.mounts.values()) {
            if let Source::Bind(path) = &mount.source
                && !mount.is_read_only
            {
                paths.insert(path.as_path());
            }
        }
        paths
    }

    /// Where the bind mount of `outer` shows `inner`: nothing, or a text that begins with `/`.
    fn place_within(&self, outer: &Path, inner: &Path) -> Option<String> {
        let written = format!("{BOUND}/{}", inner.strip_prefix(outer).ok()?.display());

        // A symbolic link on the way may lead out of the outer one.
        let resolved = match self.images.bound.get(outer) {
            Some(content) => content.resolve(&written),
            None => written.trim_end_matches('/').into(),
        };
        below(BOUND, &resolved).map(String::from)
    }

    /// The outermost writable bind mount that holds a path, and the place of the path in it.
    fn holder_of(&self, path: &Path) -> Option<(&'a Path, String)> {
        self.writable_paths().into_iter().find_map(|outer| Some((outer, self.place_within(outer, path)?)))
    }

    /// The same for all mounts of one disk. None for a volume that only one mount can have.
    fn identity(&self, source: &Source) -> Option<String> {
        match source {
            Source::Volume { name, .. } => name.clone(),
            Source::Bind(path) => {
                let outermost = self.holder_of(path).map_or(path.as_path(), |(outer, _)| outer);
                Some(outermost.display().to_string())
            }
            Source::Memory(tmpfs) => tmpfs.name.clone(),
            Source::Text { .. } | Source::Device(_) => None,
        }
    }

    /// Whether a container on another host may write to the disk of this mount.
    fn has_other_writer(&self, host: &str, source: &Source) -> bool {
        let Some(own) = self.identity(source) else { return false };
        let others = self.containers.iter().filter(|spec| spec.host != host);
        let mut mounts = others.flat_map(|spec| spec.mounts.values());

        mounts.any(|mount| !mount.is_read_only && self.identity(&mount.source).as_ref() == Some(&own))
    }

    /// The mounts by which a container's read-only bind mounts show the writable ones within them.
    fn inner_mounts(&self, mounts: &BTreeMap<String, Mount>) -> Vec<(String, Mount)> {
        let mut found = Vec::new();

        for (at, mount) in mounts {
            let Source::Bind(outer) = &mount.source else { continue };
            if self.holder_of(outer).is_some() {
                continue;
            }

            for inner in self.writable_paths() {
                let Some(place) = self.place_within(outer, inner) else { continue };
                let target = format!("{at}{place}");
                let is_outermost = self.holder_of(inner).is_some_and(|(holder, _)| holder == inner);
                let is_covered = mounts.keys().any(|other| other.len() > at.len() && below(other, &target).is_some());

                if is_outermost && !is_covered {
                    found.push((target, Mount { source: Source::Bind(inner.into()), is_read_only: true }));
                }
            }
        }
        found
    }

    /// The content of a mount that no container can change.
    fn fixed_content(&self, source: &Source) -> Option<Image> {
        match source {
            Source::Text { content, mode, owner } => {
                Some(runtime::single_file(BOUND, content.as_bytes(), *mode, *owner))
            }
            Source::Bind(path) if self.holder_of(path).is_none() => self.images.bound.get(path).cloned(),
            _ => None,
        }
    }

    pub fn mount(&mut self, sim: &Sim, spec: &Container, user: [u32; 2]) -> Result<Mounted, String> {
        let image = &self.images.named[&spec.image];
        let anonymous = Mount { source: Source::Volume { name: None, copies_image: true }, is_read_only: false };
        let of_image = runtime::config(image).volumes.iter().map(|target| (target, &anonymous));
        let mut all = BTreeMap::new();
        for (target, mount) in of_image.chain(&spec.mounts) {
            all.insert(image.resolve(target), mount.clone());
        }

        let size = spec.limits.shared_memory.or(Some(SHARED_MEMORY_SIZE));
        let tmpfs = Tmpfs { size, mode: Some(OPEN_TO_ALL), ..Tmpfs::default() };
        let shared_memory = Mount { source: Source::Memory(tmpfs), is_read_only: false };
        all.entry(SHARED_MEMORY.into()).or_insert(shared_memory);
        all.extend(self.inner_mounts(&all));

        let mut mounted = Mounted::default();
        for (at, mount) in all {
            let source = if let Some(files) = self.fixed_content(&mount.source) {
                Backing::Files(RefCell::new(files), BOUND.into())
            } else if let Source::Device(device) = &mount.source {
                Backing::Device(device.clone())
            } else {
                let (disk, path) = self
                    .attach(sim, spec, (&at, &mount), user)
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
        (at, mount): (&str, &Mount),
        user: [u32; 2],
    ) -> io::Result<(DiskId, String)> {
        let disks = &sim.lab().disks;
        let host = sim.machine(&spec.host).0;
        let source = &mount.source;

        let identity = self.identity(source);
        let known = identity.as_ref().and_then(|name| self.disks.get(name).copied());
        let disk = known.unwrap_or_else(|| match source {
            Source::Memory(tmpfs) => volumes::add_memory(disks, tmpfs.size),
            _ => disks.add_disk(DiskConfig { shared: true, ..DiskConfig::default() }),
        });
        self.disks.extend(identity.map(|name| (name, disk)));

        let path = if let Source::Bind(bound) = source {
            self.attach_bind(disks, (host, at, disk), (bound, mount.is_read_only), user)?
        } else {
            disks.mount(host, at, disk).map_err(io::Error::other)?;
            at.into()
        };

        // Docker fills a volume from the first container that finds it empty.
        if matches!(source, Source::Volume { copies_image: true, .. }) && is_empty(disks, host, at)? {
            runtime::fill_volume(disks, (host, at), (&self.images.named[&spec.image], at), None)?;
        }

        // The faults of a container that only reads, such as a backup, leave the data of another alone.
        let is_of_another = mount.is_read_only && self.has_other_writer(&spec.host, source);
        if !is_of_another && !matches!(source, Source::Memory(_)) {
            sim.own_disk(&spec.host, disk);
        }
        Ok((disk, path))
    }

    /// Mounts the disk that holds the path `bound` of this machine. Returns where the host has that path.
    fn attach_bind(
        &mut self,
        disks: &Disks,
        (host, at, disk): (HostId, &str, DiskId),
        (bound, is_read_only): (&Path, bool),
        user: [u32; 2],
    ) -> io::Result<String> {
        let (outermost, place) = self.holder_of(bound).unwrap_or((bound, String::new()));
        let content = self.images.bound.get(outermost);

        // The root of a disk is a directory, so a single file or a part of the disk needs a mount point of its own.
        let is_file = runtime::is_file(content, BOUND);
        let mount_point = if is_file || !place.is_empty() { format!("/.mounts{at}") } else { at.into() };
        let root = if is_file { format!("{mount_point}{BOUND}") } else { mount_point.clone() };
        disks.mount(host, &mount_point, disk).map_err(io::Error::other)?;

        let is_new = is_empty(disks, host, &mount_point)?;
        if is_new && let Some(content) = content {
            runtime::fill_volume(disks, (host, &root), (content, BOUND), Some(user))?;
        }

        // Docker makes the directories of a missing path.
        let mut path = root;
        for name in place.split('/').skip(1) {
            path = format!("{path}/{name}");
            if disks.find(host, &path).is_err() {
                disks.create_dir(host, &path).result?;
                volumes::claim_directory(disks, disks.find(host, &path)?, user, NEW_DIRECTORY)?;
            }
        }

        let is_first_writer = !is_read_only && self.owned.insert(disks.find(host, &path)?);
        if is_first_writer && !is_new {
            self.hand_over(disks, host, &path, user)?;
        }
        PageCache(disks).make_all_durable(disk)?;
        Ok(path)
    }

    /// Gives the files at a path and below it to a user, except for those of other bind mounts that have an owner.
    fn hand_over(&self, disks: &Disks, host: HostId, root: &str, user: [u32; 2]) -> io::Result<()> {
        let mut left = vec![root.to_owned()];

        while let Some(path) = left.pop() {
            let id = disks.find(host, &path)?;
            if path != root && self.owned.contains(&id) {
                continue;
            }

            let status = disks.status(id)?;
            if let Some(mut attributes) = status.attributes {
                attributes.owner = user;
                disks.set_attributes(id, attributes)?;
            }
            if status.kind == FileKind::Dir {
                left.extend(PageCache(disks).names(id)?.iter().map(|name| format!("{path}/{name}")));
            }
        }
        Ok(())
    }
}

fn is_empty(disks: &Disks, host: HostId, directory: &str) -> io::Result<bool> {
    Ok(PageCache(disks).names(disks.find(host, directory)?)?.is_empty())
}
