//! What each kind of fault does to the cluster, what of it must end, and how its effect is counted.

mod kubernetes;
mod network;
mod process;
mod storage;

use super::{Begun, Strike};
use crate::scenario::Fault;

pub(super) fn begin(fault: &Fault, strike: &mut Strike<'_>) -> Begun {
    match fault {
        Fault::Kill(fields) => process::kill(fields, strike),
        Fault::PowerLoss(fields) => process::power_loss(fields, strike),
        Fault::Terminate(fields) => process::terminate(fields, strike),
        Fault::Freeze(fields) => process::freeze(fields, strike),
        Fault::Thaw(fields) => process::thaw(fields, strike),
        Fault::Restart(fields) => process::restart(fields, strike),
        Fault::Heal(fields) => process::heal(fields, strike),
        Fault::ClockJump(fields) => process::clock_jump(fields, strike),
        Fault::OutOfMemory(fields) => process::out_of_memory(fields, strike),
        Fault::Partition(fields) => network::partition(fields, strike),
        Fault::Hold(fields) => network::hold(fields, strike),
        Fault::Degrade(fields) => network::degrade(fields, strike),
        Fault::ResetConnections(fields) => network::reset_connections(fields, strike),
        Fault::ConnectFails(fields) => network::connect_fails(fields, strike),
        Fault::Dns(fields) => network::dns(fields, strike),
        Fault::DiskFull(fields) => storage::disk_full(fields, strike),
        Fault::DiskError(fields) => storage::disk_error(fields, strike),
        Fault::DiskStall(fields) => storage::disk_stall(fields, strike),
        Fault::StoreFails(fields) => storage::store_fails(fields, strike),
        Fault::Overwrite(fields) => storage::overwrite(fields, strike),
        Fault::BitRot(fields) => storage::bit_rot(fields, strike),
        Fault::DeletePod(fields) => kubernetes::delete_pod(fields, strike),
        Fault::Drain(fields) => kubernetes::drain(fields, strike),
        Fault::Taint(fields) => kubernetes::taint(fields, strike),
        Fault::SnapshotVolumes(fields) => kubernetes::snapshot_volumes(fields, strike),
        Fault::RestoreVolumes(fields) => kubernetes::restore_volumes(fields, strike),
        Fault::ApiFails(fields) => kubernetes::api_fails(fields, strike),
        Fault::AttachFails(fields) => kubernetes::attach_fails(fields, strike),
    }
}
