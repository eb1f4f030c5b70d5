//! `restart`: what was stopped starts again.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Syntax, hits};
use super::short::{or_targets, target_alone};
use crate::scenario::Targets;
use crate::world::engine::Capability;

/// A process or host to restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_targets)]
pub struct Restart {
    /// Target hosts.
    pub target: Targets,
    /// Restart with a new IP address, like a recreated pod; DNS is updated.
    #[serde(default)]
    pub new_address: bool,
}

target_alone!(Restart, |target| Restart { target, new_address: false });

hits!(Restart: target);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Restart;

    const NAME: &'static str = "restart";
    const REMEDY: bool = true;

    fn needs(restart: &Restart) -> Vec<Capability> {
        restart.new_address.then_some(Capability::NewAddress).into_iter().collect()
    }
}
