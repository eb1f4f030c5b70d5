//! `restore_volumes`: disks are put back to a snapshot, used or not.

use super::VolumeImage;
use super::kind::FaultKind;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = VolumeImage;

    const NAME: &'static str = "restore_volumes";
    const NEEDS_KUBERNETES: bool = true;

    fn begin(image: &VolumeImage, strike: &mut Strike<'_>) -> Begun {
        let site = &mut strike.site;
        let restored = site.faults.images.restore(site.lab, site.cluster, strike.members, &image.name);
        Begun::at_once("volumes put back", restored)
    }
}
