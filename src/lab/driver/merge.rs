//! Joins the results and the failure folders of several hunts or shards.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::IgnoredAny;

use super::enumeration::SiteCoverage;
use super::header::{Header, SystemKind};
use super::hunt::Entry;
use super::system::Record;
use crate::base::Seed;
use crate::harness::search::hunt::{LOG, last};
use crate::harness::search::shard::Shard;
use crate::harness::search::{failures, files};

/// A hunt's log may be so deep below the folder that is named: in a folder for its shard, and in one for its scenario.
const DEPTH: usize = 2;

/// A hunt, or one of its shards.
pub struct LoggedHunt {
    /// The folder of its log and its failures.
    pub folder: PathBuf,
    /// What was hunted.
    pub header: Header,
}

/// Several hunts as one.
pub struct Merged<R> {
    /// Each run once, with the time at which it ended.
    pub runs: Vec<(R, Duration)>,
    /// The time of the longest hunt.
    pub took: Duration,
    /// What is missing. With any of these, the result is vacuous.
    pub gaps: BTreeSet<String>,
    /// What the user should know, and may have meant.
    pub warnings: BTreeSet<String>,
    /// What their enumerations have covered, if they have any.
    pub sites: Option<SiteCoverage>,
}

/// The hunts in these folders: their own, or those of their parts.
///
/// # Errors
/// A message, if a folder has no hunt.
pub fn find_hunts(folders: &[PathBuf]) -> Result<Vec<LoggedHunt>, String> {
    let mut hunts = Vec::new();

    for folder in folders {
        let parts = with_logs(folder, DEPTH).map_err(|error| format!("{}: {error}", folder.display()))?;
        if parts.is_empty() {
            return Err(format!("{}: there is no {LOG}, so this is not a hunt's output folder", folder.display()));
        }

        for folder in parts {
            let logged = last::<Header, BTreeMap<String, IgnoredAny>>(&folder).ok_or_else(|| not_a_log(&folder))?;
            hunts.push(LoggedHunt { folder, header: logged.header });
        }
    }
    Ok(hunts)
}

fn with_logs(folder: &Path, depth: usize) -> std::io::Result<Vec<PathBuf>> {
    if folder.join(LOG).exists() {
        return Ok(vec![folder.to_owned()]);
    }

    let mut found = Vec::new();
    if depth > 0 {
        for inner in files::folders(folder)? {
            found.extend(with_logs(&inner, depth - 1).unwrap_or_default());
        }
    }
    Ok(found)
}

fn not_a_log(folder: &Path) -> String {
    format!("{}: not a hunt log", folder.join(LOG).display())
}

/// Merges hunts of one system, and copies their failures `into` another folder.
///
/// # Errors
/// A message, if a log cannot be read or a failure cannot be copied.
pub fn merge<R: Record>(hunts: &[&LoggedHunt], into: Option<&Path>) -> Result<Merged<R>, String> {
    let mut merged = Merged {
        runs: Vec::new(),
        took: Duration::ZERO,
        gaps: missing_shards(hunts),
        warnings: BTreeSet::new(),
        sites: None,
    };
    merged.note_mixed_shards(hunts);
    merged.note_mixed_hunts(hunts);

    // Another build or planted bug can end the same seed differently. The key tells the two apart, so a pass hides no failure.
    let mut runs = BTreeMap::new();
    for hunt in hunts {
        let logged = last::<Header, Entry<R>>(&hunt.folder).ok_or_else(|| not_a_log(&hunt.folder))?;
        let done = logged.runs.iter().filter(|(_, entry)| !entry.record.is_canary()).count() as u64;
        merged.note_unfinished(hunt, done, logged.ended);
        merged.took = merged.took.max(logged.spent);

        for ((number, Entry { record, enumerated, .. }), at) in logged.runs.into_iter().zip(logged.times) {
            if let Some(note) = enumerated {
                merged.sites.get_or_insert_default().add(&note);
            }

            let seed = Seed(hunt.header.base.0.wrapping_add(number));
            runs.entry(record.key(seed)).or_insert((record, at));
        }
    }
    merged.runs = runs.into_values().collect();

    let Some(into) = into else { return Ok(merged) };
    for LoggedHunt { folder, .. } in hunts.iter().filter(|hunt| hunt.folder != into) {
        failures::join(folder, into)
            .map_err(|error| format!("{} cannot be merged into {}: {error}", folder.display(), into.display()))?;
    }
    if let Some(sites) = &merged.sites {
        sites.write(into).map_err(|error| format!("cannot write to {}: {error}", into.display()))?;
    }
    Ok(merged)
}

