//! What is at a path: a mount, the host's disk, or below the disk a generated file or the image. A change copies the file up to the disk,
//! as overlayfs does.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use libc::{S_IFDIR, S_IFLNK, S_IFMT, S_IFREG};
use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::trace::{Digest, Rolling};
use stormglass_lab::world::disk::{Attributes, DiskConfig, DiskId, FileId, Timing};

use super::path::parent;
use crate::container::volumes::{OPEN_TO_ALL, SHARED_MEMORY, claim_directory};
use crate::container::{Source, below};
use crate::image::tree::{Content, EPOCH, Entry};
use crate::image::{Data, Opened};
use crate::linux::descriptor::{Description, Device};
use crate::linux::process::Process;
use crate::linux::system::MEMORY;
use crate::linux::{Errno, Error, Kernel, Result, require};

pub const MISSING: Error = Errno(libc::ENOENT);

/// What is not on a disk.
pub enum Fixed {
    Directory,
    Link(String),
    Pipe,
    File(Data),
    Device(Device),
    /// A descriptor that has no path.
    Open(Rc<Description>),
}

/// What is at a path, unless that is a file which a program or a fault can change in its place.
#[derive(PartialEq, Eq)]
pub enum ImagePath {
    Missing,
    Directory,
    /// With its resolved path, its inode, and the digest of its content.
    File(String, FileId, Digest),
}

pub struct Node {
    pub id: FileId,
    pub len: u64,
    pub links: u32,
    pub attributes: Attributes,
    pub fixed: Option<Fixed>,
}

impl Node {
    /// One of the `S_IF*` constants.
    pub const fn kind(&self) -> u32 {
        self.attributes.mode & S_IFMT
    }

    pub const fn is_directory(&self) -> bool {
        self.kind() == S_IFDIR
    }
}

impl Kernel {
    pub(super) fn node(&self, id: FileId) -> Result<Node> {
        let status = self.disks.status(id)?;
        // An `rt` host sets no attributes.
        let attributes = status.attributes.unwrap_or_else(|| {
            let mut usual = Attributes::default();
            usual.mode = if status.kind == FileKind::Dir { S_IFDIR | 0o755 } else { S_IFREG | 0o644 };
            usual
        });
        Ok(Node { id, len: status.len, links: status.links, attributes, fixed: None })
    }
}

impl Process {
    /// A node that is not on a disk. Its inode follows from its path.
    pub(super) fn fixed(&self, path: &str, fixed: Fixed, mode: u32, modified: u64) -> Node {
        let (mut hash, mut attributes, time) =
            (Rolling::default(), Attributes::default(), Duration::from_secs(modified));
        hash.bytes(path.as_bytes());
        (attributes.mode, attributes.accessed, attributes.modified, attributes.changed) = (mode, time, time, time);
        let len = match &fixed {
            Fixed::File(data) => data.len,
            Fixed::Link(target) => target.len() as u64,
            _ => 0,
        };
        let id = FileId { disk: DiskId(u32::MAX - 1 - self.host().0), inode: hash.digest().0 as usize >> 16 };
        Node { id, len, links: 1, attributes, fixed: Some(fixed) }
    }

    /// The node of a description that has no path.
    pub(super) fn open_node(&self, open: &Rc<Description>) -> Node {
        let fixed = Fixed::Open(open.clone());
        if let Some(node) = open.lockable().and_then(|file| self.kernel.node(file.id).ok()) {
            return Node { fixed: Some(fixed), ..node };
        }

        let mut node = self.fixed("", fixed, open.object.mode(), EPOCH);
        // `stat` counts inodes from 1.
        node.id.inode = open.inode.wrapping_sub(1) as usize;
        node.attributes.owner = self.user();

        if let Some(access) = open.access.get() {
            node.attributes.owner = access.owner;
            node.attributes.mode = node.kind() | access.permissions;
        }
        node
    }

    /// Mounts a tmpfs at a path of the host, unless a disk is there. Most hosts never need one.
    pub(super) fn mount_memory(&self, at: &str) -> Result<()> {
        let disks = &self.kernel.disks;
        if disks.mounts(self.host()).iter().all(|(own, _)| own != at) {
            let config =
                DiskConfig { capacity: MEMORY / 2, timing: Timing::NONE, volatile: true, ..DiskConfig::default() };
            disks.mount(self.host(), at, disks.add_disk(config)).map_err(|_| Errno(libc::EBUSY))?;
            claim_directory(disks, disks.find(self.host(), at)?, [0; 2], OPEN_TO_ALL)?;
        }
        Ok(())
    }

