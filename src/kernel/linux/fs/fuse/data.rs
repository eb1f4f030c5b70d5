//! Reading and writing on a mount, through the page cache or past it.

use std::ops::Range;

use super::caller::unless_unimplemented;
use super::inode::WHOLE_FILE;
use super::open::{DIRECT_IO, FuseFile, told_flags};
use super::wire::{Body, Feature, Fields, MALFORMED, Opcode, UNIMPLEMENTED};
use crate::image::Opened;
use crate::linux::descriptor::Object;
use crate::linux::fs::file::position;
use crate::linux::io::Buffers;
use crate::linux::memory::PAGE;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, Unsupported, require};
use crate::real::Arg;

/// A mapping or a program is copied into memory.
pub(super) const LONGEST_COPY: usize = 1 << 30;

impl FuseFile {
    pub(super) fn is_direct(&self, flags: i32) -> bool {
        self.handle.options & DIRECT_IO != 0 || flags & libc::O_DIRECT != 0
    }

    /// `fuse_read_in` and `fuse_write_in`.
    pub(super) fn transfer(&self, at: u64, len: usize, flags: i32) -> Body {
        self.body().longs([at]).ints([len as u32, 0]).longs([0]).ints([told_flags(flags), 0])
    }

    async fn refresh_len(&self, process: &Process) -> Result<()> {
        let handle = (!self.spot.inode.is_directory()).then_some(self.handle.number);
        process.status_of(&self.spot, libc::STATX_SIZE, handle).await.map(drop)
    }

    fn longest_read(&self) -> usize {
        let filesystem = self.spot.filesystem();
        filesystem.options.longest_read.unwrap_or(usize::MAX).min(filesystem.agreement().most_pages * PAGE)
    }

    async fn ask_to_read(&self, process: &Process, bytes: Range<usize>, flags: i32, is_ahead: bool) -> Result<Vec<u8>> {
        let len = bytes.len();
        let body = self.transfer(bytes.start as u64, len, flags);
        let bytes = if is_ahead && self.spot.filesystem().has(Feature::AsyncRead) {
            self.spot.inode.require_current()?;
            process
                .await_mail(&process.send_in_background(&self.spot, Opcode::Read, body, self.handle.clone()), false)
                .await
        } else {
            self.ask(process, Opcode::Read, body).await
        };

        self.spot.note_accessed();
        bytes.and_then(|bytes| if bytes.len() <= len { Ok(bytes) } else { Err(MALFORMED) })
    }

    pub async fn read_into(&self, process: &Process, buffers: &Buffers, offset: Option<Arg>, flags: i32) -> Result {
        let _offset = self.lock_offset(process, offset.is_none()).await;
        let at = position(&self.offset, offset)?;
        let count = buffers.copy_from(&self.read_at(process, at as usize, buffers.len(), flags).await?)?;
        if offset.is_none() {
            self.offset.set(at + count as u64);
        }
        Ok(count)
    }

    /// An error after some bytes is not told.
    pub async fn read_at(&self, process: &Process, at: usize, len: usize, flags: i32) -> Result<Vec<u8>> {
        require(!self.spot.inode.is_directory(), libc::EISDIR)?;

        self.write_back(process).await;

        let mut bytes = Vec::new();
        let result = if self.is_direct(flags) {
            self.read_directly(process, at, len, flags, &mut bytes).await
        } else {
            self.read_cached(process, at, len, flags, &mut bytes).await
        };
        if bytes.is_empty() {
            process.note_final(result)?;
        }
        Ok(bytes)
    }

    async fn read_directly(
        &self,
        process: &Process,
        at: usize,
        len: usize,
        flags: i32,
        into: &mut Vec<u8>,
    ) -> Result<()> {
        while into.len() < len {
            let wanted = self.longest_read().min(len - into.len());
            let next = at + into.len();
            let part = self.ask_to_read(process, next..next + wanted, flags, false).await?;
            into.extend_from_slice(&part);
            if part.len() < wanted {
                break;
            }
        }
        Ok(())
    }

