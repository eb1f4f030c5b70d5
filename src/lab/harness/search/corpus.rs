//! The corpus: the runs that showed a new behaviour, one file each.
//!
//! A file is named after its run and written in one step, so a killed hunt leaves none half done, shards can share a folder, and copying
//! one folder into another merges them. Files of other scenarios, and files that are no entries, are left alone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::files;
use super::probe::Feedback;
use crate::base::Seed;
use crate::harness::variation::Branch;
use crate::trace::{Digest, Rolling};

/// The most entries of the scenarios of one hunt.
pub const ENTRIES: usize = 1_000;
const FORMAT: u32 = 1;

/// A run: a seed of a scenario or a test, and a variation of its storm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    /// The name of the scenario or test.
    pub scenario: String,
    /// Its seed.
    pub seed: Seed,
    /// Empty for the seed's own storm.
    pub variation: Vec<Branch>,
}

impl Input {
    /// Identifies it.
    pub fn digest(&self) -> Digest {
        let mut rolling = Rolling::default();
        rolling.bytes(&serde_json::to_vec(self).unwrap_or_default());
        rolling.digest()
    }
}

/// A run that is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    format: u32,
    /// Of the program and the scenarios that gave the feedback.
    pub build: Digest,
    /// What was run.
    pub input: Input,
    /// What it showed.
    pub feedback: Feedback,
}

/// The entries of some scenarios.
pub struct Corpus {
    folder: PathBuf,
    limit: usize,
    entries: BTreeMap<Digest, Entry>,
    /// By behaviour: how many entries have it.
    holders: BTreeMap<u64, u32>,
}

