//! The released [`Fault`].
//!
//! Its list of variants is closed. A fault of the registry travels as a [`Fault::SnapshotVolumes`] of its targets, under a name that no
//! snapshot has: a NUL, its key, a space and its fields as JSON.

use std::fmt;

use super::same_format;
use crate::base::Stream;
use crate::cache::scenario::check::FaultCheck;
use crate::cache::scenario::fault::scene::Scene;
use crate::cache::scenario::fault::{
    self as own, ApiFails, AttachFails, BitRot, ClockJump, ConnectFails, Degrade, Direction, DiskError, DiskFull, Dns,
    Hits, Overwrite, Partition, Pause, ResetConnections, Restart, Stop, StoreFails, Taint, Terminate, VolumeImage,
    registered,
};
use crate::cache::scenario::{Span, Targets};
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Entry, REGISTRY};
use crate::world::engine::Capability;

/// Declares the enum, and converts each of its variants from and to the variant of the same name.
macro_rules! released {
    ($($(#[$doc:meta])* $variant:ident($fields:ty) = $name:literal,)+) => {
        /// One fault.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Fault {
            $($(#[$doc])* $variant($fields),)+
        }

        impl Fault {
            /// The keys of faults in a scenario file.
            pub const NAMES: [&'static str; 28] = [$($name),+];

            /// Its key in a scenario file.
            pub const fn name(&self) -> &'static str {
                if let Some(kind) = self.registered_kind() {
                    return kind.name;
                }
                match self {
                    $(Self::$variant(_) => $name,)+
                }
            }

            /// Whom it hits; for faults of links the `from` side.
            pub fn target(&self) -> &Targets {
                match self {
                    $(Self::$variant(fields) => fields.target(),)+
                }
            }

            /// For faults of links the `to` side, and which way.
            pub fn peers(&self) -> Option<(&Targets, Direction)> {
                match self {
                    $(Self::$variant(fields) => fields.peers(),)+
                }
            }
        }

        impl From<own::Fault> for Fault {
            fn from(fault: own::Fault) -> Self {
                match fault {
                    $(own::Fault::$variant(fields) => Self::$variant(fields),)+
                    own::Fault::Registered(fault) => fault.0.into(),
                }
            }
        }

        impl From<Fault> for own::Fault {
            fn from(fault: Fault) -> Self {
                if let Some(placed) = fault.registered() {
                    return placed.into();
                }
                match fault {
                    $(Fault::$variant(fields) => Self::$variant(fields),)+
                }
            }
        }
    };
}

released! {
    /// Kill a process, as `kill -9` does; the kernel resets its connections. Effective if it was running.
    Kill(Stop) = "kill",
    /// Cut a host's power: peers get no reset, and unsynced data may be lost. Effective if it was running.
    PowerLoss(Stop) = "power_loss",
    /// Send SIGTERM, then kill the process after its grace period. Effective if it was running.
    Terminate(Terminate) = "terminate",
    /// Pause a process, like a long garbage collection; its kernel still acknowledges TCP segments. Effective if it was
    /// running.
    Freeze(Pause) = "freeze",
    /// Resume a frozen process. Effective if it was frozen.
    Thaw(Targets) = "thaw",
    /// Restart a stopped process or host. Effective if it was down.
    Restart(Restart) = "restart",
    /// Partition the network between two groups. Effective if a segment was dropped.
    Partition(Partition) = "partition",
    /// Hold the traffic between two groups and deliver it when the fault ends. Effective if a segment was held.
    Hold(Partition) = "hold",
    /// Add latency or loss to links. Effective if a segment was delayed or dropped.
    Degrade(Degrade) = "degrade",
    /// Reset all connections between two groups at both ends. Effective if a connection existed.
    ResetConnections(ResetConnections) = "reset_connections",
    /// Fail new connections; established ones continue. Effective if a connection was attempted.
    ConnectFails(ConnectFails) = "connect_fails",
    /// Break or slow down a host's DNS resolver. Effective if it changed or delayed a lookup.
    Dns(Dns) = "dns",
    /// Inject errors into an under-store's responses. Effective if a response was affected.
    StoreFails(StoreFails) = "store_fails",
    /// Fill a disk: writes fail with ENOSPC. Effective if a write failed.
    DiskFull(DiskFull) = "disk_full",
    /// Fail disk calls with EIO. Effective if a call failed.
    DiskError(DiskError) = "disk_error",
    /// Stall all calls to a disk. Effective if a call waited.
    DiskStall(Pause) = "disk_stall",
    /// Flip one bit in stored cache blocks without updating their checksums. Effective if a block existed.
    BitRot(BitRot) = "bit_rot",
    /// Step a host's wall clock. Effective if the host was running.
    ClockJump(ClockJump) = "clock_jump",
    /// End faults: `all`, or those of the given hosts. Restarts nothing.
    Heal(Targets) = "heal",
    /// Delete the targets' pods, as `kubectl delete pod` does; their controllers recreate them. Kubernetes only.
    /// Effective if a pod was deleted.
    DeletePod(Targets) = "delete_pod",
    /// OOM-kill the target's process. Kubernetes only. Effective if a process was killed.
    OutOfMemory(Targets) = "out_of_memory",
    /// Take a crash-consistent snapshot of the targets' volumes. Effective if a volume existed.
    SnapshotVolumes(VolumeImage) = "snapshot_volumes",
    /// Restore the targets' volumes from a snapshot, even while a pod uses them; a host's process must be down.
    /// Effective if a volume's content changed.
    RestoreVolumes(VolumeImage) = "restore_volumes",
    /// Drain a node, as `kubectl drain` does, and uncordon it when the fault ends. Kubernetes only. Effective if a pod
    /// was evicted.
    Drain(Pause) = "drain",
    /// Taint a node. Kubernetes only. Effective if the node existed.
    Taint(Taint) = "taint",
    /// Replace files in an under-store without notifying the cache. Effective if a file was replaced.
    Overwrite(Overwrite) = "overwrite",
    /// Inject errors into the API server's responses to kubelets and controllers. Kubernetes only. Effective if a
    /// response was affected.
    ApiFails(ApiFails) = "api_fails",
    /// Fail the cloud's disk attach and detach calls. Kubernetes only. Effective if such a call was made.
    AttachFails(AttachFails) = "attach_fails",
}

same_format!(Fault, own::Fault);

impl From<Placed<Targets>> for Fault {
    fn from(fault: Placed<Targets>) -> Self {
        let name = format!("\0{} {}", fault.kind.name, fault.written());
        Self::SnapshotVolumes(VolumeImage { name, target: fault.target })
    }
}

impl Fault {
    pub(super) fn own(&self) -> own::Fault {
        self.clone().into()
    }

    /// Whether it ends or undoes other faults rather than being one.
    pub const fn is_remedy(&self) -> bool {
        matches!(self, Self::Thaw(_) | Self::Restart(_) | Self::Heal(_))
    }

    /// Whether it is meant to end the leadership of a leader that it hits.
    pub const fn ends_leadership(&self) -> bool {
        match self.registered_kind() {
            Some(kind) => registered::ends_leadership(kind),
            None => matches!(
                self,
                Self::Kill(_)
                    | Self::PowerLoss(_)
                    | Self::Terminate(_)
                    | Self::Freeze(_)
                    | Self::Partition(_)
                    | Self::DeletePod(_)
                    | Self::OutOfMemory(_)
            ),
        }
    }

    /// Whether it hits what only Kubernetes has.
    pub const fn needs_kubernetes(&self) -> bool {
        self.registered_kind().is_none()
            && matches!(
                self,
                Self::DeletePod(_)
                    | Self::OutOfMemory(_)
                    | Self::Drain(_)
                    | Self::Taint(_)
                    | Self::ApiFails(_)
                    | Self::AttachFails(_)
            )
    }

    /// How long it lasts, if the fault itself says so.
    pub fn lasting(&self) -> Option<Span> {
        self.own().lasting()
    }

    /// What an engine must be able to do.
    pub fn needs(&self) -> Vec<Capability> {
        self.own().needs()
    }

    /// Whether a disk under it takes no writes.
    pub fn refuses_writes(&self) -> bool {
        self.own().refuses_writes()
    }

    /// Refuses fields that make no sense.
    pub fn check(&self, check: &mut FaultCheck<'_>) {
        self.own().check(check);
    }

    /// The kinds that storms bring.
    pub fn in_storms() -> impl Iterator<Item = &'static str> {
        own::Fault::in_storms()
    }

    /// One of the kind `name`, as storms bring it.
    pub fn draw(name: &str, scene: &Scene, dice: &mut Stream, lasting: Span) -> Option<Self> {
        own::Fault::draw(name, scene, dice, lasting).map(Self::from)
    }

    /// The fault of the registry that it holds.
    fn registered(&self) -> Option<Placed<Targets>> {
        let Self::SnapshotVolumes(image) = self else { return None };
        let kind = self.registered_kind()?;
        let (_, fields) = image.name.split_once(' ')?;

        let mut fault = Placed::<Targets>::read(kind, serde_json::from_str(fields).ok()?).ok()?;
        fault.target.clone_from(&image.target);
        Some(fault)
    }

    /// Written with loops, because its callers are `const`.
    const fn registered_kind(&self) -> Option<&'static Entry> {
        let Self::SnapshotVolumes(image) = self else { return None };
        let [0, written @ ..] = image.name.as_bytes() else { return None };

        let mut kinds = REGISTRY;
        while let [kind, others @ ..] = kinds {
            if begins_with_word(written, kind.name.as_bytes()) {
                return Some(kind);
            }
            kinds = others;
        }
        None
    }
}

const fn begins_with_word(text: &[u8], word: &[u8]) -> bool {
    match (text, word) {
        ([b' ', ..], []) => true,
        ([first, rest @ ..], [wanted, word_rest @ ..]) => *first == *wanted && begins_with_word(rest, word_rest),
        _ => false,
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cache::scenario::Step;

    #[test]
    fn a_released_fault_answers_as_the_fault_that_it_stands_for() {
        let manual = include_str!("../../docs/reference/faults.md");
        let (_, scenario) = manual.split_once("```yaml\nname: each-fault").unwrap();
        let (_, steps) = scenario.split_once("```").unwrap().0.split_once("\nsteps:").unwrap();

        let others = "
  - attach_fails: {target: leader, answers: error}
  - thaw: leader
  - restart: leader
  - snapshot_volumes: {target: leader, name: old}
  - restore_volumes: {target: leader, name: old}
  - terminate: {target: leader, for: 1s}
  - clock_jump: {target: leader, seconds: 1}
";
        let steps: Vec<Step> = serde_saphyr::from_str(&format!("{steps}{others}")).unwrap();
        let faults: Vec<&own::Fault> = steps.iter().filter_map(Step::fault).collect();
        for name in own::Fault::keys() {
            assert!(faults.iter().any(|fault| fault.name() == name), "no sample of `{name}`");
        }

        for fault in faults {
            let released = Fault::from(fault.clone());

            assert_eq!(&released.own(), fault);
            assert_eq!(released.name(), fault.name());
            assert_eq!(released.is_remedy(), fault.is_remedy(), "{fault}");
            assert_eq!(released.ends_leadership(), fault.ends_leadership(), "{fault}");
            assert_eq!(released.needs_kubernetes(), fault.needs_kubernetes(), "{fault}");
            assert_eq!(json!(released), json!(fault));
        }
    }
}
