//! What a process can ask about itself and its machine. The answers do not depend on the real one.

use super::descriptor::{Device, LIMIT, Object};
use super::process::Process;
use super::{Result, Unsupported, require};
use crate::real::{Arg, Ptr};

pub const MEMORY: u64 = 8 << 30;
pub const RELEASE: &str = "6.1.0";
const PR_GET_AUXV: i32 = 0x4155_5856;
const PR_SET_VMA: i32 = 0x5356_4d41;

impl Process {
    pub fn uname(&self, into: Ptr) -> Result {
        let fields = ["Linux", &self.hostname(), RELEASE, "#1 SMP", "x86_64", "(none)"].map(|text| {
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
        into.fill(len, |bytes| Device::Random.read(self, bytes))
    }

    /// Only the limit of open files is enforced. Those on memory, time and the size of files may not be lowered.
    pub fn prlimit(&self, resource: Arg, new: Ptr, into: Ptr) -> Result {
        let resource = resource.int() as u32;
        let old = self.limits.borrow().get(&resource).copied().unwrap_or(match resource {
            libc::RLIMIT_NOFILE => [LIMIT as u64; 2],
            libc::RLIMIT_STACK => [8 << 20; 2],
            _ => [libc::RLIM_INFINITY; 2],
        });
        if let Some(new @ [soft, _]) = new.given().map(Ptr::read::<[u64; 2]>).transpose()? {
            if soft < old[0]
                && [libc::RLIMIT_AS, libc::RLIMIT_CPU, libc::RLIMIT_DATA, libc::RLIMIT_FSIZE].contains(&resource)
            {
                return Err(Unsupported("a lower limit on memory, CPU time or file size"));
            }
            (resource == libc::RLIMIT_NOFILE).then(|| self.files.limit.set(soft.min(LIMIT as u64) as i32));
            self.limits.borrow_mut().insert(resource, new);
        }
        into.give(old)
    }

    /// Fails as a file system without that feature does, with a warning: ext4 has it.
    pub fn lacks(&self, feature: &str, errno: i32) -> Result {
        self.kernel.reporter.warn(format!("`{}` was told that its file system has no {feature}", self.host_name()));
        Err(super::Errno(errno))
    }

    /// Root has the capabilities that Docker grants. None is checked.
    pub(super) fn capget(&self, header: Ptr, into: Ptr) -> Result {
        const VERSION: u32 = 0x2008_0522;
        if header.read::<u32>()? != VERSION {
            header.write(VERSION)?;
            return require(into.given().is_none(), libc::EINVAL).map(|()| 0);
        }
        let own = if self.user.get()[0] == 0 { 0xa804_25fb_u32 } else { 0 };
        into.give([own, own, 0, 0, 0, 0])
    }

    pub fn sysinfo(&self, into: Ptr) -> Result {
        into.write([self.clock(false).as_secs(), 0, 0, 0, MEMORY, MEMORY / 2, 0, 0, 0, 0, 1, 0, 0, 1]).map(|()| 0)
    }

    pub fn prctl(option: i32, into: Ptr, len: usize) -> Result {
        match option {
            libc::PR_SET_TIMERSLACK | libc::PR_SET_DUMPABLE | PR_SET_VMA => Ok(0),
            libc::PR_SET_THP_DISABLE | libc::PR_GET_THP_DISABLE | libc::PR_SET_NO_NEW_PRIVS | libc::PR_SET_KEEPCAPS => {
                Ok(0)
            }
            libc::PR_GET_DUMPABLE | libc::PR_CAPBSET_READ => Ok(1),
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
