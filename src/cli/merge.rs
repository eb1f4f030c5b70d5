//! `stormglass merge`: what several machines found, as one hunt.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::hunt::{LOG, logged};
use super::results::{FailOn, Logged, Results};
use super::run::Format;
use super::shard::Shard;
use super::{BAD_INPUT, failures, os, store};
use crate::oracle::Verdict;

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
    let refuse = |why: String| {
        os::err(&format!("error: {why}\n"));
        BAD_INPUT
    };
    let mut hunts = Vec::new();
    for folder in &args.folders {
        match parts(folder) {
            Ok(parts) => hunts.extend(parts),
            Err(why) => return refuse(format!("{}: {why}", folder.display())),
        }
    }
    let (mut records, mut took) = (Vec::<Logged>::new(), Duration::ZERO);
    let (mut results, mut shards) = (Results::default(), BTreeSet::new());
    for hunt in &hunts {
        let Some(part) = logged(&hunt.join(LOG)) else {
            return refuse(format!("{}: there is no hunt in it", hunt.join(LOG).display()));
        };
        if part.missing > 0 {
            let (hunt, missing) = (hunt.display(), part.missing);
            results
                .totals
                .gaps
                .insert(format!("{hunt} did not do {missing} of its runs; run its hunt again, to the end"));
        }
        shards.extend(part.shard.map(|shard| (part.seeds, shard)));
        records.extend(part.runs);
        took = took.max(part.spent);
    }
    let firsts: BTreeSet<_> = shards.iter().filter_map(|(seeds, shard)| Some((*seeds, shard.all().next()?))).collect();
    for (seeds, first) in firsts {
        let missing = first.all().filter(|shard| !shards.contains(&(seeds, *shard)));
        let range =
            seeds.map(|(first, count)| format!(" from the hunt of seeds {first}..{}", first.0.wrapping_add(count)));
        let range = range.unwrap_or_default();
        let gap = |shard: Shard| format!("{} is missing{range}; run it, or name its folder too", shard.folder());
        results.totals.gaps.extend(missing.map(gap));
    }
    let key = |run: &Logged| (run.record.scenario.clone(), run.record.seed, run.record.canary);
    records.sort_by_cached_key(key);
    records.dedup_by_key(|run| key(run));
    records.iter().for_each(|run| results.add(run));
    if args.fail_on == Some(FailOn::DataLoss) {
        let lost = |run: &&Logged| run.record.verdict == Verdict::DataLoss && run.record.failure.is_none();
        results.totals.refused_losses = records.iter().filter(lost).filter(|run| !run.record.canary).count();
    }
    if let Some(into) = &args.into {
        for hunt in hunts.iter().filter(|hunt| *hunt != into) {
            if let Err(error) = failures::join(hunt, into) {
                return refuse(format!("{} cannot be merged into {}: {error}", hunt.display(), into.display()));
            }
        }
    }
    let folder = args.into.as_ref().or(args.folders.first()).map(|folder| folder.to_string_lossy().into_owned());
    let folder = folder.unwrap_or_default();
    if args.format == Format::Json {
        records.iter().for_each(os::json);
    }
    results.conclude(args.format, took, &folder)
}

/// The hunts in a folder: its own, or those of its parts.
fn parts(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let has_log = |folder: &Path| os::exists(&folder.join(LOG).to_string_lossy());
    if has_log(folder) {
        return Ok(vec![folder.to_owned()]);
    }
    let mut parts = store::folders(folder).map_err(|error| error.to_string())?;
    parts.retain(|part| has_log(part));
    if parts.is_empty() { Err(format!("there is no {LOG}, so it is no folder of a hunt")) } else { Ok(parts) }
}
