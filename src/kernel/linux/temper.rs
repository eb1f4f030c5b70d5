//! The rare behaviours of a scheduler. Each is on in a quarter of the processes, since a common one can hide a rare bug.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use stormglass_lab::base::{SimTime, Stream};

/// Searches for a lock in one process. Each costs up to some milliseconds of real time.
const SEARCHES: u32 = 200;
/// Between two delays, the process runs for so many times as long as the first took.
const DELAYS_APART: u32 = 4;

pub struct Temper {
    chance: RefCell<Stream>,
    /// From when a thread may be delayed again; never, unless the machine is busy.
    busy_from: Cell<SimTime>,
    wakes_spuriously: bool,
    searches: Cell<u32>,
}

impl Temper {
    pub(super) fn new(mut chance: Stream) -> Self {
        let [busy, wakes_spuriously, searches] = std::array::from_fn(|_| chance.ratio(1, 4));
        let busy_from = Cell::new(if busy { SimTime::ZERO } else { SimTime::NEVER });
        Self {
            chance: chance.into(),
            busy_from,
            wakes_spuriously,
            searches: Cell::new(if searches { SEARCHES } else { 0 }),
        }
    }

    /// How long a preempted thread waits for a CPU of a busy machine: 131 µs to 17 ms.
    pub fn delay(&self, now: SimTime) -> Option<Duration> {
        let mut chance = self.chance.borrow_mut();
        (now >= self.busy_from.get() && chance.ratio(1, 8)).then(|| {
            let delay = Duration::from_nanos(1 << chance.range(17..=24));
            self.busy_from.set(now + delay * (1 + DELAYS_APART));
            delay
        })
    }

    /// Whether a wait on a futex returns without a wake-up, as futex(2) allows.
    pub fn wakes_spuriously(&self) -> bool {
        self.wakes_spuriously && self.chance.borrow_mut().ratio(1, 16)
    }

    /// After which atomic instruction a thread that has had so many turns is preempted; 0 for none.
    pub fn atomics(&self, turns: u64) -> u32 {
        let mut chance = self.chance.borrow_mut();
        if self.searches.get() == 0 || !chance.ratio(4, 4 + turns) {
            return 0;
        }
        self.searches.update(|left| left - 1);
        chance.range(1..=8) as u32
    }
}
