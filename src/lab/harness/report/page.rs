//! One run as an HTML report: a lane for each host, opened at the first violation or where progress stopped.
//!
//! It is one file that needs no network. Its data is JSON, from which the script makes text and never markup.

use serde::Serialize;

use super::progress::{self, Plot};
use super::timeline::{Data, Timeline, micros};
use crate::base::{SimTime, visible};

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = concat!(include_str!("plot.js"), include_str!("page.js"));

/// Moves on network and disks that a page holds, those nearest to the moment.
const MOVES: usize = 100_000;
/// What a page shows first where no operations prove a violation: this long before the moment that matters, and after it.
const OPENS: (u64, u64) = (6_000_000, 3_000_000);
/// The first view of a run without a surprise has the milestones that follow each other within this time.
const EPISODE: u64 = 60_000_000;
/// The shortest time between such operations that is shown for itself.
const CLOSE: u64 = 100_000;

/// The name of the one violation of executables and of Rust tests.
pub(crate) const FAILURE: &str = "failure";

/// What the report says of a run besides its timeline.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    /// The scenario or test.
    pub scenario: String,
    /// As text: JavaScript's numbers have fewer than 64 bits.
    pub seed: String,
    /// How it ended.
    pub verdict: String,
    /// Whether that was expected.
    pub as_declared: bool,
    /// The trace hash.
    pub trace: String,
    /// The command that reproduces it.
    pub again: String,
    /// When it ended.
    #[serde(skip)]
    pub ended: SimTime,
    /// The most severe first.
    pub violations: Vec<Violation>,
    /// The way from the faults to the first violation, in sentences.
    pub account: Vec<String>,
    /// What the run has lost, in the words of its summary. Empty if the system has no such summary.
    pub lost: Vec<String>,
    /// The operations that prove the violations, by their callers' labels.
    #[serde(skip)]
    pub evidence: Vec<String>,
}

/// A violation in the report.
#[derive(Debug, Serialize)]
pub struct Violation {
    at: Option<u64>,
    name: String,
    text: String,
    #[serde(skip)]
    is_missed_deadline: bool,
}

impl Violation {
    /// With its time, its name for the timeline, and its message.
    pub fn new(at: Option<SimTime>, name: &str, text: &str) -> Self {
        Self { at: at.map(micros), name: name.into(), text: visible(text).into_owned(), is_missed_deadline: false }
    }

    /// Marks a violation of liveness. If clients had stalled long before it, the report opens at that stall.
    #[must_use]
    pub fn missed_deadline(self) -> Self {
        Self { is_missed_deadline: true, ..self }
    }
}

#[derive(Serialize)]
struct Run<'a> {
    #[serde(flatten)]
    summary: &'a Summary,
    /// What the run has covered, and its warnings.
    notes: &'a [String],
    ended: u64,
    /// The time of the stall, or else of the first violation, or else of the first fault or milestone.
    moment: Option<u64>,
    /// Where progress stopped, if that was long before the violation.
    stall: Option<(u64, &'static str)>,
    plot: Option<Plot>,
    opens: (u64, u64),
    #[serde(flatten)]
    data: Data,
}

/// Whether a text is such a report, of any version.
pub fn is_page(text: &str) -> bool {
    text.starts_with("<!doctype html>") && text.contains("<title>stormglass</title>")
}

