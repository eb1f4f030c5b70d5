//! The table of system calls.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::rc::Rc;

use libc::*;

use super::credentials::Identity;
use super::epoll::millis;
use super::fs::{NewTime, Place};
use super::io::Buffers;
use super::process::Process;
use super::time::read_span;
use super::{Absent, Result, gaps, require};
use crate::Exit;
use crate::real::{Arg, Mapping};

impl Process {
    /// Carries out a system call of the thread with that ID. Hot calls come first, and rare ones are boxed to keep the future small.
    pub async fn call(self: &Rc<Self>, thread: u32, number: i64, args: [Arg; 6]) -> Result {
        if self.may_need_fuse(number)
            && let Some(result) = Box::pin(self.fuse_call(number, args)).await?
        {
            return Ok(result);
        }

        let [a, b, c, d, e, f] = args;
        match number {
            SYS_read => self.read(a, Buffers::one(b, c), None).await,
            SYS_pread64 => self.read(a, Buffers::one(b, c), Some(d)).await,
            SYS_readv => self.read(a, Buffers::vector(b, c)?, None).await,
            SYS_preadv => self.read(a, Buffers::vector(b, c)?, Some(d)).await,
            SYS_write => self.write(a, Buffers::one(b, c), None).await,
            SYS_pwrite64 => self.write(a, Buffers::one(b, c), Some(d)).await,
            SYS_writev => self.write(a, Buffers::vector(b, c)?, None).await,
            SYS_pwritev => self.write(a, Buffers::vector(b, c)?, Some(d)).await,
            SYS_recvfrom => self.recvfrom(a, Buffers::one(b, c), d.int(), e.ptr(), f.ptr()).await,
            SYS_sendto => self.sendto(a, Buffers::one(b, c), d.int(), e.ptr(), f.int()).await,
            SYS_futex => self.futex(args).await,
            SYS_epoll_wait | SYS_epoll_pwait => self.epoll_wait(a, b.ptr(), c.int(), millis(d)).await,
            SYS_epoll_pwait2 => self.epoll_wait(a, b.ptr(), c.int(), read_span(d.ptr())?).await,
            SYS_epoll_ctl => self.epoll_ctl(a, b.int(), c, d.ptr()),
            SYS_poll => self.poll(a.ptr(), b.size(), millis(c)).await,
            SYS_nanosleep => self.clock_nanosleep(None, a.ptr(), b.ptr()).await,
            SYS_lseek => self.files.get(a)?.object.seek(b.long(), c.int()),
            SYS_gettid => Ok(thread as usize),
            SYS_prctl if a.int() == PR_SET_NAME => {
                self.kernel.names.set(thread, &self.host_name(), &b.ptr().c_string()?);
                Ok(0)
            }
            _ => Box::pin(self.descriptor_call(number, args)).await,
        }
    }

