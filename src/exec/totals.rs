//! The runs of a hunt or a sweep, added up.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use stormglass_kernel::reports::ALWAYS;
use stormglass_lab::__private::driver::shell_word;
use stormglass_lab::__private::driver::{self, Finished, OnExt4, SiteCoverage, Small};
use stormglass_lab::__private::{Covered, Findings, Gaps, Lack};
use stormglass_lab::base::{Seed, visible};
use stormglass_lab::harness::report::hunt::{Learning, Report, Section};
use stormglass_lab::harness::search::failures;
use stormglass_lab::harness::search::guide::Novelty;
use stormglass_lab::harness::variation::Branch;
use stormglass_lab::session::StormTally;

use crate::evidence::possible_faults;
use crate::outcome::{Canary, NeedsClockStep};
use crate::{Outcome, Scenario, Verdict};

/// One run in the log.
#[derive(Serialize, Deserialize)]
pub struct Record {
    /// Logs of older releases have none.
    #[serde(default)]
    seed: Option<Seed>,
    /// If there is one, the seed alone does not reproduce the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    variation: Vec<Branch>,
    /// The same holds for a calm run and a try.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    small: Option<Small>,
    verdict: Verdict,
    signature: Option<String>,
    storms: StormTally,
    counts: BTreeMap<String, u64>,
    /// Whether each marker was reached.
    markers: BTreeMap<String, bool>,
    warnings: BTreeSet<String>,
    /// How often each known bug came.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    known: BTreeMap<String, u64>,
    /// Its plan file, if that did not fail the same way again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unrepeatable: Option<String>,
    /// With a corpus: the behaviours that no run before it had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    new: Option<Novelty>,
    #[serde(default, skip_serializing_if = "Gaps::is_empty")]
    gaps: Gaps,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on_ext4: Option<OnExt4>,
    #[serde(default)]
    covered: Covered,
    /// A canary is no run of the scenario, and nothing else of it counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    canary: Option<Canary>,
    /// By the kind of fault: the longest stall of a client, in milliseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stalls: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    needs_clock_step: Option<NeedsClockStep>,
    /// Whether the hunt has left the seed out. Nothing else of it counts then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_skipped: bool,
}

impl Record {
    pub(crate) fn of(finished: &Finished<Outcome>) -> Self {
        let outcome = &finished.run.outcome;
        let answer = &outcome.answer;

        // The header of the log says which faults the system has.
        let mut covered = answer.covered().clone();
        covered.set_possible_faults(BTreeSet::new());

        Self {
            seed: Some(finished.input.seed),
            variation: finished.input.branches().to_vec(),
            small: finished.input.small.clone(),
            verdict: outcome.verdict,
            signature: finished.run.ending.signature().map(String::from),
            storms: answer.storms,
            counts: answer.counts.clone(),
            markers: answer.declared.iter().map(|name| (name.clone(), answer.reached.contains_key(name))).collect(),
            warnings: answer.warnings.clone(),
            known: answer.known().clone(),
            unrepeatable: finished.unrepeatable.as_ref().map(|plan| plan.display().to_string()),
            new: finished.new.clone(),
            gaps: answer.gaps().clone(),
            on_ext4: outcome.on_ext4.clone(),
            covered,
            canary: finished.input.is_canary.then_some(outcome.canary),
            stalls: outcome.outages.longest_by_kind(),
            needs_clock_step: outcome.needs_clock_step,
            is_skipped: outcome.is_skipped,
        }
    }
}

impl driver::Record for Record {
    type Key = (Seed, String, Verdict, Option<String>, Option<Canary>);

    fn key(&self, seed: Seed) -> Self::Key {
        (
            self.seed.unwrap_or(seed),
            json!([self.variation, self.small]).to_string(),
            self.verdict,
            self.signature.clone(),
            self.canary,
        )
    }

    fn has_failed(&self) -> bool {
        self.signature.is_some() && self.verdict != Verdict::DataLoss
    }

