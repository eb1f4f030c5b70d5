//! The address space of a process. For an executable the simulator chooses every address; a linked guest maps into the simulator's own.

mod calls;
mod guard;
mod random_device;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::{Rc, Weak};

use libc::{MAP_ANONYMOUS, MAP_FIXED, MAP_NORESERVE, MAP_PRIVATE, MAP_SHARED};

use super::descriptor::Description;
use super::fs::{File, FuseFile, Mirror};
use super::futex::PrivateWaiters;
use super::{Errno, INVALID, Result, require};
use crate::image::Opened;
use crate::real::{Arg, LIMIT, Mapping, Space};

pub const PAGE: usize = 4096;
/// `vm.mmap_min_addr`.
const LOWEST: usize = 1 << 16;
/// Mappings are placed downwards from here.
const TOP: usize = 0x6fff_0000_0000;
const NO_ROOM: super::Error = Errno(libc::ENOMEM);

/// Real shared memory behind a mapping.
#[derive(Clone)]
struct Backing {
    /// None for anonymous memory.
    description: Option<Rc<Description>>,
    mirror: Rc<Mirror>,
    shared: bool,
    /// The address that offset 0 would have.
    base: usize,
}

impl Backing {
    fn file(&self) -> Option<&File> {
        self.description.as_ref()?.object_as()
    }

    fn on_mount(&self) -> Option<&FuseFile> {
        self.description.as_ref()?.object_as()
    }

    /// The offsets that are mapped at these addresses.
    const fn offsets(&self, range: Mapping) -> Range<usize> {
        range.start.wrapping_sub(self.base)..range.end.wrapping_sub(self.base)
    }

    fn allow_stores(&self, protection: i32) -> Result<()> {
        if self.shared && protection & libc::PROT_WRITE != 0 {
            require(self.description.as_ref().is_none_or(|open| open.allows(true)), libc::EACCES)?;
            self.mirror.stored_to.set(true);
        }
        Ok(())
    }
}

#[derive(Clone)]
pub struct Region {
    pub range: Mapping,
    pub protection: i32,
    /// For `/proc/self/maps`: a path or `[stack]`, and the address that offset 0 would have.
    pub label: Option<(Rc<str>, usize)>,
    backing: Option<Backing>,
}

impl Region {
    /// The file that stores into it change, and the offsets that it maps.
    fn shared_file(&self) -> Option<(&File, Range<usize>)> {
        let backing = self.backing.as_ref().filter(|backing| backing.shared)?;
        Some((backing.file()?, backing.offsets(self.range)))
    }

    /// Passes its stores on to the page cache.
    fn collect(&self, is_overdue: bool) {
        if let Some((file, offsets)) = self.shared_file() {
            let _disk_may_be_gone = file.collect_mapped(offsets, is_overdue);
        }
        if let Some(file) = self.on_mount() {
            file.begin_writeback();
        }
    }

    fn on_mount(&self) -> Option<&FuseFile> {
        self.backing.as_ref()?.on_mount()
    }

    /// Whether stores into it have to be written back.
    fn outlasts_memory(&self) -> bool {
        self.on_mount().is_some() || self.shared_file().is_some_and(|(file, _)| !file.is_in_memory())
    }
}

#[derive(Default)]
pub struct Memory {
    /// None for a linked guest.
    pub space: Option<Space>,
    /// By their start.
    regions: RefCell<BTreeMap<usize, Region>>,
    pub heap_end: Cell<usize>,
    /// The auxiliary vector, by which a debugger finds the program and its loader.
    pub auxiliary: RefCell<Vec<u8>>,
    /// Whether it has ever had a writable, shared mapping of a file on a disk.
    stores_to_disk: Cell<bool>,
    /// The files on FUSE mounts that it has mapped as shared.
    on_mounts: RefCell<Vec<Weak<Description>>>,
    guard: guard::Guard,
    pub(super) futex_waiters: Rc<PrivateWaiters>,
}

