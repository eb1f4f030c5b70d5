//! Which changes of a file system are on the platter: syncs, writeback, and power losses.
//!
//! Rule: a change of names (create, link, remove, rename) is durable whole or not at all.
//!
//! | kind | a power loss keeps |
//! |---|---|
//! | `posix` | any set of changes that has the [dependencies](NameChange::requires) of its members |
//! | `ext4` | a prefix of the changes, as a journal does |

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use super::{ExtendedAttributes, FileSystem, Inode, Kind, ROOT};
use crate::world::disk::crash::{FileSystemKind, Oldest, Survival};
use crate::world::disk::file::Ordering;

/// What a sync covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::world::disk) enum Scope {
    /// `fsync`.
    All,
    /// `fdatasync`.
    Data,
    /// `msync`, or a write with `O_DSYNC`.
    Bytes(Range<usize>),
}

/// One binding that a change replaces.
#[derive(Debug, Clone)]
pub(super) struct Binding {
    pub dir: Inode,
    pub name: String,
    pub before: Option<Inode>,
    pub after: Option<Inode>,
}

#[derive(Debug, Clone)]
pub(super) struct NameChange {
    pub bindings: Vec<Binding>,
    /// Of a rename or a link: the directories above the new name.
    pub ancestors: Vec<Inode>,
    /// Such a change needs all earlier ones, so that no crash leaves a directory inside itself.
    pub moves_directory: bool,
}

#[derive(Debug, Clone)]
pub(super) enum Change {
    Names(NameChange),
    /// On ext4: a truncation or a punched hole.
    Resize(Inode),
    /// On ext4: `auto_da_alloc` has begun to write the file back, and the commit waits for that.
    Flush(Inode),
    /// On ext4: the new blocks of a write with `O_DIRECT`, whose data the device has already.
    DirectBlocks(Inode, Range<usize>),
    /// All extended attributes of an inode, after a change of one.
    Extended(Inode, ExtendedAttributes),
}

#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub seq: u64,
    pub change: Change,
}

/// An overwrite with `O_DIRECT`. It is in the cache of the device, which the sync of any file flushes.
#[derive(Debug, Clone)]
pub(super) struct DirectWrite {
    seq: u64,
    inode: Inode,
    bytes: Range<usize>,
}

/// Something whose changes become durable in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::world::disk) enum Subject<'a> {
    NamesOf(Inode),
    Name(Inode, &'a str),
    EntriesOf(Inode),
}

impl NameChange {
    fn inodes(&self) -> impl Iterator<Item = Inode> {
        self.bindings.iter().flat_map(|binding| [binding.before, binding.after]).flatten()
    }

    fn own_subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        let names = self.bindings.iter().map(|binding| Subject::Name(binding.dir, &binding.name));
        self.inodes().map(Subject::NamesOf).chain(names)
    }

    fn affects(&self) -> impl Iterator<Item = Subject<'_>> {
        self.own_subjects().chain(self.bindings.iter().map(|binding| Subject::EntriesOf(binding.dir)))
    }

    /// It needs every earlier change that affects one of these. So a file that nobody has removed always keeps a name:
    /// a name is free before it is reused, a directory exists before a file moves in, and it is empty before it is removed.
    fn requires(&self) -> impl Iterator<Item = Subject<'_>> {
        let removed = self.bindings.iter().filter_map(|binding| binding.before).map(Subject::EntriesOf);
        self.own_subjects().chain(self.ancestors.iter().copied().map(Subject::NamesOf)).chain(removed)
    }

    fn creates(&self, inode: Inode) -> bool {
        self.ancestors.is_empty() && matches!(&self.bindings[..], [only] if only.after == Some(inode))
    }
}

impl FileSystem {
    /// Adds a change to ext4's journal. A resize and a direct write have the number of the edit just before.
    pub(super) fn journal(&mut self, change: Change) {
        if self.kind == FileSystemKind::Ext4 {
            let is_edit = matches!(change, Change::Resize(_) | Change::DirectBlocks(..));
            let seq = if is_edit { self.seq } else { self.next_seq() };
            self.pending.push(Pending { seq, change });
        }
    }

    /// `auto_da_alloc`. It does nothing for a file whose pages all have their blocks.
    pub(super) fn flush_delayed(&mut self, inode: Inode) {
        if self.file(inode).is_ok_and(|file| file.history().has_delayed_blocks()) {
            self.journal(Change::Flush(inode));
        }
    }

    fn name_changes(&self) -> impl DoubleEndedIterator<Item = (u64, &NameChange)> {
        self.pending.iter().filter_map(|pending| match &pending.change {
            Change::Names(change) => Some((pending.seq, change)),
            Change::Resize(_) | Change::Flush(_) | Change::DirectBlocks(..) | Change::Extended(..) => None,
        })
    }

    /// Whether a crash now could undo anything.
    pub(in crate::world::disk) fn has_unsynced_changes(&self) -> bool {
        let is_unsynced = |inode: &Inode| self.file(*inode).is_ok_and(|file| !file.is_durable());
        !self.pending.is_empty() || self.dirty.iter().any(is_unsynced)
    }

