//! Signal handlers. Linux's syscall user dispatch turns each system call of a guest into SIGSYS, and `rdtsc` raises SIGSEGV.

use std::arch::global_asm;
use std::io;

use libc::{
    REG_R8, REG_R9, REG_R10, REG_RAX, REG_RCX, REG_RDI, REG_RDX, REG_RIP, REG_RSI, c_int, siginfo_t, ucontext_t,
};

pub(super) use stormglass_kernel::real::raw;
use stormglass_lab::base::seed::mix;

use super::thread::{self, GUARD};
use super::{Cpu, Fatal, cpu, guest, hints, locks, spin, thread_pointer};

// The only instructions whose system calls are never trapped. Unwinders know a signal frame by exactly these bytes.
global_asm!(
    ".globl stormglass_sigreturn, stormglass_sigreturn_end",
    "nop",
    "stormglass_sigreturn:",
    ".byte 0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0", // mov rax, SYS_rt_sigreturn
    "syscall",
    "ud2",
    "stormglass_sigreturn_end:",
);

unsafe extern "C" {
    fn stormglass_sigreturn();
    fn stormglass_sigreturn_end();
}

const PR_SET_SYSCALL_USER_DISPATCH: usize = 59;
const SA_RESTORER: c_int = 0x0400_0000;
const FAULTS: [c_int; 3] = [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE];
/// Profilers use SIGPROF.
const TICK: c_int = libc::SIGVTALRM;
const SIGNAL_STACK: usize = 1 << 20;
/// The nanoseconds that a reading of the time stamp counter takes.
const COUNTER_STEP: u64 = 1000;

pub(super) type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut ucontext_t);

/// Whether the instruction at this address belongs to the return from a signal handler.
pub(super) fn is_signal_return(address: usize) -> bool {
    let start = stormglass_sigreturn as *const () as usize;
    let end = stormglass_sigreturn_end as *const () as usize;
    (start..end).contains(&address)
}

/// # Safety
/// As [`raw`].
unsafe fn checked(number: i64, [a, b, c, d, e]: [usize; 5]) -> io::Result<()> {
    // SAFETY: as the caller promises.
    let answer = unsafe { raw(number, [a, b, c, d, e, 0]) };
    if answer < 0 { Err(io::Error::from_raw_os_error(-answer as i32)) } else { Ok(()) }
}

/// None restores the default action.
fn handle(signal: c_int, handler: Option<Handler>, flags: c_int) -> io::Result<()> {
    // Without SA_NODEFER a handler that switches threads would leave its signal blocked.
    let flags = flags | libc::SA_SIGINFO | libc::SA_NODEFER | libc::SA_RESTART | SA_RESTORER;
    let action =
        [handler.map_or(0, |handler| handler as usize), flags as usize, stormglass_sigreturn as *const () as usize, 0];
    // SAFETY: `action` is the kernel's `struct sigaction`, with a mask of 8 bytes.
    unsafe { checked(libc::SYS_rt_sigaction, [signal as usize, action.as_ptr() as usize, 0, 8, 0]) }
}

/// [`handle`], from a guest thread.
pub(super) fn handle_for_guest(cpu: &Cpu, signal: c_int, handler: Handler, flags: c_int) {
    // SAFETY: the kernel reads the selector at each system call.
    unsafe {
        cpu.selector.as_ptr().write_volatile(0);
        let _ = handle(signal, Some(handler), flags);
        cpu.selector.as_ptr().write_volatile(1);
    }
}

