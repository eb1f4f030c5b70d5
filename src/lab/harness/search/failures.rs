//! The failure store: one folder for each failure signature, with the smallest plan and a list of the runs that failed so.
//!
//! A folder that has a signature's name and no plan belongs to somebody else, and is left alone.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::files;
use crate::base::Seed;

/// The HTML report in a failure folder.
pub const REPORT: &str = "index.html";
const SEEN: &str = "seen.jsonl";

/// A folder of failure folders.
pub struct Store {
    folder: PathBuf,
    /// Steps of the plan that is kept, by signature.
    steps: BTreeMap<String, usize>,
    replaces: bool,
}

/// A run that failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seen {
    /// The scenario or the test.
    pub scenario: String,
    /// Its seed.
    pub seed: Seed,
    /// The variation of the seed's storm, as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variation: Option<String>,
}

impl Store {
    /// The folder need not exist yet.
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), steps: BTreeMap::new(), replaces: false }
    }

    /// Replaces plans from earlier runs even if they are smaller: the code may have changed since.
    #[must_use]
    pub fn replacing(self) -> Self {
        Self { replaces: true, ..self }
    }

    /// Lists a run under its signature. If its plan is the first or the shortest, `write` fills the folder.
    ///
    /// # Errors
    /// As std's; `AlreadyExists` if something else has that name.
    pub fn keep(
        &mut self,
        signature: &str,
        run: Seen,
        steps: usize,
        write: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let folder = self.folder.join(signature);
        let known = match self.steps.get(signature) {
            Some(known) => Some(*known),
            None if folder.exists() => Some(kept_steps(&folder)?).filter(|_| !self.replaces),
            None => None,
        };
        self.steps.insert(signature.to_owned(), known.map_or(steps, |known| known.min(steps)));
        if known.is_none_or(|known| steps < known) {
            // These were made of the plan that goes.
            [folder.join(REPORT), shrunk(&plan(&folder))].iter().for_each(|path| files::remove(path));
            write(&folder)?;
        }
        if seen(&folder).contains(&run) {
            return Ok(());
        }
        files::end_line(&folder.join(SEEN))?;
        files::append(&folder.join(SEEN), &serde_json::to_string(&run)?)
    }

    /// The folder of the failure with the shortest plan.
    pub fn shortest(&self) -> Option<PathBuf> {
        self.steps.iter().min_by_key(|(_, steps)| **steps).map(|(signature, _)| self.folder.join(signature))
    }
}

/// The plan file of a failure folder.
pub fn plan(folder: &Path) -> PathBuf {
    folder.join(format!("{}.yaml", folder.file_name().unwrap_or_default().to_string_lossy()))
}

/// Where the shrunk form of a plan file goes.
pub fn shrunk(plan: &Path) -> PathBuf {
    plan.with_file_name(format!("{}-small.yaml", plan.file_stem().unwrap_or_default().to_string_lossy()))
}

/// Copies the failures of one store into another.
///
/// # Errors
/// As [`Store::keep`].
pub fn join(from: &Path, into: &Path) -> io::Result<()> {
    for from in files::folders(from)? {
        let Ok(theirs) = kept_steps(&from) else { continue };
        let to = into.join(from.file_name().unwrap_or_default());
        let ours = if to.exists() { Some(kept_steps(&to)?) } else { None };
        let runs: BTreeSet<Seen> = seen(&from).union(&seen(&to)).cloned().collect();
        if ours.is_none_or(|ours| theirs < ours) {
            files::copy(&from, &to)?;
        }
        let lines: Vec<String> = runs.iter().map(serde_json::to_string).collect::<Result<_, _>>()?;
        files::write(&to.join(SEEN), &(lines.join("\n") + "\n"))?;
    }
    Ok(())
}

fn kept_steps(folder: &Path) -> io::Result<usize> {
    let plan = files::read(&plan(folder)).and_then(|text| serde_saphyr::from_str::<Value>(&text).ok());
    let foreign = "it exists and is not a failure folder; move it away, or name another folder";
    let steps = plan.and_then(|plan| Some(plan.get("steps")?.as_array()?.len()));
    steps.ok_or_else(|| io::Error::new(io::ErrorKind::AlreadyExists, foreign))
}

fn seen(folder: &Path) -> BTreeSet<Seen> {
    let text = files::read(&folder.join(SEEN)).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// The words of a message that are no names, numbers or paths, for a signature. `class` may replace a word by its class.
pub fn signature(message: &str, class: impl Fn(&str) -> Option<String>) -> String {
    const WORDS: usize = 6;
    let word = |word: &str| {
        let plain = word.chars().all(|c| c.is_ascii_alphabetic() || matches!(c, '`' | ':' | ',' | '.' | '(' | ')'));
        class(word).or_else(|| plain.then(|| dashed(word))).filter(|word| !word.is_empty())
    };
    let first = message.lines().next().unwrap_or_default();
    first.split_whitespace().filter_map(word).take(WORDS).collect::<Vec<_>>().join("-")
}

/// Lower-case letters, digits and dashes only.
pub fn dashed(text: &str) -> String {
    let plain: String =
        text.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' }).collect();
    plain.trim_matches('-').to_owned()
}