    fn is_canary(&self) -> bool {
        self.canary.is_some()
    }

    fn is_caught(&self) -> bool {
        self.canary == Some(Canary::Noticed)
    }
}

/// What a scenario asks of all its runs together. A hunt's log has it, so that merged hunts are held to it too.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    must_reach: BTreeSet<String>,
    has_storm: bool,
    is_on_kubernetes: bool,
    has_control_plane: bool,
    known: BTreeSet<String>,
}

impl Coverage {
    pub fn of(scenario: &Scenario) -> Self {
        Self {
            must_reach: scenario.must_reach.iter().cloned().collect(),
            has_storm: scenario.storm.is_some(),
            is_on_kubernetes: scenario.is_on_kubernetes(),
            has_control_plane: scenario.control_plane.is_some(),
            known: scenario.known.clone(),
        }
    }

    /// Adds what the header of a hunt asks for.
    pub fn add(&mut self, settings: &Map<String, Value>) {
        let other: Self = serde_json::from_value(settings.clone().into()).unwrap_or_default();

        self.must_reach.extend(other.must_reach);
        self.has_storm |= other.has_storm;
        self.is_on_kubernetes |= other.is_on_kubernetes;
        self.has_control_plane |= other.has_control_plane;
        self.known.extend(other.known);
    }

    pub fn settings(&self) -> Map<String, Value> {
        json!(self).as_object().cloned().unwrap_or_default()
    }
}

/// The runs, added up.
#[derive(Default)]
pub struct Totals {
    pub runs: u64,
    /// By signature: the verdict, and how many runs.
    pub failures: BTreeMap<String, (Verdict, u64)>,
    /// Why the runs show less than they should, and with which verdict.
    pub problems: Vec<(Verdict, String)>,
    pub learning: Learning,
    /// What the enumeration has covered.
    pub sites: Option<SiteCoverage>,
    storms: StormTally,
    counts: BTreeMap<String, u64>,
    /// By marker: the runs that reached it.
    markers: BTreeMap<String, u64>,
    /// By signature: the runs that had it.
    known: BTreeMap<String, u64>,
    warnings: BTreeSet<String>,
    /// Those of the warnings that no single run has.
    pub command_warnings: Vec<String>,
    gaps: Gaps,
    covered: Covered,
    /// The best result of any canary.
    canary: Option<Canary>,
    /// By signature: the strongest result of any run.
    on_ext4: BTreeMap<String, OnExt4>,
    /// By signature: whether every run that was tried needs a step of a clock.
    needs_clock_step: BTreeMap<String, NeedsClockStep>,
    /// By the kind of fault: the longest stall in milliseconds, and its seed.
    stalls: BTreeMap<String, (u64, Seed)>,
    /// The seeds that were left out.
    skipped: u64,
    /// Whether a data loss is only reported.
    tolerates_loss: bool,
}

impl Totals {
    pub fn new(fails_on_loss: bool) -> Self {
        Self { tolerates_loss: !fails_on_loss, ..Self::default() }
    }

    /// Whether a run with this verdict fails the command.
    pub fn fails(&self, verdict: Verdict) -> bool {
        verdict != Verdict::DataLoss || !self.tolerates_loss
    }