impl Corpus {
    /// Reads the entries of these scenarios, and removes those beyond `limit`. Also returns the files that cannot be read.
    ///
    /// # Errors
    /// If the folder cannot be made, listed or written.
    pub fn open(folder: &Path, scenarios: &[String], limit: usize) -> io::Result<(Self, Vec<PathBuf>)> {
        let taken = |error: io::Error| {
            if error.kind() == io::ErrorKind::AlreadyExists { io::ErrorKind::NotADirectory.into() } else { error }
        };
        files::make_dir(folder).map_err(taken)?;
        let test = folder.join(format!(".writable-{}", files::fresh_seed()));
        fs::write(&test, "")?;
        files::remove(&test);
        let mut corpus = Self { folder: folder.to_owned(), limit, entries: BTreeMap::new(), holders: BTreeMap::new() };
        let mut unreadable = Vec::new();
        for file in fs::read_dir(folder)? {
            let path = file?.path();
            let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".json"));
            let Some(key) = name.and_then(|name| name.parse::<Digest>().ok().filter(|key| key.to_string() == name))
            else {
                continue;
            };
            // Another shard may just have removed it.
            let Some(text) = files::read(&path) else { continue };
            match serde_json::from_str::<Entry>(&text)
                .ok()
                .filter(|entry| entry.format == FORMAT && entry.input.digest() == key)
            {
                Some(entry) if scenarios.contains(&entry.input.scenario) => corpus.insert(key, entry),
                Some(_) => {}
                None => unreadable.push(path),
            }
        }
        corpus.trim();
        unreadable.sort();
        Ok((corpus, unreadable))
    }

    /// The entries, in an order that depends on their runs alone.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries.values()
    }

    /// The behaviours that an entry has.
    pub fn behaviours(&self) -> impl Iterator<Item = u64> {
        self.holders.keys().copied()
    }

    /// How much a behaviour is worth: the fewer entries have it, the more.
    pub fn rarity(&self, behaviour: u64) -> u64 {
        (1 << 20) / u64::from(self.holders.get(&behaviour).copied().unwrap_or(1)).pow(2) + 1
    }

    /// Keeps a run if it has a new behaviour. An entry that was run again gets the new feedback.
    ///
    /// # Errors
    /// If its file cannot be written; this hunt still has it.
    pub fn offer(&mut self, input: Input, build: Digest, feedback: Feedback) -> io::Result<()> {
        let key = input.digest();
        let known = self.take(key).is_some();

        if !known && !feedback.has_new_site(|id| self.holders.contains_key(&id)) {
            return Ok(());
        }
        let entry = Entry { format: FORMAT, build, input, feedback };
        let written = files::write(&self.path(key), &serde_json::to_string(&entry)?);
        self.insert(key, entry);
        self.trim();
        written
    }

    fn path(&self, key: Digest) -> PathBuf {
        self.folder.join(format!("{key}.json"))
    }

    fn insert(&mut self, key: Digest, entry: Entry) {
        entry.feedback.seen.iter().for_each(|seen| *self.holders.entry(seen.id).or_default() += 1);
        self.entries.insert(key, entry);
    }

    fn take(&mut self, key: Digest) -> Option<Entry> {
        let entry = self.entries.remove(&key)?;
        for seen in &entry.feedback.seen {
            match self.holders.get_mut(&seen.id) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.holders.remove(&seen.id)),
            }
        }
        Some(entry)
    }

    /// Removes the entries with the fewest behaviours of their own, the most expensive first.
    fn trim(&mut self) {
        while self.entries.len() > self.limit {
            let own = |entry: &Entry| {
                entry.feedback.seen.iter().filter(|seen| self.holders.get(&seen.id) == Some(&1)).count()
            };
            let worth = |(key, entry): (&Digest, &Entry)| (own(entry), std::cmp::Reverse(entry.feedback.cost), *key);
            let Some((.., key)) = self.entries.iter().map(worth).min() else { return };
            self.take(key);
            files::remove(&self.path(key));
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::harness::search::probe::{Class, Sighting};
    use crate::harness::value::Span;

    pub fn feedback(ids: impl IntoIterator<Item = u64>) -> Feedback {
        let seen = |id| Sighting { id, class: Class::Marker, at: Some(Span::millis(id % 9_000)), trigger: None };
        Feedback { cost: 1, length: Duration::from_secs(9), seen: ids.into_iter().map(seen).collect() }
    }

    fn open(folder: &Path, limit: usize) -> Corpus {
        Corpus::open(folder, &["storm".into()], limit).unwrap().0
    }

    fn offer(corpus: &mut Corpus, seed: u64, ids: impl IntoIterator<Item = u64>) {
        let input = Input { scenario: "storm".into(), seed: Seed(seed), variation: Vec::new() };
        corpus.offer(input, Digest(1), feedback(ids)).unwrap();
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// Twelve behaviours need twelve entries at most, so none may be lost.
        #[test]
        fn shards_in_one_folder_merge_within_the_limit(runs in prop::collection::vec((0..3usize, prop::collection::btree_set(0..12u64, 0..3)), 0..60)) {
            let folder = tempfile::tempdir().unwrap();
            let mut shards = [0, 1, 2].map(|_| open(folder.path(), 12));
            for ((shard, ids), seed) in runs.iter().zip(0..) {
                offer(&mut shards[*shard], seed, ids.clone());
            }
            let merged = open(folder.path(), 12);
            let all: BTreeSet<u64> = runs.into_iter().flat_map(|(_, ids)| ids).collect();
            prop_assert_eq!(merged.behaviours().collect::<BTreeSet<_>>(), all);
            prop_assert!(merged.entries().len() <= 12);
            prop_assert_eq!(fs::read_dir(folder.path()).unwrap().count(), merged.entries().len());
        }
    }

    #[test]
    fn only_new_behaviour_is_kept_and_a_second_run_replaces_the_first() {
        let folder = tempfile::tempdir().unwrap();
        let mut corpus = open(folder.path(), 9);
        offer(&mut corpus, 1, [1, 2]);
        offer(&mut corpus, 2, [2]);
        offer(&mut corpus, 1, [3]);
        let again = open(folder.path(), 9);
        assert_eq!((again.entries().len(), again.behaviours().collect()), (1, vec![3]));
    }

    #[test]
    fn a_new_state_alone_earns_no_entry() {
        let folder = tempfile::tempdir().unwrap();
        let mut corpus = open(folder.path(), 9);
        let mut of_state = feedback([1]);
        of_state.seen[0].class = Class::State;

        let input = Input { scenario: "storm".into(), seed: Seed(1), variation: Vec::new() };
        corpus.offer(input, Digest(1), of_state).unwrap();
        assert_eq!(corpus.entries().len(), 0);
    }

    #[test]
    fn damaged_and_foreign_files_stay_and_the_first_format_opens() {
        let folder = tempfile::tempdir().unwrap();
        let sample = include_str!("corpus-1.json");
        let key = serde_json::from_str::<Entry>(sample).unwrap().input.digest();
        assert_eq!(key.to_string(), "35c87327318bb3a0334ff8aa29fd8cf3", "stored files have this name");
        let damaged = folder.path().join(format!("{}.json", Digest(7)));
        fs::write(&damaged, &sample[..40]).unwrap();
        fs::write(folder.path().join(format!("{key}.json")), sample).unwrap();
        fs::write(folder.path().join("notes.json"), "{}").unwrap();
        let (other, unreadable) = Corpus::open(folder.path(), &["other".into()], 0).unwrap();
        assert_eq!((other.entries().len(), unreadable), (0, vec![damaged]));
        assert_eq!((open(folder.path(), 9).behaviours().count(), fs::read_dir(folder.path()).unwrap().count()), (2, 3));
    }
}
