//! `stat` and the calls that change what it tells. Reading a file does not change its access time, as with `noatime`.

use std::time::Duration;

use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::world::disk::{Attributes, FileId, Status};

use super::path::Place;
use crate::cpu::{Arg, Ptr};
use crate::kernel::descriptor::{Device, Object};
use crate::kernel::process::Process;
use crate::kernel::time::{read_span, timespec};
use crate::kernel::{Errno, INVALID, Kernel, Result, Unsupported, require};

const BLOCK: u64 = 4096;
const PERMISSIONS: u32 = 0o7777;

/// `st_mode`, also of what an `rt` host made.
pub fn mode_of(status: &Status) -> u32 {
    let usual = if status.kind == FileKind::Dir { libc::S_IFDIR | 0o755 } else { libc::S_IFREG | 0o644 };
    status.attributes.map_or(usual, |attributes| attributes.mode)
}

fn attributes_of(status: &Status) -> Attributes {
    let mut attributes = status.attributes.unwrap_or_default();
    attributes.mode = mode_of(status);
    attributes
}

/// What `stat` and `statx` tell.
#[derive(Default)]
struct Stat {
    device: u64,
    inode: u64,
    links: u64,
    len: u64,
    attributes: Attributes,
}

impl Kernel {
    pub(super) fn new_attributes(&self, mode: u32) -> Attributes {
        let (mut new, now) = (Attributes::default(), self.world.wall());
        (new.mode, new.accessed, new.modified, new.changed, new.created) = (mode, now, now, now, now);
        new
    }

    fn update(&self, status: &Status, change: impl FnOnce(&mut Attributes)) -> Result {
        let mut attributes = attributes_of(status);
        attributes.changed = self.world.wall();
        change(&mut attributes);
        Ok(self.disks.set_attributes(status.id, attributes).map(|()| 0)?)
    }

    /// Notes that a file's content has changed.
    pub(super) fn touch(&self, id: FileId) {
        if let Ok(status) = self.disks.status(id) {
            let _ = self.update(&status, |attributes| attributes.modified = attributes.changed);
        }
    }
}

impl Process {
    pub(super) fn note_created(&self, path: &str, kind: u32, mode: u32) -> Result<()> {
        self.touch_parent(path);
        let attributes = self.kernel.new_attributes(kind | mode & PERMISSIONS & !self.umask.get());
        Ok(self.kernel.disks.set_attributes(self.status_at(path)?.id, attributes)?)
    }

    fn describe(&self, place: Place, flags: i32) -> Result<Stat> {
        let special = |mode| Stat { links: 1, attributes: self.kernel.new_attributes(mode), ..Stat::default() };
        if let Some(device) = place.path.map(Ptr::c_string).transpose()?.and_then(|path| Device::at(&path)) {
            return Ok(special(device.mode()));
        }
        let Some(status) = self.find(place, flags)? else {
            return Ok(special(self.files.by_number(place.fd)?.object.mode()));
        };
        let (device, inode) = (u64::from(status.id.disk.0) + 1, status.id.inode as u64 + 1);
        let len = if status.kind == FileKind::Dir { BLOCK } else { status.len };
        Ok(Stat { device, inode, links: status.links.into(), len, attributes: attributes_of(&status) })
    }

    pub fn stat(&self, place: Place, flags: i32, into: Ptr) -> Result {
        let Stat { device, inode, links, len, attributes: own } = self.describe(place, flags)?;
        into.write([device, inode, links, own.mode.into(), 0, 0, len, BLOCK, len.next_multiple_of(BLOCK) / 512])?;
        into.add(72).write([own.accessed, own.modified, own.changed].map(timespec)).map(|()| 0)
    }

    pub fn statx(&self, place: Place, flags: i32, into: Ptr) -> Result {
        let Stat { device, inode, links, len, attributes: own } = self.describe(place, flags)?;
        let known = u64::from(libc::STATX_BASIC_STATS | libc::STATX_BTIME);
        into.write([0u64; 32])?;
        into.write([
            known | BLOCK << 32,
            0,
            links,
            u64::from(own.mode) << 32,
            inode,
            len,
            len.next_multiple_of(BLOCK) / 512,
        ])?;
        into.add(64).write([own.accessed, own.created, own.changed, own.modified].map(timespec))?;
        // The minor number of the device.
        into.add(140).write(device as u32).map(|()| 0)
    }

    pub fn statfs(&self, place: Place, into: Ptr) -> Result {
        let disk = self.find(place, 0)?.ok_or(Errno(libc::ENOSYS))?.id.disk;
        let (mount, _) =
            self.kernel.disks.mounts(self.host()).into_iter().find(|(_, own)| *own == disk).ok_or(INVALID)?;
        let space = self.kernel.disks.space(self.host(), &mount).result?;
        let (kind, free, inodes) = (libc::EXT4_SUPER_MAGIC as u64, space.available / BLOCK, 1 << 24);
        into.write([kind, BLOCK, space.total / BLOCK, free, free, inodes, inodes, 0, 255, BLOCK, 0x20, 0, 0, 0, 0])
            .map(|()| 0)
    }

    pub fn access(&self, place: Place, wanted: i32, flags: i32) -> Result {
        let mode = self.describe(place, flags)?.attributes.mode;
        require(wanted & libc::X_OK == 0 || mode & 0o111 != 0, libc::EACCES).map(|()| 0)
    }

    pub fn chmod(&self, place: Place, mode: Arg) -> Result {
        let change = |own: &mut Attributes| own.mode = own.mode & !PERMISSIONS | mode.int() as u32 & PERMISSIONS;
        self.find(place, 0)?.map_or(Ok(0), |status| self.kernel.update(&status, change))
    }

    pub fn chown(&self, place: Place, owner: [Arg; 2]) -> Result {
        self.find(place, libc::AT_SYMLINK_NOFOLLOW)?;
        if owner.iter().all(|id| matches!(id.int(), -1 | 0)) {
            Ok(0)
        } else {
            Err(Unsupported("an owner other than root"))
        }
    }

    pub fn utimensat(&self, place: Place, times: Ptr, flags: i32) -> Result {
        let time = |offset: usize| -> Result<Option<Duration>> {
            match times.given().map_or(Ok(libc::UTIME_NOW as u64), |times| times.add(offset + 8).read())? as i64 {
                libc::UTIME_NOW => Ok(Some(self.kernel.world.wall())),
                libc::UTIME_OMIT => Ok(None),
                _ => read_span(times.add(offset)),
            }
        };
        let (accessed, modified) = (time(0)?, time(16)?);
        let change = |own: &mut Attributes| {
            (own.accessed, own.modified) = (accessed.unwrap_or(own.accessed), modified.unwrap_or(own.modified))
        };
        self.find(place, flags)?.map_or(Ok(0), |status| self.kernel.update(&status, change))
    }
}
