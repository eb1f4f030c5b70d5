//! The summary for a terminal, for a pipe and for a browser.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use super::screen::{Block, Screen};
use super::{Canary, Failed, Injected, Lead, Summary, Verdict};
use crate::base::{Seed, visible, visible_line};
use crate::driver::{OnExt4, SiteCoverage, shell_word};
use crate::harness::report::hunt::{Report, Section};
use crate::harness::search::failures;
use crate::harness::wording::{counted, counter_label};

/// A pipe gets so many lines of each failure's message.
const MESSAGE_LINES: usize = 6;

/// How much of a summary is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// As much of [`Self::Plain`] as fits this screen.
    Screen(Screen),
    /// The failures, and what the runs have covered.
    Plain,
    /// The same, and all counters.
    Full,
}

/// What the commands need that replay failures.
#[derive(Debug, Default, Clone, Copy)]
pub struct Replays<'a> {
    /// The name of this program.
    pub program: &'a str,
    /// The folder that has the failure folders.
    pub folder: Option<&'a Path>,
    /// What ends each command, with a space before it.
    pub flags: &'a str,
}

impl<'a> Replays<'a> {
    /// For commands without flags.
    pub fn new(program: &'a str, folder: &'a str) -> Self {
        Self { program, folder: Some(Path::new(folder)), flags: "" }
    }

    /// The command that runs the plan of a failure; none if no folder has that plan.
    pub fn command(&self, signature: &str) -> Option<String> {
        let plan = Some(failures::plan(&self.folder?.join(signature))).filter(|plan| plan.exists())?;
        Some(format!("{} run {}{}", self.program, shell_word(&plan.to_string_lossy()), self.flags))
    }
}

fn runs(count: u64) -> String {
    counted(count, "run", "runs")
}

fn labelled(label: &str, lines: impl IntoIterator<Item = String>) -> Vec<String> {
    lines.into_iter().map(|line| format!("{label}: {}", visible_line(&line))).collect()
}

impl Summary {
    /// The summary without its last line, which each system words by itself.
    pub fn text(&self, length: Length, replays: &Replays<'_>) -> String {
        let failures = self.blocks(replays);
        let whole = |message_lines| failures.iter().flat_map(move |block| block.lines(message_lines, |line| line));

        let lines = match length {
            Length::Screen(screen) => screen.fit(&failures, &self.plain_notes()),
            Length::Plain => whole(MESSAGE_LINES).chain(self.plain_notes()).collect(),
            Length::Full => {
                let table = self.sites.as_ref().map(SiteCoverage::table).unwrap_or_default();
                let rows = table.lines().map(String::from);
                whole(usize::MAX).chain(self.notes()).chain(rows).chain(self.counters()).collect()
            }
        };
        String::from_iter(lines.iter().map(|line| format!("{}\n", visible(line))))
    }

    /// The failures that fail the command come first, the most severe one at the top.
    fn ranked_failures(&self) -> Vec<(&String, &Failed)> {
        let mut all = Vec::from_iter(&self.failures);
        all.sort_by_key(|(_, failed)| Reverse((self.fails(failed), self.rules.rank(failed.verdict))));
        all
    }

    /// The signatures that are worth shrinking, the most severe first. An accepted loss is no bug.
    pub fn to_shrink(&self) -> Vec<&String> {
        let mut all = self.ranked_failures();
        all.retain(|(_, failed)| !self.is_tolerated_loss(failed));
        all.into_iter().map(|(signature, _)| signature).collect()
    }

    fn is_tolerated_loss(&self, failed: &Failed) -> bool {
        failed.is_accepted_loss && !self.fails(failed)
    }

    fn runs_with_tolerated_loss(&self) -> Option<u64> {
        Some(self.failures.values().find(|failed| self.is_tolerated_loss(failed))?.runs)
    }

