//! What a run has covered, and what it has not. The runs of a sweep or a hunt add up to the same type.
//!
//! A storm can keep one run from showing much. So a command needs each piece of evidence from at least one of its runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::excuse::Excuse;
use super::step::StepKind;
use crate::base::visible_line;
use crate::harness::wording::counted;

/// The evidence of one run or of many.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct Covered {
    /// By kind: how many faults have acted.
    faults: BTreeMap<String, u64>,
    /// The kinds of fault that the system has.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    possible_faults: BTreeSet<String>,
    /// By kind: how many operations have succeeded.
    operations: BTreeMap<String, u64>,
    /// How many passes of a team's tests have met a fault. None without such tests.
    #[serde(skip_serializing_if = "Option::is_none")]
    passes_at_faults: Option<u64>,
    /// By dependency.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tests_at_faults: BTreeMap<String, TestsAtFaults>,
    /// By the sentence that says what is covered.
    claims: BTreeMap<String, Claim>,
    /// By signature: how many exits each excuse has covered.
    excused: BTreeMap<String, BTreeMap<Excuse, u64>>,
}

/// The tests of a team that have met a fault of one dependency.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
struct TestsAtFaults {
    met: BTreeSet<String>,
    /// How many tests seem to use that dependency.
    of: usize,
}

impl TestsAtFaults {
    const MOST_NAMED: usize = 2;

    fn sentence(&self, dependency: &str) -> String {
        let count = self.met.len();
        let share =
            format!("{count} of {} ran during a fault of `{dependency}`", counted(self.of as u64, "test", "tests"));
        if count >= self.of {
            return share;
        }

        let names = Vec::from_iter(self.met.iter().take(Self::MOST_NAMED).map(|test| format!("`{test}`"))).join(", ");
        match count.saturating_sub(Self::MOST_NAMED) {
            0 => format!("{share}: {names}"),
            others => format!("{share}: {names} and {others} more"),
        }
    }
}

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
struct Claim {
    /// The runs that it applies to, and those that have shown it.
    runs: u64,
    shown: u64,
    /// Whether reports name it only if it is lacking.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    goes_without_saying: bool,
    /// What the first run lacked that has not shown it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lack: Option<Lack>,
}

/// What a run has not shown.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Lack {
    text: String,
    /// Whether a pass needs it.
    is_required: bool,
}

impl Lack {
    /// Evidence without which there is no pass. The text says what to do about it.
    pub fn required(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_required: true }
    }

    /// A limit of a pass, which its reports name.
    pub fn optional(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_required: false }
    }
}

fn listed(counts: &BTreeMap<String, u64>) -> String {
    Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}"))).join(", ")
}

fn add_counts<K: Ord + Clone>(sums: &mut BTreeMap<K, u64>, counts: &BTreeMap<K, u64>) {
    for (key, count) in counts {
        *sums.entry(key.clone()).or_default() += count;
    }
}

impl Covered {
    pub(super) fn add_fault(&mut self, kind: &str) {
        *self.faults.entry(kind.into()).or_default() += 1;
    }

    pub(super) fn add_excused(&mut self, signature: String, excuse: Excuse) {
        *self.excused.entry(signature).or_default().entry(excuse).or_default() += 1;
    }

    /// Names the kinds of fault that the system has, so that reports list those that have not acted.
    pub fn set_possible_faults(&mut self, kinds: BTreeSet<String>) {
        self.possible_faults = kinds;
    }

    /// Counts the operations of one kind that have succeeded.
    pub fn add_operations(&mut self, kind: &str, succeeded: u64) {
        if succeeded > 0 {
            *self.operations.entry(kind.into()).or_default() += succeeded;
        }
    }

    /// Counts the passes of a team's tests that have met a fault.
    pub fn add_passes_at_faults(&mut self, passes: u64) {
        *self.passes_at_faults.get_or_insert_default() += passes;
    }

    /// Says how many of those there are.
    pub fn passes_at_faults(&self) -> Option<String> {
        Some(format!("{} of the tests met a fault", counted(self.passes_at_faults?, "pass", "passes")))
    }