impl Drop for Memory {
    fn drop(&mut self) {
        for region in self.regions.take().into_values() {
            region.collect(false);
            let _ = self.space.is_none().then(|| region.range.change(libc::SYS_munmap, 0));
        }
    }
}

impl Memory {
    pub fn new(space: Space) -> Self {
        Self {
            space: Some(space),
            regions: RefCell::default(),
            heap_end: Cell::new(0),
            auxiliary: RefCell::default(),
            stores_to_disk: Cell::new(false),
            on_mounts: RefCell::default(),
            guard: guard::Guard::default(),
            futex_waiters: Rc::default(),
        }
    }

    pub fn fork(&self) -> std::io::Result<Self> {
        let space = self.space.as_ref().map(Space::fork).transpose()?;
        Ok(Self {
            space,
            regions: self.regions.clone(),
            heap_end: self.heap_end.clone(),
            auxiliary: self.auxiliary.clone(),
            stores_to_disk: self.stores_to_disk.clone(),
            on_mounts: self.on_mounts.clone(),
            guard: self.guard.clone(),
            futex_waiters: Rc::default(),
        })
    }

    /// In a copy of the simulator: parts from the original's stub and shared memory. `copied` lists the mirrors that have parted.
    pub fn branch(&self, copied: &mut Vec<Rc<Mirror>>) -> std::io::Result<()> {
        if let Some(space) = &self.space {
            space.branch()?;
        }

        for Region { range, protection, backing, .. } in self.regions() {
            let Some(Backing { mirror, base, shared, .. }) = backing else { continue };
            mirror.branch(copied)?;

            let memory = mirror.memory.borrow();
            let offset = range.start.wrapping_sub(base);
            let args = |sharing: i32| {
                [range.start, range.len(), protection as usize, (sharing | MAP_FIXED) as usize, 0, offset]
            };
            match &self.space {
                Some(space) => _ = space.map(args(MAP_SHARED), &memory)?,
                // The fork has copied what a linked guest has stored into a private mapping, and a new one would lack that.
                None if !shared && protection & libc::PROT_WRITE != 0 => {}
                None => {
                    let args = args(if shared { MAP_SHARED } else { MAP_PRIVATE });
                    Mapping::map(args.map(|word| Arg::of(word as u64)), Some(&memory))?;
                }
            }
        }
        Ok(())
    }

    /// Whether it can write to memory that a fork shares, and that is no file on a disk.
    pub fn has_shared_memory(&self) -> bool {
        let is_shared = |region: &Region| region.backing.as_ref().is_some_and(|backing| backing.shared);
        let regions = self.regions.borrow();
        regions.values().any(|own| is_shared(own) && own.protection & libc::PROT_WRITE != 0 && !own.outlasts_memory())
    }

    pub fn regions(&self) -> Vec<Region> {
        self.regions.borrow().values().cloned().collect()
    }

    fn overlapping(&self, range: Mapping) -> Vec<Region> {
        let regions = self.regions.borrow();
        regions
            .range(..range.end)
            .rev()
            .map(|(_, own)| own)
            .take_while(|own| own.range.end > range.start)
            .cloned()
            .collect()
    }

    fn with_region<R>(&self, address: usize, look: impl FnOnce(&Region) -> Option<R>) -> Option<R> {
        look(
            self.regions
                .borrow()
                .range(..=address)
                .next_back()
                .map(|(_, own)| own)
                .filter(|own| own.range.end > address)?,
        )
    }

    pub fn region_at(&self, address: usize) -> Option<Region> {
        self.with_region(address, |region| Some(region.clone()))
    }

    /// The mirror's ID and the offset, if other processes may map this address too.
    pub fn shared_at(&self, address: usize) -> Option<(u32, usize)> {
        self.with_region(address, |region| {
            region.backing.as_ref().filter(|own| own.shared).map(|own| (own.mirror.id, address.wrapping_sub(own.base)))
        })
    }

