//! When a thread that spins lets the others run. Only one thread runs at a time, so it may wait for one that the simulation holds back.
//!
//! | loop | how it is stopped |
//! |---|---|
//! | has a spin hint | after a fixed number of hints; see `cpu::hints` |
//! | repeats its state | at a place that follows from the loop alone; see `cpu::spin` |
//! | counts, and has no hint | the run starts again with a [`Cut`], which makes its jump a hint |
//!
//! A timer cannot tell the last kind from real work. So a [`Trial`] lets the other threads run, and checks whether that ends the loop. The
//! trial depends on real time, so its run is discarded. Real work then runs as if there had been no trial.

use std::cell::Cell;
use std::time::Duration;

use stormglass_lab::rt::time::sleep;

use super::Linked;
use crate::Exit;
use crate::cpu::{self, Loop, Request, Turn};

/// Hints until a thread yields. The locks of std, crossbeam and parking_lot block after fewer, so tests reach that code too.
const FIRST_HINTS: u32 = 256;
/// Hints until it yields again. They take about a microsecond on a real CPU.
const NEXT_HINTS: u32 = 16;
/// Yields in a row until hints no longer trap: traps make a delay loop a hundred times as slow. The second bound holds while all
/// rivals spin too.
const MOST_YIELDS: u32 = 4096;
const MOST_MUTUAL_YIELDS: u32 = 512;
/// The time of a yield doubles so often, to 64 µs.
const DOUBLINGS: u32 = 6;

/// Ticks in one loop until its trial.
const TRIAL_AFTER: u32 = 32;
/// A loop is real work if it outlasts so many waits: 87 ms, which is more than any preemption.
const TRIAL_WAITS: u32 = 7;
/// A thread may leave an inner loop of real work by chance, but not so often in a row.
const TRIAL_EXITS: u32 = 4;
/// A run with so many cuts makes no more trials.
const MOST_TRIALS: usize = 16;

/// What an earlier start of the run has found out about a loop.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cut {
    /// Other threads do not end it.
    Works = 1,
    /// Other threads end it.
    Waits = 2,
    /// It reached the CPU limit while another thread could run. Threads then yield to each other without a bound.
    Starves = 3,
}

impl Cut {
    /// The cuts of executables have so many bits.
    const SHIFT: u32 = 48;

    /// As plans have it.
    const fn number(self, at: Loop) -> u64 {
        (self as u64) << Self::SHIFT | at as u64
    }

    fn loops(self, numbers: &[u64]) -> Vec<Loop> {
        let own = numbers.iter().filter(|number| *number >> Self::SHIFT == self as u64);
        own.map(|number| *number as Loop).collect()
    }
}

/// What the threads of a process wait for.
#[derive(Default)]
pub struct Rivals {
    /// Threads in a system call that may block.
    blocked: Cell<usize>,
    /// Threads that were stopped in a loop.
    spinning: Cell<usize>,
    may_try: Cell<bool>,
    /// Whether the run has a loop that is known to wait.
    has_waited: Cell<bool>,
    /// Whether it has a [`Cut::Starves`].
    has_starved: Cell<bool>,
}

impl Rivals {
    /// Serves a thread's system call.
    pub async fn during_call(&self, number: i64, call: impl Future<Output = i64>) -> i64 {
        let blocked = usize::from(number != libc::SYS_sched_yield);
        self.blocked.update(|count| count + blocked);
        let answer = call.await;
        self.blocked.update(|count| count - blocked);
        answer
    }
}

#[derive(Clone, Copy)]
struct Trial {
    of: Loop,
    /// How often the thread has left the loop right after the others ran.
    exits: u32,
}

/// What one thread has done in its latest turns.
#[derive(Default)]
pub struct Spinner {
    /// Stops in one loop; see [`Turn::spins`].
    pub spins: u32,
    /// Yields since it last did something else than spin.
    yields: u32,
    /// Whether its last turn ended with a yield.
    has_yielded: bool,
    /// The hints that its current turn began with.
    hints: u32,
    trial: Option<Trial>,
}

impl Spinner {
    pub const fn is_spinning(&self) -> bool {
        self.spins > 0 || self.has_yielded
    }

    /// The part of the thread's next turn that concerns loops.
    pub fn next_turn(&mut self, process: &Linked) -> Turn {
        if !process.has_rivals() {
            self.hints = 0;
            return Turn { spins: self.spins, ..Turn::default() };
        }

        self.hints = match (self.yields < process.most_yields(), self.has_yielded) {
            (false, _) => 0,
            (true, false) => FIRST_HINTS,
            (true, true) => NEXT_HINTS,
        };
        let suspect_after = match self.trial {
            Some(_) => 1,
            None if process.rivals.may_try.get() => TRIAL_AFTER,
            None => 0,
        };
        Turn { spins: self.spins, hints: self.hints, suspect_after, ..Turn::default() }
    }

