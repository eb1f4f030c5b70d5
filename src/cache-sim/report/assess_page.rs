//! An assessment as one HTML file without scripts: a plot of every run's outage, the table, and the details.

use std::fmt::Write;

use super::assess::{
    LOWER_BOUND, assumed, conclusions, details, figures, html_sections, html_table, label, marks, rows, seconds,
};
use crate::assess::Assessment;
use crate::harness::report::junit::markup;
use crate::outcome::outage::{Access, UNKNOWN};

/// What every such page begins with.
pub const HEAD: &str = "<!doctype html>\n<!-- written by stormglass assess -->\n";

/// Of a plot, in its own units: the labels' width, the axis's length, a row's height.
const LABELS: f64 = 170.0;
const AXIS: f64 = 370.0;
const ROW: usize = 20;

/// The page.
pub fn page(assessment: &Assessment) -> String {
    let name = |(number, own): (usize, &crate::assess::Configuration)| {
        format!("<p class=\"c{number}\"><b>{}</b> {}</p>\n", label(assessment, number), markup(&own.files.join(", ")))
    };
    let names: String = assessment.configurations.iter().enumerate().map(name).collect();
    let plots: String = Access::ALL.into_iter().filter_map(|access| plot(assessment, access)).collect();
    let legend = marks(assessment).join("<br>");
    let mut sections = details(assessment);
    sections.reverse();
    let body = format!(
        "{names}{}<p class=\"faint\">{}</p>\n<div class=\"plots\">{plots}</div>\n<div class=\"wide\">{}</div>\n\
         <p class=\"faint\">{legend}</p>\n{}{}",
        html_sections(&conclusions(assessment)),
        assessment.method,
        html_table(&figures(assessment)),
        html_sections(&sections),
        html_sections(&assumed(assessment)),
    );
    document("Outage and data loss by failure", &body)
}

/// The page of any assessment, around its HTML.
pub fn document(heading: &str, body: &str) -> String {
    format!(
        "{HEAD}<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>stormglass assess</title>\n<style>{}</style>\n<h1>{heading}</h1>\n{body}</html>\n",
        include_str!("assess.css"),
    )
}

/// A strip plot: a dot for each run, and a bar at the median. Both plots have the same axis. None if nobody made such calls.
fn plot(assessment: &Assessment, access: Access) -> Option<String> {
    let rows = rows(assessment);
    let longest =
        rows.iter().flat_map(|(.., row)| row.reads.iter().chain(&row.writes)).map(|spread| spread.max_ms).max()?;
    let step = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600]
        .into_iter()
        .map(|step| step * 1000)
        .find(|step| step * 6 >= longest)
        .unwrap_or(longest / 6 + 1);
    let ticks = longest.div_ceil(step).max(1);
    let x = |millis: u64| LABELS + AXIS * millis as f64 / (ticks * step) as f64;
    let (bottom, mut marks, mut any) = (rows.len() * ROW, String::new(), false);
    for tick in (0..=ticks).map(|tick| tick * step) {
        let (x, y, label) = (x(tick), bottom + 16, tick / 1000);
        let _ = writeln!(
            marks,
            r#"<path class="grid" d="M{x:.1} 0V{bottom}"/><text class="tick" x="{x:.1}" y="{y}">{label} s</text>"#
        );
    }
    for (line, (name, number, row)) in rows.iter().enumerate() {
        let (stalls, spread) =
            if access == Access::Read { (&row.read_stalls_ms, row.reads) } else { (&row.write_stalls_ms, row.writes) };
        let (y, label) = (line * ROW + ROW / 2, LABELS - 10.0);
        let _ = write!(
            marks,
            r#"<g class="c{number}"><text class="name" x="{label}" y="{y}">{}<title>{}</title></text>"#,
            markup(name),
            markup(&row.about)
        );
        for stall in stalls {
            let _ = write!(
                marks,
                r#"<circle cx="{:.1}" cy="{y}" r="4"><title>{}</title></circle>"#,
                x(*stall),
                seconds(*stall)
            );
        }
        if let Some(spread) = spread {
            any = true;
            let _ = write!(marks, r#"<path class="median" d="M{:.1} {}v14"/>"#, x(spread.median_ms), y - 7);
            if spread.unrecovered > 0 {
                let _ = write!(
                    marks,
                    r#"<text class="open" x="{:.1}" y="{y}">+<title>{LOWER_BOUND}</title></text>"#,
                    x(spread.max_ms) + 7.0
                );
            }
        } else {
            let _ = write!(marks, r#"<text x="{}" y="{y}">{UNKNOWN}<title>not measured</title></text>"#, LABELS + 4.0);
        }
        marks += "</g>\n";
    }
    let (title, width, height) = (
        format!("Longest stall of {}", if access == Access::Read { "cold reads" } else { "writes" }),
        LABELS + AXIS + 30.0,
        bottom + 24,
    );
    any.then(|| {
        format!(
            "<figure><figcaption>{title} <span class=\"faint\">one dot per run, and the median</span></figcaption>\n\
             <svg role=\"img\" aria-label=\"{title}\" viewBox=\"0 0 {width} {height}\">\n{marks}</svg></figure>\n"
        )
    })
}
