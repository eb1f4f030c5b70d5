//! Which files a restore of the metadata has undone, and what has become of each by the end of the run.
//!
//! It compares three namespaces with the stores: the one before the restore, the restored one, and the last one.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::master::state::State;
use stormglass_cache::wire::master::is_staged;
use stormglass_cache::wire::{FileInfo, InodeId};

use super::imports::checkpoint;
use crate::base::SimTime;
use crate::deployment::cluster::StoredObject;
use crate::oracle::model::within;
use crate::oracle::restored::RestoredFiles;
use crate::runner::{Runner, Simulated};
use crate::scenario::target::Role;

/// The objects of all mounts, by their paths in the namespace.
type Objects = BTreeMap<String, StoredObject>;

#[derive(Default)]
pub(super) struct Undone {
    /// The state at the last audit of this incarnation.
    pub latest: Option<State>,
    /// The state before the final scan, whose reads make the cache take the newer objects of its files.
    unscanned: Option<State>,
    /// The last state of the incarnation before it.
    former: Option<State>,
    /// None until a restore has replaced a state.
    differences: Option<Differences>,
}

/// How the restored namespaces differ from those that they have replaced.
#[derive(Default)]
struct Differences {
    /// The files and empty directories that they lack, by path.
    lacking: BTreeMap<String, Lacking>,
    /// The files that only they have.
    revived: BTreeSet<(String, InodeId)>,
}

struct Lacking {
    entry: FileInfo,
    /// Whether a store had it at the restore.
    was_stored: bool,
}

impl Undone {
    pub fn end_incarnation(&mut self) {
        if let Some(state) = self.latest.take() {
            self.former = Some(state);
        }
    }
}

/// The closed files and the empty directories of a state.
fn leaves(state: &State) -> Vec<(String, FileInfo)> {
    let is_leaf = |path: &str, entry: &FileInfo| match entry.dir {
        true => state.list(path).is_ok_and(|entries| entries.is_empty()) && !is_mount_point(state, path),
        false => entry.completed && !is_staged(path),
    };

    let paths = checkpoint(state, 0, SimTime::ZERO).entries.into_iter().map(|(path, _)| path);
    let entries = paths.filter_map(|path| state.stat(&path).ok().map(|entry| (path, entry)));
    entries.filter(|(path, entry)| is_leaf(path, entry)).collect()
}

/// Fluid mounts the dataset again by itself.
fn is_mount_point(state: &State, path: &str) -> bool {
    state.mounts().any(|(point, _)| point == path)
}

/// Whether the state has this version at `path`, or will find it at its first listing of the directory.
fn shows(state: &State, path: &str, entry: &FileInfo, is_stored: bool, objects: &Objects) -> bool {
    let Ok(shown) = state.stat(path) else { return is_stored && matches!(state.unloaded(path, false), Ok(Some(_))) };
    if entry.dir || shown.dir {
        return entry.dir == shown.dir;
    }

    let is_the_object = |fingerprint: &String| match objects.get(path).and_then(|object| object.written.as_ref()) {
        Some((stored, _)) => stored == fingerprint,
        None => shown.length == entry.length,
    };
    shown.completed && shown.id == entry.id
        || is_stored && shown.ufs.as_ref().is_some_and(|object| is_the_object(&object.fingerprint))
}

/// Whether the state has a file that was never stored under an earlier name. Its blocks are then still with the workers.
fn has_elsewhere(state: &State, entry: &FileInfo) -> bool {
    entry.ufs.is_none() && state.file(entry.id).is_some_and(|(own, _)| own.completed)
}

impl Runner<'_, Simulated<'_>> {
    /// Call with each state that the masters start from.
    pub(super) fn note_restored_state(&mut self, restored: &State) {
        let Some(former) = self.system.auditor.undone.former.take() else { return };
        let mut differences = self.system.auditor.undone.differences.take().unwrap_or_default();
        let objects = self.objects_of_all_mounts();

        for (path, entry) in leaves(&former) {
            let was_stored = self.is_stored(&path, &entry, &objects);
            differences.lacking.insert(path, Lacking { entry, was_stored });
        }

        // A restore of the latest snapshot takes back an earlier restore.
        let revived = leaves(restored).into_iter().filter(|(path, entry)| {
            let was_lacking = differences.lacking.get(path).is_some_and(|lacking| lacking.entry.id == entry.id);
            let was_unlisted = matches!(former.unloaded(path, false), Ok(Some(_)));
            !entry.dir && former.stat(path).is_err() && !was_lacking && !was_unlisted
        });
        differences.revived.extend(revived.map(|(path, entry)| (path, entry.id)));
        differences.lacking.retain(|path, Lacking { entry, was_stored }| {
            !shows(restored, path, entry, *was_stored, &objects) && !has_elsewhere(restored, entry)
        });

        // The masters may yet decide against the tail of the restored journal, which is then imported again.
        self.system.auditor.undone.former = Some(former);
        self.system.auditor.undone.differences = Some(differences);
    }

