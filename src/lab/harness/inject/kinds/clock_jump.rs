//! `clock_jump`: the wall clock steps, and steps back if the fault has an end. The monotonic clock goes on.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::{HostId, Stream};
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Lasts, Part, Strike, Subject};
use crate::harness::link::Direction;
use crate::world::engine::{Capability, Clock};

/// Step a host's wall clock.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClockJump {
    /// Size of the step; negative for a step back.
    pub seconds: i64,
    /// Nanoseconds that are added to that.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub nanos: i64,
}

const fn is_zero(nanos: &i64) -> bool {
    *nanos == 0
}

impl Kind for ClockJump {
    const NAME: &'static str = "clock_jump";
    const HITS: Hits = Hits::Host;
    const BLOCKS: Option<Layer> = None;

    fn draw(rng: &mut Stream) -> Self {
        // From a second to about an hour, either way.
        let seconds = 1 << rng.range(0..=12);
        Self { seconds: if rng.ratio(1, 2) { seconds } else { -seconds }, nanos: 0 }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let by = self.seconds.saturating_mul(1_000_000_000).saturating_add(self.nanos);
        let mut parts = Vec::new();
        for &member in &strike.aim.members {
            let (host, generation) = (strike.subject.host(member), strike.subject.generation(member));
            step(strike.subject, host, by);
            // Reads of the clock are not counted, so a program that started meanwhile is an effect too.
            let back = move |subject: &mut dyn Subject| {
                step(subject, host, by.saturating_neg());
                (subject.generation(member) != generation).into()
            };
            parts.extend((strike.aim.lasts != Lasts::UntilHealed).then(|| Part::new(member, back)));
        }
        let ran = strike.count(|subject, member| subject.runs(member).into());
        Begun::at_once("clocks of running programs moved", ran).with(parts)
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::HostClock]
    }
}

fn step(subject: &dyn Subject, host: HostId, by: i64) {
    if let Some(lab) = subject.lab() {
        let clock = lab.world.clock(host);
        lab.world.set_clock(host, Clock { offset_ns: clock.offset_ns.saturating_add(by), ..clock });
    }
}
