//! `snapshot_volumes`: a snapshot of disks, as a crash leaves them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Syntax, hits};
use crate::scenario::Targets;

/// Volumes and a snapshot of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VolumeImage {
    /// Members whose current or last pod's volumes are used; without Kubernetes, masters or workers with their own disks.
    pub target: Targets,
    /// Snapshot name. A later snapshot with the same name replaces it.
    pub name: String,
}

hits!(VolumeImage: target);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = VolumeImage;

    const NAME: &'static str = "snapshot_volumes";
}
