//! Guest threads: glibc prepares each as for a real thread, and its `clone` is caught and never made.

use std::arch::naked_asm;
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::rc::{Rc, Weak};

use stormglass_kernel::real::{Ptr, suggest};

use super::symbols::next;

use super::{Request, Turn, cpu};

/// Below each stack, inaccessible.
pub(super) const GUARD: usize = 64 << 10;
/// Signal frames and glibc's thread-local storage share the stack.
const SMALLEST: usize = 512 << 10;
/// So many stacks of killed threads are kept unchanged. Linux allows a process 65,530 mappings.
const QUARANTINE: usize = 1024;

/// MXCSR and, above it, the x87 control word, as a process starts with them.
const FLOAT_CONTROL: usize = 0x037f_0000_1f80;

/// A thread that does not run: its stack pointer and its thread pointer.
#[repr(C)]
#[derive(Default, Clone, Copy)]
pub(super) struct Context {
    stack: usize,
    thread: usize,
}

/// Saves the caller in `from`, and goes on where `to` was saved.
///
/// # Safety
/// `to` was saved by this function or made by [`Thread::new`], and has not been resumed since.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn switch(from: *mut Context, to: *const Context) {
    // The callee-saved registers of the System V ABI stay on the stack, with the control words of SSE and x87.
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15",
        "sub rsp, 8; stmxcsr [rsp]; fnstcw [rsp + 4]",
        "mov [rdi], rsp",
        "mov rax, fs:0",
        "mov [rdi + 8], rax",
        "mov rsp, [rsi]",
        "mov rax, [rsi + 8]",
        "wrfsbase rax",
        "ldmxcsr [rsp]; fldcw [rsp + 4]; add rsp, 8",
        "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp",
        "ret",
    )
}

/// Whether the instruction at this address may belong to [`switch`].
pub(super) fn is_in_switch(address: usize) -> bool {
    /// The code of `switch` has fewer bytes than this.
    const SIZE: usize = 96;

    let start = switch as *const () as usize;
    (start..start + SIZE).contains(&address)
}

/// Returns from `clone` as a new thread does.
#[unsafe(naked)]
unsafe extern "C" fn begin() {
    naked_asm!("xor eax, eax", "ret")
}

/// What a new thread runs.
pub struct Entry {
    pub(super) function: unsafe extern "C" fn(*mut c_void) -> *mut c_void,
    pub(super) argument: *mut c_void,
}

impl Entry {
    /// A closure. It is leaked if the thread never starts, and aborts the process if it panics.
    pub(super) fn of(work: impl FnOnce() + 'static) -> Self {
        unsafe extern "C" fn run(work: *mut c_void) -> *mut c_void {
            // SAFETY: `of` has leaked this box, and a thread starts once.
            let work = unsafe { Box::from_raw(work.cast::<Box<dyn FnOnce()>>()) };
            work();
            std::ptr::null_mut()
        }
        let work: Box<Box<dyn FnOnce()>> = Box::new(Box::new(work));
        Self { function: run, argument: Box::into_raw(work).cast() }
    }

    /// The same, in a thread whose `tracing` events are printed.
    pub(super) fn with_log(self) -> Self {
        unsafe extern "C" fn run(entry: *mut c_void) -> *mut c_void {
            // SAFETY: `with_log` has leaked this box, and a thread starts once.
            let Entry { function, argument } = *unsafe { Box::from_raw(entry.cast::<Entry>()) };
            super::log::update_thread();
            // SAFETY: the guest has given both to `pthread_create`.
            unsafe { function(argument) }
        }
        Self { function: run, argument: Box::into_raw(Box::new(self)).cast() }
    }

    /// The signal handler at `handler`, which the guest gave to `sigaction`.
    pub fn signal(handler: Ptr, signal: i32) -> Self {
        Self::of(move || {
            // SAFETY: by invariant 3 it is a handler. One with a single parameter ignores the other registers. Zeros are a valid
            // `siginfo_t` and `ucontext_t`.
            unsafe {
                let handler: extern "C" fn(i32, &libc::siginfo_t, &libc::ucontext_t) =
                    std::mem::transmute(handler.address());
                let mut info: libc::siginfo_t = std::mem::zeroed();
                info.si_signo = signal;
                handler(signal, &info, &std::mem::zeroed());
            }
        })
    }
}