    fn blocks(&self, replays: &Replays<'_>) -> Vec<Block> {
        let block = |(signature, failed): &(&String, &Failed)| {
            let lead = failed.lead.as_ref();

            let mut details = Vec::from_iter(lead.map(Lead::circumstances));
            details.extend(failed.on_ext4.as_ref().and_then(OnExt4::line));
            details.extend(failed.needs_clock_step.map(|needs| needs.to_string()));

            let whose = if failed.is_of_dependency { " of a dependency" } else { "" };
            Block {
                title: format!("{}{whose} in {}: {signature}", failed.verdict, runs(failed.runs)),
                message: lead.map(|lead| lead.message.clone()).unwrap_or_default(),
                details,
                replay: replays.command(signature).or_else(|| lead?.again.clone()),
            }
        };
        let problem = |(verdict, why): &(Verdict, String)| Block {
            title: format!("{verdict}: {why}"),
            message: Vec::new(),
            details: Vec::new(),
            replay: None,
        };

        // What decides the exit code comes before what is only reported.
        let (failing, reported): (Vec<_>, Vec<_>) =
            self.ranked_failures().into_iter().partition(|(_, failed)| self.fails(failed));
        failing.iter().map(block).chain(self.problems.iter().map(problem)).chain(reported.iter().map(block)).collect()
    }

    /// The last line of a summary of programs.
    pub fn headline(&self, scenario: &str) -> String {
        let caveat = if self.is_fault_free { ", but no fault was injected" } else { "" };
        let excused = if self.excused > 0 { format!(", {} excused", self.excused) } else { String::new() };
        let lost =
            self.runs_with_tolerated_loss().map(|count| format!(", {count} with an accepted loss")).unwrap_or_default();
        format!("{}: {}, {} failed{lost}{excused}{caveat}", visible_line(scenario), runs(self.runs), self.failed())
    }

    /// What the formats for CI show beside the verdicts.
    pub fn notes(&self) -> Vec<String> {
        let mut lines = self.plain_notes();
        lines.extend(labelled("covered", self.covered.shown_counts()));
        lines.extend(labelled("not covered", self.covered.unused_faults()));
        lines
    }

    /// What a reader must know about the runs, the most important first.
    fn plain_notes(&self) -> Vec<String> {
        let mut lines = self.change_lines();
        lines.extend(labelled("not covered", self.covered.lacking_claims()));
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        lines.extend(self.dependency_line());
        lines.extend(self.loss_line());
        lines.extend(self.known.iter().map(|(signature, count)| format!("known bug in {}: {signature}", runs(*count))));
        lines.extend(self.covered.excused_lines());
        lines.extend(self.site_lines());
        lines.extend(self.learning.summary().map(|summary| format!("corpus: {summary}")));
        lines.extend(self.stall_line());

        // A failure is evidence enough.
        if self.failed() == 0 {
            lines.extend(labelled("covered", self.covered.shown_claims()));
        }
        lines.extend(labelled("covered", self.covered.passes_at_faults()));
        lines.extend(self.self_test());
        lines
    }

    fn site_lines(&self) -> Vec<String> {
        self.sites.iter().flat_map(|sites| [sites.summary()].into_iter().chain(sites.failed_sites())).collect()
    }

    fn self_test(&self) -> Option<String> {
        let planted: u64 = self.canaries.values().sum();
        let caught = self.canaries.get(&Canary::Noticed).unwrap_or(&0);
        (planted > 0 && self.rules.most_canaries.is_some()).then(|| {
            format!("self-test: a deliberate bug was detected in {caught} of {} (one is enough)", runs(planted))
        })
    }

    /// The longest stall by the kind of fault, the longest first.
    fn stall_line(&self) -> Option<String> {
        const KINDS: usize = 6;

        let mut all = Vec::from_iter(&self.stalls);
        all.sort_by_key(|(_, longest)| Reverse(longest.0));
        let describe = |(kind, (millis, seed)): &(&String, &(u64, Seed))| {
            format!("{:.1} s at {kind} (seed {seed})", *millis as f64 / 1000.0)
        };

        (!all.is_empty())
            .then(|| format!("longest stalls: {}", Vec::from_iter(all.iter().take(KINDS).map(describe)).join(", ")))
    }

    /// The runs that a tolerated failure of a dependency has ended.
    pub(super) fn runs_lost_to_dependencies(&self) -> u64 {
        let tolerated = self.failures.values().filter(|failed| failed.is_of_dependency && !self.fails(failed));
        tolerated.map(|failed| failed.runs).sum()
    }

