//! An assessment as text, as Markdown and as JUnit XML.

use std::fmt::Write;

use super::Paint;
use super::ci::{self, Case};
use super::table::{render, table};
use crate::assess::{Assessment, Configuration, Row, comparison};
use crate::base::visible_line;
use crate::driver::counted;
use crate::harness::report::junit::markup;
use crate::oracle::LossKind;
use crate::outcome::Table;
use crate::outcome::outage::{Spread, UNKNOWN};

/// What `+` after a time means.
pub(super) const LOWER_BOUND: &str = "+ a client had not recovered when the run ended; the time is a lower bound";
/// What `-` in place of the times means.
const UNMEASURED: &str = "- not measured: no client made such a call during the failure, or the failure was not run";
const CONCLUSION: &str = "conclusion";
/// Problems of one row that are listed.
const LISTED: usize = 3;

/// `12.3 s`.
pub fn seconds(millis: u64) -> String {
    format!("{:.1} s", millis as f64 / 1000.0)
}

/// The label of a configuration, if there are several.
pub(super) fn label(assessment: &Assessment, number: usize) -> &'static str {
    assessment.labels()[number % 2]
}

/// Each failure's rows side by side, with their names and the numbers of their configurations.
pub(super) fn rows(assessment: &Assessment) -> Vec<(String, usize, &Row)> {
    let count = assessment.configurations.first().map_or(0, |first| first.failures.len());
    let of = |failure: usize| {
        assessment.configurations.iter().enumerate().map(move |(number, configuration)| {
            let row = &configuration.failures[failure];
            (format!("{} {}", row.name, label(assessment, number)).trim_end().to_owned(), number, row)
        })
    };
    (0..count).flat_map(of).collect()
}

fn has_lower_bounds(assessment: &Assessment) -> bool {
    rows(assessment).iter().any(|(.., row)| {
        row.reads.iter().chain(&row.writes).chain(&row.warm_reads).any(|spread| spread.unrecovered > 0)
    })
}

/// What the marks in the table of outages mean.
pub(super) fn marks(assessment: &Assessment) -> Vec<&'static str> {
    let mut marks = Vec::new();
    if has_lower_bounds(assessment) {
        marks.push(LOWER_BOUND);
    }
    if rows(assessment).iter().any(|(.., row)| [row.reads, row.warm_reads, row.writes].contains(&None)) {
        marks.push(UNMEASURED);
    }
    marks
}

/// The title of a table whose cells are [`times`].
pub const STALLS: &str = "longest stall of a run: median / p95 / max over the runs";

/// The cell of one kind of call.
pub fn times(spread: Option<Spread>) -> String {
    let Some(spread) = spread else { return UNKNOWN.into() };

    let times = [spread.median_ms, spread.p95_ms, spread.max_ms].map(|millis| format!("{:.1}", millis as f64 / 1000.0));
    format!("{} s{}", times.join(" / "), if spread.unrecovered > 0 { " +" } else { "" })
}

/// The table of outages. Its title explains the three figures of a cell.
pub(super) fn figures(assessment: &Assessment) -> Table {
    let line = |(name, _, row): (String, usize, &Row)| {
        let (failed, calls) = row
            .reads
            .iter()
            .chain(&row.writes)
            .fold((0, 0), |sum, spread| (sum.0 + spread.failed, sum.1 + spread.calls));
        let kind = |kind| if kind == LossKind::File { "files" } else { "metadata" };
        let lost: Vec<String> = row.losses.iter().map(|lost| format!("{} in {}", kind(lost.kind), lost.runs)).collect();
        let lost = if lost.is_empty() { "none".into() } else { lost.join(", ") };
        let (failed, lost) =
            if row.runs == 0 { ("-".into(), "-".into()) } else { (format!("{failed} of {calls}"), lost) };
        vec![name, row.runs.to_string(), times(row.reads), times(row.warm_reads), times(row.writes), failed, lost]
    };
    let columns = ["FAILURE", "RUNS", "COLD READS", "WARM READS", "WRITES", "FAILED CALLS", "RUNS WITH LOSS"];
    table(STALLS, &columns, rows(assessment).into_iter().map(line).collect())
}

/// A titled list whose items may end in a command.
pub type Section = (String, Vec<(String, Option<String>)>);

