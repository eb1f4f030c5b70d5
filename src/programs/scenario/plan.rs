//! A plan: the scenario of one run, with its seed, its faults as `steps`, and what came of it.

use std::collections::BTreeSet;
use std::io;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_lab::__private::Planned;
use stormglass_lab::__private::driver::version;
use stormglass_lab::harness::value::Span;
use stormglass_lab::session::Machine;
use stormglass_lab::trace::Rolling;

use super::steps::Numbered;
use super::{BootFaults, Scenario, is_default};
use crate::Outcome;

/// What came of the run that a plan was saved from.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recorded {
    /// The release and the build of the program.
    pub stormglass: String,
    /// The hash of its trace.
    pub trace: String,
    /// The signature of its failure.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failure: Option<String>,
    /// The steps that have acted, counted from 1. A replay must see each of them act.
    #[serde(default, skip_serializing_if = "is_default")]
    pub acted: Vec<usize>,
    /// The hash of the steps, which tells whether they were edited.
    steps: String,
}

/// The keys of a scenario in which its runs may differ, although they share a boot.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RunKeys {
    /// Its `for`.
    pub lasting: Span,
    /// The roles that have `stays_down`.
    pub stay_down: BTreeSet<String>,
}

fn digest(steps: &[Planned]) -> String {
    let mut rolling = Rolling::default();
    for step in steps {
        rolling.bytes(step.line().as_bytes());
    }
    rolling.digest().to_string()
}

impl Recorded {
    pub fn is_of(&self, steps: &[Planned]) -> bool {
        self.steps == digest(steps)
    }
}

/// The plan of a run, as the driver shrinks it.
pub fn plan_of(outcome: &Outcome) -> Value {
    let answer = &outcome.answer;
    let acted = (1..).zip(answer.results()).filter(|(_, result)| result.has_acted).map(|(number, _)| number);

    let recorded = Recorded {
        stormglass: version().into(),
        trace: answer.trace_hash.clone(),
        failure: outcome.signature().filter(|_| answer.failure.is_some()),
        acted: acted.collect(),
        steps: digest(answer.planned()),
    };
    json!({
        "seed": outcome.seed,
        "steps": answer.planned(),
        "machine": answer.machine,
        "cuts": answer.cuts,
        "tests": outcome.chosen_tests,
        "run_keys": outcome.run_keys,
        "recorded": recorded,
    })
}

/// The tests that the run of such a plan has taken from a large suite.
pub fn tests_of_plan(plan: &Value) -> serde_json::Result<BTreeSet<String>> {
    Ok(Option::deserialize(&plan["tests"])?.unwrap_or_default())
}

impl Scenario {
    /// Whether it is the plan of a run. Only a plan names its machine.
    pub(crate) fn is_plan(&self) -> bool {
        !self.machine.is_empty() || self.recorded.is_some()
    }

    pub(crate) fn run_keys(&self) -> RunKeys {
        let stay_down = self.roles.iter().filter(|(_, role)| role.stays_down).map(|(name, _)| name.clone());
        RunKeys { lasting: self.lasting, stay_down: stay_down.collect() }
    }

    /// Those of a plan that the driver has.
    pub(crate) fn run_keys_of(&self, plan: &Value) -> serde_json::Result<RunKeys> {
        Ok(Option::deserialize(&plan["run_keys"])?.unwrap_or_else(|| self.run_keys()))
    }

    /// This scenario with a plan that the driver has.
    pub(crate) fn with_plan(&self, plan: &Value) -> serde_json::Result<Self> {
        let steps = Vec::<Planned>::deserialize(&plan["steps"])?;
        // The driver keeps the record of the first plan while it shrinks the steps.
        let recorded = Option::<Recorded>::deserialize(&plan["recorded"])?.filter(|recorded| recorded.is_of(&steps));

        let mut tests = self.tests.clone();
        if let Some(tests) = &mut tests {
            tests.only = tests_of_plan(plan)?;
        }

        let RunKeys { lasting, stay_down } = self.run_keys_of(plan)?;
        let mut roles = self.roles.clone();
        for (name, role) in &mut roles {
            role.stays_down = stay_down.contains(name);
        }

        Ok(Self {
            tests,
            lasting,
            roles,
            seed: plan["seed"].as_u64(),
            must_reach: Vec::new(),
            storm: None,
            inputs: self.current_inputs(),
            machine: Machine::deserialize(&plan["machine"])?,
            cuts: Vec::deserialize(&plan["cuts"])?,
            recorded,
            script: Some((1..).zip(steps).map(|(number, step)| Numbered { number, step }).collect()),
            ..self.clone()
        })
    }

    /// YAML, with one line for each step.
    pub(crate) fn text(&self) -> io::Result<String> {
        let steps = self.all_steps().unwrap_or_default();
        let [of_boot, others] = self.split(&steps);

        let head = Self { boot: None, recorded: None, ..self.without_secret_files().with_relative_paths() };
        let mut text = serde_saphyr::to_string(&head).map_err(io::Error::other)?;
        if let Some(recorded) = &self.recorded {
            text += &format!("recorded: {}\n", json!(recorded));
        }
        if let Some(BootFaults { lasting, .. }) = &self.boot {
            text += &format!("boot:\n  for: {lasting}\n{}", steps_text(of_boot, "  "));
        }
        Ok(text + &steps_text(others, ""))
    }
}

fn steps_text(steps: &[Planned], indent: &str) -> String {
    let mut text = format!("{indent}steps:{}\n", if steps.is_empty() { " []" } else { "" });
    for step in steps {
        text += &format!("{indent}  - {}\n", step.line());
    }
    text
}
