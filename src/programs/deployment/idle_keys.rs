//! The keys of a user's files that have no effect in a simulation. Each file gets one warning that lists them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// By file and by key, their lines.
#[derive(Default)]
pub struct IdleKeys(BTreeMap<PathBuf, BTreeMap<String, BTreeSet<usize>>>);

impl IdleKeys {
    /// `file` is the path that the warning shows.
    pub fn add(&mut self, file: &Path, key: &str, line: usize) {
        self.0.entry(file.into()).or_default().entry(key.into()).or_default().insert(line);
    }

    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();

        for (file, keys) in &self.0 {
            let mut entries = Vec::new();
            for (key, lines) in keys {
                let word = if lines.len() == 1 { "line" } else { "lines" };
                let numbers = Vec::from_iter(lines.iter().map(usize::to_string));
                entries.push(format!("`{key}` ({word} {})", numbers.join(", ")));
            }
            warnings.push(format!("{}: without effect: {}", file.display(), entries.join(", ")));
        }
        warnings
    }
}
