//! `stat` and the calls that change what it tells. Reading a file does not change its access time, as with `noatime`.

use std::time::Duration;

use stormglass_lab::rt::backend::Files;
use stormglass_lab::world::disk::{Attributes, FileId};

use super::layers::{Fixed, Node};
use super::path::Place;
use crate::linux::process::Process;
use crate::linux::time::{read_span, timespec};
use crate::linux::{Errno, INVALID, Kernel, Result, require};
use crate::real::{Arg, Ptr};

const BLOCK: u64 = 4096;
const PERMISSIONS: u32 = 0o7777;
/// The device of what is not on a disk.
const FIXED: u64 = 255;

/// What `stat` and `statx` tell.
struct Stat {
    device: u64,
    inode: u64,
    links: u64,
    len: u64,
    /// In units of 512 bytes.
    blocks: u64,
    attributes: Attributes,
}

impl Kernel {
    fn update(&self, node: &Node, change: impl FnOnce(&mut Attributes)) -> Result {
        let mut attributes = node.attributes;
        attributes.changed = self.world.wall();
        change(&mut attributes);
        Ok(self.disks.set_attributes(node.id, attributes).map(|()| 0)?)
    }

    /// Notes that a file's content has changed.
    pub(super) fn touch(&self, id: FileId) {
        if let Ok(node) = self.node(id) {
            let _ = self.update(&node, |attributes| attributes.modified = attributes.changed);
        }
    }
}

impl Process {
    pub(super) fn new_attributes(&self, mode: u32) -> Attributes {
        let (mut new, now) = (Attributes::default(), self.kernel.world.wall());
        (new.mode, new.accessed, new.modified, new.changed, new.created) = (mode, now, now, now, now);
        new.owner = self.user();
        new
    }

    pub(super) fn note_created(&self, path: &str, kind: u32, mode: u32) -> Result<()> {
        self.touch_parent(path);
        let attributes = self.new_attributes(kind | mode & PERMISSIONS & !self.umask.get());
        Ok(self.kernel.disks.set_attributes(self.node_at(path)?.id, attributes)?)
    }

    fn describe(&self, place: Place, flags: i32) -> Result<Stat> {
        let (node, _) = self.find(place, flags)?;
        let is_on_disk = self.kernel.node(node.id).is_ok();
        let device = if is_on_disk { u64::from(node.id.disk.0) + 1 } else { FIXED };
        let len = if node.is_directory() { BLOCK } else { node.len };

        let allocated = if is_on_disk && node.kind() == libc::S_IFREG {
            self.kernel.page_cache().extents(node.id).iter().map(|extent| extent.len() as u64).sum()
        } else {
            len.next_multiple_of(BLOCK)
        };
        let inode = node.id.inode as u64 + 1;
        Ok(Stat { device, inode, links: node.links.into(), len, blocks: allocated / 512, attributes: node.attributes })
    }

    /// Changes the attributes of what a place names. Those of devices and pipes stay.
    fn change_attributes(&self, place: Place, flags: i32, change: impl FnOnce(&mut Attributes)) -> Result {
        let node = match self.find(place, flags)? {
            (Node { fixed: Some(Fixed::Device(_) | Fixed::Open(_)), .. }, _) => return Ok(0),
            (node, None) => node,
            (_, Some(path)) => self.to_change(&path).and_then(|_| self.copy_up(&path))?,
        };

        self.kernel.notify(node.id, libc::IN_ATTRIB | node.event_flag());
        self.kernel.update(&node, change)
    }

    pub fn stat(&self, place: Place, flags: i32, into: Ptr) -> Result {
        let Stat { device, inode, links, len, blocks, attributes: own } = self.describe(place, flags)?;
        let ([user, group], [a, b, c]) =
            (own.owner.map(u64::from), [own.accessed, own.modified, own.changed].map(timespec));
        let mode = u64::from(own.mode) | user << 32;
        into.write([device, inode, links, mode, group, 0, len, BLOCK, blocks, a[0], a[1], b[0], b[1], c[0], c[1]])
            .map(|()| 0)
    }

