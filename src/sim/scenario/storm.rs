//! A storm: a story whose steps are written by the seed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::command::CommandLine;
use super::value::Span;

/// Faults that the seed draws. They come after the written steps; sizes, knobs and load that the file leaves at their
/// defaults are drawn as well.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Storm {
    /// How long faults begin.
    #[serde(rename = "for")]
    pub lasting: Span,
    /// The faults that may come, by name; all that fit the world if none is named.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<String>,
    /// What people type meanwhile: each again and again or never, in an order that nobody planned.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<CommandLine>,
    /// What people type in an order that has a meaning, one list each: they make something, use it and take it away, and begin again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sessions: Vec<Vec<CommandLine>>,
    /// What a hunt of 100 or more runs of this storm must check. Below that it is vacuous.
    pub coverage: MinimumCoverage,
}

/// Minimum coverage, each in percent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct MinimumCoverage {
    /// Percent of the runs in which the durability of at least one file was checked.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub runs: u8,
    /// Percent of the acknowledged files that should still exist that were checked.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub files: u8,
    /// Percent of the acknowledged operations that were replayed against the model.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub operations: u8,
    /// Percent of the runs in which the masters started from a backup or a volume snapshot.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub restores: u8,
}

fn percent<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    let number = u64::deserialize(deserializer)?;
    let refused = || serde::de::Error::custom(format!("{number} is no percentage; write 0 to 100"));
    u8::try_from(number).ok().filter(|percent| *percent <= 100).ok_or_else(refused)
}

impl Default for Storm {
    fn default() -> Self {
        Self {
            lasting: Span::secs(120),
            faults: Vec::new(),
            commands: Vec::new(),
            sessions: Vec::new(),
            coverage: MinimumCoverage::default(),
        }
    }
}
