//! One daemon's file system: its inodes, and the rules by which answers and notifications change what is cached of them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use stormglass_lab::__private::Gap;

use super::connection::Connection;
use super::inode::{Child, Inode, WHOLE_FILE, WRITTEN};
use super::mounts::Options;
use super::open::release;
use super::wire::{Agreement, Entry, Feature, Fields, Opcode, ROOT, Request, Status};
use crate::linux::memory::PAGE;
use crate::linux::{Absent, Errno, Kernel, Result, require};

/// With more than this in its page cache, a file system drops all its pages.
const MOST_CACHED: usize = 256 << 20;
/// The cache is measured each time that so much has been added.
const MEASURE_EVERY: usize = 16 << 20;

/// Mounts, open files and working directories keep it. Its connection ends with the last of them.
pub struct Filesystem {
    pub kernel: Rc<Kernel>,
    pub id: u32,
    pub options: Options,
    pub connection: Rc<Connection>,
    pub root: Rc<Inode>,
    inodes: RefCell<BTreeMap<u64, Weak<Inode>>>,
    /// Grows with each change of attributes. An answer that is older than an inode's last change is not cached.
    version: Cell<u64>,
    unmeasured: Cell<usize>,
}

impl Drop for Filesystem {
    fn drop(&mut self) {
        self.connection.end();
        self.root.forget_children();
    }
}

impl Filesystem {
    /// Sends `INIT`, and does not wait for the answer.
    pub fn new(kernel: &Rc<Kernel>, options: Options) -> Rc<Self> {
        let connection = Rc::new(Connection::default());
        let own = connection.clone();
        let reporter = kernel.reporter.clone();
        connection.send(Request::of_kernel(Opcode::Init, 0, Agreement::offer()), move |answer| {
            let Ok(agreement) = answer.and_then(|answer| Agreement::read(Fields(&answer))) else { return own.end() };
            if agreement.has(Feature::WritebackCache) {
                reporter.note_gap(Gap::Absent, "FUSE's `writeback_cache`".into());
            }
            own.agreement.set(Some(agreement));
            own.readers.wake();
        });

        let mut entry = Entry { node: ROOT, ..Entry::default() };
        entry.status.attributes.mode = libc::S_IFDIR;
        entry.status.number = ROOT;
        let root = Rc::new(Inode::new(connection.clone(), &entry));
        Rc::new(Self {
            kernel: kernel.clone(),
            id: kernel.fuse.next_id(),
            options,
            connection,
            inodes: RefCell::new([(ROOT, Rc::downgrade(&root))].into()),
            root,
            version: Cell::new(0),
            unmeasured: Cell::new(0),
        })
    }

    pub fn agreement(&self) -> Agreement {
        self.connection.agreement.get().unwrap_or_default()
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.agreement().has(feature)
    }

    pub fn now(&self) -> Duration {
        self.kernel.world.world_now().elapsed()
    }

    pub const fn version(&self) -> u64 {
        self.version.get()
    }

    fn inode(&self, node: u64) -> Result<Rc<Inode>> {
        self.inodes.borrow().get(&node).and_then(Weak::upgrade).ok_or(Errno(libc::ENOENT))
    }

    fn all_inodes(&self) -> Vec<Rc<Inode>> {
        self.inodes.borrow().values().filter_map(Weak::upgrade).collect()
    }

    /// Changes cached attributes as a call has changed the file.
    pub fn change(&self, inode: &Inode, change: impl FnOnce(&mut Status)) {
        let mut status = inode.status.get();
        change(&mut status);
        inode.status.set(status);

        self.version.update(|version| version + 1);
        inode.version.set(self.version());
    }

    /// The file has been written up to `end`.
    pub fn note_written(&self, inode: &Inode, end: usize) {
        self.change(inode, |status| status.len = status.len.max(end as u64));
        inode.outdate(WRITTEN);
    }

    /// Takes the attributes from the answer to a request that was sent at the version `asked_at`.
    pub fn take_status(&self, inode: &Inode, new: Status, asked_at: u64) -> Result<()> {
        let old = inode.status.get();
        if new.kind() != old.kind() || !new.is_sound() {
            inode.is_replaced.set(true);
        }
        inode.require_current()?;
        if inode.version.get() > asked_at {
            return Ok(());
        }

        self.set_status(inode, new);
        let is_automatic = self.has(Feature::AutoInvalidate);
        if new.len != old.len && self.has(Feature::ExplicitInvalidate) && !is_automatic {
            inode.pages.invalidate(new.len as usize..usize::MAX);
        } else if new.len != old.len || is_automatic && new.attributes.modified != old.attributes.modified {
            inode.pages.invalidate(WHOLE_FILE);
        }
        Ok(())
    }

    pub fn set_status(&self, inode: &Inode, new: Status) {
        self.change(inode, |status| *status = new);
        inode.valid_until.set(self.now().saturating_add(new.valid_for));
        inode.outdated.set(0);
    }

