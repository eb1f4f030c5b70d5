//! A test's plan file: its seed, and the steps of its storms.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::erased;
use crate::harness::search::files;
use crate::sim::machine::Machine;
use crate::sim::step::Planned;
use crate::sim::step::written::flow;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    /// Other tests that the command matches leave the plan alone.
    pub test: String,
    pub seed: u64,
    /// When the clocks begin, in Unix seconds. Without it, they begin in April 2022.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<u64>,
    #[serde(default, skip_serializing_if = "Machine::is_empty")]
    pub machine: Machine,
    /// The spin loops of executables that are cut.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cuts: Vec<u64>,
    pub steps: Vec<Planned>,
}

impl Plan {
    pub fn read(path: &Path) -> Result<Self, String> {
        let text = files::read(path).ok_or_else(|| format!("{}: cannot read this plan", path.display()))?;
        // Through JSON values, so that a step is a mapping with one key, as the shrinker has it.
        let value: Value =
            erased::from_yaml(&text, Default::default()).map_err(|error| format!("{}: {error}", path.display()))?;
        for (step, number) in value["steps"].as_array().into_iter().flatten().zip(1..) {
            Planned::deserialize(step).map_err(|error| format!("{}: step {number}: {error}", path.display()))?;
        }
        Self::deserialize(value).map_err(|error| format!("{}: {error}", path.display()))
    }

    pub fn value(&self) -> Value {
        json!(self)
    }

    /// YAML, one line for each step.
    pub fn text(&self) -> String {
        let steps: String = self.steps.iter().map(|step| format!("\n  - {}", step.line())).collect();
        let steps = if steps.is_empty() { " []" } else { &steps };
        let value = self.value();
        let more: String = ["date", "machine", "cuts"]
            .iter()
            .filter_map(|key| Some(format!("{key}: {}\n", flow(value.get(key)?))))
            .collect();
        format!("test: {}\nseed: {}\n{more}steps:{steps}\n", flow(&json!(self.test)), self.seed)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::harness::inject::kinds::kill::Kill;
    use crate::harness::value::Span;
    use crate::sim::step::Act;

    proptest! {
        #[test]
        fn any_host_name_reads_back(target in "no|null|1e3|0x1f|12|[ -~é]{0,6}") {
            let kill = Act::on_host(&Kill {}, target, Some(Span::secs(2)));
            let steps = vec![Planned::Wait(Span::millis(5)), Planned::NextStorm, Planned::Act(kill)];
            let machine = Machine::default();
            let plan = Plan { test: "a::b".into(), seed: u64::MAX, date: Some(9), machine, cuts: vec![7], steps };
            let read: Value = serde_saphyr::from_str(&plan.text()).unwrap();
            prop_assert_eq!(read, plan.value());
        }
    }
}
