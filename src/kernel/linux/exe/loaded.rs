//! Keeps programs as glibc's loader has left them. Most of a health check or a probe is the work of that loader.
//!
//! A start is a copy of an earlier one if it has the same arguments, variables and user, and if each path that the loader
//! has looked up leads to the same file of an image, or again to none. No code of the program has run by then, so the copy
//! only needs its own thread ID and its own `AT_RANDOM`.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use stormglass_lab::trace::Digest;

use super::load::{LOADER, RANDOM_AT};
use super::thread::Thread;
use crate::linux::Result;
use crate::linux::fs::{ImagePath, MISSING};
use crate::linux::memory::Memory;
use crate::linux::process::Process;
use crate::real::register::RIP;
use crate::real::{Arg, Context, Ptr};

/// Each is a real process, which every fork of the simulation must copy.
const MOST_PROGRAMS: usize = 16;
/// A script can start any number of different commands.
const MOST_STARTS: usize = 4096;

/// A path that the loader has looked up, and what it has found.
type Lookup = (Vec<u8>, ImagePath);

/// What a loader has depended on so far.
pub struct Watch {
    /// Of all that it gets from the kernel, apart from its files.
    start: Digest,
    lookups: Vec<Lookup>,
}

/// A system call that has ended.
#[derive(Clone, Copy)]
pub struct Call {
    pub number: i64,
    pub args: [Arg; 6],
    pub result: Result,
}

/// What the loader has told the kernel about its thread. At a fresh start, that is nothing yet.
#[derive(Default, Clone, Copy)]
pub struct ThreadAddresses {
    /// Where glibc keeps the ID of the thread.
    id: u64,
    robust_list: Option<Ptr>,
}

impl ThreadAddresses {
    pub fn give_to(self, thread: &Thread) {
        thread.clear_at_exit.set(self.id);
        thread.robust_list.set(self.robust_list);
    }
}

struct Program {
    watch: Watch,
    memory: Rc<Memory>,
    context: Context,
    thread: ThreadAddresses,
}

/// Those of a whole simulation.
#[derive(Default)]
pub struct Loaded {
    /// Most commands start only once, so a program is kept at its second start.
    starts: RefCell<BTreeSet<Digest>>,
    /// The newest comes last.
    programs: RefCell<VecDeque<Program>>,
}

/// The memory of a program, and its first thread.
pub struct Mapped {
    pub memory: Memory,
    pub context: Context,
    pub thread: ThreadAddresses,
}

impl Process {
    /// None if the program must start afresh. `random` is the new content of its `AT_RANDOM`.
    pub(super) fn copy_of_loaded(&self, start: Digest, random: &[u8]) -> Result<Option<Mapped>> {
        let programs = self.kernel.executables.loaded.programs.borrow();
        let is_current = |(path, found): &Lookup| self.path_in_image(path).as_ref() == Some(found);
        let program = programs.iter().find(|program| program.watch.start == start);
        let Some(program) = program.filter(|program| program.watch.lookups.iter().all(is_current)) else {
            return Ok(None);
        };

        let memory = self.on_machine(program.memory.fork())?;
        if let Some(space) = &memory.space {
            space.poke(program.thread.id as usize, &self.pid.to_ne_bytes())?;
            space.poke(RANDOM_AT, random)?;
        }
        if self.settings.strace {
            self.tell("loaded", "a copy of an earlier start, which has the calls of the loader".into());
        }
        Ok(Some(Mapped { memory, context: program.context.clone(), thread: program.thread }))
    }

    /// For a fresh start. `files` are the paths of the program and of its loader. None if it is not to be kept.
    pub(super) fn watch_loader(&self, start: Digest, files: [&str; 2]) -> Option<Watch> {
        let mut starts = self.kernel.executables.loaded.starts.borrow_mut();
        if starts.len() >= MOST_STARTS {
            starts.clear();
        }
        if starts.insert(start) {
            return None;
        }

        let lookups = files.into_iter().map(|path| self.lookup_of(path.into()));
        Some(Watch { start, lookups: lookups.collect::<Option<_>>()? })
    }

    fn lookup_of(&self, path: Vec<u8>) -> Option<Lookup> {
        let found = self.path_in_image(&path)?;
        Some((path, found))
    }

    /// Call it after each system call of a thread.
    pub(super) fn follow_loader(&self, thread: &Thread, context: &Context, call: Call) {
        let Some(mut watch) = self.exe().watch.take() else { return };

        if !LOADER.contains(&(context.registers[RIP] as usize)) {
            self.keep_loaded(thread, context, call, watch);
        } else if self.note_call_of_loader(call, &mut watch.lookups).is_some() {
            self.exe().watch.replace(Some(watch));
        }
    }

    /// None if a copy would miss the effect of this call, or if its result could differ at another start.
    fn note_call_of_loader(&self, Call { number, args, result }: Call, lookups: &mut Vec<Lookup>) -> Option<()> {
        use libc::*;

        let [first, second, third, fourth, ..] = args;
        let is_by_path = first.int() == AT_FDCWD;
        let success = result.ok().map(drop);

        let path = match number {
            SYS_access => first,
            SYS_openat if is_by_path && third.int() == O_RDONLY | O_CLOEXEC => second,
            SYS_newfstatat if is_by_path => second,
            // The loader uses only the descriptors that it has opened, and closes each of them.
            SYS_newfstatat if fourth.int() == AT_EMPTY_PATH => return success,
            SYS_fstat | SYS_read | SYS_pread64 | SYS_close => return success,
            SYS_brk | SYS_mmap | SYS_mprotect | SYS_munmap | SYS_set_tid_address | SYS_set_robust_list => {
                return success;
            }
            // The kernel lacks these features at every start.
            SYS_arch_prctl | SYS_rseq => return Some(()),
            // This call has started the loader.
            SYS_execve | SYS_execveat => return success,
            _ => return None,
        };

        let (path, found) = self.lookup_of(path.ptr().c_string().ok()?)?;
        let is_as_found = if found == ImagePath::Missing { result == Err(MISSING) } else { result.is_ok() };
        is_as_found.then(|| lookups.push((path, found)))
    }

    /// Call it after the first call from outside of the loader.
    fn keep_loaded(&self, thread: &Thread, context: &Context, call: Call, watch: Watch) {
        // Since 2.34, glibc's loader sets the thread up, and libc then asks for the limit of the stack before any
        // constructor runs. With another libc, the program may have read its clock by now.
        let addresses = ThreadAddresses { id: thread.clear_at_exit.get(), robust_list: thread.robust_list.get() };
        let asks_for_stack = call.number == libc::SYS_prlimit64 && call.args[1].int() == libc::RLIMIT_STACK as i32;
        if !asks_for_stack || addresses.id == 0 {
            return;
        }
        let Ok(memory) = self.on_machine(self.memory().fork()).map(Rc::new) else { return };

        let executables = &self.kernel.executables;
        executables.keep_through_forks(&memory);

        let mut programs = executables.loaded.programs.borrow_mut();
        programs.retain(|program| program.watch.start != watch.start);
        if programs.len() >= MOST_PROGRAMS {
            programs.pop_front();
        }
        programs.push_back(Program { watch, memory, context: context.clone(), thread: addresses });
    }
}
