//! What an under-store's listing does to the namespace.
//!
//! Rule: a listing never overwrites what clients wrote here, and a new version of a file is a new inode, so that a block cached
//! from the old version can never be served for the new one. An entry that a later listing lacks stays, as in Alluxio
//! without metadata sync.

use super::State;
use super::command::{Outcome, UfsEntry, UfsListing};
use super::path::{FsPath, valid_name};
use super::tree::{Inode, Kind, Stamp, blocks_fit};
use crate::ufs::child_url;
use crate::wire::{BlockId, FsError, FsResult, InodeId, UfsRef};

/// What to do about one entry of a listing.
enum Verdict {
    /// What is there stays.
    Keep,
    /// A directory here stands for this one of the under-store.
    Adopt(InodeId),
    /// A new inode, in place of the given one.
    Make(Option<InodeId>),
}

impl State {
    /// Applies a listing, adding blocks of replaced files to `freed`. With `last` it is whole. An error has changed nothing.
    pub(super) fn load(
        &mut self,
        index: u64,
        listing: &UfsListing,
        last: bool,
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let path = FsPath::parse(&listing.dir)?;
        let dir = self.tree.walk(path)?;
        let id = dir.id;
        if !dir.is_dir() {
            return Err(FsError::NotADirectory(path.as_str().into()));
        }
        if dir.ufs.as_ref().is_none_or(|ufs| ufs.url != listing.url) {
            return Err(FsError::Invalid(format!("{} does not stand for the listed location", path.as_str())));
        }
        if listing.block_size == 0 {
            return Err(FsError::Invalid("a block size of 0".into()));
        }
        self.tree.room_for(listing.entries.len() as u64)?;
        let mut changed = false;
        for entry in &listing.entries {
            changed |= self.load_entry(index, id, path, listing, entry, freed);
        }
        self.tree.edit(id, |inode| {
            if let Kind::Dir { loaded, .. } = &mut inode.kind {
                *loaded |= last;
            }
            if changed {
                inode.version = index;
            }
        });
        Ok(Outcome::Done)
    }

    /// The paths whose inodes a listing would replace.
    pub(crate) fn replaced_by(&self, listing: &UfsListing) -> impl Iterator<Item = String> {
        listing.entries.iter().filter_map(|entry| {
            let path = format!("{}/{}", listing.dir.trim_end_matches('/'), entry.name);
            let there = self.tree.walk(FsPath::parse(&path).ok()?).ok();
            matches!(judge(there, entry), Verdict::Make(Some(_))).then_some(path)
        })
    }

    /// The paths that a listing would add, each with its length unless it is a directory.
    pub(crate) fn added_by(&self, listing: &UfsListing) -> Vec<(String, Option<u64>)> {
        let mut added = Vec::new();
        for entry in listing.entries.iter().filter(|entry| valid_name(&entry.name)) {
            let path = format!("{}/{}", listing.dir.trim_end_matches('/'), entry.name);
            if FsPath::parse(&path).is_ok_and(|path| self.tree.walk(path).is_err()) {
                added.push((path, (!entry.dir).then_some(entry.length)));
            }
        }
        added
    }

    /// Whether a listing would put a file in place of the directory at `path`.
    pub(crate) fn gives_way_to_file(&self, path: &str) -> bool {
        let Ok(path) = FsPath::parse(path) else { return false };

        !self.mounts.holds(path) && self.tree.walk(path).is_ok_and(is_empty_and_listed)
    }

    /// Whether anything changed.
    fn load_entry(
        &mut self,
        index: u64,
        dir: InodeId,
        path: FsPath<'_>,
        listing: &UfsListing,
        entry: &UfsEntry,
        freed: &mut Vec<BlockId>,
    ) -> bool {
        let fits = entry.dir || blocks_fit(entry.length, listing.block_size);
        if !valid_name(&entry.name) || !fits {
            return false;
        }
        let at = Stamp { index, wall_ms: entry.mtime_ms.unwrap_or(listing.wall_ms) };
        let there = self.tree.get(dir).and_then(Inode::children).and_then(|children| children.get(entry.name.as_str()));
        let there = there.and_then(|id| self.tree.get(*id));
        let mounted = there.is_some_and(|inode| inode.is_dir() && self.mounted(path, &entry.name));
        match if mounted { Verdict::Keep } else { judge(there, entry) } {
            Verdict::Keep => return false,
            Verdict::Adopt(id) => self.tree.edit(id, |inode| {
                inode.ufs = Some(Box::new(place_of(entry)));
                inode.version = index;
                if let Kind::Dir { loaded, .. } = &mut inode.kind {
                    *loaded = false;
                }
            }),
            Verdict::Make(old) => self.make_inode(at, dir, entry, listing.block_size, old, freed),
        }
        true
    }

