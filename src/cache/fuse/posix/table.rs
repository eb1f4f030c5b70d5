//! The nodes that the kernel knows, and their names. The kernel bounds their number by `forget`.
//!
//! A node stands for one file for as long as only this mount changes it, although each published version is a new inode of the
//! masters. A file that another mount has replaced is another node, so the kernel may keep a node's pages.
//! A stored file that has only another change time, as after a `chmod` in its store, keeps its node and loses its pages.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::file::OpenFile;
use super::{Kind, Owner, Stat};
use crate::fuse::{Errno, NodeId};
use crate::master::state::{NAME_MAX, PATH_MAX};
use crate::ufs::local::version::is_same_file;
use crate::ufs::writable::local_path;
use crate::wire::master::is_staged;
use crate::wire::{Attributes, FileInfo, InodeId};

/// Versions of a file that late answers are still recognised by.
const VERSIONS_KEPT: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    Root,
    In(NodeId, String),
    /// Removed through this mount.
    Unlinked,
    /// Its name is another file's now.
    Replaced,
}

pub(super) struct Node {
    pub place: Place,
    /// The masters' inodes that are or were this file, the latest last.
    inodes: Vec<InodeId>,
    /// Inode and version of the answer that `size` and `mtime_ms` are from.
    seen: (InodeId, u64),
    dir: bool,
    pub size: u64,
    pub mtime_ms: u64,
    pub attributes: Attributes,
    /// That of its file in a local store.
    fingerprint: Option<String>,
    /// It has changes that are not published. Then the masters' size and time are out of date.
    pub changed: bool,
    /// The kernel may have pages that are not the file's, such as those of changes that were lost with its last handle.
    pub dropped: bool,
    /// One of its open handles has told the kernel to drop those pages. The kernel may not have done so yet.
    pub is_dropping: bool,
    /// The kernel may still have the size of lost changes too, until its next lookup.
    pub size_dropped: bool,
    /// While it is open, and how often.
    pub file: Option<(Arc<OpenFile>, u32)>,
    lookups: u64,
    children: u64,
}

pub(super) fn kind(dir: bool, attributes: &Attributes) -> Kind {
    match (dir, &attributes.link) {
        (true, _) => Kind::Dir,
        (false, Some(_)) => Kind::Link,
        (false, None) => Kind::File,
    }
}

/// The node that an inode gets when it is first seen.
pub(super) const fn node_of(inode: InodeId) -> NodeId {
    NodeId(inode.0 + NodeId::ROOT.0)
}

fn local_fingerprint(info: &FileInfo) -> Option<&str> {
    let object = info.ufs.as_ref().filter(|object| !info.dir && local_path(&object.url).is_some())?;
    Some(&object.fingerprint)
}

impl Node {
    fn new(place: Place, inode: InodeId, dir: bool) -> Self {
        let (size, mtime_ms, attributes, changed, dropped, file, lookups, children) = Default::default();
        Self {
            place,
            inodes: vec![inode],
            seen: (inode, 0),
            dir,
            size,
            mtime_ms,
            attributes,
            fingerprint: None,
            changed,
            dropped,
            is_dropping: false,
            size_dropped: false,
            file,
            lookups,
            children,
        }
    }

    pub fn is(&self, inode: InodeId) -> bool {
        self.inodes.contains(&inode)
    }

    /// The inode that the masters last had for it.
    pub fn inode(&self) -> InodeId {
        self.seen.0
    }

    /// That inode, and a later one whose publication got no answer.
    pub fn possible_inodes(&self) -> Vec<InodeId> {
        let later = self.inodes.last().filter(|last| **last != self.inode());
        [self.inode()].into_iter().chain(later.copied()).collect()
    }

    /// This inode is about to replace it.
    pub fn becomes(&mut self, inode: InodeId) {
        if self.inodes.len() == VERSIONS_KEPT {
            self.inodes.remove(0);
        }
        self.inodes.push(inode);
    }

