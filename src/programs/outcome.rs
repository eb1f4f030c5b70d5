//! What came of a run, and how it is told.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_kernel::reports::Traffic;
use stormglass_lab::__private::driver::{ACCEPTED_LOSS, Canary, NeedsClockStep, OnExt4, Verdict, counted, counter};
use stormglass_lab::base::visible;
use stormglass_lab::session::Answer;

use crate::outages::Outages;
use crate::play::Facts;
use crate::replay::{Likeness, Replay};
use crate::scenario::RunKeys;
use crate::workload::{Observed, OutageOfTests, Suspicion};

/// How much of a run's report is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verbosity {
    /// Only the warnings, the known bugs, the verdict and the trace's hash.
    Brief,
    /// A pass leaves out the absent system calls and the unused kinds of fault.
    Plain,
    Full,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Outcome {
    pub seed: u64,
    pub verdict: Verdict,
    /// Empty after a pass.
    pub message: String,
    /// The faults, and the last lines of the programs' output.
    pub(crate) log: Vec<String>,
    pub(crate) booted: bool,
    pub(crate) answer: Answer,
    /// Of a failure under `posix`, once it has been run again.
    pub(crate) on_ext4: Option<OnExt4>,
    /// Of a plan that has a record.
    pub(crate) replay: Option<Replay>,
    pub(crate) canary: Canary,
    pub(crate) outages: Outages,
    /// Of a failure after a `clock_step`, once it has been run without those.
    pub(crate) needs_clock_step: Option<NeedsClockStep>,
    /// If its failure is that of the team's tests.
    pub(crate) suspicion: Option<Suspicion>,
    /// The service whose trial restart has ended the failure.
    pub cured_by: Option<String>,
    pub outage_of_tests: Option<OutageOfTests>,
    /// Those of its order.
    pub(crate) run_keys: RunKeys,
    /// The tests that it has taken from a large suite. It is empty if it has had all.
    pub(crate) chosen_tests: BTreeSet<String>,
    /// Of a control.
    pub(crate) observed: Option<Observed>,
    /// Whether the failure of the team's tests also shows without the faults. The run is then vacuous.
    pub is_excused: bool,
    /// What has stayed wrong for the whole of `ready_within`.
    pub(crate) lasting_troubles: BTreeSet<String>,
    /// Whether only a dependency has failed, after a boot that has succeeded.
    pub is_of_dependency: bool,
    /// Whether its verdict is a data loss that the scenario accepts.
    pub(crate) is_accepted_loss: bool,
    /// The hosts whose settings have allowed its losses.
    pub(crate) loss_holders: BTreeSet<String>,
    /// The hosts and the pods whose restores may excuse a loss.
    pub(crate) excusing_restores: BTreeSet<String>,
    /// Of a trial.
    pub(crate) facts: Facts,
    /// Whether a hunt has left the seed out. It then has no result.
    pub is_skipped: bool,
    /// Whether its worker has ended with it.
    pub(crate) is_last: bool,
}

impl Outcome {
    /// Of a run that has no result of its own.
    pub(crate) fn without_run(seed: u64, verdict: Verdict, message: String) -> Self {
        Self {
            seed,
            verdict,
            message,
            log: Vec::new(),
            booted: false,
            answer: Answer::default(),
            on_ext4: None,
            replay: None,
            canary: Canary::Inconclusive,
            outages: Outages::default(),
            needs_clock_step: None,
            suspicion: None,
            cured_by: None,
            outage_of_tests: None,
            run_keys: RunKeys::default(),
            chosen_tests: BTreeSet::new(),
            observed: None,
            is_excused: false,
            lasting_troubles: BTreeSet::new(),
            is_of_dependency: false,
            is_accepted_loss: false,
            loss_holders: BTreeSet::new(),
            excusing_restores: BTreeSet::new(),
            facts: Facts::default(),
            is_skipped: false,
            is_last: false,
        }
    }

    /// Empty if the run was killed, or never began.
    pub fn trace_hash(&self) -> &str {
        &self.answer.trace_hash
    }

    /// Whether `setup` had ended.
    pub const fn has_booted(&self) -> bool {
        self.booted
    }

    /// Whether any fault has acted.
    pub fn has_had_fault(&self) -> bool {
        self.answer.covered().has_faults()
    }

    /// What the steps of a run say, in which no fault has acted.
    pub fn why_without_fault(&self) -> String {
        let why = self.answer.results().iter().find_map(|result| result.missed.as_deref());
        format!("the failure had no effect: {}", why.unwrap_or("nothing happened to its target"))
    }

    /// Whether its verdict is a data loss that the scenario accepts.
    pub fn has_only_accepted_loss(&self) -> bool {
        self.verdict == Verdict::DataLoss && self.is_accepted_loss
    }

    /// What its clients have seen of their reads, and of their writes.
    pub const fn traffic(&self) -> [Traffic; 2] {
        [self.outages.reads, self.outages.writes]
    }

    /// The name of its failure folder; none after a pass or an excused run.
    pub fn signature(&self) -> Option<String> {
        if self.verdict == Verdict::Pass || self.is_excused {
            return None;
        }

        if self.has_only_accepted_loss() {
            return Some(ACCEPTED_LOSS.into());
        }

        match &self.answer.signature {
            // The lab names a run that shows nothing after its message, which begins with these words.
            Some(own) => Some(own.trim_start_matches("mistake-in-the-").trim_start_matches("test-").to_owned()),
            None => Some(self.verdict.to_string().replace(' ', "-")),
        }
    }

