//! `terminate`: SIGTERM, and a kill when the grace period is over.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Part, Strike, Subject};
use crate::harness::value::Span;

/// Send SIGTERM to a process.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Terminate {
    /// The time until the kill; `for` begins after it. Without it, the kill comes when the fault ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace: Option<Span>,
}

impl Kind for Terminate {
    const NAME: &'static str = "terminate";
    const HITS: Hits = Hits::Process;
    const BLOCKS: Option<Layer> = Some(Layer::Process);

    fn draw(_: &mut Stream) -> Self {
        Self { grace: None }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let (mut asked, mut kills) = (0, Vec::new());
        let until = self.grace.map(|grace| strike.subject.now() + grace.0);
        for &member in &strike.aim.members {
            let (generation, processes) = (strike.subject.generation(member), strike.subject.terminate(member));
            asked += processes;
            let kill = move |subject: &mut dyn Subject| {
                subject.kill(member, generation);
                0
            };
            kills.extend((processes > 0).then(|| Part::for_good(member, until, kill)));
        }
        let restarts = strike.restarts(&strike.aim.members, self.grace.map_or(Duration::ZERO, |grace| grace.0));
        Begun::at_once("processes told to end", asked).with(kills).with(restarts)
    }
}
