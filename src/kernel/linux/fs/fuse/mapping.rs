//! Mappings of files on a mount. The shared ones use a mirror, as those of a file on a disk do.
//!
//! Stores go to the daemon at `msync`, `fsync`, `close` and `munmap`, before other reads and writes, and some seconds after the
//! process has run. Differs: a mapping is read whole, when it is made and after the kernel has dropped the file's pages.
//! Linux reads each page at its first use. A private mapping is a copy.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::task::Poll;

use super::data::LONGEST_COPY;
use super::open::{FuseFile, Handle};
use super::wire::{Body, Fields, Opcode, Request};
use crate::linux::descriptor::Description;
use crate::linux::fs::Mirror;
use crate::linux::memory::PAGE;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{Absent, Errno, Error, Result, Unsupported, require};
use crate::real::{Arg, Mapping};

/// `FUSE_WRITE_CACHE`: the write comes from the page cache.
const FROM_CACHE: u32 = 1;

/// The shared mappings of one file.
#[derive(Default)]
pub struct Mapped {
    mirror: RefCell<Weak<Mirror>>,
    /// The open files through which stores can be written back.
    writers: RefCell<Vec<Weak<Handle>>>,
    /// From the first offset that is mapped to the last.
    wanted: RefCell<Range<usize>>,
    /// The offsets that the mirror has, and how often the file's pages had been dropped when they were read.
    loaded: RefCell<(Range<usize>, u64)>,
    writes_under_way: Cell<usize>,
    written: WaitQueue,
    /// Of a writeback, until a sync reports it.
    error: Cell<Option<Error>>,
}

impl Mapped {
    fn mirror(&self) -> Option<Rc<Mirror>> {
        self.mirror.borrow().upgrade()
    }

    pub(super) fn take_error(&self) -> Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }

    /// The daemon has taken a write to the file, which had this length.
    pub(super) fn note_write(&self, at: usize, bytes: &[u8], len: usize) -> Result<()> {
        let Some(mirror) = self.mirror() else { return Ok(()) };
        mirror.set_len(len.max(at + bytes.len()))?;

        let (loaded, _) = &mut *self.loaded.borrow_mut();
        if (loaded.start..=loaded.end).contains(&at) {
            loaded.end = loaded.end.max(at + bytes.len());
        }
        Ok(mirror.write(at, bytes)?)
    }
}

impl FuseFile {
    pub(super) async fn map(&self, process: &Process, open: &Rc<Description>, args: [Arg; 6]) -> Result {
        let [at, len, protection, flags, _, offset] = args;
        let is_shared = flags.int() & libc::MAP_SHARED != 0;
        require((1..crate::real::LIMIT).contains(&len.size()) && offset.size().is_multiple_of(PAGE), libc::EINVAL)?;
        require(offset.size() < 1 << 62, libc::EOVERFLOW)?;
        require(open.allows(false), libc::EACCES)?;
        require(!self.spot.inode.is_directory() && (!is_shared || !self.is_direct(0)), libc::ENODEV)?;
        if process.memory().space.is_none() {
            return Err(Absent("a linked guest's mapping of a file on a FUSE mount", libc::ENODEV));
        }

        let wanted = Mapping::named(at, len);
        let offsets = offset.size()..offset.size() + wanted.len();
        if is_shared {
            let mirror = self.share(process, offsets.clone(), open.allows(true)).await?;
            return process.memory().map_on_mount(open, mirror, offsets.start, wanted, protection.int(), flags.int());
        }

        process.ignore("a private `mmap` of a file on a FUSE mount, which does not follow later changes")?;
        self.write_back(process).await;
        let copy = self.copy(process, offsets.start, offsets.len()).await?;
        let memory = process.memory();
        let range = memory.place(wanted, flags.int())?;
        memory.map_private(range, protection.int(), Some((&copy, 0)), open.path.as_deref())?;
        Ok(range.start)
    }

