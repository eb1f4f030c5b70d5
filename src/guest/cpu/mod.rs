//! Runs guest code on the simulation's thread and catches its system calls. All unsafe code of the package is in this module.
//!
//! A guest thread is a stack and a block of thread-local storage that glibc has prepared; no real thread exists for it. [`Thread::resume`]
//! switches to it, and its next system call switches back. Safety rests on four invariants:
//!
//! 1. **One thread.** Only the simulation's thread runs guests, and every other thread of the process waits for it. [`install`] checks that,
//!    and [`is_alone`] does again after the test has started one.
//! 2. **Statics.** The program's `.data` and `.bss` are swapped for those of a process while its threads are served ([`Image::enter`]). This
//!    module keeps its own state on the heap, behind a pointer that is the same in every copy.
//! 3. **Pointers.** The arguments of a system call are valid, as the kernel would require of the guest's own unsafe code ([`Ptr`]).
//! 4. **Sharing.** The test and a guest share no pointer: a guest starts from a function, and values cross as JSON.
//!    The stack of a killed thread is kept unchanged for a while, in case a waiter on it is still queued somewhere.
//!
//! | file | job |
//! |---|---|
//! | `trap` | signal handlers: system calls, `rdtsc`, faults |
//! | `spin` | threads that make no calls |
//! | `path` | the instructions that such a thread repeats |
//! | `hints` | traps at `pause`, and in loops that are known to wait |
//! | `code` | lengths of instructions, and jumps |
//! | `locks` | preemption at atomic instructions |
//! | `thread` | stacks, creation, and the switch |
//! | `image` | statics, environment and constructors of a process |
//! | `heap` | `malloc` for guests |
//! | `log` | `tracing` without a subscriber |
//! | `symbols` | functions of glibc that are replaced |
#![expect(unsafe_code, reason = "the one place that switches stacks and replaces functions of glibc")]

mod code;
mod heap;
mod hints;
mod image;
mod locks;
mod log;
mod path;
mod spin;
mod symbols;
mod thread;
mod trap;

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::sync::atomic::{AtomicPtr, Ordering};

use stormglass_kernel::real::{Arg, Ptr};
use stormglass_lab::rt::escape;

pub use self::hints::{Loop, find_hints};
pub use self::image::{Image, Start, has_counters};
pub use self::thread::{Entry, Suspended, Thread};
pub use self::trap::arm;

/// What a guest asks of its kernel.
pub enum Request {
    /// A system call. It is `trapped` if it did not come through a replaced function: then glibc may hold a lock that all processes share.
    Call { number: i64, args: [Arg; 6], trapped: bool },
    /// It has used up its turn.
    Preempt,
    /// It runs a loop that only another thread can end.
    Spin,
    /// It has used up its spin hints.
    Yield,
    /// It has long run a loop that may be real work. Where it was stopped depends on real time.
    Suspect(Loop),
    /// `pthread_create`; the new thread's handle goes to `handle`.
    Spawn { entry: Entry, stack: usize, detached: bool, handle: Ptr },
    /// `pthread_detach`, or a `pthread_join` that succeeded.
    Release { handle: usize, joined: bool },
    /// `getaddrinfo`. The answer is a count of IPv4 addresses, written to `into`.
    Lookup { name: String, into: Ptr },
    /// A panic began, with this message.
    Panic(String, Option<Backtrace>),
    /// A closure to run with the world's thread-local storage.
    Visit(Visit),
    /// The test cannot be carried out as it is written.
    Mistake(String),
    /// The thread cannot go on.
    Fatal(Fatal, Backtrace),
}

/// Why a thread cannot go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fatal {
    Signal(i32),
    StackOverflow,
    /// It ran for too long without a system call, last in this loop.
    Spin(Option<Loop>),
    /// No other thread has ended its loop.
    Stuck,
    /// It called the kernel's vDSO itself, which has the machine's clock.
    Vdso,
    /// The guests' heap is full.
    Heap,
}

/// A closure on the stack of a guest thread that waits for it.
pub struct Visit(*mut dyn FnMut());

impl Visit {
    pub fn run(self) {
        // SAFETY: `visit` lends the closure until its thread is resumed, and a request is served before that.
        unsafe { (*self.0)() }
    }
}

/// The addresses that [`Request::Lookup`] has room for.
pub const ADDRESSES: usize = 64;

/// What a thread may do in one turn without its kernel.
#[derive(Debug, Default, Clone, Copy)]
pub struct Turn {
    /// Nanoseconds of the monotonic clock, and of the wall clock. Each reading adds one.
    pub clocks: [u64; 2],
    /// Allocations until it is preempted; 0 for never.
    pub fuel: u32,
    /// Clock readings so far. After [`READINGS`] it is preempted, so that time passes.
    pub readings: u32,
    /// CPU time since the thread's last system call.
    pub ticks: u32,
    /// Its latest turns that ended with [`Request::Spin`] or [`Request::Suspect`]; 0 once it has left that loop.
    pub spins: u32,
    /// Spin hints until [`Request::Yield`]; 0 for never.
    pub hints: u32,
    /// Ticks in one loop until [`Request::Suspect`]; 0 for never.
    pub suspect_after: u32,
    /// It is preempted after so many atomic instructions, if they come soon; 0 for never.
    pub atomics: u32,
}

