//! `stormglass merge`: what several machines found, as one hunt.

use std::path::PathBuf;

use super::run::Format;
use super::{BAD_INPUT, os, results};
use crate::search::merge::merge;
use crate::search::results::FailOn;

const EXAMPLES: &str = "\
Each folder is a hunt's output folder, or contains the folders of its shards. Runs with the same seed and result count once, and the smallest example of each failure signature is kept. A missing or unfinished shard makes the result vacuous. Exit codes are those of `hunt`; see `stormglass --help`.

Examples:
  stormglass merge failures
  stormglass merge node-1/failures node-2/failures --into all";

/// Merge the results of several hunts or shards.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Output folders of the hunts.
    #[arg(required = true, value_name = "DIR")]
    folders: Vec<PathBuf>,
    /// Copy all failures into this folder.
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,
    /// Exit with the code of this verdict if a run ended with it.
    #[arg(long, value_enum, value_name = "VERDICT")]
    fail_on: Option<FailOn>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// Merges; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(merged) = os::or_error(merge(&args.folders, args.into.as_deref(), args.fail_on)) else { return BAD_INPUT };
    for hunt in &merged.stopped {
        os::err(&format!("warning: {} was interrupted; repeat its command to resume it\n", hunt.display()));
    }
    let folder = args.into.as_ref().or(args.folders.first()).map(|folder| folder.to_string_lossy().into_owned());
    if args.format == Format::Json {
        merged.records.iter().for_each(os::json);
    }
    args.into.iter().for_each(|into| results::write_page(&merged.results, merged.took, into));
    results::conclude(&merged.results, args.format, merged.took, &folder.unwrap_or_default())
}