    /// Counts a run that ended at this time of its hunt.
    pub fn add(&mut self, record: &Record, at: Duration) {
        if record.canary.is_some() {
            self.canary = self.canary.max(record.canary);
            return;
        }

        if record.is_skipped {
            self.skipped += 1;
            return;
        }

        self.runs += 1;
        self.covered.add(&record.covered);
        self.storms += record.storms;
        self.gaps.extend(&record.gaps);
        self.warnings.extend(record.warnings.iter().cloned());
        self.learning.runs.extend(record.new.clone().map(|new| (at, new)));

        for (what, count) in &record.counts {
            *self.counts.entry(what.clone()).or_default() += count;
        }
        for (marker, is_reached) in &record.markers {
            *self.markers.entry(marker.clone()).or_default() += u64::from(*is_reached);
        }
        for signature in record.known.keys() {
            *self.known.entry(signature.clone()).or_default() += 1;
        }

        if let Some(signature) = &record.signature {
            self.failures.entry(signature.clone()).or_insert((record.verdict, 0)).1 += 1;
        }
        if let Some((signature, result)) = record.signature.clone().zip(record.on_ext4.clone()) {
            let known = self.on_ext4.entry(signature).or_insert(OnExt4::Unknown);
            *known = result.min(known.clone());
        }
        if let Some((signature, needs)) = record.signature.clone().zip(record.needs_clock_step) {
            let known = self.needs_clock_step.entry(signature).or_insert(needs);
            *known = needs.min(*known);
        }
        for (kind, millis) in &record.stalls {
            let own = (*millis, record.seed.unwrap_or_default());
            let known = self.stalls.entry(kind.clone()).or_insert(own);
            *known = own.max(*known);
        }
        if let Some(plan) = &record.unrepeatable {
            self.problems.push((Verdict::Nondeterministic, format!("{plan} does not fail the same way again")));
        }
    }

    /// Call after the last run. Runs that pass prove nothing without faults that act, or without the markers that they must reach.
    pub fn check(&mut self, coverage: &Coverage) {
        for signature in &coverage.known {
            self.known.entry(signature.clone()).or_default();
        }

        if self.failed() > 0 {
            return;
        }
        if self.runs == 0 {
            return self.problems.push((Verdict::Vacuous, "no seed ran".into()));
        }

        self.covered.set_possible_faults(possible_faults(coverage.is_on_kubernetes, coverage.has_control_plane));
        self.problems.extend(self.covered.missing().into_iter().map(|why| (Verdict::Vacuous, why)));
        self.note_canary();

        let assertions = self.markers.keys().filter(|marker| marker.starts_with(ALWAYS));
        for marker in coverage.must_reach.iter().chain(assertions) {
            if self.markers.get(marker).is_none_or(|runs| *runs == 0) {
                self.problems.push((Verdict::Vacuous, format!("none of {} runs reached {marker:?}", self.runs)));
            }
        }

        if coverage.has_storm && self.storms.effective == 0 {
            let why = "no fault had an effect; raise `for`, and use the servers meanwhile";
            self.problems.push((Verdict::Vacuous, why.into()));
        }
    }

    /// An enumeration without a failure proves nothing unless a fault has acted at a site.
    pub fn require_sites(&mut self, sites: Option<&SiteCoverage>) {
        let why = sites.and_then(SiteCoverage::why_vacuous).filter(|_| self.failed() == 0);
        self.problems.extend(why.map(|why| (Verdict::Vacuous, why)));
    }

    /// Adds a warning about all runs together.
    pub fn warn(&mut self, warning: String) {
        self.warnings.insert(warning.clone());
        self.command_warnings.push(warning);
    }

    fn note_canary(&mut self) {
        const MISSED: &str = "no check noticed that a canary run had wiped the disks of all servers";

        let is_noticed = match self.canary {
            None | Some(Canary::Inconclusive) => return,
            Some(canary) => canary == Canary::Noticed,
        };
        if !is_noticed {
            self.warn(format!("{MISSED}, so a pass says nothing about lost data; read the data in `checks`"));
        }
        self.covered.claim(
            "the checks noticed a canary that wiped the disks",
            is_noticed,
            Lack::optional("the loss of data"),
        );
    }

    /// What the runs have covered, and what they have not. Failures are evidence enough, and then only excused exits are listed.
    fn coverage(&self) -> Vec<String> {
        if self.failed() == 0 { self.covered.lines() } else { self.covered.excused_lines() }
    }

