//! Replays the plans of an earlier hunt, to see which of its failures are fixed.

use std::path::Path;

use serde_json::json;
use stormglass_lab::__private::Planned;
use stormglass_lab::__private::driver::{Ending, Replayed, SystemUnderTest};

use crate::{Executables, Scenario, Verdict};

impl Executables {
    /// Runs the seed and the steps of a plan file on today's scenario. The plan's own copy of the scenario would lack a
    /// fix of the settings.
    pub fn replay_earlier(&self, path: &Path) -> Replayed {
        let earlier = match Scenario::load(path) {
            Ok(earlier) => earlier,
            Err(why) => return Replayed::Unjudged(format!("its plan cannot be read: {why}")),
        };
        if earlier.name != self.scenario().name {
            return Replayed::Unjudged(format!("its plan is of the scenario `{}`", earlier.name));
        }

        let plan = json!({
            "seed": earlier.seed.unwrap_or_default(),
            "steps": earlier.all_steps().unwrap_or_default(),
            "run_keys": earlier.run_keys(),
            "tests": earlier.tests.as_ref().map(|tests| &tests.only),
        });
        let Some(run) = self.run_plan(&plan) else {
            return Replayed::Unjudged("its steps do not fit the scenario any more".into());
        };

        let outcome = &run.outcome;
        let why_unjudged = || Replayed::Unjudged(outcome.message.lines().next().unwrap_or_default().into());
        match run.ending {
            Ending::Void(_) => return why_unjudged(),
            _ if outcome.verdict == Verdict::Vacuous => return why_unjudged(),
            Ending::Failed { signature, .. } => {
                return Replayed::Failed { signature, verdict: self.has_failed(outcome).then_some(outcome.verdict) };
            }
            Ending::Passed => {}
        }

        let Some(recorded) = earlier.recorded else { return Replayed::Passed };
        if let Some(signature) = recorded.failure.filter(|signature| outcome.answer.known().contains_key(signature)) {
            return Replayed::Failed { signature, verdict: None };
        }

        let steps = Vec::from_iter(outcome.answer.planned().iter().zip(outcome.answer.results()));
        for (step, result) in recorded.acted.iter().filter_map(|number| steps.get(number.checked_sub(1)?)) {
            let has_stand_in = steps.iter().any(|(other, result)| result.has_acted && is_alike(step, other));
            if !result.has_acted && !has_stand_in {
                return Replayed::Unjudged(format!("`{}` has no effect any more", step.line()));
            }
        }
        Replayed::Passed
    }
}

/// In a long plan, other timing lets some fault meet a host that is down. The same fault at another time stands in for
/// it. Nothing stands in for a trigger.
fn is_alike(one: &Planned, other: &Planned) -> bool {
    let (Planned::Act(one), Planned::Act(other)) = (one, other) else { return false };
    (one.kind.name, &one.target, &one.to) == (other.kind.name, &other.target, &other.to)
}
