//! `overwrite`: somebody replaces files in an under-store, behind the cache's back.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::short::{or_targets, target_alone};
use crate::scenario::check::FaultCheck;
use crate::scenario::{Role, Targets};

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

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Overwrite;

    const NAME: &'static str = "overwrite";
    const DRAW: Option<Draw<Overwrite>> =
        Some(|scene, dice, _| Some(Overwrite { target: scene.seeded_store(dice)?, files: Some(1 << dice.below(2)) }));

    fn check(overwrite: &Overwrite, check: &mut FaultCheck<'_>) {
        let role = check.only(&overwrite.target, Role::UnderStore);
        check.field("target", role, "this is no under-store", "write under_store/0 or a name");
    }
}
