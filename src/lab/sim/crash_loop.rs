//! Recognizes a program that keeps crashing. Its host may crash, so the test passes, although the service never came back.

use std::time::Duration;

use crate::base::SimTime;

/// So many crashes in a row are a loop.
pub(super) const CRASH_LOOP: usize = 3;
/// A program has not recovered before it has run for so long.
const SHORTEST_RECOVERY: Duration = Duration::from_secs(1);

/// The crashes of a host's program since it last recovered.
#[derive(Default)]
pub(super) struct CrashStreak {
    /// How long each of the crashed processes ran.
    uptimes: Vec<Duration>,
    /// When the latest process started; none once it has crashed.
    started: Option<SimTime>,
}

impl CrashStreak {
    pub fn note_start(&mut self, now: SimTime) {
        if self.has_recovered(now) {
            self.uptimes.clear();
        }
        self.started = Some(now);
    }

    pub fn note_crash(&mut self, now: SimTime) {
        if let Some(started) = self.started.take() {
            self.uptimes.push(now.since(started));
        }
    }

    pub fn is_loop(&self, now: SimTime) -> bool {
        self.uptimes.len() >= CRASH_LOOP && !self.has_recovered(now)
    }

    /// Whether the latest process has lived twice as long as each of the last two that crashed.
    fn has_recovered(&self, now: SimTime) -> bool {
        let longest = self.uptimes.iter().rev().take(2).max().copied().unwrap_or_default();
        let recovery = SHORTEST_RECOVERY.max(2 * longest);
        self.started.is_some_and(|started| now.since(started) > recovery)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A program that crashes after each of these uptimes, and restarts a second later. Returns the second of its last start too.
    fn crashing_after(uptimes: &[u64]) -> (CrashStreak, u64) {
        let mut streak = CrashStreak::default();
        let mut second = 0;
        for uptime in uptimes {
            streak.note_start(SimTime::from_secs(second));
            streak.note_crash(SimTime::from_secs(second + uptime));
            second += uptime + 1;
        }
        streak.note_start(SimTime::from_secs(second));
        (streak, second)
    }

    #[test]
    fn a_loop_lasts_until_a_process_outlives_the_crashed_ones() {
        for (uptimes, last_uptime, is_loop) in [
            (&[100, 0, 0][..], 0, true),
            (&[100, 0, 0], 2, false),
            (&[100, 0], 0, false),
            (&[100, 5, 5, 5], 4, true),
            (&[100, 5, 5, 5], 11, false),
        ] {
            let (streak, started) = crashing_after(uptimes);
            assert_eq!(streak.is_loop(SimTime::from_secs(started + last_uptime)), is_loop, "{uptimes:?}");
        }
    }

    #[test]
    fn a_restart_by_a_fault_neither_ends_nor_revives_a_loop() {
        for (killed_after, is_loop) in [(1, true), (60, false)] {
            let (mut streak, started) = crashing_after(&[0, 0, 0]);
            let restarted = SimTime::from_secs(started + killed_after);
            streak.note_start(restarted);
            assert_eq!(streak.is_loop(restarted), is_loop);
        }
    }
}