    fn is_mapped(&self, range: Mapping) -> bool {
        let within = |own: &Region| own.range.end.min(range.end) - own.range.start.max(range.start);
        self.overlapping(range).iter().map(within).sum::<usize>() == range.len()
    }

    /// Takes a range out of the regions, and returns its parts.
    fn take(&self, range: Mapping) -> Vec<Region> {
        let (mut parts, mut regions) = (self.overlapping(range), self.regions.borrow_mut());
        for part in &mut parts {
            let Mapping { start, end } = part.range;
            regions.remove(&start);
            for (start, end) in [(start, range.start), (range.end, end)].into_iter().filter(|(start, end)| start < end)
            {
                regions.insert(start, Region { range: Mapping { start, end }, ..part.clone() });
            }
            part.range = Mapping { start: start.max(range.start), end: end.min(range.end) };
        }
        parts
    }

    /// Forgets a range that is no longer mapped.
    fn remove(&self, range: Mapping) {
        for part in self.take(range) {
            part.collect(false);
        }
    }

    fn insert(&self, region: Region) {
        self.remove(region.range);
        if region.protection & libc::PROT_WRITE != 0 && region.outlasts_memory() {
            self.stores_to_disk.set(true);
        }
        self.note_if_cold(&region);

        let mut regions = self.regions.borrow_mut();
        // Heaps grow in small steps.
        let plain = |own: &Region| own.label.is_none() && own.backing.is_none() && own.protection == region.protection;
        match regions.range_mut(..region.range.start).next_back() {
            Some((_, below)) if below.range.end == region.range.start && plain(below) && plain(&region) => {
                below.range.end = region.range.end
            }
            _ => drop(regions.insert(region.range.start, region)),
        }
    }

    /// The highest free range below `top`.
    fn find_room(&self, len: usize, top: usize) -> Result<Mapping> {
        let mut end = top;
        for own in self.regions.borrow().range(..top).rev().map(|(_, own)| own.range) {
            if end.saturating_sub(own.end) >= len {
                break;
            }
            end = own.start;
        }
        end.checked_sub(len).filter(|start| *start >= LOWEST).map(|start| Mapping { start, end }).ok_or(NO_ROOM)
    }

    pub fn is_free(&self, range: Mapping) -> bool {
        range.start >= LOWEST && range.end <= LIMIT && self.overlapping(range).is_empty()
    }

    /// Where an executable's mapping goes.
    pub(super) fn place(&self, wanted: Mapping, flags: i32) -> Result<Mapping> {
        if flags & (MAP_FIXED | libc::MAP_FIXED_NOREPLACE) != 0 {
            require(wanted.start.is_multiple_of(PAGE), libc::EINVAL)?;
            require(wanted.start >= LOWEST && wanted.end <= LIMIT, libc::ENOMEM)?;
            return require(flags & MAP_FIXED != 0 || self.is_free(wanted), libc::EEXIST).map(|()| wanted);
        }
        let start = wanted.start / PAGE * PAGE;
        let hinted = Some(Mapping { start, end: start + wanted.len() }).filter(|range| self.is_free(*range));
        hinted
            .map_or_else(|| self.find_room(wanted.len(), if flags & libc::MAP_32BIT == 0 { TOP } else { 1 << 31 }), Ok)
    }

    /// Maps zeros, or a private copy of a file from an offset, into an executable.
    pub fn map_private(
        &self,
        range: Mapping,
        protection: i32,
        file: Option<(&Opened, u64)>,
        label: Option<&str>,
    ) -> Result<()> {
        let space = self.space.as_ref().ok_or(INVALID)?;
        let args = |flags: i32, offset: u64| {
            let flags = flags | MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE;
            [range.start, range.len(), protection as usize, flags as usize, usize::MAX, offset as usize]
        };
        match file {
            None => space.call(libc::SYS_mmap, args(MAP_ANONYMOUS, 0))?,
            Some((file, offset)) => {
                let (real, start) = file.mappable()?;
                space.map(args(0, start.saturating_add(offset)), &real)?
            }
        };
        let base = range.start.wrapping_sub(file.map_or(0, |(_, offset)| offset as usize));
        self.insert(Region { range, protection, label: label.map(|label| (label.into(), base)), backing: None });
        Ok(())
    }

