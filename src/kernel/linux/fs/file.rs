//! Open files.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use stormglass_lab::__private::Allocation;
use stormglass_lab::rt::backend::{FileKey, Files, SyncKey, Timed};
use stormglass_lab::world::disk::FileId;

use super::fuse::FuseFile;
use super::locks::Lockable;
use super::path::Place;
use crate::image::Opened;
use crate::linux::descriptor::{Description, Object, Report};
use crate::linux::io::{Buffers, Wait};
use crate::linux::process::Process;
use crate::linux::{Errno, INVALID, Kernel, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

/// The disks keep a file's data in memory. Holes do not count.
const LARGEST: usize = 4 << 30;
const EVERYTHING: Range<usize> = 0..usize::MAX;

pub struct File {
    pub(super) kernel: Rc<Kernel>,
    /// Open for reading and writing; the description says what the program may do.
    pub(super) key: FileKey,
    pub id: FileId,
    pub(super) lockable: Lockable,
    /// What inotify reports when it is closed; 0 if the kernel has opened it for itself.
    pub(super) close_event: u32,
    pub(super) offset: Cell<u64>,
    /// Whether it is written back when it is closed.
    pub(super) flushes: Cell<bool>,
}

impl Object for File {
    fn available(&self) -> Result {
        Ok(self.len()?.saturating_sub(self.offset.get()) as usize)
    }

    fn seek(&self, offset: i64, whence: i32) -> Result {
        let len = self.len()?;
        if ![libc::SEEK_DATA, libc::SEEK_HOLE].contains(&whence) || offset as u64 >= len {
            return seek(&self.offset, len, offset, whence);
        }

        self.collect_mapped(EVERYTHING, false)?;
        let from = offset as usize;
        let extents = self.kernel.page_cache().extents(self.id);
        let next = extents.iter().find(|extent| extent.end > from && extent.start < len as usize);

        let found = if whence == libc::SEEK_DATA {
            next.ok_or(Errno(libc::ENXIO))?.start.max(from)
        } else {
            next.filter(|extent| extent.start <= from).map_or(from, |extent| extent.end.min(len as usize))
        };
        seek(&self.offset, len, found as i64, libc::SEEK_SET)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // A process that a fault ends closes nothing itself.
        if self.flushes.get() && self.kernel.world.alive() {
            let Timed { result, stalled, .. } = self.begin_flush();
            let _reported_later =
                result.ok().filter(|_| stalled.is_none()).map(|sync| self.kernel.disks.sync_end(sync));
        }
        self.kernel.notify(self.id, self.close_event);
        self.kernel.disks.close(self.key);
    }
}

impl File {
    pub(super) fn new(kernel: &Rc<Kernel>, key: FileKey) -> std::io::Result<Self> {
        let id = kernel.disks.id_of(key)?;
        let lockable = Lockable::new(kernel, id);
        Ok(Self {
            kernel: kernel.clone(),
            key,
            id,
            lockable,
            close_event: 0,
            offset: Cell::new(0),
            flushes: Cell::new(false),
        })
    }

    pub(super) fn len(&self) -> Result<u64> {
        Ok(self.kernel.disks.status(self.id)?.len)
    }

    /// Another program gets it, and may outlive the one that has opened it.
    pub fn note_passed(&self) {
        self.kernel.page_cache().disown(self.key);
    }

    /// Whether it is in `/dev/shm`, or from `memfd_create`.
    pub fn is_in_memory(&self) -> bool {
        self.kernel.page_cache().is_volatile(self.id.disk)
    }

    /// Whether a page of it may have to come from a disk that fails reads now.
    pub fn may_fail_reads(&self) -> bool {
        let cache = self.kernel.page_cache();
        cache.fails_reads(self.id.disk) && cache.is_cold(self.id)
    }

    pub fn is_cold(&self) -> bool {
        self.kernel.page_cache().is_cold(self.id)
    }

    /// Asks the disk for the page at this offset, as a fault in a mapping does.
    pub async fn read_page(&self, offset: usize) -> Result<()> {
        self.kernel.finish(self.kernel.disks.read_at(self.key, offset as u64, &mut [0])).await.map(drop)
    }

    /// Its content or its length has changed.
    pub(super) fn note_modified(&self) -> Result<()> {
        self.kernel.touch(self.id);
        self.kernel.notify(self.id, libc::IN_MODIFY);
        self.mirror().map(drop)
    }

    pub async fn read_into(&self, buffers: &Buffers, offset: Option<Arg>) -> Result {
        let (at, mut timed) = (position(&self.offset, offset)?, None);
        self.collect_mapped(at as usize..(at as usize).saturating_add(buffers.len()), false)?;
        let count = buffers.scatter(0, |into| {
            Ok(*timed.insert(self.kernel.disks.read_at(self.key, at, into)).result.as_ref().unwrap_or(&0))
        })?;
        offset.is_none().then(|| self.offset.set(at + count as u64));
        if count > 0 {
            self.kernel.notify(self.id, libc::IN_ACCESS);
        }
        self.kernel.finish(timed.ok_or(INVALID)?).await
    }

    pub async fn write_from(&self, process: &Process, buffers: &Buffers, offset: Option<Arg>, flags: i32) -> Result {
        let begun = buffers.gather(|bytes| {
            process.note_written(bytes, bytes.len());
            if let Some(capture) = &process.settings.capture {
                capture.recent.note_file_write(bytes);
            }
            self.begin_write(process, bytes, offset, flags)
        });
        self.finish_write(begun?, flags).await
    }

    /// Returns the bytes of the file that were written.
    fn begin_write(
        &self,
        process: &Process,
        bytes: &[u8],
        offset: Option<Arg>,
        flags: i32,
    ) -> Result<Timed<Range<usize>>> {
        let at = if flags & libc::O_APPEND == 0 { position(&self.offset, offset)? } else { self.len()? };
        let allowed = process.limit(libc::RLIMIT_FSIZE)[0].saturating_sub(at) as usize;
        require(allowed > 0 || bytes.is_empty(), libc::EFBIG)?;

        if at as usize + bytes.len() > LARGEST && self.stored()? + bytes.len() > LARGEST {
            return Err(Unsupported("a file with more than 4 GiB of data"));
        }

        let Timed { result, takes, stalled } =
            self.kernel.disks.write_at(self.key, at, &bytes[..bytes.len().min(allowed)]);
        if let Ok(count @ 1..) = result {
            if offset.is_none() {
                self.offset.set(at + count as u64);
            }
            if flags & libc::O_DIRECT != 0 {
                self.kernel.page_cache().note_direct_write(self.id, at as usize..at as usize + count)?;
            }
            self.note_modified()?;
            self.mirror_write(at, &bytes[..count])?;
            if let Some(path) = self.kernel.disks.opened_as(self.key) {
                process.note_file_write(path, &bytes[..count]);
            }
        }
        Ok(Timed { result: result.map(|count| at as usize..at as usize + count), takes, stalled })
    }

    /// The bytes that are in no hole.
    fn stored(&self) -> Result {
        let mut total = 0;
        self.kernel.page_cache().visit(self.id, EVERYTHING, &mut |_, bytes| {
            total += bytes.len();
            Ok(())
        })?;
        Ok(total)
    }

    async fn finish_write(&self, timed: Timed<Range<usize>>, flags: i32) -> Result {
        let written = self.kernel.finish(timed).await?;
        // O_SYNC includes this bit.
        if flags & libc::O_DSYNC != 0 && !written.is_empty() {
            self.sync_range(written.clone()).await?;
        }
        Ok(written.len())
    }

    async fn sync(&self, data_only: bool) -> Result {
        self.collect_mapped(EVERYTHING, false)?;
        self.kernel
            .finish_sync(self.kernel.disks.sync_begin(self.key, data_only))
            .await
            .inspect_err(|_| self.note_failed_sync())
    }

    pub async fn sync_range(&self, range: Range<usize>) -> Result {
        self.collect_mapped(range.clone(), false)?;
        self.kernel
            .finish_sync(self.kernel.page_cache().sync_range_begin(self.key, range))
            .await
            .inspect_err(|_| self.note_failed_sync())
    }

    /// Begins a writeback whose error the next sync reports.
    pub(super) fn begin_flush(&self) -> Timed<SyncKey> {
        let _disk_may_be_gone = self.collect_mapped(EVERYTHING, false);
        self.kernel.page_cache().flush_begin(self.key)
    }

    pub(super) async fn set_len(&self, process: &Process, len: i64) -> Result {
        let len = u64::try_from(len).map_err(|_| INVALID)?;
        require(len <= process.limit(libc::RLIMIT_FSIZE)[0].max(self.len()?), libc::EFBIG)?;

        let timed = self.kernel.disks.set_len(self.key, len);
        self.note_modified()?;
        self.kernel.finish(timed).await.map(|()| 0)
    }
}

/// A file that is not on a disk, open for reading.
pub struct FixedFile {
    pub data: Opened,
    pub(super) offset: Cell<u64>,
    pub(super) lockable: Lockable,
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

pub(super) fn position(own: &Cell<u64>, offset: Option<Arg>) -> Result<u64> {
    offset.map_or(Ok(own.get()), |offset| u64::try_from(offset.long()).map_err(|_| INVALID))
}

pub(super) fn seek(own: &Cell<u64>, len: u64, offset: i64, whence: i32) -> Result {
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
    pub async fn fsync(&self, fd: Arg, data_only: bool) -> Result {
        let description = self.files.get(fd)?;
        if let Some(file) = description.object_as::<File>() {
            return file.sync(data_only).await;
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
        file.set_len(self, len).await
    }

    pub async fn truncate(&self, place: Place, len: i64) -> Result {
        let path = self.resolve(place, true)?;
        let on_disk = self.to_change(&path)?;
        self.check_access(&self.node_at(&path)?, &path, libc::W_OK)?;
        self.copy_up(&path)?;
        self.kernel.finish(self.open_file(&on_disk, 0)).await?.set_len(self, len).await
    }

    /// It moves at most 64 KiB, as Linux may.
    pub async fn sendfile(&self, to: Arg, from: Arg, offset: Ptr, len: usize) -> Result {
        let (to, from, mut bytes) = (self.files.get(to)?, self.files.get(from)?, vec![0; len.min(1 << 16)]);
        require(from.allows(false) && to.allows(true), libc::EBADF)?;
        let own = from.object.seek(0, libc::SEEK_CUR).or(Err(INVALID))? as u64;
        let at = offset.given().map_or(Ok(own), Ptr::read)?;
        require(at as i64 >= 0, libc::EINVAL)?;
        let count = match from.object_as::<File>() {
            Some(file) => {
                file.collect_mapped(at as usize..at as usize + bytes.len(), false)?;
                self.kernel.finish(self.kernel.disks.read_at(file.key, at, &mut bytes)).await?
            }
            None if let Some(file) = from.object_as::<FuseFile>() => {
                bytes = file.read_at(self, at as usize, bytes.len(), from.flags.get()).await?;
                bytes.len()
            }
            None => from.object_as::<FixedFile>().ok_or(INVALID)?.data.read_at(at, &mut bytes)?,
        };
        let sent = match to.object_as::<File>() {
            _ if count == 0 => 0,
            Some(file) => {
                let begun = file.begin_write(self, &bytes[..count], None, to.flags.get())?;
                file.finish_write(begun, to.flags.get()).await?
            }
            None if let Some(file) = to.object_as::<FuseFile>() => {
                file.write_at(self, &bytes[..count], None, to.flags.get()).await?
            }
            None => self.block_on(&to, Wait::WRITE, || to.object.write(self, &bytes[..count])).await?,
        };
        match offset.given() {
            Some(offset) => offset.write(at + sent as u64).map(|()| sent),
            None => from.object.seek(sent as i64, libc::SEEK_CUR).map(|_| sent),
        }
    }

    pub async fn fallocate(&self, fd: Arg, mode: i32, offset: i64, len: i64) -> Result {
        let description = self.files.get(fd)?;
        let file = description.writable_file(libc::EBADF)?;
        require(offset >= 0 && len > 0, libc::EINVAL)?;

        let grows = mode & libc::FALLOC_FL_KEEP_SIZE == 0;
        let how = match mode & !libc::FALLOC_FL_KEEP_SIZE {
            0 => Allocation { reserves: true, zeroes: false, grows },
            libc::FALLOC_FL_ZERO_RANGE => Allocation { reserves: true, zeroes: true, grows },
            libc::FALLOC_FL_PUNCH_HOLE if grows => return Err(Errno(libc::EOPNOTSUPP)),
            libc::FALLOC_FL_PUNCH_HOLE => Allocation { reserves: false, zeroes: true, grows },
            _ => return self.lacks("modes of `fallocate` that shift data", libc::EOPNOTSUPP),
        };

        let timed = self.kernel.page_cache().allocate(file.key, offset as u64, len as u64, how);
        if timed.result.is_ok() {
            file.note_modified()?;
        }
        if timed.result.is_ok() && how.zeroes {
            file.mirror_zeros(offset as usize..(offset + len) as usize)?;
        }
        self.kernel.finish(timed).await.map(|()| 0)
    }
}
