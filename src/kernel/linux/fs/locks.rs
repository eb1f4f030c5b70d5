//! Advisory locks: `flock`, and record locks of a process or of a description. Differs: no deadlock is detected.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;

use stormglass_lab::world::disk::FileId;

use super::directory::Directory;
use super::file::File;
use crate::linux::descriptor::Description;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, INVALID, Result, require};
use crate::real::{Arg, Ptr};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    waiters: WaitQueue,
}

impl Locks {
    fn conflict(&self, file: FileId, wanted: &Lock) -> Option<Lock> {
        self.held.borrow().get(&file)?.iter().find(|lock| lock.conflicts(wanted)).copied()
    }

    /// Takes the range from its holder's locks, and adds `range` itself if it is to be `held`.
    fn set(&self, file: FileId, range: Lock, held: bool) {
        let mut all = self.held.borrow_mut();
        let (own, mut locks): (Vec<_>, Vec<_>) =
            all.remove(&file).into_iter().flatten().partition(|lock| lock.holder == range.holder);
        let parts = own.into_iter().flat_map(|lock| {
            [Lock { end: lock.end.min(range.start), ..lock }, Lock { start: lock.start.max(range.end), ..lock }]
        });
        locks.extend(parts.filter(|part| part.start < part.end).chain(held.then_some(range)));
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

    pub fn release_description(&self, only: FileId, token: u32) {
        self.release(|file, holder| {
            file == only && [Holder::Description(token), Holder::Whole(token)].contains(&holder)
        });
    }
}

impl Process {
    async fn acquire(&self, file: FileId, lock: Lock, waits: bool) -> Result {
        let locks = &self.kernel.locks;
        let free = poll_fn(|cx| match locks.conflict(file, &lock) {
            None => Poll::Ready(Ok(())),
            Some(_) if !waits => Poll::Ready(Err(AGAIN)),
            Some(_) => {
                locks.waiters.add(cx.waker());
                self.kernel.world.waiting_for("a file lock");
                Poll::Pending
            }
        });
        self.interruptible(free).await??;
        locks.set(file, lock, true);
        Ok(0)
    }

    pub async fn flock(&self, fd: Arg, operation: i32) -> Result {
        let description = self.files.get(fd)?;
        let file = description.object_as::<File>().map(|file| (file.id, file.token));
        let directory = || description.object_as::<Directory>().map(|directory| (directory.id, directory.token));
        let ((id, token), command) = (file.or_else(directory).ok_or(INVALID)?, operation & !libc::LOCK_NB);
        require(matches!(command, libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN), libc::EINVAL)?;
        let lock = Lock { holder: Holder::Whole(token), start: 0, end: u64::MAX, exclusive: command == libc::LOCK_EX };
        // A conversion gives the old lock up first.
        self.kernel.locks.set(id, lock, false);
        if command == libc::LOCK_UN { Ok(0) } else { self.acquire(id, lock, operation == command).await }
    }

    /// The lock commands of `fcntl`, with a `struct flock`.
    pub async fn record_lock(&self, description: &Description, command: i32, at: Ptr) -> Result {
        let file: &File = description.object_as().ok_or(Errno(libc::EBADF))?;
        let ([kind, whence], [start, len]) =
            (at.read::<[u16; 2]>()?.map(i32::from), at.add(8).read::<[u64; 2]>()?.map(|n| n as i64));
        let base = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => file.offset.get(),
            libc::SEEK_END => file.len()?,
            _ => return Err(INVALID),
        };
        let start = base.checked_add_signed(start.saturating_add(len.min(0))).ok_or(INVALID)?;
        let end = if len == 0 { u64::MAX } else { start.saturating_add(len.unsigned_abs()) };
        let of_process = matches!(command, libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW);
        let holder = if of_process { Holder::Process(self.id) } else { Holder::Description(file.token) };
        let lock = Lock { holder, start, end, exclusive: kind == libc::F_WRLCK };
        match (command, kind) {
            (libc::F_GETLK | libc::F_OFD_GETLK, libc::F_RDLCK | libc::F_WRLCK) => {
                let Some(other) = self.kernel.locks.conflict(file.id, &lock) else {
                    return at.write(libc::F_UNLCK as u16).map(|()| 0);
                };
                at.write([if other.exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as u16, 0])?;
                at.add(8).write([other.start, if other.end == u64::MAX { 0 } else { other.end - other.start }])?;
                at.add(24).write(if let Holder::Process(id) = other.holder { id } else { u32::MAX }).map(|()| 0)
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
