//! What the cache adds to the shared summary of a hunt: its tables, and its last line.

use std::fmt::Write;
use std::time::Duration;

use stormglass_planted::thresholds::Threshold;

use super::Paint;
use super::table::{render, table};
use crate::driver::{Summary, Verdict, counted};
use crate::harness::report::hunt::Section;
use crate::outcome::totals::{SMALL_RUNS, Totals};
use crate::outcome::{Table, crossing};

/// From so many storms on it is worth a word what none of them reached.
const MANY: u64 = 100;

/// Points of the code that storms should have led it to, and none did.
pub(super) fn never_reached(summary: &Summary, totals: &Totals) -> Vec<String> {
    if summary.runs < MANY { Vec::new() } else { missed(totals) }
}

fn missed(totals: &Totals) -> Vec<String> {
    let others = Threshold::ALL
        .iter()
        .copied()
        .map(crossing)
        .chain(crate::scenario::features::all())
        .filter(|name| !totals.reached.contains_key(name));
    totals.missed_markers().into_iter().map(str::to_owned).chain(others).collect()
}

fn verdicts_and_markers(totals: &Totals) -> [Table; 2] {
    let row = |(point, (runs, times)): (&String, &(u64, u64))| vec![point.clone(), runs.to_string(), times.to_string()];
    [
        table("Verdicts", &["VERDICT", "STORMS"], super::sweep::verdict_rows(&totals.verdicts)),
        table("Markers reached", &["POINT", "STORMS", "TIMES"], totals.reached.iter().map(row).collect()),
    ]
}

/// The tables that only the cache has, as text.
pub fn tables(summary: &Summary, totals: &Totals) -> String {
    let mut out = String::new();
    for table in verdicts_and_markers(totals).iter().filter(|table| !table.rows.is_empty()) {
        let _ = write!(out, "\n{}", render(table, 0));
    }

    for point in never_reached(summary, totals) {
        let _ = writeln!(out, "\nnever reached: {point}");
    }
    if summary.runs >= MANY {
        for unmet in totals.pairs.unmet().iter().filter(|unmet| !unmet.in_one_scenario.is_empty()) {
            let _ = writeln!(out, "\nnever met: {} with {}", unmet.feature, unmet.in_one_scenario.join(", "));
        }
    }
    out + &super::coverage::tables(totals) + "\n"
}

/// The tables that only the cache has, for the HTML report.
pub fn sections(totals: &Totals) -> Vec<Section> {
    let unmet = totals
        .pairs
        .unmet()
        .into_iter()
        .map(|unmet| vec![unmet.feature.into(), unmet.in_one_scenario.join(", "), unmet.elsewhere.join(", ")]);
    let mut sections = vec![
        Section::new("Markers never reached", &["MARKER"], missed(totals).into_iter().map(|marker| vec![marker])),
        Section::new(
            "Pairs that never met",
            &["FEATURE", "IN OTHER RUNS OF ITS STORMS", "ONLY IN OTHER STORMS"],
            unmet,
        ),
    ];

    let [verdicts, reached] = verdicts_and_markers(totals);
    for Table { title, columns, rows } in [verdicts].into_iter().chain(super::coverage::titled(totals)).chain([reached])
    {
        sections.push(Section { title, columns, rows });
    }
    sections
}

/// The last line of a summary.
pub fn headline(summary: &Summary, totals: &Totals, took: Duration, paint: Paint) -> String {
    let runs = summary.runs;
    let failed = summary.failed();
    let kinds = summary.failures.len();

    let word = match failed {
        0 if summary.verdict() == Verdict::DataLoss => paint.bad("failed on data loss"),
        0 if summary.verdict() != Verdict::Pass => paint.bad("vacuous"),
        0 if summary.injected.is_empty() => paint.bad("no failure, but no fault was injected"),
        0 => paint.good("no failure"),
        _ => paint.bad(&format!("{failed} failed, with {}", counted(kinds, "failure signature", "failure signatures"))),
    };
    let lost =
        totals.verdicts.get(&Verdict::DataLoss).map(|runs| format!("; {runs} lost data by design")).unwrap_or_default();

    let storms = |count: u64| counted(count, "storm", "storms");
    let short_runs = |count: u64| counted(count, "short run", "short runs");
    let runs = match totals.scenarios.get(SMALL_RUNS).map(|small| small.runs.of) {
        None => storms(runs),
        Some(small) if small == runs => short_runs(small),
        Some(small) => format!("{} and {}", storms(runs.saturating_sub(small)), short_runs(small)),
    };
    format!("{runs} in {} s: {word}{lost}", took.as_secs())
}
