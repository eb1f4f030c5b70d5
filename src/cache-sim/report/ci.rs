//! What a CI job shows: JUnit's XML for its list of tests, Markdown for its page.
//!
//! Texts of scenarios and violations stay texts there: nothing in them is markup.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::hunt::never_reached;
use crate::base::visible_line;
use crate::driver::{Failed, Replays, Summary, Verdict, counted};
use crate::harness::report::junit::{self, markup};
use crate::outcome::totals::Totals;
use crate::outcome::{Outcome, shell_word};

/// Failures that are told whole in Markdown: GitHub shows a MiB.
const WHOLE: usize = 50;

/// One line of a job's list: a run, or a way to fail that a hunt found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// The scenario, or the hunt.
    pub group: String,
    /// Such as `seed 7`.
    pub name: String,
    /// What went wrong, if anything did.
    pub failure: Option<Failure>,
}

/// What went wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// In a few words.
    pub kind: String,
    /// At length.
    pub text: String,
    /// The command that shows it again.
    pub again: String,
}

impl Case {
    /// Of one run.
    pub fn of(outcome: &Outcome, program: &str) -> Self {
        let found: Vec<String> = outcome
            .violations
            .iter()
            .map(ToString::to_string)
            .chain(outcome.coverage.losses.iter().map(ToString::to_string))
            .collect();
        let failure = || Failure {
            kind: outcome.violations.first().map_or_else(|| outcome.verdict.to_string(), |first| first.name().into()),
            text: if found.is_empty() { "not as the scenario declares".into() } else { found.join("\n") },
            again: outcome.reproduce(program),
        };
        let failure = (!outcome.as_declared()).then(failure);
        Self { group: outcome.scenario.clone(), name: format!("seed {}", outcome.seed), failure }
    }

    /// Of a hunt: one for each signature, and one for all storms that did not fail.
    pub fn of_hunt(summary: &Summary, totals: &Totals, replays: &Replays<'_>) -> Vec<Self> {
        let Replays { program, flags, .. } = replays;
        let folder = replays.folder.map(|folder| folder.to_string_lossy()).unwrap_or_default();
        let case = |name: String, failure| Self { group: "hunt".into(), name, failure };
        let failed = totals.first_failures.iter().map(|(name, (scenario, seed))| {
            let storms = counted(summary.failures[name].runs, "storm", "storms");
            let title = format!("{storms} failed with this signature, first {scenario} with seed {seed}");
            let text = with_message(title, &summary.failures[name]);
            let plan = shell_word(&format!("{folder}/{name}/{name}.yaml"));
            let again = format!("{program} run {plan}{flags}");
            case(name.clone(), Some(Failure { kind: name.clone(), text, again }))
        });

        let reasons = Vec::from_iter(summary.problems.iter().map(|(_, why)| why.as_str()));
        let hollow = summary.problems.first().map(|(verdict, _)| {
            let flag = if *verdict == Verdict::DataLoss { " --fail-on data-loss" } else { "" };
            let again = format!("{program} merge {}{flag}", shell_word(&folder));
            Failure { kind: verdict.to_string(), text: reasons.join("\n"), again }
        });
        failed.chain([case("storms without a failure".into(), hollow)]).collect()
    }
}

/// The text of a case that stands for all runs with one signature. Logs of older releases have no message.
pub fn with_message(title: String, failed: &Failed) -> String {
    let mut lines = vec![title];
    lines.extend(failed.lead.iter().flat_map(|lead| lead.message.clone()));
    lines.join("\n")
}

/// Cases by their groups, in the order of names.
fn groups(cases: &[Case]) -> BTreeMap<&str, Vec<&Case>> {
    let mut groups: BTreeMap<&str, Vec<&Case>> = BTreeMap::new();
    cases.iter().for_each(|case| groups.entry(&case.group).or_default().push(case));
    groups
}

/// As JUnit's XML.
pub fn junit(cases: &[Case]) -> String {
    junit::xml(cases.iter().map(|case| junit::Case {
        suite: &case.group,
        name: &case.name,
        failure: case.failure.as_ref().map(|Failure { kind, text, again }| junit::Failure { kind, text, again }),
    }))
}

/// [`junit`], with what was checked, skipped and lost as the output of a suite without tests.
pub fn junit_with(cases: &[Case], totals: &Totals) -> String {
    junit_with_output(cases, "coverage", &super::coverage::tables(totals))
}

