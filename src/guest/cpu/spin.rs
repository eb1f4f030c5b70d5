//! Threads that run without calling their kernel. A timer ends them at a limit, and preempts those that only wait.
//!
//! The timer runs on real CPU time, so the place at which it interrupts must not matter. It single-steps the thread until registers and memory
//! repeat. Such a loop can end only by another thread's write, and any number of its rounds leaves the same state. The thread is then stepped
//! to an instruction that depends only on the loop and the simulated time, and preempted there.
//!
//! If only the instructions repeat, the loop counts or works. Stopping it is not deterministic, and serves only to find out which.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use libc::{REG_EFL, REG_RIP, REG_RSP, c_int, mcontext_t, siginfo_t, ucontext_t};

use super::hints::Loop;
use super::path::{self, Point};
use super::{Cpu, Fatal, Request, Turn, guest, heap, image, locks, thread, thread_pointer, trap};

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

/// One round of the loop in which a thread is stopped.
#[derive(Default, Clone, Copy)]
struct Round {
    steps: usize,
    fingerprint: u64,
    /// The loop, if its state does not repeat.
    suspect: Option<Loop>,
}

impl Round {
    fn of(points: &[Point]) -> Self {
        let fingerprint = points.iter().copied().map(path::fingerprint).fold(0, u64::wrapping_add);
        Self { steps: points.len(), fingerprint, suspect: None }
    }
}

/// A check whether a thread that was stopped in a loop is still in it.
#[derive(Clone, Copy)]
pub(super) struct Recheck {
    steps: usize,
    /// What the fingerprints of these steps add up to if it is.
    expected: u64,
    /// Of its turn, which has 0 for both meanwhile.
    spins: u32,
    hints: u32,
}

#[derive(Default, Clone, Copy)]
pub(super) enum Probe {
    #[default]
    Off,
    /// Steps until the state is this one again.
    Round { registers: [i64; 18], progress: [u32; 4], stack: u32, rest: u32 },
    /// The state gives no place to stop. Steps on, to see whether the instructions repeat.
    Path,
    /// Steps to the point, for at most so many instructions.
    Approach(Point, usize),
    /// Steps through the first rounds after a stop.
    Recheck(Recheck),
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
    quiet: Cell<(u32, [u32; 4])>,
    /// Whether the turn began in a loop, so that the next is probed at once.
    is_eager: Cell<bool>,
    /// The loop that the turn's last probe has seen.
    latest_loop: Cell<Option<Loop>>,
    round: Cell<Round>,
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
            is_eager: Cell::new(false),
            latest_loop: Cell::new(None),
            round: Cell::default(),
            probe: Cell::default(),
            points: Vec::with_capacity(LONGEST).into(),
        }
    }

    pub fn begin_turn(&self, ticks: u32) {
        self.ticks.set(ticks);
        self.quiet.take();
        self.is_eager.take();
        self.latest_loop.take();
        self.probe.take();
    }
}

/// Changes whenever the thread allocates, frees, reads a clock or traps at a hint.
fn progress(cpu: &Cpu) -> [u32; 4] {
    let turn = cpu.turn.get();
    [turn.clocks[0] as u32, turn.fuel, turn.hints, cpu.heap.uses.get()]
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

/// Whether a tick beyond the limit ends the thread. It has come at `address`, and outside of any handler or probe if
/// `is_free`.
///
/// The report names the loop by a backtrace, which cannot begin in a switch of stacks or in the return from a handler.
/// So the watchdog waits up to one second for a tick at another place.
fn is_time_to_fail(ticks_beyond_limit: u32, is_free: bool, address: usize) -> bool {
    let has_backtrace = is_free && !thread::is_in_switch(address) && !trap::is_signal_return(address);
    has_backtrace || ticks_beyond_limit > TICKS_PER_SECOND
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
        (Probe::Stopping | Probe::Locks(_) | Probe::Recheck(_), _)
            | (Probe::Round { .. } | Probe::Path | Probe::Approach(..), false)
    ) {
        return;
    }
    dog.ticks.update(|ticks| ticks + 1);
    if dog.ticks.get() > dog.limit.get() {
        let address = context.gregs[REG_RIP as usize] as usize;
        if is_time_to_fail(dog.ticks.get() - dog.limit.get(), free, address) {
            cpu.fail(Fatal::Spin(dog.latest_loop.get()));
        }
        return;
    }
    if !free {
        return;
    }
    let (progress, (quiet, before)) = (progress(cpu), dog.quiet.get());
    let quiet = if progress == before { quiet + 1 } else { 1 };
    dog.quiet.set((quiet, progress));
    dog.probe.take();
    // Stepping is slow, so real work is probed after 8 ticks, 32, 128 and so on.
    let due = if quiet < 8 { dog.is_eager.get() } else { quiet.is_power_of_two() && quiet.ilog2() % 2 == 1 };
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
                return if points.len() < LONGEST { probe } else { examine(cpu, points) };
            }
            if shared != rest(cpu) {
                return Probe::Path;
            }
            cpu.watchdog.round.set(Round::of(points));
            if let Some(point) = choose(points, cpu.turn.get().clocks[0]) {
                return Probe::Approach(point, points.len());
            }
            points.clear();
            Probe::Path
        }
        Probe::Path if cpu.watchdog.quiet.get().1 == progress(cpu) => {
            let points = &mut *cpu.watchdog.points.borrow_mut();
            if points.len() == LONGEST {
                return examine(cpu, points);
            }
            points.push(here);
            probe
        }
        Probe::Recheck(recheck) => step_recheck(cpu, recheck, here),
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

