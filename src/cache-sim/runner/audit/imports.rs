//! The known states that the model starts from: under-stores when they are mounted, backups and volume snapshots.

use std::collections::BTreeMap;

use stormglass_cache::master::backup;
use stormglass_cache::master::state::{PERSISTENCE_DIR, State};
use stormglass_cache::observe::{NamespaceChange, NamespaceEvent};

use crate::base::SimTime;
use crate::deployment::cluster::StoredObject;
use crate::oracle::deadlines::REACTION;
use crate::oracle::evidence::{Checkpoint, Import, ImportKind, Imported};
use crate::oracle::fault_ledger::before;
use crate::oracle::model::within;
use crate::oracle::shared_store::{SHARED_DIRECTORY, is_shared};
use crate::oracle::{Call, Operation};
use crate::oracle::{Due, Seen};
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::fault::StoreFailure;

/// The namespace of a state, parents before children.
pub(super) fn checkpoint(state: &State, index: u64, at: SimTime) -> Checkpoint {
    let mut tree = Checkpoint { at, index, ..Checkpoint::default() };
    let mut dirs = vec!["/".to_owned()];
    while let Some(dir) = dirs.pop() {
        for info in state.list(&dir).unwrap_or_default() {
            let path = format!("{}/{}", dir.trim_end_matches('/'), info.name);
            if is_shared(&path) {
                continue;
            }
            dirs.extend(info.dir.then(|| path.clone()));
            tree.entries.push((path, Seen::from(&info)));
        }
        if matches!(state.unloaded(&dir, true), Ok(Some(_))) {
            tree.unlisted.push(dir);
        }
    }
    tree
}

