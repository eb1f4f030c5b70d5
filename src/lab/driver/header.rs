//! What identifies a hunt in its log. The same command resumes the hunt.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::base::Seed;
use crate::harness::search::shard::Shard;

/// Which kind of system a hunt is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SystemKind {
    /// Our cache, or real Alluxio.
    Cache,
    /// A scenario of executables.
    Executables,
    /// A Rust test.
    Test,
}

/// The first line of a hunt. Logs of older releases lack some of its fields.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Header {
    pub(super) system: Option<SystemKind>,
    /// The release of the program.
    pub(super) stormglass: String,
    /// The ID of the program's build.
    pub(super) build: Option<String>,
    /// The scenarios that take turns.
    pub scenarios: Vec<String>,
    /// The first seed.
    pub base: Seed,
    /// How many seeds each scenario gets.
    pub seeds: Option<u64>,
    /// Of the program and the scenarios: runs of other code are not resumed.
    pub(super) digest: Option<String>,
    /// Of the scenarios alone, with their images. The shards of one hunt agree on it.
    pub(super) contents: Option<String>,
    pub(super) shard: Option<Shard>,
    pub(super) corpus: bool,
    /// Whether it is a whole enumeration, without storms.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_enumeration: bool,
    /// The system's own settings.
    #[serde(flatten)]
    pub settings: Map<String, Value>,
}

impl Header {
    /// The kind of system. Each kind had fields of its own before the header named it.
    pub fn system(&self) -> SystemKind {
        match self.system {
            Some(kind) => kind,
            None if self.settings.contains_key("test") => SystemKind::Test,
            None if self.stormglass.is_empty() => SystemKind::Executables,
            None => SystemKind::Cache,
        }
    }
}
