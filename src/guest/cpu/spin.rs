//! Threads that run without calling their kernel. A timer ends them at a limit, and preempts those that only wait.
//!
//! The timer runs on real CPU time, so the place at which it interrupts must not matter. It single-steps the thread until registers and memory
//! repeat. Such a loop can end only by another thread's write, and any number of its rounds leaves the same state. The thread is then stepped
//! to an instruction that depends only on the loop and the simulated time, and preempted there.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use libc::{REG_EFL, REG_RIP, REG_RSP, c_int, mcontext_t, siginfo_t, ucontext_t};

use super::{Cpu, Fatal, Request, guest, heap, image, locks, thread_pointer, trap};

pub(super) const TICKS_PER_SECOND: u32 = 100;
/// The flag that raises SIGTRAP after each instruction.
pub(super) const STEP: i64 = 1 << 8;
/// Instructions in the longest loop that is recognized.
const LONGEST: usize = 10_000;
/// A larger heap is not compared.
const LARGEST: usize = 1 << 30;
/// A function may use so many bytes below its stack pointer.
const RED_ZONE: usize = 128;
/// The x87 and SSE registers in a signal frame.
const FLOATS: usize = 416;
/// A thread that is preempted so often in a row waits for good.
const MOST_SPINS: u32 = 12;

/// An instruction pointer and a stack pointer.
type Point = [i64; 2];

#[derive(Default, Clone, Copy)]
pub(super) enum Probe {
    #[default]
    Off,
    /// Steps until the state is this one again.
    Round { registers: [i64; 18], progress: [u32; 3], stack: u32, rest: u32 },
    /// Steps to the point, for at most so many instructions.
    Approach(Point, usize),
    /// Steps to an atomic instruction.
    Locks(locks::Search),
    /// It is there, and about to switch.
    Stopping,
}

pub(super) struct Watchdog {
    /// Ticks since the thread's last system call.
    pub ticks: Cell<u32>,
    pub limit: Cell<u32>,
    /// False under a debugger, which takes SIGTRAP for itself.
    pub may_step: Cell<bool>,
    /// Ticks in a row with this progress.
    quiet: Cell<(u32, [u32; 3])>,
    pub probe: Cell<Probe>,
    /// The round so far. It never grows beyond its first capacity: a handler must not allocate.
    points: RefCell<Vec<Point>>,
}

impl Watchdog {
    pub fn new() -> Self {
        Self {
            ticks: Cell::new(0),
            limit: Cell::new(0),
            may_step: Cell::new(false),
            quiet: Cell::default(),
            probe: Cell::default(),
            points: Vec::with_capacity(LONGEST).into(),
        }
    }

    pub fn begin_turn(&self, ticks: u32) {
        self.ticks.set(ticks);
        self.quiet.take();
        self.probe.take();
    }
}

/// Changes whenever the thread allocates, frees or reads a clock.
fn progress(cpu: &Cpu) -> [u32; 3] {
    [cpu.turn.get().clocks[0] as u32, cpu.turn.get().fuel, cpu.heap.uses.get()]
}

fn registers(context: &mcontext_t) -> [i64; 18] {
    std::array::from_fn(|register| context.gregs[register])
}

/// Continues a CRC-32C, at full speed in a debug build too.
///
/// # Safety
/// The range is readable, when widened to whole words.
unsafe fn checksum(mut sum: u32, range: Range<usize>) -> u32 {
    // SAFETY: as the caller promises; every processor with FSGSBASE has `crc32`.
    unsafe {
        std::arch::asm!("jmp 3f", "2: crc32 {sum:r}, qword ptr [{at}]", "add {at}, 8", "3: cmp {at}, {end}", "jb 2b",
            sum = inout(reg) sum, at = inout(reg) range.start & !7 => _, end = in(reg) range.end, options(nostack, readonly));
    }
    sum
}

/// A checksum of the thread's own state beside its general registers. Its stack pointer must be on its stack.
fn stack(context: &mcontext_t) -> u32 {
    let (floats, lowest) = (context.fpregs as usize, context.gregs[REG_RSP as usize] as usize - RED_ZONE);
    // SAFETY: the kernel gives the registers. The stack ends with the thread's local storage and its control block.
    unsafe { checksum(checksum(0, floats..floats + FLOATS), lowest..thread_pointer()) }
}

/// A checksum of the statics and the heap.
fn rest(cpu: &Cpu) -> u32 {
    let (statics, len) = image::statics();
    // SAFETY: both are mapped.
    unsafe { checksum(checksum(0, statics as usize..statics as usize + len), cpu.heap.range()) }
}