    /// Names the tests that have met a fault of a dependency. `of` counts those that could.
    pub fn add_tests_at_faults(&mut self, dependency: &str, met: BTreeSet<String>, of: usize) {
        let sum = self.tests_at_faults.entry(dependency.into()).or_default();
        sum.met.extend(met);
        sum.of = sum.of.max(of);
    }

    /// Notes whether this run has shown what the sentence says.
    pub fn claim(&mut self, sentence: &str, is_shown: bool, lack: Lack) {
        let claim =
            Claim { runs: 1, shown: is_shown.into(), goes_without_saying: false, lack: (!is_shown).then_some(lack) };
        self.claims.insert(sentence.into(), claim);
    }

    /// As [`Self::claim`], for what a report names only if some run has lacked it.
    pub fn require(&mut self, sentence: &str, is_shown: bool, lack: Lack) {
        self.claim(sentence, is_shown, lack);
        self.claims.entry(sentence.into()).or_default().goes_without_saying = true;
    }

    /// As [`Self::require`], but what this run has shown before stays shown.
    pub(super) fn require_once(&mut self, sentence: &str, is_shown: bool, lack: Lack) {
        let was_shown = self.claims.get(sentence).is_some_and(|claim| claim.shown > 0);
        self.require(sentence, is_shown || was_shown, lack);
    }

    /// Forgets what this run has claimed so far.
    pub fn withdraw_claims(&mut self) {
        self.claims.clear();
    }

    /// Lets the run pass without this evidence.
    pub fn waive(&mut self, sentence: &str) {
        if let Some(lack) = self.claims.get_mut(sentence).and_then(|claim| claim.lack.as_mut()) {
            lack.is_required = false;
        }
    }

    /// Adds the evidence of other runs.
    pub fn add(&mut self, other: &Self) {
        add_counts(&mut self.faults, &other.faults);
        add_counts(&mut self.operations, &other.operations);
        if let Some(passes) = other.passes_at_faults {
            self.add_passes_at_faults(passes);
        }
        for (dependency, tests) in &other.tests_at_faults {
            self.add_tests_at_faults(dependency, tests.met.clone(), tests.of);
        }
        for (signature, counts) in &other.excused {
            add_counts(self.excused.entry(signature.clone()).or_default(), counts);
        }

        for (sentence, claim) in &other.claims {
            let sum = self.claims.entry(sentence.clone()).or_default();
            sum.runs += claim.runs;
            sum.shown += claim.shown;
            sum.goes_without_saying = claim.goes_without_saying;
            if sum.lack.is_none() {
                sum.lack.clone_from(&claim.lack);
            }
        }
    }

    /// Adds the evidence of a run that has failed. What it lacks for that reason says nothing, but the limits of its scenario do.
    pub fn add_failed(&mut self, other: &Self) {
        let mut other = other.clone();
        other
            .claims
            .retain(|_, claim| claim.goes_without_saying && claim.lack.as_ref().is_some_and(|lack| !lack.is_required));
        self.add(&other);
    }

    /// What no run has shown.
    fn lacks(&self) -> impl Iterator<Item = &Lack> {
        self.claims.values().filter(|claim| claim.shown == 0).filter_map(|claim| claim.lack.as_ref())
    }

    /// The evidence that a pass needs, and that no run has.
    pub fn missing(&self) -> Vec<String> {
        self.lacks().filter(|lack| lack.is_required).map(|lack| lack.text.clone()).collect()
    }

    fn shown(&self) -> Vec<String> {
        [self.shown_counts(), self.shown_claims(), Vec::from_iter(self.passes_at_faults())].concat()
    }

    /// The faults that have acted, and the operations that have succeeded.
    pub fn shown_counts(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.faults.is_empty() {
            lines.push(format!("faults that acted: {}", listed(&self.faults)));
        }
        if !self.operations.is_empty() {
            lines.push(format!("operations that succeeded: {}", listed(&self.operations)));
        }
        lines
    }