/// Notes the loop of a path whose state does not repeat, and stops the thread in it if the turn asks for that.
fn examine(cpu: &Cpu, points: &mut [Point]) -> Probe {
    let dog = &cpu.watchdog;
    let round = path::period(points).map(|period| Round::of(&points[..period]));

    // One more point shows where the last instruction of the round leads.
    let length = round.map_or(points.len(), |round| round.steps + 1);
    let Some((jump, found)) = path::backward_jump(&mut points[..length]) else { return Probe::Off };
    dog.latest_loop.set(Some(found));

    let is_due = (1..=dog.quiet.get().0).contains(&cpu.turn.get().suspect_after);
    match round {
        Some(round) if is_due && !cpu.hints.was_tried(found) => {
            dog.round.set(Round { suspect: Some(found), ..round });
            Probe::Approach(jump, round.steps)
        }
        _ => Probe::Off,
    }
}

/// Threads that hand a lock back and forth are stopped again and again, but each time in a new wait.
fn step_recheck(cpu: &Cpu, mut recheck: Recheck, here: Point) -> Probe {
    recheck.steps -= 1;
    recheck.expected = recheck.expected.wrapping_sub(path::fingerprint(here));
    if recheck.steps > 0 {
        return Probe::Recheck(recheck);
    }

    if recheck.expected == 0 {
        cpu.turn.update(|turn| Turn { spins: recheck.spins, ..turn });
    } else {
        cpu.turn.update(|turn| Turn { hints: recheck.hints, ..turn });
        cpu.hints.arm(recheck.hints > 0);
    }
    Probe::Off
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
    let round = cpu.watchdog.round.get();
    cpu.ask(round.suspect.map_or(Request::Spin, Request::Suspect));

    // Two rounds, since the first may still use a value that was read before the stop.
    let turn = cpu.turn.get();
    let expected = round.fingerprint.wrapping_mul(2);
    let recheck = Recheck { steps: 2 * round.steps, expected, spins: turn.spins, hints: turn.hints };
    cpu.watchdog.probe.set(Probe::Recheck(recheck));
    cpu.watchdog.is_eager.set(true);
    cpu.turn.set(Turn { spins: 0, hints: 0, ..turn });
    // SAFETY: as above.
    unsafe { (*context).uc_mcontext.gregs[REG_EFL as usize] |= STEP };
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An address outside of the simulator's own code.
    const IN_GUEST: usize = 0x1000;

    #[test]
    fn the_first_tick_with_a_backtrace_ends_a_thread_beyond_its_limit() {
        assert!(is_time_to_fail(1, true, IN_GUEST));
    }

    #[test]
    fn ticks_without_a_backtrace_spare_a_thread_for_only_one_second() {
        let in_switch = thread::switch as *const () as usize;

        for (is_free, address) in [(true, in_switch), (false, IN_GUEST)] {
            assert!(!is_time_to_fail(1, is_free, address));
            assert!(!is_time_to_fail(TICKS_PER_SECOND, is_free, address));
            assert!(is_time_to_fail(TICKS_PER_SECOND + 1, is_free, address));
        }
    }
}
