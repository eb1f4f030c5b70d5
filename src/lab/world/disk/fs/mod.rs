//! One file system: a tree of names over files, and the space that they take. Paths here are relative to the root.
//!
//! `durability.rs` decides which of its changes are on the platter.

mod durability;
mod extended;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use self::durability::{Binding, Change, NameChange, Pending};
pub(super) use self::durability::{Scope, Subject};
pub use self::extended::ExtendedAttributes;
use super::crash::FileSystemKind;
use super::file::FileData;
use super::status::Attributes;
use crate::rt::backend::{FileKind, Metadata};
use crate::rt::errno;

/// Index of a file or directory; never reused.
pub(super) type Inode = usize;

pub(super) const ROOT: Inode = 0;

/// The longest file of ext4.
const LARGEST_FILE: u64 = (16 << 40) - 4096;

#[derive(Debug, Clone, Default)]
struct Directory {
    entries: BTreeMap<String, Inode>,
    durable: BTreeMap<String, Inode>,
}

#[derive(Debug, Clone)]
enum Kind {
    File(FileData),
    Dir(Directory),
}

#[derive(Debug, Clone)]
struct Node {
    kind: Kind,
    /// Visible names.
    links: u32,
    /// Open handles.
    opens: u32,
    /// Durable names and unsynced changes that mention it: a crash may bring it back.
    memory: u32,
    /// Whether its blocks count as used space: until the last name and the last handle are gone.
    charged: bool,
    /// It was truncated to nothing, so ext4 writes it back at its next close.
    is_rewritten: bool,
    /// Only guests set them.
    attributes: Option<Box<Attributes>>,
    extended: Option<Box<extended::Extended>>,
}

impl Node {
    const fn new(kind: Kind, names: u32) -> Self {
        Self {
            kind,
            links: names,
            opens: 0,
            memory: names,
            charged: true,
            is_rewritten: false,
            attributes: None,
            extended: None,
        }
    }
}

/// A file system with its page cache.
#[derive(Debug, Clone)]
pub struct FileSystem {
    nodes: Vec<Option<Box<Node>>>,
    pub(super) kind: FileSystemKind,
    /// The changes of metadata that are not durable, in order.
    pending: Vec<Pending>,
    /// The files that may have unsynced changes.
    dirty: BTreeSet<Inode>,
    direct_writes: Vec<durability::DirectWrite>,
    seq: u64,
    used: u64,
    capacity: u64,
}

/// `EFBIG` if no file can have these bytes.
pub(super) fn byte_range(offset: u64, len: u64) -> io::Result<Range<usize>> {
    let end = offset.checked_add(len).filter(|end| *end <= LARGEST_FILE).ok_or_else(|| errno::error(errno::EFBIG))?;
    Ok(offset as usize..end as usize)
}

fn parts(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.split('/').filter(|part| !part.is_empty() && *part != ".")
}

impl FileSystem {
    /// An empty file system of `capacity` bytes.
    pub fn new(capacity: u64) -> Self {
        let root = Node::new(Kind::Dir(Directory::default()), 1);
        Self {
            nodes: vec![Some(Box::new(root))],
            kind: FileSystemKind::Posix,
            pending: Vec::new(),
            dirty: BTreeSet::new(),
            direct_writes: Vec::new(),
            seq: 0,
            used: 0,
            capacity,
        }
    }

    /// Bytes taken by file contents, deleted but open files included. Holes take none.
    pub fn used(&self) -> u64 {
        self.used
    }

    /// Size in bytes.
    pub fn capacity(&self) -> u64 {
        self.capacity
    }

    pub(super) fn resize(&mut self, capacity: u64) {
        self.capacity = capacity;
    }

    /// Counts changes: whoever saw this number before has nothing new to see.
    pub fn changes(&self) -> u64 {
        self.seq
    }

    pub(super) fn seq(&self) -> u64 {
        self.seq
    }

    fn next_seq(&mut self) -> u64 {
        self.seq += 1;
        self.seq
    }

    fn node(&self, inode: Inode) -> Option<&Node> {
        self.nodes.get(inode)?.as_deref()
    }

    fn node_mut(&mut self, inode: Inode) -> Option<&mut Node> {
        self.nodes.get_mut(inode)?.as_deref_mut()
    }

