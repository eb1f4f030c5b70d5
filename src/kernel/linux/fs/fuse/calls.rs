//! Picks out the system calls that lead into a mount. Each function gives none for a call that does not.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::rc::Rc;

use libc::*;

use super::names::New;
use super::open::FuseFile;
use super::status::Change;
use super::wire::{Feature, Opcode};
use crate::linux::descriptor::Description;
use crate::linux::fs::Place;
use crate::linux::fs::status::NewTime;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, require};
use crate::real::{Arg, Ptr};

/// What a call does with the one file that it names.
enum Action {
    Stat(Ptr),
    Statx { wanted: u32, into: Ptr },
    StatFs(Ptr),
    Access(i32),
    Enter,
    ReadLink { into: Ptr, room: usize },
    Change(Change),
    ExtendedAttribute(Opcode),
}

/// The file that a call names, its `AT_*` flags, and its action.
fn decode(number: i64, [a, b, c, d, e, _]: [Arg; 6]) -> Result<Option<(Place, i32, Action)>> {
    const NOFOLLOW: i32 = AT_SYMLINK_NOFOLLOW;

    let path = Place::path(a);
    let fd = Place::fd(a);
    let at = if b == Arg::ZERO { fd } else { Place::at(a, b) };
    let chmod = |mode: Arg| Action::Change(Change::Mode(mode.int() as u32));
    let chown = |ids: [Arg; 2]| Action::Change(Change::Owner(ids.map(|id| id.int() as u32)));
    let touch = |times| Action::Change(Change::Times(times));

    Ok(Some(match number {
        SYS_stat => (path, 0, Action::Stat(b.ptr())),
        SYS_lstat => (path, NOFOLLOW, Action::Stat(b.ptr())),
        SYS_fstat => (fd, 0, Action::Stat(b.ptr())),
        SYS_newfstatat => (at, d.int(), Action::Stat(c.ptr())),
        SYS_statx => (at, c.int(), Action::Statx { wanted: d.int() as u32, into: e.ptr() }),
        SYS_statfs => (path, 0, Action::StatFs(b.ptr())),
        SYS_fstatfs => (fd, 0, Action::StatFs(b.ptr())),
        SYS_access => (path, 0, Action::Access(b.int())),
        SYS_faccessat => (at, 0, Action::Access(c.int())),
        SYS_faccessat2 => (at, d.int(), Action::Access(c.int())),
        SYS_chdir => (path, 0, Action::Enter),
        SYS_fchdir => (fd, 0, Action::Enter),
        SYS_readlink => (path, NOFOLLOW, Action::ReadLink { into: b.ptr(), room: c.size() }),
        SYS_readlinkat => (at, NOFOLLOW | AT_EMPTY_PATH, Action::ReadLink { into: c.ptr(), room: d.size() }),
        SYS_chmod => (path, 0, chmod(b)),
        SYS_fchmod => (fd, 0, chmod(b)),
        SYS_fchmodat => (at, 0, chmod(c)),
        SYS_chown => (path, 0, chown([b, c])),
        SYS_lchown => (path, NOFOLLOW, chown([b, c])),
        SYS_fchown => (fd, 0, chown([b, c])),
        SYS_fchownat => (at, e.int(), chown([c, d])),
        SYS_utimensat => (at, d.int(), touch(NewTime::from_timespecs(c.ptr())?)),
        SYS_futimesat => (at, 0, touch(NewTime::from_timevals(c.ptr())?)),
        SYS_utimes => (path, 0, touch(NewTime::from_timevals(b.ptr())?)),
        SYS_utime => (path, 0, touch(NewTime::from_seconds(b.ptr())?)),
        SYS_truncate => (path, 0, Action::Change(Change::Len { len: b.long(), handle: None })),
        // Four operations, each on a path, on a link and on a descriptor.
        SYS_setxattr..=SYS_fremovexattr => {
            let index = (number - SYS_setxattr) as usize;
            let opcode = [Opcode::SetXattr, Opcode::GetXattr, Opcode::ListXattr, Opcode::RemoveXattr][index / 3];
            let (place, flags) = [(path, 0), (path, NOFOLLOW), (fd, 0)][index % 3];
            (place, flags, Action::ExtendedAttribute(opcode))
        }
        _ => return Ok(None),
    }))
}

impl Process {
    /// Whether [`Self::fuse_call`] must see a call. The commonest calls of a server never touch a mount.
    pub fn may_need_fuse(&self, number: i64) -> bool {
        let is_unrelated =
            matches!(number, SYS_futex | SYS_epoll_wait | SYS_epoll_pwait | SYS_sched_yield | SYS_mprotect);
        self.kernel.fuse.is_in_use.get() && !is_unrelated || matches!(number, SYS_mount | SYS_umount2)
    }

    pub async fn fuse_call(&self, number: i64, args: [Arg; 6]) -> Result<Option<usize>> {
        self.fuse.end_call();
        let fd = if number == SYS_mmap { args[4] } else { args[0] };
        if let Ok(open) = self.files.get(fd) {
            let taken = match open.object_as::<FuseFile>() {
                Some(file) => self.open_file_call(&open, file, number, args).await?,
                None => self.device_call(&open, number, args).await?,
            };
            if taken.is_some() {
                return Ok(taken);
            }
        }

        // A daemon that has replaced a file says so with `ESTALE`. The path is then walked once more, past the cache.
        let result = match self.path_call(number, args, false).await {
            Err(Errno(ESTALE)) => self.path_call(number, args, true).await,
            other => other,
        };
        self.note_final(result)
    }

    /// The current call is about to end with this result.
    pub(super) fn note_final<T>(&self, result: Result<T>) -> Result<T> {
        self.fuse.has_final_interrupt.set(matches!(result, Err(Errno(EINTR))));
        result
    }

