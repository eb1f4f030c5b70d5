//! The rare behaviours of a scheduler. Each is on in at most a quarter of the processes, since a common one can hide a rare bug.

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
    wakes_spuriously: Cell<bool>,
    /// Whether it has drawn the search for locks, and how many searches it has left. Its first turn with a rival decides that.
    likes_searches: Cell<bool>,
    searches: Cell<Option<u32>>,
}

impl Temper {
    pub(super) fn new(mut chance: Stream) -> Self {
        let [busy, wakes_spuriously, likes_searches] = std::array::from_fn(|_| chance.ratio(1, 4));
        let busy_from = Cell::new(if busy { SimTime::ZERO } else { SimTime::NEVER });
        Self {
            chance: chance.into(),
            busy_from,
            wakes_spuriously: Cell::new(wakes_spuriously),
            likes_searches: Cell::new(likes_searches),
            searches: Cell::new(None),
        }
    }

    /// Takes the behaviours that a new process with this stream would have.
    pub(super) fn draw_again(&self, chance: Stream) {
        let new = Self::new(chance);

        self.chance.swap(&new.chance);
        self.busy_from.swap(&new.busy_from);
        self.wakes_spuriously.swap(&new.wakes_spuriously);
        self.likes_searches.swap(&new.likes_searches);
        self.searches.take();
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
        self.wakes_spuriously.get() && self.chance.borrow_mut().ratio(1, 16)
    }

    /// The searches of one process can cost more than all else in a run. So the n-th process with several threads gets them
    /// n times less often than the first, and a storm with many restarts spends its time on its faults.
    fn draw_searches(&self, threaded_processes: &Cell<u64>) -> u32 {
        threaded_processes.update(|count| count + 1);
        let searches = self.likes_searches.get() && self.chance.borrow_mut().ratio(1, threaded_processes.get());
        if searches { SEARCHES } else { 0 }
    }

    /// After which atomic instruction a thread that has had so many turns is preempted; 0 for none.
    /// `threaded_processes` counts the processes of the simulation that have asked this.
    pub fn atomics(&self, turns: u64, threaded_processes: &Cell<u64>) -> u32 {
        let left = self.searches.get().unwrap_or_else(|| self.draw_searches(threaded_processes));
        self.searches.set(Some(left));

        let mut chance = self.chance.borrow_mut();
        if left == 0 || !chance.ratio(4, 4 + turns) {
            return 0;
        }
        self.searches.set(Some(left - 1));
        chance.range(1..=8) as u32
    }
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::Seed;

    use super::*;

    #[test]
    fn later_processes_search_for_locks_less_often() {
        let mut seeds_with_searches = [0; 10];

        for seed in 0..2000 {
            let threaded_processes = Cell::new(0);
            for (count, process) in seeds_with_searches.iter_mut().zip(0..) {
                let temper = Temper::new(Seed(seed).stream("temper", process));
                *count += u32::from(temper.atomics(0, &threaded_processes) > 0);
            }
        }
        assert!((440..560).contains(&seeds_with_searches[0]), "{seeds_with_searches:?}");
        assert!((25..80).contains(&seeds_with_searches[9]), "{seeds_with_searches:?}");
    }
}