    /// Takes over what the masters said of it, unless something newer is known.
    pub fn update(&mut self, info: &FileInfo, attributes: Option<Attributes>) {
        if self.changed || !self.is(info.id) || (info.id, info.version) < self.seen {
            return;
        }
        (self.seen, self.size, self.mtime_ms) = ((info.id, info.version), info.length, info.mtime_ms);
        self.fingerprint = local_fingerprint(info).map(str::to_owned);
        if let Some(attributes) = attributes {
            self.attributes = attributes;
        }
    }

    /// Takes the inode that the masters have made for the same file in its store, whose bytes they could not compare. Programs such
    /// as `cp` refuse a file that gets another inode number between their `stat` and their `open`.
    fn follow_stored_file(&mut self, info: &FileInfo) {
        let (Some(known), Some(found)) = (&self.fingerprint, local_fingerprint(info)) else { return };
        let has_other_change_time = known != found && is_same_file(known, found);

        // An open handle must go on with its own version.
        if has_other_change_time && self.file.is_none() && !self.is(info.id) {
            self.becomes(info.id);
            self.seen = (info.id, info.version);
            self.dropped = true;
        }
    }

    pub fn stat(&self, node: NodeId, default: Owner) -> Stat {
        let Attributes { mode, uid, gid, link } = &self.attributes;
        let kind = kind(self.dir, &self.attributes);
        Stat {
            node,
            kind,
            size: link.as_ref().map_or(self.size, |target| target.len() as u64),
            mode: mode.unwrap_or(kind.mode()),
            owner: Owner { uid: uid.unwrap_or(default.uid), gid: gid.unwrap_or(default.gid) },
            mtime_ms: self.mtime_ms,
            linked: matches!(self.place, Place::Root | Place::In(..)),
            age: std::time::Duration::ZERO,
        }
    }
}

pub(super) struct Table {
    nodes: BTreeMap<NodeId, Node>,
    names: BTreeMap<(NodeId, String), NodeId>,
    open: usize,
    /// Counts the renames and removals through this mount.
    pub moves: u64,
}

impl Table {
    pub fn new() -> Self {
        let root = Node::new(Place::Root, InodeId(0), true);
        Self { nodes: [(NodeId::ROOT, root)].into(), names: BTreeMap::new(), open: 0, moves: 0 }
    }

    pub fn counts(&self) -> (usize, usize) {
        (self.nodes.len(), self.open)
    }

    pub fn get(&mut self, node: NodeId) -> Result<&mut Node, Errno> {
        self.nodes.get_mut(&node).ok_or(Errno::ESTALE)
    }

    pub fn at(&self, parent: NodeId, name: &str) -> Option<NodeId> {
        self.names.get(&(parent, name.to_owned())).copied()
    }

    /// `ENOENT` for what was removed here, `ESTALE` for what another mount replaced.
    pub fn path(&self, mut node: NodeId, name: Option<&str>) -> Result<String, Errno> {
        match name {
            Some(name) if name.len() > NAME_MAX => return Err(Errno::ENAMETOOLONG),
            Some(name) if is_staged(name) => return Err(Errno::EINVAL),
            _ => {}
        }
        let mut parts = Vec::from_iter(name);
        // Renames by others can leave a cycle here until the kernel looks again.
        while parts.len() < PATH_MAX {
            match &self.nodes.get(&node).ok_or(Errno::ESTALE)?.place {
                Place::Root => {
                    parts.reverse();
                    return Some(format!("/{}", parts.join("/")))
                        .filter(|path| path.len() <= PATH_MAX)
                        .ok_or(Errno::ENAMETOOLONG);
                }
                Place::In(parent, name) => {
                    parts.push(name);
                    node = *parent;
                }
                Place::Unlinked => return Err(Errno::ENOENT),
                Place::Replaced => break,
            }
        }
        Err(Errno::ESTALE)
    }

