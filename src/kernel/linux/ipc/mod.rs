//! System V IPC. A host's objects outlive its processes, and end with its power. No permission is checked.

mod messages;
mod segments;
mod semaphores;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_lab::base::{HostId, SimTime};

use super::process::Process;
use super::wait::WaitQueue;
use super::{Absent, Errno, INVALID, Result, require};
use crate::real::Ptr;

/// `kernel.shmmni`, which is the lowest of Linux's three limits.
const MOST_OBJECTS: usize = 4096;
/// Of `struct ipc64_perm`, with which each status begins.
const PERMISSIONS_SIZE: usize = 48;

/// A segment, a set of semaphores, or a queue.
struct Entry<T> {
    key: i32,
    creator: [u32; 2],
    /// The user, the group and the mode.
    owner: Cell<[u32; 3]>,
    /// In seconds of the wall clock.
    created: u64,
    is_removed: Cell<bool>,
    changes: WaitQueue,
    object: T,
}

struct Table<T> {
    entries: RefCell<BTreeMap<i32, Rc<Entry<T>>>>,
    next_id: Cell<i32>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { entries: RefCell::default(), next_id: Cell::new(0) }
    }
}

#[derive(Default)]
struct Namespace {
    booted: SimTime,
    segments: Table<segments::Segment>,
    semaphores: Table<semaphores::Set>,
    queues: Table<messages::Queue>,
}

#[derive(Default)]
pub struct Namespaces(RefCell<BTreeMap<HostId, Rc<Namespace>>>);

impl<T> Table<T> {
    fn by_id(&self, id: i32) -> Result<Rc<Entry<T>>> {
        self.entries.borrow().get(&id).cloned().ok_or(INVALID)
    }

    /// The ID of the object with this key, which must fit the call, or of a new one.
    fn get(
        &self,
        process: &Process,
        key: i32,
        flags: i32,
        fits: impl Fn(&T) -> bool,
        create: impl FnOnce() -> Result<T>,
    ) -> Result {
        let mut entries = self.entries.borrow_mut();

        if key != libc::IPC_PRIVATE {
            if let Some((id, found)) = entries.iter().find(|(_, entry)| entry.key == key && !entry.is_removed.get()) {
                require(flags & libc::IPC_CREAT == 0 || flags & libc::IPC_EXCL == 0, libc::EEXIST)?;
                return require(fits(&found.object), libc::EINVAL).map(|()| *id as usize);
            }
            require(flags & libc::IPC_CREAT != 0, libc::ENOENT)?;
        }
        require(entries.len() < MOST_OBJECTS, libc::ENOSPC)?;

        let [user, group] = process.user();
        let entry = Entry {
            key,
            creator: [user, group],
            owner: Cell::new([user, group, flags as u32 & 0o777]),
            created: process.clock(true).as_secs(),
            is_removed: Cell::new(false),
            changes: WaitQueue::default(),
            object: create()?,
        };
        let id = self.next_id.replace(self.next_id.get() + 1);
        entries.insert(id, Rc::new(entry));
        Ok(id as usize)
    }

    /// The commands that all three kinds have. `status` gives the words after the permissions.
    fn control<const N: usize>(
        &self,
        id: i32,
        command: i32,
        at: Ptr,
        status: impl Fn(&Entry<T>) -> [u64; N],
    ) -> Result {
        if ![libc::IPC_RMID, libc::IPC_SET, libc::IPC_STAT].contains(&command) {
            return Err(Absent("a command that only Linux has", libc::EINVAL));
        }
        let entry = self.by_id(id)?;

        match command {
            libc::IPC_RMID => {
                self.entries.borrow_mut().remove(&id);
                entry.is_removed.set(true);
                entry.changes.wake();
            }
            libc::IPC_SET => {
                let [_, user, group, _, _, mode] = at.read::<[u32; 6]>()?;
                entry.owner.set([user, group, mode & 0o777]);
            }
            _ => {
                let [user, group, mode] = entry.owner.get();
                at.write([entry.key as u32, user, group, entry.creator[0], entry.creator[1], mode, 0, 0, 0, 0, 0, 0])?;
                at.add(PERMISSIONS_SIZE).write(status(&entry))?;
            }
        }
        Ok(0)
    }
}

impl<T> Entry<T> {
    fn require_alive(&self) -> Result<()> {
        if self.is_removed.get() { Err(Errno(libc::EIDRM)) } else { Ok(()) }
    }
}

impl Process {
    fn ipc(&self) -> Rc<Namespace> {
        let mut all = self.kernel.ipc.0.borrow_mut();
        let own = all.entry(self.host()).or_default();
        if own.booted != self.machine.booted {
            *own = Rc::new(Namespace { booted: self.machine.booted, ..Namespace::default() });
        }
        own.clone()
    }
}