/// The JSON in a report.
pub(super) fn data_of(page: &str) -> Option<&str> {
    let (_, rest) = page.split_once(r#"<script type="application/json" id="run">"#)?;
    Some(rest.split_once("</script>")?.0)
}

/// The report of a run.
pub fn page(timeline: Timeline, summary: &Summary) -> String {
    page_with_notes(timeline, summary, &[])
}

/// As [`page`], with these lines below the verdict.
pub(crate) fn page_with_notes(timeline: Timeline, summary: &Summary, notes: &[String]) -> String {
    let mut data = timeline.finish(summary.ended);
    data.operations.iter_mut().for_each(|operation| operation.proof = summary.evidence.contains(&operation.asker));
    data.end_forgotten_operations();
    data.logs.sort_by_key(|log| log.0);

    let violated = summary.violations.iter().find_map(|violation| violation.at);
    let stall = violated.and_then(|violated| stall_before(&data, summary, violated));
    let first_fault = data.faults.first().map(|fault| fault.at);
    let first_label = data.milestones.iter().find(|own| !own.label.is_empty()).map(|own| own.at);
    let first_change = first_fault.into_iter().chain(first_label).min();
    let last_milestone = data.milestones.last().map(|own| own.at);
    let moment = stall.map(|(at, _)| at).or(violated).or(first_change).or(last_milestone);

    keep_nearest(&mut data, moment.unwrap_or(0));
    let mut opens = opens(&data, moment.unwrap_or(0));
    if summary.as_declared && summary.evidence.is_empty() {
        opens = with_episode(opens, &data, moment.unwrap_or(0));
    }
    let ended = micros(summary.ended);
    let run = Run { summary, notes, ended, moment, stall, plot: progress::plot(&data.operations, ended), opens, data };
    // Within a script `<` could end it; in JSON it stands in texts only.
    let json = serde_json::to_string(&run).unwrap_or_default().replace('<', "\\u003c");
    let part = |page: &str, mark: &str, text: &str| {
        let (before, after) = page.split_once(mark).unwrap_or((page, ""));
        [before, text, after].concat()
    };
    let page = part(PAGE, "/*STYLE*/", STYLE);
    let page = part(&page, "/*SCRIPT*/", SCRIPT);
    part(&page, "/*RUN*/", &json)
}

/// Where progress stopped, if a deadline was missed and that was long before the first violation.
fn stall_before(data: &Data, summary: &Summary, violated: u64) -> Option<(u64, &'static str)> {
    let (at, label) = progress::stall(data, violated).filter(|(at, _)| at + OPENS.0 < violated)?;

    // The cache's violations say since when a component is stuck. An earlier time is better only if clients waited from then on.
    let is_marked = summary.violations.iter().any(|violation| violation.is_missed_deadline);
    let have_clients_stalled = is_marked && progress::has_waited(data, at, violated);

    (have_clients_stalled || has_missed_deadline(summary)).then_some((at, label))
}

/// Whether executables or a Rust test have missed a deadline.
fn has_missed_deadline(summary: &Summary) -> bool {
    let mut failures = summary.violations.iter().filter(|violation| violation.name == FAILURE);
    // A Rust test has one verdict for all failures, so its message tells.
    failures.any(|failure| summary.verdict.starts_with("liveness") || failure.text.contains("` does not end: "))
}

/// What a page shows first: the operations that prove a violation, with as much time around them, if they are near each other.
fn opens(data: &Data, moment: u64) -> (u64, u64) {
    let first = data.operations.iter().filter(|one| one.proof).map(|one| one.from).min();
    let near = first.map(|first| moment.saturating_sub(first).max(CLOSE)).filter(|span| *span < OPENS.0);
    let (before, after) = near.map_or(OPENS, |span| (span * 2, span));
    (moment.saturating_sub(before), moment + after)
}

/// Widens a view to the milestones that lead up to the moment, and to those that follow from it.
fn with_episode((from, to): (u64, u64), data: &Data, moment: u64) -> (u64, u64) {
    let episodes = data.milestones.chunk_by(|earlier, later| later.at.saturating_sub(earlier.at) <= EPISODE);
    let mut spans = episodes.map(|episode| (episode[0].at, episode[episode.len() - 1].at));
    let Some((first, last)) = spans.find(|(first, last)| (*first..=*last).contains(&moment)) else { return (from, to) };

    // The label of the last milestone needs room on its right.
    let span = last - first;
    (from.min(first.saturating_sub(span / 10)), to.max(last + span / 4))
}

/// Leaves out moves far from the moment where there are too many.
fn keep_nearest(data: &mut Data, moment: u64) {
    let surplus = data.moves.len().saturating_sub(MOVES);
    let at = data.moves.partition_point(|one| one.0 < moment);
    let first = at.saturating_sub(MOVES / 2).min(surplus);
    data.moves.drain(..first);
    data.moves.truncate(MOVES);
    data.left_out += surplus;
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_call_without_an_end_waits_only_while_its_client_can() {
        let timeline = Timeline::default();
        let mut trace = timeline.trace();
        for line in [
            "1.000000000 a op client 0 operation 1 begins: stat /goes-on",
            "1.000000000 b op client 1 operation 1 begins: stat /loses-power",
            "1.000000000 a op client 2 operation 1 begins: stat /hangs",
            "2.000000000 a op client 0 operation 2 begins: stat /answered",
            "3.000000000 a op client 0 operation 2 ends: done",
            "9.000000000 b op client 1 operation 2 begins: stat /hangs-later",
        ] {
            writeln!(trace, "{line}").unwrap();
        }
        timeline.state(SimTime::from_secs(5), "b", "fuse", "Down", None);

        let mut data = timeline.finish(SimTime::from_secs(10));
        data.end_forgotten_operations();

        let ends = Vec::from_iter(data.operations.iter().map(|operation| operation.until));
        assert_eq!(ends, [Some(1_000_000), Some(5_000_000), None, Some(3_000_000), None]);
    }

    #[test]
    fn what_is_far_from_the_moment_is_left_out_and_counted() {
        for (moment, first) in [(0, 0), (60_000, 10_000), (u64::MAX, 20_000)] {
            let moves = (0..MOVES as u64 + 20_000).map(|at| (at, 0, 1, 0, 0, 0)).collect();
            let mut data = Data { moves, ..Data::default() };
            keep_nearest(&mut data, moment);
            assert_eq!((data.moves.len(), data.moves[0].0, data.left_out), (MOVES, first, 20_000));
        }
    }
}
