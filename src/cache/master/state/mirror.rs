//! What the namespace takes over from an under-store from protocol version 5 on: modes, owners, symbolic links, new fingerprints of
//! unchanged files, and removals.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::State;
use super::command::{Outcome, UfsListing};
use super::path::FsPath;
use super::tree::{Inode, Kind};
use crate::ufs::{Modes, writable};
use crate::wire::{Attributes, BlockId, FsError, FsResult, InodeId, MountOptions, UfsRef};

/// What an under-store has for an inode whose content is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    pub(crate) inode: InodeId,
    /// The fingerprint that a file must still have.
    pub(crate) known: String,
    /// Its new one.
    pub(crate) fingerprint: String,
    pub(crate) attributes: Attributes,
}

impl State {
    /// Whether all masters speak protocol version 5.
    pub(crate) const fn mirrors(&self) -> bool {
        self.mirrors
    }

    /// Repeating it is harmless.
    pub(super) fn begin_mirroring(&mut self, stores_links: bool) -> Outcome {
        self.guard_uploads();
        self.mirrors = true;
        self.stores_links = stores_links;

        for link in self.links() {
            self.store_link(link);
        }
        Outcome::Done
    }

    /// The symbolic links that are not on their way to an under-store.
    pub(crate) fn links(&self) -> Vec<InodeId> {
        let is_incomplete = |inode: &Inode| matches!(inode.kind, Kind::File { completed: false, .. });
        let links = self.extras.iter().filter(|(_, extra)| extra.attributes.link.is_some());

        links.map(|(id, _)| id).filter(|id| self.tree.get(*id).is_some_and(is_incomplete)).collect()
    }

    /// A new link in a directory is uploaded as an empty file is. A bucket has no links, so there it stays incomplete.
    pub(super) fn store_link(&mut self, link: InodeId) {
        if !self.stores_links || !self.keeps_attributes(&self.tree.path_of(link)) {
            return;
        }
        self.tree.edit(link, |inode| {
            if let Kind::File { completed, .. } = &mut inode.kind {
                *completed = true;
            }
        });
        self.want(link);
    }

    /// Whether `path` lies on the writable mount of a directory.
    pub(crate) fn keeps_attributes(&self, path: &str) -> bool {
        let mount = FsPath::parse(path).ok().and_then(|path| self.through(path));
        mount.is_some_and(|(_, mount)| writable::local_path(&mount.url).is_some())
    }

    pub(crate) fn attributes(&self, inode: InodeId) -> Attributes {
        self.extras.attributes(inode)
    }

    /// The modes and owners at and above `path`. An entry that does not exist has the default ones.
    pub(crate) fn modes(&self, path: &str) -> Modes {
        let at = |path: FsPath<'_>| self.tree.walk(path).map(|inode| self.attributes(inode.id)).unwrap_or_default();
        let Ok(mut path) = FsPath::parse(path) else { return Modes::default() };

        let mut modes = Modes { own: at(path), above: Vec::new() };
        while let Some((parent, _)) = path.split() {
            modes.above.push(at(parent));
            path = parent;
        }
        modes
    }

    /// The directories and stored files of writable local mounts that were given a mode or an owner, each with its place in the store.
    pub(crate) fn with_own_attributes(&self) -> Vec<(UfsRef, Attributes)> {
        let chosen = self.extras.iter().filter(|(_, extra)| extra.attributes != Attributes::default());
        let placed = chosen.filter_map(|(id, extra)| Some((self.local_object(id)?, extra.attributes.clone())));
        placed.collect()
    }

    /// The place of a directory or a stored file on the writable mount of a directory.
    pub(crate) fn local_object(&self, id: InodeId) -> Option<UfsRef> {
        let inode = self.tree.get(id).filter(|_| self.locate(id).is_some_and(|path| self.keeps_attributes(&path)))?;
        if inode.is_dir() {
            return Some(UfsRef { url: self.target(id)?, fingerprint: String::new() });
        }
        inode.ufs.as_deref().cloned()
    }

