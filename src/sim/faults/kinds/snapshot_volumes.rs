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
    /// Members whose current or last pod's volumes are used.
    pub target: Targets,
    /// Snapshot name. A later snapshot with the same name replaces it.
    pub name: String,
}

hits!(VolumeImage: target);

/// The registry entry of this fault.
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
