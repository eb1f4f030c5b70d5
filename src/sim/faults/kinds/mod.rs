//! The kinds of faults, a file each.
//!
//! Rule: each fault names its target, and ends after `for` or when a `heal` step (or the heal phase) removes it. A fault
//! that had no effect makes the run vacuous; what counts as an effect is said at each. A new one is a file here and a line in the
//! list below, from which the keys of scenario files, their schema and the storms follow.

mod kind;
mod short;

mod api_fails;
mod attach_fails;
mod bit_rot;
mod clock_jump;
mod connect_fails;
mod degrade;
mod delete_pod;
mod disk_error;
mod disk_full;
mod disk_stall;
mod dns;
mod drain;
mod freeze;
mod heal;
mod hold;
mod kill;
mod out_of_memory;
mod overwrite;
mod partition;
mod power_loss;
mod reset_connections;
mod restart;
mod restore_volumes;
mod snapshot_volumes;
mod store_fails;
mod taint;
mod terminate;
mod thaw;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use kind::{Draw, FaultKind, Hits};

pub use api_fails::ApiFails;
pub use attach_fails::AttachFails;
pub use bit_rot::BitRot;
pub use clock_jump::ClockJump;
pub use connect_fails::{ConnectFails, ConnectFailure};
pub use degrade::Degrade;
pub use disk_error::{DiskCall, DiskError};
pub use dns::{Dns, DnsFailure};
pub use freeze::Pause;
// The name that its fields had when no other fault shared them.
pub use freeze::Pause as DiskFull;
pub use kill::Stop;
pub use overwrite::Overwrite;
pub use partition::{Direction, Partition};
pub use reset_connections::ResetConnections;
pub use restart::Restart;
pub use snapshot_volumes::VolumeImage;
pub use store_fails::{StoreFails, StoreFailure};
pub use taint::{Taint, TaintEffect};
pub use terminate::Terminate;

use super::part::Begun;
use super::strike::Strike;
use crate::base::Stream;
use crate::oracle::fault_ledger::Layer;
use crate::sim::scenario::check::FaultCheck;
use crate::sim::scenario::{Odds, Span, Target, Targets};
use crate::sim::storm::Scene;
use crate::world::engine::Capability;

kind::registry! {
    /// End a process at once, as `kill -9` does: its kernel lives on and resets its connections. Acts if it ran.
    Kill(Stop) = kill,
    /// Cut the power of a host: peers hear nothing, what was not synced may be lost. Acts if it ran.
    PowerLoss(Stop) = power_loss,
    /// Ask a process to end and kill it after its grace. Acts if it ran.
    Terminate(Terminate) = terminate,
    /// Stop a process without telling it, as a long garbage collection does; its kernel goes on acknowledging. Acts if it ran.
    Freeze(Pause) = freeze,
    /// Let a frozen process go on. Acts if it was frozen.
    Thaw(Targets) = thaw,
    /// Start what was stopped again. Acts if it was down.
    Restart(Restart) = restart,
    /// Cut the network between two groups. Acts if it dropped a segment.
    Partition(Partition) = partition,
    /// Keep back what two groups send each other, and let all of it arrive at the end. Acts if it held a segment.
    Hold(Partition) = hold,
    /// Make links slow or lossy. Acts if it delayed or dropped a segment.
    Degrade(Degrade) = degrade,
    /// Reset all connections between two groups at both ends, as a middlebox that lost its state. Acts if there was one.
    ResetConnections(ResetConnections) = reset_connections,
    /// Let no new connections begin; those that stand go on. Acts if somebody tried to connect.
    ConnectFails(ConnectFails) = connect_fails,
    /// Break or slow down the resolver of a host. Acts if it changed what a lookup found, or when.
    Dns(Dns) = dns,
    /// Let an under-store answer badly. Acts if it spoiled an answer.
    StoreFails(StoreFails) = store_fails,
    /// Leave no space on a disk: writes fail with ENOSPC. Acts if a write failed.
    DiskFull(DiskFull) = disk_full,
    /// Make a disk answer with EIO. Acts if a call failed.
    DiskError(DiskError) = disk_error,
    /// Make a disk answer nothing. Acts if a call waited.
    DiskStall(Pause) = disk_stall,
    /// Flip one bit in cached blocks that are at rest, behind their checksums. Acts if a block was there.
    BitRot(BitRot) = bit_rot,
    /// Step a host's wall clock. Acts if the host ran.
    ClockJump(ClockJump) = clock_jump,
    /// End faults: `all`, or those of the given hosts. Restarts nothing.
    Heal(Targets) = heal,
    /// Deletes the pods of members, as `kubectl delete pod` does; whoever made them makes new ones. Kubernetes only.
    /// Effect: pods deleted.
    DeletePod(Targets) = delete_pod,
    /// The kernel kills a member's program for want of memory. Kubernetes only. Effect: processes killed.
    OutOfMemory(Targets) = out_of_memory,
    /// Take a snapshot of the volumes of members, as a crash leaves them. Kubernetes only. Acts if there was a volume.
    SnapshotVolumes(VolumeImage) = snapshot_volumes,
    /// Put the volumes of members back to a snapshot, a program that uses them or not. Kubernetes only. Acts if what a
    /// volume held was something else.
    RestoreVolumes(VolumeImage) = restore_volumes,
    /// Empty a node for maintenance, as `kubectl drain` does, and let pods come back when the fault ends. Kubernetes only. Acts if
    /// a pod had to go.
    Drain(Pause) = drain,
    /// Let a node repel pods that do not tolerate it. Kubernetes only. Acts if there was a node.
    Taint(Taint) = taint,
    /// Replace files in an under-store behind the cache's back. Acts if there was one.
    Overwrite(Overwrite) = overwrite,
    /// Let the API server answer kubelets and controllers badly. Kubernetes only. Acts if it spoiled an answer.
    ApiFails(ApiFails) = api_fails,
    /// Let the cloud fail to attach and detach disks. Kubernetes only. Acts if it was asked to.
    AttachFails(AttachFails) = attach_fails,
}

/// `kill leader`, `partition leader -> masters`, as reports print it.
impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.name(), self.target())?;
        if let Some((to, direction)) = self.peers() {
            let way = match direction {
                Direction::Both => "<->",
                Direction::In => "<-",
                Direction::Out => "->",
            };
            write!(f, " {way} {to}")?;
        }
        self.lasting().map_or(Ok(()), |span| write!(f, " for {span}"))
    }
}

/// All of them, unless the scenario says less.
const fn always() -> Odds {
    Odds::ALWAYS
}

/// All other hosts, unless the scenario says whom.
fn everyone() -> Targets {
    Targets(vec![Target::All])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_scenario_files_are_the_names() {
        let schema = schemars::schema_for!(Fault);
        let all = schema.get("oneOf").and_then(serde_json::Value::as_array).into_iter().flatten();
        let keys: Vec<&str> = all.filter_map(|one| one["required"][0].as_str()).collect();
        assert_eq!(keys, Fault::NAMES);
    }
}
