//! Judges the suite as a whole, from the end of the last fault to the end of the run.
//!
//! All tests must pass together, twice, and once more at the end. A failure begins that count again, and one after the
//! deadline is final. Only a fresh start can be that failure, or that last pass, since a copy may have old state.

use std::time::Duration;

use super::baseline::TestFailure;
use super::results::Results;

const PASSES_IN_A_ROW: usize = 3;
/// A request reaches only one replica of a service, and another one may be broken.
const PASSES_PER_FURTHER_REPLICA: usize = 4;
/// A suite that keeps failing gets at most so many tries within its time, at a steady pace.
const TRIES: u32 = 24;
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
/// Each broken connection of a pool may fail one request. While the tests use those up, they get so many tries.
const TRIES_WITH_PROGRESS: u32 = 120;

/// A pass since the start of the load.
#[derive(Debug, Default, Clone)]
pub struct Pass {
    pub results: Results,
    pub failures: Vec<TestFailure>,
    /// Whether a service has first failed on a connection that is older than the end of the faults.
    pub has_used_up_connection: bool,
    /// How many connections the services have that keep one on which they have failed. Any of them may come next.
    pub doubtful_connections: usize,
}

/// The times that the passes are held to.
#[derive(Debug, Clone, Copy)]
pub struct Terms {
    /// Only the passes count that begin at this time or later.
    pub calm_since: Duration,
    pub deadline: Duration,
    pub within: Duration,
    /// When the first try is due.
    pub tries_from: Duration,
    /// The last pass begins at this time or later. None until the checks have begun.
    pub end: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// The next pass is due at this time.
    Open(Duration),
    /// Only the last pass is missing. Its time may not be known yet.
    Last(Option<Duration>),
    Recovered,
    /// The pass at this place has failed after the deadline.
    Late(usize),
}

impl Standing {
    /// `replicas` are those of the largest service under test.
    pub fn of(passes: &[Pass], terms: &Terms, replicas: usize) -> Self {
        let mut in_a_row = 0;
        let mut has_passed_twice = false;
        let mut further_passes = replicas.saturating_sub(1) * PASSES_PER_FURTHER_REPLICA;
        let mut next_try = terms.tries_from;
        let mut latest = None;

        for (place, pass) in passes.iter().enumerate().filter(|(_, pass)| pass.results.began >= terms.calm_since) {
            let Results { began, ended, exit, is_copy, .. } = pass.results;
            latest = Some(pass);
            if pass.failures.is_empty() {
                in_a_row += 1;
                has_passed_twice |= in_a_row >= 2;
                continue;
            }

            // A pool finds a broken connection only when it next uses it, however late that is.
            let is_aftermath = has_passed_twice && pass.has_used_up_connection;
            let failed_at = if exit.is_some() { began } else { ended };
            if failed_at >= terms.deadline && !is_aftermath && !is_copy {
                return Self::Late(place);
            }

            // A failure that no broken connection explains may come again, so the suite must outlast its period.
            if !pass.has_used_up_connection {
                further_passes += in_a_row + 1;
            }

            let pause = if pass.has_used_up_connection {
                terms.within / TRIES_WITH_PROGRESS
            } else {
                SHORTEST_PAUSE.max(terms.within / TRIES)
            };

            // The passes that have succeeded count among the tries too.
            let pause = pause * (std::mem::take(&mut in_a_row) as u32 + 1);
            next_try = terms.deadline.min(ended + pause).max(terms.tries_from);
        }

        let Some(latest) = latest else { return Self::Open(next_try) };
        let needed = PASSES_IN_A_ROW + (further_passes + 2 * latest.doubtful_connections).min(TRIES as usize);
        let is_last = terms.end.is_some_and(|end| latest.results.began >= end) && !latest.results.is_copy;
        if in_a_row + 1 < needed {
            Self::Open(next_try)
        } else if in_a_row >= needed && is_last {
            Self::Recovered
        } else {
            Self::Last(terms.end)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::baseline::Baseline;
    use super::*;

    const TERMS: Terms = Terms {
        calm_since: Duration::ZERO,
        deadline: Duration::from_secs(24),
        within: Duration::from_secs(24),
        tries_from: Duration::ZERO,
        end: Some(Duration::from_secs(30)),
    };

    /// Runs the passes that the judge asks for. `app` gets the number and the second of each.
    fn recovers(app: impl Fn(usize, u64) -> Pass) -> bool {
        recovers_with(1, app)
    }

    fn recovers_with(replicas: usize, app: impl Fn(usize, u64) -> Pass) -> bool {
        let mut passes = Vec::new();
        let mut now = Duration::ZERO;

        loop {
            match Standing::of(&passes, &TERMS, replicas) {
                Standing::Open(due) | Standing::Last(Some(due)) => now = now.max(due),
                standing => return standing == Standing::Recovered,
            }

            let mut pass = app(passes.len(), now.as_secs());
            pass.results.began = now;
            now += Duration::from_millis(10);
            pass.results.ended = now;
            passes.push(pass);
            assert!(passes.len() < 200, "the judge never decides");
        }
    }

    fn pass(fails: bool) -> Pass {
        let results = Results::of_tests(if fails { "!a" } else { "a" });
        Pass { failures: Baseline::default().failures_in(&results), results, ..Pass::default() }
    }

    #[test]
    fn the_suite_must_pass_from_its_deadline_to_the_end() {
        assert!(recovers(|_, second| pass(second < 20)));
        assert!(!recovers(|_, second| pass(second < 26)));
        assert!(!recovers(|_, second| pass(second > 20)), "it fails only at the end");
        assert!(!recovers(|number, _| pass(number % 3 == 0)), "it never passes three times");
        assert!(!recovers(|number, _| pass(number % 5 < 2)), "it passes three times, and then fails again");
    }

    #[test]
    fn one_broken_replica_of_four_does_not_pass_by_luck() {
        assert!(recovers_with(4, |_, _| pass(false)));
        assert!(!recovers_with(4, |number, _| pass(number % 4 == 3)));
    }

    #[test]
    fn a_copy_decides_nothing() {
        let copy = |fails| Pass { results: Results { is_copy: true, ..Results::default() }, ..pass(fails) };

        assert!(recovers(|number, _| if number < 40 { copy(true) } else { pass(false) }));
        assert!(!recovers(|number, _| if number < 40 { copy(false) } else { pass(true) }));
    }

    #[test]
    fn a_pool_may_heal_one_connection_at_a_time_and_may_keep_no_dead_one() {
        let healing = |fails| Pass { has_used_up_connection: fails, ..pass(fails) };
        assert!(recovers(|number, _| healing(number < 100)));
        assert!(recovers(|number, _| healing(number == 2)), "the last pass finds an idle connection broken");
        assert!(!recovers(|number, _| pass(number == 2)), "the last pass fails for another reason");

        let one_of_ten = |number: usize| Pass { doubtful_connections: 10, ..pass(number.is_multiple_of(10)) };
        assert!(!recovers(|number, _| one_of_ten(number)));
    }
}
