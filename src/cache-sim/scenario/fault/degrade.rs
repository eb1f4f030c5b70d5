//! `degrade`: links are slow or lossy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene::{self, Scene};
use super::{Direction, everyone};
use crate::base::Stream;
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::check::FaultCheck;
use crate::scenario::{Burst, Latency, Odds};
use crate::scenario::{Span, Targets};

/// Links that are slow or lossy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Degrade {
    /// One side.
    pub from: Targets,
    /// The other side; all other hosts if not given.
    #[serde(default = "everyone")]
    pub to: Targets,
    /// Direction of the affected traffic.
    #[serde(default)]
    pub direction: Direction,
    /// One-way latency during the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Probability that a segment is lost and retransmitted by TCP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Odds>,
    /// Losses in bursts, on top of `loss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<Burst>,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

fn draw(scene: &Scene, dice: &mut Stream, lasting: Span) -> Option<Degrade> {
    let (from, to) = scene.link(dice)?;
    let odds = |num, den| Odds { num, den };
    let (latency, loss, burst) = match dice.below(4) {
        0 => (None, Some(odds(1, 1 << dice.range(1..=7))), None),
        1 => (None, None, Some(Burst { enter: odds(1, 100), exit: odds(1, 10) })),
        _ => (Some(scene::slowness(dice)), None, None),
    };
    Some(Degrade { from, to, direction: scene::direction(dice), latency, loss, burst, lasting: Some(lasting) })
}

hits!(Degrade: from -> to by direction, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Degrade;

    const NAME: &'static str = "degrade";
    const DRAW: Option<Draw<Degrade>> = Some(draw);

    fn check(links: &Degrade, check: &mut FaultCheck<'_>) {
        let fine = links.latency.is_some() || links.loss.is_some() || links.burst.is_some();
        check.whole(fine, "nothing gets worse", "add `latency`, `loss` or `burst`");
        check.latency("latency", links.latency.as_ref());
        check.burst("burst", links.burst.as_ref());
    }

    fn action(links: &Degrade) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::degrade::Degrade { latency: links.latency, loss: links.loss, burst: links.burst }))
    }
}