impl<R> Merged<R> {
    /// A shard that never started leaves the log of an earlier night in its folder.
    fn note_mixed_shards(&mut self, hunts: &[&LoggedHunt]) {
        for hunt in hunts {
            let Some(shard) = hunt.shard() else { continue };
            let is_peer = |other: &&&LoggedHunt| {
                other.range() == hunt.range() && other.shard().is_some_and(|own| own.all().eq(shard.all()))
            };

            // Several whole hunts may be merged, so a shard is mixed only if none of its peers has the same contents.
            for place in shard.all() {
                let peers = Vec::from_iter(hunts.iter().filter(is_peer).filter(|other| other.shard() == Some(place)));
                let Some(other) = peers.first().filter(|other| other.folder != hunt.folder) else { continue };

                let mut folders = [&hunt.folder, &other.folder];
                folders.sort();
                let both = format!("{} and {}", folders[0].display(), folders[1].display());

                let has_other_contents = |other: &&&LoggedHunt| {
                    other.header.contents.is_some()
                        && hunt.header.contents.is_some()
                        && other.header.contents != hunt.header.contents
                };
                let has_other_build = peers.iter().all(|other| other.header.digest != hunt.header.digest);

                if peers.iter().all(has_other_contents) {
                    self.gaps.insert(format!(
                        "{both} are shards of different scenarios, images or mounted files; run the older one again"
                    ));
                } else if has_other_build && hunt.header.system() == SystemKind::Cache {
                    // The cache is part of this program, so another build is other code under test.
                    self.gaps.insert(format!("{both} are shards of different builds; run the older one again"));
                } else if has_other_build {
                    self.warnings.insert(format!("{both} are shards of different builds or scenarios"));
                }
            }
        }
    }

    /// The user names each whole hunt, and may well add up those of several nights. Hunts of the cache differ in their storms.
    fn note_mixed_hunts(&mut self, hunts: &[&LoggedHunt]) {
        let of_programs = hunts.iter().filter(|hunt| hunt.header.system() == SystemKind::Executables);
        let versions = BTreeSet::from_iter(of_programs.filter_map(|hunt| hunt.header.contents.as_ref())).len();

        if versions > 1 && hunts.iter().any(|hunt| hunt.shard().is_none()) {
            self.warnings.insert(format!("these hunts have tested {versions} versions of the scenario or of its code"));
        }
    }

    fn note_unfinished(&mut self, hunt: &LoggedHunt, done: u64, has_ended: bool) {
        let folder = hunt.folder.display();

        if let Some(seeds) = hunt.header.seeds.filter(|_| !hunt.header.is_enumeration) {
            let all = seeds * hunt.header.scenarios.len() as u64;
            let missing = hunt.shard().map_or(all, |shard| shard.count(all)).saturating_sub(done);
            if missing > 0 {
                self.gaps.insert(format!("{folder} did not do {missing} of its runs; run its hunt again, to the end"));
            }
        } else if !has_ended {
            self.gaps.insert(format!("{folder} was interrupted; run its hunt again, to the end"));
        }
    }
}

impl LoggedHunt {
    fn shard(&self) -> Option<Shard> {
        // Logs of older releases do not name their shard.
        let of_folder = |folder: &Path| Shard::of_folder(folder.file_name()?.to_str()?);
        self.header.shard.or_else(|| self.folder.ancestors().take(DEPTH).find_map(of_folder))
    }

    /// The first seed and how many, if the hunt was given a range.
    fn range(&self) -> Option<(Seed, u64)> {
        self.header.seeds.map(|count| (self.header.base, count))
    }
}

fn missing_shards(hunts: &[&LoggedHunt]) -> BTreeSet<String> {
    let present: BTreeSet<_> = hunts.iter().filter_map(|hunt| Some((hunt.range(), hunt.shard()?))).collect();
    let firsts: BTreeSet<_> = present.iter().filter_map(|(range, shard)| Some((*range, shard.all().next()?))).collect();

    let mut gaps = BTreeSet::new();
    for (range, first) in firsts {
        let of_hunt = match range {
            Some((base, count)) => format!(" from the hunt of seeds {base}..{}", base.0.wrapping_add(count)),
            None => String::new(),
        };

        for shard in first.all().filter(|shard| !present.contains(&(range, *shard))) {
            gaps.insert(format!("{} is missing{of_hunt}; run it, or name its folder too", shard.folder()));
        }
    }
    gaps
}