    /// Whether finding this inode under this name would move a node there.
    pub fn would_move(&self, parent: NodeId, name: &str, inode: InodeId) -> bool {
        self.nodes.contains_key(&node_of(inode)) && self.at(parent, name) != Some(node_of(inode))
    }

    /// Counts a lookup of the inode that the masters have under a name.
    pub fn enter(&mut self, parent: NodeId, name: &str, info: &FileInfo, attributes: Attributes) -> NodeId {
        if let Some(named) = self.at(parent, name).and_then(|node| self.nodes.get_mut(&node)) {
            named.follow_stored_file(info);
        }
        // Unpublished changes keep the name: they will replace whatever has it.
        let same = |node: &NodeId| self.nodes.get(node).is_some_and(|node| node.is(info.id) || node.changed);
        let node = self.at(parent, name).filter(same).unwrap_or_else(|| node_of(info.id));
        let found = self.nodes.entry(node).or_insert_with(|| Node::new(Place::Replaced, info.id, info.dir));
        (found.lookups, found.size_dropped) = (found.lookups + 1, false);
        found.update(info, Some(attributes));
        self.link(node, (parent, name), Place::Replaced);
        node
    }

    /// Gives a node a name. Whatever had it is `displaced`.
    pub fn link(&mut self, node: NodeId, (parent, name): (NodeId, &str), displaced: Place) {
        let old = self.at(parent, name);
        if old == Some(node) {
            return;
        }
        // First, so that the directory outlives the names that go.
        let Ok(dir) = self.get(parent) else { return };
        dir.children += 1;
        old.into_iter().for_each(|old| self.relocate(old, displaced.clone()));
        self.names.insert((parent, name.to_owned()), node);
        self.relocate(node, Place::In(parent, name.to_owned()));
    }

    pub fn relocate(&mut self, node: NodeId, to: Place) {
        let Ok(found) = self.get(node) else { return };
        if let Place::In(parent, name) = std::mem::replace(&mut found.place, to) {
            self.names.remove(&(parent, name));
            if let Ok(dir) = self.get(parent) {
                dir.children -= 1;
            }
            self.forget(parent, 0);
        }
    }

    /// Takes lookups back. A node goes once nothing refers to it.
    pub fn forget(&mut self, node: NodeId, lookups: u64) {
        let Ok(found) = self.get(node) else { return };
        found.lookups = found.lookups.saturating_sub(lookups);
        if node != NodeId::ROOT && found.lookups == 0 && found.children == 0 && found.file.is_none() {
            self.relocate(node, Place::Unlinked);
            self.nodes.remove(&node);
        }
    }

    /// Counts one more user of a node's open file.
    pub fn open(&mut self, node: NodeId) -> Result<Arc<OpenFile>, Errno> {
        let (file, users) = self.nodes.get_mut(&node).ok_or(Errno::ESTALE)?.file.get_or_insert_default();
        self.open += usize::from(*users == 0);
        *users += 1;
        Ok(file.clone())
    }

    /// Counts one less. With the last one the open file goes, and any change that is not published.
    pub fn close(&mut self, node: NodeId) {
        let Ok(found) = self.get(node) else { return };
        found.file.iter_mut().for_each(|(_, users)| *users -= 1);
        if found.file.take_if(|(_, users)| *users == 0).is_some() {
            found.is_dropping = false;
            self.drop_changes(node);
            self.open -= 1;
            self.forget(node, 0);
        }
    }

    pub fn drop_changes(&mut self, node: NodeId) {
        if let Ok(found) = self.get(node) {
            let changed = std::mem::take(&mut found.changed);
            found.dropped |= changed;
            found.size_dropped |= changed;
        }
    }

    pub fn file(&self, node: NodeId) -> Option<Arc<OpenFile>> {
        Some(self.nodes.get(&node)?.file.as_ref()?.0.clone())
    }

    pub fn open_nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.file.is_some()).map(|(id, _)| *id).collect()
    }
}