    /// What the formats for CI show beside the verdicts.
    pub fn notes(&self) -> Vec<String> {
        let warnings = self.warnings.iter().map(|warning| format!("warning: {warning}"));
        let known = self.known.iter().map(|(signature, runs)| format!("known bug in {runs} runs: {signature}"));

        let sites = self.sites.as_ref().map(SiteCoverage::summary);
        warnings
            .chain(sites)
            .chain(self.stall_line())
            .chain(self.loss_line())
            .chain(self.coverage())
            .chain(known)
            .collect()
    }

    /// The longest stall by the kind of fault, the longest first.
    fn stall_line(&self) -> Option<String> {
        const KINDS: usize = 6;

        let mut all = Vec::from_iter(&self.stalls);
        all.sort_by_key(|(_, longest)| std::cmp::Reverse(longest.0));
        let describe = |(kind, (millis, seed)): &(&String, &(u64, Seed))| {
            format!("{:.1} s at {kind} (seed {seed})", *millis as f64 / 1000.0)
        };

        (!all.is_empty())
            .then(|| format!("longest stalls: {}", Vec::from_iter(all.iter().take(KINDS).map(describe)).join(", ")))
    }

    fn loss_line(&self) -> Option<String> {
        let (_, runs) = self.failures.values().find(|(verdict, _)| !self.fails(*verdict))?;
        Some(format!(
            "{runs} runs lost acknowledged writes, as a restore or a setting allows; with --fail-on data-loss, that fails the hunt"
        ))
    }

    /// The most severe.
    pub fn verdict(&self) -> Verdict {
        let of_failures = self.failures.values().map(|(verdict, _)| *verdict).filter(|verdict| self.fails(*verdict));
        let of_problems = self.problems.iter().map(|(verdict, _)| *verdict);
        of_failures.chain(of_problems).max().unwrap_or(Verdict::Pass)
    }

    /// The runs that have failed.
    pub fn failed(&self) -> u64 {
        self.failures.values().filter(|(verdict, _)| self.fails(*verdict)).map(|(_, runs)| runs).sum()
    }

    fn headline(&self, scenario: &str) -> String {
        format!("{scenario}: {} runs, {} failed", self.runs, self.failed())
    }

    /// The summary. `folder` has the failure folders.
    pub fn text(&self, scenario: &str, folder: Option<&Path>, program: &str) -> String {
        let mut text = self.figures() + &self.sites.as_ref().map(SiteCoverage::table).unwrap_or_default();
        for line in self.coverage() {
            let _ = writeln!(text, "{line}");
        }

        for (signature, (verdict, runs)) in &self.failures {
            let _ = writeln!(text, "{verdict} in {runs} runs: {signature}");
            if let Some(on_ext4) = self.on_ext4.get(signature) {
                let _ = writeln!(text, "  {on_ext4}");
            }
            if let Some(needs) = self.needs_clock_step.get(signature) {
                let _ = writeln!(text, "  {needs}");
            }

            if let Some(own) = folder.map(|folder| folder.join(signature)).filter(|own| failures::plan(own).exists()) {
                let _ = writeln!(text, "  {program} run {}", shell_word(&failures::plan(&own).to_string_lossy()));
                let _ = writeln!(text, "  {program} shrink {}", shell_word(&own.to_string_lossy()));
            }
        }
        for (verdict, why) in &self.problems {
            let _ = writeln!(text, "{verdict}: {why}");
        }

        let _ = writeln!(text, "{}", self.headline(scenario));
        visible(&text).into_owned()
    }

