//! Prints the results of a hunt, or of several merged.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::PossibleValue;

use crate::cache::oracle::Verdict;
use crate::cache::outcome::upstream_flag;
use crate::cache::report::{campaign, ci};
use crate::cache::search::results::{FailOn, Logged, Results};
use crate::command_line::run::Format;
use crate::command_line::summary::Style;
use crate::command_line::system::Ended;
use crate::command_line::{merge, os};
use crate::driver::{self, LoggedHunt, SiteCoverage};
use crate::harness::report::hunt::Section;
use crate::harness::search::failures::REPORT;

impl ValueEnum for FailOn {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::DataLoss]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new("data-loss").help("Faults destroyed every copy of some data"))
    }
}

/// `stormglass merge` on hunts of the cache.
pub fn merge(hunts: &[LoggedHunt], args: &merge::Args) -> Ended {
    let merged = driver::merge::<Logged>(&hunts.iter().collect::<Vec<_>>(), args.into.as_deref())?;
    for warning in merge::warnings(&merged) {
        os::err(&format!("warning: {warning}\n"));
    }

    let mut results = Results::default();
    results.totals.gaps = merged.gaps;
    if hunts.iter().all(|hunt| hunt.header.is_enumeration) {
        results.totals.gaps.extend(merged.sites.as_ref().and_then(SiteCoverage::why_vacuous));
    }
    results.sites = merged.sites;
    for (run, at) in &merged.runs {
        results.add(run, *at);
        if args.format == Format::Json {
            os::json(run);
        }

        let has_lost = run.record.verdict == Verdict::DataLoss && run.record.failure.is_none() && !run.record.canary;
        results.totals.refused_losses += usize::from(has_lost && args.fail_on == Some(FailOn::DataLoss));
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
    let Results { campaign, totals, learning, sites } = results;
    let program = os::program();
    let rerun = ci::Rerun { folder, program: &program, upstream };

    match format {
        Format::Text => {
            if let Some(summary) = learning.summary() {
                os::out(&format!("corpus: {summary}\n"));
                if !campaign.failures.is_empty() {
                    os::out(
                        "Most runs add faults to their seed: reproduce a failure from its folder, not from its seed.\n",
                    );
                }
                os::out("\n");
            }

            if let Some(sites) = sites {
                os::out(&if style.is_brief { sites.summary() + "\n" } else { sites.table() + "\n" });
            }

            let summary = if style.is_brief { campaign::brief } else { campaign::summary_with };
            os::painted(&summary(campaign, totals, took, folder, os::out_paint()));
            style.print_next(Path::new(folder), campaign.failures.keys(), &upstream_flag(upstream));
        }
        Format::Json => totals.shortfalls().iter().for_each(|why| os::err(&format!("vacuous: {why}\n"))),
        Format::Junit => os::out(&ci::junit_with(&ci::cases_with(campaign, totals, &rerun), totals)),
        Format::Markdown => os::out(&ci::markdown_with(campaign, totals, &rerun)),
    }
    results.exit_code()
}

/// Writes the HTML report beside the failure folders.
pub fn write_page(results: &Results, took: Duration, folder: &Path) {
    let mut page = campaign::page(&results.campaign, &results.totals, &results.learning, took);
    page.sections.push(Section::new(
        "Sites",
        &SiteCoverage::COLUMNS,
        results.sites.iter().flat_map(SiteCoverage::rows),
    ));

    if let Err(error) = page.write(folder) {
        os::err(&format!("warning: cannot write {}: {error}\n", folder.join(REPORT).display()));
    }
}
