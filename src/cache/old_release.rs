//! Holds the first processes of a simulation to the protocol version of an older release, so that peers differ as in a rolling upgrade.
//!
//! Such a process names the old version, closes the connection at a newer request, and ends at a newer journal entry.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::base::{ProcessId, SimTime};
use crate::rt::backend::{calling_process, world_now};
use crate::wire::rpc::{MasterProtocol, Protocol};

struct Rollout {
    old_version: u16,
    upgraded_from: SimTime,
    /// A process keeps the version with which it began to speak.
    versions: BTreeMap<ProcessId, u16>,
}

thread_local! {
    static ROLLOUT: RefCell<Option<Rollout>> = const { RefCell::new(None) };
}

/// Lifts the limit when dropped.
#[must_use]
pub struct OldRelease(());

impl Drop for OldRelease {
    fn drop(&mut self) {
        ROLLOUT.set(None);
    }
}

/// On this thread, the processes that start before `upgraded_from` speak `old_version` of the masters' protocol.
pub fn begin(old_version: u16, upgraded_from: SimTime) -> OldRelease {
    ROLLOUT.set(Some(Rollout { old_version, upgraded_from, versions: BTreeMap::new() }));
    OldRelease(())
}

/// Whether a restart of the process at `now` would upgrade it.
pub fn awaits_upgrade(process: ProcessId, now: SimTime) -> bool {
    ROLLOUT.with_borrow(|rollout| {
        let Some(rollout) = rollout else { return false };
        now >= rollout.upgraded_from && rollout.versions.get(&process) == Some(&rollout.old_version)
    })
}

/// The newest version of the masters' protocol that the calling process speaks.
pub(crate) fn version() -> u16 {
    let held = ROLLOUT.with_borrow_mut(|rollout| {
        let rollout = rollout.as_mut()?;
        let process = calling_process()?;

        let installed = if world_now() < rollout.upgraded_from { rollout.old_version } else { MasterProtocol::NEWEST };
        Some(*rollout.versions.entry(process).or_insert(installed))
    });
    held.unwrap_or(MasterProtocol::NEWEST)
}