    async fn descriptor_call(self: &Rc<Self>, number: i64, args: [Arg; 6]) -> Result {
        let [a, b, c, d, e, f] = args;
        match number {
            SYS_close => self.close_lingering(a).await.and(self.finish_flushes().await),
            SYS_preadv2 | SYS_pwritev2 => {
                self.transfer_with_flags(number == SYS_pwritev2, a, Buffers::vector(b, c)?, d, f.int()).await
            }
            SYS_memfd_create => self.memfd_create(b.int() as u32),
            SYS_inotify_init => self.inotify_init(0),
            SYS_inotify_init1 => self.inotify_init(a.int()),
            SYS_inotify_add_watch => self.inotify_add_watch(a, Place::path(b), c.int() as u32),
            SYS_inotify_rm_watch => self.inotify_rm_watch(a, b.int()),
            SYS_timerfd_gettime => self.timerfd_gettime(a, b.ptr()),
            SYS_close_range => self.after_flushes(self.close_range([a, b], c.int() as u32)).await,
            // Go falls back on this error only.
            SYS_splice => Err(Absent("", EINVAL)),
            SYS_vmsplice => self.vmsplice(a, Buffers::vector(b, c)?, d.int() as u32).await,
            SYS_dup => self.fcntl(a, F_DUPFD, Arg::ZERO).await,
            SYS_dup2 => self.after_flushes(self.duplicate_to(a, b.int(), 0)).await,
            SYS_dup3 => {
                require(a.int() != b.int(), EINVAL)?;
                self.after_flushes(self.duplicate_to(a, b.int(), c.int())).await
            }
            SYS_fcntl => self.fcntl(a, b.int(), c).await,
            SYS_ioctl => self.ioctl(a, b, c.ptr()),
            SYS_pipe => self.pipe(a.ptr(), 0),
            SYS_pipe2 => self.pipe(a.ptr(), b.int()),
            SYS_eventfd => self.eventfd(a.int(), 0),
            SYS_eventfd2 => self.eventfd(a.int(), b.int()),
            SYS_timerfd_create => self.timerfd_create(a, b.int()),
            SYS_timerfd_settime => self.timerfd_settime(a, b.int(), c.ptr(), d.ptr()),
            SYS_epoll_create => self.epoll_create(0),
            SYS_epoll_create1 => self.epoll_create(a.int()),
            SYS_ppoll => self.poll(a.ptr(), b.size(), read_span(c.ptr())?).await,
            SYS_select => self.select(a.int(), [b, c, d], e.ptr(), 1000).await,
            SYS_pselect6 => self.select(a.int(), [b, c, d], e.ptr(), 1).await,
            SYS_socket => self.socket(a.int(), b.int(), c.int()),
            SYS_socketpair => self.socketpair(a.int(), b.int(), d.ptr()),
            SYS_bind => self.bind(a, b.ptr(), c.int()).await,
            SYS_listen => self.listen(a, b.int()),
            SYS_accept => self.accept(a, b.ptr(), c.ptr(), 0).await,
            SYS_accept4 => self.accept(a, b.ptr(), c.ptr(), d.int()).await,
            SYS_connect => self.connect(a, b.ptr(), c.int()).await,
            SYS_shutdown => self.shutdown(a, b.int()),
            SYS_getsockname | SYS_getpeername => self.socket_name(a, number == SYS_getpeername, b.ptr(), c.ptr()),
            SYS_setsockopt => self.setsockopt(a, (b.int(), c.int()), d.ptr(), e.int()),
            SYS_getsockopt => self.getsockopt(a, (b.int(), c.int()), d.ptr(), e.ptr()),
            SYS_sendmsg => self.sendmsg(a, b.ptr(), c.int()).await,
            SYS_recvmsg => self.recvmsg(a, b.ptr(), c.int()).await,
            SYS_sendmmsg => self.sendmmsg(a, b.ptr(), c, d.int()).await,
            SYS_recvmmsg => self.recvmmsg(a, b.ptr(), c, d.int(), e.ptr()).await,
            _ => self.file_call(number, args).await,
        }
    }

