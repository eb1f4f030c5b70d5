//! `kill`: a process ends at once, and its kernel resets its connections.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};

/// Kill a process.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Kill {}

impl Kind for Kill {
    const NAME: &'static str = "kill";
    const HITS: Hits = Hits::Process;
    const BLOCKS: Option<Layer> = Some(Layer::Process);
    const LASTS: Option<&'static str> = Some("restart_after");

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let killed = strike.count(|subject, member| subject.kill(member, subject.generation(member)));
        Begun::at_once("processes killed", killed).with(strike.restarts(&strike.aim.members, Duration::ZERO))
    }
}
