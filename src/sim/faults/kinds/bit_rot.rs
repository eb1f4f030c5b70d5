//! `bit_rot`: one bit flips in cached blocks at rest, behind their checksums.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, FaultKind, hits};
use super::short::{or_targets, target_alone};
use crate::base::Stream;
use crate::oracle::Damage;
use crate::sim::cluster::block_files;
use crate::sim::faults::part::{Begun, Site};
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::check::FaultCheck;
use crate::sim::scenario::{Role, Targets};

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

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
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

    fn begin(rot: &BitRot, strike: &mut Strike<'_>) -> Begun {
        let (site, chance) = (&mut strike.site, &mut *strike.chance);
        let damage = strike.members.iter().flat_map(|&m| damage(site, m, rot.blocks, chance));
        let damage: Vec<Damage> = damage.collect();
        let blocks = damage.len() as u64;
        site.faults.rotten.extend(damage.iter().map(|damage| damage.block.file()));
        site.faults.damage.extend(damage);
        Begun::at_once("blocks damaged", blocks)
    }
}

/// Flips one bit in each of up to `most` cached blocks of a member (in all of them if not given). Gives what was damaged.
fn damage(site: &Site<'_>, member: usize, most: Option<u32>, chance: &mut Stream) -> Vec<Damage> {
    let mut files = block_files(site.lab, site.cluster, member);
    chance.shuffle(&mut files);
    files.truncate(most.map_or(usize::MAX, |n| n as usize));
    let mut damaged = Vec::new();
    for file in files {
        let offset = chance.range(file.payload.start..=file.payload.end.saturating_sub(1));
        let bit = 1 << chance.below(8);
        if site.lab.disks.rot(file.disk, &file.path, offset, bit).is_ok() {
            let worker = site.cluster.members[member].plan.name.clone();
            damaged.push(Damage { worker, block: file.block, at: site.lab.now() });
        }
    }
    damaged
}
