//! What the runs of a [`Test`](super::Test) came to.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::path::Path;

use super::run::Run;
use crate::base::visible;
use crate::driver::command_of_test;

/// The runs of a [`Test`](super::Test).
///
/// Its text is made for a snapshot: for each scenario the verdicts, the violations and the slowest failover, without counts of operations.
#[derive(Debug, Clone)]
pub struct Report {
    runs: Vec<Run>,
    findings: Vec<Finding>,
}

/// A run that did not end as its scenario declares. Its text has the violations with their evidence.
#[derive(Debug, Clone)]
pub struct Finding {
    pub(super) name: String,
    pub(super) path: String,
    pub(super) seed: u64,
    pub(super) command: String,
    pub(super) text: String,
}

impl Report {
    pub(super) fn of(runs: Vec<Run>) -> Self {
        Self { findings: runs.iter().filter_map(|run| run.finding.clone()).collect(), runs }
    }

    /// The number of runs.
    pub const fn runs(&self) -> usize {
        self.runs.len()
    }

    /// Whether every run ended as its scenario declares.
    pub const fn passed(&self) -> bool {
        self.findings.is_empty()
    }

    /// The other runs, by scenario and seed.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// The message of a failed test: the first run of each kind of failure.
    pub(super) fn failure(&self, test: Option<&str>, folder: &Path) -> Option<String> {
        let mut kinds = BTreeMap::<&str, (&Finding, usize)>::new();
        self.findings.iter().for_each(|finding| kinds.entry(&finding.name).or_insert((finding, 0)).1 += 1);
        let command = test.map_or_else(|| "cargo test".into(), command_of_test);

        let mut text = String::new();
        for (name, (first, count)) in kinds {
            let _ = writeln!(text, "{first}\n\n{count} of {} runs failed this way.", self.runs());
            let _ = writeln!(text, "Plan and timeline: {}", folder.join(name).display());
            let _ = writeln!(text, "Replay:\n\n    STORMGLASS_SEED={} {command}\n", first.seed());
        }
        (!self.passed()).then_some(text)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for runs in self.runs.chunk_by(|a, b| a.path == b.path) {
            writeln!(f, "{}", visible(&runs[0].scenario))?;

            let mut counts = BTreeMap::<&str, usize>::new();
            for run in runs {
                *counts.entry(&run.ending).or_default() += 1;
            }
            counts.iter().try_for_each(|(ending, count)| writeln!(f, "  {ending}: {count} of {} seeds", runs.len()))?;

            if let Some(slowest) = runs.iter().filter_map(|run| run.slowest_election).max() {
                writeln!(f, "  slowest election: under {} s", slowest.as_secs() + 1)?;
            }
        }
        Ok(())
    }
}

impl Finding {
    /// The failure's signature, such as `stale-read`. It also names the failure's folder.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The path of the scenario file.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The seed of the run.
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// The `stormglass run` command that replays it.
    pub fn command(&self) -> String {
        self.command.clone()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