    /// Whether a crash now could leave a state that ext4 would not.
    pub(in crate::world::disk) fn is_open_to_posix_losses(&self) -> bool {
        self.kind == FileSystemKind::Posix && self.has_unsynced_changes()
    }

    /// A sync of a file or a directory has succeeded. It began after the change `seq`.
    pub(in crate::world::disk) fn sync(&mut self, inode: Inode, scope: &Scope, seq: u64) {
        let commits = self.kind == FileSystemKind::Ext4 && self.sync_commits(inode, scope);

        match (self.file_mut(inode), scope) {
            (Ok(file), Scope::Bytes(range)) => file.persist_range(range, seq),
            (Ok(file), _) => file.persist(seq),
            (Err(_), _) if commits => {}
            (Err(_), _) => self.persist_names(Subject::EntriesOf(inode), seq),
        }
        if commits {
            self.commit(seq);
        } else if *scope == Scope::All {
            self.persist_extended(inode, seq);
        }
    }

    /// The last write has bypassed the page cache.
    pub(in crate::world::disk) fn note_direct_write(&mut self, inode: Inode, bytes: Range<usize>) {
        if self.kind != FileSystemKind::Ext4 {
            return;
        }
        let Ok(file) = self.file_mut(inode) else { return };
        file.mark_direct();

        if file.history().has_durable_blocks(&bytes) {
            self.direct_writes.push(DirectWrite { seq: self.seq, inode, bytes });
        } else {
            self.journal(Change::DirectBlocks(inode, bytes));
        }
    }

    /// The device has flushed its cache, with the direct writes up to `seq`.
    pub(in crate::world::disk) fn flush_device(&mut self, seq: u64) {
        let flushed: Vec<DirectWrite> = self.direct_writes.extract_if(.., |write| write.seq <= seq).collect();

        for write in flushed {
            if let Ok(file) = self.file_mut(write.inode) {
                file.persist_range(&write.bytes, write.seq);
            }
        }
    }

    /// ext4 commits its whole journal if the sync needs any of the inode's metadata.
    fn sync_commits(&self, inode: Inode, scope: &Scope) -> bool {
        let Ok(file) = self.file(inode) else { return true };
        let mut names = self.name_changes().map(|(_, change)| change);

        if *scope == Scope::All {
            file.history().needs_commit(true)
                || !self.unsynced_extended(inode).is_empty()
                || names.any(|change| change.inodes().any(|own| own == inode))
        } else {
            file.history().needs_commit(false) || names.any(|change| change.creates(inode))
        }
    }

    /// A sync has failed, and dropped the file's pages up to the change `seq`.
    pub(in crate::world::disk) fn lose(&mut self, inode: Inode, scope: &Scope, seq: u64) {
        // Only data is dropped: the journal still has the truncations.
        if self.pending.iter().any(|pending| matches!(pending.change, Change::Resize(own) if own == inode)) {
            self.commit(seq);
        }
        if let Ok(file) = self.file_mut(inode) {
            file.lose(if let Scope::Bytes(range) = scope { Some(range) } else { None }, seq);
        }
    }

    /// The changes of `subject` up to `seq` are durable, and what they need with them.
    pub(in crate::world::disk) fn persist_names(&mut self, subject: Subject<'static>, seq: u64) {
        let mut chosen = BTreeSet::new();
        let mut required = BTreeSet::from([subject]);
        let mut needs_all = false;

        for (own, change) in self.name_changes().rev().filter(|(own, _)| *own <= seq) {
            if needs_all || change.affects().any(|subject| required.contains(&subject)) {
                chosen.insert(own);
                required.extend(change.requires());
                needs_all |= change.moves_directory;
            }
        }
        self.make_durable(|own| chosen.contains(&own));
    }

    /// The metadata up to `seq` is on the platter. A commit flushes the device first.
    pub(in crate::world::disk) fn commit(&mut self, seq: u64) {
        self.flush_device(seq);
        self.make_durable(|own| own <= seq);
    }

    pub(super) fn make_durable(&mut self, is_chosen: impl Fn(u64) -> bool) {
        let chosen: Vec<Pending> = self.pending.extract_if(.., |pending| is_chosen(pending.seq)).collect();

        // A flush covers the earlier truncations of its file, which then need no work.
        for Pending { seq, change } in chosen.iter().rev() {
            if let Change::Flush(inode) = change
                && let Ok(file) = self.file_mut(*inode)
            {
                file.persist(*seq);
            }
        }

        for Pending { seq, change } in chosen {
            match change {
                Change::Names(change) => self.bind_durably(change.bindings),
                Change::Resize(inode) if let Ok(file) = self.file_mut(inode) => file.persist_resize(seq),
                Change::DirectBlocks(inode, bytes) if let Ok(file) = self.file_mut(inode) => {
                    file.commit_direct(&bytes, seq);
                }
                Change::Extended(inode, all) if let Some(node) = self.node_mut(inode) => {
                    node.extended.get_or_insert_default().durable = all;
                }
                Change::Resize(_) | Change::Flush(_) | Change::DirectBlocks(..) | Change::Extended(..) => {}
            }
        }
    }

