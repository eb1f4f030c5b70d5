//! The storm generator: when each kind of fault comes, and how long it lasts. The caller draws the fault itself.
//!
//! Every draw has an RNG stream of its own, named by its place in the plan, so that leaving one out changes no other.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use super::value::Span;
use crate::base::{Seed, Stream};

/// Mean seconds between two faults of one kind.
const PACES: [u32; 4] = [5, 12, 30, 60];
/// How much slower a whole storm may be: in most, a quorum must be able to work now and then.
const SLOWER: [u32; 4] = [1, 2, 4, 8];
/// The most quiet periods in a storm.
const CALMS: u64 = 2;
/// A fault lasts 2 to one of these powers of milliseconds, or up to twice that: from 32 ms to a minute.
const LASTS: (u64, u64) = (5, 15);
/// The highest power in a stretched storm: up to nine minutes.
const LASTS_STRETCHED: u64 = 18;
/// The highest power for brief faults: up to four seconds.
const LASTS_BRIEF: u64 = 11;
/// One fault in so many is followed by a power loss, after 2 to one of these powers of milliseconds.
const FOLLOWED: (u64, RangeInclusive<u64>) = (10, 3..=13);
const POWER_LOSS: &str = "power_loss";
const MILLISECOND: Duration = Duration::from_millis(1);

/// The RNG for one place in a plan.
pub fn rng(seed: Seed, place: &str, entity: u64) -> Stream {
    seed.fork("storm", 0).stream(place, entity)
}

/// What a storm is drawn from.
#[derive(Debug, Clone, Copy)]
pub struct Generator<'a> {
    /// The seed.
    pub seed: Seed,
    /// Faults begin within this time.
    pub lasting: Duration,
    /// The kinds that may come.
    pub kinds: &'a [&'static str],
    /// What one second of the generator's times becomes.
    pub second: Duration,
    /// Faults come so many times as often.
    pub density: u32,
    /// Above 1, faults come so many times more seldom and may last minutes, to reach long timeouts.
    pub stretch: u32,
    /// Faults last seconds at most, so that many of them still leave the system time to work.
    pub brief: bool,
}

/// A fault and its time.
#[derive(Debug)]
pub struct Drawn<F> {
    /// From the start of the storm.
    pub at: Duration,
    /// What the caller drew.
    pub fault: F,
    /// Its kind and its number within that kind; none for a power loss that follows another fault.
    pub place: Option<(&'static str, u64)>,
}

impl Generator<'_> {
    /// The faults, kind by kind. `draw` makes one of a kind with a duration, or none if it has no target.
    pub fn faults<F>(&self, draw: impl Fn(&str, &mut Stream, Span) -> Option<F>) -> Vec<Drawn<F>> {
        let slower = rng(self.seed, "slower", 0).pick(&SLOWER).copied().unwrap_or(1) * self.stretch;
        let mut drawn = Vec::new();
        for kind in self.enabled() {
            let times = arrivals(&mut rng(self.seed, kind, 0), self.second * slower / self.density, self.lasting);
            for (number, at) in (1..).zip(times) {
                let mut own = rng(self.seed, kind, number);
                let lasting = self.duration(&mut own);
                let Some(fault) = draw(kind, &mut own, lasting) else { continue };
                drawn.push(Drawn { at, fault, place: Some((kind, number)) });
                // A process that has just restarted may have told others of state that is not durable yet.
                let mut after = rng(self.seed, &format!("soon after {kind}"), number);
                if self.kinds.contains(&POWER_LOSS) && after.ratio(1, FOLLOWED.0) {
                    let at = at + self.scaled(1 << after.range(FOLLOWED.1)).0;
                    let dark = self.scaled(after.range(50..=900));
                    let fault = draw(POWER_LOSS, &mut after, dark).filter(|_| at < self.lasting);
                    drawn.extend(fault.map(|fault| Drawn { at, fault, place: None }));
                }
            }
        }
        drawn
    }