    pub(super) async fn read_cached(
        &self,
        process: &Process,
        at: usize,
        len: usize,
        flags: i32,
        into: &mut Vec<u8>,
    ) -> Result<()> {
        let inode = &self.spot.inode;
        let wanted_end = at.saturating_add(len);
        if self.spot.filesystem().has(Feature::AutoInvalidate) || wanted_end > inode.len() {
            self.refresh_len(process).await?;
        }

        // The length may change during each request.
        let end = || wanted_end.min(inode.len());
        while at + into.len() < end() {
            let next = at + into.len();
            let first = next / PAGE;
            let pages = match inode.pages.get(first) {
                Some(page) => page,
                None => self.read_ahead(process, first, wanted_end.div_ceil(PAGE) - first, flags).await?,
            };

            let part = pages.get(next % PAGE..).unwrap_or_default();
            into.extend_from_slice(&part[..part.len().min(end().saturating_sub(next))]);
            if part.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Reads from a missing page on, of which the caller wants so many. Sequential reading widens the window.
    ///
    /// Differs: Linux asks for the next window in the background, before the reader gets there.
    async fn read_ahead(&self, process: &Process, first: usize, wanted: usize, flags: i32) -> Result<Vec<u8>> {
        let inode = &self.spot.inode;
        let most = self.spot.filesystem().agreement().read_ahead_pages;
        let is_sequential = first == 0 || inode.pages.has(first - 1);
        let window = if is_sequential { (2 * wanted.max(self.window.get())).max(4) } else { wanted };
        self.window.set(window.min(most));

        let end = (first + window.min(most).min(self.longest_read() / PAGE)).min(inode.len().div_ceil(PAGE));
        let missing = (first..end).take_while(|index| !inode.pages.has(*index)).count();
        if missing > 0
            && let Ok(pages) = self.read_pages(process, first, missing, flags, true).await
        {
            return Ok(pages);
        }

        // Linux ignores an error of read-ahead, and asks for the one page again.
        self.read_pages(process, first, 1, flags, false).await
    }

    async fn read_pages(
        &self,
        process: &Process,
        first: usize,
        count: usize,
        flags: i32,
        is_ahead: bool,
    ) -> Result<Vec<u8>> {
        let filesystem = self.spot.filesystem();
        let inode = &self.spot.inode;
        filesystem.make_room(count * PAGE);

        let asked_at = filesystem.version();
        let changes = inode.pages.changes.get();
        let bytes = self.ask_to_read(process, first * PAGE..(first + count) * PAGE, flags, is_ahead).await?;
        if inode.pages.changes.get() == changes {
            inode.pages.fill(first, &bytes);
        }

        // A short read tells where the file ends.
        let end = first * PAGE + bytes.len();
        if bytes.len() < count * PAGE && end < inode.len() && inode.version.get() <= asked_at {
            filesystem.change(inode, |status| status.len = end as u64);
        }
        Ok(bytes)
    }

    pub async fn write_from(&self, process: &Process, buffers: &Buffers, offset: Option<Arg>, flags: i32) -> Result {
        let bytes = buffers.gather(|bytes| Ok(bytes.to_vec()))?;
        self.write_at(process, &bytes, offset, flags).await
    }

    pub async fn write_at(&self, process: &Process, bytes: &[u8], offset: Option<Arg>, flags: i32) -> Result {
        process.note_written(bytes, bytes.len());
        self.write_back(process).await;
        let _offset = self.lock_offset(process, offset.is_none()).await;
        let locked = self.spot.inode.lock(process, true).await;
        let at = if flags & libc::O_APPEND == 0 { position(&self.offset, offset)? } else { self.len() } as usize;
        require(at + bytes.len() <= i64::MAX as usize, libc::EFBIG)?;

        let allowed = (process.limit(libc::RLIMIT_FSIZE)[0] as usize).saturating_sub(at);
        require(allowed > 0 || bytes.is_empty(), libc::EFBIG)?;
        let bytes = &bytes[..bytes.len().min(allowed)];

        let mut done = 0;
        while done < bytes.len() {
            let part = &bytes[done..][..self.longest_write(at + done, flags).min(bytes.len() - done)];
            let count = match self.write_part(process, at + done, part, flags).await {
                Err(_) if done > 0 => break,
                other => process.note_final(other)?,
            };
            done += count;
            if count < part.len() {
                break;
            }
        }

        if offset.is_none() && done > 0 {
            self.offset.set((at + done) as u64);
        }
        drop(locked);

        if flags & libc::O_DSYNC != 0 && done > 0 && self.handle.options & DIRECT_IO == 0 {
            self.sync(process, flags & libc::O_SYNC != libc::O_SYNC).await?;
        }
        Ok(done)
    }

    /// Of one request that begins there.
    fn longest_write(&self, at: usize, flags: i32) -> usize {
        let agreement = self.spot.filesystem().agreement();
        if self.is_direct(flags) {
            return agreement.longest_write.min(agreement.most_pages * PAGE);
        }

        // A page that is written in part ends the request, unless it is cached.
        let is_whole = at.is_multiple_of(PAGE) || self.spot.inode.pages.has(at / PAGE);
        let pages = if is_whole && agreement.has(Feature::BigWrites) { agreement.most_pages } else { 1 };
        agreement.longest_write.min(pages * PAGE - at % PAGE)
    }

    async fn write_part(&self, process: &Process, at: usize, bytes: &[u8], flags: i32) -> Result {
        let filesystem = self.spot.filesystem();
        let inode = &self.spot.inode;
        let answer = self.ask(process, Opcode::Write, self.transfer(at as u64, bytes.len(), flags).bytes(bytes)).await;
        let written = answer.and_then(|answer| Fields(&answer).ints()).map(|[count]| count as usize);

        if written == Ok(bytes.len()) && !self.is_direct(flags) {
            filesystem.make_room(bytes.len());
            inode.pages.write(at, bytes);
            inode.mapped.note_write(at, bytes, inode.len())?;
        } else {
            inode.pages.invalidate(at..at + bytes.len());
        }

        let count = written?;
        require(count <= bytes.len() && (count > 0 || self.is_direct(flags)), libc::EIO)?;
        filesystem.note_written(inode, at + count);
        Ok(count)
    }

    pub async fn sync(&self, process: &Process, data_only: bool) -> Result {
        let opcode = if self.spot.inode.is_directory() { Opcode::SyncDir } else { Opcode::Sync };
        self.write_back(process).await;
        self.spot.inode.mapped.take_error()?;

        let _locked = self.spot.inode.lock(process, true).await;
        unless_unimplemented(self.ask(process, opcode, self.body().ints([data_only.into(), 0])).await)
    }

    pub(super) async fn lseek(&self, process: &Process, offset: i64, whence: i32) -> Result {
        let _offset = self.lock_offset(process, true).await;
        if [libc::SEEK_DATA, libc::SEEK_HOLE].contains(&whence) {
            match self.ask(process, Opcode::Seek, self.body().longs([offset as u64]).ints([whence as u32, 0])).await {
                Err(UNIMPLEMENTED) => {}
                other => return self.seek(Fields(&other?).longs::<1>()?[0] as i64, libc::SEEK_SET),
            }
        }

        if ![libc::SEEK_SET, libc::SEEK_CUR].contains(&whence) {
            self.refresh_len(process).await?;
        }
        self.seek(offset, whence)
    }

    pub(super) async fn allocate(&self, process: &Process, mode: i32, at: i64, len: i64) -> Result {
        const ZEROES: i32 = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE;
        require(at >= 0 && len > 0, libc::EINVAL)?;
        require(mode & !(libc::FALLOC_FL_KEEP_SIZE | ZEROES) == 0, libc::EOPNOTSUPP)?;
        let end = at.checked_add(len).ok_or(Errno(libc::EFBIG))? as usize;

        let inode = &self.spot.inode;
        let _locked = inode.lock(process, true).await;
        match self
            .ask(process, Opcode::Allocate, self.body().longs([at as u64, len as u64]).ints([mode as u32, 0]))
            .await
        {
            Err(UNIMPLEMENTED) => return Err(Errno(libc::EOPNOTSUPP)),
            other => other?,
        };

        self.spot.filesystem().note_written(inode, if mode & libc::FALLOC_FL_KEEP_SIZE == 0 { end } else { 0 });
        if mode & ZEROES != 0 {
            inode.pages.invalidate(at as usize..end);
        }
        Ok(0)
    }

    /// `POSIX_FADV_DONTNEED`.
    pub(super) fn drop_pages(&self, at: usize, len: usize) -> Result {
        self.spot.inode.pages.invalidate(at..if len == 0 { WHOLE_FILE.end } else { at.saturating_add(len) });
        Ok(0)
    }

    pub(super) async fn copy(&self, process: &Process, at: usize, len: usize) -> Result<Opened> {
        if len.min(self.spot.inode.len().saturating_sub(at)) > LONGEST_COPY {
            return Err(Unsupported("more than 1 GiB of a file on a FUSE mount"));
        }

        let mut bytes = Vec::new();
        self.read_cached(process, at, len.min(LONGEST_COPY), libc::O_RDONLY, &mut bytes).await?;
        Ok(Opened::Memory(bytes.into()))
    }
}
