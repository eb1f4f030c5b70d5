//! Reading and writing: the guest's buffers, and blocking on what is not ready.

use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;

use stormglass_lab::rt::time::sleep;

use super::descriptor::Description;
use super::fs::{File, FixedFile, FuseFile};
use super::output::Output;
use super::pipe::when;
use super::process::Process;
use super::{AGAIN, Absent, Errno, Result, require};
use crate::real::{Arg, Ptr};

/// `IOV_MAX`.
const MOST_BUFFERS: usize = 1024;

/// A write to a pipe or a socket copies so many bytes at a time. It is more than the largest datagram.
const WINDOW: usize = 256 << 10;

/// The buffers of one call.
pub enum Buffers {
    One(Ptr, usize),
    Several(Vec<(Ptr, usize)>),
}

impl Buffers {
    pub const fn one(at: Arg, len: Arg) -> Self {
        Self::One(at.ptr(), len.size())
    }

    /// From an array of `iovec`.
    pub fn vector(at: Arg, count: Arg) -> Result<Self> {
        require(count.size() <= MOST_BUFFERS, libc::EINVAL)?;
        let parts = Vec::from_iter(
            at.ptr().read_all::<[Arg; 2]>(count.size())?.into_iter().map(|[at, len]| (at.ptr(), len.size())),
        );
        require(parts.iter().all(|(_, len)| *len <= i32::MAX as usize), libc::EINVAL)?;
        Ok(if let [(at, len)] = parts[..] { Self::One(at, len) } else { Self::Several(parts) })
    }

    pub fn len(&self) -> usize {
        match self {
            Self::One(_, len) => *len,
            Self::Several(parts) => parts.iter().map(|(_, len)| len).sum(),
        }
    }

    /// Looks at all bytes as one slice.
    pub fn gather<R>(&self, look: impl FnOnce(&[u8]) -> Result<R>) -> Result<R> {
        match self {
            Self::One(at, len) => at.with_bytes(*len, look)?,
            Self::Several(parts) => {
                let mut all = Vec::with_capacity(self.len());
                parts.iter().try_for_each(|(at, len)| at.with_bytes(*len, |bytes| all.extend_from_slice(bytes)))?;
                look(&all)
            }
        }
    }

    /// At most `most` bytes, from `skip` on.
    pub fn part(&self, mut skip: usize, mut most: usize) -> Self {
        let mut cut = |at: Ptr, len: usize| {
            let skipped = skip.min(len);
            let taken = most.min(len - skipped);
            skip -= skipped;
            most -= taken;
            (at.add(skipped), taken)
        };

        match self {
            Self::One(at, len) => {
                let (at, len) = cut(*at, *len);
                Self::One(at, len)
            }
            Self::Several(parts) => Self::Several(parts.iter().map(|(at, len)| cut(*at, *len)).collect()),
        }
    }

    /// Fills them from their start with bytes that fit.
    pub fn copy_from(&self, bytes: &[u8]) -> Result {
        self.part(0, bytes.len()).scatter(0, |into| {
            into.copy_from_slice(&bytes[..into.len()]);
            Ok(into.len())
        })
    }

    /// Lets `fill` write to them as one slice, from `skip` on. It returns how many bytes it had, which may be more than fit.
    pub fn scatter(&self, skip: usize, fill: impl FnOnce(&mut [u8]) -> Result) -> Result {
        let parts = match self {
            Self::One(at, len) => return at.add(skip).fill(len - skip, fill),
            Self::Several(parts) => parts,
        };
        let mut all = vec![0; self.len()];
        let filled = fill(&mut all[skip..])?;
        let mut start = 0;
        for (at, len) in parts {
            let (from, to) = (skip.max(start), (skip + filled).min(start + len));
            if from < to {
                at.add(from - start).write_bytes(&all[from..to])?;
            }
            start += len;
        }
        Ok(filled)
    }
}

/// How a call waits.
#[derive(Clone, Copy)]
pub struct Wait {
    /// For the deadlock report.
    pub what: &'static str,
    pub writing: bool,
    /// `MSG_DONTWAIT`.
    pub never: bool,
}

impl Wait {
    pub const READ: Self = Self { what: "bytes", writing: false, never: false };
    pub const WRITE: Self = Self { what: "room to write", writing: true, never: false };
}

impl Process {
    /// Repeats `attempt` while it fails with `EAGAIN`, unless the description does not block or its timeout passes.
    pub async fn block_on<T>(
        &self,
        description: &Description,
        wait: Wait,
        mut attempt: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        if wait.never || description.has(libc::O_NONBLOCK) {
            return attempt();
        }
        let attempts = poll_fn(|cx| match attempt() {
            Err(AGAIN) => {
                description.object.events(cx.waker());
                self.kernel.world.waiting_for(wait.what);
                Poll::Pending
            }
            other => Poll::Ready(other),
        });
        let limit: Option<Duration> = description.object.timeout(wait.writing);
        self.within(limit, attempts).await?.unwrap_or(Err(AGAIN))
    }