fn trap_rdtsc(on: bool) -> io::Result<()> {
    let mode = if on { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: sets a flag of this thread.
    unsafe { checked(libc::SYS_prctl, [libc::PR_SET_TSC as usize, mode as usize, 0, 0, 0]) }
}

/// Installs the handlers, and switches the traps on for the calling thread.
pub(super) fn install() -> io::Result<()> {
    handle(libc::SIGSYS, Some(on_call), 0)?;
    handle(libc::SIGILL, Some(hints::on_hint), 0)?;
    handle(TICK, Some(spin::on_tick), libc::SA_ONSTACK)?;
    handle(libc::SIGTRAP, Some(spin::on_step), libc::SA_ONSTACK)?;
    FAULTS.into_iter().try_for_each(|signal| handle(signal, Some(on_fault), libc::SA_ONSTACK))?;

    let stack = [Vec::<u8>::with_capacity(SIGNAL_STACK).leak().as_ptr() as usize, 0, SIGNAL_STACK];
    // SAFETY: the signal stack is leaked.
    unsafe { checked(libc::SYS_sigaltstack, [stack.as_ptr() as usize, 0, 0, 0, 0])? };
    arm()
}

/// Switches the traps and the timer on for the calling thread. A fork has the handlers, but needs this again.
pub fn arm() -> io::Result<()> {
    let (from, to) = (stormglass_sigreturn as *const () as usize, stormglass_sigreturn_end as *const () as usize);
    let tick = 1_000_000_000 / spin::TICKS_PER_SECOND as usize;
    let (mut timer, period) = (0i32, [0, tick, 0, tick]);
    // SAFETY: the selector is leaked. `event` is a `struct sigevent` for this thread, and `period` an `itimerspec`.
    unsafe {
        checked(libc::SYS_prctl, [PR_SET_SYSCALL_USER_DISPATCH, 1, from, to - from, cpu().selector.as_ptr() as usize])?;
        let mut event = [0i32; 16];
        event[2..5].copy_from_slice(&[TICK, libc::SIGEV_THREAD_ID, libc::gettid()]);
        let clock = libc::CLOCK_THREAD_CPUTIME_ID as usize;
        checked(libc::SYS_timer_create, [clock, event.as_ptr() as usize, &raw mut timer as usize, 0, 0])?;
        checked(libc::SYS_timer_settime, [timer as usize, 0, period.as_ptr() as usize, 0, 0])?;
    }
    trap_rdtsc(true)
}

/// Runs on the guest's stack, which keeps the signal frame while other threads run.
unsafe extern "C" fn on_call(_: c_int, _: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel gives the interrupted context, and restores it when this returns.
    let context = unsafe { &mut (*context).uc_mcontext };
    let registers = &mut context.gregs;
    let args =
        [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(|register| registers[register as usize] as usize);
    let (number, returns_to) = (registers[REG_RAX as usize], registers[REG_RIP as usize] as usize);
    registers[REG_RAX as usize] = match guest() {
        Some(cpu) => cpu.call(number, args, true),
        None => while_creating(cpu(), number, args, returns_to),
    };
    if let Some(cpu) = guest() {
        locks::resume(cpu, context);
    }
}

/// Answers the system calls of glibc's `pthread_create` for [`thread::Thread::new`].
fn while_creating(cpu: &Cpu, number: i64, args: [usize; 6], returns_to: usize) -> i64 {
    match number {
        // glibc falls back to `clone`.
        libc::SYS_clone3 => -i64::from(libc::ENOSYS),
        libc::SYS_clone => {
            cpu.stacks.cloned.set(Some(thread::Clone { args, returns_to }));
            1
        }
        libc::SYS_rt_sigprocmask => 0,
        // SAFETY: glibc's own call, such as one for memory, made with the trap off.
        _ => unsafe {
            cpu.selector.as_ptr().write_volatile(0);
            let answer = raw(number, args);
            cpu.selector.as_ptr().write_volatile(1);
            answer
        },
    }
}

pub(super) unsafe extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel gives both.
    let (info, registers) = unsafe { (&*info, &mut (*context).uc_mcontext.gregs) };
    let at = registers[REG_RIP as usize] as usize;
    // SAFETY: a general protection fault (`SI_KERNEL`) comes from an instruction that was fetched; a later byte is read only if the
    // earlier ones say that it belongs to it.
    let begins = |bytes: &[u8]| bytes.iter().zip(at..).all(|(byte, at)| unsafe { *(at as *const u8) } == *byte);
    let mut reads_counter = [&[0x0f, 0x31][..], &[0x0f, 0x01, 0xf9]].into_iter();
    let length = reads_counter.find(|code| signal == libc::SIGSEGV && info.si_code == libc::SI_KERNEL && begins(code));
    let Some(length) = length.map(<[u8]>::len) else {
        let Some(cpu) = guest() else {
            // Not a guest's fault: it repeats with the default action.
            let _ = handle(signal, None, 0);
            return;
        };
        // SAFETY: every fault has an address.
        let overflow = cpu.running.get().1.wrapping_sub(unsafe { info.si_addr() } as usize) <= GUARD;
        return cpu.fail(if overflow { Fatal::StackOverflow } else { Fatal::Signal(signal) });
    };
    let counter = match guest() {
        Some(cpu) if at.wrapping_sub(cpu.vdso.get()) < 4 * 4096 => {
            return cpu.fail(Fatal::Vdso);
        }
        // A counter of 1 GHz. This handler is on the shared signal stack, so the thread must not be switched here: a loop of readings
        // alone moves the counter a microsecond at a time.
        Some(cpu) => {
            cpu.turn.update(|turn| super::Turn { clocks: turn.clocks.map(|clock| clock + COUNTER_STEP), ..turn });

            // A real counter never steps evenly, and the entropy source of aws-lc aborts if it does.
            let now = cpu.turn.get().clocks[0];
            now - mix(now) % COUNTER_STEP
        }
        None => {
            let _ = trap_rdtsc(false);
            // SAFETY: the instruction has no precondition.
            let counter = unsafe { std::arch::x86_64::_rdtsc() };
            let _ = trap_rdtsc(cpu().owner.get() == thread_pointer());
            counter
        }
    };
    (registers[REG_RAX as usize], registers[REG_RDX as usize]) = (i64::from(counter as u32), (counter >> 32) as i64);
    if length == 3 {
        registers[REG_RCX as usize] = 0;
    }
    registers[REG_RIP as usize] += length as i64;
}
