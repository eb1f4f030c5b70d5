//! The files that the journal counts as stored in a writable mount. A journal that was restored can be wrong about them.

use std::collections::BTreeSet;

use super::State;
use super::path::FsPath;
use crate::path_locks::within;
use crate::wire::{InodeId, UfsRef};

impl State {
    /// The stored files of writable mounts, at and below `top`.
    pub(crate) fn written_through_below(&self, top: &str) -> Vec<InodeId> {
        let inode_at = |path: &str| self.tree.walk(FsPath::parse(path).ok()?).ok();
        let points = || self.mounts().map(|(point, _)| point);
        let point_ids: BTreeSet<InodeId> = points().filter_map(inode_at).map(|inode| inode.id).collect();

        let starts = points().filter(|point| *point != top && within(point, top)).chain([top]);
        let mut open: Vec<_> = starts.filter(|path| self.goes_through(path)).filter_map(inode_at).collect();

        let mut files = Vec::new();
        while let Some(inode) = open.pop() {
            if let Some(children) = inode.children() {
                let on_same_mount = children.values().filter(|id| !point_ids.contains(id));
                open.extend(on_same_mount.filter_map(|id| self.tree.get(*id)));
            } else if inode.ufs.is_some() {
                files.push(inode.id);
            }
        }
        files
    }

    /// The name of a stored file, and its object.
    pub(crate) fn object_of(&self, file: InodeId) -> Option<(&str, &UfsRef)> {
        let inode = self.tree.get(file).filter(|inode| !inode.is_dir())?;
        Some((&*inode.name, inode.ufs.as_deref()?))
    }

    /// The mount point of the writable mount that the file lies on.
    pub(crate) fn writable_mount_of(&self, file: InodeId) -> Option<&str> {
        let path = self.locate(file)?;
        self.through(FsPath::parse(&path).ok()?).map(|(point, _)| point)
    }

    /// The URL of the innermost writable under-store that holds `url`.
    pub(crate) fn writable_store_of(&self, url: &str) -> Option<&str> {
        let stores = self.mounts().filter(|(_, mount)| !mount.read_only).map(|(_, mount)| mount.url.as_str());
        let holds = |store: &&str| {
            url.strip_prefix(store.trim_end_matches('/')).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };

        stores.filter(holds).max_by_key(|store| store.len())
    }

    /// Whether a worker has ever committed a block of the file.
    pub(crate) fn was_cached(&self, file: InodeId) -> bool {
        self.blocks.of(file, 0).next().is_some() || !self.shares.head(file).is_empty()
    }

    /// Where the bytes of the file at `path` go before they come to their place in the under-store.
    pub(crate) fn temporary_of(&self, path: &str, file: InodeId) -> Option<String> {
        let (_, mount) = self.through(FsPath::parse(path).ok()?)?;
        Some(format!("{}{:x}", self.temporaries_of(mount)?, file.0))
    }
}
