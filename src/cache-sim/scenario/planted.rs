//! The planted bugs of a scenario, as files write them. Their registry is [`stormglass_planted`].

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use stormglass_kube::quantity::from_text;
use stormglass_planted::Bugs;

/// Whether this build can plant bugs.
pub const POSSIBLE: bool = cfg!(feature = "planted");

/// The deliberate bugs that are switched on for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlantedBugs(pub Bugs);

impl Serialize for PlantedBugs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for PlantedBugs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        from_text(deserializer, "the name of a planted bug").map(Self)
    }
}

impl JsonSchema for PlantedBugs {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Planted".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names: Vec<&str> = Bugs::ALL.each().map(|(_, name)| name).collect();
        json_schema!({
            "type": "string",
            "anyOf": [{ "enum": names }, { "pattern": "," }],
            "description": "A deliberate bug by its name, or several with commas between them."
        })
    }
}