    async fn file_call(self: &Rc<Self>, number: i64, args: [Arg; 6]) -> Result {
        let [a, b, c, d, e, _] = args;
        let (path, at) = (Place::path, Place::at);
        let fd_or_path = if b == Arg::ZERO { Place::fd(a) } else { at(a, b) };
        match number {
            SYS_open => self.open(path(a), b.int(), c).await,
            SYS_creat => self.open(path(a), O_CREAT | O_WRONLY | O_TRUNC, b).await,
            SYS_openat => self.open(at(a, b), c.int(), d).await,
            SYS_sendfile => self.sendfile(a, b, c.ptr(), d.size()).await,
            SYS_fsync | SYS_fdatasync => self.fsync(a, number == SYS_fdatasync).await,
            SYS_sync => self.sync_all(None).await.or(Ok(0)),
            SYS_syncfs => self.syncfs(a).await,
            SYS_chroot => self.chroot(path(a)),
            SYS_ftruncate => self.ftruncate(a, b.long()).await,
            SYS_truncate => self.truncate(path(a), b.long()).await,
            SYS_fallocate => self.fallocate(a, b.int(), c.long(), d.long()).await,
            SYS_flock => self.flock(a, b.int()).await,
            // Advice, and a writeback that promises no durability.
            SYS_fadvise64 | SYS_readahead | SYS_sync_file_range => {
                self.files.get(a)?;
                self.ignore_call(number, args)
            }
            SYS_getdents64 => self.getdents(a, b.ptr(), c.size()).await,
            SYS_stat => self.stat(path(a), 0, b.ptr()),
            SYS_lstat => self.stat(path(a), AT_SYMLINK_NOFOLLOW, b.ptr()),
            SYS_fstat => self.stat(Place::fd(a), AT_EMPTY_PATH, b.ptr()),
            SYS_newfstatat => self.stat(at(a, b), d.int(), c.ptr()),
            SYS_statx => self.statx(at(a, b), c.int(), e.ptr()),
            SYS_statfs => self.statfs(path(a), b.ptr()),
            SYS_fstatfs => self.statfs(Place::fd(a), b.ptr()),
            SYS_access => self.access(path(a), b.int(), 0),
            SYS_faccessat => self.access(at(a, b), c.int(), 0),
            SYS_faccessat2 => self.access(at(a, b), c.int(), d.int()),
            SYS_chmod => self.chmod(path(a), b),
            SYS_fchmod => self.chmod(Place::fd(a), b),
            SYS_fchmodat => self.chmod(at(a, b), c),
            SYS_chown => self.chown(path(a), 0, [b, c]),
            SYS_lchown => self.chown(path(a), AT_SYMLINK_NOFOLLOW, [b, c]),
            SYS_fchown => self.chown(Place::fd(a), 0, [b, c]),
            SYS_fchownat => self.chown(at(a, b), e.int(), [c, d]),
            SYS_utimensat => self.set_times(fd_or_path, d.int(), NewTime::from_timespecs(c.ptr())?),
            SYS_utime => self.set_times(path(a), 0, NewTime::from_seconds(b.ptr())?),
            SYS_utimes => self.set_times(path(a), 0, NewTime::from_timevals(b.ptr())?),
            SYS_futimesat => self.set_times(fd_or_path, 0, NewTime::from_timevals(c.ptr())?),
            SYS_mknod => self.mknod(path(a), b.int() as u32).await,
            SYS_mknodat => self.mknod(at(a, b), c.int() as u32).await,
            SYS_mkdir => self.mkdir(path(a), b).await,
            SYS_mkdirat => self.mkdir(at(a, b), c).await,
            SYS_rmdir => self.unlink(path(a), AT_REMOVEDIR).await,
            SYS_unlink => self.unlink(path(a), 0).await,
            SYS_unlinkat => self.unlink(at(a, b), c.int()).await,
            SYS_rename => self.rename(path(a), path(b), 0).await,
            SYS_renameat => self.rename(at(a, b), at(c, d), 0).await,
            SYS_renameat2 => self.rename(at(a, b), at(c, d), e.int() as u32).await,
            SYS_link => self.link(path(a), path(b), 0).await,
            SYS_linkat => self.link(at(a, b), at(c, d), e.int()).await,
            SYS_symlink => self.symlink(a.ptr(), path(b)).await,
            SYS_symlinkat => self.symlink(a.ptr(), at(b, c)).await,
            SYS_readlink => self.readlink(path(a), b.ptr(), c.size()),
            SYS_readlinkat => self.readlink(at(a, b), c.ptr(), d.size()),
            SYS_getcwd => self.getcwd(a.ptr(), b.size()),
            SYS_chdir => self.chdir(path(a)),
            SYS_fchdir => self.chdir(Place::fd(a)),
            SYS_umask => Ok(self.umask.replace(a.int() as u32 & 0o777) as usize),
            SYS_setxattr..=SYS_fremovexattr => self.extended_call(number, args).await,
            SYS_mmap => self.mmap(args),
            SYS_munmap => self.memory().unmap(Mapping::named(a, b)),
            SYS_mremap => self.mremap(args),
            SYS_mprotect => self.mprotect(Mapping::named(a, b), c.int()),
            SYS_madvise => self.madvise(Mapping::named(a, b), c.int()),
            SYS_mincore => self.mincore(Mapping::named(a, b), c.ptr()),
            SYS_msync => self.msync(Mapping::named(a, b), c.int()).await,
            _ => self.process_call(number, args).await,
        }
    }

