//! The workloads that a scenario can name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A workload that one client runs in a loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Program {
    /// Random operations, weighted by `mix`, on a small set of shared paths.
    Mix,
    /// Renames one entry around a ring of names; exactly one of the names must exist.
    Ring,
    /// Reads whole under-store files twice in a row; the second read should hit the cache.
    Copies,
    /// Rewrites a few shared files with varying lengths, and reads other clients' writes.
    Rewrites,
    /// Changes and lists one directory with many entries.
    Crowd,
    /// Derives files from other files and records their lineage with the masters.
    Jobs,
    /// Only reads pieces of under-store files.
    Reads,
    /// Only writes new files, into a directory of its own.
    Writes,
    /// Appends, overwrites, truncates, links and renames as the kernel does it, and compares what it reads with a model.
    Edits,
    /// Puts new files under a few names of its own: by overwrites, after deletes, and by renames of files and directories.
    Reuses,
}

impl Program {
    /// All of them.
    pub const ALL: [Self; 10] = [
        Self::Mix,
        Self::Ring,
        Self::Copies,
        Self::Rewrites,
        Self::Crowd,
        Self::Jobs,
        Self::Reads,
        Self::Writes,
        Self::Edits,
        Self::Reuses,
    ];

    /// Its name in scenario files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mix => "mix",
            Self::Ring => "ring",
            Self::Copies => "copies",
            Self::Rewrites => "rewrites",
            Self::Crowd => "crowd",
            Self::Jobs => "jobs",
            Self::Reads => "reads",
            Self::Writes => "writes",
            Self::Edits => "edits",
            Self::Reuses => "reuses",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_scenario_files() {
        for program in Program::ALL {
            assert_eq!(serde_json::to_value(program).ok(), Some(program.name().into()));
        }
    }
}