const READINGS: u32 = 1000;

/// The state of this module.
struct Cpu {
    /// The kernel traps system calls while this is 1.
    selector: Cell<u8>,
    /// The thread pointer of the guest thread that runs; 0 while none does.
    guest: Cell<usize>,
    /// Where that thread's context is saved, and the lowest address of its stack.
    running: Cell<(*mut thread::Context, usize)>,
    world: Cell<thread::Context>,
    /// The thread pointer of the simulation's thread.
    owner: Cell<usize>,
    vdso: Cell<usize>,
    request: Cell<Option<Request>>,
    answer: Cell<i64>,
    /// Whether a thread is resumed only to give its backtrace, and that backtrace.
    is_inspecting: Cell<bool>,
    inspected: Cell<Option<Backtrace>>,
    turn: Cell<Turn>,
    watchdog: spin::Watchdog,
    hints: hints::Hints,
    heap: heap::Heap,
    stacks: thread::Stacks,
    images: image::Images,
}

thread_local! {
    static COMPANY: Cell<Company> = const { Cell::new(Company::None) };
}

/// Whether threads that the calling one has started still run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Company {
    None,
    Unknown,
    Some,
}

/// Set before any constructor runs, so that every copy of the statics has it.
static CPU: AtomicPtr<Cpu> = AtomicPtr::new(std::ptr::null_mut());

/// The state, for the simulation's thread and its guests.
fn cpu() -> &'static Cpu {
    // SAFETY: `image::__libc_start_main` has leaked it before `main`, which `install` checks. By invariant 1 only one thread uses its cells.
    unsafe { &*CPU.load(Ordering::Relaxed) }
}

/// The address of the calling thread's control block, which is also its `pthread_t`.
#[inline(always)]
fn thread_pointer() -> usize {
    let pointer;
    // SAFETY: on x86-64 Linux the first word of the block points to itself.
    unsafe { std::arch::asm!("mov {}, fs:0", out(reg) pointer, options(nostack, preserves_flags)) };
    pointer
}

/// The state, if the caller is a guest. Any thread may ask.
#[inline(always)]
fn guest() -> Option<&'static Cpu> {
    let cpu = CPU.load(Ordering::Relaxed);
    // SAFETY: it is null or leaked. Other threads read one aligned word, and it never holds their own pointer.
    (!cpu.is_null() && unsafe { (*cpu).guest.as_ptr().read_volatile() } == thread_pointer()).then(|| unsafe { &*cpu })
}

impl Cpu {
    /// From a guest thread: hands a request to its kernel, and waits for the answer.
    fn ask(&self, request: Request) -> i64 {
        self.request.set(Some(request));
        loop {
            // SAFETY: the world has saved its context, and keeps this thread's in place until the switch back.
            unsafe { thread::switch(self.running.get().0, self.world.as_ptr()) };
            if !self.is_inspecting.get() {
                break;
            }
            self.inspect();
        }
        locks::begin(self);
        self.answer.get()
    }

    /// It is a function of its own, so that the backtrace takes no room in each frame of [`Self::ask`].
    #[cold]
    #[inline(never)]
    fn inspect(&self) {
        self.inspected.set(Some(self.backtrace()));
    }

    /// From a guest thread: its backtrace. It is allocated by glibc, so that the guests' heap is the same with and without it.
    fn backtrace(&self) -> Backtrace {
        let guest = self.guest.replace(0);
        // SAFETY: the kernel reads the selector at each system call.
        unsafe { self.selector.as_ptr().write_volatile(0) };
        let backtrace = Backtrace::force_capture();
        self.guest.set(guest);
        // SAFETY: as above.
        unsafe { self.selector.as_ptr().write_volatile(1) };
        backtrace
    }

    /// From a guest thread: ends it.
    fn fail(&self, why: Fatal) {
        self.ask(Request::Fatal(why, self.backtrace()));
    }

    /// From a guest thread: the clock, without a switch.
    fn read_clock(&self, wall: bool) -> u64 {
        if self.turn.get().readings >= READINGS {
            self.ask(Request::Preempt);
        }
        let mut turn = self.turn.get();
        (turn.clocks, turn.readings) = (turn.clocks.map(|clock| clock + 1), turn.readings + 1);
        self.turn.set(turn);
        turn.clocks[usize::from(wall)]
    }

    /// From a guest thread: a system call.
    fn call(&self, number: i64, args: [usize; 6], trapped: bool) -> i64 {
        // SAFETY: invariant 3.
        let args = args.map(|word| unsafe { Arg::new(word) });
        if number == libc::SYS_clock_gettime && matches!(args[0].int(), libc::CLOCK_REALTIME | libc::CLOCK_MONOTONIC) {
            let now = self.read_clock(args[0].int() == libc::CLOCK_REALTIME);
            return args[1]
                .ptr()
                .write([now / 1_000_000_000, now % 1_000_000_000])
                .map_or(-i64::from(libc::EFAULT), |()| 0);
        }

        let answer = self.ask(Request::Call { number, args, trapped });
        // It may allocate, which a trapped call must not, under glibc's locks.
        if !trapped {
            log::update_thread();
        }
        answer
    }
}