    fn bind_durably(&mut self, bindings: Vec<Binding>) {
        for Binding { dir, name, before, after } in bindings {
            let replaced = self.dir_mut(dir).and_then(|dir| match after {
                Some(inode) => dir.durable.insert(name, inode),
                None => dir.durable.remove(&name),
            });

            self.count(after, |node| node.memory += 1);
            for inode in [before, after, replaced].into_iter().flatten() {
                self.count(Some(inode), |node| node.memory = node.memory.saturating_sub(1));
                self.release(inode);
            }
        }
    }

    /// Everything is on the platter: what a clean unmount leaves.
    pub fn sync_all(&mut self) {
        self.write_back(self.seq);
    }

    /// Everything up to `seq` is on the platter.
    pub(in crate::world::disk) fn write_back(&mut self, seq: u64) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.retain(|inode| {
            let Ok(file) = self.file_mut(*inode) else { return false };
            file.persist(seq);
            !file.is_durable()
        });

        self.dirty = dirty;
        self.commit(seq);
    }

    /// Drops the pages of failed syncs from the page cache.
    pub(in crate::world::disk) fn evict_lost(&mut self) {
        for inode in self.dirty.clone() {
            if self.file(inode).is_ok_and(|file| file.history().has_lost()) {
                let _is_a_file = self.edit(inode, |file, _| file.evict_lost());
            }
        }
    }

    /// The files that a directory would have if the power went now and nothing unsynced survived, by name.
    #[doc(hidden)]
    pub fn durable_files_of(&self, dir: &str) -> Vec<(&str, Cow<'_, [u8]>)> {
        let inode = super::parts(dir).try_fold(ROOT, |at, part| self.dir(at).ok()?.durable.get(part).copied());
        let Some(dir) = inode.and_then(|inode| self.dir(inode).ok()) else { return Vec::new() };

        let mut files = Vec::new();
        for (name, inode) in &dir.durable {
            let Ok(file) = self.file(*inode) else { continue };

            let bytes = if file.is_durable() {
                Cow::Borrowed(file.bytes())
            } else {
                let mut crashed = file.clone();
                crashed.crash(&mut Oldest, Ordering::None);
                Cow::Owned(crashed.bytes().to_vec())
            };
            files.push((name.as_str(), bytes));
        }
        files
    }

    /// The power goes. All handles must be forgotten by the caller.
    pub fn crash(&mut self, survival: &mut dyn Survival) {
        let ordering = match self.kind {
            FileSystemKind::Posix => {
                let kept = self.pick_names(survival);
                self.make_durable(|seq| kept.contains(&seq));
                Ordering::None
            }
            FileSystemKind::Ext4 => {
                let ends: Vec<u64> = [0].into_iter().chain(self.pending.iter().map(|pending| pending.seq)).collect();
                self.commit(ends[survival.pick(&ends).min(ends.len() - 1)]);
                Ordering::Journaled { first_lost: self.pending.first().map_or(u64::MAX, |lost| lost.seq) }
            }
        };

        self.pending.clear();
        self.dirty.clear();
        self.direct_writes.clear();
        self.forget_cache(survival, ordering);
    }

    /// The numbers of the changes that survive under `posix`.
    fn pick_names(&self, survival: &mut dyn Survival) -> BTreeSet<u64> {
        let mut kept = BTreeSet::new();
        let mut lost = BTreeSet::new();

        for (seq, change) in self.name_changes() {
            let is_possible = if change.moves_directory {
                lost.is_empty()
            } else {
                !change.requires().any(|subject| lost.contains(&subject))
            };

            if is_possible && survival.pick(&[0, seq]) > 0 {
                kept.insert(seq);
            } else {
                lost.extend(change.affects());
            }
        }

        for Pending { seq, change } in &self.pending {
            if matches!(change, Change::Extended(..)) && survival.pick(&[0, *seq]) > 0 {
                kept.insert(*seq);
            }
        }
        kept
    }

    /// What is durable becomes what is visible; what no name reaches is gone.
    fn forget_cache(&mut self, survival: &mut dyn Survival, ordering: Ordering) {
        let mut old = std::mem::take(&mut self.nodes);
        self.nodes.resize_with(old.len(), || None);
        self.used = 0;

        let mut left = vec![ROOT];
        while let Some(inode) = left.pop() {
            let Some(node) = old.get_mut(inode).and_then(Option::take) else {
                // A hard link.
                self.count(Some(inode), |node| {
                    node.links += 1;
                    node.memory += 1;
                });
                continue;
            };

            let mut node =
                super::Node { attributes: node.attributes, extended: node.extended, ..super::Node::new(node.kind, 1) };
            if let Some(extended) = &mut node.extended {
                extended.forget_cache();
            }
            match &mut node.kind {
                Kind::Dir(dir) => {
                    dir.entries = dir.durable.clone();
                    left.extend(dir.durable.values().rev());
                }
                Kind::File(file) => {
                    file.crash(survival, ordering);
                    self.used += file.used();
                }
            }
            self.nodes[inode] = Some(Box::new(node));
        }
    }
}