    /// The claims that some run has shown.
    pub fn shown_claims(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (sentence, Claim { runs, shown, goes_without_saying, .. }) in &self.claims {
            if (1..*runs).contains(shown) {
                lines.push(format!("{sentence}, in {shown} of {runs} runs"));
            } else if *shown > 0 && !goes_without_saying {
                lines.push(sentence.clone());
            }
        }

        let met = self.tests_at_faults.iter().filter(|(_, tests)| !tests.met.is_empty());
        lines.extend(met.map(|(dependency, tests)| tests.sentence(dependency)));
        lines
    }

    /// Whether any fault has acted.
    pub fn has_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Whether a fault of this kind has acted, in any of its forms.
    pub fn has_acted(&self, kind: &str) -> bool {
        self.faults.keys().any(|form| StepKind::name_of_form(form) == kind)
    }

    fn not_shown(&self) -> Vec<String> {
        self.lacking_claims().into_iter().chain(self.unused_faults()).collect()
    }

    /// What no run has shown, apart from single kinds of fault.
    pub fn lacking_claims(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.lacks().map(|lack| lack.text.clone()));
        if self.faults.is_empty() && !self.possible_faults.is_empty() {
            lines.push("any fault".into());
        }

        let unmet = self.tests_at_faults.iter().filter(|(_, tests)| tests.met.is_empty() && self.has_faults());
        lines.extend(unmet.map(|(dependency, _)| format!("a test during a fault of `{dependency}`")));
        lines
    }

    /// The kinds of fault that have not acted, if others have.
    pub fn unused_faults(&self) -> Option<String> {
        let idle = Vec::from_iter(self.possible_faults.iter().map(String::as_str).filter(|kind| !self.has_acted(kind)));
        (!idle.is_empty() && !self.faults.is_empty()).then(|| format!("the faults {}", idle.join(", ")))
    }

    fn excused(&self) -> impl Iterator<Item = (&String, &Excuse, &u64)> {
        self.excused
            .iter()
            .flat_map(|(signature, all)| all.iter().map(move |(excuse, times)| (signature, excuse, times)))
    }

    /// The lines of a report.
    pub fn lines(&self) -> Vec<String> {
        self.lines_with(self.not_shown())
    }

    /// The same, without the long list of the kinds of fault that have not acted.
    pub fn short_lines(&self) -> Vec<String> {
        self.lines_with(self.lacking_claims())
    }

    fn lines_with(&self, not_shown: Vec<String>) -> Vec<String> {
        let shown = self.shown().into_iter().map(|line| format!("covered: {line}"));
        let not_shown = not_shown.into_iter().map(|line| format!("not covered: {line}"));

        shown.chain(not_shown).map(|line| visible_line(&line).into_owned()).chain(self.excused_lines()).collect()
    }

    /// Those of the [`Self::lines`] that list the excused exits.
    pub fn excused_lines(&self) -> Vec<String> {
        self.excused()
            .map(|(signature, excuse, times)| {
                format!("exit tolerated {excuse}, {}: {signature}", counted(*times, "time", "times"))
            })
            .collect()
    }

    /// The same as [`Self::lines`], as data.
    pub fn json(&self) -> Value {
        let excused = self
            .excused()
            .map(|(signature, excuse, times)| json!({"signature": signature, "excuse": excuse, "times": times}));

        let mut fields = json!({
            "covered": self.shown(),
            "not_covered": self.not_shown(),
            "faults": self.faults,
            "operations": self.operations,
            "excused": Vec::from_iter(excused),
        });
        if !self.tests_at_faults.is_empty() {
            fields["tests_at_faults"] = json!(self.tests_at_faults);
        }
        fields
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(has_read: bool) -> Covered {
        let mut covered = Covered::default();
        covered.claim("the data was read", has_read, Lack::required("nobody has read the data"));
        covered.claim("every key was read", false, Lack::optional("some keys were not read"));
        covered
    }

    #[test]
    fn one_run_with_the_evidence_is_enough_and_the_share_is_shown() {
        let mut all = run(false);
        all.add(&run(false));
        assert_eq!(all.missing(), ["nobody has read the data"]);

        all.add(&run(true));
        assert!(all.missing().is_empty());
        assert_eq!(all.lines(), ["covered: the data was read, in 1 of 3 runs", "not covered: some keys were not read"]);
    }
}