    fn dir(&self, inode: Inode) -> io::Result<&Directory> {
        match self.node(inode).map(|n| &n.kind) {
            Some(Kind::Dir(dir)) => Ok(dir),
            Some(Kind::File(_)) => Err(errno::error(errno::ENOTDIR)),
            None => Err(errno::error(errno::ENOENT)),
        }
    }

    fn dir_mut(&mut self, inode: Inode) -> Option<&mut Directory> {
        match self.node_mut(inode).map(|n| &mut n.kind) {
            Some(Kind::Dir(dir)) => Some(dir),
            _ => None,
        }
    }

    pub(super) fn file(&self, inode: Inode) -> io::Result<&FileData> {
        match self.node(inode).map(|n| &n.kind) {
            Some(Kind::File(file)) => Ok(file),
            Some(Kind::Dir(_)) => Err(errno::error(errno::EISDIR)),
            None => Err(errno::error(errno::EBADF)),
        }
    }

    pub(super) fn file_mut(&mut self, inode: Inode) -> io::Result<&mut FileData> {
        match self.node_mut(inode).map(|n| &mut n.kind) {
            Some(Kind::File(file)) => Ok(file),
            Some(Kind::Dir(_)) => Err(errno::error(errno::EISDIR)),
            None => Err(errno::error(errno::EBADF)),
        }
    }

    /// The file or directory at `path`.
    pub(super) fn lookup(&self, path: &str) -> io::Result<Inode> {
        let mut at = ROOT;
        for part in parts(path) {
            at = *self.dir(at)?.entries.get(part).ok_or_else(|| errno::error(errno::ENOENT))?;
        }
        Ok(at)
    }

