//! `kill_at_disk_call` and `power_loss_at_disk_call`: a crash right after the host has changed its disk a number of times.
//!
//! At a random time a crash almost never falls between two calls of one update. Without such calls it comes after half of the storm's
//! remaining time. A host waits for one crash at a time.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Sim;
use crate::base::Stream;
use crate::harness::value::Span;
use crate::trace::Awaited;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Crash {
    Kill,
    PowerLoss,
}

impl Crash {
    pub const ALL: [Self; 2] = [Self::Kill, Self::PowerLoss];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill_at_disk_call",
            Self::PowerLoss => "power_loss_at_disk_call",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|crash| crash.name() == name)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AtDiskCall {
    pub target: String,
    #[serde(rename = "for")]
    pub lasting: Span,
    calls: u64,
}

impl AtDiskCall {
    pub fn draw(target: String, lasting: Span, rng: &mut Stream) -> Self {
        let most = 1 << rng.range(1..=5);
        Self { target, lasting, calls: rng.range(1..=most) }
    }
}

/// A crash that waits.
pub(super) struct Armed {
    id: u64,
    crash: Crash,
    at: AtDiskCall,
    storm_ends: Duration,
}

impl Sim {
    pub(super) fn arm(&self, crash: Crash, at: AtDiskCall, storm_ends: Duration) {
        if self.running(&at.target).is_none() || self.armed.borrow().iter().any(|armed| armed.at.target == at.target) {
            return;
        }
        let id = self.number();
        self.after(storm_ends.saturating_sub(self.now()) / 2, move |sim| sim.crash_armed(id));
        self.armed.borrow_mut().push(Armed { id, crash, at, storm_ends });
    }

    /// The disk calls for which crashes wait, in the order of [`Self::disk_call_came`].
    pub(super) fn awaited_disk_calls(&self) -> Vec<Awaited> {
        self.reporter.set_aiming(!self.armed.borrow().is_empty());
        let host = |armed: &Armed| self.with(&armed.at.target, |host| host.id);
        self.armed.borrow().iter().map(|it| Awaited { says: "disk ".into(), hosts: Some(vec![host(it)]) }).collect()
    }

    pub(super) fn disk_call_came(&self, which: usize) {
        let due = self.armed.borrow_mut().get_mut(which).and_then(|armed| {
            armed.at.calls = armed.at.calls.saturating_sub(1);
            (armed.at.calls == 0).then_some(armed.id)
        });
        due.into_iter().for_each(|id| self.crash_armed(id));
    }

    fn crash_armed(&self, id: u64) {
        let armed = self.armed.borrow_mut().extract_if(.., |armed| armed.id == id).next();
        if let Some(Armed { crash, at, storm_ends, .. }) =
            armed.filter(|armed| self.running(&armed.at.target).is_some())
        {
            let lasting = at.lasting.0.min(storm_ends.saturating_sub(self.now()));
            self.as_storm(|| match crash {
                Crash::Kill => self.kill(&at.target).lasts(lasting),
                Crash::PowerLoss => self.power_loss(&at.target).lasts(lasting),
            });
        }
    }
}
