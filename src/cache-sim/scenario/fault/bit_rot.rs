//! `bit_rot`: one bit flips in cached blocks at rest, behind their checksums.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::short::{or_targets, target_alone};
use crate::scenario::check::FaultCheck;
use crate::scenario::{Role, Targets};

/// Bit flips in stored blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct BitRot {
    /// Hosts whose cached blocks are corrupted.
    pub target: Targets,
    /// How many blocks at most, picked by the seed; all if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<u32>,
}

target_alone!(BitRot, |target| BitRot { target, blocks: None });

hits!(BitRot: target);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = BitRot;

    const NAME: &'static str = "bit_rot";
    const DRAW: Option<Draw<BitRot>> = Some(|scene, dice, _| {
        let blocks = dice.ratio(3, 4).then(|| 1 << dice.below(4));
        Some(BitRot { target: scene.worker(dice)?, blocks })
    });

    fn check(rot: &BitRot, check: &mut FaultCheck<'_>) {
        let fine = check.only(&rot.target, Role::Worker);
        check.field("target", fine, "only workers hold blocks", "write worker, workers or worker/0");
    }
}
