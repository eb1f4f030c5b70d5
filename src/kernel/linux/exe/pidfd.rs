//! Descriptors of processes. Go and Python wait for their children through them.

use std::rc::{Rc, Weak};
use std::task::Waker;

use crate::linux::descriptor::Object;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, require};
use crate::real::{Arg, Ptr};

struct PidFd {
    pid: u32,
    process: Weak<Process>,
}

impl Object for PidFd {
    fn events(&self, waker: &Waker) -> i32 {
        match self.process.upgrade() {
            Some(process) if !process.has_ended() => {
                process.ended.add(waker);
                0
            }
            _ => libc::EPOLLIN,
        }
    }
}

impl Process {
    pub(super) fn pidfd_open(self: &Rc<Self>, pid: i32, flags: i32) -> Result {
        require(pid > 0 && flags & !libc::O_NONBLOCK == 0, libc::EINVAL)?;
        let process = match self.named(pid) {
            Ok(process) => Rc::downgrade(&process),
            Err(_) if self.has_ended_child(pid) => Weak::new(),
            Err(error) => return Err(error),
        };

        self.files.add(PidFd { pid: pid as u32, process }, flags | libc::O_RDWR | libc::O_CLOEXEC)
    }

    /// The process that a descriptor stands for. No ID is used twice while a host is up.
    pub(super) fn pid_behind(&self, fd: i32) -> Result<i32> {
        let description = self.files.by_number(fd)?;
        if let Some(own) = description.object_as::<PidFd>() {
            return Ok(own.pid as i32);
        }

        // A process's directory in `/proc` serves too.
        let name = description.path.as_deref().and_then(|path| path.strip_prefix("/proc/"));
        name.and_then(|name| name.parse().ok()).ok_or(Errno(libc::EBADF))
    }

    pub(super) fn pidfd_send_signal(self: &Rc<Self>, fd: Arg, signal: i32, info: Ptr) -> Result {
        let pid = self.pid_behind(fd.int())?;
        match info.given() {
            Some(info) => self.sigqueue(pid, None, signal, info),
            None => self.kill(pid, signal),
        }
    }
}
