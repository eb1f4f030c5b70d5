//! `kill_at_disk_call` and `power_loss_at_disk_call`: a crash right after the host has changed its disk a number of times.
//!
//! At a random time a crash almost never falls between two calls of one update. Without such calls it comes after half of the storm's
//! remaining time. A host waits for one crash at a time.

use serde::{Deserialize, Serialize};

use super::{HostFault, Strike};
use crate::base::Stream;
use crate::sim::{Fault, Sim};
use crate::trace::Awaited;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AtDiskCall<const POWER: bool> {
    calls: u64,
}

pub type KillAtDiskCall = AtDiskCall<false>;
pub type PowerLossAtDiskCall = AtDiskCall<true>;

/// A crash that waits.
pub struct Armed {
    id: u64,
    calls: u64,
    strike: Strike,
    crash: for<'s> fn(&'s Sim, &str) -> Fault<'s>,
}

impl<const POWER: bool> HostFault for AtDiskCall<POWER> {
    const NAME: &'static str = if POWER { "power_loss_at_disk_call" } else { "kill_at_disk_call" };
    const DRAWN: bool = false;

    fn draw(rng: &mut Stream) -> Self {
        let most = 1 << rng.range(1..=5);
        Self { calls: rng.range(1..=most) }
    }

    fn inject(self, sim: &Sim, strike: Strike) {
        if sim.running(&strike.target).is_none()
            || sim.armed.borrow().iter().any(|it| it.strike.target == strike.target)
        {
            return;
        }
        let id = sim.number();
        sim.after(strike.storm_ends.saturating_sub(sim.now()) / 2, move |sim| sim.crash_armed(id));
        let crash = if POWER { Sim::power_loss } else { Sim::kill };
        sim.armed.borrow_mut().push(Armed { id, calls: self.calls, strike, crash });
    }
}

impl Sim {
    /// The disk calls for which crashes wait, in the order of [`Self::disk_call_came`].
    pub(in crate::sim) fn awaited_disk_calls(&self) -> Vec<Awaited> {
        self.reporter.set_aiming(!self.armed.borrow().is_empty());
        let host = |armed: &Armed| self.with(&armed.strike.target, |host| host.id);
        self.armed.borrow().iter().map(|it| Awaited { says: "disk ".into(), hosts: Some(vec![host(it)]) }).collect()
    }

    pub(in crate::sim) fn disk_call_came(&self, which: usize) {
        let due = self.armed.borrow_mut().get_mut(which).and_then(|armed| {
            armed.calls = armed.calls.saturating_sub(1);
            (armed.calls == 0).then_some(armed.id)
        });
        due.into_iter().for_each(|id| self.crash_armed(id));
    }

    fn crash_armed(&self, id: u64) {
        let armed = self.armed.borrow_mut().extract_if(.., |armed| armed.id == id).next();
        if let Some(Armed { strike, crash, .. }) = armed.filter(|armed| self.running(&armed.strike.target).is_some()) {
            let lasting = strike.lasting.min(strike.storm_ends.saturating_sub(self.now()));
            self.as_storm(|| crash(self, &strike.target).lasts(lasting));
        }
    }
}
