//! Mapped memory. A mapped file has a mirror in real shared memory, which all its mappings use.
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
use crate::cpu::{Arg, Mapping, memory_file};
use crate::kernel::descriptor::Description;
use crate::kernel::process::Process;
use crate::kernel::{Errno, Result, Unsupported, require};

const PAGE: usize = 4096;

struct Mirror {
    memory: std::fs::File,
    /// What it held when it last agreed with the disk.
    clean: RefCell<Vec<u8>>,
    /// Whether a shared mapping has ever been writable.
    stored_to: Cell<bool>,
}

/// The mirrors of the files that are mapped.
#[derive(Default)]
pub struct Mirrors(RefCell<BTreeMap<FileId, Weak<Mirror>>>);

/// The file behind a mapping.
#[derive(Clone)]
struct Backing {
    description: Rc<Description>,
    mirror: Rc<Mirror>,
    shared: bool,
}

impl Backing {
    fn collect(&self) -> Result<()> {
        self.description.object_as::<File>().map_or(Ok(()), |file| file.collect_mapped(0..u64::MAX))
    }

    fn allow_stores(&self, protection: Arg) -> Result<()> {
        if self.shared && protection.int() & libc::PROT_WRITE != 0 {
            require(self.description.allows(true), libc::EACCES)?;
            self.mirror.stored_to.set(true);
        }
        Ok(())
    }
}

/// The mappings of a process.
#[derive(Default)]
pub struct Mappings(RefCell<Vec<(Mapping, Option<Backing>)>>);

impl Mappings {
    fn files_in(&self, range: Mapping) -> Vec<Backing> {
        self.0
            .borrow()
            .iter()
            .filter(|(own, _)| own.overlaps(range))
            .filter_map(|(_, backing)| backing.clone())
            .collect()
    }

    pub fn shared_file_at(&self, address: usize) -> Option<FileId> {
        let all = self.0.borrow();
        let backing = all.iter().find(|(own, _)| own.contains(address))?.1.as_ref().filter(|backing| backing.shared)?;
        backing.description.object_as::<File>().map(|file| file.id)
    }

    /// Forgets a range that is no longer mapped.
    fn remove(&self, range: Mapping) {
        // A disk fault loses the stores, as a failed writeback does.
        self.files_in(range).iter().for_each(|backing| _ = backing.collect());
        let left = self
            .0
            .take()
            .into_iter()
            .flat_map(|(own, backing)| own.without(range).map(move |part| (part, backing.clone())));
        self.0.replace(left.collect());
    }

    pub fn clear(&self) {
        for (mapping, backing) in self.0.take() {
            let _ = backing.map(|backing| backing.collect());
            let _ = mapping.unmap();
        }
    }
}

impl File {
    fn mirror(&self) -> Option<Rc<Mirror>> {
        self.kernel.mirrors.0.borrow().get(&self.id)?.upgrade()
    }

    fn new_mirror(&self) -> Result<Rc<Mirror>> {
        let (memory, clean) = (memory_file()?, self.kernel.disks.content(self.id, <[u8]>::to_vec)?);
        memory.write_all_at(&clean, 0)?;
        let mirror = Rc::new(Mirror { memory, clean: clean.into(), stored_to: Cell::new(false) });
        let mut mirrors = self.kernel.mirrors.0.borrow_mut();
        mirrors.retain(|_, mirror| mirror.strong_count() > 0);
        mirrors.insert(self.id, Rc::downgrade(&mirror));
        Ok(mirror)
    }

    pub(super) fn mirror_write(&self, at: u64, bytes: &[u8]) -> Result<()> {
        let Some(mirror) = self.mirror().filter(|_| !bytes.is_empty()) else { return Ok(()) };
        self.mirror_len()?;
        mirror.clean.borrow_mut()[at as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(mirror.memory.write_all_at(bytes, at)?)
    }

    pub(super) fn mirror_len(&self) -> Result<()> {
        let (len, Some(mirror)) = (self.len()?, self.mirror()) else { return Ok(()) };
        if mirror.clean.borrow().len() as u64 != len {
            mirror.clean.borrow_mut().resize(len as usize, 0);
            mirror.memory.set_len(len)?;
        }
        Ok(())
    }

    /// Writes the pages of this range that were changed through a mapping.
    pub(super) fn collect_mapped(&self, range: Range<u64>) -> Result<()> {
        let Some(mirror) = self.mirror().filter(|mirror| mirror.stored_to.get()) else { return Ok(()) };
        let (len, disks) = (self.len()? as usize, &self.kernel.disks);
        self.mirror_len()?;
        let (mut page, mut clean) = ([0; PAGE], mirror.clean.borrow_mut());
        for start in (range.start as usize / PAGE * PAGE..len.min(range.end as usize)).step_by(PAGE) {
            let page = &mut page[..PAGE.min(len - start)];
            mirror.memory.read_exact_at(page, start as u64)?;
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

impl Process {
    pub fn mmap(&self, args: [Arg; 6]) -> Result {
        let [_, _, protection, flags, fd, _] = args;
        let mut backing = None;
        if flags.int() & libc::MAP_ANONYMOUS == 0 {
            let description = self.files.get(fd)?;
            let file: &File = description.object_as().ok_or(Errno(libc::ENODEV))?;
            require(description.allows(false), libc::EACCES)?;
            let mirror = file.mirror().map_or_else(|| file.new_mirror(), Ok)?;
            backing
                .insert(Backing { description, mirror, shared: flags.int() & libc::MAP_SHARED != 0 })
                .allow_stores(protection)?;
        }
        let mapping = Mapping::map(args, backing.as_ref().map(|backing| &backing.mirror.memory))?;
        self.mappings.remove(mapping);
        self.mappings.0.borrow_mut().push((mapping, backing));
        Ok(mapping.start())
    }

    pub fn munmap(&self, start: Arg, len: Arg) -> Result {
        let range = Mapping::named(start, len);
        range.unmap().inspect(|_| self.mappings.remove(range))
    }

    pub fn mremap(&self, args: [Arg; 6]) -> Result {
        let old = Mapping::named(args[0], args[1]);
        let (backing, new) = (self.mappings.files_in(old).pop(), Mapping::remap(args)?);
        [old, new].into_iter().for_each(|range| self.mappings.remove(range));
        self.mappings.0.borrow_mut().push((new, backing));
        Ok(new.start())
    }

    pub fn mprotect(&self, start: Arg, len: Arg, protection: Arg) -> Result {
        let range = Mapping::named(start, len);
        self.mappings.files_in(range).iter().try_for_each(|backing| backing.allow_stores(protection))?;
        range.adjust(true, protection)
    }

    pub fn madvise(&self, start: Arg, len: Arg, advice: Arg) -> Result {
        match advice.int() {
            libc::MADV_DONTNEED => Mapping::named(start, len).adjust(false, advice),
            libc::MADV_REMOVE => Err(Unsupported("MADV_REMOVE")),
            // The others are hints, and `MADV_FREE` would let the machine decide what is kept.
            _ => Ok(0),
        }
    }

    /// Differs: it syncs the whole file, not only the range.
    pub async fn msync(&self, start: Arg, len: Arg, flags: i32) -> Result {
        require(start.size().is_multiple_of(PAGE), libc::EINVAL)?;
        for backing in self.mappings.files_in(Mapping::named(start, len)).iter().filter(|_| flags & libc::MS_SYNC != 0)
        {
            if let Some(file) = backing.description.object_as::<File>().filter(|_| backing.shared) {
                file.sync().await?;
            }
        }
        Ok(0)
    }
}