/// Puts the objects below their mount point, and leaves out unfinished uploads.
fn in_namespace(point: &str, mut objects: Vec<StoredObject>) -> Vec<StoredObject> {
    objects.retain(|object| !object.path.contains(PERSISTENCE_DIR));
    for object in &mut objects {
        // Of an object in the shared directory, the model sees only that the directory above exists.
        if let Some(start) = object.path.find(SHARED_DIRECTORY) {
            *object = StoredObject { path: object.path[..start].into(), length: 0, written: None };
        }
        object.path.insert_str(0, point.trim_end_matches('/'));
    }
    objects
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn import(&mut self, event: NamespaceEvent) {
        let index = event.entry.index;
        if index <= self.system.auditor.restored || !self.system.auditor.events.insert(event.clone()) {
            return;
        }
        self.note_sightings(&event.change);

        let (path, kind) = match event.change {
            NamespaceChange::Bootstrapped => return self.import_backup(index),
            NamespaceChange::Mounted { path, url, read_only } => {
                if self.system.auditor.incarnation > 0 && !read_only {
                    self.take_inventory(&path, &url, None, self.now());
                }

                let entries = self.store_tree(&path, &url);
                let (stale, now) = (self.stale_below(&path, &url), self.now());
                self.system.auditor.evidence.stale.extend(stale.into_iter().map(|entry| (entry, now)));
                self.system.auditor.ever_mounted.insert((path.clone(), url.clone()));
                self.system.auditor.mounts.insert(path.clone(), url);
                (path, ImportKind::Mount { read_only, entries })
            }
            NamespaceChange::Unmounted(path) => {
                self.system.auditor.mounts.remove(&path);
                (path, ImportKind::Unmount)
            }
            NamespaceChange::Revalidated(path)
            | NamespaceChange::Dropped(path)
            | NamespaceChange::Listed { dir: path, .. }
                if is_shared(&path) =>
            {
                return;
            }
            NamespaceChange::Dropped(path) => (path, ImportKind::Drop),
            NamespaceChange::Revalidated(path) => {
                let Some((point, url)) = self.system.auditor.mounts.iter().rfind(|(point, _)| within(&path, point))
                else {
                    return;
                };
                let mut there = self.loaded_tree(point, url, index);
                there.retain(|entry| within(&entry.path, &path));
                let now = there.first().map(|entry| entry.length);
                let url = format!("{}{}", url.trim_end_matches('/'), &path[point.trim_end_matches('/').len()..]);
                let of_object = self.system.auditor.logs.replaced_length(&path, &url);

                // A bucket can hold an object and a directory of one name. Only a listing prefers the directory.
                let is_directory = of_object.is_none() && there.first().is_some_and(|entry| entry.dir);
                let directory = if is_directory { there } else { Vec::new() };
                let length = of_object.or(now);
                (path, ImportKind::Revalidate { url, length, directory })
            }
            NamespaceChange::UploadsGuarded => {
                self.system.auditor.guarded_since = Some(self.now());
                return;
            }
            NamespaceChange::Listed { dir, again, added } => {
                // Until a directory is listed again, the model has all objects from their mount.
                self.system.auditor.has_relisted |= again;
                if self.system.auditor.has_relisted {
                    self.import_discovered(&dir, added, index);
                }
                return;
            }
            _ => return,
        };
        self.add_import(Import { at: self.now(), index, path, kind });
    }

    fn note_sightings(&mut self, change: &NamespaceChange) {
        let now = self.now();
        let sightings = &mut self.system.auditor.evidence.sightings;

        match change {
            NamespaceChange::Revalidated(path) => sightings.push((path.clone(), now)),
            NamespaceChange::Listed { added, .. } => {
                sightings.extend(added.iter().map(|(path, _)| (path.clone(), now)))
            }
            _ => {}
        }
    }

    /// The names that a listing has added to `dir`. The model gets what the store has below them at once.
    fn import_discovered(&mut self, dir: &str, added: Vec<(String, Option<u64>)>, index: u64) {
        let mount = self.system.auditor.mounts.iter().rfind(|(point, _)| within(dir, point));
        let Some((point, url)) = mount.filter(|_| !added.is_empty()) else { return };
        let stored = self.loaded_tree(point, url, index);

        let ledger = &self.faults.ledger;
        let since = before(self.now(), REACTION);
        let may_be_stale = ledger
            .during(since, self.now())
            .any(|entry| self.system.auditor.damage.failures.contains(&(entry.cause.clone(), StoreFailure::Stale)));

        for (path, length) in added.into_iter().filter(|(path, _)| !is_shared(path)) {
            // S1 reports an entry that the store does not have, unless that may have changed since the listing.
            let is_stored =
                stored.iter().any(|entry| entry.path == path && (!entry.dir).then_some(entry.length) == length);
            let changes_it = |op: &Operation| {
                let replaces = matches!(&op.call, Call::Rename { to, .. } if within(&path, to));
                op.call.changes()
                    && op.returned().is_none_or(|at| at >= since)
                    && (replaces || within(&path, op.call.path()) || within(op.call.path(), &path))
            };
            if !is_stored && !may_be_stale && !self.system.workload.recorder().look(|all| all.iter().any(changes_it)) {
                continue;
            }

            let top = Imported {
                path: path.clone(),
                dir: length.is_none(),
                length: length.unwrap_or(0),
                completed: true,
                id: None,
            };
            let below = stored.iter().filter(|entry| entry.path != path && within(&entry.path, &path));

            let entries = [top].into_iter().chain(below.cloned()).collect();
            self.add_import(Import { at: self.now(), index, path, kind: ImportKind::Discover { entries } });
        }
    }

    fn add_import(&mut self, import: Import) {
        self.system.auditor.evidence.imports.get_or_insert_default().push(import);
    }

    /// A cluster starts from the backup that its dataset names, and that backup equals the model at its index.
    fn import_backup(&mut self, index: u64) {
        let file = self.system.auditor.storage.backup.as_ref();
        let state = file.and_then(|(disk, path)| {
            self.system.lab.disks.look(*disk, |disk| backup::open(disk.contents(path).ok()?)).ok()?
        });
        let (meta, now) = (&self.scenario.dataset.metadata, self.now());
        let dataset = self.object("datasets", &meta.namespace, &meta.name);
        let is_empty = self.cluster.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.has_empty_backups());
        if !is_empty && dataset.is_some_and(|dataset| dataset.at("spec.dataRestoreLocation.path").is_some()) {
            let wanted = "the masters start from the dataset's backup".into();
            let instead = state.is_none().then(|| "they started without one".into());
            self.due.push(Due { step: None, wanted, instead, since: now, at: now, needs_core: false });
        }
        let Some(state) = state else { return };
        if let Some(source) = self.system.auditor.former.iter().find(|old| Some(old.cluster) == state.cluster()) {
            self.system.auditor.evidence.checkpoints.push(checkpoint(&state, state.applied(), source.at));
        }
        self.import_state(&state, index, now);
    }

    /// The model starts from `state`, and from the under-stores where that has not listed them.
    pub(super) fn import_state(&mut self, state: &State, index: u64, at: SimTime) {
        self.note_restored_state(state);

        let tree = checkpoint(state, index, at);
        for (path, seen) in &tree.entries {
            if state.goes_through(path) && state.stat(path).is_ok_and(|file| !file.dir && file.ufs.is_none()) {
                self.system.auditor.evidence.restored_unstored.push((path.clone(), at));
            }
            if state.replaces_empty_upload(seen.id) {
                self.system.auditor.evidence.restored_empty_uploads.push((path.clone(), at));
            }
        }

        for (point, mount) in state.mounts().filter(|(_, mount)| !mount.read_only) {
            self.take_inventory(point, &mount.url, Some(&tree), at);
        }

        let known =
            |(path, Seen { id, dir, length, completed, .. })| Imported { path, dir, length, completed, id: Some(id) };
        let mut entries: Vec<Imported> = tree.entries.into_iter().map(known).collect();
        let mut mounts = Vec::new();
        for (path, mount) in state.mounts() {
            let unlisted =
                |entry: &Imported| tree.unlisted.iter().any(|dir| within(&entry.path, dir) && within(dir, path));
            entries.extend(self.store_tree(path, &mount.url).into_iter().filter(unlisted));
            self.system.auditor.ever_mounted.insert((path.into(), mount.url.clone()));
            self.system.auditor.mounts.insert(path.into(), mount.url.clone());
            mounts.push((path.to_owned(), mount.read_only));
        }
        self.add_import(Import { at, index, path: "/".into(), kind: ImportKind::Restore { mounts, entries } });
    }

    /// The objects at `url`, by their paths below the mount point. Unfinished uploads are left out.
    pub(super) fn objects_at(&self, point: &str, url: &str) -> Vec<StoredObject> {
        let now = || self.cluster.store_of(&self.system.lab, url).map(|store| store.objects_below(url));
        in_namespace(point, self.system.auditor.logs.mounted_objects(url).or_else(now).unwrap_or_default())
    }

    /// The same as a tree.
    fn store_tree(&self, point: &str, url: &str) -> Vec<Imported> {
        self.tree_of(self.objects_at(point, url))
    }

    /// That tree as it was when the entry at `index` was applied. A client may already have changed what the entry loaded.
    fn loaded_tree(&self, point: &str, url: &str, index: u64) -> Vec<Imported> {
        match self.system.auditor.logs.loaded_objects(url, index) {
            Some(objects) => self.tree_of(in_namespace(point, objects)),
            None => self.store_tree(point, url),
        }
    }

    /// Parents come before children. A directory hides an object of its name.
    fn tree_of(&self, objects: Vec<StoredObject>) -> Vec<Imported> {
        let mut lengths: BTreeMap<String, Option<u64>> = BTreeMap::new();
        for StoredObject { path, length, written } in objects {
            if let Some((etag, bytes)) = written {
                self.system.workload.recorder().identify_object(&etag, &bytes);
            }
            lengths.extend(path.match_indices('/').skip(1).map(|(at, _)| (path[..at].to_owned(), None)));
            if !path.ends_with('/') {
                lengths.entry(path).or_insert(Some(length));
            }
        }
        let entry = |(path, length): (String, Option<u64>)| Imported {
            path,
            dir: length.is_none(),
            length: length.unwrap_or(0),
            completed: true,
            id: None,
        };
        lengths.into_iter().map(entry).collect()
    }
}