    pub fn statx(&self, place: Place, flags: i32, into: Ptr) -> Result {
        let Stat { device, inode, links, len, blocks, attributes: own } = self.describe(place, flags)?;
        let known = u64::from(libc::STATX_BASIC_STATS | libc::STATX_BTIME);
        into.write([0u64; 32])?;
        into.write([
            known | BLOCK << 32,
            0,
            links | u64::from(own.owner[0]) << 32,
            u64::from(own.owner[1]) | u64::from(own.mode) << 32,
            inode,
            len,
            blocks,
        ])?;
        into.add(64).write([own.accessed, own.created, own.changed, own.modified].map(timespec))?;
        // The minor number of the device.
        into.add(140).write(device as u32).map(|()| 0)
    }

    pub fn statfs(&self, place: Place, into: Ptr) -> Result {
        let (node, _) = self.find(place, 0)?;
        let disk = match node.fixed {
            None => node.id.disk,
            Some(Fixed::Open(_)) => return Err(Errno(libc::ENOSYS)),
            Some(_) => self.node_at("/")?.id.disk,
        };
        let (mount, _) =
            self.kernel.disks.mounts(self.host()).into_iter().find(|(_, own)| *own == disk).ok_or(INVALID)?;
        let space = self.kernel.disks.space(self.host(), &mount).result?;
        let kind =
            if self.kernel.page_cache().is_volatile(disk) { libc::TMPFS_MAGIC } else { libc::EXT4_SUPER_MAGIC } as u64;
        let free = space.available / BLOCK;
        let inodes = 1 << 24;
        into.write([kind, BLOCK, space.total / BLOCK, free, free, inodes, inodes, 0, 255, BLOCK, 0x20, 0, 0, 0, 0])
            .map(|()| 0)
    }

    pub fn access(&self, place: Place, wanted: i32, flags: i32) -> Result {
        const FLAGS: i32 = libc::AT_EACCESS | libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH;
        require(flags & !FLAGS == 0 && wanted & !0o7 == 0, libc::EINVAL)?;

        let (node, path) = self.find(place, flags)?;
        let read_only = path.is_some_and(|path| self.on_disk(&path).is_none_or(|(_, read_only)| read_only));
        require(wanted & libc::W_OK == 0 || !read_only, libc::EROFS)?;
        require(wanted & libc::X_OK == 0 || node.attributes.mode & 0o111 != 0, libc::EACCES).map(|()| 0)
    }

    pub fn chmod(&self, place: Place, mode: Arg) -> Result {
        self.change_attributes(place, 0, |own| own.mode = own.mode & !PERMISSIONS | mode.int() as u32 & PERMISSIONS)
    }

    pub fn chown(&self, place: Place, flags: i32, owner: [Arg; 2]) -> Result {
        self.change_attributes(place, flags, |own| {
            own.owner
                .iter_mut()
                .zip(owner)
                .filter(|(_, new)| new.int() != -1)
                .for_each(|(id, new)| *id = new.int() as u32);
        })
    }

    pub fn utimensat(&self, place: Place, times: Ptr, flags: i32) -> Result {
        let time = |offset: usize| -> Result<Option<Duration>> {
            match times.given().map_or(Ok(libc::UTIME_NOW as u64), |times| times.add(offset + 8).read())? as i64 {
                libc::UTIME_NOW => Ok(Some(self.kernel.world.wall())),
                libc::UTIME_OMIT => Ok(None),
                _ => read_span(times.add(offset)),
            }
        };
        self.set_times(place, flags, [time(0)?, time(16)?])
    }

    pub fn utime(&self, place: Place, times: Ptr) -> Result {
        let Some(times) = times.given() else { return self.utimensat(place, times, 0) };
        self.set_times(place, 0, times.read::<[u64; 2]>()?.map(|seconds| Some(Duration::from_secs(seconds))))
    }

    pub fn utimes(&self, place: Place, times: Ptr) -> Result {
        let Some(times) = times.given() else { return self.utimensat(place, times, 0) };
        let times = times.read::<[[u64; 2]; 2]>()?;
        require(times.iter().all(|[_, micros]| *micros < 1_000_000), libc::EINVAL)?;
        self.set_times(place, 0, times.map(|[seconds, micros]| Some(Duration::new(seconds, 1000 * micros as u32))))
    }

    fn set_times(&self, place: Place, flags: i32, [accessed, modified]: [Option<Duration>; 2]) -> Result {
        let change = |own: &mut Attributes| {
            (own.accessed, own.modified) = (accessed.unwrap_or(own.accessed), modified.unwrap_or(own.modified))
        };
        self.change_attributes(place, flags, change)
    }
}
