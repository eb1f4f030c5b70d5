//! Advisory locks: `flock`, and record locks of a process or of a description.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use stormglass_lab::world::disk::FileId;

use super::directory::Directory;
use super::file::{File, FixedFile};
use super::fuse::FuseFile;
use crate::linux::descriptor::Description;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, INVALID, Kernel, Result, require};
use crate::real::{Arg, Ptr};

/// A description as the locks know it. Its own locks end with it.
pub struct Lockable {
    kernel: Rc<Kernel>,
    pub id: FileId,
    pub(super) token: u32,
}

impl Lockable {
    pub(super) fn new(kernel: &Rc<Kernel>, id: FileId) -> Self {
        Self { kernel: kernel.clone(), id, token: kernel.next_id() }
    }

    /// Whether anybody has a lock on its file.
    pub fn is_locked(&self) -> bool {
        self.kernel.locks.held.borrow().get(&self.id).is_some_and(|locks| !locks.is_empty())
    }
}

impl Drop for Lockable {
    fn drop(&mut self) {
        let own = [Holder::Description(self.token), Holder::Whole(self.token)];
        self.kernel.locks.release(|file, holder| file == self.id && own.contains(&holder));
    }
}

impl Description {
    /// Files and directories have one.
    pub fn lockable(&self) -> Option<&Lockable> {
        if let Some(file) = self.object_as::<File>() {
            return Some(&file.lockable);
        }
        if let Some(file) = self.object_as::<FixedFile>() {
            return Some(&file.lockable);
        }
        if let Some(file) = self.object_as::<FuseFile>() {
            return Some(&file.lockable);
        }
        self.object_as::<Directory>().map(|directory| &directory.lockable)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Process(u32),
    Description(u32),
    /// A description, by `flock`. These do not conflict with record locks.
    Whole(u32),
}

#[derive(Clone, Copy)]
struct Lock {
    holder: Holder,
    start: u64,
    end: u64,
    exclusive: bool,
    /// What `F_GETLK` names as the holder.
    pid: i32,
}

impl Lock {
    fn conflicts(&self, other: &Self) -> bool {
        let same_kind = matches!(self.holder, Holder::Whole(_)) == matches!(other.holder, Holder::Whole(_));
        let overlap = self.start < other.end && other.start < self.end;
        same_kind && overlap && self.holder != other.holder && (self.exclusive || other.exclusive)
    }
}

#[derive(Default)]
pub struct Locks {
    held: RefCell<BTreeMap<FileId, Vec<Lock>>>,
    /// The locks that threads wait for, each under an ID of its own.
    wanted: RefCell<BTreeMap<u32, (FileId, Lock)>>,
    waiters: WaitQueue,
}

/// Ends a wait when it is dropped.
struct Waiting<'a>(&'a Locks, u32);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.wanted.borrow_mut().remove(&self.1);
    }
}

impl Locks {
    fn conflict(&self, file: FileId, wanted: &Lock) -> Option<Lock> {
        self.held.borrow().get(&file)?.iter().find(|lock| lock.conflicts(wanted)).copied()
    }

    /// Whether a process would wait for itself, through the processes that hold what it wants.
    fn would_deadlock(&self, file: FileId, lock: Lock) -> bool {
        let mut seen = BTreeSet::new();
        let mut left = vec![(file, lock)];

        while let Some((file, wanted)) = left.pop() {
            let Some(Lock { holder: holder @ Holder::Process(_), .. }) = self.conflict(file, &wanted) else { continue };
            if holder == lock.holder {
                return true;
            }
            if seen.insert(holder) {
                left.extend(self.wanted.borrow().values().filter(|(_, other)| other.holder == holder));
            }
        }
        false
    }

    /// Takes the range from its holder's locks. If it is to be `held`, adds it, merged with the neighbours of its kind.
    fn set(&self, file: FileId, range: Lock, held: bool) {
        let mut all = self.held.borrow_mut();
        let mut merged = range;
        let mut locks = Vec::new();

        for lock in all.remove(&file).unwrap_or_default() {
            let touches = lock.start <= range.end && range.start <= lock.end;
            if lock.holder != range.holder || !touches {
                locks.push(lock);
            } else if held && lock.exclusive == range.exclusive {
                merged.start = merged.start.min(lock.start);
                merged.end = merged.end.max(lock.end);
            } else {
                let parts = [Lock { end: range.start, ..lock }, Lock { start: range.end, ..lock }];
                locks.extend(parts.into_iter().filter(|part| part.start < part.end));
            }
        }

        if held {
            locks.push(merged);
        }
        locks.sort_by_key(|lock| lock.start);
        all.insert(file, locks);
        self.waiters.wake();
    }

