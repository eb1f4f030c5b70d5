//! Shared memory segments. PostgreSQL counts the attachments of one to learn whether an earlier server still runs.

use std::rc::Rc;

use super::{Namespace, Namespaces};
use crate::linux::fs::Mirror;
use crate::linux::memory::PAGE;
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::system::MEMORY;
use crate::linux::{INVALID, Result, require};
use crate::real::{Arg, Mapping, Ptr};

pub(super) struct Segment {
    memory: Rc<Mirror>,
    len: usize,
    creator: u32,
}

impl Segment {
    /// Each mapping holds the memory.
    fn attachments(&self) -> usize {
        Rc::strong_count(&self.memory) - 1
    }
}

impl Namespaces {
    /// See [`Mirror::branch`]. A segment need not be mapped.
    pub fn branch(&self, copied: &mut Vec<Rc<Mirror>>) -> std::io::Result<()> {
        for namespace in self.0.borrow().values() {
            for entry in namespace.segments.entries.borrow().values() {
                entry.object.memory.branch(copied)?;
            }
        }
        Ok(())
    }
}

impl Process {
    /// A removed segment stays until its last mapping has gone.
    fn ipc_with_live_segments(&self) -> Rc<Namespace> {
        let ipc = self.ipc();
        ipc.segments.entries.borrow_mut().retain(|_, entry| !entry.is_removed.get() || entry.object.attachments() > 0);
        ipc
    }

    pub(in crate::linux) fn shmget(&self, key: i32, len: usize, flags: i32) -> Result {
        let create = || {
            require(len > 0, libc::EINVAL)?;
            require(len as u64 <= MEMORY && flags & libc::SHM_HUGETLB == 0, libc::ENOMEM)?;
            Ok(Segment {
                memory: Mirror::new(self.kernel.next_id(), len.next_multiple_of(PAGE))?,
                len,
                creator: self.pid,
            })
        };
        self.ipc_with_live_segments().segments.get(self, key, flags, |segment| len <= segment.len, create)
    }

    pub(in crate::linux) fn shmat(&self, id: i32, at: Arg, flags: i32) -> Result {
        let entry = self.ipc_with_live_segments().segments.by_id(id)?;
        let start = if flags & libc::SHM_RND == 0 { at.size() } else { at.size() / PAGE * PAGE };
        let wanted = Mapping::named(Arg::of(start as u64), Arg::of(entry.object.len as u64));

        let memory = self.memory();
        require(start == 0 || flags & libc::SHM_REMAP != 0 || memory.is_free(wanted), libc::EINVAL)?;

        let protection = libc::PROT_READ
            | when(flags & libc::SHM_RDONLY == 0, libc::PROT_WRITE)
            | when(flags & libc::SHM_EXEC != 0, libc::PROT_EXEC);
        memory.attach(entry.object.memory.clone(), wanted, protection, when(start != 0, libc::MAP_FIXED))
    }

    pub(in crate::linux) fn shmdt(&self, at: Arg) -> Result {
        let memory = self.memory();
        let mapped = memory.shared_at(at.size());

        let ipc = self.ipc();
        let entries = ipc.segments.entries.borrow();
        let entry = entries.values().find(|entry| mapped == Some((entry.object.memory.id, 0))).ok_or(INVALID)?;
        memory.unmap(Mapping::named(at, Arg::of(entry.object.len as u64)))
    }

    pub(in crate::linux) fn shmctl(&self, id: i32, command: i32, at: Ptr) -> Result {
        let segments = &self.ipc_with_live_segments().segments;

        match command {
            libc::IPC_RMID => {
                segments.by_id(id)?.is_removed.set(true);
                Ok(0)
            }
            libc::SHM_LOCK | libc::SHM_UNLOCK => self.ignore("`SHM_LOCK`"),
            _ => segments.control(id, command, at, |entry| {
                let segment = &entry.object;
                [segment.len as u64, 0, 0, entry.created, segment.creator.into(), segment.attachments() as u64, 0, 0]
            }),
        }
    }
}
