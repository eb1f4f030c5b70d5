//! The runner under its released name.

use super::outcome::Outcome;
use super::progress::{Listener, Progress};
use super::prompt::{Asker, Prompt};
use super::scenario::Scenario;
use crate::base::Seed;
use crate::cache::runner::{Runner, prompt};
use crate::world::lab::Lab;

/// A simulated run under way.
pub struct Story<'a>(Runner<'a>);

/// The runner borrows the converted arguments for as long as the caller's live. So they are leaked: a few kilobytes for each run.
fn leaked<'a, T>(value: T) -> &'a mut T {
    Box::leak(Box::new(value))
}

impl<'a> Story<'a> {
    /// Builds the cluster in a new world; nothing runs yet.
    pub fn new(scenario: &'a Scenario, seed: Seed, lab: Lab, progress: &'a mut dyn Progress) -> Self {
        Self(Runner::new(leaked(scenario.own()), seed, lab, leaked(Listener(progress))))
    }

    /// Takes its steps from `prompt`, if there is one.
    pub fn with_prompt(self, prompt: Option<&'a mut dyn Prompt>) -> Self {
        let prompt = prompt.map(|prompt| leaked(Asker(prompt)) as &mut dyn prompt::Prompt);
        Self(self.0.with_prompt(prompt))
    }
}

impl Story<'_> {
    /// Runs the scenario, judges it, and gives the outcome.
    pub fn run(self) -> Outcome {
        self.0.run().into()
    }
}
