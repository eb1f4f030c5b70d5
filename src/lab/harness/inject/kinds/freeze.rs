//! `freeze`: a process stands still; its kernel goes on acknowledging segments.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Part, Strike};
use crate::harness::link::Direction;
use crate::world::engine::Capability;

/// Pause a process.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Freeze {}

impl Kind for Freeze {
    const NAME: &'static str = "freeze";
    const HITS: Hits = Hits::Process;
    const BLOCKS: Option<Layer> = Some(Layer::Scheduling);

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let counted = if strike.subject.lab().is_some() { "turns of tasks delayed" } else { "processes stopped" };
        let pause = |&member: &usize| {
            let generation = strike.subject.generation(member);
            strike.subject.freeze(member).then(|| Part::pause(member, move |subject| subject.thaw(member, generation)))
        };
        Begun::later(counted, strike.aim.members.iter().filter_map(pause).collect())
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::Freeze]
    }
}
