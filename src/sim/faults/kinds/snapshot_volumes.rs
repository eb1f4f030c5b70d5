//! `snapshot_volumes`: the cloud takes a snapshot of disks, as a crash leaves them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{FaultKind, hits};
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::Targets;

/// Volumes and a snapshot of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VolumeImage {
    /// Whose volumes: those of their pods, or of the pods they had last.
    pub target: Targets,
    /// What the snapshot is called. A second one of this name takes the place of the first.
    pub name: String,
}

hits!(VolumeImage: target);

/// What there is to know of it.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = VolumeImage;

    const NAME: &'static str = "snapshot_volumes";
    const NEEDS_KUBERNETES: bool = true;

    fn begin(image: &VolumeImage, strike: &mut Strike<'_>) -> Begun {
        let site = &mut strike.site;
        let taken = site.faults.images.take(site.lab, site.cluster, strike.members, &image.name);
        Begun::at_once("snapshots taken", taken)
    }
}
