//! What the simulated kernel needs of a host's clocks: when the host booted, when its wall clock steps, and how long it is quiet.

use std::collections::BTreeMap;
use std::task::Waker;
use std::time::Duration;

use super::Glass;
use super::waker::any_woken;
use crate::base::{HostId, SimTime};

#[derive(Default)]
pub(super) struct ClockState {
    /// The hosts that have booted again, each with its monotonic time then.
    pub boots: BTreeMap<HostId, SimTime>,
    watchers: BTreeMap<(HostId, u64), Waker>,
    last_key: u64,
}

impl ClockState {
    pub fn watchers_of(&self, host: HostId) -> Vec<Waker> {
        self.watchers.range((host, 0)..(host, u64::MAX)).map(|(_, waker)| waker.clone()).collect()
    }
}

/// The clocks of one host.
pub struct HostClocks<'a>(pub &'a Glass, pub HostId);

impl HostClocks<'_> {
    /// The host's monotonic time at its latest boot.
    pub fn booted(&self) -> SimTime {
        self.0.clocks.borrow().boots.get(&self.1).copied().unwrap_or_default()
    }

    /// False from the start of a power loss.
    pub fn has_power(&self) -> bool {
        self.0.hosts.borrow().host(self.1).powered
    }

    /// For at least so long, nothing happens in the world that the running task does not cause. Zero if its clock has ever drifted.
    pub fn quiet_for(&self) -> Duration {
        let glass = self.0;
        let is_on_time = glass.current.get().is_some_and(|running| running.on_time);
        if !is_on_time || any_woken() || glass.tasks.borrow().any_ready() || glass.trace.borrow().came().is_some() {
            return Duration::ZERO;
        }

        glass.queue.borrow().earliest().min(glass.slice_end.get()).since(glass.now.get())
    }

    /// Wakes `waker` at each step of the wall clock. Returns the key for [`Self::unwatch`].
    pub fn watch(&self, waker: Waker) -> u64 {
        let state = &mut *self.0.clocks.borrow_mut();
        state.last_key += 1;
        state.watchers.insert((self.1, state.last_key), waker);
        state.last_key
    }

    /// Ends a watch.
    pub fn unwatch(&self, key: u64) {
        self.0.clocks.borrow_mut().watchers.remove(&(self.1, key));
    }
}