    /// The summary for a terminal, which fits one screen.
    pub fn brief(&self, scenario: &str) -> String {
        let figures = self.figures().lines().map(String::from).collect();
        let problems = self.problems.iter().map(|(verdict, why)| format!("{verdict}: {why}")).collect();

        let mut failures = Vec::new();
        for (signature, (verdict, runs)) in &self.failures {
            failures.push(format!("{verdict} in {runs} runs: {signature}"));
        }

        // What is not covered comes first, since the list may be cut.
        let mut coverage = self.coverage();
        coverage.sort_by_key(|line| !line.starts_with("not "));

        let mut text = driver::first_lines(figures, 6, "figures and warnings");
        text += &driver::first_lines(coverage, 4, "lines of coverage");
        text.extend(self.sites.as_ref().map(|sites| sites.summary() + "\n"));
        text += &driver::first_lines(failures, 3, "failure signatures");
        text += &driver::first_lines(problems, 2, "problems");
        let _ = writeln!(text, "{}", self.headline(scenario));
        visible(&text).into_owned()
    }

    /// How much the runs have done.
    fn figures(&self) -> String {
        let mut text = String::new();

        for warning in &self.warnings {
            let _ = writeln!(text, "warning: {warning}");
        }
        for line in self.stall_line().into_iter().chain(self.loss_line()) {
            let _ = writeln!(text, "{line}");
        }
        if self.skipped > 0 {
            let _ =
                writeln!(text, "{} seeds were left out, since their faults are those of a saved failure", self.skipped);
        }
        if let Some(summary) = self.learning.summary() {
            let _ = writeln!(text, "corpus: {summary}");
        }
        if let Some(summary) = self.storms.summary() {
            let _ = writeln!(text, "{summary}");
        }
        for (what, count) in &self.counts {
            let _ = writeln!(text, "{what}: {count}");
        }
        for line in self.gaps.lines() {
            let _ = writeln!(text, "{line}");
        }
        for (marker, _) in self.markers.iter().filter(|(_, runs)| **runs == 0) {
            let _ = writeln!(text, "never reached: {marker}");
        }
        for (signature, runs) in &self.known {
            let _ = writeln!(text, "known bug in {runs} runs: {signature}");
        }
        text
    }

    /// Writes the HTML report beside the failure folders.
    pub fn write_page(&self, scenario: &str, folder: &Path) -> io::Result<()> {
        fn rows(counts: &BTreeMap<String, u64>) -> impl Iterator<Item = Vec<String>> {
            counts.iter().map(|(name, count)| vec![name.clone(), count.to_string()])
        }

        let report = Report {
            headline: self.headline(scenario),
            problems: self.problems.iter().map(|(_, why)| why.clone()).collect(),
            failures: self.failures.iter().map(|(signature, (_, runs))| (signature.as_str(), *runs)).collect(),
            learning: &self.learning,
            sections: vec![
                Section::new("Warnings", &["ALL RUNS"], self.warnings.iter().map(|warning| vec![warning.clone()])),
                Section::new("Coverage", &["ALL RUNS"], self.coverage().into_iter().map(|line| vec![line])),
                Section::new(
                    "Longest stalls",
                    &["FAULT", "SECONDS", "SEED"],
                    self.stalls.iter().map(|(kind, (millis, seed))| {
                        vec![kind.clone(), format!("{:.1}", *millis as f64 / 1000.0), seed.to_string()]
                    }),
                ),
                Section::new("Sites", &SiteCoverage::COLUMNS, self.sites.iter().flat_map(SiteCoverage::rows)),
                Section::new("Known bugs", &["SIGNATURE", "RUNS"], rows(&self.known)),
                Section::new("Faults", &["ALL RUNS"], self.storms.summary().map(|summary| vec![summary])),
                Section::new(
                    "File system",
                    &["SIGNATURE", "RESULT"],
                    self.on_ext4.iter().map(|(signature, result)| vec![signature.clone(), result.to_string()]),
                ),
                Section::new("System calls", &["ALL RUNS"], self.gaps.lines().into_iter().map(|line| vec![line])),
                Section::new("Counts", &["WHAT", "ALL RUNS"], rows(&self.counts)),
                Section::new("Markers", &["MARKER", "RUNS THAT REACHED IT"], rows(&self.markers)),
            ],
        };
        report.write(folder)
    }
}
