//! Prints the results of a hunt, or of several merged.

use std::path::Path;
use std::time::Duration;

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::upstream_flag;
use stormglass_cache_sim::report::{self, Paint, ci};
use stormglass_cache_sim::search::results::{Logged, Results};

use crate::cli::run::Format;
use crate::cli::summary::{Style, print_problems};
use crate::cli::system::Ended;
use crate::cli::{hunt, merge, os};
use crate::driver::{self, LoggedHunt, Replays, counted};
use crate::harness::search::failures::REPORT;

/// `stormglass merge` on hunts of the cache.
pub fn merge(hunts: &[LoggedHunt], args: &merge::Args) -> Ended {
    let mut merged = driver::merge::<Logged>(&hunts.iter().collect::<Vec<_>>(), args.into.as_deref())?;
    let mut results = Results::default();
    merge::note(&mut merged, &mut results.summary);

    let mut losses = 0;
    for (run, at) in &merged.runs {
        results.add(run, *at);
        if args.format == Format::Json {
            os::json(run);
        }
        losses +=
            u64::from(run.record.verdict == Verdict::DataLoss && run.record.failure.is_none() && !run.record.canary);
    }

    results.judge(hunts.iter().all(|hunt| hunt.header.is_enumeration));
    results.summary.require_faults();
    if losses > 0 && hunt::FailOn::of_cache(&args.fail_on).is_some() {
        results.summary.problems.push((Verdict::DataLoss, format!("{} lost data", counted(losses, "run", "runs"))));
    }

    if let Some(into) = &args.into {
        write_page(&results, merged.took, into);
    }
    let folder = args.into.as_ref().or(args.folders.first()).map(|folder| folder.to_string_lossy());
    let upstream = hunts.iter().find_map(|hunt| hunt.header.settings.get("upstream")?.as_str());
    let style = Style::new(args.full, false);
    Ok(conclude(&results, args.format, style, merged.took, &folder.unwrap_or_default(), upstream))
}

/// Prints the summary and returns the exit code. JSON has a line for each run instead.
pub fn conclude(
    results: &Results,
    format: Format,
    style: Style,
    took: Duration,
    folder: &str,
    upstream: Option<&str>,
) -> u8 {
    let Results { summary, totals } = results;
    let program = os::program();
    let flags = upstream_flag(upstream);
    let replays = Replays { flags: &flags, ..Replays::new(&program, folder) };

    match format {
        Format::Text => {
            let tables = if style.is_full { report::hunt::tables(summary, totals) } else { String::new() };
            let headline = report::hunt::headline(summary, totals, took, os::out_paint());
            style.print(summary, &replays, &tables, &headline);
        }
        Format::Json => {}
        Format::Junit => os::out(&ci::junit_with(&ci::Case::of_hunt(summary, totals, &replays), totals)),
        Format::Markdown => os::out(&ci::markdown_with(summary, totals, &replays)),
    }

    if format != Format::Text {
        print_problems(summary);
    }
    summary.verdict().exit_code()
}

/// Writes the HTML report beside the failure folders.
pub fn write_page(Results { summary, totals }: &Results, took: Duration, folder: &Path) {
    let headline = report::hunt::headline(summary, totals, took, Paint::PLAIN);

    if let Err(error) = summary.page(headline, report::hunt::sections(totals)).write(folder) {
        os::err(&format!("warning: cannot write {}: {error}\n", folder.join(REPORT).display()));
    }
}