    async fn process_call(self: &Rc<Self>, number: i64, args: [Arg; 6]) -> Result {
        let [a, b, c, d, ..] = args;
        let wall = || self.clock(true);
        match number {
            SYS_clock_gettime => self.clock_gettime(a, b.ptr()),
            SYS_clock_getres => b.ptr().given().map_or(Ok(()), |into| into.write([0u64, 1])).map(|()| 0),
            SYS_gettimeofday => a.ptr().write([wall().as_secs(), wall().subsec_micros().into()]).map(|()| 0),
            SYS_time => {
                a.ptr().given().map_or(Ok(()), |into| into.write(wall().as_secs())).map(|()| wall().as_secs() as usize)
            }
            SYS_clock_nanosleep => {
                self.clock_nanosleep((b.int() & TIMER_ABSTIME != 0).then_some(a), c.ptr(), d.ptr()).await
            }
            SYS_sched_yield => {
                self.scheduler.give_way().await;
                Ok(0)
            }
            SYS_getrandom => self.getrandom(a.ptr(), b.size()),
            SYS_exit_group => {
                self.end(Exit::Code(a.int() as u8));
                Ok(0)
            }
            SYS_getpid => Ok(self.pid as usize),
            SYS_getppid => Ok(self.parent_pid() as usize),
            SYS_getuid => Ok(self.ids(Identity::User).real as usize),
            SYS_geteuid => Ok(self.ids(Identity::User).effective as usize),
            SYS_getgid => Ok(self.ids(Identity::Group).real as usize),
            SYS_getegid => Ok(self.ids(Identity::Group).effective as usize),
            SYS_getgroups => self.getgroups(a.int(), b.ptr()),
            SYS_adjtimex => self.adjtimex(a.ptr()),
            SYS_clock_adjtime => self.adjtimex(b.ptr()),
            SYS_getcpu => a.ptr().give(0u32).and(b.ptr().give(0u32)),
            SYS_uname => self.uname(a.ptr()),
            SYS_sysinfo => self.sysinfo(a.ptr()),
            SYS_getrusage => {
                require((RUSAGE_CHILDREN..=RUSAGE_THREAD).contains(&a.int()), EINVAL)?;
                b.ptr().write([0u64; 18]).map(|()| 0)
            }
            SYS_getrlimit => self.prlimit(a, Arg::ZERO.ptr(), b.ptr()),
            SYS_setrlimit => self.prlimit(a, b.ptr(), Arg::ZERO.ptr()),
            SYS_prlimit64 => self.prlimit(b, c.ptr(), d.ptr()),
            SYS_sched_getaffinity => self.sched_getaffinity(b.size(), c.ptr()),
            SYS_prctl => self.prctl(args),
            SYS_getpriority => Ok((20 - self.nice.get()) as usize),
            SYS_setpriority => {
                self.nice.set(c.int().clamp(-20, 19));
                self.ignore_call(number, args)
            }
            // Only a linked guest gets here. The simulator's own thread does these for it.
            SYS_rseq | SYS_sigaltstack => Ok(0),
            SYS_set_robust_list | SYS_sched_setaffinity | SYS_ioprio_set | SYS_capset => self.ignore_call(number, args),
            SYS_mlock | SYS_mlock2 | SYS_munlock | SYS_mlockall | SYS_munlockall => self.ignore_call(number, args),
            _ => Err(gaps::missing(number)),
        }
    }
}