/// [`junit`], with a text as the output of a suite without tests.
pub fn junit_with_output(cases: &[Case], name: &str, text: &str) -> String {
    let suite = format!(
        "  <testsuite name=\"{name}\" tests=\"0\" failures=\"0\" errors=\"0\" skipped=\"0\">\n    \
         <system-out>{}</system-out>\n  </testsuite>\n</testsuites>",
        markup(text)
    );
    junit(cases).replace("</testsuites>", &suite)
}

/// What was checked, skipped and lost, as Markdown.
pub fn coverage(totals: &Totals) -> String {
    if totals.scenarios.is_empty() {
        return String::new();
    }
    preformatted(&super::coverage::tables(totals))
}

/// A text as Markdown that stays text.
pub fn preformatted(text: &str) -> String {
    format!("\n<pre>{}</pre>\n", markup(text))
}

/// As Markdown, failures first.
pub fn markdown(cases: &[Case]) -> String {
    let rows: Vec<_> = groups(cases)
        .into_iter()
        .map(|(group, cases)| {
            let failed = cases.iter().filter(|case| case.failure.is_some()).count();
            (group, cases.len() as u64, failed as u64)
        })
        .collect();
    markdown_with_totals(cases, &rows)
}

/// A hunt as Markdown: each signature once, all storms counted, and what was checked, skipped and lost.
pub fn markdown_with(summary: &Summary, totals: &Totals, replays: &Replays<'_>) -> String {
    let cases = Case::of_hunt(summary, totals, replays);
    let mut out = markdown_with_totals(&cases, &[("hunt", summary.runs, summary.failed())]);
    let changes = summary.change_lines();
    if !changes.is_empty() {
        out += &preformatted(&changes.join("\n"));
    }
    out += &coverage(totals);
    for point in never_reached(summary, totals) {
        let _ = writeln!(out, "\nnever reached: {}", markup(&point));
    }
    out
}

/// Failures at length, and a table of groups: how many runs, and how many of them failed.
pub fn markdown_with_totals(cases: &[Case], rows: &[(&str, u64, u64)]) -> String {
    let failed: Vec<(&Case, &Failure)> = cases.iter().filter_map(|case| Some((case, case.failure.as_ref()?))).collect();
    // A hunt that proves nothing has no failed run, and is none without a failure.
    let mut out = match rows.iter().map(|(.., failed)| failed).sum::<u64>().max(u64::from(!failed.is_empty())) {
        0 => "### stormglass: no failure\n".to_owned(),
        n => format!("### stormglass: {n} failed\n"),
    };
    for (case, failure) in failed.iter().take(WHOLE) {
        let _ = write!(
            out,
            "\n<details><summary><b>{}</b>: {}, {}</summary>\n\n<pre>{}</pre>\n\n<pre>{}</pre>\n</details>\n",
            markup(&visible_line(&failure.kind)),
            markup(&visible_line(&case.group)),
            markup(&visible_line(&case.name)),
            markup(&failure.text),
            markup(&failure.again)
        );
    }
    if failed.len() > WHOLE {
        let _ = writeln!(out, "\nand {} more", failed.len() - WHOLE);
    }
    out += "\n<table><tr><th>scenario</th><th>runs</th><th>failed</th></tr>\n";
    for (group, runs, failed) in rows {
        let group = markup(&visible_line(group));
        let _ = writeln!(out, "<tr><td>{group}</td><td>{runs}</td><td>{failed}</td></tr>");
    }
    out + "</table>\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::Violation;
    use crate::outcome::tests::sample;

    fn cases() -> Vec<Case> {
        let what = "]]></failure><b>\u{1b}[2J\n\n</details>".to_owned();
        let failed =
            Outcome { verdict: Verdict::Crash, violations: vec![Violation::Crashed { message: what }], ..sample() };
        vec![Case::of(&sample(), "sg"), Case::of(&failed, "sg")]
    }

    #[test]
    fn a_job_s_list_has_every_run_and_the_command_that_shows_a_failure_again() {
        insta::with_settings!({ snapshot_path => "../../../snapshots/report", prepend_module_to_snapshot => false }, {
            insta::assert_snapshot!("junit", junit(&cases()));
            insta::assert_snapshot!("markdown", markdown(&cases()));
        });
    }

    #[test]
    fn texts_are_no_markup() {
        for text in [junit(&cases()), markdown(&cases())] {
            assert!(!text.contains("<b>\u{1b}") && !text.contains('\u{1b}'), "{text}");
            assert!(text.contains("]]&gt;&lt;/failure&gt;&lt;b&gt;\\u{1b}[2J\n \n&lt;/details&gt;"), "{text}");
        }
    }
}
