//! A mapped file has a mirror in real shared memory, which all its mappings use.
//!
//! Writes to the file go to the mirror at once. Stores into a mapping reach the simulated disk when the file is read, synced or unmapped, and
//! when the process ends: from then on a power loss treats them as any unsynced write. What an `rt` host writes to a mapped file does not
//! reach its mappings.
#![expect(clippy::disallowed_types, reason = "a mapped file needs real shared memory")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::rc::{Rc, Weak};

use stormglass_lab::rt::backend::Files;
use stormglass_lab::world::disk::FileId;

use super::file::File;
use crate::image::{Opened, memory_file};
use crate::linux::Result;
use crate::linux::memory::PAGE;

pub struct Mirror {
    pub id: u32,
    pub memory: RefCell<std::fs::File>,
    /// What it held when it last agreed with the disk.
    clean: RefCell<Vec<u8>>,
    /// Whether a shared mapping has ever been writable.
    pub stored_to: Cell<bool>,
}

/// The mirrors of the files that are mapped.
#[derive(Default)]
pub struct Mirrors(RefCell<BTreeMap<FileId, Weak<Mirror>>>);

impl Mirror {
    fn new(id: u32, content: Vec<u8>, len: usize) -> Result<Rc<Self>> {
        let memory = memory_file()?;
        memory.set_len(len as u64)?;
        memory.write_all_at(&content, 0)?;
        Ok(Rc::new(Self { id, memory: memory.into(), clean: content.into(), stored_to: Cell::new(false) }))
    }

    /// Shared memory without a file.
    pub fn anonymous(id: u32, len: usize) -> Result<Rc<Self>> {
        Self::new(id, Vec::new(), len)
    }

    /// In a copy of the simulator: leaves the memory to the original, and goes on with a copy.
    pub fn branch(&self) -> std::io::Result<()> {
        let (copy, mut page) = (memory_file()?, [0; PAGE]);
        let len = self.memory.borrow().metadata()?.len();
        copy.set_len(len)?;
        for start in (0..len).step_by(PAGE) {
            let count = self.memory.borrow().read_at(&mut page, start)?;
            if page != [0; PAGE] {
                copy.write_all_at(&page[..count], start)?;
            }
        }
        self.memory.replace(copy);
        Ok(())
    }
}

impl File {
    fn mirror(&self) -> Option<Rc<Mirror>> {
        self.kernel.mirrors.0.borrow().get(&self.id)?.upgrade()
    }

    /// At most `len` bytes as they are now.
    pub fn copy(&self, offset: usize, len: usize) -> Result<Opened> {
        self.collect_mapped(0..u64::MAX)?;
        let part = |bytes: &[u8]| bytes[offset.min(bytes.len())..offset.saturating_add(len).min(bytes.len())].into();
        Ok(Opened::Memory(self.kernel.disks.content(self.id, part)?))
    }

    pub fn mirror_to_map(&self) -> Result<Rc<Mirror>> {
        if let Some(mirror) = self.mirror() {
            return Ok(mirror);
        }
        let mirror =
            Mirror::new(self.token, self.kernel.disks.content(self.id, <[u8]>::to_vec)?, self.len()? as usize)?;
        let mut mirrors = self.kernel.mirrors.0.borrow_mut();
        mirrors.retain(|_, mirror| mirror.strong_count() > 0);
        mirrors.insert(self.id, Rc::downgrade(&mirror));
        Ok(mirror)
    }

    pub(super) fn mirror_write(&self, at: u64, bytes: &[u8]) -> Result<()> {
        let Some(mirror) = self.mirror().filter(|_| !bytes.is_empty()) else { return Ok(()) };
        self.mirror_len()?;
        mirror.clean.borrow_mut()[at as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(mirror.memory.borrow().write_all_at(bytes, at)?)
    }

    pub(super) fn mirror_len(&self) -> Result<()> {
        let (len, Some(mirror)) = (self.len()?, self.mirror()) else { return Ok(()) };
        if mirror.clean.borrow().len() as u64 != len {
            mirror.clean.borrow_mut().resize(len as usize, 0);
            mirror.memory.borrow().set_len(len)?;
        }
        Ok(())
    }

    /// Writes the pages of this range that were changed through a mapping.
    pub fn collect_mapped(&self, range: Range<u64>) -> Result<()> {
        let Some(mirror) = self.mirror().filter(|mirror| mirror.stored_to.get()) else { return Ok(()) };
        let (len, disks) = (self.len()? as usize, &self.kernel.disks);
        self.mirror_len()?;
        let (mut page, mut clean) = ([0; PAGE], mirror.clean.borrow_mut());
        for start in (range.start as usize / PAGE * PAGE..len.min(range.end as usize)).step_by(PAGE) {
            let page = &mut page[..PAGE.min(len - start)];
            mirror.memory.borrow().read_exact_at(page, start as u64)?;
            let known = &mut clean[start..][..page.len()];
            if known != page {
                disks.write_at(self.key, start as u64, page).result?;
                known.copy_from_slice(page);
                self.kernel.touch(self.id);
            }
        }
        Ok(())
    }
}
