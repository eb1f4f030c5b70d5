//! Open files.

use std::cell::Cell;
use std::rc::Rc;

use libc::{O_CREAT, O_DIRECTORY, O_EXCL, O_TRUNC};
use stormglass_lab::rt::backend::{FileKey, Files, OpenFlags, Timed, tell};
use stormglass_lab::trace::Kind;
use stormglass_lab::world::disk::FileId;

use super::directory::Directory;
use super::layers::{Fixed, MISSING};
use super::path::Place;
use crate::image::Opened;
use crate::linux::descriptor::{Description, Device, Object, Report};
use crate::linux::io::{Buffers, Wait};
use crate::linux::process::Process;
use crate::linux::{Errno, INVALID, Kernel, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

/// The disks keep files in memory, and holes too.
const LARGEST: u64 = 4 << 30;
const TOO_LARGE: crate::linux::Error = Unsupported("a file of more than 4 GiB");

pub struct File {
    pub(super) kernel: Rc<Kernel>,
    /// Open for reading and writing; the description says what the program may do.
    pub(super) key: FileKey,
    pub id: FileId,
    /// Names this description to the locks.
    pub(super) token: u32,
    pub(super) offset: Cell<u64>,
    /// Whether it is written back when it is closed.
    pub(super) flushes: Cell<bool>,
}

impl Object for File {
    fn available(&self) -> Result {
        Ok(self.len()?.saturating_sub(self.offset.get()) as usize)
    }

    fn seek(&self, offset: i64, whence: i32) -> Result {
        seek(&self.offset, self.len()?, offset, whence)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // A process that a fault ends closes nothing itself.
        if self.flushes.get() && self.kernel.world.alive() {
            let Timed { result, stalled, .. } = self.kernel.disks.sync_begin(self.key, false);
            let _unreported = result.ok().filter(|_| stalled.is_none()).map(|sync| self.kernel.disks.sync_end(sync));
        }
        self.kernel.locks.release_description(self.id, self.token);
        self.kernel.disks.close(self.key);
    }
}

impl File {
    pub(super) fn len(&self) -> Result<u64> {
        Ok(self.kernel.disks.file_len(self.key).result?)
    }

    pub async fn read_into(&self, buffers: &Buffers, offset: Option<Arg>) -> Result {
        let (at, mut timed) = (position(&self.offset, offset)?, None);
        self.collect_mapped(at..at.saturating_add(buffers.len() as u64))?;
        let count = buffers.scatter(0, |into| {
            Ok(*timed.insert(self.kernel.disks.read_at(self.key, at, into)).result.as_ref().unwrap_or(&0))
        })?;
        offset.is_none().then(|| self.offset.set(at + count as u64));
        self.kernel.finish(timed.ok_or(INVALID)?).await
    }

    pub async fn write_from(&self, process: &Process, buffers: &Buffers, offset: Option<Arg>, flags: i32) -> Result {
        let begin =
            |bytes: &[u8]| self.begin_write(bytes, offset, flags).inspect(|_| process.note_written(bytes, bytes.len()));
        self.finish_write(buffers.gather(begin)?, flags).await
    }

    async fn write(&self, bytes: &[u8], offset: Option<Arg>, flags: i32) -> Result {
        self.finish_write(self.begin_write(bytes, offset, flags)?, flags).await
    }

    fn begin_write(&self, bytes: &[u8], offset: Option<Arg>, flags: i32) -> Result<Timed<usize>> {
        let at = if flags & libc::O_APPEND == 0 { position(&self.offset, offset)? } else { self.len()? };
        if at.saturating_add(bytes.len() as u64) > LARGEST {
            return Err(TOO_LARGE);
        }
        let timed = self.kernel.disks.write_at(self.key, at, bytes);
        let count = *timed.result.as_ref().unwrap_or(&0);
        offset.is_none().then(|| self.offset.set(at + count as u64));
        self.kernel.touch(self.id);
        self.mirror_write(at, &bytes[..count]).map(|()| timed)
    }

    async fn finish_write(&self, timed: Timed<usize>, flags: i32) -> Result {
        let count = self.kernel.finish(timed).await?;
        // O_SYNC includes this bit.
        if flags & libc::O_DSYNC != 0 {
            self.sync().await?;
        }
        Ok(count)
    }

    pub async fn sync(&self) -> Result {
        self.collect_mapped(0..u64::MAX)?;
        self.kernel.finish_sync(self.kernel.disks.sync_begin(self.key, false)).await
    }

    async fn set_len(&self, len: i64) -> Result {
        let len = u64::try_from(len).map_err(|_| INVALID)?;
        if len > LARGEST {
            return Err(TOO_LARGE);
        }
        let timed = self.kernel.disks.set_len(self.key, len);
        self.kernel.touch(self.id);
        self.mirror_len()?;
        self.kernel.finish(timed).await.map(|()| 0)
    }
}

/// A file that is not on a disk, open for reading.
pub struct FixedFile {
    pub data: Opened,
    offset: Cell<u64>,
}

impl FixedFile {
    pub fn read_into(&self, buffers: &Buffers, offset: Option<Arg>) -> Result {
        let at = position(&self.offset, offset)?;
        let count = buffers.scatter(0, |into| Ok(self.data.read_at(at, into)?))?;
        offset.is_none().then(|| self.offset.set(at + count as u64));
        Ok(count)
    }
}

impl Object for FixedFile {
    fn available(&self) -> Result {
        Ok(self.data.len().saturating_sub(self.offset.get()) as usize)
    }

    fn seek(&self, offset: i64, whence: i32) -> Result {
        seek(&self.offset, self.data.len(), offset, whence)
    }
}

fn position(own: &Cell<u64>, offset: Option<Arg>) -> Result<u64> {
    offset.map_or(Ok(own.get()), |offset| u64::try_from(offset.long()).map_err(|_| INVALID))
}

fn seek(own: &Cell<u64>, len: u64, offset: i64, whence: i32) -> Result {
    let position = match whence {
        libc::SEEK_SET => 0u64.checked_add_signed(offset),
        libc::SEEK_CUR => own.get().checked_add_signed(offset),
        libc::SEEK_END => len.checked_add_signed(offset),
        libc::SEEK_DATA | libc::SEEK_HOLE if offset as u64 >= len => return Err(Errno(libc::ENXIO)),
        libc::SEEK_DATA => Some(offset as u64),
        libc::SEEK_HOLE => Some(len),
        _ => None,
    };
    own.set(position.filter(|position| *position as i64 >= 0).ok_or(INVALID)?);
    Ok(own.get() as usize)
}

impl Description {
    /// The file, if it is open for writing.
    fn writable_file(&self, errno: i32) -> Result<&File> {
        self.object_as().filter(|_| self.allows(true)).ok_or(Errno(errno))
    }
}

impl Process {
    /// Opens the regular file at a path of the host.
    pub(super) fn open_file(&self, path: &str, flags: i32) -> Timed<File> {
        let (create, disks) = (flags & O_CREAT != 0, &self.kernel.disks);
        let (create_new, truncate) = (create && flags & O_EXCL != 0, flags & O_TRUNC != 0);
        let flags = OpenFlags { read: true, write: true, append: false, truncate, create, create_new };
        let Timed { result, takes, stalled } = disks.open(self.host(), path, flags);
        let (kernel, token) = (self.kernel.clone(), self.kernel.next_id());
        let (offset, flushes) = Default::default();
        let result = result.and_then(|key| Ok(File { kernel, key, id: disks.id_of(key)?, token, offset, flushes }));
        Timed { result, takes, stalled }
    }

    pub async fn open(&self, place: Place, flags: i32, mode: Arg) -> Result {
        // As on a file system without it: callers fall back to a named file.
        require(flags & libc::O_TMPFILE != libc::O_TMPFILE, libc::EOPNOTSUPP)?;
        let exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
        let path = self.resolve(place, flags & libc::O_NOFOLLOW == 0 && !exclusive)?;
        let writes = flags & (libc::O_ACCMODE | O_TRUNC) != libc::O_RDONLY;
        let exists = match self.node_at(&path) {
            Err(MISSING) if flags & O_CREAT != 0 => false,
            Err(error) => return Err(error),
            Ok(_) if exclusive => return Err(Errno(libc::EEXIST)),
            Ok(node) if node.is_directory() => {
                require(flags & (libc::O_ACCMODE | O_CREAT) == libc::O_RDONLY, libc::EISDIR)?;
                return self.files.add_at(Directory::new(&self.kernel, &node, path.clone()), flags, Some(path));
            }
            Ok(node) => {
                require(flags & O_DIRECTORY == 0, libc::ENOTDIR)?;
                if node.kind() == libc::S_IFLNK {
                    // Only its path is used.
                    require(flags & libc::O_PATH != 0, libc::ELOOP)?;
                    return self.files.add_at(Device::Null, flags, Some(path));
                }
                match &node.fixed {
                    Some(Fixed::Device(device)) => return device.open(self, flags, path),
                    Some(Fixed::Open(description)) => return self.files.share(description.clone(), flags),
                    Some(Fixed::File(data)) if !writes => {
                        let file = FixedFile { data: self.open_data(data)?, offset: Cell::new(0) };
                        return self.files.add_at(file, flags, Some(path));
                    }
                    _ => require(node.kind() == libc::S_IFREG, libc::ENXIO)?,
                }
                true
            }
        };
        let on_disk =
            if writes || !exists { self.to_change(&path)? } else { self.on_disk(&path).ok_or(MISSING)?.0.into() };
        exists.then(|| self.copy_up(&path)).transpose()?;
        let opened = self.open_file(&on_disk, flags);
        // A crash can be aimed at this change too.
        if opened.result.is_ok() && (!exists || flags & O_TRUNC != 0) {
            let what = if exists { "cut" } else { "create" };
            tell(|| Kind::Disk { what, file: on_disk.as_str().into(), bytes: 0 });
        }
        match &opened.result {
            Ok(_) if !exists => self.note_created(&path, libc::S_IFREG, mode.int() as u32)?,
            Ok(file) if flags & O_TRUNC != 0 => {
                file.flushes.set(self.settings.auto_da_alloc);
                self.kernel.touch(file.id);
                file.mirror_len()?;
            }
            _ => {}
        }
        let file = self.kernel.finish(opened).await?;
        if !exists {
            self.sync_name(&path).await?;
        }
        self.files.add_at(file, flags, Some(path))
    }

    pub async fn fsync(&self, fd: Arg) -> Result {
        let description = self.files.get(fd)?;
        if let Some(file) = description.object_as::<File>() {
            return file.sync().await;
        }
        if description.object_as::<FixedFile>().is_some() || description.object_as::<Report>().is_some() {
            return Ok(0);
        }
        self.sync_directory(description.object_as().ok_or(INVALID)?).await
    }

    pub async fn ftruncate(&self, fd: Arg, len: i64) -> Result {
        let description = self.files.get(fd)?;
        if description.object_as::<Report>().is_some() {
            return Ok(0);
        }
        let file = description.writable_file(libc::EINVAL)?;
        file.flushes.update(|flushes| flushes || len == 0 && self.settings.auto_da_alloc);
        file.set_len(len).await
    }

    pub async fn truncate(&self, place: Place, len: i64) -> Result {
        let path = self.resolve(place, true)?;
        let on_disk = self.to_change(&path)?;
        self.copy_up(&path)?;
        self.kernel.finish(self.open_file(&on_disk, 0)).await?.set_len(len).await
    }

    /// It moves at most 64 KiB, as Linux may.
    pub async fn sendfile(&self, to: Arg, from: Arg, offset: Ptr, len: usize) -> Result {
        let (to, from, mut bytes) = (self.files.get(to)?, self.files.get(from)?, vec![0; len.min(1 << 16)]);
        require(from.allows(false) && to.allows(true), libc::EBADF)?;
        let own = from.object.seek(0, libc::SEEK_CUR).or(Err(INVALID))? as u64;
        let at = offset.given().map_or(Ok(own), Ptr::read)?;
        let count = match from.object_as::<File>() {
            Some(file) => {
                file.collect_mapped(at..at.saturating_add(bytes.len() as u64))?;
                self.kernel.finish(self.kernel.disks.read_at(file.key, at, &mut bytes)).await?
            }
            None => from.object_as::<FixedFile>().ok_or(INVALID)?.data.read_at(at, &mut bytes)?,
        };
        let sent = match to.object_as::<File>() {
            _ if count == 0 => 0,
            Some(file) => file.write(&bytes[..count], None, to.flags.get()).await?,
            None => self.block_on(&to, Wait::WRITE, || to.object.write(self, &bytes[..count])).await?,
        };
        match offset.given() {
            Some(offset) => offset.write(at + sent as u64).map(|()| sent),
            None => from.object.seek(sent as i64, libc::SEEK_CUR).map(|_| sent),
        }
    }

    pub async fn fallocate(&self, fd: Arg, mode: i32, offset: i64, len: i64) -> Result {
        let description = self.files.get(fd)?;
        let (file, end) = (description.writable_file(libc::EBADF)?, offset.saturating_add(len));
        require(offset >= 0 && len > 0, libc::EINVAL)?;
        if mode != 0 {
            return self.lacks("modes of `fallocate`", libc::EOPNOTSUPP);
        }
        if end as u64 > file.len()? { file.set_len(end).await } else { Ok(0) }
    }
}
