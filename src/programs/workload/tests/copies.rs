//! Decides whether the passes may be copies of one start of the command. Most of a short pass is that start.
//!
//! A copy has all that the command has drawn, read or removed before it was suspended. With a name from then it would
//! read the data of an earlier pass, and with a deadline from then it would skip its checks. So copies are tried first,
//! and are given up at the first doubt. No verdict rests on them alone: see `standing`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use super::Tests;
use super::baseline::Baseline;
use super::command::Start;
use super::results::Results;
use super::standing::Pass;
use super::words::Vocabulary;
use crate::play::in_fork;
use crate::scenario::TEST_RUNNER;
use crate::stage::kernel;

/// The copy of the trial is so many seconds old by its wall clock. That is more than a run takes.
const AGE_OF_TRIAL: i64 = 3600;

fn shared_words(one: &Results, other: &Results) -> Vocabulary {
    let [texts, other_texts] = [one, other].map(|pass| pass.calls.iter().map(|call| &*call.text));
    Vocabulary::of(texts, other_texts)
}

/// Whether a copy has done what the two fresh passes did. It is a copy of the second one.
fn behaves(copy: &Results, [first, second]: [&Results; 2], baseline: &Baseline) -> bool {
    let has_only_new_names = shared_words(second, copy).is_within(&shared_words(first, second));
    let has_passed = copy.exit == second.exit && baseline.failures_in(copy).is_empty();
    has_only_new_names && has_passed && copy.calls.len() >= baseline.fewest_calls
}

impl Tests {
    /// Call it after the pass that has suspended the command. Returns the delays of a copy's calls, if copies behave.
    pub(super) fn try_copy(
        &self,
        sim: &Sim,
        baseline: &Baseline,
        fresh: [&Results; 2],
        time_limit: Duration,
    ) -> Option<Vec<Duration>> {
        // Nobody sees which names an encrypted request has.
        let is_encrypted = fresh.iter().flat_map(|pass| &pass.calls).any(|call| call.is_encrypted());
        if !self.command.has_copies() || is_encrypted || self.command.has_left_files(sim) {
            return None;
        }

        let trial = || {
            sim.step_clock(TEST_RUNNER, AGE_OF_TRIAL);
            let copy = self.command.run(sim, Start::Copy, time_limit, None);
            behaves(&copy, fresh, baseline).then(|| copy.delays_of_calls())
        };

        // In a fork, a copy that fails halfway leaves nothing behind in the services.
        let delays = in_fork(&kernel(sim), || catch_unwind(AssertUnwindSafe(trial)).ok().flatten());
        delays.unwrap_or_else(|why| mistake(&format!("cannot try a copy of the test command: {why}")))
    }

    /// Gives the copies up if the latest of these passes may differ from a fresh start, or has differed from a copy.
    pub(super) fn watch_copies(&self, passes: &[Pass]) {
        let is_doubtful = match passes {
            [.., Pass { results, failures, .. }] if results.is_copy && failures.is_empty() => {
                results.calls.len() < self.baseline.borrow().fewest_calls
            }
            [.., Pass { results, .. }] if results.is_copy => results.exit.is_none() || !results.has_met_error(),
            [.., before, fresh] => before.failures.is_empty() && !fresh.failures.is_empty(),
            _ => false,
        };

        if is_doubtful {
            self.command.drop_copies();
        }
    }
}
