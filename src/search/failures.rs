//! Writes the cache's failure folders into the harness's store.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::children::{self, Trial};
use super::{program, source};
use crate::base::Seed;
use crate::base::planted::Bugs;
use crate::harness::search::failures::{self, REPORT, Seen, Store};
use crate::harness::search::files;
use crate::harness::variation::Branch;
use crate::outcome::Outcome;
use crate::outcome::signature::variant;
use crate::report::failure;
use crate::scenario::{ExpectedVerdict, Scenario, load};
use crate::storm;
use crate::world::engine::EngineKind;

/// A folder of failures.
pub struct Failures {
    store: Store,
    /// For the run that makes an HTML report.
    timeout: Duration,
}

impl Failures {
    /// The folder need not exist yet.
    pub fn new(folder: &Path, timeout: Duration) -> Self {
        Self { store: Store::new(folder), timeout }
    }

    /// Keeps a failed run under its signature.
    ///
    /// # Errors
    /// As [`Store::keep`].
    pub fn keep(
        &mut self,
        signature: &str,
        (scenario, seed, plant): (&Scenario, Seed, Option<Bugs>),
        outcome: &Outcome,
    ) -> io::Result<()> {
        self.keep_varied(signature, (scenario, seed, plant), &[], outcome)
    }

    /// As [`Self::keep`], for a run with a variation.
    pub(super) fn keep_varied(
        &mut self,
        signature: &str,
        (scenario, seed, plant): (&Scenario, Seed, Option<Bugs>),
        variation: &[Branch],
        outcome: &Outcome,
    ) -> io::Result<()> {
        let mut scenario = scenario.clone();
        scenario.plant(plant);
        // First, for a variation needs the verdict that the run had.
        let mut plan = storm::varied(&scenario, seed, variation).ok().flatten().unwrap_or(scenario);
        plan.pin_seed(seed);
        // A file with a planted bug loads only if it expects a violation.
        if plant.is_some() && !matches!(plan.spec.verdict, ExpectedVerdict::ByBudget | ExpectedVerdict::Violation(_)) {
            let first =
                outcome.violations.first().map(|found| ExpectedVerdict::Violation(vec![found.finding().into()]));
            plan.spec.verdict = first.unwrap_or(ExpectedVerdict::ByBudget);
        }
        let seen = Seen {
            scenario: outcome.path.clone(),
            seed,
            variation: (!variation.is_empty()).then(|| serde_json::json!(variation).to_string()),
        };
        let mut outcome = outcome.clone();
        if !variation.is_empty() {
            outcome.path = format!("{signature}.yaml");
            outcome.notes.push("this is a variation of the seed's storm: only the plan file reproduces it".into());
        }
        self.store.keep_as(signature, &variant(&outcome), seen, plan.spec.steps.len(), |folder| {
            for (path, text) in failure::files(signature, &plan, &outcome, &program()) {
                files::write(&folder.join(path), &text)?;
            }
            rerun(&failures::plan(folder), folder, self.timeout);
            Ok(())
        })
    }

    /// The folder of the failure with the shortest plan.
    pub fn shortest(&self) -> Option<PathBuf> {
        self.store.shortest()
    }
}

/// Runs a plan for the folder's HTML report. A run that does not end writes none.
fn rerun(plan: &Path, folder: &Path, timeout: Duration) -> Option<Outcome> {
    let scenario = load(&plan.to_string_lossy(), &source::read).ok()?;
    let trial = Trial { scenario: &scenario, engine: EngineKind::Glass, seed: scenario.spec.seed.unwrap_or_default() };
    let report = vec!["--report".to_owned(), folder.join(REPORT).to_string_lossy().into_owned()];
    Some(children::run_unwatched(&trial, report, timeout))
}

/// Makes the reports of a failure folder describe its shrunk plan.
///
/// # Errors
/// As std's.
pub fn report_shrunk(folder: &Path, timeout: Duration) -> io::Result<()> {
    let plan = failures::shrunk(&failures::plan(folder));
    let Some(outcome) = rerun(&plan, folder, timeout) else { return Ok(()) };
    let name = plan.file_stem().unwrap_or_default().to_string_lossy();
    failure::reports(&name, &outcome, &program())
        .iter()
        .try_for_each(|(path, text)| files::write(&folder.join(path), text))
}
