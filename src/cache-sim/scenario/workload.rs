//! What the clients do while the story goes on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kube::quantity::Quantity;

pub use super::transcript::FinalCheck;
use super::value::Span;
use super::world::SpanRange;
use crate::scenario::program::Program;

/// The client workload. It runs from the first step until the steps end or `operations` is reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// Number of clients, assigned round-robin to the fuse clients. 0 means no load.
    pub clients: u32,
    /// Additional workloads, each with one client of its own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<Program>,
    /// Pause of a client between two operations.
    pub think_time: SpanRange,
    /// Total number of operations of all clients. Default: unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
    /// How long the load goes on after the last step, before everything is healed.
    pub tail: Span,
    /// Relative weights of the operations.
    pub mix: Mix,
    /// Number of paths that all clients share; fewer paths mean more contention.
    pub paths: u32,
    /// Directory where the clients make their files. If the dataset's `accessModes` allow writes, the default lies in its first
    /// writable mount.
    pub root: String,
    /// Sizes of the files that clients write.
    pub file_size: SizeRange,
    /// Sizes of single reads, from the under-store's files and from the clients' own.
    pub read_size: SizeRange,
    /// Transcripts that run in order at the very end, if the cluster has recovered.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub final_checks: Vec<FinalCheck>,
}

impl Workload {
    /// Whether anybody does anything.
    pub(crate) const fn has_clients(&self) -> bool {
        self.clients > 0 || !self.programs.is_empty()
    }

    /// Whether any client changes something.
    pub fn writes(&self) -> bool {
        self.all().any(|program| match program {
            Program::Mix => self.mix.writes(),
            other => !matches!(other, Program::Copies | Program::Reads),
        })
    }

    /// What each client does, by its number.
    pub fn all(&self) -> impl Iterator<Item = Program> {
        std::iter::repeat_n(Program::Mix, self.clients as usize).chain(self.programs.iter().copied())
    }
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            clients: 3,
            programs: Vec::new(),
            think_time: SpanRange { min: Span::millis(200), max: Span::millis(1800) },
            operations: None,
            tail: Span::secs(20),
            mix: Mix::default(),
            paths: 12,
            root: "/work".into(),
            file_size: SizeRange { min: Quantity::bytes(0), max: Quantity::bytes(64 << 10) },
            read_size: SizeRange { min: Quantity::bytes(1), max: Quantity::bytes(128 << 10) },
            final_checks: Vec::new(),
        }
    }
}

/// A closed range of sizes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SizeRange {
    /// Smallest.
    pub min: Quantity,
    /// Largest; not below `min`.
    pub max: Quantity,
}

/// Weights of the kinds of operation; an operation of weight 0 does not happen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Mix {
    /// Make a directory.
    pub mkdir: u32,
    /// Make and write a file.
    pub create: u32,
    /// Rename a file or directory.
    pub rename: u32,
    /// Delete a file or directory.
    pub delete: u32,
    /// List a directory.
    pub list: u32,
    /// Get attributes.
    pub stat: u32,
    /// Read a piece of a file.
    pub read: u32,
}

impl Default for Mix {
    fn default() -> Self {
        Self { mkdir: 2, create: 4, rename: 3, delete: 2, list: 2, stat: 3, read: 4 }
    }
}

impl Mix {
    /// Weights with their names, in order of declaration.
    pub const fn weights(&self) -> [(&'static str, u32); 7] {
        [
            ("mkdir", self.mkdir),
            ("create", self.create),
            ("rename", self.rename),
            ("delete", self.delete),
            ("list", self.list),
            ("stat", self.stat),
            ("read", self.read),
        ]
    }

    /// Whether any operation changes something.
    pub const fn writes(&self) -> bool {
        self.mkdir > 0 || self.create > 0 || self.rename > 0 || self.delete > 0
    }

    /// Sum of all weights.
    pub fn total(&self) -> u64 {
        self.weights().iter().map(|(_, weight)| u64::from(*weight)).sum()
    }
}
