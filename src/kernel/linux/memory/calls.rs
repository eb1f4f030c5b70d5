//! The system calls on mappings, and the writeback of what a program stores into them.

use std::rc::{Rc, Weak};
use std::time::Duration;

use libc::{MAP_ANONYMOUS, MAP_PRIVATE, MAP_SHARED, PROT_WRITE};
use stormglass_lab::rt::time::sleep;
use stormglass_lab::world::disk::DiskConfig;

use super::{Backing, Memory, PAGE, Region, random_device};
use crate::linux::descriptor::{Description, Device};
use crate::linux::fs::{File, FixedFile, FuseFile, Mirror};
use crate::linux::process::Process;
use crate::linux::{Absent, Errno, Result, require};
use crate::real::{self, Arg, LIMIT, Mapping, Ptr};

/// A store into a mapping reaches the page cache after this long at most.
const COLLECT_AFTER: Duration = Duration::from_secs(5);

impl Process {
    pub(in crate::linux) fn memory(&self) -> Rc<Memory> {
        self.memory.borrow().clone()
    }

    /// The process is about to run, and no call tells of its stores. An idle process starts no timer.
    pub(in crate::linux) fn expect_stores(self: &Rc<Self>) {
        if !self.memory.borrow().stores_to_disk.get() || self.stores_since.get().is_some() {
            return;
        }
        self.stores_since.set(Some(self.kernel.world.world_now()));

        let process = Rc::downgrade(self);
        real::spawn(&*self.kernel.world, "writeback", async move {
            sleep(COLLECT_AFTER).await;
            if let Some(process) = process.upgrade() {
                process.collect_stores();
            }
        });
    }

    /// A thread is about to run, and no call will tell which of its mapped pages it reads.
    pub(in crate::linux) async fn refresh_mappings(&self) {
        self.memory.borrow().update_guard();

        let on_mounts = Vec::from_iter(self.memory.borrow().on_mounts.borrow().iter().filter_map(Weak::upgrade));
        for file in on_mounts.iter().filter_map(|open| open.object_as::<FuseFile>()) {
            Box::pin(file.refresh_mapping(self)).await;
        }
    }

    pub(in crate::linux) fn collect_stores(&self) {
        let Some(since) = self.stores_since.take() else { return };
        // A freeze stops the timer too, and Linux's flusher would have gone on.
        // After a thaw the stores are written at once, since the disk would count their age from now.
        let longest =
            if self.has_ended() { DiskConfig::default().writeback } else { COLLECT_AFTER + Duration::from_secs(1) };
        let is_overdue = self.kernel.world.world_now().since(since) > longest;

        for region in self.memory().regions() {
            if region.outlasts_memory() {
                region.collect(is_overdue);
            }
        }
    }

    pub(in crate::linux) fn mmap(&self, mut args: [Arg; 6]) -> Result {
        let [at, len, protection, flags, fd, offset] = args;
        let flags = flags.int();
        require(
            len.size() > 0 && offset.size().is_multiple_of(PAGE) && flags & (MAP_SHARED | MAP_PRIVATE) != 0,
            libc::EINVAL,
        )?;
        require(len.size() < LIMIT && flags & libc::MAP_HUGETLB == 0, libc::ENOMEM)?;

        if flags & MAP_ANONYMOUS == 0 {
            let description = self.files.get(fd)?;
            if !matches!(description.object_as(), Some(Device::Zero)) {
                return self.map_file(description, args);
            }
            args[3] = Arg::of((flags | MAP_ANONYMOUS) as u64);
        }

        let memory = self.memory();
        let wanted = Mapping::named(at, len);
        let protection = protection.int();
        if memory.space.is_none() {
            // A linked guest cannot fork, so it would share this memory only with the copies of the simulation.
            args[3] = Arg::of((args[3].int() & !MAP_SHARED | MAP_PRIVATE) as u64);
            let range = Mapping::map(args, None)?;
            memory.insert(Region { range, protection, label: None, backing: None });
            return Ok(range.start);
        }
        if flags & MAP_SHARED != 0 {
            return memory.attach(Mirror::new(self.kernel.next_id(), wanted.len())?, wanted, protection, flags);
        }

        let range = memory.place(wanted, flags)?;
        memory.map_private(range, protection, None, None).map(|()| range.start)
    }

