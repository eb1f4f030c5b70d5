//! What the runs of a [`Test`](super::Test) came to.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::path::Path;

use stormglass_cache_sim::outcome::signature::signature;
use stormglass_cache_sim::outcome::{Outcome, shell_word};
use stormglass_cache_sim::report::Paint;
use stormglass_cache_sim::report::run::ending;

use crate::base::visible;

const PROGRAM: &str = "stormglass";

/// The runs of a [`Test`](super::Test).
///
/// Its text is made for a snapshot: for each scenario the verdicts, the violations and the slowest failover, without counts of operations.
#[derive(Debug, Clone)]
pub struct Report {
    outcomes: Vec<Outcome>,
    findings: Vec<Finding>,
}

/// A run that did not end as its scenario declares. Its text has the violations with their evidence.
#[derive(Debug, Clone)]
pub struct Finding {
    name: String,
    outcome: Outcome,
}

impl Report {
    pub(super) fn of(outcomes: Vec<Outcome>) -> Self {
        let finding = |outcome: &Outcome| Some(Finding { name: signature(outcome)?, outcome: outcome.clone() });
        Self { findings: outcomes.iter().filter_map(finding).collect(), outcomes }
    }

    /// The number of runs.
    pub const fn runs(&self) -> usize {
        self.outcomes.len()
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
        let (mut text, test) = (String::new(), test.map(|name| format!(" {}", shell_word(name))).unwrap_or_default());
        for (name, (first, count)) in kinds {
            let _ = writeln!(text, "{first}\n\n{count} of {} runs failed this way.", self.runs());
            let _ = writeln!(text, "Plan and timeline: {}", folder.join(name).display());
            let _ = writeln!(text, "Replay:\n\n    STORMGLASS_SEED={} cargo test{test}\n", first.seed());
        }
        (!self.passed()).then_some(text)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for runs in self.outcomes.chunk_by(|a, b| a.path == b.path) {
            writeln!(f, "{}", visible(&runs[0].scenario))?;
            let mut counts = BTreeMap::<String, usize>::new();
            for run in runs {
                let violations = run.violations.iter().map(|violation| violation.name());
                let mut names: Vec<&str> = violations.collect();
                names.sort_unstable();
                names.dedup();
                let names = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
                let declared = if run.as_declared() { "" } else { ", NOT as declared" };
                *counts.entry(format!("{}{names}{declared}", run.verdict)).or_default() += 1;
            }
            counts.iter().try_for_each(|(ending, count)| writeln!(f, "  {ending}: {count} of {} seeds", runs.len()))?;
            let failovers = runs.iter().flat_map(|run| &run.failovers);
            if let Some(slowest) = failovers.filter_map(|it| Some(it.new_leader_at? - it.killed_at)).max() {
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
        &self.outcome.path
    }

    /// The seed of the run.
    pub const fn seed(&self) -> u64 {
        self.outcome.seed.0
    }

    /// The `stormglass run` command that replays it.
    pub fn command(&self) -> String {
        self.outcome.reproduce(PROGRAM)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(ending(&self.outcome, PROGRAM, Paint::PLAIN).trim())
    }
}