    /// Notes how a turn has ended. Returns whether the thread has left the loop in which it was stopped before.
    pub fn end_turn(&mut self, process: &Linked, turn: &Turn, request: &Request) -> bool {
        let has_left = self.spins > 0 && turn.spins == 0;
        self.spins = if matches!(request, Request::Spin | Request::Suspect(_)) { turn.spins + 1 } else { 0 };

        self.has_yielded = matches!(request, Request::Yield);
        // A loop that allocates or reads the clock is preempted now and then, and is still the same loop.
        let may_still_spin = self.hints == 0 || turn.hints < self.hints;
        self.yields = match request {
            Request::Yield => self.yields + 1,
            Request::Preempt if may_still_spin => self.yields,
            _ => 0,
        };

        self.advance_trial(process, request, has_left);
        has_left
    }

    fn advance_trial(&mut self, process: &Linked, request: &Request, has_left: bool) {
        let suspect = if let Request::Suspect(found) = request { Some(*found) } else { None };
        let Some(trial) = &mut self.trial else {
            if let Some(of) = suspect {
                // The run may end before the trial does.
                process.kernel.reporter.needs_cut(Cut::Works.number(of));
                self.trial = Some(Trial { of, exits: 0 });
            }
            return;
        };

        trial.exits += u32::from(has_left);
        let is_in_loop = suspect == Some(trial.of);
        if is_in_loop && trial.exits < TRIAL_EXITS && self.spins <= TRIAL_WAITS {
            return;
        }

        let waits = trial.exits > 0 && self.spins <= TRIAL_WAITS;
        let cut = if waits { Cut::Waits } else { Cut::Works };
        process.kernel.reporter.needs_cut_instead(cut.number(trial.of));
        // Users see this only if the run cannot start again.
        process.kernel.reporter.mistake("the run has too many spin loops without `std::hint::spin_loop`".into());
        process.end(Exit::Signal(libc::SIGKILL));
    }

    /// Lets the other threads run after the thread was stopped in a loop.
    pub async fn give_way(&self, process: &Linked) {
        let spinning = &process.rivals.spinning;
        let all_rivals_spin = spinning.get() > 0 && spinning.get() == process.ready_rivals();
        let micros = if !self.has_yielded {
            // Each stop costs real time, so the waits grow fast: 90 s in all.
            4 << (2 * self.spins)
        } else if all_rivals_spin {
            1
        } else {
            1 << self.yields.min(DOUBLINGS)
        };

        spinning.update(|count| count + 1);
        sleep(Duration::from_micros(micros)).await;
        spinning.update(|count| count - 1);
    }
}

impl Linked {
    /// Prepares for spin loops, before the process gets another thread.
    pub(super) fn expect_rivals(&self) {
        let cuts = self.kernel.reporter.use_cuts_from(Cut::Works.number(0));
        let starving = Cut::Starves.loops(&cuts);
        let waiting = [Cut::Waits.loops(&cuts).as_slice(), &starving].concat();
        self.rivals.may_try.set(cuts.len() < MOST_TRIALS);
        self.rivals.has_waited.set(!waiting.is_empty());
        self.rivals.has_starved.set(!starving.is_empty());

        cpu::find_hints(&waiting, &Cut::Works.loops(&cuts));
    }

    /// How many other threads a real machine would run now.
    fn ready_rivals(&self) -> usize {
        self.threads.running().saturating_sub(1 + self.rivals.blocked.get())
    }

    /// How often in a row a thread may yield now.
    fn most_yields(&self) -> u32 {
        let ready = self.ready_rivals();
        if ready > 0 && self.rivals.has_starved.get() {
            u32::MAX
        } else if ready > self.rivals.spinning.get() || self.rivals.has_waited.get() {
            MOST_YIELDS
        } else if ready > 0 {
            MOST_MUTUAL_YIELDS
        } else {
            // A thread that this one has just woken still counts as blocked.
            1
        }
    }

    /// For a loop that has reached the CPU limit: asks for another start of the run if the simulation has held a thread back meanwhile.
    pub(super) fn retry_if_starved(&self, at: Loop) {
        let cut = Cut::Starves.number(at);
        let reporter = &self.kernel.reporter;
        if self.ready_rivals() > 0 && !reporter.use_cuts_from(Cut::Works.number(0)).contains(&cut) {
            reporter.needs_cut_instead(cut);
        }
    }
}
