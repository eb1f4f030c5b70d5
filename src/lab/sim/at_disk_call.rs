//! `kill_at_disk_call` and `power_loss_at_disk_call`: a crash right after the host has changed its disk a number of times.
//!
//! At a random time a crash almost never falls between two calls of one update. Without such calls it comes after half of the storm's
//! remaining time. A host waits for one crash at a time.

use std::time::Duration;

use super::Sim;
use super::step::DiskCall;
use crate::base::Stream;
use crate::trace::Awaited;

/// How many calls a drawn crash waits for.
pub(super) fn draw_calls(rng: &mut Stream) -> u64 {
    let most = 1 << rng.range(1..=5);
    rng.range(1..=most)
}

/// A crash that waits.
pub(super) struct Armed {
    id: u64,
    target: String,
    calls_left: u64,
    only: Option<DiskCall>,
    crash: Box<dyn FnOnce(&Sim)>,
}

impl Sim {
    /// Calls `crash` after so many disk calls of the target, or after `latest`.
    pub(super) fn arm(
        &self,
        target: &str,
        calls: u64,
        only: Option<DiskCall>,
        latest: Duration,
        crash: impl FnOnce(&Self) + 'static,
    ) {
        if !self.is_up(target) || self.armed.borrow().iter().any(|armed| armed.target == target) {
            return;
        }

        let id = self.number();
        self.after(latest, move |sim| sim.crash_armed(id));
        self.armed.borrow_mut().push(Armed {
            id,
            target: target.into(),
            calls_left: calls,
            only,
            crash: Box::new(crash),
        });
    }

    /// Whether the host's program runs, or a container of the pod.
    fn is_up(&self, name: &str) -> bool {
        let runs = |process: &_| self.lab.world.running(*process);
        self.with(name, |host| host.process.iter().chain(&host.containers).any(runs))
    }

    /// The disk calls for which crashes wait, in the order of [`Self::disk_call_came`].
    pub(super) fn awaited_disk_calls(&self) -> Vec<Awaited> {
        self.reporter.set_aiming(!self.armed.borrow().is_empty());

        let awaited = |armed: &Armed| Awaited {
            says: DiskCall::in_trace(armed.only).into(),
            hosts: Some(vec![self.with(&armed.target, |host| host.id)]),
        };
        self.armed.borrow().iter().map(awaited).collect()
    }

    pub(super) fn disk_call_came(&self, which: usize) {
        let due = self.armed.borrow_mut().get_mut(which).and_then(|armed| {
            armed.calls_left = armed.calls_left.saturating_sub(1);
            (armed.calls_left == 0).then_some(armed.id)
        });

        if let Some(id) = due {
            self.crash_armed(id);
        }
    }

    fn crash_armed(&self, id: u64) {
        let armed = self.armed.borrow_mut().extract_if(.., |armed| armed.id == id).next();
        if let Some(armed) = armed.filter(|armed| self.is_up(&armed.target)) {
            (armed.crash)(self);
        }
    }
}