    /// Call before the final scan.
    pub(in crate::runner) fn note_unscanned_state(&mut self) {
        let undone = &mut self.system.auditor.undone;
        // A cache that shows its stores takes a newer object at any lookup.
        if undone.differences.is_some() && !self.scenario.shows_its_stores() {
            undone.unscanned = undone.latest.clone();
        }
    }

    /// Call after the last audit.
    pub(super) fn restored_files(&self) -> Option<RestoredFiles> {
        let undone = &self.system.auditor.undone;
        let (differences, last) = undone.differences.as_ref().zip(undone.latest.as_ref())?;
        let objects = self.objects_of_all_mounts();

        let mut files = RestoredFiles::default();
        let mut gone_directories = Vec::new();
        for (path, Lacking { entry, was_stored }) in &differences.lacking {
            let is_stored = self.is_stored(path, entry, &objects);
            let lists_older_version = undone.unscanned.as_ref().is_some_and(|state| {
                is_stored && state.stat(path).is_ok() && !shows(state, path, entry, is_stored, &objects)
            });
            let is_shown = shows(last, path, entry, is_stored, &objects) && !lists_older_version;

            if entry.dir {
                if !is_shown && !is_stored && !was_stored {
                    gone_directories.push(format!("{path}/"));
                }
            } else if is_shown || *was_stored && !is_stored {
                files.recovered += 1;
            } else if is_stored {
                files.forgotten.push(path.clone());
            } else {
                files.gone.push(path.clone());
            }
        }
        files.gone.append(&mut gone_directories);

        let is_listed = |(path, file): &&(String, InodeId)| last.stat(path).is_ok_and(|entry| entry.id == *file);
        files.revived = differences.revived.iter().filter(is_listed).map(|(path, _)| path.clone()).collect();

        if !files.forgotten.is_empty() && !self.refuses_its_journal() {
            let is_unstored = |path: &&String| last.stat(path).is_ok_and(|entry| !entry.dir && entry.ufs.is_none());
            files.recover_with = self.scenario.recovery_commands(files.forgotten.iter().filter(is_unstored));
        }
        Some(files)
    }

    /// Says which of the behaviour after a restore is our model's. A storm tests our own cache, and predicts nothing.
    pub(super) fn note_restores(&mut self) {
        if self.scenario.is_storm() || self.rollbacks().next().is_none() {
            return;
        }

        let notes = self.scenario.notes_on_a_restore(self.refuses_its_journal());
        self.outcome.notes.extend(notes.into_iter().map(String::from));
    }

    fn refuses_its_journal(&self) -> bool {
        let masters = &self.cluster.members[self.cluster.of(Role::Master)];
        masters.iter().any(|master| master.observer.look(|facts| facts.outdated))
    }

    fn objects_of_all_mounts(&self) -> Objects {
        let mounts = self.system.auditor.ever_mounted.iter();
        let objects = mounts.flat_map(|(point, url)| self.objects_at(point, url));
        objects.map(|object| (object.path.clone(), object)).collect()
    }

    /// Whether a store has this version of a file at `path`, or has the directory.
    fn is_stored(&self, path: &str, entry: &FileInfo, objects: &Objects) -> bool {
        if entry.dir {
            let first_below = objects.range(format!("{path}/")..).next();
            return first_below.is_some_and(|(other, _)| within(other, path));
        }

        let Some(object) = objects.get(path).filter(|object| object.length == entry.length) else { return false };
        match (&object.written, &entry.ufs) {
            (Some((fingerprint, _)), Some(known)) => *fingerprint == known.fingerprint,
            // The upload may have landed before the journal heard of it.
            (Some((fingerprint, bytes)), None) => {
                self.system.workload.recorder().object_holds(fingerprint, bytes, entry.id)
            }
            (None, known) => known.is_some(),
        }
    }
}
