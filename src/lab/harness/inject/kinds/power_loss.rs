//! `power_loss`: peers get no reset, and unsynced data may be lost.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::harness::link::Direction;
use crate::world::engine::Capability;

/// Cut a host's power.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PowerLoss {}

impl Kind for PowerLoss {
    const NAME: &'static str = "power_loss";
    const HITS: Hits = Hits::Machine;
    const BLOCKS: Option<Layer> = Some(Layer::Power);
    const LASTS: Option<&'static str> = Some("restart_after");

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        // Power comes back to the host that lost it, wherever its pods are by then.
        let dark: Vec<usize> = strike.aim.members.iter().map(|member| strike.subject.machine(*member)).collect();
        let lost = strike.count(|subject, member| subject.power_loss(member));
        Begun::at_once("hosts without power", lost).with(strike.restarts(&dark, Duration::ZERO))
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::SilentPowerLoss]
    }
}
