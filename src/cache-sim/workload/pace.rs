//! When a client takes its next step: steadily, or in bursts around the faults.
//!
//! An operation takes milliseconds and a client thinks for a second. So under a steady load most faults meet no operation, and most
//! operations meet no fault.

use std::sync::Mutex;
use std::time::Duration;

use crate::base::{Stream, lock};
use crate::oracle::deadlines::{RESPONSE, SHORT};
use crate::rt::chan::Notify;
use crate::rt::time::{Instant, sleep, timeout, timeout_at};
use crate::scenario::usage::Pace;

/// Between bursts, a client thinks at least so many times as long.
const TRICKLE: u32 = 8;
/// The steps of a client in one burst.
const BURST: u32 = 3;
/// Within a burst, a client thinks for this fraction of its time.
const HASTE: u32 = 16;
/// On average a client joins one burst in so many think times, so that a dense storm does not get a dense load.
const BURST_EVERY: u32 = 8;
/// Bursts that a rested client can join in a row.
const SAVED_BURSTS: u32 = 3;

/// Tells all clients of a run when to work.
#[derive(Default)]
pub(crate) struct Pacer {
    pace: Mutex<Pace>,
    bursts: Notify,
}

impl Pacer {
    pub fn set(&self, pace: Pace) {
        *lock(&self.pace) = pace;
        self.burst();
    }

    fn is_steady(&self) -> bool {
        *lock(&self.pace) != Pace::AroundFaults
    }

    /// A fault has just begun.
    pub fn strike(&self) {
        let pace = *lock(&self.pace);
        self.set(if pace == Pace::SteadyUntilFault { Pace::AroundFaults } else { pace });
    }

    /// Something is about to happen to the cluster, or just has.
    pub fn burst(&self) {
        self.bursts.notify_waiters();
    }

    /// How long a burst begins before its fault: from half a millisecond to a quarter of a second. None under a steady load.
    pub fn lead(&self, rng: &mut Stream) -> Option<Duration> {
        let longest = SHORT / (1 << rng.range(2..=10));
        (!self.is_steady()).then(|| rng.duration(longest / 2, longest))
    }

    /// Waits for up to three bursts, so that a fault comes while the caller has a file open.
    pub(super) async fn linger(&self, rng: &mut Stream, is_over: impl Fn() -> bool) {
        for _ in 0..rng.range(1..=3) {
            if is_over() || timeout(RESPONSE / 2, self.bursts.notified()).await.is_err() {
                return;
            }
        }
    }
}

/// The pauses of one program.
pub(super) struct Pauses<'a> {
    pacer: &'a Pacer,
    think: (Duration, Duration),
    /// What the pauses between bursts are multiples of.
    unit: Duration,
    /// Of the current burst.
    steps_left: u32,
    /// When it has rested from all its bursts.
    rested_at: Instant,
}

impl<'a> Pauses<'a> {
    /// It begins with a long burst, so that the first fault finds files.
    pub fn new(pacer: &'a Pacer, think: (Duration, Duration), programs: u32) -> Self {
        // Quick or many clients make the bursts denser, and not the whole load.
        let unit = ((think.0 + think.1) / 2).max(SHORT * programs.max(3) / 5);
        Self { pacer, think, unit, steps_left: BURST * SAVED_BURSTS, rested_at: Instant::now() }
    }

    /// Waits until the next step is due.
    pub async fn wait(&mut self, rng: &mut Stream) {
        let think = rng.duration(self.think.0, self.think.1);
        if self.pacer.is_steady() {
            return sleep(think).await;
        }
        if self.steps_left > 0 {
            self.steps_left -= 1;
            return sleep(think / HASTE).await;
        }

        let due = Instant::now() + rng.duration(self.unit / 4, self.unit * 7 / 4) * TRICKLE;
        while timeout_at(due, self.pacer.bursts.notified()).await.is_ok() {
            if self.pacer.is_steady() || self.join_burst() {
                return;
            }
        }
    }

    fn join_burst(&mut self) -> bool {
        let rest = self.unit * BURST_EVERY;
        let now = Instant::now();
        if self.rested_at >= now + rest * SAVED_BURSTS {
            return false;
        }

        self.rested_at = self.rested_at.max(now) + rest;
        self.steps_left = BURST - 1;
        true
    }
}
