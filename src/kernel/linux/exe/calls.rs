//! The system calls that only executables have.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::future::pending;
use std::rc::Rc;

use libc::*;

use super::thread::Thread;
use crate::linux::process::Process;
use crate::linux::time::timespec;
use crate::linux::{Errno, INVALID, Result, Unsupported};
use crate::real::{Arg, Context};

const ARCH_SET_FS: i32 = 0x1002;
const ARCH_GET_FS: i32 = 0x1003;

impl Process {
    pub(super) async fn exe_call(
        self: &Rc<Self>,
        thread: &Rc<Thread>,
        context: &mut Context,
        number: i64,
        args: [Arg; 6],
    ) -> Result {
        let [a, b, c, d, e, f] = args;
        match number {
            SYS_epoll_pwait | SYS_epoll_pwait2 => self.wait_with_mask(thread, e.ptr())?,
            SYS_ppoll => self.wait_with_mask(thread, d.ptr())?,
            SYS_pselect6 if f != Arg::ZERO => self.wait_with_mask(thread, f.ptr().read::<Arg>()?.ptr())?,
            SYS_clone => return Box::pin(self.clone_task(thread, context, args)).await,
            SYS_fork | SYS_vfork => {
                let flags = SIGCHLD | if number == SYS_vfork { CLONE_VM | CLONE_VFORK } else { 0 };
                let args = [flags as u64, 0, 0, 0, 0, 0].map(Arg::of);
                return Box::pin(self.clone_task(thread, context, args)).await;
            }
            SYS_execve => return Box::pin(self.execve(thread, context, [a, b, c].map(Arg::ptr))).await,
            SYS_wait4 => return Box::pin(self.wait4(a.int(), b.ptr(), c.int(), d.ptr())).await,
            SYS_waitid => return Box::pin(self.waitid([a, b].map(Arg::int), c.ptr(), d.int(), e.ptr())).await,
            SYS_rt_sigtimedwait => return Box::pin(self.sigtimedwait(thread, a.ptr(), b.ptr(), c.ptr())).await,
            SYS_rt_sigsuspend | SYS_pause => {
                self.wait_with_mask(thread, if number == SYS_pause { Arg::ZERO } else { a }.ptr())?;
                self.kernel.world.waiting_for("a signal");
                return self.interruptible(pending()).await;
            }
            _ => {
                if let Some(result) = self.instant_call(thread, context, number, args).transpose() {
                    return result;
                }
            }
        }
        self.call(thread.id.get(), number, args).await
    }

    /// Carries out a call that never waits; none if all guests have it.
    fn instant_call(
        self: &Rc<Self>,
        thread: &Rc<Thread>,
        context: &mut Context,
        number: i64,
        args: [Arg; 6],
    ) -> Result<Option<usize>> {
        let [a, b, c, d, ..] = args;
        let result = match number {
            SYS_brk => Ok(self.brk(a.size())),
            SYS_arch_prctl => match a.int() {
                ARCH_SET_FS if b.size() >= crate::real::LIMIT => Err(Errno(EPERM)),
                ARCH_SET_FS => {
                    context.fs = b.size() as u64;
                    Ok(0)
                }
                ARCH_GET_FS => b.ptr().give(context.fs),
                _ => Err(INVALID),
            },
            SYS_set_tid_address => {
                thread.clear_at_exit.set(a.size() as u64);
                Ok(thread.id.get() as usize)
            }
            SYS_prctl if a.int() == PR_SET_NAME => {
                self.kernel.names.set(self.thread_key(thread), &self.host_name(), &b.ptr().c_string()?);
                Ok(0)
            }
            SYS_prctl if a.int() == PR_SET_PDEATHSIG => self.set_parent_death_signal(b.int()),
            SYS_rt_sigaction => self.sigaction(a.int(), b.ptr(), c.ptr()),
            SYS_rt_sigprocmask => Self::sigprocmask(thread, a.int(), b.ptr(), c.ptr()),
            SYS_rt_sigpending => a.ptr().give(self.exe().signals.waiting(thread)),
            SYS_rt_sigreturn => self.leave_handler(thread, context),
            SYS_sigaltstack => Self::sigaltstack(thread, context, a.ptr(), b.ptr()),
            SYS_signalfd4 => self.signalfd(a, b.ptr(), d.int()),
            SYS_kill => self.kill(a.int(), b.int()),
            SYS_tkill => self.tgkill(self.pid as i32, a.int(), b.int()),
            SYS_tgkill => self.tgkill(a.int(), b.int(), c.int()),
            SYS_alarm => Ok(self.alarm(a.int() as u32)),
            SYS_setitimer => self.setitimer(a.int(), b.ptr(), c.ptr()),
            SYS_getitimer => self.setitimer(a.int(), Arg::ZERO.ptr(), b.ptr()),
            SYS_timer_create => self.timer_create(a, b.ptr(), c.ptr()),
            SYS_timer_settime => self.timer_settime(a.int(), b.int(), c.ptr(), d.ptr()),
            SYS_timer_gettime => self.timer_settime(a.int(), 0, Arg::ZERO.ptr(), b.ptr()),
            SYS_timer_delete => self.timer_delete(a.int()),
            SYS_getpgrp => self.group_of(0, false),
            SYS_getpgid | SYS_getsid => self.group_of(a.int(), number == SYS_getsid),
            SYS_setpgid => self.setpgid(a.int(), b.int()),
            SYS_setsid => self.setsid(),
            SYS_setuid | SYS_setgid => self.set_id(number == SYS_setgid, a),
            SYS_setreuid | SYS_setresuid | SYS_setregid | SYS_setresgid => {
                self.set_id([SYS_setregid, SYS_setresgid].contains(&number), b)
            }
            SYS_getresuid | SYS_getresgid => [a, b, c]
                .into_iter()
                .try_fold(0, |_, into| into.ptr().give(self.user.get()[usize::from(number == SYS_getresgid)])),
            SYS_capget => self.capget(a.ptr(), b.ptr()),
            // As on a processor without protection keys.
            SYS_pkey_alloc => Err(Errno(ENOSPC)),
            SYS_setgroups | SYS_sched_getscheduler => Ok(0),
            SYS_sched_getparam => b.ptr().give(0u32),
            SYS_sched_get_priority_min | SYS_sched_get_priority_max => Ok(0),
            // A nice value of 0.
            SYS_getpriority => Ok(20),
            SYS_times => a.ptr().give([0u64; 4]).map(|_| (self.clock(false).as_millis() / 10) as usize),
            SYS_clock_getres => b.ptr().give(timespec(std::time::Duration::from_nanos(1))),
            SYS_prlimit64 if ![0, self.pid as i32].contains(&a.int()) => Err(Unsupported("another process")),
            // As in a container, or on an older kernel: runtimes probe for these and do without.
            SYS_rseq | SYS_io_uring_setup | SYS_openat2 | SYS_fchmodat2 | SYS_get_mempolicy | SYS_mbind => {
                Err(Errno(ENOSYS))
            }
            // Go falls back on this error only.
            SYS_splice => Err(INVALID),
            _ => return Ok(None),
        };
        result.map(Some)
    }

    /// Real, effective and saved IDs are one.
    fn set_id(&self, of_group: bool, id: Arg) -> Result {
        let mut ids = self.user.get();
        if id.int() != -1 {
            ids[usize::from(of_group)] = id.int() as u32;
        }
        // A program that has dropped its privileges checks that it cannot get them back.
        crate::linux::require(self.user.get()[0] == 0 || ids == self.user.get(), EPERM)?;
        self.user.set(ids);
        Ok(0)
    }
}