/// The arguments of a `clone` that was caught, and where it returns to.
#[derive(Clone, Copy)]
pub(super) struct Clone {
    pub args: [usize; 6],
    pub returns_to: usize,
}

/// Stacks at addresses that depend only on what guests did.
#[derive(Default)]
pub(super) struct Stacks {
    /// By size.
    free: RefCell<BTreeMap<usize, Vec<usize>>>,
    /// Of killed threads, oldest first.
    killed: RefCell<VecDeque<(usize, usize)>>,
    pub cloned: Cell<Option<Clone>>,
}

impl Stacks {
    /// The lowest address of an unused stack.
    fn take(&self, size: usize) -> Option<usize> {
        if let Some(stack) = self.free.borrow_mut().get_mut(&size).and_then(Vec::pop) {
            return Some(stack);
        }
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        let hint = suggest(GUARD + size) as *mut c_void;
        // SAFETY: a new mapping, without `MAP_FIXED`, of which the upper part is opened.
        unsafe {
            let guard = libc::mmap(hint, GUARD + size, libc::PROT_NONE, flags, -1, 0);
            let stack = guard.wrapping_byte_add(GUARD);
            let opened =
                guard != libc::MAP_FAILED && libc::mprotect(stack, size, libc::PROT_READ | libc::PROT_WRITE) == 0;
            opened.then_some(stack as usize)
        }
    }
}

/// What is needed to switch to a thread.
pub struct Suspended {
    context: Cell<Context>,
    lowest_address: usize,
    is_in_call: Cell<bool>,
}

impl Suspended {
    /// Runs the thread until it switches back. The statics of its process must be in place.
    fn enter(&self) {
        let cpu = cpu();
        cpu.running.set((self.context.as_ptr(), self.lowest_address));

        // SAFETY: the context is as `Thread::new` or the last `switch` left it, and its stack lives as long as this
        // value. Nothing else runs on this thread until the guest switches back.
        unsafe {
            cpu.guest.as_ptr().write_volatile(self.context.get().thread);
            cpu.selector.as_ptr().write_volatile(1);
            switch(cpu.world.as_ptr(), self.context.as_ptr());
            cpu.selector.as_ptr().write_volatile(0);
            cpu.guest.as_ptr().write_volatile(0);
        }
    }

    /// None unless the thread waits in a system call. It runs none of the guest's code.
    pub fn backtrace(&self) -> Option<Backtrace> {
        if !self.is_in_call.get() {
            return None;
        }

        cpu().is_inspecting.set(true);
        self.enter();
        cpu().is_inspecting.set(false);
        cpu().inspected.take()
    }
}

/// A guest thread. Dropping it frees its stack and runs none of its destructors.
pub struct Thread {
    /// It stays in place while the thread runs.
    suspended: Rc<Suspended>,
    /// Lowest address and size.
    stack: (usize, usize),
    /// The word that Linux clears when the thread ends.
    exit_word: usize,
    joined: bool,
}

