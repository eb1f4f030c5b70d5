//! What came of a run, and how it is told.

use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_lab::base::visible;
use stormglass_lab::session::Answer;

/// The program's verdicts, the least severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    Vacuous,
    OverBudget,
    LivenessViolation,
    Crash,
    SafetyViolation,
    Nondeterministic,
    /// The scenario cannot be carried out.
    BadInput,
}

impl Verdict {
    const fn row(self) -> (&'static str, u8) {
        match self {
            Self::Pass => ("pass", 0),
            Self::BadInput => ("bad input", 2),
            Self::SafetyViolation => ("safety violation", 10),
            Self::LivenessViolation => ("liveness violation", 11),
            Self::Vacuous => ("vacuous", 13),
            Self::Nondeterministic => ("nondeterministic", 14),
            Self::Crash => ("crash", 15),
            Self::OverBudget => ("over budget", 16),
        }
    }

    pub const fn exit_code(self) -> u8 {
        self.row().1
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.row().0)
    }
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
}

impl Outcome {
    /// Of a run that has no result of its own.
    pub(crate) fn without_run(seed: u64, verdict: Verdict, message: String) -> Self {
        Self { seed, verdict, message, log: Vec::new(), booted: false, answer: Answer::default() }
    }

    pub fn trace_hash(&self) -> &str {
        &self.answer.trace_hash
    }

    /// Whether `setup` had ended.
    pub const fn has_booted(&self) -> bool {
        self.booted
    }

    /// What two runs of one seed must agree on.
    pub(crate) fn result(&self) -> impl PartialEq {
        (self.trace_hash(), self.verdict, &self.message, &self.answer.counts, &self.answer.reached)
    }

    /// The name of its failure folder; none after a pass.
    pub fn signature(&self) -> Option<String> {
        let own = self
            .answer
            .signature
            .as_ref()
            .map(|own| own.trim_start_matches("mistake-in-the-").trim_start_matches("test-").to_owned());
        (self.verdict != Verdict::Pass).then(|| own.unwrap_or_else(|| self.verdict.to_string().replace(' ', "-")))
    }

    pub fn headline(&self, scenario: &str) -> String {
        let first = self.message.lines().next().map(|line| format!(": {line}")).unwrap_or_default();
        visible(&format!("{scenario}, seed {}: {}{first}", self.seed, self.verdict)).into_owned()
    }

    /// With `brief`, only the verdict and the trace's hash.
    pub fn text(&self, scenario: &str, brief: bool) -> String {
        let (answer, mut text) = (&self.answer, String::new());
        if !brief && !self.log.is_empty() {
            self.log.iter().for_each(|line| _ = writeln!(text, "{line}"));
            text.push('\n');
        }
        answer.warnings.iter().for_each(|warning| _ = writeln!(text, "warning: {warning}"));
        if !brief && !answer.trace_hash.is_empty() {
            let counts: String = answer.counts.iter().map(|(what, count)| format!(", {count} {what}")).collect();
            let _ = writeln!(text, "{:.1} simulated seconds{counts}", answer.ended.elapsed().as_secs_f64());
            answer.storms.summary().iter().for_each(|summary| _ = writeln!(text, "{summary}"));
            answer
                .declared
                .iter()
                .filter(|name| !answer.reached.contains_key(*name))
                .for_each(|name| _ = writeln!(text, "not reached: {name}"));
        }
        let _ = writeln!(text, "{}", self.headline(scenario));
        self.message.lines().skip(1).for_each(|line| _ = writeln!(text, "{line}"));
        if !answer.trace_hash.is_empty() {
            let _ = writeln!(text, "trace {}", answer.trace_hash);
        }
        visible(&text).into_owned()
    }

    pub fn json(&self, scenario: &str) -> Value {
        let answer = &self.answer;
        json!({
            "scenario": scenario, "seed": self.seed, "verdict": self.verdict, "signature": self.signature(), "message": self.message,
            "trace_hash": answer.trace_hash, "faults": answer.storms, "counts": answer.counts, "reached": answer.reached,
            "warnings": answer.warnings, "machine": answer.machine, "cuts": answer.cuts,
        })
    }
}
