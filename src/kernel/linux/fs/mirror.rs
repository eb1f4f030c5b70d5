//! A mapped file has a mirror in real shared memory, which all its mappings use. Holes take no memory there.
//!
//! Writes to the file go to the mirror at once. Stores into a mapping reach the simulated page cache when that range is read, synced or
//! unmapped, and some seconds after the process has run. From then on they are as any unsynced write.
//!
//! Differs: what an `rt` host writes to a mapped file does not reach its mappings. A store into a hole succeeds on a full disk.
#![expect(clippy::disallowed_types, reason = "a mapped file needs real shared memory")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::rc::{Rc, Weak};

use stormglass_lab::__private::Gap;
use stormglass_lab::world::disk::FileId;

use super::file::File;
use crate::image::{Opened, memory_file};
use crate::linux::Result;
use crate::linux::memory::PAGE;
use crate::real::next_data;

/// Bytes that one real call reads.
const CHUNK: usize = 64 * PAGE;
const ZEROS: [u8; PAGE] = [0; PAGE];

pub struct Mirror {
    pub id: u32,
    pub memory: RefCell<std::fs::File>,
    len: Cell<usize>,
    /// The pages as they were when they last agreed with the page cache, by offset. The others were zeros.
    clean: RefCell<BTreeMap<usize, Box<[u8; PAGE]>>>,
    /// Whether a shared mapping has ever been writable.
    pub stored_to: Cell<bool>,
}

/// The mirrors of the files that are mapped.
#[derive(Default)]
pub struct Mirrors(RefCell<BTreeMap<FileId, Weak<Mirror>>>);

impl Mirrors {
    pub(super) fn of(&self, file: FileId) -> Option<Rc<Mirror>> {
        self.0.borrow().get(&file)?.upgrade()
    }

    pub(super) fn has(&self, file: FileId) -> bool {
        self.0.borrow().get(&file).is_some_and(|mirror| mirror.strong_count() > 0)
    }
}

impl Mirror {
    /// Shared memory that is all zeros.
    pub fn new(id: u32, len: usize) -> Result<Rc<Self>> {
        let memory = memory_file()?;
        memory.set_len(len as u64)?;
        Ok(Rc::new(Self {
            id,
            memory: memory.into(),
            len: len.into(),
            clean: RefCell::default(),
            stored_to: Cell::new(false),
        }))
    }

    /// Calls `look` with the offset and the bytes of each page of a range. It may leave out pages that nobody has touched.
    fn visit(&self, range: Range<usize>, mut look: impl FnMut(usize, &[u8]) -> io::Result<()>) -> io::Result<()> {
        let memory = self.memory.borrow();
        let end = range.end.min(self.len.get()).next_multiple_of(PAGE).min(self.len.get());
        let mut done = range.start / PAGE * PAGE;
        let mut buffer = vec![0; end.saturating_sub(done).min(CHUNK)];

        while done < end {
            // The search for a hole would cost more than a short range.
            let data = if end - done <= CHUNK { Some(done..end) } else { next_data(&memory, done) };
            let Some(data) = data else { break };
            done = data.end.min(end);

            for start in (data.start..done).step_by(CHUNK) {
                let chunk = &mut buffer[..CHUNK.min(done - start)];
                memory.read_exact_at(chunk, start as u64)?;
                for (index, page) in chunk.chunks(PAGE).enumerate() {
                    look(start + index * PAGE, page)?;
                }
            }
        }
        Ok(())
    }

    /// In a copy of the simulator: leaves the memory to the original, and goes on with a copy. `copied` lists the mirrors that have.
    pub fn branch(self: &Rc<Self>, copied: &mut Vec<Rc<Self>>) -> io::Result<()> {
        if copied.iter().any(|known| Rc::ptr_eq(known, self)) {
            return Ok(());
        }
        copied.push(self.clone());

        let copy = memory_file()?;
        copy.set_len(self.len.get() as u64)?;
        self.visit(0..usize::MAX, |at, page| {
            // A page that a store has zeroed must not become a hole, which no collection would see.
            let is_hole = page == ZEROS && !self.clean.borrow().contains_key(&at);
            if is_hole { Ok(()) } else { copy.write_all_at(page, at as u64) }
        })?;

        self.memory.replace(copy);
        Ok(())
    }

    fn note_clean(&self, mut at: usize, mut bytes: &[u8]) {
        let mut clean = self.clean.borrow_mut();
        while !bytes.is_empty() {
            let (own, rest) = bytes.split_at(bytes.len().min(PAGE - at % PAGE));
            let page = clean.entry(at / PAGE * PAGE).or_insert_with(|| Box::new(ZEROS));
            page[at % PAGE..][..own.len()].copy_from_slice(own);

            at += own.len();
            bytes = rest;
        }
    }

