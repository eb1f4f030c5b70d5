//! Keeps programs as glibc's loader has left them. Most of a health check or a probe is the work of that loader.
//!
//! A start is a copy of an earlier one if it has the same arguments, variables and user, and if each path that the loader
//! has looked up leads to the same file of an image, or again to none. No constructor has run by then. The copy gets its
//! own thread ID and `AT_RANDOM`, and the delays of the loader's calls. It keeps the stack canary and the pointer guard.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_lab::trace::Digest;

use super::load::{LOADER, RANDOM_AT};
use super::thread::Thread;
use crate::linux::Result;
use crate::linux::fs::{ImagePath, MISSING};
use crate::linux::memory::Memory;
use crate::linux::process::Process;
use crate::real::register::RIP;
use crate::real::{Arg, Context, Ptr, Space};

/// Each is a real process, which every fork of the simulation must copy.
const MOST_PROGRAMS: usize = 32;
/// A program makes room only after so many starts of others. With more programs than places, some then stay for good.
const IDLE_STARTS: u64 = 1000;
/// A script can start any number of different commands.
const MOST_STARTS: usize = 4096;

/// A path that the loader has looked up, and what it has found.
type SeenPath = (Vec<u8>, ImagePath);

/// What a loader has depended on so far.
pub struct Watch {
    /// Of all that it gets from the kernel, apart from its files.
    digest: Digest,
    paths: Vec<SeenPath>,
    calls: u32,
}

/// A system call that has ended.
#[derive(Clone, Copy)]
pub struct Call {
    pub number: i64,
    pub args: [Arg; 6],
    pub result: Result,
}

/// What the loader has done to its thread. At a fresh start, that is nothing yet.
#[derive(Default, Clone, Copy)]
pub struct ThreadSetup {
    /// Where glibc keeps the ID of the thread.
    id_at: u64,
    robust_list: Option<Ptr>,
    calls: u32,
}

impl ThreadSetup {
    pub fn give_to(self, thread: &Thread) {
        thread.clear_at_exit.set(self.id_at);
        thread.robust_list.set(self.robust_list);
        thread.skipped_calls.set(self.calls);
    }
}

struct KeptProgram {
    paths: Vec<SeenPath>,
    /// The number of its latest start, among those of all programs.
    last_start: Cell<u64>,
    memory: Rc<Memory>,
    context: Context,
    thread: ThreadSetup,
}

/// The programs that a simulation keeps.
#[derive(Default)]
pub struct Loaded {
    /// Most commands start only once, so a program is kept at its second start.
    starts: RefCell<BTreeSet<Digest>>,
    count_of_starts: Cell<u64>,
    /// By the digest of their start.
    programs: RefCell<BTreeMap<Digest, KeptProgram>>,
}

impl Loaded {
    /// Returns whether there is room for this program now.
    fn make_room(&self, digest: Digest) -> bool {
        let mut programs = self.programs.borrow_mut();
        programs.remove(&digest);
        if programs.len() >= MOST_PROGRAMS {
            programs.retain(|_, program| self.count_of_starts.get() - program.last_start.get() < IDLE_STARTS);
        }
        programs.len() < MOST_PROGRAMS
    }
}

/// The memory of a program, and its first thread.
pub struct Mapped {
    pub memory: Memory,
    pub context: Context,
    pub thread: ThreadSetup,
}

impl Process {
    /// None if the program must start afresh. `random` is the new content of its `AT_RANDOM`.
    pub(super) fn copy_of_loaded(&self, digest: Digest, random: &[u8]) -> Result<Option<Mapped>> {
        let loaded = &self.kernel.executables.loaded;
        loaded.count_of_starts.update(|count| count + 1);

        // Without a free descriptor, the loader may fail.
        let programs = loaded.programs.borrow();
        let program = programs.get(&digest).filter(|_| self.files.next_free(0).is_ok());
        let is_current = |(path, found): &SeenPath| self.path_in_image(path).as_ref() == Some(found);
        let Some(program) = program.filter(|program| program.paths.iter().all(is_current)) else {
            return Ok(None);
        };

        program.last_start.set(loaded.count_of_starts.get());
        let memory = self.on_machine(program.memory.fork())?;
        if let Some(space) = &memory.space {
            space.poke(program.thread.id_at as usize, &self.pid.to_ne_bytes())?;
            space.poke(RANDOM_AT, random)?;
        }
        if self.settings.strace {
            self.tell("loaded", "a copy of an earlier start, without the calls of its loader".into());
        }
        Ok(Some(Mapped { memory, context: program.context.clone(), thread: program.thread }))
    }

    /// For a fresh start. `files` are the paths of the program and of its loader. None if it is not to be kept.
    pub(super) fn watch_loader(&self, digest: Digest, files: [&str; 2]) -> Option<Watch> {
        let mut starts = self.kernel.executables.loaded.starts.borrow_mut();
        if starts.len() >= MOST_STARTS {
            starts.clear();
        }
        if starts.insert(digest) {
            return None;
        }

        let paths = files.into_iter().map(|path| self.seen_path(path.into()));
        Some(Watch { digest, paths: paths.collect::<Option<_>>()?, calls: 0 })
    }

    fn seen_path(&self, path: Vec<u8>) -> Option<SeenPath> {
        let found = self.path_in_image(&path)?;
        Some((path, found))
    }

    /// Call it after each system call of a thread.
    pub(super) fn follow_loader(&self, thread: &Thread, context: &Context, call: Call) {
        let Some(mut watch) = self.exe().watch.take() else { return };
        watch.calls += 1;

        if !LOADER.contains(&(context.registers[RIP] as usize)) {
            self.keep_loaded(thread, context, call, watch);
        } else if self.note_call_of_loader(call, &mut watch.paths).is_some() {
            self.exe().watch.replace(Some(watch));
        }
    }

    /// None if a copy would miss the effect of this call, or if its result could differ at another start.
    fn note_call_of_loader(&self, Call { number, args, result }: Call, paths: &mut Vec<SeenPath>) -> Option<()> {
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

        let (path, found) = self.seen_path(path.ptr().c_string().ok()?)?;
        let is_as_found = if found == ImagePath::Missing { result == Err(MISSING) } else { result.is_ok() };
        is_as_found.then(|| paths.push((path, found)))
    }

    /// Call it after the first call from outside of the loader.
    fn keep_loaded(&self, thread: &Thread, context: &Context, call: Call, watch: Watch) {
        // Since 2.34, glibc's loader sets the thread up, and libc then asks for the limit of the stack before any
        // constructor runs. With another libc, the program may have read its clock by now.
        let setup = ThreadSetup {
            id_at: thread.clear_at_exit.get(),
            robust_list: thread.robust_list.get(),
            calls: watch.calls,
        };
        let asks_for_stack = call.number == libc::SYS_prlimit64 && call.args[1].int() == libc::RLIMIT_STACK as i32;

        // The loader runs the program's IFUNC resolvers, and a copy would keep the time that one of them has read.
        if self.memory().space.as_ref().is_none_or(Space::has_answered_program) {
            return;
        }

        let executables = &self.kernel.executables;
        if !asks_for_stack || setup.id_at == 0 || !executables.loaded.make_room(watch.digest) {
            return;
        }
        let Ok(memory) = self.on_machine(self.memory().fork()).map(Rc::new) else { return };

        executables.keep_through_forks(&memory);

        let last_start = executables.loaded.count_of_starts.clone();
        let program = KeptProgram { paths: watch.paths, last_start, memory, context: context.clone(), thread: setup };
        executables.loaded.programs.borrow_mut().insert(watch.digest, program);
    }
}
