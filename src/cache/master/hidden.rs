//! The entries of an under-store that a listing has found, and that the namespace does not show.
//!
//! A listing never replaces what only the cache has. `fs loadMetadata` names what it had to leave out for that reason.
//! Nothing of this is journaled.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::conflicts::find_stored;
use super::state::{FsPath, PERSISTENCE_DIR, Replaceable, State, Unloaded};
use crate::base::lock;
use crate::ufs::{Dated, UfsEntry, child_url};
use crate::wire::InodeId;
use crate::wire::master::{HiddenEntry, Obstacle, Page};

/// Entries that are named of one directory. With the longest names they still fit a frame.
const NAMED_MAX: usize = 1000;

/// What the last listing of each directory has left out.
#[derive(Default)]
pub(super) struct Hidden {
    by_directory: Mutex<BTreeMap<InodeId, Vec<HiddenEntry>>>,
}

impl Hidden {
    pub fn note(&self, directory: InodeId, entries: Vec<HiddenEntry>) {
        let mut by_directory = lock(&self.by_directory);
        if entries.is_empty() {
            by_directory.remove(&directory);
        } else {
            by_directory.insert(directory, entries);
        }
    }

    /// `unusable` are the entries that no listing has.
    pub fn page(&self, directory: InodeId, unusable: Vec<HiddenEntry>) -> Page {
        let mut entries = lock(&self.by_directory).get(&directory).cloned().unwrap_or_default();
        entries.extend(unusable);

        let count = entries.len() as u64;
        entries.truncate(NAMED_MAX);
        Page::Hidden { count, entries }
    }
}

/// A bucket can hold an object and a directory of one name. Takes such objects out of a listing, and returns them.
pub(super) fn take_objects_behind_directories(listed: &mut Vec<Dated>) -> Vec<HiddenEntry> {
    let mut hidden = Vec::new();

    listed.dedup_by(|(later, _), (first, _)| {
        let is_hidden = later.name == first.name;
        if is_hidden {
            hidden.push(HiddenEntry { name: later.name.clone(), is_dir: false, behind: Obstacle::Directory });
        }
        is_hidden
    });
    hidden
}

/// The entries that the namespace will not show, even after their listing is journaled.
pub(super) fn hidden_by_namespace(state: &State, directory: &Unloaded, listed: &[Dated]) -> Vec<HiddenEntry> {
    let mut hidden = Vec::new();

    for (entry, _) in listed.iter().filter(|(entry, _)| entry.name != PERSISTENCE_DIR) {
        if let Some(behind) = obstacle(state, directory, entry) {
            hidden.push(HiddenEntry { name: entry.name.clone(), is_dir: entry.dir, behind });
        }
    }
    hidden
}

fn obstacle(state: &State, directory: &Unloaded, entry: &UfsEntry) -> Option<Obstacle> {
    let path = format!("{}/{}", directory.dir.trim_end_matches('/'), entry.name);
    if FsPath::parse(&path).is_err() {
        return Some(Obstacle::Name);
    }

    let known = state.stat(&path).ok()?;
    if known.dir {
        return (!entry.dir && !state.gives_way_to_file(&path)).then_some(Obstacle::Directory);
    }
    if known.ufs.is_some() {
        return None;
    }

    // The user has overwritten the object of an older version of the file.
    let url = child_url(&directory.url, &entry.name, false).ok()?;
    let versions = state.noted_versions(known.id);
    let is_unrecorded = versions.contains(&Replaceable::Unrecorded) || !state.guards_uploads();
    let is_older_version = find_stored(versions, &url, entry).is_some() || is_unrecorded && state.shadows(known.id);

    (entry.dir || !is_older_version).then_some(Obstacle::UnstoredFile)
}