    pub(super) fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.note_clean(at, bytes);
        self.memory.borrow().write_all_at(bytes, at as u64)
    }

    pub(super) fn set_len(&self, len: usize) -> io::Result<()> {
        if self.len.replace(len) == len {
            return Ok(());
        }

        let mut clean = self.clean.borrow_mut();
        drop(clean.split_off(&len));
        if let Some(last) = clean.get_mut(&(len / PAGE * PAGE)) {
            last[len % PAGE..].fill(0);
        }
        self.memory.borrow().set_len(len as u64)
    }

    fn is_clean(&self, at: usize, page: &[u8]) -> bool {
        self.clean.borrow().get(&at).map_or(&ZEROS, |clean| clean).starts_with(page)
    }

    /// Calls `take` with the offset and the bytes of each page of a range that was stored to since the last call.
    pub(super) fn take_stores(
        &self,
        range: Range<usize>,
        mut take: impl FnMut(usize, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.stored_to.get() {
            return Ok(());
        }

        self.visit(range, |at, page| {
            if !self.is_clean(at, page) {
                take(at, page)?;
                self.note_clean(at, page);
            }
            Ok(())
        })
    }

    /// As [`Self::write`] from the start of a page on, without the pages that were stored to.
    pub(super) fn update_clean_pages(&self, start: usize, bytes: &[u8]) -> io::Result<()> {
        let mut current = [0; PAGE];
        for (at, page) in (start..self.len.get()).step_by(PAGE).zip(bytes.chunks(PAGE)) {
            let page = &page[..page.len().min(self.len.get() - at)];
            self.memory.borrow().read_exact_at(&mut current[..page.len()], at as u64)?;

            if self.is_clean(at, &current[..page.len()]) {
                self.write(at, page)?;
            }
        }
        Ok(())
    }
}

impl File {
    /// Its mirror, with the length that the file has now.
    pub(super) fn mirror(&self) -> Result<Option<Rc<Mirror>>> {
        let mirror = self.kernel.mirrors.of(self.id);
        if let Some(mirror) = &mirror {
            mirror.set_len(self.len()? as usize)?;
        }
        Ok(mirror)
    }

    /// The bytes of a range as they are now.
    pub fn copy(&self, range: Range<usize>) -> Result<Opened> {
        self.collect_mapped(range.clone(), false)?;
        let len = self.len()?.min(range.end as u64).saturating_sub(range.start as u64);

        let copy = memory_file()?;
        copy.set_len(len)?;
        self.kernel
            .page_cache()
            .visit(self.id, range.clone(), &mut |at, bytes| copy.write_all_at(bytes, (at - range.start) as u64))?;
        Ok(Opened::File { file: copy.into(), start: 0, len })
    }

    pub fn mirror_to_map(&self) -> Result<Rc<Mirror>> {
        if let Some(mirror) = self.mirror()? {
            return Ok(mirror);
        }

        let mirror = Mirror::new(self.kernel.next_id(), self.len()? as usize)?;
        self.kernel.page_cache().visit(self.id, 0..usize::MAX, &mut |at, bytes| mirror.write(at, bytes))?;

        let mut mirrors = self.kernel.mirrors.0.borrow_mut();
        mirrors.retain(|_, mirror| mirror.strong_count() > 0);
        mirrors.insert(self.id, Rc::downgrade(&mirror));
        Ok(mirror)
    }

    pub(super) fn mirror_write(&self, at: u64, bytes: &[u8]) -> Result<()> {
        let Some(mirror) = self.mirror()? else { return Ok(()) };
        Ok(mirror.write(at as usize, bytes)?)
    }

    pub(super) fn mirror_zeros(&self, range: Range<usize>) -> Result<()> {
        let Some(mirror) = self.mirror()? else { return Ok(()) };
        Ok(mirror.visit(range.clone(), |at, page| {
            let own = at.max(range.start)..(at + page.len()).min(range.end);
            mirror.write(own.start, &ZEROS[..own.len()])
        })?)
    }

    /// Stores are found by comparison, so one that repeats the bytes of a dropped page does not make that page dirty.
    pub(super) fn note_failed_sync(&self) {
        if self.mirror().is_ok_and(|mirror| mirror.is_some_and(|mirror| mirror.stored_to.get())) {
            let what = "a store of unchanged bytes into a mapping, after a failed sync";
            self.kernel.reporter.note_gap(Gap::Ignored, what.into());
        }
    }

    /// Puts the pages of this range that were changed through a mapping into the page cache. With `is_overdue` they are durable too.
    pub fn collect_mapped(&self, range: Range<usize>, is_overdue: bool) -> Result<()> {
        let Some(mirror) = self.mirror()? else { return Ok(()) };

        Ok(mirror.take_stores(range, |at, page| {
            self.kernel.page_cache().store(self.key, at, page, is_overdue)?;
            self.kernel.touch(self.id);
            Ok(())
        })?)
    }
}
