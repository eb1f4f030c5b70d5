//! `taint`: a node repels pods, as by `kubectl taint node NAME maintenance:NoExecute`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::short::{or_targets, target_alone};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::{Span, Targets};

/// What a taint does to pods that do not tolerate it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaintEffect {
    /// New pods are not scheduled on the node.
    #[serde(alias = "NoSchedule")]
    NoSchedule,
    /// Running pods are evicted too.
    #[default]
    #[serde(alias = "NoExecute")]
    NoExecute,
}

/// Nodes with a taint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Taint {
    /// Target hosts.
    pub target: Targets,
    /// The taint's effect.
    #[serde(default)]
    pub effect: TaintEffect,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

target_alone!(Taint, |target| Taint { target, effect: TaintEffect::NoExecute, lasting: None });

hits!(Taint: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Taint;

    const NAME: &'static str = "taint";
    const BLOCKS: Option<Layer> = Some(Layer::Placement);
    const NEEDS_KUBERNETES: bool = true;
    const DRAW: Option<Draw<Taint>> = Some(|scene, dice, lasting| {
        let effect = if dice.ratio(1, 4) { TaintEffect::NoSchedule } else { TaintEffect::NoExecute };
        Some(Taint { target: scene.node(dice)?, effect, lasting: Some(lasting) })
    });

    fn check(taint: &Taint, check: &mut FaultCheck<'_>) {
        let fine = check.on_nodes(&taint.target);
        check.field(
            "target",
            fine,
            "only nodes have taints",
            "write node/0, a node's name, zone/NAME, or a master or worker for its node",
        );
    }
}
