//! The faults of scenario files, a file each: its fields, their validation, and how storms draw it. A new kind goes into the harness's
//! registry, so that it reaches every system; `registered` reads it from there.
//!
//! Each fault names its target, and ends after `for`, at a `heal` step or in the heal phase. One without an effect makes the run vacuous.

mod kind;
pub(crate) mod registered;
pub(crate) mod scene;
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

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::de::{EnumAccess, Error, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

pub use kind::Hits;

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

use self::kind::Syntax;
use self::registered::Registered;
use self::scene::Scene;
use crate::base::Stream;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Action, Entry, Hits as Aims};
use crate::harness::inject::ledger::Cause;
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::{Odds, Span, Target, Targets};
use crate::world::engine::Capability;

kind::registry! {
    /// Kill a process, as `kill -9` does; the kernel resets its connections. Effective if it was running.
    Kill(Stop) = kill,
    /// Cut a host's power: peers get no reset, and unsynced data may be lost. Effective if it was running.
    PowerLoss(Stop) = power_loss,
    /// Send SIGTERM, then kill the process after its grace period. Effective if it was running.
    Terminate(Terminate) = terminate,
    /// Pause a process, like a long garbage collection; its kernel still acknowledges TCP segments. Effective if it was
    /// running.
    Freeze(Pause) = freeze,
    /// Resume a frozen process. Effective if it was frozen.
    Thaw(Targets) = thaw,
    /// Restart a stopped process or host. Effective if it was down.
    Restart(Restart) = restart,
    /// Partition the network between two groups. Effective if a segment was dropped.
    Partition(Partition) = partition,
    /// Hold the traffic between two groups and deliver it when the fault ends. Effective if a segment was held.
    Hold(Partition) = hold,
    /// Add latency or loss to links. Effective if a segment was delayed or dropped.
    Degrade(Degrade) = degrade,
    /// Reset all connections between two groups at both ends. Effective if a connection existed.
    ResetConnections(ResetConnections) = reset_connections,
    /// Fail new connections; established ones continue. Effective if a connection was attempted.
    ConnectFails(ConnectFails) = connect_fails,
    /// Break or slow down a host's DNS resolver. Effective if it changed or delayed a lookup.
    Dns(Dns) = dns,
    /// Inject errors into an under-store's responses. Effective if a response was affected.
    StoreFails(StoreFails) = store_fails,
    /// Fill a disk: writes fail with ENOSPC. Effective if a write failed.
    DiskFull(DiskFull) = disk_full,
    /// Fail disk calls with EIO. Effective if a call failed.
    DiskError(DiskError) = disk_error,
    /// Stall all calls to a disk. Effective if a call waited.
    DiskStall(Pause) = disk_stall,
    /// Flip one bit in stored cache blocks without updating their checksums. Effective if a block existed.
    BitRot(BitRot) = bit_rot,
    /// Step a host's wall clock. Effective if the host was running.
    ClockJump(ClockJump) = clock_jump,
    /// End faults: `all`, or those of the given hosts. Restarts nothing.
    Heal(Targets) = heal,
    /// Delete the targets' pods, as `kubectl delete pod` does; their controllers recreate them. Kubernetes only.
    /// Effective if a pod was deleted.
    DeletePod(Targets) = delete_pod,
    /// OOM-kill the target's process. Kubernetes only. Effective if a process was killed.
    OutOfMemory(Targets) = out_of_memory,
    /// Take a crash-consistent snapshot of the targets' volumes. Effective if a volume existed.
    SnapshotVolumes(VolumeImage) = snapshot_volumes,
    /// Restore the targets' volumes from a snapshot, even while a pod uses them; a host's process must be down.
    /// Effective if a volume's content changed.
    RestoreVolumes(VolumeImage) = restore_volumes,
    /// Drain a node, as `kubectl drain` does, and uncordon it when the fault ends. Kubernetes only. Effective if a pod
    /// was evicted.
    Drain(Pause) = drain,
    /// Taint a node. Kubernetes only. Effective if the node existed.
    Taint(Taint) = taint,
    /// Replace files in an under-store without notifying the cache. Effective if a file was replaced.
    Overwrite(Overwrite) = overwrite,
    /// Inject errors into the API server's responses to kubelets and controllers. Kubernetes only. Effective if a
    /// response was affected.
    ApiFails(ApiFails) = api_fails,
    /// Fail the cloud's disk attach and detach calls. Kubernetes only. Effective if such a call was made.
    AttachFails(AttachFails) = attach_fails,
}

/// For serde's errors.
static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| Fault::keys().collect());

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ByKey;

        impl<'de> Visitor<'de> for ByKey {
            type Value = Fault;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a fault, such as `kill: leader`")
            }

            fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Fault, A::Error> {
                let (key, fields) = data.variant::<String>()?;
                Fault::read(&key, fields)
            }
        }

        deserializer.deserialize_enum("Fault", &KEYS, ByKey)
    }
}

impl From<&Fault> for Cause {
    fn from(fault: &Fault) -> Self {
        Self::fault(fault.name(), fault)
    }
}

/// `kill leader`, `partition leader -> masters`, as reports print it.
impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.name(), self.target())?;
        if let Some((to, direction)) = self.link() {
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
        let (twice, once): (Vec<&str>, Vec<&str>) =
            keys.iter().partition(|key| ["clock_jump", "terminate"].contains(key));

        // Those two have a second spelling.
        assert_eq!(twice.len(), 4);
        assert_eq!(once, KEYS.iter().copied().filter(|key| !twice.contains(key)).collect::<Vec<_>>());
    }
}
