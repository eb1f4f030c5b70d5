//! Sets of semaphores. As in Linux, the call that changes a value also carries out the operations that have waited for it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use crate::linux::process::Process;
use crate::linux::{AGAIN, Errno, INVALID, Result, require};
use crate::real::{Arg, Ptr};

/// `SEMVMX`, `SEMMSL` and `SEMOPM`.
const LARGEST_VALUE: i32 = 32_767;
const MOST_SEMAPHORES: usize = 32_000;
const MOST_OPERATIONS: usize = 500;

#[derive(Default, Clone)]
struct Semaphore {
    value: i32,
    last_pid: u32,
    /// What the end of each process adds, by the process's ID.
    undo: BTreeMap<u32, i32>,
}

pub(super) struct Set {
    semaphores: RefCell<Vec<Semaphore>>,
    /// In seconds of the wall clock. Programs wait for it to learn that a set has its first values.
    last_operation: Cell<u64>,
    waiting: RefCell<Vec<Weak<Request>>>,
}

struct Operation {
    index: usize,
    change: i32,
    flags: i32,
}

/// One call of `semop`.
struct Request {
    process: Rc<Process>,
    operations: Vec<Operation>,
    /// The semaphore that it waits for, and whether it waits for zero.
    blocked_on: Cell<(usize, bool)>,
    result: Cell<Option<Result>>,
}

impl Set {
    fn waiters(&self) -> Vec<Rc<Request>> {
        let mut waiting = self.waiting.borrow_mut();
        waiting.retain(|request| {
            request.upgrade().is_some_and(|own| own.result.get().is_none() && !own.process.has_ended())
        });
        waiting.iter().filter_map(Weak::upgrade).collect()
    }

    /// Carries out the waiting requests that can go on, oldest first.
    fn serve(&self) {
        while self.waiters().iter().any(|request| self.completes(request)) {}
    }

    fn completes(&self, request: &Request) -> bool {
        let result = match self.apply(&request.process, &request.operations) {
            Ok(Some(blocked)) if blocked.flags & libc::IPC_NOWAIT == 0 => {
                request.blocked_on.set((blocked.index, blocked.change == 0));
                return false;
            }
            Ok(Some(_)) => Err(AGAIN),
            Ok(None) => Ok(0),
            Err(error) => Err(error),
        };

        request.result.set(Some(result));
        true
    }

    /// Carries out all operations or none. Returns the first that must wait.
    fn apply<'o>(&self, process: &Process, operations: &'o [Operation]) -> Result<Option<&'o Operation>> {
        let mut semaphores = self.semaphores.borrow_mut();

        let mut values = BTreeMap::new();
        for operation in operations {
            let semaphore = semaphores.get(operation.index).ok_or(Errno(libc::EFBIG))?;
            let value = values.entry(operation.index).or_insert(semaphore.value);
            *value += operation.change;

            require(*value <= LARGEST_VALUE, libc::ERANGE)?;
            if *value < 0 || operation.change == 0 && *value != 0 {
                return Ok(Some(operation));
            }
        }

        for operation in operations {
            let semaphore = &mut semaphores[operation.index];
            semaphore.value += operation.change;
            semaphore.last_pid = process.pid;
            if operation.flags & libc::SEM_UNDO != 0 {
                *semaphore.undo.entry(process.id).or_default() -= operation.change;
            }
        }
        Ok(None)
    }
}

impl Process {
    pub(in crate::linux) fn semget(&self, key: i32, count: i32, flags: i32) -> Result {
        let count = count as usize;
        let create = || {
            require((1..=MOST_SEMAPHORES).contains(&count), libc::EINVAL)?;
            Ok(Set {
                semaphores: vec![Semaphore::default(); count].into(),
                last_operation: Cell::new(0),
                waiting: RefCell::default(),
            })
        };
        self.ipc().semaphores.get(self, key, flags, |set| count <= set.semaphores.borrow().len(), create)
    }

    pub(in crate::linux) async fn semop(
        self: &Rc<Self>,
        id: i32,
        list: Ptr,
        count: usize,
        limit: Option<Duration>,
    ) -> Result {
        require(count > 0, libc::EINVAL)?;
        require(count <= MOST_OPERATIONS, libc::E2BIG)?;
        let entry = self.ipc().semaphores.by_id(id)?;

        let read = |[index, change, flags]: [u16; 3]| Operation {
            index: index.into(),
            change: (change as i16).into(),
            flags: flags.into(),
        };
        let operations: Vec<Operation> = list.read_all(count)?.into_iter().map(read).collect();

        let request = Rc::new(Request {
            process: self.clone(),
            operations,
            blocked_on: Cell::default(),
            result: Cell::new(None),
        });
        entry.object.waiting.borrow_mut().push(Rc::downgrade(&request));
        entry.object.serve();
        entry.changes.wake();

        let is_answered = || {
            entry.require_alive()?;
            require(request.result.get().is_some(), libc::EAGAIN)
        };
        let waited = self.retry(&entry.changes, "a semaphore", limit, is_answered).await;

        // An answer counts even if a signal, the timeout or a removal came after it.
        request.result.get().unwrap_or(waited.and(Ok(0)))?;
        entry.object.last_operation.set(self.clock(true).as_secs());
        Ok(0)
    }

    pub(in crate::linux) fn semctl(&self, id: i32, index: i32, command: i32, argument: Arg) -> Result {
        let sets = &self.ipc().semaphores;
        let entry = sets.by_id(id)?;
        let mut all = entry.object.semaphores.borrow_mut();

        let with_value = |value: i32| -> Result<Semaphore> {
            require((0..=LARGEST_VALUE).contains(&value), libc::ERANGE)?;
            entry.changes.wake();
            Ok(Semaphore { value, last_pid: self.pid, undo: BTreeMap::new() })
        };
        match command {
            libc::GETVAL => return Ok(all.get(index as usize).ok_or(INVALID)?.value as usize),
            libc::GETPID => return Ok(all.get(index as usize).ok_or(INVALID)?.last_pid as usize),
            libc::GETNCNT | libc::GETZCNT => {
                require((index as usize) < all.len(), libc::EINVAL)?;
                let meant = (index as usize, command == libc::GETZCNT);
                return Ok(entry.object.waiters().iter().filter(|request| request.blocked_on.get() == meant).count());
            }
            libc::SETVAL => *all.get_mut(index as usize).ok_or(INVALID)? = with_value(argument.int())?,
            libc::GETALL => argument
                .ptr()
                .write_bytes(&Vec::from_iter(all.iter().flat_map(|one| (one.value as u16).to_ne_bytes())))?,
            libc::SETALL => {
                let values = argument.ptr().read_all::<u16>(all.len())?;
                *all = values.into_iter().map(|value| with_value(value.into())).collect::<Result<_>>()?;
            }
            _ => {
                let status = [entry.object.last_operation.get(), 0, entry.created, 0, all.len() as u64, 0, 0];
                sets.control(id, command, argument.ptr(), |_| status)?;
            }
        }

        drop(all);
        entry.object.serve();
        Ok(0)
    }

    /// At its end: takes back its operations with `SEM_UNDO`.
    pub(in crate::linux) fn undo_semaphores(&self) {
        for entry in self.ipc().semaphores.entries.borrow().values() {
            for semaphore in entry.object.semaphores.borrow_mut().iter_mut() {
                if let Some(change) = semaphore.undo.remove(&self.id) {
                    semaphore.value = (semaphore.value + change).clamp(0, LARGEST_VALUE);
                    entry.changes.wake();
                }
            }
            entry.object.serve();
        }
    }
}