pub(super) unsafe extern "C" fn on_tick(_: c_int, _: *mut siginfo_t, context: *mut ucontext_t) {
    let Some(cpu) = guest() else { return };
    // SAFETY: the kernel gives the interrupted context, and restores it when this returns.
    let (dog, context) = (&cpu.watchdog, unsafe { &mut (*context).uc_mcontext });
    // Otherwise it has interrupted another handler, or a probe.
    let own_stack = cpu.running.get().1 + RED_ZONE..thread_pointer();
    let free =
        own_stack.contains(&(context.gregs[REG_RSP as usize] as usize)) && context.gregs[REG_EFL as usize] & STEP == 0;
    if matches!(
        (dog.probe.get(), free),
        (Probe::Stopping | Probe::Locks(_), _) | (Probe::Round { .. } | Probe::Approach(..), false)
    ) {
        return;
    }
    dog.ticks.update(|ticks| ticks + 1);
    if dog.ticks.get() > dog.limit.get() {
        return cpu.fail(Fatal::Spin);
    }
    if !free {
        return;
    }
    let (progress, (quiet, before)) = (progress(cpu), dog.quiet.get());
    let quiet = if progress == before { quiet + 1 } else { 1 };
    dog.quiet.set((quiet, progress));
    dog.probe.take();
    // Stepping is slow, so real work is probed after 8 ticks, 32, 128 and so on.
    let due = if quiet < 8 { cpu.turn.get().spins > 0 } else { quiet.is_power_of_two() && quiet.ilog2() % 2 == 1 };
    if due && dog.may_step.get() && cpu.heap.range().len() <= LARGEST {
        context.gregs[REG_EFL as usize] |= STEP;
        dog.points.borrow_mut().clear();
        dog.probe.set(Probe::Round { registers: registers(context), progress, stack: stack(context), rest: rest(cpu) });
    }
}

pub(super) unsafe extern "C" fn on_step(signal: c_int, info: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel gives both.
    let context = unsafe {
        if (*info).si_code != libc::TRAP_TRACE {
            return trap::on_fault(signal, info, context);
        }
        &mut (*context).uc_mcontext
    };
    let next = guest().map(|cpu| (cpu, step(cpu, context))).inspect(|(cpu, next)| cpu.watchdog.probe.set(*next));
    if matches!(next, None | Some((_, Probe::Off))) {
        context.gregs[REG_EFL as usize] &= !STEP;
    }
}

fn step(cpu: &Cpu, context: &mcontext_t) -> Probe {
    let (here, probe) = ([REG_RIP, REG_RSP].map(|register| context.gregs[register as usize]), cpu.watchdog.probe.get());
    match probe {
        Probe::Round { registers: first, progress: before, stack: own, rest: shared } if before == progress(cpu) => {
            let points = &mut *cpu.watchdog.points.borrow_mut();
            points.push(here);
            if first[REG_RIP as usize] != here[0] || first != registers(context) || own != stack(context) {
                return if points.len() < LONGEST { probe } else { Probe::Off };
            }
            let point = (shared == rest(cpu)).then(|| choose(points, cpu.turn.get().clocks[0])).flatten();
            point.map_or(Probe::Off, |point| Probe::Approach(point, points.len()))
        }
        Probe::Approach(point, _) if point == here => {
            // Other threads use this handler's stack too, so the switch is left to one that runs on the thread's own.
            trap::handle_for_guest(cpu, libc::SIGTRAP, on_stop, 0);
            Probe::Stopping
        }
        Probe::Approach(point, left) if left > 0 => Probe::Approach(point, left - 1),
        Probe::Locks(search) => locks::step(cpu, search, context),
        _ => Probe::Off,
    }
}

/// A point that a round passes once, wherever it began. It varies with the time, lest the thread always stop with a lock held.
fn choose(points: &mut [Point], now: u64) -> Option<Point> {
    points.sort_unstable();
    let fits = |same: &&[Point]| same.len() == 1 && heap::is_own_code(same[0][0] as usize);
    let mut fitting = points.chunk_by(PartialEq::eq).filter(fits).map(|same| same[0]);
    let drawn = (now.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize;
    fitting.nth(drawn.checked_rem(fitting.clone().count())?)
}

/// Runs on the guest's stack, which keeps the signal frame while other threads run.
unsafe extern "C" fn on_stop(_: c_int, _: *mut siginfo_t, context: *mut ucontext_t) {
    let cpu = super::cpu();
    trap::handle_for_guest(cpu, libc::SIGTRAP, on_step, libc::SA_ONSTACK);
    // SAFETY: as in `on_tick`.
    unsafe { (*context).uc_mcontext.gregs[REG_EFL as usize] &= !STEP };
    if cpu.turn.get().spins >= MOST_SPINS {
        return cpu.fail(Fatal::Stuck);
    }
    cpu.ask(Request::Spin);
}
