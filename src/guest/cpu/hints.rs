//! Spin hints: instructions that a thread runs while it waits for another. They are overwritten so that they trap, and a turn ends after
//! a fixed number of them. No timer takes part, so a loop that counts its rounds reaches the same count in every run.
//!
//! Every `pause` is a hint, and so is the jump of a loop that an earlier start of the run has found to wait. A trap costs microseconds, so
//! the instructions are restored for a turn that does not count hints.

use std::cell::{Cell, OnceCell};
use std::ffi::c_void;

use libc::{REG_EFL, REG_RIP, c_int, siginfo_t, ucontext_t};

use super::code::{self, Jump};
use super::spin::STEP;
use super::{Request, cpu, guest, locks, trap};

/// An opcode that raises SIGILL in 64-bit mode.
const INVALID: u8 = 0x06;
const PAGE: usize = 4096;

/// A loop, as the offset of its backward jump in the program.
pub type Loop = u32;

struct Hint {
    address: usize,
    first_byte: u8,
    effect: Jump,
}

#[derive(Default)]
pub(super) struct Hints {
    /// Sorted by address.
    all: OnceCell<Vec<Hint>>,
    /// The loops that earlier starts of the run have tried.
    tried: OnceCell<Vec<Loop>>,
    armed: Cell<bool>,
}

impl Hints {
    /// Makes the hints trap, or restores them.
    pub fn arm(&self, armed: bool) {
        let Some(all) = self.all.get() else { return };
        if self.armed.replace(armed) == armed {
            return;
        }

        for hint in all {
            let byte = if armed { INVALID } else { hint.first_byte };
            // SAFETY: the page is writable, an instruction begins here, and `on_hint` has that instruction's effect.
            unsafe { (hint.address as *mut u8).write_volatile(byte) };
        }
    }

    pub fn was_tried(&self, found: Loop) -> bool {
        self.tried.get().is_some_and(|tried| tried.contains(&found))
    }

    fn effect_at(&self, address: usize) -> Option<Jump> {
        let all = self.all.get()?;
        let index = all.binary_search_by_key(&address, |hint| hint.address).ok()?;
        Some(all[index].effect)
    }
}

/// Finds the program's hints, once. `waiting` are the loops that are hints too, and `working` those that were found not to wait.
pub fn find_hints(waiting: &[Loop], working: &[Loop]) {
    let hints = &cpu().hints;
    // A debugger would stop at each trap.
    if hints.all.get().is_some() || !cpu().watchdog.may_step.get() {
        return;
    }

    let mut found: Vec<(usize, Jump)> = code::pauses().into_iter().map(|address| (address, Jump::PAUSE)).collect();
    for offset in waiting {
        // The plan of another build can name any address.
        let address = code::base() + *offset as usize;
        if let Some(jump) = code::instruction_at(address).and_then(|bytes| Jump::decode(|at| bytes[at])) {
            found.push((address, jump));
        }
    }
    found.sort_by_key(|(address, _)| *address);

    let mut all = Vec::new();
    for (address, effect) in found {
        let protection = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
        // SAFETY: the address is in the program's code, which stays readable and executable.
        unsafe {
            if libc::mprotect((address / PAGE * PAGE) as *mut c_void, PAGE, protection) == 0 {
                all.push(Hint { address, first_byte: *(address as *const u8), effect });
            }
        }
    }
    hints.all.get_or_init(|| all);
    hints.tried.get_or_init(|| [waiting, working].concat());
}

/// Runs on the guest's stack, which keeps the signal frame while other threads run. The test's own code comes here too.
pub(super) unsafe extern "C" fn on_hint(signal: c_int, info: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel gives the interrupted context, and restores it when this returns.
    let address = unsafe { (*context).uc_mcontext.gregs[REG_RIP as usize] } as usize;
    let Some(effect) = cpu().hints.effect_at(address) else {
        // SAFETY: the arguments are the kernel's.
        return unsafe { trap::on_fault(signal, info, context) };
    };
    if let Some(cpu) = guest().filter(|cpu| cpu.turn.get().hints == 0) {
        return cpu.hints.arm(false);
    }

    // SAFETY: as above.
    let context = unsafe { &mut (*context).uc_mcontext };
    context.gregs[REG_RIP as usize] += effect.offset(context.gregs[REG_EFL as usize]);

    let Some(cpu) = guest() else { return };
    let mut turn = cpu.turn.get();
    turn.hints -= 1;
    cpu.turn.set(turn);

    if turn.hints == 0 {
        context.gregs[REG_EFL as usize] &= !STEP;
        cpu.ask(Request::Yield);
        locks::resume(cpu, context);
    }
}