    /// Repeats `step` with the count so far until it is `total`, as a blocking call does. An error after some progress is not told.
    pub async fn transfer(
        &self,
        description: &Description,
        wait: Wait,
        total: usize,
        mut step: impl FnMut(usize) -> Result,
    ) -> Result {
        let mut done = 0;
        loop {
            // A pending error stays for the next call.
            let failed = || description.object.events(Waker::noop()) & libc::EPOLLERR != 0;
            match self.block_on(description, wait, || if done > 0 && failed() { Ok(0) } else { step(done) }).await {
                Ok(count) if count > 0 && done + count < total && !wait.never && !description.has(libc::O_NONBLOCK) => {
                    done += count
                }
                Ok(count) => return Ok(done + count),
                Err(Errno(_)) if done > 0 => return Ok(done),
                Err(error) => return Err(error),
            }
        }
    }

    /// `read`, `pread` and their vectored forms.
    pub async fn read(&self, fd: Arg, buffers: Buffers, offset: Option<Arg>) -> Result {
        let description = self.files.get(fd)?;
        require(description.allows(false), libc::EBADF)?;
        if let Some(file) = description.object_as::<File>() {
            return file.read_into(&buffers, offset).await;
        }
        if let Some(file) = description.object_as::<FixedFile>() {
            return file.read_into(&buffers, offset);
        }
        if offset.is_some() {
            description.object.seek(0, libc::SEEK_CUR)?;
        }
        if let Some(file) = description.object_as::<FuseFile>() {
            return Box::pin(file.read_into(self, &buffers, offset, description.flags.get())).await;
        }
        self.block_on(&description, Wait::READ, || buffers.scatter(0, |into| description.object.read(self, into))).await
    }

    /// Adds the first `count` bytes to the kernel's checksum.
    pub(super) fn note_written(&self, bytes: &[u8], count: usize) {
        if self.settings.image.is_some() {
            self.kernel.written.update(|sum| crc32c::crc32c_append(sum, &bytes[..count.min(bytes.len())]));
        }
    }

    /// Gives `write` the bytes from `skip` on, until it takes no more. Returns how many it took.
    pub(super) fn feed(&self, buffers: &Buffers, skip: usize, mut write: impl FnMut(&[u8]) -> Result) -> Result {
        let mut taken = 0;
        loop {
            let window = buffers.part(skip + taken, WINDOW);
            match window.gather(|bytes| write(bytes).inspect(|count| self.note_written(bytes, *count))) {
                Ok(WINDOW) if skip + taken + WINDOW < buffers.len() => taken += WINDOW,
                Ok(count) => return Ok(taken + count),
                Err(_) if taken > 0 => return Ok(taken),
                Err(error) => return Err(error),
            }
        }
    }

    /// `preadv2` and `pwritev2`.
    pub async fn transfer_with_flags(
        &self,
        writes: bool,
        fd: Arg,
        buffers: Buffers,
        offset: Arg,
        flags: i32,
    ) -> Result {
        if flags & !(libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND) != 0 {
            return Err(Absent("`RWF_NOWAIT` or a newer flag", libc::EOPNOTSUPP));
        }

        let offset = (offset.long() != -1).then_some(offset);
        if !writes {
            return self.read(fd, buffers, offset).await;
        }

        let syncs = when(flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0, libc::O_DSYNC);
        let appends = when(flags & libc::RWF_APPEND != 0, libc::O_APPEND);
        self.write_with(fd, buffers, offset, syncs | appends).await
    }

    /// `write`, `pwrite` and their vectored forms.
    pub fn write(&self, fd: Arg, buffers: Buffers, offset: Option<Arg>) -> impl Future<Output = Result> {
        self.write_with(fd, buffers, offset, 0)
    }

    /// `more_flags` act as if the file had been opened with them.
    async fn write_with(&self, fd: Arg, buffers: Buffers, offset: Option<Arg>, more_flags: i32) -> Result {
        let description = self.files.get(fd)?;
        let flags = description.flags.get() | more_flags;
        require(description.allows(true), libc::EBADF)?;

        if fd.int() == libc::STDERR_FILENO && description.object_as::<Output>().is_none() {
            let _bad_addresses_fail_below = buffers.part(0, WINDOW).gather(|bytes| {
                self.note_redirected_error(bytes);
                Ok(0)
            });
        }

        if let Some(file) = description.object_as::<File>() {
            return file.write_from(self, &buffers, offset, flags).await;
        }
        if let Some(file) = description.object_as::<FuseFile>() {
            return Box::pin(file.write_from(self, &buffers, offset, flags)).await;
        }
        if offset.is_some() {
            description.object.seek(0, libc::SEEK_CUR)?;
        }
        let write = |done: usize| self.feed(&buffers, done, |bytes| description.object.write(self, bytes));
        let written = self.transfer(&description, Wait::WRITE, buffers.len(), write).await;

        // A fault may wait for this line of output, and must come before the next call.
        if self.kernel.reporter.is_watching() && description.object_as::<Output>().is_some() {
            sleep(Duration::from_nanos(1)).await;
        }
        written
    }
}
