//! The calls on a disk that holds an under-store: who hears of them, and how a fault gets between two of them.
//!
//! A call takes effect at once, and its task goes on in the same turn. While calls are stepped, each one on such a disk has
//! the line `disk call PATH` and ends its task's turn. A freeze at that line falls between a check and the change that follows.

use std::cell::{Cell, RefCell};
use std::task::{Context, Poll};

use super::disks::Disks;
use super::drive::Disk;
use crate::base::{HostId, SimTime};
use crate::rt::backend::{Stalled, tell};
use crate::trace::Kind;

/// The device that a stepped call waits for. No disk has this number.
pub(super) const NEXT_TURN: Stalled = Stalled(u32::MAX);

/// What a listener hears. Paths are those of the caller's host.
pub(crate) enum StoreCall<'a> {
    /// A call is about to change these paths, if it succeeds.
    Changing { what: &'static str, paths: &'a [&'a str] },
    /// A call of any kind has returned.
    Returned { path: &'a str },
}

pub(crate) type StoreCallListener = Box<dyn Fn(SimTime, HostId, StoreCall<'_>)>;

#[derive(Default)]
pub(super) struct StoreCalls {
    listener: RefCell<Option<StoreCallListener>>,
    are_stepped: Cell<bool>,
    /// The task that runs has made a stepped call, and has not waited yet.
    owes_turn: Cell<bool>,
}

/// The line of a stepped call.
pub(crate) fn stepped_line(path: &str) -> Kind {
    Kind::Disk { what: "call", file: path.into(), bytes: 0 }
}

impl Disks {
    /// Begins or ends the stepping of calls on the disks of under-stores.
    #[doc(hidden)]
    pub fn step_store_calls(&self, are_stepped: bool) {
        self.store_calls.are_stepped.set(are_stepped);
    }

    /// Tells `listener` of those calls from now on. The trace lacks the checks among them, and the changes that fail.
    pub(crate) fn tell_store_calls(&self, listener: StoreCallListener) {
        self.store_calls.listener.replace(Some(listener));
    }

    /// A call is about to change `paths`, which lie on one disk.
    pub(super) fn announce_change(&self, host: HostId, what: &'static str, paths: &[&str]) {
        let Some(listener) = &*self.store_calls.listener.borrow() else { return };
        let disk = paths.first().and_then(|path| Some(self.state.borrow().resolve(host, path).ok()?.0));

        if disk.is_some_and(|disk| self.is_watched(disk)) {
            // A path may lead through another directory. What counts is where it ends.
            let direct = |path: &&str| self.state.borrow().without_parent_steps(host, path).unwrap_or((*path).into());
            let paths: Vec<String> = paths.iter().map(direct).collect();
            let paths: Vec<&str> = paths.iter().map(String::as_str).collect();

            listener((self.now)(), host, StoreCall::Changing { what, paths: &paths });
        }
    }

    /// A call has returned. Gives what its task must wait for, if calls are stepped.
    pub(super) fn after_call(&self, disk: &Disk, host: HostId, path: &str) -> Option<Stalled> {
        disk.watch.as_ref()?;
        if let Some(listener) = &*self.store_calls.listener.borrow() {
            listener((self.now)(), host, StoreCall::Returned { path });
        }
        if !self.store_calls.are_stepped.get() {
            return None;
        }

        tell(|| stepped_line(path));
        self.store_calls.owes_turn.set(true);
        Some(NEXT_TURN)
    }

    /// Pending in the turn of the call, and ready in the next one.
    pub(super) fn poll_next_turn(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self.store_calls.owes_turn.take() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}
