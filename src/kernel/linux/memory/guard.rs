//! Lets the read errors of a disk reach the mappings of its files, which is how LMDB and bbolt read.
//!
//! While a fault fails reads, the read-only mappings of files that are not cached are closed to the program. The first use of each
//! page then asks the disk, and gets SIGBUS if that read fails. The real protection is the only thing that changes.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use super::{Memory, PAGE, Region};
use crate::linux::Result;
use crate::linux::descriptor::Description;
use crate::linux::fs::File;
use crate::linux::process::Process;
use crate::real::{Mapping, Turn};

#[derive(Default, Clone)]
pub struct Guard {
    /// The files that were not cached when they were mapped.
    cold_files: RefCell<Vec<Weak<Description>>>,
    is_up: Cell<bool>,
}

impl Region {
    /// A page that was stored to is in memory, so a writable mapping is left open.
    fn file_to_guard(&self) -> Option<&File> {
        self.backing.as_ref().filter(|_| self.protection == libc::PROT_READ)?.file()
    }
}

impl Memory {
    pub(super) fn note_if_cold(&self, region: &Region) {
        let is_cold = self.space.is_some() && region.file_to_guard().is_some_and(File::is_cold);
        let Some(open) = region.backing.as_ref().and_then(|own| own.description.as_ref()).filter(|_| is_cold) else {
            return;
        };

        // The next turn raises the guard again, over this mapping too.
        self.lift_guard();
        let mut files = self.guard.cold_files.borrow_mut();
        files.retain(|other| other.strong_count() > 0 && other.as_ptr() != Rc::as_ptr(open));
        files.push(Rc::downgrade(open));
    }

    fn protect_really(&self, range: Mapping, protection: i32) {
        let _process_may_be_gone = self.change(libc::SYS_mprotect, range, protection);
    }

    /// Follows the faults of the disks.
    pub(super) fn update_guard(&self) {
        let may_fail = |open: Rc<Description>| open.object_as().is_some_and(File::may_fail_reads);
        let is_needed = self.guard.cold_files.borrow().iter().filter_map(Weak::upgrade).any(may_fail);

        if !is_needed {
            self.lift_guard();
        } else if !self.guard.is_up.replace(true) {
            for region in self.regions().iter().filter(|own| own.file_to_guard().is_some_and(File::may_fail_reads)) {
                self.protect_really(region.range, libc::PROT_NONE);
            }
        }
    }

    /// Opens all mappings again. Returns whether any was closed.
    pub fn lift_guard(&self) -> bool {
        let was_up = self.guard.is_up.take();
        if was_up {
            for region in self.regions().iter().filter(|own| own.file_to_guard().is_some()) {
                self.protect_really(region.range, region.protection);
            }
        }
        was_up
    }
}

impl Process {
    /// Reads the page at which a thread has stopped, and opens it unless that fails. None for a fault that is no guard's.
    pub(in crate::linux) async fn read_guarded_page(&self, turn: &Turn) -> Option<Result<()>> {
        let page = turn.address as usize / PAGE * PAGE;
        let range = Mapping { start: page, end: page.checked_add(PAGE)? };
        let is_closed =
            |memory: &Memory| memory.space.as_ref().is_some_and(|space| space.peek(page, &mut [0]).is_err());

        // A write to an open page is the program's own fault.
        if !self.memory().guard.is_up.get() || turn.signal != libc::SIGSEGV as u64 || !is_closed(&self.memory()) {
            return None;
        }
        let region = self.memory().region_at(page)?;
        let offset = region.backing.as_ref()?.offsets(range).start;
        let result = region.file_to_guard()?.read_page(offset).await;

        // Another thread may have changed the mapping during that read.
        let memory = self.memory();
        if result.is_ok() && memory.region_at(page).is_some_and(|now| now.file_to_guard().is_some()) {
            memory.protect_really(range, libc::PROT_READ);
        }
        Some(result)
    }
}