/// What each configuration comes to.
pub(super) fn conclusions(assessment: &Assessment) -> Vec<Section> {
    let section = |(number, own): (usize, &Configuration)| {
        let title = format!("{CONCLUSION} {}", label(assessment, number));
        (title.trim_end().to_owned(), own.conclusion.iter().map(|line| (line.clone(), None)).collect())
    };
    let mut sections: Vec<Section> = assessment.configurations.iter().enumerate().map(section).collect();
    if let [a, b] = &assessment.configurations[..] {
        let names = if a.real { ["real Alluxio", "the model"] } else { assessment.labels() };
        let lines = comparison(&a.failures, &b.failures, names).into_iter().map(|line| (line, None));
        sections.push((format!("{CONCLUSION}: {} against {}", names[0], names[1]), lines.collect()));
    }
    sections
}

/// What was assumed for each configuration.
pub(super) fn assumed(assessment: &Assessment) -> Vec<Section> {
    let all = assessment.configurations.iter().enumerate().map(|(number, own)| {
        let title = format!("{} {}", label(assessment, number), own.files.join(", "));
        let first = &assessment.configurations[0].assumptions;
        let differs = own.assumptions.iter().filter(|line| number == 0 || !first.contains(line)).cloned();
        let same = (number > 0).then(|| format!("otherwise as for {}", label(assessment, 0)));
        (format!("assumed for {}", title.trim_start()), differs.chain(same).map(|line| (line, None)).collect())
    });
    all.collect()
}

/// What follows the table.
pub(super) fn details(assessment: &Assessment) -> Vec<Section> {
    let mut sections = ["replay the longest stall", "notes", "known upstream hazards", "data loss", "failed"]
        .map(|title| (title.to_owned(), Vec::new()));
    for (name, _, row) in rows(assessment) {
        let [replays, skipped, hazards, losses, failed] = sections.each_mut().map(|(_, lines)| lines);
        replays.extend(row.replay.clone().map(|replay| (format!("{name}: {}", row.about), Some(replay))));
        skipped.extend(row.skipped.map(|why| (format!("{name}: not run, because {why}"), None)));
        skipped.extend(row.notes.iter().map(|note| (format!("{name}: {note}"), None)));
        hazards.extend(row.hazards.iter().map(|hazard| (format!("{name}: {hazard}"), None)));
        for lost in &row.losses {
            let text =
                format!("{name}: {} of {} runs, at worst {}. Cause: {}", lost.runs, row.runs, lost.worst, lost.cause);
            losses.push((text, Some(lost.replay.clone())));
        }
        let listed = row.problems.iter().take(LISTED).chain(&row.exceeded);
        failed.extend(listed.map(|problem| (format!("{name}: {}", problem.what), Some(problem.replay.clone()))));
        failed.extend(
            (row.problems.len() > LISTED)
                .then(|| (format!("{name}: {}", counted(row.problems.len() - LISTED, "more run", "more runs")), None)),
        );
    }

    let [.., (_, failed)] = &mut sections;
    failed.extend(assessment.unaccepted_losses.iter().map(|loss| (format!("a known loss: {loss}"), None)));
    sections.into_iter().filter(|(_, lines)| !lines.is_empty()).collect()
}

/// A section for a terminal, with an empty line after it.
pub fn text_section((title, lines): &Section, paint: Paint) -> String {
    let mut out = format!("{}\n", paint.strong(&visible_line(title)));
    for (line, command) in lines {
        let _ = writeln!(out, "  {}", visible_line(line));
        out.extend(command.iter().map(|command| format!("    {}\n", paint.faint(command))));
    }
    out + "\n"
}

/// For a terminal. The table comes last, where the terminal stops, but for what fails.
pub fn text(assessment: &Assessment, paint: Paint) -> String {
    let mut out = String::new();
    let list = |out: &mut String, section: &Section| *out += &text_section(section, paint);
    let (failed, others): (Vec<Section>, Vec<Section>) =
        details(assessment).into_iter().partition(|(title, _)| title == "failed");
    conclusions(assessment)
        .iter()
        .chain(&assumed(assessment))
        .chain(&others)
        .for_each(|section| list(&mut out, section));
    let figures = figures(assessment);
    let _ = writeln!(out, "{}", paint.strong(&figures.title));
    out += &render(&figures, 0);
    out.extend(marks(assessment).iter().map(|mark| format!("{mark}\n")));
    out.push('\n');
    failed.iter().for_each(|section| list(&mut out, section));
    out + &paint.faint(assessment.method) + "\n"
}

