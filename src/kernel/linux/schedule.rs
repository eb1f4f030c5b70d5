//! When a thread gives way to the others, and how much simulated time its work takes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::{SimTime, Stream};
use stormglass_lab::rt::time::sleep;

use super::Process;
use super::temper::Temper;

/// The simulated time that a call takes, and an allocation or a reading of the clock. `stub/shortcuts.h` counts the same way.
const CALL: Duration = Duration::from_micros(1);
const STEP: Duration = Duration::from_nanos(50);
/// A process waits once it has used so much time without waiting.
const SLICE: Duration = Duration::from_millis(1);
/// Linux's default timer slack.
const SLACK: Duration = Duration::from_micros(50);
/// On Linux, a forked child gets a core at once, and is close to its `exec` before its parent has got far. Here
/// computing takes no time, so the parent waits this long for that, and the child is not preempted during its start.
pub(super) const TURN_OF_CHILD: Duration = Duration::from_micros(100);
const START_OF_CHILD: Duration = Duration::from_millis(2);
/// One child in so many gets no such turn, as on a busy machine.
const LATE_CHILDREN: u64 = 16;

pub struct Scheduler {
    pub chance: RefCell<Stream>,
    /// One turn in so many is cut short.
    calm: u64,
    pub temper: Temper,
    /// The latest reading of the monotonic clock on its host, in nanoseconds.
    pub reading: Rc<Cell<u64>>,
    /// How late its timeouts end.
    pub(super) slack: Duration,
    busy_until: Cell<SimTime>,
    /// Until this time, it is a forked child on its way to `exec`.
    starts_until: Cell<SimTime>,
}

impl Scheduler {
    pub(super) fn new(mut chance: Stream, temper: Stream, has_slack: bool, reading: Rc<Cell<u64>>) -> Self {
        Self {
            calm: 2 << chance.below(6),
            chance: chance.into(),
            temper: Temper::new(temper),
            reading,
            slack: if has_slack { SLACK } else { Duration::ZERO },
            busy_until: Cell::default(),
            starts_until: Cell::default(),
        }
    }

    /// For a forked child: draws whether it gets its turn at once.
    pub(super) fn draw_prompt_start(&self, now: SimTime) -> bool {
        let is_prompt = self.chance.borrow_mut().below(LATE_CHILDREN) != 0;
        if is_prompt {
            self.starts_until.set(now + START_OF_CHILD);
        }
        is_prompt
    }

    pub(super) fn end_start(&self) {
        self.starts_until.take();
    }

    pub(super) fn is_starting(&self, now: SimTime) -> bool {
        now < self.starts_until.get()
    }

    /// Whether a turn is cut short.
    pub fn preempts(&self) -> bool {
        self.chance.borrow_mut().below(self.calm) == 0
    }

    /// How many of the next turns, up to `most`, will not be cut short. It draws nothing.
    pub(super) fn calm_turns(&self, most: usize) -> usize {
        let mut chance = self.chance.borrow().clone();
        let mut turns = 0;
        while turns < most && chance.below(self.calm) != 0 {
            turns += 1;
        }
        turns
    }

    /// The time that the process has used without waiting.
    pub(super) fn owed(&self, now: SimTime) -> Duration {
        self.busy_until.get().since(now)
    }

    /// Lets the other threads run for 16 ns to 65 µs.
    pub async fn give_way(&self) {
        let pause = 16 << self.chance.borrow_mut().below(13);
        sleep(Duration::from_nanos(pause)).await;
    }

    /// As [`Self::give_way`], or for as long as a busy machine takes.
    pub async fn preempt(&self, now: SimTime, has_rivals: bool) {
        match self.temper.delay(now).filter(|_| has_rivals) {
            Some(delay) => sleep(delay).await,
            None => self.give_way().await,
        }
    }

    /// Counts the time of a call and of the steps before it. Without it, a loop of calls would stop the clock.
    pub async fn charge(&self, now: SimTime, steps: u32) {
        self.busy_until.update(|until| until.max(now) + CALL + STEP * steps);
        let owed = self.owed(now);
        if owed > SLICE {
            sleep(owed).await;
        }
    }
}

impl Process {
    /// Counts the readings of the host's other processes as its own work, so that their sum cannot outrun the clock.
    pub(super) fn owe_lead(&self) {
        let until = self.kernel.world.now() + self.lead();
        self.scheduler.busy_until.update(|own| own.max(until));
    }

    /// Waits for as long as `slow_cpu` adds to a call. Returns whether its host is slow.
    pub async fn wait_if_slow(&self) -> bool {
        let mean = self.kernel.reporter.slowness_of_call(self.host());
        if mean.is_zero() {
            return false;
        }

        let time = self.scheduler.chance.borrow_mut().duration(Duration::ZERO, 2 * mean);
        sleep(time).await;
        true
    }
}
