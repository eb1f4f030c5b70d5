//! Attributes that the masters gave a moment ago, so that a run of lookups in one directory does not ask for each name.
//!
//! Only directories and finished files are kept. Any change through this mount drops them all, so it always sees its own changes.

use std::collections::BTreeMap;

use stormglass_planted::Bug;

use super::Posix;
use crate::base::lock;
use crate::fuse::NodeId;
use crate::path_locks::within;
use crate::rt::time::{Duration, Instant};
use crate::wire::{Attributes, FileInfo, FsResult};

/// How long an answer is used. The kernel keeps it for the rest of a second.
const FRESH: Duration = Duration::from_millis(500);
/// After so many names of one directory, the next lookup asks for a page of its entries.
const RUN: u32 = 4;
/// Entries that are kept at most.
const ENTRIES_MAX: usize = 16_000;

/// Directories whose lookups are counted at a time.
const DIRS_MAX: usize = 64;

/// An inode, and how old that answer is. Only one that was just asked for has no age.
pub(super) type Found = (FileInfo, Attributes, Duration);

#[derive(Default)]
pub(super) struct Recent {
    /// No answer is older.
    since: Option<Instant>,
    /// Counts how often they were dropped.
    round: u64,
    entries: BTreeMap<(NodeId, String), (FileInfo, Attributes)>,
    /// For each directory, the names that were looked up one by one.
    runs: BTreeMap<NodeId, u32>,
    /// The directory whose own attributes were asked for last, and when.
    dir: Option<(NodeId, Instant)>,
}

impl Recent {
    pub fn clear(&mut self) {
        *self = Self { round: self.round + 1, ..Self::default() };
    }

    /// This mount has asked for a change.
    pub fn changed(&mut self) {
        self.drop_entries();
        self.dir = None;
    }

    /// A file has changed, and no directory.
    pub fn drop_entries(&mut self) {
        if !Bug::OwnChangeUnseen.is_planted() {
            *self = Self { round: self.round + 1, dir: self.dir, ..Self::default() };
        }
    }

    /// Drops what is too old, and returns the age of the rest.
    fn age(&mut self) -> Duration {
        if self.since.is_some_and(|since| since.elapsed() >= FRESH) {
            *self = Self { round: self.round + 1, dir: self.dir, ..Self::default() };
        }
        self.since.get_or_insert_with(Instant::now).elapsed()
    }

    fn get(&mut self, parent: NodeId, name: &str) -> Option<Found> {
        let age = self.age().max(Duration::from_nanos(1));
        self.entries.get(&(parent, name.to_owned())).map(|(info, attributes)| (info.clone(), attributes.clone(), age))
    }

    /// What to pass to [`Self::keep_dir`] with the answer.
    pub fn ask(&self) -> (u64, Instant) {
        (self.round, Instant::now())
    }

    /// The kernel asks for a directory's attributes again after each entry that is made in it.
    pub fn keep_dir(&mut self, dir: NodeId, (round, asked): (u64, Instant)) {
        if round == self.round {
            self.dir = Some((dir, asked));
        }
    }

    /// When the attributes of `dir` were asked for, if they still count.
    pub fn dir_asked(&self, dir: NodeId) -> Option<Instant> {
        self.dir.filter(|(own, asked)| *own == dir && asked.elapsed() < FRESH).map(|(_, asked)| asked)
    }

    /// An entry was made in `dir`, and its node has the new time.
    pub fn still_knows(&mut self, dir: NodeId, asked: Instant) {
        self.dir = Some((dir, asked));
    }
}

impl Posix {
    /// The inode of `name` in `parent`, whose path is `path`.
    pub(super) async fn find(&self, (parent, name): (NodeId, &str), path: &str) -> FsResult<Found> {
        let (round, in_a_run) = {
            let mut recent = lock(&self.recent);
            if let Some(found) = recent.get(parent, name) {
                return Ok(found);
            }
            let in_a_run =
                recent.entries.len() < ENTRIES_MAX && recent.runs.get(&parent).is_some_and(|run| *run >= RUN);
            recent.runs.retain(|dir, _| !in_a_run || *dir != parent);
            (recent.round, in_a_run)
        };
        if in_a_run {
            let page = self.page_around(path, name).await?;
            let mut recent = lock(&self.recent);
            if recent.round == round {
                recent.entries.extend(
                    page.into_iter()
                        .filter(|(info, _)| info.dir || info.completed)
                        .map(|entry| ((parent, entry.0.name.clone()), entry)),
                );
            }
            if let Some(found) = recent.get(parent, name) {
                return Ok(found);
            }
        }
        let (info, attributes) = self.client().stat_posix(path).await?;
        let mut recent = lock(&self.recent);
        if recent.runs.len() < DIRS_MAX {
            *recent.runs.entry(parent).or_default() += 1;
        }
        Ok((info, attributes, Duration::ZERO))
    }

    /// The entries from about `name` on. None where a lookup has to compare its file with the under-store.
    async fn page_around(&self, path: &str, name: &str) -> FsResult<Vec<(FileInfo, Attributes)>> {
        let dir = path.rsplit_once('/').map(|(dir, _)| dir).filter(|dir| !dir.is_empty()).unwrap_or("/");
        let mounts = self.client().mounts(false, self.client().deadline()).await?;
        if mounts.iter().any(|mount| mount.options.sync_interval().is_some() && within(dir, &mount.path)) {
            return Ok(Vec::new());
        }
        let before = name.char_indices().last().map_or("", |(at, _)| &name[..at]);
        self.client().list_page(dir, before).await
    }
}