    /// The inode that an answer names; none if it says that there is no such name.
    pub fn take_inode(&self, entry: &Entry, asked_at: u64) -> Result<Option<Rc<Inode>>> {
        if entry.node == 0 {
            return Ok(None);
        }
        require(entry.node != ROOT && entry.status.is_sound(), libc::EIO)?;

        let known = self.inode(entry.node).ok();
        if let Some(old) = &known
            && (old.generation != entry.generation || old.kind() != entry.status.kind())
        {
            old.is_replaced.set(true);
        }

        let known = known.filter(|old| !old.is_replaced.get());
        let inode = known.unwrap_or_else(|| Rc::new(Inode::new(self.connection.clone(), entry)));
        self.inodes.borrow_mut().insert(entry.node, Rc::downgrade(&inode));
        inode.lookups.update(|lookups| lookups + 1);
        self.take_status(&inode, entry.status, asked_at)?;
        Ok(Some(inode))
    }

    /// As [`Self::take_inode`], and caches the name.
    pub fn take_entry(
        &self,
        parent: &Rc<Inode>,
        name: &[u8],
        entry: &Entry,
        asked_at: u64,
    ) -> Result<Option<Rc<Inode>>> {
        let inode = self.take_inode(entry, asked_at)?;
        require(inode.as_ref().is_none_or(|inode| !parent.is_within(inode)), libc::ELOOP)?;

        parent.set_child(name, Child { inode: inode.clone(), valid_until: self.now().saturating_add(entry.valid_for) });
        Ok(inode)
    }

    /// So many bytes are about to be cached.
    pub fn make_room(&self, bytes: usize) {
        self.unmeasured.update(|unmeasured| unmeasured + bytes);
        if self.unmeasured.get() < MEASURE_EVERY {
            return;
        }

        self.unmeasured.set(0);
        let inodes = self.all_inodes();
        if inodes.iter().map(|inode| inode.pages.count() * PAGE).sum::<usize>() > MOST_CACHED {
            for inode in inodes {
                inode.pages.evict(WHOLE_FILE);
            }
        }
    }

    /// The request of a killed caller has succeeded. Closes what it has opened, and expires what it may have changed.
    pub fn take_late_answer(&self, inode: &Rc<Inode>, opcode: Opcode, answer: &[u8]) -> Result<()> {
        if opcode.changes_names() {
            for inode in self.all_inodes() {
                inode.outdate(libc::STATX_BASIC_STATS);
                for child in inode.children.borrow_mut().values_mut() {
                    child.valid_until = Duration::ZERO;
                }
            }
        }
        if matches!(opcode, Opcode::Write | Opcode::SetAttr | Opcode::Allocate | Opcode::Open) {
            inode.outdate(libc::STATX_BASIC_STATS);
            inode.pages.invalidate(WHOLE_FILE);
            if let Some((parent, name)) = &*inode.parent.borrow() {
                parent.expire_child(name);
            }
        }

        let mut fields = Fields(answer);
        let opened = match opcode {
            Opcode::Open | Opcode::OpenDir => Some(inode.clone()),
            Opcode::Create => self.take_inode(&fields.entry()?, self.version())?,
            _ => None,
        };
        if let Some(inode) = opened {
            let [handle] = fields.longs()?;
            self.connection.send(release(&inode, handle, 0, None), move |_| drop(inode));
        }
        Ok(())
    }

    /// Takes a message that the daemon has sent of its own accord.
    pub fn notify(&self, code: u32, mut fields: Fields<'_>) -> Result<()> {
        const INVALIDATE_INODE: u32 = 2;
        const INVALIDATE_ENTRY: u32 = 3;
        const STORE: u32 = 4;
        const DELETE: u32 = 6;

        let [node] = fields.longs()?;
        match code {
            INVALIDATE_INODE => {
                let [start, len] = fields.longs()?.map(|word| word as i64);
                let inode = self.inode(node)?;
                self.change(&inode, |_| {});
                inode.outdate(libc::STATX_BASIC_STATS);

                if start >= 0 {
                    let end = if len > 0 { start as usize + len as usize } else { usize::MAX };
                    inode.pages.invalidate(start as usize..end);
                    inode.link_target.take();
                }
            }
            INVALIDATE_ENTRY | DELETE => {
                if code == DELETE {
                    let [_child] = fields.longs()?;
                }
                let [len, _] = fields.ints()?;
                let name = fields.bytes(len as usize)?;
                let directory = self.inode(node)?;
                require(directory.child(name).is_some(), libc::ENOENT)?;

                if let Some(removed) = directory.child(name).and_then(|child| child.inode).filter(|_| code == DELETE) {
                    self.change(&removed, |status| status.links = 0);
                }
                directory.outdate(libc::STATX_BASIC_STATS);
                directory.forget_child(name);
            }
            STORE => {
                let [at] = fields.longs()?;
                let [len, _] = fields.ints()?;
                require(at < 1 << 62, libc::EINVAL)?;
                self.store(&*self.inode(node)?, at as usize, fields.bytes(len as usize)?);
            }
            _ => return Err(Absent("this notification of FUSE", libc::EINVAL)),
        }
        Ok(())
    }

    fn store(&self, inode: &Inode, at: usize, bytes: &[u8]) {
        let end = at + bytes.len();
        if end > inode.len() {
            self.note_written(inode, end);
        }

        self.make_room(bytes.len());
        inode.pages.write(at, bytes);
        // The last page of the file is whole, too.
        if end == inode.len() && end % PAGE <= bytes.len() {
            inode.pages.fill(end / PAGE, &bytes[bytes.len() - end % PAGE..]);
        }
    }
}
