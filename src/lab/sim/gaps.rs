//! The system calls of a run that the simulated kernel does not carry out as Linux does.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How a call differs.
#[derive(Debug, Clone, Copy)]
pub enum Gap {
    /// It failed, as on a Linux that lacks the feature.
    Absent,
    /// It succeeded without its effect.
    Ignored,
}

/// Such calls, each with the feature that it asked for.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Gaps {
    absent: BTreeSet<String>,
    ignored: BTreeSet<String>,
}

impl Gaps {
    pub(crate) fn insert(&mut self, gap: Gap, call: String) {
        match gap {
            Gap::Absent => self.absent.insert(call),
            Gap::Ignored => self.ignored.insert(call),
        };
    }

    /// Adds those of another run.
    pub fn extend(&mut self, other: &Self) {
        self.absent.extend(other.absent.iter().cloned());
        self.ignored.extend(other.ignored.iter().cloned());
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.absent.is_empty() && self.ignored.is_empty()
    }

    /// One line for each kind that has any.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (title, calls) in [("absent features", &self.absent), ("calls without effect", &self.ignored)] {
            if !calls.is_empty() {
                lines.push(format!("{title}: {}", Vec::from_iter(calls.iter().map(String::as_str)).join("; ")));
            }
        }
        lines
    }
}
