//! A guest's memory, as the arguments of its system calls name it, and its mappings.
#![expect(clippy::disallowed_types, reason = "a mapped file needs real shared memory")]

use std::ffi::CStr;
use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd};

use super::cpu;
use super::trap::raw;
use crate::kernel::{Errno, Result};

/// Where the suggested addresses of guests' mappings begin.
pub(super) const MAPPINGS: usize = 0x2000_0000_0000;
const PAGE: usize = 4096;

/// A type for which any bytes are a value, and that has no padding.
///
/// # Safety
/// It must be such a type.
pub unsafe trait Plain: Copy {}

// SAFETY: integers, and arrays of them.
unsafe impl Plain for u8 {}
unsafe impl Plain for u16 {}
unsafe impl Plain for i32 {}
unsafe impl Plain for u32 {}
unsafe impl Plain for u64 {}
unsafe impl Plain for Arg {}
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// A word from a guest: a register of a system call, or read from where one points.
#[repr(transparent)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arg(usize);

impl Arg {
    pub const ZERO: Self = Self(0);

    pub(super) const fn new(word: usize) -> Self {
        Self(word)
    }

    pub const fn int(self) -> i32 {
        self.0 as i32
    }

    pub const fn long(self) -> i64 {
        self.0 as i64
    }

    pub const fn size(self) -> usize {
        self.0
    }

    pub const fn ptr(self) -> Ptr {
        Ptr(self.0)
    }
}

/// A pointer of a guest whose image is in place. Null gives `EFAULT`; otherwise it is valid by invariant 3, for as many bytes as the system
/// call says. No reference made from it outlives a method, so none is held while the guest runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ptr(usize);

impl Ptr {
    pub const fn address(self) -> usize {
        self.0
    }

    /// None if it is null.
    pub const fn given(self) -> Option<Self> {
        if self.0 == 0 { None } else { Some(self) }
    }

    pub const fn add(self, bytes: usize) -> Self {
        Self(self.0.wrapping_add(bytes))
    }

    const fn checked(self) -> Result<*mut u8> {
        if self.0 < PAGE { Err(Errno(libc::EFAULT)) } else { Ok(self.0 as *mut u8) }
    }

    pub fn read<T: Plain>(self) -> Result<T> {
        // SAFETY: see the type; any bytes are a `T`.
        Ok(unsafe { self.checked()?.cast::<T>().read_unaligned() })
    }

    pub fn write<T: Plain>(self, value: T) -> Result<()> {
        // SAFETY: see the type.
        unsafe { self.checked()?.cast::<T>().write_unaligned(value) };
        Ok(())
    }

    pub fn with_bytes<R>(self, len: usize, look: impl FnOnce(&[u8]) -> R) -> Result<R> {
        // SAFETY: see the type.
        Ok(look(if len == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.checked()?, len) } }))
    }

    pub fn with_bytes_mut<R>(self, len: usize, fill: impl FnOnce(&mut [u8]) -> R) -> Result<R> {
        // SAFETY: see the type. The bytes may be uninitialized, and are only written.
        Ok(fill(if len == 0 { &mut [] } else { unsafe { std::slice::from_raw_parts_mut(self.checked()?, len) } }))
    }

    pub fn write_bytes(self, bytes: &[u8]) -> Result<()> {
        self.with_bytes_mut(bytes.len(), |place| place.copy_from_slice(bytes))
    }

    /// A C string, without its NUL.
    pub fn c_string(self) -> Result<Vec<u8>> {
        // SAFETY: see the type.
        Ok(unsafe { CStr::from_ptr(self.checked()?.cast()) }.to_bytes().to_vec())
    }
}

/// An unused address for a mapping, the same in every run.
pub(super) fn suggest(len: usize) -> usize {
    let next = &cpu().next_mapping;
    next.replace(next.get().saturating_add(len.min(1 << 40).next_multiple_of(PAGE) + PAGE))
}

fn answer(answer: i64) -> Result<usize> {
    if (-4095..0).contains(&answer) { Err(Errno(-answer as i32)) } else { Ok(answer as usize) }
}

/// Real memory with a file descriptor, which can be mapped several times.
pub fn memory_file() -> Result<File> {
    // SAFETY: the name is a C string, and nobody else has the new descriptor.
    unsafe {
        let fd =
            answer(raw(libc::SYS_memfd_create, [c"guest".as_ptr() as usize, libc::MFD_CLOEXEC as usize, 0, 0, 0, 0]))?;
        Ok(File::from_raw_fd(fd as i32))
    }
}

/// Pages that a guest has mapped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mapping {
    start: usize,
    end: usize,
}

impl Mapping {
    /// The pages that a system call names.
    pub const fn named(start: Arg, len: Arg) -> Self {
        Self { start: start.0, end: start.0.saturating_add(len.0.div_ceil(PAGE).saturating_mul(PAGE)) }
    }

    pub const fn start(self) -> usize {
        self.start
    }

    pub const fn contains(self, address: usize) -> bool {
        self.start <= address && address < self.end
    }

    pub const fn overlaps(self, other: Self) -> bool {
        self.start < other.end && other.start < self.end
    }

    /// What is left of it without `other`.
    pub fn without(self, other: Self) -> impl Iterator<Item = Self> {
        let parts =
            [Self { end: self.end.min(other.start), ..self }, Self { start: self.start.max(other.end), ..self }];
        parts.into_iter().filter(|part| part.start < part.end)
    }

    /// A guest's `mmap`, of anonymous memory or of `file`.
    pub fn map([at, len, protection, flags, _, offset]: [Arg; 6], file: Option<&File>) -> Result<Self> {
        let (at, fd) = (if at.0 == 0 { suggest(len.0) } else { at.0 }, file.map_or(-1, AsRawFd::as_raw_fd));
        // SAFETY: by invariant 3 the guest may replace what is at a fixed address.
        let start = answer(unsafe { raw(libc::SYS_mmap, [at, len.0, protection.0, flags.0, fd as usize, offset.0]) })?;
        Ok(Self::named(Arg(start), len))
    }

    /// A guest's `mremap`.
    pub fn remap(args: [Arg; 6]) -> Result<Self> {
        // SAFETY: by invariant 3 the pages are the guest's.
        let start = answer(unsafe { raw(libc::SYS_mremap, args.map(Arg::size)) })?;
        Ok(Self::named(Arg(start), args[2]))
    }

    /// A guest's `mprotect`, or its `madvise`.
    pub fn adjust(self, protects: bool, how: Arg) -> Result<usize> {
        let number = if protects { libc::SYS_mprotect } else { libc::SYS_madvise };
        // SAFETY: by invariant 3 the pages are the guest's.
        answer(unsafe { raw(number, [self.start, self.end - self.start, how.0, 0, 0, 0]) })
    }

    /// Unmaps pages that the guest has given up, or whose process has ended.
    pub fn unmap(self) -> Result<usize> {
        // SAFETY: by invariant 3 the pages are the guest's, and it does not use them again.
        answer(unsafe { raw(libc::SYS_munmap, [self.start, self.end - self.start, 0, 0, 0, 0]) })
    }
}
