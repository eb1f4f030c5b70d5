//! The one crash that a storm excuses: stopping is a correct response to a failing disk.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Host, Sim};
use crate::base::{ProcessId, SimTime};
use crate::world::disk::{DiskId, FaultId};

/// `EIO`, `ENOSPC` and `EROFS`, as Rust, C and SQLite print them.
const DISK_ERRORS: [&str; 7] = [
    "Input/output error",
    "No space left on device",
    "StorageFull",
    "Read-only file system",
    "ReadOnlyFilesystem",
    "disk I/O error",
    "disk is full",
];
/// How a guest ends whose `main` returns an error or panics.
const ERROR_EXIT: &str = "with an error: exit status ";
/// How a process ends by a signal. Only `SIGABRT` can be its own decision.
const SIGNAL: &str = "with an error: killed by signal ";
/// An exit code names no error, so it must come this soon after the fault. An abort must come this soon after the failed call.
const EXITS_WITHIN: Duration = Duration::from_secs(5);

/// How glibc and the sanitizers report corrupted memory. That is no decision to stop.
pub const CORRUPTIONS: [&str; 7] =
    ["double free", "free(): ", "malloc(): ", "munmap_chunk(): ", "corrupted size", " detected ***", "Sanitizer: "];

/// The signal that has ended a program. A shell reports that of its child as 128 and the signal's number.
fn fatal_signal(what: &str) -> Option<i32> {
    let number_after = |words| what.lines().next()?.split_once(words)?.1.parse::<i32>().ok();
    let of_child = number_after(ERROR_EXIT).filter(|code| (129..=159).contains(code)).map(|code| code - 128);
    number_after(SIGNAL).or(of_child)
}

/// A storm's fault that makes a disk return errors.
struct Failing {
    disk: DiskId,
    id: FaultId,
    /// Its position in the ledger.
    entry: usize,
}

#[derive(Default)]
pub(super) struct DiskErrors {
    faults: Vec<Failing>,
    /// A guest reports its panic, and then its exit code.
    excused: BTreeSet<ProcessId>,
}

impl DiskErrors {
    pub fn add(&mut self, faults: Vec<(DiskId, FaultId)>, entry: usize) {
        self.faults.extend(faults.into_iter().map(|(disk, id)| Failing { disk, id, entry }));
    }

    /// Whether a disk of the host ever had one.
    pub fn any_on(&self, host: &Host) -> bool {
        self.faults.iter().any(|failing| failing.disk == host.disk || host.volumes.contains(&failing.disk))
    }
}

impl Sim {
    /// After a storm's error, a new process reads what is on the disk. Linux may also keep the pages of a failed sync, which a program
    /// cannot tell from durable ones; [`Sim::disk_sync_error`] does that.
    pub(super) fn evict_lost_pages(&self, name: &str) {
        self.with(name, |host| {
            if self.disk_errors.borrow().any_on(host) {
                host.disks().into_iter().for_each(|disk| self.lab.disks.evict_lost(disk));
            }
        });
    }

    /// For pods: whether a host's root file system returns errors now.
    #[doc(hidden)]
    pub fn root_fails(&self, name: &str) -> bool {
        self.injector.disk_fails(self.with(name, |host| host.disk))
    }

    /// For pods: a container has started on the host, which has these claims.
    #[doc(hidden)]
    pub fn container_starts(&self, name: &str, process: ProcessId, volumes: Vec<DiskId>) {
        self.with(name, |host| {
            host.containers.retain(|other| self.lab.world.running(*other));
            host.containers.push(process);
            host.volumes = volumes;
        });
        self.evict_lost_pages(name);
    }

    /// As [`Self::excuses`], for the program of a host or a container on it.
    pub(super) fn excuses_host(&self, name: &str, what: &str) -> bool {
        let processes: Vec<ProcessId> =
            self.with(name, |host| host.process.iter().chain(&host.containers).copied().collect());
        processes.into_iter().any(|process| self.excuses(process, what))
    }

    /// Whether a process failed with `what` because a storm's disk error hit one of its own calls. If so, that is counted.
    #[doc(hidden)]
    pub fn excuses(&self, process: ProcessId, what: &str) -> bool {
        let named = DISK_ERRORS.iter().any(|error| what.contains(error));
        let signal = fatal_signal(what);
        if CORRUPTIONS.iter().any(|words| what.contains(words)) {
            return false;
        }

        let explains = |failing: &Failing| {
            let Some(hit) = self.lab.disks.last_hit(failing.id, process) else { return false };
            let until = self.ledger.borrow().entries[failing.entry].until;
            let recent = until == SimTime::NEVER || self.lab.now() <= until + EXITS_WITHIN;

            match signal {
                None => named || recent && what.contains(ERROR_EXIT),
                Some(libc::SIGABRT) => named || self.lab.now() <= hit + EXITS_WITHIN,
                Some(_) => false,
            }
        };
        let errors = &mut *self.disk_errors.borrow_mut();
        let excused = errors.faults.iter().any(explains);
        if excused && errors.excused.insert(process) {
            self.storms.borrow_mut().tally.excused += 1;
        }
        excused
    }
}