    fn map_file(&self, description: Rc<Description>, args: [Arg; 6]) -> Result {
        let [at, len, protection, flags, _, offset] = args;
        let protection = protection.int();
        let offset = offset.size();
        let shared = flags.int() & MAP_SHARED != 0;
        require(offset < 1 << 62, libc::EOVERFLOW)?;
        require(description.allows(false), libc::EACCES)?;
        let is_noexec = description.path.as_ref().is_some_and(|path| self.container.forbids_programs_at(path));
        require(protection & libc::PROT_EXEC == 0 || !is_noexec, libc::EPERM)?;
        // Only persistent memory has it.
        require(!shared || flags.int() & libc::MAP_SYNC == 0, libc::EOPNOTSUPP)?;

        let memory = self.memory();
        let path = description.path.as_deref();
        let placed = memory.space.is_some().then(|| memory.place(Mapping::named(at, len), flags.int())).transpose()?;

        if let Some((fixed, range)) = description.object_as::<FixedFile>().zip(placed) {
            require(!shared || protection & PROT_WRITE == 0, libc::EACCES)?;

            memory.map_private(range, protection, Some((&fixed.data, offset as u64)), path)?;
            let has_random_device =
                protection & libc::PROT_EXEC != 0 && path.is_some_and(random_device::is_its_library);
            if let Some(space) = memory.space.as_ref().filter(|_| has_random_device) {
                random_device::hide_vendors(space, &fixed.data, offset, range, protection)?;
            }
            return Ok(range.start);
        }

        let file: &File = description.object_as().ok_or(Errno(libc::ENODEV))?;
        if let Some(range) = placed.filter(|_| !shared && protection & PROT_WRITE != 0) {
            return self.map_copy(file, offset, range, protection, path).map(|()| range.start);
        }

        // A private mapping that cannot be written shows the file as a shared one does.
        let mut backing =
            Backing { mirror: file.mirror_to_map()?, description: Some(description.clone()), shared, base: 0 };
        if let Some(range) = placed {
            backing.base = range.start.wrapping_sub(offset);
            return memory.map_backed(range, protection, backing, path);
        }

        backing.allow_stores(protection)?;
        let range = Mapping::map(args, Some(&backing.mirror.memory.borrow()))?;
        backing.base = range.start.wrapping_sub(offset);

        let label = path.map(|path| (path.into(), backing.base));
        memory.insert(Region { range, protection, label, backing: Some(backing) });
        Ok(range.start)
    }

    /// Differs: a writable, private mapping of an executable is a copy, so that a branch of the simulation need not share it.
    fn map_copy(&self, file: &File, offset: usize, range: Mapping, protection: i32, path: Option<&str>) -> Result<()> {
        let copy = file.copy(offset..offset + range.len())?;
        if copy.len() as usize + PAGE <= range.len() {
            self.ignore(
                "a writable, private `mmap` beyond the end of its file, which does not follow the file's growth",
            )?;
        }
        self.memory().map_private(range, protection, Some((&copy, 0)), path)
    }

