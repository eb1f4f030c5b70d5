//! Preemption around locks. An uncontended lock makes no call, so the thread is single-stepped to an atomic instruction that the seed
//! chooses, and preempted after it.
//!
//! A step costs microseconds, so the search is short. Steps in glibc are counted apart: their number can depend on the test's addresses.

use libc::{REG_EFL, REG_RIP, c_int, mcontext_t, siginfo_t, ucontext_t};

use super::spin::{Probe, STEP, on_step};
use super::{Cpu, Request, heap, trap};

/// Instructions of the program after which a search ends, and as many in one call of a library.
const LONGEST: u32 = 3000;

#[derive(Clone, Copy)]
pub(super) struct Search {
    /// The atomic instructions to go, with the last.
    atomics: u32,
    own: u32,
    foreign: u32,
    last: usize,
}

/// From a guest thread at the start of a turn: begins the search that the turn asks for.
pub(super) fn begin(cpu: &Cpu) {
    let (atomics, dog) = (cpu.turn.get().atomics, &cpu.watchdog);
    if atomics > 0 && dog.may_step.get() && !std::thread::panicking() {
        dog.probe.set(Probe::Locks(Search { atomics, own: 0, foreign: 0, last: 0 }));
        // SAFETY: the flag only raises SIGTRAP, whose handler clears it again.
        unsafe { std::arch::asm!("pushfq", "or qword ptr [rsp], {}", "popfq", const STEP) };
    }
}

/// At the end of a signal handler in which a turn began: the search goes on in the interrupted code.
pub(super) fn resume(cpu: &Cpu, context: &mut mcontext_t) {
    if matches!(cpu.watchdog.probe.get(), Probe::Locks(_)) {
        context.gregs[REG_EFL as usize] |= STEP;
    }
}

/// Whether an instruction has the `lock` prefix, or is an `xchg` with memory. `byte` reads only as far as the instruction goes.
fn is_atomic(byte: impl Fn(usize) -> u8) -> bool {
    let mut at = usize::from(byte(0) == 0x66);
    if byte(at) == 0xf0 {
        return true;
    }
    at += usize::from(byte(at) & 0xf0 == 0x40);
    matches!(byte(at), 0x86 | 0x87) && byte(at + 1) < 0xc0
}

pub(super) fn step(cpu: &Cpu, mut search: Search, context: &mcontext_t) -> Probe {
    let here = context.gregs[REG_RIP as usize] as usize;
    // A string instruction traps after each byte.
    let repeats = std::mem::replace(&mut search.last, here) == here;
    if heap::is_own_code(here) {
        (search.own, search.foreign) = (search.own + 1, 0);
        // SAFETY: the program's code is readable, and this instruction is about to run.
        search.atomics -= u32::from(is_atomic(|at| unsafe { *((here + at) as *const u8) }));
    } else {
        search.foreign += 1;
    }
    if repeats || search.own.max(search.foreign) > LONGEST || std::thread::panicking() {
        Probe::Off
    } else if search.atomics > 0 {
        Probe::Locks(search)
    } else {
        // Other threads use this handler's stack too, so the switch is left to one that runs on the thread's own.
        trap::handle_for_guest(cpu, libc::SIGTRAP, after_atomic, 0);
        Probe::Stopping
    }
}

unsafe extern "C" fn after_atomic(_: c_int, _: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel gives the interrupted context, and restores it when this returns.
    let (cpu, context) = (super::cpu(), unsafe { &mut (*context).uc_mcontext });
    trap::handle_for_guest(cpu, libc::SIGTRAP, on_step, libc::SA_ONSTACK);
    context.gregs[REG_EFL as usize] &= !STEP;
    cpu.ask(Request::Preempt);
    resume(cpu, context);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn atomic_instructions_are_told_from_others() {
        for (text, code, atomic) in [
            ("lock cmpxchg [rdi], esi", &[0xf0, 0x0f, 0xb1, 0x37][..], true),
            ("lock inc word [rdi]", &[0x66, 0xf0, 0xff, 0x07], true),
            ("xchg [rdi], rax", &[0x48, 0x87, 0x07], true),
            ("xchg ecx, edx", &[0x87, 0xd1], false),
            ("mov [rdi], eax", &[0x89, 0x07], false),
            ("ret", &[0xc3], false),
        ] {
            assert_eq!(is_atomic(|at| code[at]), atomic, "{text}");
        }
    }
}
