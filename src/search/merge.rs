//! Joins the results and the failure folders of several hunts or shards.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::hunt::Header;
use super::results::{FailOn, Logged, Results};
use crate::base::Seed;
use crate::harness::search::hunt::{LOG, last};
use crate::harness::search::shard::Shard;
use crate::harness::search::{failures, files};
use crate::oracle::Verdict;

/// Several hunts as one.
pub struct Merged {
    /// Each run once.
    pub records: Vec<Logged>,
    pub results: Results,
    /// The time of the longest.
    pub took: Duration,
    /// Whole hunts that were stopped before their time was over. The user may have meant that, so they are not vacuous.
    pub stopped: Vec<PathBuf>,
}

/// Merges the hunts in these folders, and copies their failures `into` another.
pub fn merge(folders: &[PathBuf], into: Option<&Path>, fail_on: Option<FailOn>) -> Result<Merged, String> {
    let mut hunts = Vec::new();
    for folder in folders {
        hunts.extend(parts(folder).map_err(|why| format!("{}: {why}", folder.display()))?);
    }
    let (mut records, mut took, mut stopped) = (Vec::new(), Duration::ZERO, Vec::new());
    let (mut results, mut shards) = (Results::default(), BTreeSet::new());
    for hunt in &hunts {
        let part = logged(hunt).ok_or_else(|| format!("{}: not a hunt log", hunt.join(LOG).display()))?;
        if part.missing > 0 {
            let (hunt, missing) = (hunt.display(), part.missing);
            results
                .totals
                .gaps
                .insert(format!("{hunt} did not do {missing} of its runs; run its hunt again, to the end"));
        }
        if part.cut_short && part.shard.is_some() {
            results.totals.gaps.insert(format!("{} was interrupted; run its hunt again, to the end", hunt.display()));
        } else if part.cut_short {
            stopped.push(hunt.clone());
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
    // Another build or planted bug can end the same seed differently, and a pass must not hide that failure.
    let key = |(Logged { record, variation, .. }, _): &(Logged, Duration)| {
        let input = (record.scenario.clone(), record.seed, record.canary, serde_json::json!(variation).to_string());
        (input, record.verdict, record.failure.clone())
    };
    records.sort_by_cached_key(key);
    records.dedup_by_key(|run| key(run));
    records.iter().for_each(|(run, at)| results.add(run, *at));
    let records: Vec<Logged> = records.into_iter().map(|(run, _)| run).collect();
    if fail_on == Some(FailOn::DataLoss) {
        let lost = |run: &&Logged| run.record.verdict == Verdict::DataLoss && run.record.failure.is_none();
        results.totals.refused_losses = records.iter().filter(lost).filter(|run| !run.record.canary).count();
    }
    if let Some(into) = into {
        for hunt in hunts.iter().filter(|hunt| *hunt != into) {
            if let Err(error) = failures::join(hunt, into) {
                return Err(format!("{} cannot be merged into {}: {error}", hunt.display(), into.display()));
            }
        }
    }
    Ok(Merged { records, results, took, stopped })
}

/// A hunt or one of its shards.
struct Part {
    /// Each with the time at which it ended.
    runs: Vec<(Logged, Duration)>,
    spent: Duration,
    shard: Option<Shard>,
    /// The first seed and how many, if it was given a range.
    seeds: Option<(Seed, u64)>,
    /// How many runs of that range it did not do.
    missing: u64,
    /// Whether it has no range, and ended before its time was over.
    cut_short: bool,
}

fn logged(folder: &Path) -> Option<Part> {
    let hunt = last::<Header, Logged>(folder)?;
    let Header { base, seeds, shard, scenarios, .. } = hunt.header;
    let cut_short = seeds.is_none() && !hunt.ended;
    // Logs of older releases do not name their shard.
    let shard = shard.or_else(|| Shard::of_folder(folder.file_name()?.to_str()?));
    let runs: Vec<_> = hunt.runs.into_iter().map(|(_, run)| run).zip(hunt.times).collect();
    let all = seeds.unwrap_or(0) * scenarios.len() as u64;
    let done = runs.iter().filter(|(run, _)| !run.record.canary).count() as u64;
    let missing = shard.map_or(all, |shard| shard.count(all)).saturating_sub(done);
    Some(Part { runs, spent: hunt.spent, shard, seeds: seeds.map(|count| (base, count)), missing, cut_short })
}

/// The hunts in a folder: its own, or those of its parts.
fn parts(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let has_log = |folder: &Path| folder.join(LOG).exists();
    if has_log(folder) {
        return Ok(vec![folder.to_owned()]);
    }
    let mut parts = files::folders(folder).map_err(|error| error.to_string())?;
    parts.retain(|part| has_log(part));
    if parts.is_empty() { Err(format!("there is no {LOG}, so this is not a hunt's output folder")) } else { Ok(parts) }
}
