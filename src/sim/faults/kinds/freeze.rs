//! `freeze`: a process stands still and is not told; its kernel goes on acknowledging.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, FaultKind, hits};
use super::short::{or_targets, target_alone};
use crate::oracle::fault_ledger::Layer;
use crate::sim::cluster::Life;
use crate::sim::faults::part::{Begun, Part};
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::{Span, Targets};
use crate::world::engine::Capability;

/// A target and a duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Pause {
    /// Target hosts.
    pub target: Targets,
    /// Duration. Default: until thawed or healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

target_alone!(Pause, |target| Pause { target, lasting: None });

hits!(Pause: target, for lasting);

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Pause;

    const NAME: &'static str = "freeze";
    const BLOCKS: Option<Layer> = Some(Layer::Scheduling);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.program(dice)?, lasting: Some(lasting) }));

    fn needs(_: &Pause) -> Vec<Capability> {
        vec![Capability::Freeze]
    }

    fn begin(_: &Pause, strike: &mut Strike<'_>) -> Begun {
        let site = &mut strike.site;
        let frozen = strike.members.iter().copied().filter(|&m| site.cluster.freeze(site.lab, m));
        let frozen: Vec<usize> = frozen.collect();
        let pauses = frozen.into_iter().map(|member| {
            let start = site.cluster.members[member].incarnation;
            Part::pause(member, move |site| match &site.cluster.members[member] {
                now if (now.incarnation, now.life) == (start, Life::Frozen) => site.cluster.thaw(site.lab, member),
                // It ended before it could go on: its turns never came.
                _ => 1,
            })
        });
        Begun::at_once("turns of tasks delayed", 0).with(pauses.collect())
    }
}