    fn dependency_line(&self) -> Option<String> {
        let count = self.runs_lost_to_dependencies();
        (count > 0).then(|| {
            format!(
                "{} ended in a dependency's own failure; compare its settings with those in production, or \
                 leave that fault out with `storm.without`; with --fail-on dependency, that fails the hunt",
                runs(count)
            )
        })
    }

    fn loss_line(&self) -> Option<String> {
        let runs = runs(self.runs_with_tolerated_loss()?);
        Some(format!(
            "{runs} lost acknowledged writes, as the scenario accepts; with --fail-on data-loss, that fails the hunt"
        ))
    }

    /// How much the runs have done.
    fn counters(&self) -> Vec<String> {
        let mut lines = Vec::new();

        if self.skipped > 0 {
            let seeds = counted(self.skipped, "seed was", "seeds were");
            lines.push(format!("{seeds} left out for having the faults of a saved failure"));
        }
        lines.extend(self.storms.summary());
        for (kind, Injected { count, acted, .. }) in &self.injected {
            lines.push(format!("{kind}: {acted} of {count} had an effect"));
        }
        for (what, count) in &self.counts {
            let mut line = format!("{}: {count}", counter_label(what));
            if self.counting_runs[what] < self.runs {
                line += &format!(", in {} of {} runs", self.counting_runs[what], self.runs);
            }
            lines.push(line);
        }
        lines.extend(self.gaps.lines());

        let missed = self.markers.iter().filter(|(_, runs)| **runs == 0);
        lines.extend(missed.map(|(marker, _)| format!("never reached: {marker}")));
        lines
    }

    /// The HTML report. `tables` are those that only the system has.
    pub fn page(&self, headline: String, tables: Vec<Section>) -> Report<'_> {
        fn counts(title: &str, columns: [&str; 2], counts: &BTreeMap<String, u64>) -> Section {
            Section::new(title, &columns, counts.iter().map(|(name, count)| vec![name.clone(), count.to_string()]))
        }
        fn lines(title: &str, lines: impl IntoIterator<Item = String>) -> Section {
            Section::new(title, &["ALL RUNS"], lines.into_iter().map(|line| vec![line]))
        }

        let stalls = self.stalls.iter().map(|(kind, (millis, seed))| {
            vec![kind.clone(), format!("{:.1}", *millis as f64 / 1000.0), seed.to_string()]
        });
        let on_ext4 = self
            .failures
            .iter()
            .filter_map(|(signature, failed)| Some(vec![signature.clone(), failed.on_ext4.as_ref()?.line()?]));
        let injected = self
            .injected
            .iter()
            .map(|(kind, faults)| vec![kind.clone(), faults.count.to_string(), faults.acted.to_string()]);

        let columns_of_sites = self.sites.as_ref().map(SiteCoverage::columns).unwrap_or_default();

        let mut sections = vec![
            lines("Since the earlier hunt", self.change_lines()),
            lines("Warnings", self.warnings.iter().cloned()),
            lines("Coverage", self.covered.lines()),
            Section::new("Longest stalls", &["FAULT", "SECONDS", "SEED"], stalls),
            Section::new("Sites", columns_of_sites, self.sites.iter().flat_map(SiteCoverage::rows)),
            counts("Known bugs", ["SIGNATURE", "RUNS"], &self.known),
            lines("Faults", self.storms.summary()),
            Section::new("Faults that acted", &["FAULT", "INJECTED", "ACTED"], injected),
            Section::new("File system", &["SIGNATURE", "RESULT"], on_ext4),
            lines("System calls", self.gaps.lines()),
            counts("Counts", ["WHAT", "ALL RUNS"], &self.counts),
            counts("Markers", ["MARKER", "RUNS THAT REACHED IT"], &self.markers),
        ];
        sections.extend(tables);

        Report {
            headline,
            problems: self.problems.iter().map(|(_, why)| why.clone()).collect(),
            failures: self.failures.iter().map(|(signature, failed)| (signature.as_str(), failed.runs)).collect(),
            learning: &self.learning,
            sections,
        }
    }
}