    pub(super) fn observe(&mut self, observation: &Observation) -> FsResult<Outcome> {
        let Observation { inode: id, known, fingerprint, attributes } = observation;
        let is_as_known =
            |inode: &Inode| inode.is_dir() || inode.ufs.as_ref().is_some_and(|own| own.fingerprint == *known);
        if !self.tree.get(*id).is_some_and(is_as_known) {
            return Err(FsError::NotFound(format!("inode {} in the version {known}", id.0)));
        }

        self.tree.edit(*id, |inode| {
            if let (Kind::File { .. }, Some(object)) = (&inode.kind, &mut inode.ufs) {
                object.fingerprint.clone_from(fingerprint);
            }
        });
        self.extras.edit(*id, |extra| extra.attributes = attributes.clone());
        Ok(Outcome::Done)
    }

    /// Gives the inodes that stand for the entries of a listing their attributes.
    pub(super) fn load_attributes(&mut self, listing: &UfsListing, attributes: &BTreeMap<String, Attributes>) {
        for entry in &listing.entries {
            let Some(attributes) = attributes.get(&entry.name) else { continue };
            let path = format!("{}/{}", listing.dir.trim_end_matches('/'), entry.name);

            // A mount point, or a file that hides the entry, keeps its own.
            let is_entry = |own: &UfsRef| own.url == entry.ufs.url && (entry.dir || *own == entry.ufs);
            if let Some(inode) = self.stat(&path).ok().filter(|inode| inode.ufs.as_ref().is_some_and(is_entry)) {
                self.extras.edit(inode.id, |extra| extra.attributes = attributes.clone());
            }
        }
    }

    /// The `files` at and below `top`, and the directories that have nothing else. Children come before their parents.
    ///
    /// `top` is a name that the store no longer has.
    pub(crate) fn emptied_by(&self, top: &str, files: &BTreeSet<InodeId>) -> Vec<InodeId> {
        let inodes = self.at_and_below(top);
        let is_unlisted = inodes.first().is_some_and(|top| matches!(top.kind, Kind::Dir { loaded: false, .. }));
        let stores_directories = self.mount_of(top).ok().flatten().is_some_and(|(_, mount)| {
            let option = mount.options.options.get(MountOptions::STORE_DIRECTORIES);
            mount.read_only || option.is_some_and(|value| value == "true")
        });
        // Otherwise it may be a new directory of a client, which the store gets only with its first file.
        if files.is_empty() && !is_unlisted && !stores_directories {
            return Vec::new();
        }

        let mut emptied = Vec::new();
        let mut gone = files.clone();
        for inode in inodes.into_iter().rev() {
            if inode.children().is_some_and(|children| children.values().all(|child| gone.contains(child))) {
                gone.insert(inode.id);
            }
            if gone.contains(&inode.id) {
                emptied.push(inode.id);
            }
        }
        emptied
    }

    /// Whether `path` is a mount point, or has one below it.
    pub(crate) fn holds_mount(&self, path: &str) -> bool {
        FsPath::parse(path).is_ok_and(|path| self.mounts.holds(path))
    }

    /// Removes stored files and empty directories from the namespace alone.
    pub(super) fn drop_inodes(&mut self, index: u64, inodes: &[InodeId], freed: &mut Vec<BlockId>) -> Outcome {
        for id in inodes {
            let (Some(inode), Some(path)) = (self.tree.get(*id), self.locate(*id)) else { continue };
            let has_nothing_else = if inode.is_dir() { !inode.has_children() } else { inode.ufs.is_some() };
            if !has_nothing_else || path == "/" || self.holds_mount(&path) {
                continue;
            }

            let parent = inode.parent;
            self.forget(*id, freed);
            self.tree.edit(parent, |parent| parent.version = index);
        }
        Outcome::Done
    }
}
