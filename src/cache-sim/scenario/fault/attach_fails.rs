//! `attach_fails`: the cloud has trouble giving disks to nodes and taking them back.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kube::volume::cloud::AttachFailure;

use super::always;
use super::kind::{Draw, Syntax, hits};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::{Odds, Role, Span, Targets};

/// Failing disk attach and detach calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AttachFails {
    /// Target nodes.
    pub target: Targets,
    /// Failure mode.
    pub answers: AttachFailure,
    /// Probability that a request is affected.
    #[serde(default = "always")]
    pub odds: Odds,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(AttachFails: target, for lasting);

/// Disks move seldom: in a storm it lasts this long at least, or it would meet none.
const SHORTEST: Span = Span::secs(30);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = AttachFails;

    const NAME: &'static str = "attach_fails";
    const BLOCKS: Option<Layer> = Some(Layer::Service);
    const NEEDS_KUBERNETES: bool = true;
    const DRAW: Option<Draw<AttachFails>> = Some(|scene, dice, lasting| {
        let target = scene.nodes_with_volumes(dice)?;
        let answers = dice.pick(&AttachFailure::ALL).copied()?;
        let lasting = Some(Span(lasting.0.max(SHORTEST.0)));
        Some(AttachFails { target, answers, odds: Odds { num: 1, den: 1 << dice.below(2) }, lasting })
    });

    fn check(attach: &AttachFails, check: &mut FaultCheck<'_>) {
        let fine = check.only(&attach.target, Role::Node);
        check.field("target", fine, "disks are attached to nodes", "write nodes, node/0 or a node's name");
        check.odds("odds", attach.odds);
    }
}