    async fn open_file_call(
        &self,
        open: &Rc<Description>,
        file: &FuseFile,
        number: i64,
        args: [Arg; 6],
    ) -> Result<Option<usize>> {
        let [_, b, c, d, ..] = args;
        let is_remote = |locks| file.spot.filesystem().has(locks) && !file.spot.inode.is_directory();

        let result = match number {
            SYS_lseek | SYS_getdents64 | SYS_fsync | SYS_fdatasync | SYS_flock if open.has(O_PATH) => Err(Errno(EBADF)),
            // Linux writes the stores into a mapping back before it flushes the file.
            SYS_close => {
                file.write_back(self).await;
                return Ok(None);
            }
            SYS_lseek => file.lseek(self, b.long(), c.int()).await,
            SYS_getdents64 => file.list(self, b.ptr(), c.size()).await,
            SYS_fsync | SYS_fdatasync => file.sync(self, number == SYS_fdatasync).await,
            // Linux does not pass it on to a daemon.
            SYS_syncfs => Ok(0),
            SYS_ftruncate => {
                require(open.allows(true), EINVAL)?;
                self.change_on_mount(&file.spot, Change::Len { len: b.long(), handle: Some(file.handle.number) }).await
            }
            SYS_fallocate => {
                require(open.allows(true), EBADF)?;
                file.allocate(self, b.int(), c.long(), d.long()).await
            }
            SYS_fadvise64 if d.int() == POSIX_FADV_DONTNEED => file.drop_pages(b.size(), c.size()),
            SYS_mmap if d.int() & MAP_ANONYMOUS == 0 => file.map(self, open, args).await,
            SYS_flock if is_remote(Feature::FlockLocks) => file.flock(self, b.int()).await,
            SYS_fcntl if is_remote(Feature::PosixLocks) => return file.record_lock(self, open, b.int(), c.ptr()).await,
            _ => return Ok(None),
        };
        result.map(Some)
    }

    async fn path_call(&self, number: i64, args: [Arg; 6], distrusts: bool) -> Result<Option<usize>> {
        let [a, b, c, d, e, _] = args;
        let path = Place::path;
        let at = Place::at;
        let word = |arg: Arg| arg.int() as u32;

        match number {
            SYS_mount => self.mount(args).await.map(Some),
            SYS_umount2 => self.umount(path(a), b.int()).await.map(Some),
            SYS_open => self.open_on_mount(path(a), b.int(), word(c), distrusts).await,
            SYS_creat => self.open_on_mount(path(a), O_CREAT | O_WRONLY | O_TRUNC, word(b), distrusts).await,
            SYS_openat => self.open_on_mount(at(a, b), c.int(), word(d), distrusts).await,
            SYS_mkdir => self.make_on_mount(path(a), New::Directory { mode: word(b) }, distrusts).await,
            SYS_mkdirat => self.make_on_mount(at(a, b), New::Directory { mode: word(c) }, distrusts).await,
            SYS_mknod => self.make_on_mount(path(a), New::Node { mode: word(b), device: word(c) }, distrusts).await,
            SYS_mknodat => self.make_on_mount(at(a, b), New::Node { mode: word(c), device: word(d) }, distrusts).await,
            SYS_symlink => self.make_on_mount(path(b), New::Symlink(a.ptr().c_string()?), distrusts).await,
            SYS_symlinkat => self.make_on_mount(at(b, c), New::Symlink(a.ptr().c_string()?), distrusts).await,
            SYS_link => self.link_on_mount([path(a), path(b)], 0, distrusts).await,
            SYS_linkat => self.link_on_mount([at(a, b), at(c, d)], e.int(), distrusts).await,
            SYS_rmdir => self.unlink_on_mount(path(a), AT_REMOVEDIR, distrusts).await,
            SYS_unlink => self.unlink_on_mount(path(a), 0, distrusts).await,
            SYS_unlinkat => self.unlink_on_mount(at(a, b), c.int(), distrusts).await,
            SYS_rename => self.rename_on_mount([path(a), path(b)], 0, distrusts).await,
            SYS_renameat => self.rename_on_mount([at(a, b), at(c, d)], 0, distrusts).await,
            SYS_renameat2 => self.rename_on_mount([at(a, b), at(c, d)], word(e), distrusts).await,
            _ => self.inode_call(number, args, distrusts).await,
        }
    }

    async fn inode_call(&self, number: i64, args: [Arg; 6], distrusts: bool) -> Result<Option<usize>> {
        let Some((place, flags, action)) = decode(number, args)? else { return Ok(None) };
        let Some(spot) = self.find_on_mount(place, flags, distrusts).await? else { return Ok(None) };

        let result = match action {
            Action::Stat(into) => self.describe_on_mount(&spot, STATX_BASIC_STATS, flags).await?.write(into),
            Action::Statx { wanted, into } => {
                self.describe_on_mount(&spot, wanted, flags).await?.write_extended(STATX_BASIC_STATS, into)
            }
            Action::StatFs(into) => self.statfs_on_mount(&spot, into).await,
            Action::Access(wanted) => self.access_on_mount(&spot, wanted).await,
            Action::Enter => self.enter_on_mount(spot).await,
            Action::ReadLink { into, room } => {
                let mut target = self.link_target(&spot).await?;
                target.truncate(room);
                into.write_bytes(&target).map(|()| target.len())
            }
            Action::Change(change) => self.change_on_mount(&spot, change).await,
            Action::ExtendedAttribute(opcode) => {
                self.extended_attribute(&spot, opcode, [args[1], args[2], args[3], args[4]]).await
            }
        };
        result.map(Some)
    }
}
