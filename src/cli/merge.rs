//! `stormglass merge`: what several machines found, as one hunt.

use std::path::PathBuf;

use super::run::Format;
use super::{BAD_INPUT, os, results};
use crate::search::merge::merge;
use crate::search::results::FailOn;

const EXAMPLES: &str = "\
Each folder is that of a hunt, or holds the folders of its parts. A run that several of them have counts once, and of each way to fail the smallest example is kept. A missing shard, or one that did not finish its seeds, makes the result vacuous. The exit code is that of a hunt; see `stormglass --help`.

Examples:
  stormglass merge failures
  stormglass merge node-1/failures node-2/failures --into all";

/// Join the folders of several hunts into one summary.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Folders of hunts.
    #[arg(required = true, value_name = "DIR")]
    folders: Vec<PathBuf>,
    /// Folder for the failures of all of them; without it they stay where they are.
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,
    /// Exit with the code of this verdict if a run ended with it.
    #[arg(long, value_enum, value_name = "VERDICT")]
    fail_on: Option<FailOn>,
    /// How the summary is printed.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

/// Merges; gives the exit code.
pub fn run(args: &Args) -> u8 {
    let Some(merged) = os::or_error(merge(&args.folders, args.into.as_deref(), args.fail_on)) else { return BAD_INPUT };
    let folder = args.into.as_ref().or(args.folders.first()).map(|folder| folder.to_string_lossy().into_owned());
    if args.format == Format::Json {
        merged.records.iter().for_each(os::json);
    }
    results::conclude(&merged.results, args.format, merged.took, &folder.unwrap_or_default())
}