/// Runs a closure of a guest in the world; see the lab's `GUEST`.
pub fn visit(work: &mut dyn FnMut()) {
    let Some(cpu) = guest() else { return work() };
    // SAFETY: only the lifetime changes, and `ask` returns after the closure has run.
    let work = unsafe { std::mem::transmute::<&mut dyn FnMut(), &'static mut dyn FnMut()>(work) };
    cpu.ask(Request::Visit(Visit(work)));
}

/// Tells the simulation of a mistake in the test, if a guest calls. The guest's panic alone would count as a crash of its program.
pub fn report_mistake(what: &str) {
    if let Some(cpu) = guest() {
        cpu.ask(Request::Mistake(what.to_owned()));
    }
}

/// The state of each thread of the process, as proc_pid_stat(5) names it.
#[expect(clippy::disallowed_methods, reason = "it looks at the real process")]
fn thread_states() -> Vec<char> {
    let threads = std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let stats = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
    stats.filter_map(|stat| stat.rsplit_once(") ")?.1.chars().next()).collect()
}

pub const NOT_ALONE: &str = "guests cannot run beside other threads; run one test (`--exact`), and join each thread that starts outside of a guest";

/// Whether no thread runs that could use the statics while they are a guest's.
#[expect(clippy::disallowed_methods, reason = "it waits for the real process")]
pub fn is_alone() -> bool {
    if COMPANY.get() == Company::Unknown {
        // This thread, the test's, and the main thread if that is another.
        let expected = if std::thread::current().name() == Some("main") { 2 } else { 3 };
        // Linux lists a joined thread for a moment longer.
        let alone = (0..1000).any(|tries| {
            std::thread::sleep(std::time::Duration::from_millis(u64::from(tries > 0)));
            escape::unwatched(thread_states).len() <= expected
        });
        COMPANY.set(if alone { Company::None } else { Company::Some });
    }
    COMPANY.get() == Company::None
}

/// Prepares the calling thread to run guests. `alone` says that no other thread of the process is at work.
///
/// # Errors
/// What this machine or this test lacks.
pub fn install(alone: bool) -> Result<(), String> {
    const NEEDS: &str = "guests need Linux 5.11 or later on x86-64, and a dynamically linked glibc";
    /// In `AT_HWCAP2`.
    const FSGSBASE: u64 = 2;
    if !alone {
        return Err("guests run only in a simulation from `seeds(..)`, which has a process to itself".into());
    }
    if CPU.load(Ordering::Relaxed).is_null() {
        return Err(format!("{NEEDS}; this program did not start through glibc"));
    }
    thread_local!(static INSTALLED: Cell<bool> = const { Cell::new(false) });
    if INSTALLED.get() {
        return Ok(());
    }
    COMPANY.set(Company::Unknown);
    if !is_alone() {
        return Err(NOT_ALONE.into());
    }
    // The thread that started this one still uses statics on its way into `join`.
    while thread_states().iter().filter(|state| ['R', 'D'].contains(state)).count() > 1 {
        std::thread::yield_now();
    }
    if !heap::is_global_allocator() {
        return Err(
            "guests need the system allocator; move `#[global_allocator]` out of the test, for example into `main.rs`"
                .into(),
        );
    }
    // SAFETY: reads a number.
    if unsafe { libc::getauxval(libc::AT_HWCAP2) } & FSGSBASE == 0 {
        return Err(format!("{NEEDS}; this processor or kernel has no FSGSBASE"));
    }
    // SAFETY: reads a number, and takes the buffer from glibc's `stdout`, which all processes share.
    unsafe {
        cpu().vdso.set(libc::getauxval(libc::AT_SYSINFO_EHDR) as usize);
        libc::setvbuf(symbols::stdout, std::ptr::null_mut(), libc::_IONBF, 0);
    }
    #[expect(clippy::disallowed_methods, reason = "it looks at the real process")]
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    cpu().watchdog.may_step.set(status.contains("TracerPid:\t0\n"));
    cpu().heap.reserve().map_err(|error| format!("cannot reserve address space for guests: {error}"))?;
    stormglass_kernel::real::never_trap_cpuid();
    trap::install().map_err(|error| format!("{NEEDS}; syscall user dispatch failed: {error}"))?;
    cpu().owner.set(thread_pointer());
    INSTALLED.set(true);
    Ok(())
}

/// Sets whether the running process's allocations are added up.
pub fn count_allocations(counts: bool) {
    cpu().heap.counts.set(counts);
}

/// Sets the CPU seconds that a thread may run without a system call.
pub fn set_spin_limit(seconds: u32) {
    cpu().watchdog.limit.set(seconds.saturating_mul(spin::TICKS_PER_SECOND));
}
