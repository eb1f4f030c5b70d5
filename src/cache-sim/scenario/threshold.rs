//! A lowered size threshold, by its name in [`stormglass_planted::thresholds`].

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use stormglass_planted::thresholds::Threshold;

/// A size threshold that is lowered for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct LowThreshold(pub Threshold);

fn names() -> Vec<&'static str> {
    Threshold::ALL.iter().map(|threshold| threshold.name()).collect()
}

impl TryFrom<String> for LowThreshold {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let found = Threshold::ALL.iter().find(|threshold| threshold.name() == name);
        found
            .copied()
            .map(Self)
            .ok_or_else(|| format!("`{name}` is not a threshold; write one of {}", names().join(", ")))
    }
}

impl From<LowThreshold> for String {
    fn from(low: LowThreshold) -> Self {
        low.0.name().into()
    }
}

impl JsonSchema for LowThreshold {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "LowThreshold".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "enum": names(), "description": "A size threshold, by its name." })
    }
}