    /// The file's mirror, with these offsets in it.
    async fn share(&self, process: &Process, offsets: Range<usize>, may_write: bool) -> Result<Rc<Mirror>> {
        let mapped = &self.spot.inode.mapped;
        let mirror = match mapped.mirror() {
            Some(mirror) => mirror,
            None => {
                mapped.wanted.replace(offsets.clone());
                mapped.loaded.take();
                Mirror::new(process.kernel.next_id(), 0)?
            }
        };
        mapped.mirror.replace(Rc::downgrade(&mirror));
        mapped.wanted.replace_with(|wanted| wanted.start.min(offsets.start)..wanted.end.max(offsets.end));
        if self.offsets_to_mirror().len() > LONGEST_COPY {
            return Err(Unsupported("more than 1 GiB of a file on a FUSE mount"));
        }

        if may_write {
            mapped.writers.borrow_mut().retain(|handle| handle.strong_count() > 0);
            mapped.writers.borrow_mut().push(Rc::downgrade(&self.handle));
        }
        self.refresh_mapping(process).await;
        Ok(mirror)
    }

    fn offsets_to_mirror(&self) -> Range<usize> {
        let wanted = self.spot.inode.mapped.wanted.borrow();
        let len = self.spot.inode.len();
        wanted.start.min(len)..wanted.end.min(len)
    }

    /// A mapping has grown, and now ends at this offset.
    pub fn extend_mapping(&self, end: usize) {
        let mut wanted = self.spot.inode.mapped.wanted.borrow_mut();
        wanted.end = wanted.end.max(end);
    }

    /// Brings the mirror up to date with the file. What the daemon fails to read is cut off, so that its use gives SIGBUS.
    pub async fn refresh_mapping(&self, process: &Process) {
        let inode = &self.spot.inode;

        while let Some(mirror) = inode.mapped.mirror() {
            let wanted = self.offsets_to_mirror();
            let invalidations = inode.pages.invalidations.get();
            let (loaded, read_after) = inode.mapped.loaded.borrow().clone();

            let is_current = read_after == invalidations && loaded.start <= wanted.start;
            let from = if is_current { loaded.end.clamp(wanted.start, wanted.end) } else { wanted.start };
            if from == wanted.end {
                let _machine_may_refuse = mirror.set_len(inode.len());
                inode.mapped.loaded.replace((wanted, invalidations));
                return;
            }

            self.write_back(process).await;
            let from = from / PAGE * PAGE;
            let mut bytes = Vec::new();
            let writes_before = inode.pages.changes.get();
            let result = self.read_cached(process, from, wanted.end - from, libc::O_RDONLY, &mut bytes).await;

            // A write may have overtaken the read.
            if result.is_ok() && inode.pages.changes.get() != writes_before {
                continue;
            }
            let end = from + bytes.len();
            let len = if result.is_ok() { inode.len() } else { end };
            let _machine_may_refuse = mirror.set_len(len).and_then(|()| mirror.update_clean_pages(from, &bytes));
            inode.mapped.loaded.replace((wanted.start..end, invalidations));
            return;
        }
    }

    /// Sends the pages that were stored to, and does not wait for the daemon.
    pub fn begin_writeback(&self) {
        let inode = &self.spot.inode;
        let Some(mirror) = inode.mapped.mirror() else { return };
        let Some(handle) = inode.mapped.writers.borrow().iter().find_map(Weak::upgrade) else { return };

        let _machine_may_refuse = mirror.take_stores(0..inode.len(), |at, page| {
            inode.pages.write(at, page);
            inode.mapped.writes_under_way.update(|count| count + 1);

            let head = Body::default().longs([handle.number, at as u64]).ints([page.len() as u32, FROM_CACHE]);
            let request = Request::of_kernel(Opcode::Write, inode.node, head.longs([0]).ints([0, 0]).bytes(page));
            let len = page.len();
            let mapped = inode.mapped.clone();
            // The daemon must not get the release of the file before this write has ended.
            let kept = handle.clone();

            self.spot.filesystem().connection.send(request, move |answer| {
                match answer.and_then(|answer| Fields(&answer).ints()) {
                    Ok([count]) if count as usize == len => {}
                    other => mapped.error.set(Some(other.err().unwrap_or(Errno(libc::EIO)))),
                }
                mapped.writes_under_way.update(|count| count - 1);
                mapped.written.wake();
                drop(kept);
            });
            Ok(())
        });
    }

    /// The same, and waits until the daemon has them all.
    pub(super) async fn write_back(&self, process: &Process) {
        self.begin_writeback();

        let mapped = &self.spot.inode.mapped;
        poll_fn(|cx| {
            if mapped.writes_under_way.get() == 0 {
                return Poll::Ready(());
            }
            mapped.written.add(cx.waker());
            process.kernel.world.waiting_for("a FUSE daemon");
            Poll::Pending
        })
        .await;
    }
}
