//! `clock_jump`: the wall clock steps, and steps back when the fault ends. The monotonic clock goes on.

use serde::{Deserialize, Serialize};

use super::{HostFault, Strike};
use crate::base::Stream;
use crate::sim::Sim;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockJump {
    seconds: i64,
}

impl HostFault for ClockJump {
    const NAME: &'static str = "clock_jump";

    /// From a second to about an hour, either way.
    fn draw(rng: &mut Stream) -> Self {
        let seconds = 1 << rng.range(0..=12);
        Self { seconds: if rng.ratio(1, 2) { seconds } else { -seconds } }
    }

    fn inject(self, sim: &Sim, strike: Strike) {
        sim.wrong_clock(&strike.target, self.seconds).lasts(strike.lasting);
    }
}
