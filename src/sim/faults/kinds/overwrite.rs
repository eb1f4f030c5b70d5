//! `overwrite`: somebody replaces files in an under-store, behind the cache's back.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, FaultKind, hits};
use super::short::{or_targets, target_alone};
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::check::FaultCheck;
use crate::sim::scenario::{Role, Targets};

/// Files that are replaced by a new version of the same length.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Overwrite {
    /// Target under-stores.
    pub target: Targets,
    /// Maximum number of files, picked by the seed. Default: all. Files written by the cache are not replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<u32>,
}

target_alone!(Overwrite, |target| Overwrite { target, files: None });

hits!(Overwrite: target);

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Overwrite;

    const NAME: &'static str = "overwrite";
    const DRAW: Option<Draw<Overwrite>> =
        Some(|scene, dice, _| Some(Overwrite { target: scene.seeded_store(dice)?, files: Some(1 << dice.below(2)) }));

    fn check(overwrite: &Overwrite, check: &mut FaultCheck<'_>) {
        let role = check.only(&overwrite.target, Role::UnderStore);
        check.field("target", role, "this is no under-store", "write under_store/0 or a name");
    }

    fn begin(overwrite: &Overwrite, strike: &mut Strike<'_>) -> Begun {
        let (cluster, chance) = (&*strike.site.cluster, &mut *strike.chance);
        let mut replaced = 0;
        for &member in strike.members {
            if let Some(server) = cluster.programs().server(&cluster.members[member].plan.name) {
                replaced += server.overwrite(overwrite.files, chance);
            } else if let Some(directory) = &cluster.directory {
                replaced += directory.open(strike.site.lab).overwrite(overwrite.files, chance);
            }
        }
        Begun::at_once("files replaced", replaced)
    }
}
