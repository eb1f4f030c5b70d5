//! What has changed since an earlier hunt: each failure is new, still there, or fixed.
//!
//! A hunt may miss a failure by chance. So a failure counts as fixed only if each of its kept plans passes now.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::{Failed, Summary, Verdict};
use crate::driver::{Header, find_hunts};
use crate::harness::search::failures::{self, REPORT};
use crate::harness::wording::counted;

/// The failures of an earlier hunt.
pub struct EarlierHunt {
    /// By signature: its failure folder in each shard.
    folders: BTreeMap<String, Vec<PathBuf>>,
}

/// What has become of a plan of the earlier hunt.
pub enum Replayed {
    /// It passes, and its faults have acted.
    Passed,
    /// It fails, in the same way or in another.
    Failed {
        /// Of its failure now.
        signature: String,
        /// None if that failure does not fail a hunt, as a known bug does not.
        verdict: Option<Verdict>,
    },
    /// It shows nothing, for this reason.
    Unjudged(String),
}

/// How a failure compares with the earlier hunt. A summary lists them in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    New,
    StillThere,
    /// Only a replay has shown it again.
    StillInPlan,
    Unjudged(String),
    /// With the number of its plans.
    Fixed(usize),
}

impl Change {
    fn line(&self, signature: &str) -> String {
        match self {
            Self::New => format!("new: {signature}"),
            Self::StillThere => format!("still there: {signature}"),
            Self::StillInPlan => format!("still there: {signature}; only the replay of its plan has shown it"),
            Self::Unjudged(why) => format!("not judged: {signature}; {why}"),
            Self::Fixed(plans) => format!("fixed: {signature}; {} now", counted(*plans, "plan passes", "plans pass")),
        }
    }
}

impl EarlierHunt {
    /// Reads the hunts in `folder` that are `comparable`. The output of `merge --into` has no log, and its failures are in `merged`.
    ///
    /// # Errors
    /// A message, if the folder has no such hunt, or if the hunt that writes to `output` would change it.
    pub fn read(
        folder: &Path,
        merged: &Path,
        output: &Path,
        comparable: &dyn Fn(&Header) -> bool,
    ) -> Result<Self, String> {
        let stores = match find_hunts(&[folder.to_owned()]) {
            Ok(hunts) => hunts.into_iter().filter(|hunt| comparable(&hunt.header)).map(|hunt| hunt.folder).collect(),
            Err(_) if merged.join(REPORT).exists() && !failures::plan(merged).exists() => vec![merged.to_owned()],
            Err(why) => return Err(format!("--against: {why}")),
        };
        if stores.is_empty() {
            return Err(format!("--against: {} has no hunt of this scenario", folder.display()));
        }

        let mut folders: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
        for store in stores {
            if store.canonicalize().is_ok_and(|store| output.canonicalize().is_ok_and(|output| output == store)) {
                return Err(format!("--against: this hunt writes to {}; rename the earlier folder", store.display()));
            }

            for failure in
                failures::all_in(&store).map_err(|error| format!("--against: {}: {error}", store.display()))?
            {
                let signature = failure.file_name().unwrap_or_default().to_string_lossy().into_owned();
                folders.entry(signature).or_default().push(failure);
            }
        }
        Ok(Self { folders })
    }

    /// Adds the changes to the summary of a hunt, whose failure folders are in `output`. A failure that this hunt has
    /// missed is copied there unless it is fixed, so that the next comparison has it too.
    ///
    /// # Errors
    /// If a failure folder cannot be copied.
    pub fn compare(&self, summary: &mut Summary, output: &Path, replay: &dyn Fn(&Path) -> Replayed) -> io::Result<()> {
        for signature in summary.failures.keys() {
            let change = if self.folders.contains_key(signature) { Change::StillThere } else { Change::New };
            summary.changes.push((change, signature.clone()));
        }

        let mut kept = Vec::new();
        for (signature, folders) in &self.folders {
            if summary.failures.contains_key(signature) {
                continue;
            }

            let change = if summary.known.contains_key(signature) {
                Change::StillThere
            } else {
                let plans = Vec::from_iter(folders.iter().flat_map(|folder| failures::plans_in(folder)));
                summary.replay_all(signature, &plans, replay)
            };
            if !matches!(change, Change::Fixed(_)) {
                kept.extend(folders);
            }
            summary.changes.push((change, signature.clone()));
        }

        summary.changes.sort();
        kept.into_iter().try_for_each(|folder| failures::join_one(folder, output))
    }
}

impl Summary {
    /// A replay that fails is a failure of today's code, so it fails the hunt.
    fn replay_all(&mut self, signature: &str, plans: &[PathBuf], replay: &dyn Fn(&Path) -> Replayed) -> Change {
        let mut doubt = None;

        for plan in plans {
            let (now, verdict) = match replay(plan) {
                Replayed::Passed => continue,
                Replayed::Unjudged(why) => {
                    doubt.get_or_insert(why);
                    continue;
                }
                Replayed::Failed { signature, verdict } => (signature, verdict),
            };

            if now == signature {
                if let Some(verdict) = verdict {
                    self.runs += 1;
                    self.failures.insert(now, Failed { verdict, runs: 1, ..Failed::default() });
                }
                return Change::StillInPlan;
            }

            if let Some(verdict) = verdict.filter(|_| !self.failures.contains_key(&now)) {
                self.problems.push((verdict, format!("the earlier plan {} fails with {now}", plan.display())));
            }
            doubt.get_or_insert(format!("its plan now fails with {now}"));
        }
        doubt.map_or(Change::Fixed(plans.len()), Change::Unjudged)
    }

    /// A line for each failure of this hunt and of the earlier one. It is empty without a comparison.
    pub fn change_lines(&self) -> Vec<String> {
        self.changes.iter().map(|(change, signature)| change.line(signature)).collect()
    }
}
