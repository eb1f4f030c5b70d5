//! The runner under its released name.

use crate::base::Seed;
use crate::outcome::Outcome;
use crate::outcome::progress::Progress;
use crate::runner::Runner;
use crate::runner::prompt::Prompt;
use crate::scenario::Scenario;
use crate::world::lab::Lab;

/// A simulated run under way.
pub struct Story<'a>(Runner<'a>);

impl<'a> Story<'a> {
    /// Builds the cluster in a new world; nothing runs yet.
    pub fn new(scenario: &'a Scenario, seed: Seed, lab: Lab, progress: &'a mut dyn Progress) -> Self {
        Self(Runner::new(scenario, seed, lab, progress))
    }

    /// Takes its steps from `prompt`, if there is one.
    pub fn with_prompt(self, prompt: Option<&'a mut dyn Prompt>) -> Self {
        Self(self.0.with_prompt(prompt))
    }
}

impl Story<'_> {
    /// Runs the scenario, judges it, and gives the outcome.
    pub fn run(self) -> Outcome {
        self.0.run()
    }
}