    /// Maps real shared memory into an executable.
    fn map_backed(&self, range: Mapping, protection: i32, backing: Backing, label: Option<&str>) -> Result {
        let space = self.space.as_ref().ok_or(INVALID)?;
        backing.allow_stores(protection)?;

        let flags = (MAP_SHARED | MAP_FIXED) as usize;
        let args = [range.start, range.len(), protection as usize, flags, 0, backing.offsets(range).start];
        space.map(args, &backing.mirror.memory.borrow())?;

        let label = label.map(|label| (label.into(), backing.base));
        self.insert(Region { range, protection, label, backing: Some(backing) });
        Ok(range.start)
    }

    /// Maps the mirror of a file on a FUSE mount, from an offset on. Returns its address.
    pub fn map_on_mount(
        &self,
        open: &Rc<Description>,
        mirror: Rc<Mirror>,
        offset: usize,
        wanted: Mapping,
        protection: i32,
        flags: i32,
    ) -> Result {
        let range = self.place(wanted, flags)?;
        let mut on_mounts = self.on_mounts.take();
        on_mounts.retain(|other| other.strong_count() > 0 && other.as_ptr() != Rc::as_ptr(open));
        on_mounts.push(Rc::downgrade(open));
        self.on_mounts.replace(on_mounts);

        let backing =
            Backing { mirror, description: Some(open.clone()), shared: true, base: range.start.wrapping_sub(offset) };
        self.map_backed(range, protection, backing, open.path.as_deref())
    }

    /// The bytes of its writable mappings that are its own. It stands for the memory in use, which would differ between runs.
    pub fn private_size(&self) -> usize {
        let is_own = |region: &&Region| region.backing.is_none() && region.protection & libc::PROT_WRITE != 0;
        self.regions.borrow().values().filter(is_own).map(|region| region.range.len()).sum()
    }

    /// Maps shared memory that has no file. Returns its address.
    pub fn attach(&self, mirror: Rc<Mirror>, wanted: Mapping, protection: i32, flags: i32) -> Result {
        let range = self.place(wanted, flags)?;
        self.map_backed(range, protection, Backing { mirror, description: None, shared: true, base: range.start }, None)
    }

    /// `mprotect`, `madvise` or `munmap`, on the machine.
    fn change(&self, number: i64, range: Mapping, how: i32) -> Result {
        let Some(space) = &self.space else { return range.change(number, how) };
        require(range.end <= LIMIT, libc::EINVAL)?;
        space.call(number, [range.start, range.len(), how as usize, 0, 0, 0])
    }

    pub fn unmap(&self, range: Mapping) -> Result {
        self.change(libc::SYS_munmap, range, 0).inspect(|_| self.remove(range))
    }

    fn remap(&self, space: &Space, old: Mapping, wanted: Mapping, flags: i32) -> Result<Mapping> {
        require(flags & !(libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) == 0 && wanted.len() > 0, libc::EINVAL)?;
        require(self.is_mapped(old) && old.len() > 0, libc::EFAULT)?;
        let grown = Mapping { start: old.start, end: old.start.saturating_add(wanted.len()) };
        let new = match flags {
            _ if flags & libc::MREMAP_FIXED != 0 => self.place(wanted, MAP_FIXED)?,
            _ if grown.end <= old.end || self.is_free(Mapping { start: old.end, end: grown.end }) => grown,
            0 => return Err(NO_ROOM),
            _ => self.find_room(wanted.len(), TOP)?,
        };
        let flags = if new.start == old.start { 0 } else { libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED };
        space.call(libc::SYS_mremap, [old.start, old.len(), new.len(), flags as usize, new.start, 0]).map(|_| new)
    }
}
