//! `terminate`: a process is asked to end, and killed after its grace.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, FaultKind, hits};
use super::short::{or_targets, target_alone};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::{Begun, Part};
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::{Span, Targets};
use crate::sim::storm::scene;

/// A process that receives SIGTERM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Terminate {
    /// Target hosts.
    pub target: Targets,
    /// Grace period before it is killed. Default: 30 s, as in Kubernetes.
    #[serde(default = "grace")]
    pub grace: Span,
    /// Delay before it restarts. Default: it stays down until a `restart` step or the heal phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_after: Option<Span>,
}

/// Kubernetes' default.
const GRACE: Span = Span::secs(30);

const fn grace() -> Span {
    GRACE
}

target_alone!(Terminate, |target| Terminate { target, grace: GRACE, restart_after: None });

hits!(Terminate: target, for restart_after);

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Terminate;

    const NAME: &'static str = "terminate";
    const BLOCKS: Option<Layer> = Some(Layer::Process);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Terminate>> = Some(|scene, dice, lasting| {
        let grace = scene::whole(Span(dice.duration(Duration::ZERO, GRACE.0)));
        Some(Terminate { target: scene.program(dice)?, grace, restart_after: scene::back(dice, lasting) })
    });

    fn begin(stop: &Terminate, strike: &mut Strike<'_>) -> Begun {
        let site = &mut strike.site;
        let told = strike.members.iter().copied().filter(|&m| site.cluster.terminate(site.lab, m));
        let told: Vec<usize> = told.collect();
        let end = site.lab.now() + stop.grace.0;
        let graces = told.iter().map(|&member| {
            let start = site.cluster.members[member].incarnation;
            Part::for_good(member, Some(end), move |site| {
                if site.cluster.members[member].incarnation == start {
                    site.cluster.kill(site.lab, member);
                }
                0
            })
        });
        let graces: Vec<Part> = graces.collect();
        let after = stop.restart_after.map(|after| Span(after.0 + stop.grace.0));
        let restarts = strike.restarts(strike.members, after);
        Begun::at_once("processes told to end", told.len() as u64).with(graces).with(restarts)
    }
}