    fn release(&self, gone: impl Fn(FileId, Holder) -> bool) {
        self.held.borrow_mut().retain(|file, locks| {
            locks.retain(|lock| !gone(*file, lock.holder));
            !locks.is_empty()
        });
        self.waiters.wake();
    }

    /// Releases a process's record locks on one file, or on all.
    pub fn release_process(&self, process: u32, only: Option<FileId>) {
        self.release(|file, holder| holder == Holder::Process(process) && only.is_none_or(|only| only == file));
    }
}

impl Process {
    async fn acquire(&self, file: FileId, lock: Lock, waits: bool) -> Result {
        let locks = &self.kernel.locks;
        if locks.conflict(file, &lock).is_some() {
            require(waits, libc::EAGAIN)?;
            require(!locks.would_deadlock(file, lock), libc::EDEADLK)?;

            let waiting = Waiting(locks, self.kernel.next_id());
            locks.wanted.borrow_mut().insert(waiting.1, (file, lock));
            let is_free = || locks.conflict(file, &lock).map_or(Ok(()), |_| Err(AGAIN));
            self.retry(&locks.waiters, "a file lock", None, is_free).await?;
        }

        locks.set(file, lock, true);
        Ok(0)
    }

    pub async fn flock(&self, fd: Arg, operation: i32) -> Result {
        let description = self.files.get(fd)?;
        let Some(&Lockable { id, token, .. }) = description.lockable() else {
            return self.ignore("`flock` of a pipe, a socket or a device");
        };
        let command = operation & !libc::LOCK_NB;
        require(matches!(command, libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN), libc::EINVAL)?;
        let lock = Lock {
            holder: Holder::Whole(token),
            start: 0,
            end: u64::MAX,
            exclusive: command == libc::LOCK_EX,
            pid: -1,
        };
        // A conversion gives the old lock up first.
        self.kernel.locks.set(id, lock, false);
        if command == libc::LOCK_UN { Ok(0) } else { self.acquire(id, lock, operation == command).await }
    }

    /// The bytes that a `struct flock` names.
    pub(super) fn lock_range(&self, description: &Description, at: Ptr) -> Result<Range<u64>> {
        let file = description.lockable().ok_or(Errno(libc::EBADF))?;
        let whence = i32::from(at.add(2).read::<u16>()?);
        let [start, len] = at.add(8).read::<[u64; 2]>()?.map(|n| n as i64);

        let base = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => description.object.seek(0, libc::SEEK_CUR)? as u64,
            libc::SEEK_END if let Some(fixed) = description.object_as::<FixedFile>() => fixed.data.len(),
            libc::SEEK_END if let Some(file) = description.object_as::<FuseFile>() => file.len(),
            libc::SEEK_END => self.kernel.node(file.id)?.len,
            _ => return Err(INVALID),
        };
        let start = base.checked_add_signed(start.saturating_add(len.min(0))).ok_or(INVALID)?;
        let end = if len == 0 { u64::MAX } else { start.saturating_add(len.unsigned_abs()) };
        Ok(start..end)
    }

    /// The lock commands of `fcntl`, with a `struct flock`.
    pub async fn record_lock(&self, description: &Description, command: i32, at: Ptr) -> Result {
        let file = description.lockable().ok_or(Errno(libc::EBADF))?;
        let kind = i32::from(at.read::<u16>()?);
        let Range { start, end } = self.lock_range(description, at)?;
        let of_process = matches!(command, libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW);
        let holder = if of_process { Holder::Process(self.id) } else { Holder::Description(file.token) };
        let pid = if of_process { self.pid as i32 } else { -1 };
        let lock = Lock { holder, start, end, exclusive: kind == libc::F_WRLCK, pid };
        match (command, kind) {
            (libc::F_GETLK | libc::F_OFD_GETLK, libc::F_RDLCK | libc::F_WRLCK) => {
                let Some(other) = self.kernel.locks.conflict(file.id, &lock) else {
                    return at.write(libc::F_UNLCK as u16).map(|()| 0);
                };
                at.write([if other.exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as u16, 0])?;
                at.add(8).write([other.start, if other.end == u64::MAX { 0 } else { other.end - other.start }])?;
                at.add(24).write(other.pid).map(|()| 0)
            }
            (libc::F_GETLK | libc::F_OFD_GETLK, _) => Err(INVALID),
            (_, libc::F_UNLCK) => {
                self.kernel.locks.set(file.id, lock, false);
                Ok(0)
            }
            (_, libc::F_RDLCK | libc::F_WRLCK) => {
                require(description.allows(lock.exclusive), libc::EBADF)?;
                self.acquire(file.id, lock, matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW)).await
            }
            _ => Err(INVALID),
        }
    }
}