    /// The directory that holds `path`, and the last name.
    fn parent<'p>(&self, path: &'p str) -> io::Result<(Inode, &'p str)> {
        let mut at = ROOT;
        let mut walk = parts(path).peekable();
        while let Some(part) = walk.next() {
            if part == ".." {
                return Err(errno::error(errno::EINVAL));
            }
            if walk.peek().is_none() {
                self.dir(at)?;
                return Ok((at, part));
            }
            at = *self.dir(at)?.entries.get(part).ok_or_else(|| errno::error(errno::ENOENT))?;
        }
        Err(errno::error(errno::EBUSY))
    }

    /// The name's file: made anew if it is missing and `create`.
    pub(super) fn open(&mut self, path: &str, create: bool, create_new: bool) -> io::Result<Inode> {
        match self.lookup(path) {
            Ok(_) if create_new => Err(errno::error(errno::EEXIST)),
            Ok(inode) => self.file(inode).map(|_| inode),
            Err(e) if errno::number(&e) == Some(errno::ENOENT) && (create || create_new) => {
                let (dir, name) = self.parent(path)?;
                Ok(self.make(dir, name, Kind::File(FileData::default())))
            }
            Err(e) => Err(e),
        }
    }

    /// `mkdir`.
    pub(super) fn create_dir(&mut self, path: &str) -> io::Result<()> {
        if self.lookup(path).is_ok() {
            return Err(errno::error(errno::EEXIST));
        }
        let (dir, name) = self.parent(path)?;
        self.make(dir, name, Kind::Dir(Directory::default()));
        Ok(())
    }

    fn make(&mut self, dir: Inode, name: &str, kind: Kind) -> Inode {
        let inode = self.nodes.len();
        self.nodes.push(Some(Box::new(Node::new(kind, 0))));
        self.change(vec![Binding { dir, name: name.into(), before: None, after: Some(inode) }], Vec::new());
        inode
    }

    /// `link(2)`.
    pub(super) fn link(&mut self, inode: Inode, to: &str) -> io::Result<()> {
        if self.lookup(to).is_ok() {
            return Err(errno::error(errno::EEXIST));
        }
        self.file(inode).map_err(|_| errno::error(errno::EPERM))?;
        let (dir, name) = self.parent(to)?;
        self.change(vec![Binding { dir, name: name.into(), before: None, after: Some(inode) }], self.ancestors(to));
        Ok(())
    }

    pub(super) fn links(&self, inode: Inode) -> u32 {
        self.node(inode).map_or(0, |node| node.links)
    }

    /// How many names it has, and its attributes.
    pub(super) fn attributes(&mut self, inode: Inode) -> io::Result<(u32, &mut Option<Box<Attributes>>)> {
        self.node_mut(inode).map(|node| (node.links, &mut node.attributes)).ok_or_else(|| errno::error(errno::ENOENT))
    }

    /// `unlink`. The file lives on while it is open.
    pub(super) fn remove_file(&mut self, path: &str) -> io::Result<()> {
        let inode = self.lookup(path)?;
        self.file(inode)?;
        self.unbind(path, inode)
    }

    /// `rmdir`.
    pub(super) fn remove_dir(&mut self, path: &str) -> io::Result<()> {
        let inode = self.lookup(path)?;
        if !self.dir(inode)?.entries.is_empty() {
            return Err(errno::error(errno::ENOTEMPTY));
        }
        self.unbind(path, inode)
    }

    fn unbind(&mut self, path: &str, inode: Inode) -> io::Result<()> {
        let (dir, name) = self.parent(path)?;
        self.change(vec![Binding { dir, name: name.into(), before: Some(inode), after: None }], Vec::new());
        Ok(())
    }

    /// `rename(2)`.
    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let moved = self.lookup(from)?;
        let (from_dir, from_name) = self.parent(from)?;
        let (to_dir, to_name) = self.parent(to)?;
        let replaced = self.dir(to_dir)?.entries.get(to_name).copied();
        let is_dir = self.dir(moved).is_ok();
        if replaced == Some(moved) {
            return Ok(());
        }
        if is_dir && parts(to).zip(parts(from)).filter(|(a, b)| a == b).count() == parts(from).count() {
            return Err(errno::error(errno::EINVAL));
        }
        match replaced.map(|inode| self.dir(inode)) {
            Some(Ok(_)) if !is_dir => return Err(errno::error(errno::EISDIR)),
            Some(Ok(dir)) if !dir.entries.is_empty() => return Err(errno::error(errno::ENOTEMPTY)),
            Some(Err(_)) if is_dir => return Err(errno::error(errno::ENOTDIR)),
            _ => {}
        }
        let unbind = Binding { dir: from_dir, name: from_name.into(), before: Some(moved), after: None };
        let bind = Binding { dir: to_dir, name: to_name.into(), before: replaced, after: Some(moved) };
        if replaced.is_some() {
            self.flush_delayed(moved);
        }
        self.change(vec![unbind, bind], self.ancestors(to));
        Ok(())
    }

    /// `RENAME_NOREPLACE`.
    pub(super) fn rename_to_free_name(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.lookup(from)?;
        if self.lookup(to).is_ok() {
            return Err(errno::error(errno::EEXIST));
        }
        self.rename(from, to)
    }

    /// `RENAME_EXCHANGE`.
    pub(super) fn exchange(&mut self, one: &str, other: &str) -> io::Result<()> {
        let first = self.lookup(one)?;
        let second = self.lookup(other)?;
        if first == second {
            return Ok(());
        }

        let ancestors = [self.ancestors(one), self.ancestors(other)].concat();
        if ancestors.contains(&first) || ancestors.contains(&second) {
            return Err(errno::error(errno::EINVAL));
        }

        let mut bindings = Vec::new();
        for (path, before, after) in [(one, first, second), (other, second, first)] {
            let (dir, name) = self.parent(path)?;
            bindings.push(Binding { dir, name: name.into(), before: Some(before), after: Some(after) });
        }
        // The first binding tells whether a change moves a directory.
        if self.dir(second).is_ok() {
            bindings.reverse();
        }
        self.change(bindings, ancestors);
        Ok(())
    }

    /// The directories on the way to a path, from the root on.
    fn ancestors(&self, path: &str) -> Vec<Inode> {
        let ends = path.trim_end_matches('/').match_indices('/').map(|(end, _)| end);
        ends.filter_map(|end| self.lookup(&path[..end]).ok()).collect()
    }

    /// A name of a file in a directory.
    pub(super) fn name_in(&self, dir: Inode, inode: Inode) -> Option<&str> {
        self.dir(dir).ok()?.entries.iter().find(|(_, own)| **own == inode).map(|(name, _)| name.as_str())
    }

    /// A path of a file or directory. This searches the whole tree.
    pub(super) fn path_of(&self, inode: Inode) -> Option<String> {
        let mut left = vec![(String::new(), ROOT)];
        while let Some((path, found)) = left.pop() {
            if found == inode {
                return Some(path);
            }
            if let Ok(dir) = self.dir(found) {
                left.extend(dir.entries.iter().map(|(name, inner)| (format!("{path}/{name}"), *inner)));
            }
        }
        None
    }

    pub(super) fn names_in(&self, dir: Inode) -> io::Result<Vec<String>> {
        Ok(self.dir(dir)?.entries.keys().map(ToString::to_string).collect())
    }

    /// Makes a change of names visible and remembers it until it is synced.
    fn change(&mut self, bindings: Vec<Binding>, ancestors: Vec<Inode>) {
        for Binding { dir, name, before, after } in &bindings {
            if let Some(dir) = self.dir_mut(*dir) {
                match after {
                    Some(inode) => dir.entries.insert(name.clone(), *inode),
                    None => dir.entries.remove(name),
                };
            }
            self.count(*after, |node| (node.links, node.memory) = (node.links + 1, node.memory + 1));
            self.count(*before, |node| (node.links, node.memory) = (node.links.saturating_sub(1), node.memory + 1));
        }
        let seq = self.next_seq();
        let gone: Vec<Inode> = bindings.iter().filter_map(|b| b.before).collect();
        let moves_directory = bindings.len() > 1 && self.dir(gone[0]).is_ok();
        self.pending.push(Pending { seq, change: Change::Names(NameChange { bindings, ancestors, moves_directory }) });
        gone.into_iter().for_each(|inode| self.release(inode));
    }

    fn count(&mut self, inode: Option<Inode>, f: impl FnOnce(&mut Node)) {
        if let Some(node) = inode.and_then(|inode| self.node_mut(inode)) {
            f(node);
        }
    }

    /// Gives back the space of a file that has neither name nor handle, and forgets it when no crash can bring it back.
    fn release(&mut self, inode: Inode) {
        let Some(node) = self.nodes.get_mut(inode).and_then(Option::as_mut) else { return };
        if node.links > 0 || node.opens > 0 {
            return;
        }
        if let Kind::File(file) = &node.kind
            && std::mem::take(&mut node.charged)
        {
            self.used = self.used.saturating_sub(file.used());
        }
        if node.memory == 0 {
            self.nodes[inode] = None;
        }
    }

    pub(super) fn opened(&mut self, inode: Inode) {
        self.count(Some(inode), |node| node.opens += 1);
    }

    pub(super) fn closed(&mut self, inode: Inode) {
        if self.node_mut(inode).is_some_and(|node| std::mem::take(&mut node.is_rewritten)) {
            self.flush_delayed(inode);
        }
        self.count(Some(inode), |node| node.opens = node.opens.saturating_sub(1));
        self.release(inode);
    }

    /// Changes a file, and counts the space that it takes then. `change` gets the number of the change.
    pub(super) fn edit(&mut self, inode: Inode, change: impl FnOnce(&mut FileData, u64)) -> io::Result<()> {
        let seq = self.next_seq();
        let file = self.file_mut(inode)?;
        let before = file.used();
        change(file, seq);

        let after = file.used();
        if self.node(inode).is_some_and(|node| node.charged) {
            self.used = self.used - before + after;
        }
        self.dirty.insert(inode);
        Ok(())
    }

    /// The free bytes, if faults leave `free` bytes.
    fn room(&self, free: u64) -> usize {
        free.min(self.capacity.saturating_sub(self.used)) as usize
    }

    /// Writes what fits; gives how many bytes. `ENOSPC` if not one fits.
    pub(super) fn write_at(&mut self, inode: Inode, offset: u64, bytes: &[u8], free: u64) -> io::Result<usize> {
        let range = byte_range(offset, bytes.len() as u64)?;
        let count = self.file(inode)?.fitting(range.clone(), self.room(free));

        if count > 0 {
            self.edit(inode, |file, seq| file.write_at(seq, range.start, &bytes[..count]))?;
        } else if !bytes.is_empty() {
            return Err(errno::error(errno::ENOSPC));
        }
        Ok(count)
    }

    /// `ftruncate`. A file grows by a hole, which needs no space.
    pub(super) fn set_len(&mut self, inode: Inode, len: u64) -> io::Result<()> {
        let len = byte_range(0, len)?.end;
        self.edit(inode, |file, seq| file.set_len(seq, len))?;

        self.count(Some(inode), |node| node.is_rewritten |= len == 0);
        self.journal(Change::Resize(inode));
        Ok(())
    }

    /// Reserves space, and leaves the length as it is.
    pub(super) fn allocate(&mut self, inode: Inode, range: Range<usize>, free: u64) -> io::Result<()> {
        if self.file(inode)?.allocated().fitting_end(range.clone(), self.room(free)) < range.end {
            return Err(errno::error(errno::ENOSPC));
        }
        self.edit(inode, |file, _| file.allocate(range))
    }

    pub(super) fn punch_hole(&mut self, inode: Inode, range: Range<usize>) -> io::Result<()> {
        self.edit(inode, |file, seq| file.punch_hole(seq, range))?;
        self.journal(Change::Resize(inode));
        Ok(())
    }

    /// Names of a directory, sorted.
    pub(super) fn read_dir(&self, path: &str) -> io::Result<Vec<(String, FileKind)>> {
        let dir = self.dir(self.lookup(path)?)?;
        Ok(dir.entries.iter().map(|(name, inode)| (name.clone(), self.kind(*inode))).collect())
    }

    fn kind(&self, inode: Inode) -> FileKind {
        if self.dir(inode).is_ok() { FileKind::Dir } else { FileKind::File }
    }

    /// `stat`.
    pub(super) fn metadata(&self, path: &str) -> io::Result<Metadata> {
        let inode = self.lookup(path)?;
        let len = self.file(inode).map_or(0, |file| file.len() as u64);
        Ok(Metadata { kind: self.kind(inode), len })
    }

    /// Content of a file, and nothing of its history.
    pub fn contents(&self, path: &str) -> io::Result<&[u8]> {
        self.file(self.lookup(path)?).map(FileData::bytes)
    }

    /// The files of a directory, by name; none if there is no such directory.
    pub fn files_of(&self, dir: &str) -> impl Iterator<Item = (&str, &[u8])> {
        let entries = self.lookup(dir).and_then(|inode| self.dir(inode)).map(|dir| &dir.entries);
        entries.into_iter().flatten().filter_map(|(name, inode)| Some((name.as_str(), self.file(*inode).ok()?.bytes())))
    }

    /// Whether a crash would leave the files directly in `dir` as they are.
    #[doc(hidden)]
    pub fn is_synced(&self, dir: &str) -> bool {
        let synced = |inode: &Inode| self.file(*inode).ok().is_none_or(FileData::is_durable);
        let dir = self.lookup(dir).and_then(|inode| self.dir(inode)).ok();
        dir.is_none_or(|dir| dir.entries == dir.durable && dir.entries.values().all(synced))
    }

    /// All files with their contents and all directories (`None`), by absolute path.
    pub fn walk(&self) -> BTreeMap<String, Option<&[u8]>> {
        let mut found = BTreeMap::new();
        let mut todo = vec![(String::new(), ROOT)];
        while let Some((path, inode)) = todo.pop() {
            if let Ok(dir) = self.dir(inode) {
                todo.extend(dir.entries.iter().map(|(name, inode)| (format!("{path}/{name}"), *inode)));
            }
            found.insert(path, self.file(inode).ok().map(FileData::bytes));
        }
        found
    }

    /// Removes a name behind everybody's back, from the platter too: file system damage.
    pub(super) fn lose_entry(&mut self, path: &str) -> io::Result<()> {
        let inode = self.lookup(path)?;
        let (dir, name) = self.parent(path)?;
        self.unbind(path, inode)?;
        let (seq, name) = (self.seq, name.to_owned());
        self.sync(dir, &Scope::All, seq);
        assert!(self.dir(dir).is_ok_and(|dir| !dir.durable.contains_key(&name)));
        Ok(())
    }
}
