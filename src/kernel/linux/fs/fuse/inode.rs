//! What the kernel remembers of one file or directory of a daemon: its attributes, its pages, and the names in it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use super::connection::Connection;
use super::mapping::Mapped;
use super::turns::{Locked, Turns};
use super::wire::{Body, Entry, Opcode, ROOT, Request, Status};
use crate::linux::memory::PAGE;
use crate::linux::process::Process;
use crate::linux::{Result, require};

/// The attributes that a write outdates.
pub const WRITTEN: u32 = libc::STATX_MTIME | libc::STATX_CTIME | libc::STATX_BLOCKS | libc::STATX_SIZE;
pub const WHOLE_FILE: Range<usize> = 0..usize::MAX;

/// A name in a directory.
#[derive(Clone)]
pub struct Child {
    /// None if the daemon has said that the name does not exist.
    pub inode: Option<Rc<Inode>>,
    pub valid_until: Duration,
}

pub struct Inode {
    connection: Rc<Connection>,
    pub node: u64,
    pub generation: u64,
    /// How often the daemon has named it. `FORGET` gives that many references back.
    pub lookups: Cell<u64>,
    /// The daemon has given its node to another file.
    pub is_replaced: Cell<bool>,

    pub status: Cell<Status>,
    pub valid_until: Cell<Duration>,
    /// The `STATX_*` attributes that are known to be out of date.
    pub outdated: Cell<u32>,
    /// The file system's version when the attributes were last set.
    pub version: Cell<u64>,

    /// Its directory and its name there, as last seen.
    pub parent: RefCell<Option<(Rc<Self>, Vec<u8>)>>,
    pub children: RefCell<BTreeMap<Vec<u8>, Child>>,
    pub link_target: RefCell<Option<Vec<u8>>>,
    pub pages: Pages,
    pub mapped: Rc<Mapped>,

    /// Linux's `i_rwsem`.
    turns: Rc<Turns>,
}

impl Drop for Inode {
    fn drop(&mut self) {
        if self.node != ROOT {
            let body = Body::default().longs([self.lookups.get()]);
            self.connection.send(Request::of_kernel(Opcode::Forget, self.node, body), drop);
        }
    }
}

impl Inode {
    pub fn new(connection: Rc<Connection>, entry: &Entry) -> Self {
        Self {
            connection,
            node: entry.node,
            generation: entry.generation,
            lookups: Cell::new(0),
            is_replaced: Cell::new(false),
            status: Cell::new(entry.status),
            valid_until: Cell::default(),
            outdated: Cell::new(0),
            version: Cell::new(0),
            parent: RefCell::default(),
            children: RefCell::default(),
            link_target: RefCell::default(),
            pages: Pages::default(),
            mapped: Rc::default(),
            turns: Rc::default(),
        }
    }

    pub const fn kind(&self) -> u32 {
        self.status.get().kind()
    }

    pub const fn is_directory(&self) -> bool {
        self.kind() == libc::S_IFDIR
    }

    pub const fn len(&self) -> usize {
        self.status.get().len as usize
    }

    pub const fn require_current(&self) -> Result<()> {
        require(!self.is_replaced.get(), libc::EIO)
    }

    pub fn outdate(&self, attributes: u32) {
        self.outdated.update(|outdated| outdated | attributes);
    }

    pub fn depth(&self) -> usize {
        self.parent.borrow().as_ref().map_or(0, |(parent, _)| parent.depth() + 1)
    }

    pub fn is_within(&self, other: &Self) -> bool {
        std::ptr::eq(self, other) || self.parent.borrow().as_ref().is_some_and(|(parent, _)| parent.is_within(other))
    }

    pub fn child(&self, name: &[u8]) -> Option<Child> {
        self.children.borrow().get(name).cloned()
    }

    pub fn has_child(&self, name: &[u8], inode: &Rc<Self>) -> bool {
        self.child(name).and_then(|child| child.inode).is_some_and(|own| Rc::ptr_eq(&own, inode))
    }