/// A table as HTML below its title, which Markdown takes too.
pub fn html_table(table: &Table) -> String {
    let row = |tag: &str, cells: &[String]| {
        format!(
            "<tr>{}</tr>\n",
            cells.iter().map(|cell| format!("<{tag}>{}</{tag}>", markup(&visible_line(cell)))).collect::<String>()
        )
    };
    format!(
        "<p>{}</p>\n<table>\n{}{}</table>\n",
        markup(&table.title),
        row("th", &table.columns),
        table.rows.iter().map(|cells| row("td", cells)).collect::<String>()
    )
}

/// Sections as HTML.
pub fn html_sections(sections: &[Section]) -> String {
    let item = |(line, command): &(String, Option<String>)| {
        let command = command.as_ref().map(|command| format!("<br><code>{}</code>", markup(&visible_line(command))));
        format!("<li>{}{}</li>\n", markup(&visible_line(line)), command.unwrap_or_default())
    };
    let section = |(title, lines): &Section| {
        let open =
            if matches!(&**title, "failed" | "data loss") || title.starts_with(CONCLUSION) { " open" } else { "" };
        format!(
            "<details{open}><summary>{}</summary><ul>\n{}</ul></details>\n",
            markup(&visible_line(title)),
            lines.iter().map(item).collect::<String>()
        )
    };
    sections.iter().map(section).collect()
}

/// For a GitHub job summary.
pub fn markdown(assessment: &Assessment) -> String {
    let result = if assessment.exit_code() == 0 { "passed" } else { "failed" };
    let marks = String::from_iter(marks(assessment).iter().map(|mark| format!("<p>{mark}</p>\n")));
    let sections = html_sections(&[assumed(assessment), details(assessment)].concat());
    format!(
        "### stormglass assess: {result}\n\n{}{}{marks}{sections}\n{}\n",
        html_sections(&conclusions(assessment)),
        html_table(&figures(assessment)),
        assessment.method
    )
}

/// A case for each failure that was run, with the text report as the output of a suite without tests.
pub fn junit(assessment: &Assessment) -> String {
    let case = |(labelled, number, row): (String, usize, &Row)| Case {
        group: assessment.configurations[number].files.join(" "),
        // Real Alluxio and its model have the same files.
        name: if assessment.configurations[0].real { labelled } else { row.name.clone() },
        failure: row.failures().next().map(|first| ci::Failure {
            kind: first.verdict.to_string(),
            text: row.failures().map(|problem| &*problem.what).collect::<Vec<_>>().join("\n"),
            again: first.replay.clone(),
        }),
    };
    let mut cases = Vec::from_iter(rows(assessment).into_iter().filter(|(.., row)| row.skipped.is_none()).map(case));

    if !assessment.unaccepted_losses.is_empty() {
        let text = assessment.unaccepted_losses.join("\n");
        cases.push(Case {
            group: assessment.configurations[0].files.join(" "),
            name: "known losses".into(),
            failure: Some(ci::Failure { kind: "data loss".into(), text, again: String::new() }),
        });
    }
    ci::junit_with_output(&cases, "figures", &text(assessment, Paint::PLAIN))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::assess_page::page;

    #[test]
    fn every_format_explains_the_figures_and_the_dash() {
        let reads =
            Spread { runs: 3, median_ms: 1000, p95_ms: 2000, max_ms: 3000, failed: 0, calls: 9, unrecovered: 0 };
        let row = Row { name: "drain".into(), runs: 3, reads: Some(reads), ..Row::default() };
        let assessment = Assessment::new(vec![Configuration {
            files: Vec::new(),
            real: false,
            conclusion: Vec::new(),
            known_losses: Vec::new(),
            calibrated: false,
            assumptions: Vec::new(),
            failures: vec![row],
        }]);

        for report in [text(&assessment, Paint::PLAIN), markdown(&assessment), junit(&assessment), page(&assessment)] {
            for said in ["1.0 / 2.0 / 3.0 s", "median / p95 / max", "- not measured"] {
                assert!(report.contains(said), "{said}: {report}");
            }
        }
    }
}