impl Thread {
    /// A thread that has not run yet; none if there is no memory for it.
    pub fn new(entry: Entry, stack: usize, id: u32) -> Option<Self> {
        let (cpu, size) = (cpu(), stack.max(SMALLEST).next_multiple_of(GUARD));
        let lowest = cpu.stacks.take(size)?;
        let create =
            next!(pthread_create: fn(*mut usize, *const libc::pthread_attr_t, *const c_void, *mut c_void) -> i32);
        let (mut attributes, mut handle) = (MaybeUninit::uninit(), 0);
        // SAFETY: the attributes are initialized first, and the stack is unused. While the selector is 1, `trap` answers glibc's system
        // calls and notes its `clone`, so that no real thread starts.
        let failed = unsafe {
            libc::pthread_attr_init(attributes.as_mut_ptr());
            libc::pthread_attr_setstack(attributes.as_mut_ptr(), lowest as *mut c_void, size);
            cpu.selector.as_ptr().write_volatile(1);
            let failed = create(&mut handle, attributes.as_ptr(), entry.function as *const c_void, entry.argument);
            cpu.selector.as_ptr().write_volatile(0);
            libc::pthread_attr_destroy(attributes.as_mut_ptr());
            failed
        };
        let Clone { args: [_, top, id_word, exit_word, thread, _], returns_to } =
            cpu.stacks.cloned.take().filter(|_| failed == 0)?;
        let top = top as *mut usize;
        // SAFETY: the words below `top` are the new stack's; `switch` pops the control words and six registers from them and returns into `begin`, which
        // returns to glibc. `id_word` is in the new control block.
        unsafe {
            top.sub(1).write(returns_to);
            top.sub(2).write(begin as *const () as usize);
            top.sub(9).write(FLOAT_CONTROL);
            (id_word as *mut u32).write(id);
        }
        let context = Cell::new(Context { stack: top.wrapping_sub(9) as usize, thread });
        let suspended = Rc::new(Suspended { context, lowest_address: lowest, is_in_call: Cell::new(false) });
        Some(Self { suspended, stack: (lowest, size), exit_word, joined: false })
    }

    /// Its `pthread_t`.
    pub fn handle(&self) -> usize {
        self.suspended.context.get().thread
    }

    pub fn suspended(&self) -> Weak<Suspended> {
        Rc::downgrade(&self.suspended)
    }

    /// Answers the thread's last request, and runs it to its next. The statics of its process must be in place.
    pub fn resume(&mut self, answer: i64, turn: &mut Turn) -> Request {
        let cpu = cpu();
        cpu.answer.set(answer);
        cpu.turn.set(*turn);
        cpu.watchdog.begin_turn(turn.ticks);
        if turn.hints > 0 {
            cpu.hints.arm(true);
        }
        self.suspended.enter();
        *turn = Turn { ticks: cpu.watchdog.ticks.get(), ..cpu.turn.get() };

        let request = cpu.request.take().unwrap_or(Request::Preempt);
        self.suspended.is_in_call.set(matches!(request, Request::Call { number, .. } if number != libc::SYS_exit));
        request
    }

    /// Marks the thread as ended, as Linux does. Returns the futex to wake.
    pub fn exit(&mut self) -> usize {
        // SAFETY: the word is in the control block, on a stack that is never unmapped.
        unsafe { (self.exit_word as *mut u32).write(0) };
        self.exit_word
    }

    /// Frees a thread that the guest has joined, so that glibc has forgotten it already.
    pub fn joined(mut self) {
        self.joined = true;
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.suspended.is_in_call.set(false);
        let join = next!(pthread_tryjoin_np: fn(usize, *mut *mut c_void) -> i32);
        // SAFETY: the word is in the control block. It is 0 once the thread has exited.
        let killed = !self.joined && unsafe { *(self.exit_word as *const u32) } != 0;
        // SAFETY: glibc takes the thread for ended and joinable, since `pthread_detach` never reaches it, and takes it off its list.
        let forgotten = self.joined || {
            self.exit();
            unsafe { join(self.handle(), std::ptr::null_mut()) == 0 }
        };
        let (stacks, mut unused) = (&cpu().stacks, forgotten.then_some(self.stack));
        if killed {
            let mut kept = stacks.killed.borrow_mut();
            kept.extend(unused);
            unused = (kept.len() > QUARANTINE).then(|| kept.pop_front()).flatten();
        }
        if let Some((lowest, size)) = unused {
            stacks.free.borrow_mut().entry(size).or_default().push(lowest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_of_the_switch_covers_its_last_instruction() {
        /// The code of `pop rbx; pop rbp; ret`.
        const ENDING: [u8; 3] = [0x5b, 0x5d, 0xc3];

        let start = switch as *const () as usize;
        // SAFETY: the code of a function is readable, and the search stops at its ending.
        let is_ending = |address: &usize| unsafe { (*address as *const [u8; 3]).read() } == ENDING;
        let ending = (start..start + 256).find(is_ending).unwrap();

        assert!(is_in_switch(ending + ENDING.len() - 1));
        assert!(!is_in_switch(start - 1));
    }
}
