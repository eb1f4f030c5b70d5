//! `api_fails`: the API server runs, and answers some hosts badly.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kube::apiserver::ApiFailure;

use super::kind::{Draw, Syntax, hits};
use super::{always, everyone};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::{Odds, Span, Targets};

/// Failing requests to the API server. Users' commands are not affected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiFails {
    /// Hosts whose requests fail. The whole control plane is one host.
    #[serde(default = "everyone")]
    pub target: Targets,
    /// Failure mode.
    pub answers: ApiFailure,
    /// Probability that a request is affected.
    #[serde(default = "always")]
    pub odds: Odds,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(ApiFails: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = ApiFails;

    const NAME: &'static str = "api_fails";
    const BLOCKS: Option<Layer> = Some(Layer::Service);
    const NEEDS_KUBERNETES: bool = true;
    const DRAW: Option<Draw<ApiFails>> = Some(|scene, dice, lasting| {
        let node = scene.node(dice)?;
        let target = if dice.ratio(1, 3) { node } else { everyone() };
        let answers = dice.pick(&ApiFailure::ALL).copied()?;
        Some(ApiFails { target, answers, odds: Odds { num: 1, den: 1 << dice.below(4) }, lasting: Some(lasting) })
    });

    fn check(api: &ApiFails, check: &mut FaultCheck<'_>) {
        check.odds("odds", api.odds);
    }
}
