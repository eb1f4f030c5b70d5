//! Prints the results of a hunt, or of several merged.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::PossibleValue;

use super::os;
use super::run::Format;
use crate::harness::search::failures::REPORT;
use crate::report::{campaign, ci};
use crate::search::results::{FailOn, Results};

impl ValueEnum for FailOn {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::DataLoss]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new("data-loss").help("Faults destroyed every copy of some data"))
    }
}

/// Prints the summary and returns the exit code. JSON has a line for each run instead.
pub fn conclude(results: &Results, format: Format, took: Duration, folder: &str) -> u8 {
    let (Results { campaign, totals, learning }, program) = (results, os::program());
    match format {
        Format::Text => {
            if let Some(summary) = learning.summary() {
                let varied = if campaign.failures.is_empty() {
                    ""
                } else {
                    "\nMost runs add faults to their seed: reproduce a failure from its folder, not from its seed."
                };
                os::out(&format!("corpus: {summary}{varied}\n\n"));
            }
            os::painted(&campaign::summary_with(campaign, totals, took, folder, os::out_paint()));
        }
        Format::Json => totals.shortfalls().iter().for_each(|why| os::err(&format!("vacuous: {why}\n"))),
        Format::Junit => os::out(&ci::junit_with(&ci::cases_with(campaign, totals, folder, &program), totals)),
        Format::Markdown => os::out(&ci::markdown_with(campaign, totals, folder, &program)),
    }
    results.exit_code()
}

/// Writes the HTML report beside the failure folders.
pub fn write_page(results: &Results, took: Duration, folder: &Path) {
    if let Err(error) = campaign::page(&results.campaign, &results.totals, &results.learning, took).write(folder) {
        os::err(&format!("warning: cannot write {}: {error}\n", folder.join(REPORT).display()));
    }
}
