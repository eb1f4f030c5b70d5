//! The messages of the FUSE protocol, version 7.31. `<linux/fuse.h>` has their layouts.

use std::time::Duration;

use stormglass_lab::world::disk::Attributes;

use crate::linux::memory::PAGE;
use crate::linux::{Errno, Error, Result, require};

const MAJOR: u32 = 7;
const MINOR: u32 = 31;
/// Older daemons have shorter messages.
const OLDEST_MINOR: u32 = 12;
const READ_AHEAD: u32 = 128 << 10;
const USUAL_PAGES: usize = 32;
const MOST_PAGES: usize = 256;
const REQUEST_HEADER: usize = 40;

pub const ROOT: u64 = 1;
/// What a caller gets for an answer that makes no sense.
pub const MALFORMED: Error = Errno(libc::EIO);
/// The daemon does not implement the request.
pub const UNIMPLEMENTED: Error = Errno(libc::ENOSYS);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Opcode {
    Lookup = 1,
    Forget = 2,
    GetAttr = 3,
    SetAttr = 4,
    ReadLink = 5,
    Symlink = 6,
    MakeNode = 8,
    MakeDir = 9,
    Unlink = 10,
    RemoveDir = 11,
    Rename = 12,
    Link = 13,
    Open = 14,
    Read = 15,
    Write = 16,
    StatFs = 17,
    Release = 18,
    Sync = 20,
    SetXattr = 21,
    GetXattr = 22,
    ListXattr = 23,
    RemoveXattr = 24,
    Flush = 25,
    Init = 26,
    OpenDir = 27,
    ReadDir = 28,
    ReleaseDir = 29,
    SyncDir = 30,
    GetLock = 31,
    SetLock = 32,
    SetLockWaiting = 33,
    Access = 34,
    Create = 35,
    Interrupt = 36,
    Allocate = 43,
    ReadDirPlus = 44,
    Rename2 = 45,
    Seek = 46,
}

impl Opcode {
    /// Whether the kernel stops sending it once the daemon has answered `ENOSYS`.
    pub const fn is_optional(self) -> bool {
        use Opcode::*;
        matches!(
            self,
            Open | OpenDir | Sync | SyncDir | Flush | Access | Create | Interrupt | Allocate | Rename2 | Seek
        ) || matches!(self, SetXattr | GetXattr | ListXattr | RemoveXattr)
    }

    pub const fn changes_names(self) -> bool {
        use Opcode::*;
        matches!(self, Symlink | MakeNode | MakeDir | Unlink | RemoveDir | Rename | Rename2 | Link | Create)
    }
}

/// The flags of `INIT`, by their bits.
#[derive(Clone, Copy)]
pub enum Feature {
    AsyncRead = 0,
    PosixLocks = 1,
    AtomicTruncate = 3,
    Export = 4,
    BigWrites = 5,
    DontMask = 6,
    FlockLocks = 10,
    AutoInvalidate = 12,
    ReadDirPlus = 13,
    ReadDirPlusAuto = 14,
    WritebackCache = 16,
    NoOpen = 17,
    ParallelLookups = 18,
    MaxPages = 22,
    CacheSymlinks = 23,
    NoOpenDir = 24,
    ExplicitInvalidate = 25,
}

const OFFERED: [Feature; 16] = [
    Feature::AsyncRead,
    Feature::PosixLocks,
    Feature::AtomicTruncate,
    Feature::Export,
    Feature::BigWrites,
    Feature::DontMask,
    Feature::FlockLocks,
    Feature::AutoInvalidate,
    Feature::ReadDirPlus,
    Feature::ReadDirPlusAuto,
    Feature::NoOpen,
    Feature::ParallelLookups,
    Feature::MaxPages,
    Feature::CacheSymlinks,
    Feature::NoOpenDir,
    Feature::ExplicitInvalidate,
];

/// What the daemon has answered to `INIT`.
#[derive(Clone, Copy, Default)]
pub struct Agreement {
    flags: u32,
    pub read_ahead_pages: usize,
    pub longest_write: usize,
    /// Of one request.
    pub most_pages: usize,
}

impl Agreement {
    pub fn offer() -> Body {
        let flags = OFFERED.iter().fold(0, |flags, feature| flags | 1 << *feature as u32);
        Body::default().ints([MAJOR, MINOR, READ_AHEAD, flags])
    }

    pub fn read(mut answer: Fields<'_>) -> Result<Self> {
        let [major, minor, read_ahead, flags, _background, longest_write] = answer.ints()?;
        require(major == MAJOR && minor >= OLDEST_MINOR, libc::EPROTO)?;

        let mut agreement = Self {
            flags,
            read_ahead_pages: read_ahead.min(READ_AHEAD) as usize / PAGE,
            longest_write: PAGE.max(longest_write as usize),
            most_pages: USUAL_PAGES,
        };
        if agreement.has(Feature::MaxPages) {
            let [_granularity, pages] = answer.ints().unwrap_or_default();
            agreement.most_pages = usize::from(pages as u16).clamp(1, MOST_PAGES);
        }
        Ok(agreement)
    }

    pub const fn has(self, feature: Feature) -> bool {
        self.flags & 1 << feature as u32 != 0
    }
}