    pub fn headline(&self, scenario: &str) -> String {
        let mut line = format!("{scenario}, seed {}: {}", self.seed, self.verdict);
        if self.is_of_dependency {
            line += " of a dependency";
        }
        if let Some(first) = self.message.lines().next() {
            line += &format!(": {first}");
        }
        visible(&line).into_owned()
    }

    pub fn text(&self, scenario: &str, verbosity: Verbosity) -> String {
        let brief = verbosity == Verbosity::Brief;
        let has_trace = !self.trace_hash().is_empty();
        let mut text = String::new();

        if !brief && !self.log.is_empty() {
            let _ = writeln!(text, "{}\n", self.log.join("\n"));
        }
        for warning in &self.answer.warnings {
            let _ = writeln!(text, "warning: {warning}");
        }
        if !brief && has_trace {
            text += &self.figures(verbosity == Verbosity::Full || self.verdict != Verdict::Pass);
        }
        for line in self.outages.lines().into_iter().filter(|_| !brief) {
            let _ = writeln!(text, "{line}");
        }
        for line in self.known_bugs() {
            let _ = writeln!(text, "{line}");
        }

        let _ = writeln!(text, "{}", self.headline(scenario));
        for line in self.message.lines().skip(1) {
            let _ = writeln!(text, "{line}");
        }
        if !brief && !self.answer.account.is_empty() {
            let _ = writeln!(text, "how it came about:\n  {}", self.answer.account.join("\n  "));
        }
        if let Some(on_ext4) = self.on_ext4.as_ref().and_then(OnExt4::line) {
            let _ = writeln!(text, "{on_ext4}");
        }
        if let Some(needs) = self.needs_clock_step {
            let _ = writeln!(text, "{needs}");
        }
        if let Some(replay) = self.replay.as_ref().filter(|replay| !brief || replay.likeness != Likeness::Identical) {
            let _ = writeln!(text, "{replay}");
        }
        if has_trace {
            let _ = writeln!(text, "trace {}", self.trace_hash());
        }
        visible(&text).into_owned()
    }

    fn known_bugs(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (signature, times) in self.answer.known() {
            lines.push(format!("known bug, {}: {signature}", counted(*times, "time", "times")));
        }
        lines
    }

    /// How much the run has done.
    fn figures(&self, is_full: bool) -> String {
        let answer = &self.answer;

        let mut text = format!("{:.1} simulated seconds", answer.ended.elapsed().as_secs_f64());
        // A count of runs says something only in the summary of many.
        for (what, count) in answer.counts.iter().filter(|(what, _)| !what.starts_with("runs ")) {
            let _ = write!(text, ", {}", counter(what, *count));
        }
        text.push('\n');

        if let Some(summary) = answer.storms.summary() {
            let _ = writeln!(text, "{summary}");
        }
        for line in answer.gaps().lines().into_iter().filter(|_| is_full) {
            let _ = writeln!(text, "{line}");
        }
        for marker in answer.declared.iter().filter(|marker| !answer.reached.contains_key(*marker)) {
            let _ = writeln!(text, "not reached: {marker}");
        }
        for line in self.coverage(is_full) {
            let _ = writeln!(text, "{line}");
        }
        text
    }

    /// What it has covered, and what it has not. A failure is evidence enough, so it only lists the excused exits.
    fn coverage(&self, is_full: bool) -> Vec<String> {
        let covered = self.answer.covered();
        if self.answer.failure.is_some() {
            covered.excused_lines()
        } else if is_full {
            covered.lines()
        } else {
            covered.short_lines()
        }
    }

    /// What the formats for CI show beside the verdict.
    pub fn notes(&self) -> Vec<String> {
        let warnings = self.answer.warnings.iter().map(|warning| format!("warning: {warning}"));

        warnings
            .chain(self.outages.lines())
            .chain(self.coverage(true))
            .chain(self.known_bugs())
            .chain(self.replay.as_ref().map(Replay::to_string))
            .collect()
    }

    /// `reproduce` is the command that repeats the run.
    pub fn json(&self, scenario: &str, path: &str, reproduce: &str) -> Value {
        let answer = &self.answer;

        json!({
            "scenario": scenario,
            "path": path,
            "seed": self.seed,
            "verdict": self.verdict,
            "signature": self.signature(),
            "message": self.message,
            "account": answer.account,
            "of_dependency": self.is_of_dependency,
            "excused": self.is_excused,
            "trace_hash": answer.trace_hash,
            "faults": answer.storms,
            "counts": answer.counts,
            "reached": answer.reached,
            "known": answer.known(),
            "warnings": answer.warnings,
            "coverage": answer.covered().json(),
            "replay": self.replay.as_ref().map(|replay| replay.likeness),
            "failovers": self.outages.failovers,
            "stalls": self.outages.stalls,
            "needs_clock_step": self.needs_clock_step,
            "calls": answer.gaps(),
            "on_ext4": self.on_ext4,
            "machine": answer.machine,
            "cuts": answer.cuts,
            "reproduce": reproduce,
        })
    }
}