    pub fn set_child(self: &Rc<Self>, name: &[u8], child: Child) {
        if !child.inode.as_ref().is_some_and(|inode| self.has_child(name, inode)) {
            self.forget_child(name);
        }

        if let Some(inode) = &child.inode {
            let before = inode.parent.replace(Some((self.clone(), name.to_vec())));
            // A directory has one name only.
            if let Some((parent, name)) = before
                && inode.is_directory()
                && parent.has_child(&name, inode)
            {
                parent.children.borrow_mut().remove(&name);
            }
        }
        self.children.borrow_mut().insert(name.to_vec(), child);
    }

    pub fn forget_child(&self, name: &[u8]) {
        let child = self.children.borrow_mut().remove(name);
        if let Some(inode) = child.and_then(|child| child.inode) {
            inode.forget_children();
        }
    }

    /// A directory and its children refer to each other, so they stay until this is called.
    pub fn forget_children(&self) {
        for inode in self.children.take().into_values().filter_map(|child| child.inode) {
            inode.forget_children();
        }
    }

    /// The next use of the name asks the daemon.
    pub fn expire_child(&self, name: &[u8]) {
        if let Some(child) = self.children.borrow_mut().get_mut(name) {
            child.valid_until = Duration::ZERO;
        }
    }

    /// Daemons rely on this lock: it orders the changes of one directory, and the writes to one file.
    pub async fn lock<'a>(&'a self, process: &'a Process, is_exclusive: bool) -> Locked<'a> {
        self.turns.lock(process, is_exclusive).await
    }
}

/// The cached pages of a file. None is dirty: each write goes to the daemon before it returns, and a mapping has its own.
#[derive(Default)]
pub struct Pages {
    by_index: RefCell<BTreeMap<usize, Vec<u8>>>,
    /// Counts writes and invalidations. A read that one of them has overtaken must not fill the cache.
    pub changes: Cell<u64>,
    /// Counts the invalidations alone, after which a mapping must be read again.
    pub invalidations: Cell<u64>,
}

impl Pages {
    pub fn count(&self) -> usize {
        self.by_index.borrow().len()
    }

    pub fn has(&self, index: usize) -> bool {
        self.by_index.borrow().contains_key(&index)
    }

    pub fn get(&self, index: usize) -> Option<Vec<u8>> {
        self.by_index.borrow().get(&index).cloned()
    }

    /// Keeps what was read from the start of a page on. The rest of the last page is zeros.
    pub fn fill(&self, first: usize, bytes: &[u8]) {
        for (index, part) in (first..).zip(bytes.chunks(PAGE)) {
            let mut page = part.to_vec();
            page.resize(PAGE, 0);
            self.by_index.borrow_mut().insert(index, page);
        }
    }

    /// Changes the pages that are cached, and adds those that are written whole.
    pub fn write(&self, mut at: usize, mut bytes: &[u8]) {
        self.changes.update(|changes| changes + 1);

        let mut pages = self.by_index.borrow_mut();
        while !bytes.is_empty() {
            let len = bytes.len().min(PAGE - at % PAGE);
            if len == PAGE {
                pages.insert(at / PAGE, bytes[..len].to_vec());
            } else if let Some(page) = pages.get_mut(&(at / PAGE)) {
                page[at % PAGE..][..len].copy_from_slice(&bytes[..len]);
            }
            at += len;
            bytes = &bytes[len..];
        }
    }

    /// Drops the pages that hold any of these bytes.
    pub fn invalidate(&self, bytes: Range<usize>) {
        self.invalidations.update(|count| count + 1);
        self.evict(bytes);
    }

    /// The same for pages that are not out of date.
    pub fn evict(&self, bytes: Range<usize>) {
        self.changes.update(|changes| changes + 1);

        let indexes = bytes.start / PAGE..bytes.end.div_ceil(PAGE);
        self.by_index.borrow_mut().extract_if(indexes, |_, _| true).for_each(drop);
    }
}
