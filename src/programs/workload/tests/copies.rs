//! Decides whether the passes may be copies of one start of the command. Most of a short pass is that start.
//!
//! A copy has the names that the command has drawn before it was suspended. If it sent those again, it would read the
//! data of an earlier pass, or collide with that data. So such a command starts afresh each time.

use std::time::Duration;

use stormglass_lab::Sim;

use super::Tests;
use super::baseline::Baseline;
use super::command::Start;
use super::control::Interruptions;
use super::results::Results;
use super::words::Vocabulary;

fn shared_words(one: &Results, other: &Results) -> Vocabulary {
    let [texts, other_texts] = [one, other].map(|pass| pass.calls.iter().map(|call| &*call.text));
    Vocabulary::of(texts, other_texts)
}

impl Tests {
    /// Runs the pass in which every request is refused, and returns it. `suspended` is the later of two fresh passes.
    /// Afterwards the command has copies only if they behave, and the baseline has the times of the passes to come.
    pub(super) fn try_copies(
        &self,
        sim: &Sim,
        baseline: &mut Baseline,
        [first, suspended]: [&Results; 2],
        time_limit: Duration,
    ) -> Results {
        let cut_off = || self.command.run(sim, Start::Copy, time_limit, Some(Interruptions::of_every_request()));
        let usual_words = shared_words(first, suspended);
        let has_only_new_names = |copy: &Results| shared_words(suspended, copy).is_within(&usual_words);

        // Nobody sees which names an encrypted request has.
        if suspended.calls.iter().any(|call| call.is_encrypted()) {
            self.command.drop_copies();
        }

        // This pass comes first, since it shows most repeated names, and leaves nothing behind.
        let refused = cut_off();
        if !self.command.has_copies() {
            return refused;
        }

        if has_only_new_names(&refused) {
            let copy = self.command.run(sim, Start::Copy, time_limit, None);
            if has_only_new_names(&copy) && copy.exit == suspended.exit && baseline.failures_in(&copy).is_empty() {
                baseline.delays_of_calls = copy.delays_of_calls();
                return refused;
            }
        }

        self.command.drop_copies();
        cut_off()
    }
}
