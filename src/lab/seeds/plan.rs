//! A test's plan file: its seed, and the steps of its storms.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::erased;
use crate::harness::search::files;
use crate::sim::machine::Machine;
use crate::sim::planned::Planned;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    /// Other tests that the command matches leave the plan alone.
    pub test: String,
    pub seed: u64,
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
        let steps: String = self.steps.iter().map(|step| format!("\n  - {}", line(step))).collect();
        let steps = if steps.is_empty() { " []" } else { &steps };
        let value = self.value();
        let more: String =
            ["machine", "cuts"].iter().filter_map(|key| Some(format!("{key}: {}\n", flow(value.get(key)?)))).collect();
        format!("test: {}\nseed: {}\n{more}steps:{steps}\n", flow(&json!(self.test)), self.seed)
    }
}

/// `kill: {restart_after: 2s, target: a}`.
pub(super) fn line(step: &Planned) -> String {
    let whole = flow(&json!(step));
    whole[1..whole.len() - 1].to_owned()
}

fn flow(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            // Who is hit comes first.
            let (whom, rest): (Vec<_>, Vec<_>) =
                fields.iter().partition(|(key, _)| ["target", "from", "to"].contains(&key.as_str()));
            let fields: Vec<String> =
                whom.iter().chain(&rest).map(|(key, value)| format!("{key}: {}", flow(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        Value::String(text) if is_plain(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Whether YAML reads it as this text without quotes.
fn is_plain(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "_-/".contains(c))
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && erased::from_yaml::<Value>(text, Default::default()).is_ok_and(|read| read == text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::harness::fault::Step;
    use crate::harness::value::Span;

    proptest! {
        #[test]
        fn any_host_name_reads_back(target in "no|null|1e3|0x1f|12|[ -~é]{0,6}") {
            let steps = [Step::Wait(Span::millis(5)), Step::NextStorm {}, Step::Kill { target, restart_after: Span::secs(2) }];
            let steps = steps.map(Planned::Step).into();
            let plan = Plan { test: "a::b".into(), seed: u64::MAX, machine: Machine::default(), cuts: vec![7], steps };
            let read: Value = serde_saphyr::from_str(&plan.text()).unwrap();
            prop_assert_eq!(read, plan.value());
        }
    }
}