/// The arguments of a request.
#[derive(Default)]
pub struct Body(Vec<u8>);

impl Body {
    pub fn ints<const N: usize>(self, values: [u32; N]) -> Self {
        self.bytes(values.map(u32::to_ne_bytes).as_flattened())
    }

    pub fn longs<const N: usize>(self, values: [u64; N]) -> Self {
        self.bytes(values.map(u64::to_ne_bytes).as_flattened())
    }

    pub fn name(self, name: &[u8]) -> Self {
        self.bytes(name).bytes(&[0])
    }

    pub fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }
}

pub struct Request {
    pub opcode: Opcode,
    pub node: u64,
    /// The user, the group and the process that ask. They are 0 for the kernel itself.
    pub caller: [u32; 3],
    pub body: Body,
}

impl Request {
    pub const fn of_kernel(opcode: Opcode, node: u64, body: Body) -> Self {
        Self { opcode, node, caller: [0; 3], body }
    }

    /// The most bytes that its answer may have after the header.
    pub fn longest_answer(&self) -> usize {
        use Opcode::*;
        let size_at = |at: usize| {
            let field = self.body.0.get(at..).and_then(<[u8]>::first_chunk);
            field.map_or(0, |bytes| u32::from_ne_bytes(*bytes) as usize)
        };

        match self.opcode {
            Read | ReadDir | ReadDirPlus => size_at(16),
            GetXattr | ListXattr if size_at(0) > 0 => size_at(0),
            ReadLink => 4095,
            Create => 144,
            Lookup | Symlink | MakeNode | MakeDir | Link => 128,
            GetAttr | SetAttr => 104,
            StatFs => 80,
            Init => 64,
            GetLock => 24,
            Open | OpenDir => 16,
            Write | Seek | GetXattr | ListXattr => 8,
            _ => 0,
        }
    }

    pub fn encode(&self, unique: u64) -> Vec<u8> {
        let len = (REQUEST_HEADER + self.body.0.len()) as u32;
        let header = Body::default().ints([len, self.opcode as u32]).longs([unique, self.node]).ints(self.caller);
        header.ints([0]).bytes(&self.body.0).0
    }
}

/// What is left to read of a daemon's message.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn bytes(&mut self, len: usize) -> Result<&'a [u8]> {
        self.0.split_off(..len).ok_or(MALFORMED)
    }

    pub fn ints<const N: usize>(&mut self) -> Result<[u32; N]> {
        let words = self.bytes(4 * N)?.as_chunks().0;
        Ok(std::array::from_fn(|index| u32::from_ne_bytes(words[index])))
    }

    pub fn longs<const N: usize>(&mut self) -> Result<[u64; N]> {
        let words = self.bytes(8 * N)?.as_chunks().0;
        Ok(std::array::from_fn(|index| u64::from_ne_bytes(words[index])))
    }

    /// `fuse_attr`.
    fn status(&mut self, valid_for: Duration) -> Result<Status> {
        let [number, len, blocks] = self.longs()?;
        let seconds = self.longs::<3>()?;
        let nanoseconds = self.ints::<3>()?;
        let [mode, links, user, group, _device, block_size, _flags] = self.ints()?;

        let mut attributes = Attributes::default();
        attributes.mode = mode;
        attributes.owner = [user, group];
        attributes.accessed = span(seconds[0], nanoseconds[0]);
        attributes.modified = span(seconds[1], nanoseconds[1]);
        attributes.changed = span(seconds[2], nanoseconds[2]);
        Ok(Status { number, len, blocks, links, block_size, attributes, valid_for })
    }

    /// `fuse_attr_out`.
    pub fn attributes(&mut self) -> Result<Status> {
        let [seconds] = self.longs()?;
        let [nanoseconds, _] = self.ints()?;
        self.status(span(seconds, nanoseconds))
    }

    /// `fuse_entry_out`.
    pub fn entry(&mut self) -> Result<Entry> {
        let [node, generation, name_seconds, status_seconds] = self.longs()?;
        let [name_nanoseconds, status_nanoseconds] = self.ints()?;
        let status = self.status(span(status_seconds, status_nanoseconds))?;
        Ok(Entry { node, generation, valid_for: span(name_seconds, name_nanoseconds), status })
    }
}

fn span(seconds: u64, nanoseconds: u32) -> Duration {
    Duration::new(seconds, nanoseconds.min(999_999_999))
}

/// The attributes of an inode.
#[derive(Clone, Copy, Default)]
pub struct Status {
    /// `st_ino`.
    pub number: u64,
    pub len: u64,
    pub blocks: u64,
    pub links: u32,
    pub block_size: u32,
    pub attributes: Attributes,
    pub valid_for: Duration,
}

impl Status {
    pub const fn kind(&self) -> u32 {
        self.attributes.mode & libc::S_IFMT
    }

    pub const fn is_sound(&self) -> bool {
        self.kind() != 0 && self.len <= i64::MAX as u64
    }
}

/// What a name leads to.
#[derive(Default)]
pub struct Entry {
    /// 0 if the name does not exist.
    pub node: u64,
    pub generation: u64,
    pub valid_for: Duration,
    pub status: Status,
}