    pub(in crate::linux) fn mremap(&self, args: [Arg; 6]) -> Result {
        let (old, memory) = (Mapping::named(args[0], args[1]), self.memory());
        let region = memory.region_at(old.start);
        let new = match &memory.space {
            None => Mapping::remap(args)?,
            Some(space) => {
                let at = if args[3].int() & libc::MREMAP_FIXED == 0 { Arg::ZERO } else { args[4] };
                memory.remap(space, old, Mapping::named(at, args[2]), args[3].int())?
            }
        };
        memory.remove(old);
        let mut region = region.unwrap_or(Region { range: new, protection: 0, label: None, backing: None });
        let bases =
            region.backing.iter_mut().map(|own| &mut own.base).chain(region.label.iter_mut().map(|(_, base)| base));
        bases.for_each(|base| *base = base.wrapping_add(new.start).wrapping_sub(old.start));
        if let Some((backing, file)) = region.backing.as_ref().zip(region.on_mount()) {
            file.extend_mapping(backing.offsets(new).end);
        }
        memory.insert(Region { range: new, ..region });
        Ok(new.start)
    }

    pub(in crate::linux) fn mprotect(&self, range: Mapping, protection: i32) -> Result {
        let memory = self.memory();
        require(range.start.is_multiple_of(PAGE), libc::EINVAL)?;
        require(memory.space.is_none() || memory.is_mapped(range), libc::ENOMEM)?;

        for part in memory.overlapping(range) {
            let Some(backing) = &part.backing else { continue };
            backing.allow_stores(protection)?;

            let needs_copy = memory.space.is_some() && !backing.shared && protection & PROT_WRITE != 0;
            if let Some(file) = backing.file().filter(|_| needs_copy) {
                let own = part.range.within(range);
                let path = part.label.as_ref().map(|(path, _)| &**path);
                self.map_copy(file, backing.offsets(own).start, own, protection, path)?;
            }
        }

        memory.change(libc::SYS_mprotect, range, protection)?;
        for part in memory.take(range) {
            memory.insert(Region { protection, ..part });
        }
        Ok(0)
    }

    pub(in crate::linux) fn madvise(&self, range: Mapping, advice: i32) -> Result {
        let memory = self.memory();
        match advice {
            libc::MADV_DONTNEED => memory.change(libc::SYS_madvise, range, advice),
            // The machine must not decide what is kept.
            libc::MADV_FREE if memory.space.is_some() => memory.change(libc::SYS_madvise, range, libc::MADV_DONTNEED),
            libc::MADV_REMOVE => Err(Absent("`MADV_REMOVE`", libc::EOPNOTSUPP)),
            libc::MADV_WIPEONFORK if memory.space.is_some() => Err(Absent("`MADV_WIPEONFORK`", libc::EINVAL)),
            libc::MADV_DONTFORK => self.ignore("`MADV_DONTFORK`"),
            // The others are hints, which Linux may ignore too.
            _ => require((0..=libc::MADV_COLLAPSE).contains(&advice), libc::EINVAL).map(|()| 0),
        }
    }

    /// Every page counts as resident.
    pub(in crate::linux) fn mincore(&self, range: Mapping, into: Ptr) -> Result {
        require(range.start.is_multiple_of(PAGE), libc::EINVAL)?;
        require(self.memory().is_mapped(range), libc::ENOMEM)?;

        let pages = range.len() / PAGE;
        for done in (0..pages).step_by(PAGE) {
            into.add(done).write_bytes(&[1; PAGE][..PAGE.min(pages - done)])?;
        }
        Ok(0)
    }

    pub(in crate::linux) async fn msync(&self, range: Mapping, flags: i32) -> Result {
        let memory = self.memory();
        require(range.start.is_multiple_of(PAGE), libc::EINVAL)?;
        if memory.space.is_some() {
            require(memory.is_mapped(range), libc::ENOMEM)?;
        } else {
            // A linked guest has mappings that the simulator did not make.
            range.change(libc::SYS_msync, libc::MS_ASYNC)?;
        }

        let parts = if flags & libc::MS_SYNC == 0 { Vec::new() } else { memory.overlapping(range) };
        drop(memory);
        for mut part in parts {
            part.range = part.range.within(range);
            if let Some((file, offsets)) = part.shared_file() {
                file.sync_range(offsets).await?;
            }
            if let Some(file) = part.on_mount() {
                file.sync(self, true).await?;
            }
        }
        Ok(0)
    }
}
