//! `disk_full`: a disk without space.

use super::Pause;
use super::kind::{Draw, FaultKind};
use crate::oracle::fault_ledger::Layer;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::world::disk::DiskFault;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Pause;

    const NAME: &'static str = "disk_full";
    const BLOCKS: Option<Layer> = Some(Layer::Disk);
    const DRAW: Option<Draw<Pause>> =
        Some(|scene, dice, lasting| Some(Pause { target: scene.disk(dice)?, lasting: Some(lasting) }));

    fn refuses_writes(_: &Pause) -> bool {
        true
    }

    fn begin(_: &Pause, strike: &mut Strike<'_>) -> Begun {
        Begun::later("writes refused", strike.on_disks(|| DiskFault::Full { free: 0 }))
    }
}
