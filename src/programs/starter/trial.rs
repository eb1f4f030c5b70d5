//! Checks the guesses of a new scenario with one boot that has no faults.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::play::Facts;
use crate::pool::Pool;
use crate::{Scenario, Verdict, images};

/// The wall-clock limit of the boot, which is that of a run.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A scenario whose images are all on this machine.
pub struct Trial(Pool);

/// What a trial has shown. The default stands for no trial.
#[derive(Default)]
pub struct Findings {
    pub(super) facts: Facts,
    pub warnings: BTreeSet<String>,
    /// How the scenario fails without any fault.
    pub failure: Option<String>,
}

impl Trial {
    /// The error says why the scenario cannot be tried.
    pub fn of(path: &Path) -> Result<Self, String> {
        let scenario = Scenario::load(path)?;

        let needed = scenario.deployment.images.iter().filter(|(_, used)| !used.may_be_missing).map(|(name, _)| name);
        let of_tests = scenario.tests.iter().filter_map(|tests| tests.image.as_ref());
        if let Some(missing) = needed.chain(of_tests).find(|name| !images::is_local(name)) {
            return Err(format!("no local Docker or Podman has the image `{missing}`"));
        }
        Ok(Self(Pool::new(scenario, TIMEOUT)))
    }

    /// The error says why the trial has no result.
    pub fn run(&self) -> Result<Findings, String> {
        self.0.images()?;

        let outcome = self.0.trial();
        if outcome.verdict == Verdict::OverBudget {
            return Err(outcome.message);
        }

        Ok(Findings {
            failure: (!outcome.booted).then_some(outcome.message),
            warnings: outcome.answer.warnings.into_iter().collect(),
            facts: outcome.facts,
        })
    }
}