    /// Periods in which no fault should begin.
    pub fn calms(&self) -> Vec<Range<Duration>> {
        let mut rng = rng(self.seed, "calms", 0);
        let count = rng.range(0..=CALMS);
        let calm = |_| {
            let from = rng.duration(Duration::ZERO, self.lasting);
            from..from + rng.duration(Duration::ZERO, self.lasting / 3)
        };
        (0..count).map(calm).collect()
    }

    /// Swarm testing (Groce et al. 2012): a random subset of the kinds, never empty, since a common fault can hide a rare bug.
    fn enabled(&self) -> impl Iterator<Item = &'static str> {
        let surely = rng(self.seed, "surely", 0).pick(self.kinds).copied();
        let enabled =
            move |kind: &&str| surely == Some(*kind) || rng(self.seed, &format!("swarm {kind}"), 0).ratio(1, 3);
        self.kinds.iter().copied().filter(enabled)
    }

    pub(super) fn duration(&self, rng: &mut Stream) -> Span {
        let longest = if self.stretch > 1 { LASTS_STRETCHED } else { LASTS.1 };
        let power = rng.range(LASTS.0..=if self.brief { LASTS_BRIEF } else { longest });
        self.scaled(rng.range(1 << power..=2 << power))
    }

    fn scaled(&self, millis: u64) -> Span {
        let scaled = u128::from(millis) * self.second.as_micros() / 1_000_000;
        Span::millis(u64::try_from(scaled).unwrap_or(u64::MAX).max(1))
    }
}

/// The times before `end` of something that has a pace of its own, a few of `unit` to a minute of them.
pub fn arrivals(rng: &mut Stream, unit: Duration, end: Duration) -> Vec<Duration> {
    let longest = (unit * rng.pick(&PACES).copied().unwrap_or(PACES[0]) * 2).max(MILLISECOND);
    let mut times = Vec::new();
    let mut at = rng.duration(Duration::ZERO, longest);
    while at < end {
        times.push(at);
        at += rng.duration(MILLISECOND, longest);
    }
    times
}

/// Steps that are sorted by time, with waits of whole milliseconds between them and up to `end`.
pub fn with_waits<S>(timed: Vec<(Duration, S)>, end: Duration, wait: impl Fn(Span) -> S) -> Vec<S> {
    let (mut steps, mut now) = (Vec::new(), Duration::ZERO);
    for (at, step) in timed.into_iter().map(|(at, step)| (at, Some(step))).chain([(end, None)]) {
        let gap = Span::millis(at.saturating_sub(now).as_millis() as u64);
        steps.extend((!gap.0.is_zero()).then(|| wait(gap)).into_iter().chain(step));
        now += gap.0;
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(seed: u64, kinds: &[&'static str], lasting: Duration) -> Vec<(Duration, String)> {
        let generator =
            Generator { seed: Seed(seed), lasting, kinds, second: lasting / 120, density: 1, stretch: 1, brief: false };
        let faults = generator.faults(|kind, _, _| Some(kind.to_owned()));
        faults.into_iter().map(|drawn| (drawn.at, drawn.fault)).collect()
    }

    #[test]
    fn only_allowed_kinds_come_and_only_in_time() {
        for lasting in [Duration::ZERO, MILLISECOND * 3, Duration::from_secs(120)] {
            let all: Vec<_> = (0..50).flat_map(|seed| drawn(seed, &["kill", "freeze"], lasting)).collect();
            assert!(all.iter().all(|(at, kind)| *at < lasting && kind != POWER_LOSS), "{all:?}");
            assert_eq!(all.is_empty(), lasting.is_zero());
        }
    }

    #[test]
    fn waits_keep_the_times() {
        let timed =
            [(1_500, "a"), (1_900, "b"), (4_000, "c")].map(|(us, step)| (Duration::from_micros(us), step.into()));
        assert_eq!(
            with_waits(timed.into(), MILLISECOND * 9, |gap| gap.to_string()),
            ["1ms", "a", "b", "3ms", "c", "5ms"]
        );
    }
}
