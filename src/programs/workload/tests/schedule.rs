//! When the passes begin during the load. A pass takes milliseconds, so it meets a fault only if it is aimed at one.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_lab::Sim;

use crate::runner::SLICE;

/// A pass takes little simulated time and much CPU time, so a load has only about so many of each kind.
const PASSES_PER_LOAD: usize = 5;
/// A large suite runs less often, so that a load has about so many calls. CPU time would not be the same in a replay.
const CALLS_PER_LOAD: usize = 500;

pub fn passes_per_load(calls: usize) -> usize {
    (CALLS_PER_LOAD / calls.max(1)).clamp(1, PASSES_PER_LOAD)
}

pub struct Schedule {
    /// How long after the start of the command its first call begins.
    start_up: Duration,
    period: Duration,
    /// Passes also come at this pace, since a fault that waits for a message needs one.
    next_regular: Duration,
    aimed: BTreeSet<Duration>,
    /// No pass is aimed into a fault that begins earlier.
    next_within_fault: Duration,
}

impl Schedule {
    /// Call it when the load begins. `delays_of_calls` count from the start of the command.
    pub fn new(sim: &Sim, delays_of_calls: &[Duration], end_of_load: Duration) -> Self {
        let passes = passes_per_load(delays_of_calls.len());
        let mut rng = sim.chance("passes of the tests");
        let mut faults = sim.times_of_coming_faults();
        rng.shuffle(&mut faults);

        // Each of these faults falls between two calls of a pass.
        let mut aimed = BTreeSet::new();
        for fault in faults.into_iter().take(passes / 2) {
            let (Some(first), Some(last)) = (delays_of_calls.first(), delays_of_calls.last()) else { break };
            let delay = rng.duration(*first, *last);
            aimed.extend(fault.checked_sub(delay).filter(|start| *start > sim.now()));
        }

        Self {
            start_up: delays_of_calls.first().copied().unwrap_or_default(),
            period: end_of_load.saturating_sub(sim.now()) / passes as u32,
            // A fault can wait only for a message that comes after the very start of the load.
            next_regular: sim.now() + SLICE,
            aimed,
            next_within_fault: Duration::ZERO,
        }
    }

    pub fn aimed(&self) -> Vec<Duration> {
        self.aimed.iter().copied().collect()
    }

    /// A fault begins now. Returns the start of a pass whose calls come in the middle of it, if one is due.
    pub fn aim_into_fault(&mut self, now: Duration, lasting: Duration) -> Option<Duration> {
        if now < self.next_within_fault {
            return None;
        }

        let start = now + (lasting / 2).saturating_sub(self.start_up);
        self.next_within_fault = now + self.period;
        self.aimed.insert(start);
        Some(start)
    }

    pub fn is_due(&self, now: Duration) -> bool {
        match self.aimed.first() {
            Some(start) if *start <= now => true,
            // A regular pass would still run when the aimed one is due.
            Some(start) if *start <= now + 2 * self.start_up + SLICE => false,
            _ => now >= self.next_regular,
        }
    }

    pub fn note_start(&mut self, now: Duration) {
        self.aimed.retain(|start| *start > now);
        self.next_regular = now + self.period;
    }
}
