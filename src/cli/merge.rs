//! `stormglass merge`: what several machines found, as one hunt.

use std::path::PathBuf;

use super::hunt::FailOn;
use super::run::Format;
use super::system::Ended;
use super::{BAD_INPUT, cache, executables, os};
use crate::driver::{Merged, Summary, SystemKind, Verdict, find_hunts};

const EXAMPLES: &str = "\
Each folder is a hunt's output folder, or contains the folders of its shards. Runs with the same seed and result count once, and the smallest example of each failure signature is kept. A missing or unfinished shard makes the result vacuous. Exit codes are those of `hunt`; see `stormglass help verdicts`.

Examples:
  stormglass merge failures
  stormglass merge node-1/failures node-2/failures --into all";

/// Merge the results of several hunts or shards.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Output folders of the hunts.
    #[arg(required = true, value_name = "DIR")]
    pub folders: Vec<PathBuf>,
    /// Copy all failures into this folder.
    #[arg(long, value_name = "DIR")]
    pub into: Option<PathBuf>,
    /// Fail on this result, which is otherwise only reported; repeat the flag for both.
    #[arg(long, value_enum, value_name = "VERDICT")]
    pub fail_on: Vec<FailOn>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    pub format: Format,
    /// Print the whole summary, with its counters and tables.
    #[arg(long)]
    pub full: bool,
}

/// Merges; gives the exit code.
pub fn run(args: &Args) -> u8 {
    os::or_error(merge(args)).unwrap_or(BAD_INPUT)
}

/// The logs say which system was hunted.
fn merge(args: &Args) -> Ended {
    let hunts = find_hunts(&args.folders)?;
    let first = hunts.first().ok_or("name the output folder of a hunt")?;

    if let Some(other) = hunts.iter().find(|hunt| hunt.header.system() != first.header.system()) {
        let [one, other] = [first, other].map(|hunt| hunt.folder.display());
        return Err(format!("{one} and {other} are hunts on different kinds of system; use a command for each"));
    }

    match first.header.system() {
        SystemKind::Cache => cache::results::merge(&hunts, args),
        SystemKind::Executables => executables::merge(&hunts, args),
        SystemKind::Test => Err(format!(
            "{} is the hunt of a Rust test; each of its shards gives its own verdict",
            first.folder.display()
        )),
    }
}

/// Gives the summary what the merge has found beside the runs.
pub fn note<R>(merged: &mut Merged<R>, summary: &mut Summary) {
    summary.sites = merged.sites.take();
    summary.problems.extend(merged.gaps.iter().map(|gap| (Verdict::Vacuous, gap.clone())));

    for warning in &merged.warnings {
        summary.warn(warning.clone());
    }
}
