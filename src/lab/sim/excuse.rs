//! The one crash that a storm excuses: stopping is a correct response to a failing disk.

use std::time::Duration;

use super::Sim;
use crate::base::ProcessId;
use crate::world::disk::{DiskId, Disks, FaultId};

/// `EIO` and `ENOSPC`, as Rust, C and SQLite print them.
const DISK_ERRORS: [&str; 5] =
    ["Input/output error", "No space left on device", "StorageFull", "disk I/O error", "disk is full"];
/// How a guest ends whose `main` returns an error or panics.
const ERROR_EXIT: &str = "with an error: exit status ";
/// An exit code names no error, so it must come this soon after the fault.
const EXITS_WITHIN: Duration = Duration::from_secs(5);

/// A storm's fault that makes a disk return errors.
struct Failing {
    id: FaultId,
    /// Its errors before the host's program last started.
    earlier: u64,
    ended: Option<Duration>,
}

/// Those of one host.
#[derive(Default)]
pub(super) struct DiskErrors {
    faults: Vec<Failing>,
    /// The last process that was excused. A guest reports its panic, and then its exit code.
    counted: Option<ProcessId>,
}

impl DiskErrors {
    pub fn add(&mut self, id: FaultId) {
        self.faults.push(Failing { id, earlier: 0, ended: None });
    }

    pub fn end(&mut self, id: FaultId, now: Duration) {
        self.faults.iter_mut().filter(|fault| fault.id == id).for_each(|fault| fault.ended = Some(now));
    }

    pub const fn any(&self) -> bool {
        !self.faults.is_empty()
    }

    /// A new process has seen none of the errors so far, and reads what is on the disk. Linux may also keep the pages of a failed sync,
    /// which a program cannot tell from durable ones; [`Sim::disk_sync_error`] does that.
    pub fn restart(&mut self, disks: &Disks, disk: DiskId) {
        if self.any() {
            disks.evict_lost(disk);
        }
        self.faults.iter_mut().for_each(|fault| fault.earlier = disks.hits(fault.id));
    }
}

impl Sim {
    /// Whether a host's program failed with `what` because of a storm's disk error. If so, that is counted.
    pub(super) fn excuses(&self, name: &str, what: &str) -> bool {
        let named = DISK_ERRORS.iter().any(|error| what.contains(error));
        let explains = |fault: &Failing| {
            let recent = fault.ended.is_none_or(|ended| self.now() <= ended + EXITS_WITHIN);
            self.lab.disks.hits(fault.id) > fault.earlier && (named || recent && what.contains(ERROR_EXIT))
        };
        self.with(name, |host| {
            let excused = host.disk_errors.faults.iter().any(explains);
            if excused && std::mem::replace(&mut host.disk_errors.counted, host.process) != host.process {
                self.storms.borrow_mut().tally.excused += 1;
            }
            excused
        })
    }
}
