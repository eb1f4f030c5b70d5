//! What a process can ask about itself and its machine. The answers do not depend on the real one.

use super::descriptor::LIMIT;
use super::process::Process;
use super::{Result, Unsupported, require};
use crate::cpu::{Arg, Ptr};

const MEMORY: u64 = 8 << 30;
const PR_GET_AUXV: i32 = 0x4155_5856;
const PR_SET_VMA: i32 = 0x5356_4d41;

impl Process {
    pub fn uname(&self, into: Ptr) -> Result {
        let fields = ["Linux", &self.hostname(), "6.1.0", "#1 SMP", "x86_64", "(none)"].map(|text| {
            let mut field = [0; 65];
            field.iter_mut().zip(text.bytes().take(64)).for_each(|(place, byte)| *place = byte);
            field
        });
        into.write(fields).map(|()| 0)
    }

    pub fn sched_getaffinity(&self, len: usize, into: Ptr) -> Result {
        require(len >= 8, libc::EINVAL)?;
        into.write(u64::MAX >> (64 - self.settings.cpus)).map(|()| 8)
    }

    pub fn getrandom(&self, into: Ptr, len: usize) -> Result {
        into.with_bytes_mut(len, |bytes| self.entropy.borrow_mut().fill(bytes)).map(|()| len)
    }

    /// No limit is enforced, so none may be lowered, except that of core dumps.
    pub fn prlimit(resource: Arg, new: Ptr, into: Ptr) -> Result {
        let limit = match resource.int() as u32 {
            libc::RLIMIT_NOFILE => LIMIT as u64,
            libc::RLIMIT_STACK => 8 << 20,
            _ => libc::RLIM_INFINITY,
        };
        if resource.int() as u32 != libc::RLIMIT_CORE && new.given().map_or(Ok(limit), Ptr::read::<u64>)? < limit {
            return Err(Unsupported("a lower limit"));
        }
        into.given().map(|into| into.write([limit; 2])).transpose().map(|_| 0)
    }

    /// Fails as a file system without that feature does, with a warning: ext4 has it.
    pub fn lacks(&self, feature: &str, errno: i32) -> Result {
        self.kernel.reporter.warn(format!("`{}` was told that its file system has no {feature}", self.host_name()));
        Err(super::Errno(errno))
    }

    pub fn sysinfo(&self, into: Ptr) -> Result {
        into.write([self.clock(false).as_secs(), 0, 0, 0, MEMORY, MEMORY / 2, 0, 0, 0, 0, 1, 0, 0, 1]).map(|()| 0)
    }

    pub fn prctl(option: i32, into: Ptr, len: usize) -> Result {
        match option {
            libc::PR_SET_TIMERSLACK | libc::PR_SET_DUMPABLE | PR_SET_VMA => Ok(0),
            libc::PR_GET_NAME => into.write(*b"guest\0\0\0\0\0\0\0\0\0\0\0").map(|()| 0),
            // Without the vDSO, so that rustix asks the kernel for the time.
            PR_GET_AUXV => {
                let entries = [[libc::AT_PAGESZ, 4096], [libc::AT_CLKTCK, 100], [libc::AT_NULL, 0]];
                if len >= size_of_val(&entries) {
                    into.write(entries)?;
                }
                Ok(size_of_val(&entries))
            }
            _ => Err(Unsupported("this option")),
        }
    }
}