    /// Ties a directory to its URL, which follows from its parent's. Repeating it is harmless.
    pub(super) fn adopt(&mut self, path: &str) -> FsResult<Outcome> {
        let dir = self.tree.walk(FsPath::parse(path)?)?;
        let parent = self.tree.get(dir.parent).and_then(|parent| parent.ufs.as_ref());
        let Some(parent) = parent.filter(|_| dir.is_dir()) else {
            return Err(FsError::Invalid(format!("{path} is no directory in a listed one")));
        };

        if dir.ufs.is_none() {
            let ufs = UfsRef { url: child_url(&parent.url, &dir.name, true)?, fingerprint: String::new() };
            self.tree.edit(dir.id, |inode| inode.ufs = Some(Box::new(ufs)));
        }
        Ok(Outcome::Done)
    }

    /// Puts the object at the place of a file that is not stored into the namespace, in place of that file.
    pub(super) fn supersede(
        &mut self,
        at: Stamp,
        file: InodeId,
        object: &UfsEntry,
        block_size: u64,
        freed: &mut Vec<BlockId>,
    ) -> FsResult<Outcome> {
        let Some(inode) = self.tree.get(file).filter(|inode| !inode.is_dir() && inode.ufs.is_none()) else {
            return Err(FsError::NotFound(format!("file {} that is not in an under-store", file.0)));
        };
        if *inode.name != object.name || block_size == 0 || !blocks_fit(object.length, block_size) {
            return Err(FsError::Invalid(format!("{} cannot replace file {}", object.ufs.url, file.0)));
        }
        self.tree.room_for(1)?;

        let dir = inode.parent;
        let at = Stamp { wall_ms: object.mtime_ms.unwrap_or(at.wall_ms), ..at };
        self.make_inode(at, dir, object, block_size, Some(file), freed);
        self.tree.edit(dir, |inode| inode.version = at.index);
        Ok(Outcome::Done)
    }

    /// Makes the inode of an object in `dir`, in place of `old`.
    fn make_inode(
        &mut self,
        at: Stamp,
        dir: InodeId,
        entry: &UfsEntry,
        block_size: u64,
        old: Option<InodeId>,
        freed: &mut Vec<BlockId>,
    ) {
        // Masters of version 1 drop the attributes, and all must do the same.
        let same_kind = old.and_then(|old| self.tree.get(old)).is_some_and(|old| old.is_dir() == entry.dir);
        let kept = old.filter(|_| same_kind && self.is_upgraded()).map(|old| self.extras.attributes(old));
        if let Some(old) = old {
            self.forget(old, freed);
        }

        let kind = match entry.dir {
            true => Kind::dir(false),
            false => Kind::File { length: entry.length, block_size, completed: true },
        };
        let new = self.tree.create(dir, &entry.name, Some(place_of(entry)), kind, at);
        self.extras.edit(new, |extra| extra.attributes = kept.unwrap_or_default());
    }

    /// Whether the entry `name` of the directory at `path` is a mount point or has one below.
    fn mounted(&self, path: FsPath<'_>, name: &str) -> bool {
        let parent = if path.is_root() { "" } else { path.as_str() };
        FsPath::parse(&format!("{parent}/{name}")).is_ok_and(|path| self.mounts.holds(path))
    }
}

fn place_of(entry: &UfsEntry) -> UfsRef {
    let fingerprint = if entry.dir { String::new() } else { entry.ufs.fingerprint.clone() };
    UfsRef { url: entry.ufs.url.clone(), fingerprint }
}

/// Whether a directory has come from a listing of its parent, and holds nothing that the cache could lose.
fn is_empty_and_listed(directory: &Inode) -> bool {
    directory.ufs.is_some() && !directory.has_children()
}

fn judge(there: Option<&Inode>, entry: &UfsEntry) -> Verdict {
    let Some(inode) = there else {
        return Verdict::Make(None);
    };
    match (&inode.kind, &inode.ufs) {
        (Kind::Dir { .. }, Some(ufs)) if entry.dir && ufs.url == entry.ufs.url => Verdict::Keep,
        (Kind::Dir { .. }, _) if entry.dir => Verdict::Adopt(inode.id),
        (Kind::Dir { .. }, _) if is_empty_and_listed(inode) => Verdict::Make(Some(inode.id)),
        (Kind::File { length, .. }, Some(ufs)) if !entry.dir && *length == entry.length && **ufs == entry.ufs => {
            Verdict::Keep
        }
        (Kind::File { .. }, Some(_)) => Verdict::Make(Some(inode.id)),
        _ => Verdict::Keep,
    }
}
