//! When unsynced changes become durable by themselves. No timer runs: each use of a disk first catches up with the time.

use std::collections::VecDeque;
use std::time::Duration;

use crate::base::SimTime;

/// Linux looks every 5 s for pages that have been dirty for 30 s.
const LOOKS_PER_DELAY: u32 = 6;

pub(super) struct Flusher {
    delay: Duration,
    /// The last change that each of the next flushes covers.
    due: VecDeque<(SimTime, u64)>,
    /// The time of the last call. Every change since was made at that time.
    last_call: SimTime,
    /// The last change that is in `due`, or was.
    noted: u64,
    /// The last change that was flushed.
    pub flushed: u64,
}

impl Flusher {
    pub const fn new(delay: Duration) -> Self {
        Self { delay, due: VecDeque::new(), last_call: SimTime::ZERO, noted: 0, flushed: 0 }
    }

    /// The disk has another file system now, whose changes have numbers of their own.
    pub fn restart(&mut self, now: SimTime) {
        *self = Self { last_call: now, ..Self::new(self.delay) };
    }

    /// Notes the changes up to `seq`. Returns the last change that must be flushed now, unless a fault `holds` the flush.
    pub fn advance(&mut self, now: SimTime, seq: u64, holds: bool) -> Option<u64> {
        if seq > self.noted {
            let period = (SimTime::ZERO + self.delay / LOOKS_PER_DELAY).0.max(1);
            let at = SimTime((self.last_call + self.delay).0.div_ceil(period).saturating_mul(period));

            self.due.pop_back_if(|(last, _)| *last == at);
            self.due.push_back((at, seq));
            self.noted = seq;
        }
        self.last_call = now;

        let before = self.flushed;
        while let Some((_, covered)) = self.due.pop_front_if(|(at, _)| !holds && *at <= now) {
            self.flushed = covered;
        }
        (self.flushed > before).then_some(self.flushed)
    }
}