    pub(super) fn node_of(&self, path: &str, entry: &Entry) -> Node {
        let (fixed, kind) = match &entry.content {
            Content::Directory => (Fixed::Directory, S_IFDIR),
            Content::Link(target) => (Fixed::Link(target.clone()), S_IFLNK),
            Content::Pipe => (Fixed::Pipe, libc::S_IFIFO),
            Content::File(data) => (Fixed::File(data.clone()), S_IFREG),
        };
        let mut node = self.fixed(path, fixed, kind | entry.permissions, entry.modified);
        node.attributes.owner = entry.owner;

        if let Some(links) = entry.hard_links {
            node.id.inode = links.inode as usize;
            node.links = links.count.get();
        }
        node
    }

    /// The path on the host, and whether it is read-only. Files of the kubelet have none.
    pub(super) fn on_disk<'p>(&self, path: &'p str) -> Option<(Cow<'p, str>, bool)> {
        let container = &self.container;
        if let Some(bind) = container.bind_of(path) {
            return Some((format!("{}{}", bind.directory, &path[bind.at.len()..]).into(), bind.read_only));
        }

        match container.mount_of(path) {
            Some((mount, rest)) => match &mount.source {
                Source::Disk(directory) => Some((format!("{directory}{rest}").into(), mount.read_only)),
                Source::Files(..) | Source::Device(_) => None,
            },
            None => {
                let on_disk =
                    if container.root.is_empty() { path.into() } else { format!("{}{path}", container.root).into() };
                Some((on_disk, container.read_only && below("/dev", path).is_none()))
            }
        }
    }

    pub(super) fn is_read_only(&self, path: &str) -> bool {
        self.on_disk(path).is_none_or(|(_, read_only)| read_only)
    }

    fn disk_node(&self, path: &str) -> Result<Node> {
        self.kernel.node(self.kernel.disks.find(self.host(), &self.on_disk(path).ok_or(MISSING)?.0)?)
    }

    /// What the disk hides, if it has this path too.
    pub(super) fn lower(&self, path: &str) -> Option<Node> {
        let found = match self.container.mount_of(path) {
            Some((mount, rest)) => match &mount.source {
                Source::Files(files, at) => {
                    // A `subPath` names what its link led to when it was mounted.
                    let files = files.borrow();
                    let within = format!("{}{rest}", files.resolve(at));
                    files.tree().get(&within).map(|entry| self.node_of(path, entry))
                }
                Source::Device(device) => self.generated(&format!("{device}{rest}")),
                Source::Disk(_) => None,
            },
            None if self.container.state.removed.borrow().contains(path) => None,
            None if self.container.bind_of(path).is_some() => None,
            None => {
                let in_image = || Some(self.node_of(path, self.settings.image.as_ref()?.tree().get(path)?));
                self.generated(path).or_else(in_image).or_else(|| self.usual(path))
            }
        };
        found.or_else(|| self.container.names_in(path).next().map(|_| self.node_of(path, &Entry::directory())))
    }

    /// What is at a resolved path.
    pub(in crate::linux) fn node_at(&self, path: &str) -> Result<Node> {
        match self.disk_node(path) {
            Err(MISSING) => self.lower(path).ok_or(MISSING),
            other => other,
        }
    }

    /// None for a file on a disk or a FUSE mount, and for one that the process may not read.
    pub(in crate::linux) fn path_in_image(&self, path: &[u8]) -> Option<ImagePath> {
        let resolved = self.start_of(libc::AT_FDCWD, path).and_then(|start| self.resolve_from(&start, path, true));

        match resolved.and_then(|path| Ok((self.node_at(&path)?, path))) {
            Err(MISSING) => Some(ImagePath::Missing),
            Ok((node, _)) if node.is_directory() => Some(ImagePath::Directory),
            Ok((node, path)) => {
                let Some(Fixed::File(data)) = &node.fixed else { return None };
                self.check_access(&node, &path, libc::R_OK).ok()?;
                Some(ImagePath::File(path, node.id, data.digest))
            }
            Err(_) => None,
        }
    }

    /// The names that a directory may have besides those on the disk.
    pub(super) fn lower_names(&self, path: &str) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        match self.container.mount_of(path) {
            Some((mount, rest)) => {
                if let Source::Files(files, at) = &mount.source {
                    let files = files.borrow();
                    names.extend(files.tree().names_in(&format!("{}{rest}", files.resolve(at))).map(String::from));
                }
            }
            None => {
                names
                    .extend(self.settings.image.iter().flat_map(|image| image.tree().names_in(path)).map(String::from));
                names.extend(self.generated_names(path));
            }
        }
        names.retain(|name| self.lower(&format!("{}/{name}", path.trim_end_matches('/'))).is_some());
        names.extend(self.container.names_in(path).map(String::from));
        names
    }

    /// The path on the host of a name that is about to change. Its directory is on the disk then.
    pub(super) fn to_change(&self, path: &str) -> Result<String> {
        let (on_disk, _) = self.on_disk(path).filter(|(_, read_only)| !read_only).ok_or(Errno(libc::EROFS))?;
        if ["/proc", "/sys"].iter().any(|generated| below(generated, path).is_some())
            && self.disk_node(parent(path)).is_err()
        {
            return Err(if self.lower(path).is_some() { Errno(libc::EACCES) } else { MISSING });
        }
        if self.container.mount_of(path).is_none() {
            if below(SHARED_MEMORY, path).is_some() {
                self.mount_memory(&format!("{}{SHARED_MEMORY}", self.container.root))?;
            }
            self.copy_up(parent(path))?;
        }
        Ok(on_disk.into())
    }

    /// Puts what is at a path on the disk, durably and in no time, unless it is there.
    pub(super) fn copy_up(&self, path: &str) -> Result<Node> {
        let node = self.node_at(path)?;
        let content = match &node.fixed {
            None => return Ok(node),
            Some(Fixed::Directory) => None,
            Some(Fixed::Link(target)) => Some(target.clone().into_bytes()),
            Some(Fixed::Pipe) => Some(Vec::new()),
            Some(Fixed::File(data)) => Some(self.open_data(data)?.bytes(0, data.len)?),
            Some(Fixed::Device(_) | Fixed::Open(_)) => return Err(Errno(libc::EPERM)),
        };
        if path != "/" && self.container.mount_of(path).is_none() {
            self.copy_up(parent(path))?;
        }

        let extended = self.extended_attributes(&node, Some(path));
        let copy = self.put(path, node.attributes, content.as_deref())?;
        if !extended.is_empty() {
            self.kernel.page_cache().put_extended_attributes(copy.id, extended)?;
        }
        Ok(copy)
    }

    /// Makes a file, or without content a directory, durably and in no time.
    pub(super) fn put(&self, path: &str, attributes: Attributes, content: Option<&[u8]>) -> Result<Node> {
        let (disks, (on_disk, _)) = (&self.kernel.disks, self.on_disk(path).ok_or(Errno(libc::EROFS))?);
        match content {
            Some(content) => disks.create_node(self.host(), &on_disk, attributes, content).result?,
            None => disks.create_dir(self.host(), &on_disk).result?,
        }
        let node = self.disk_node(path)?;
        disks.set_attributes(node.id, attributes)?;
        if content.is_some_and(|content| node.len != content.len() as u64) {
            let _ = disks.remove_file(self.host(), &on_disk);
            return Err(Errno(libc::ENOSPC));
        }
        self.kernel.page_cache().make_name_durable(node.id)?;
        self.disk_node(path)
    }

    /// Hides the lower layers at a path whose name has gone.
    pub(super) fn hide(&self, path: &str) {
        if self.lower(path).is_some() {
            self.container.state.removed.borrow_mut().insert(path.into());
        }
    }

    /// A file of the image that has changed on the machine ends the test.
    pub(super) fn open_data(&self, data: &Data) -> Result<Opened> {
        Ok(data.open().inspect_err(|error| self.kernel.reporter.mistake(format!("cannot read the image: {error}")))?)
    }

    /// The content of a regular file, or the target of a link.
    pub(in crate::linux) fn content(&self, node: &Node) -> Result<Opened> {
        require(!node.is_directory(), libc::EISDIR)?;
        match &node.fixed {
            None | Some(Fixed::Open(_)) => {
                Ok(Opened::Memory(self.kernel.disks.content(node.id, |bytes| bytes.into())?))
            }
            Some(Fixed::Link(target)) => Ok(Opened::Memory(target.as_bytes().into())),
            Some(Fixed::File(data)) => self.open_data(data),
            Some(_) => Err(Errno(libc::EACCES)),
        }
    }
}
