//! Faults of a cluster, and storms of them.

use std::time::Duration;

use stormglass_guest::lab::sim::Fault;

use crate::Cluster;

/// A kind of fault that a storm of a cluster can inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// [`Cluster::delete_pod`].
    DeletePod,
    /// [`Cluster::drain`].
    Drain,
    /// [`Cluster::taint`].
    Taint,
    /// [`Cluster::rolling_update`].
    RollingUpdate,
    /// [`Sim::power_loss`](stormglass_guest::Sim::power_loss) of a node, and so of its pods.
    PowerLoss,
    /// [`Sim::kill`](stormglass_guest::Sim::kill) of a pod's containers.
    Kill,
    /// [`Sim::freeze`](stormglass_guest::Sim::freeze) of a pod's containers.
    Freeze,
    /// [`Sim::partition`](stormglass_guest::Sim::partition) between a pod and another, or a client.
    Partition,
    /// [`Cluster::restore_volumes`]. It loses acknowledged writes, so [`Cluster::storm`] leaves it out.
    RestoreVolumes,
}

/// Each kind with its name for the generator; restores last.
const KINDS: [(Kind, &str); 9] = [
    (Kind::DeletePod, "delete_pod"),
    (Kind::Drain, "drain"),
    (Kind::Taint, "taint"),
    (Kind::RollingUpdate, "rolling_update"),
    (Kind::PowerLoss, "power_loss"),
    (Kind::Kill, "kill"),
    (Kind::Freeze, "freeze"),
    (Kind::Partition, "partition"),
    (Kind::RestoreVolumes, "restore_volumes"),
];

impl<'s> Cluster<'s> {
    /// As [`Sim::steps`](crate::Sim::steps), with the steps of Kubernetes too, such as `taint` and `delete_pod`.
    #[track_caller]
    pub fn steps(&self, steps: &str) {
        self.sim.steps_with(steps, Some(self.inner.carrier()));
    }

    /// Starts a storm on the nodes and the pods. All faults end within `lasts`; pods may still move then. This call does not advance time.
    ///
    /// It draws the kinds of [`Kind`] but restores, and `clock_jump`, `disk_error`, `disk_full`, `disk_stall`, `reset_connections` and
    /// `terminate`. A container may exit or panic with the error of such a disk fault.
    pub fn full_storm(&self, lasts: Duration) {
        self.full_storm_without(&[], lasts);
    }

    /// As [`Self::full_storm`], without the kinds of these names, such as `"drain"` or `"clock_jump"`.
    pub fn full_storm_without(&self, names: &[&str], lasts: Duration) {
        self.inner.storm_without(self.sim, names, lasts);
    }

    /// As [`Self::full_storm`], with the kinds of these names only. It also knows `"restore_volumes"`, `"degrade"`, and the kinds that
    /// only [`Sim::storm_named`](stormglass_guest::Sim::storm_named) draws.
    pub fn storm_named(&self, names: &[&str], lasts: Duration) {
        self.sim.expect_kinds(names);
        self.inner.storm_named(self.sim, names, lasts);
    }

    /// As [`Self::full_storm`], with the kinds of [`Kind`] only.
    pub fn storm(&self, lasts: Duration) {
        self.inner.storm_named(self.sim, &KINDS.map(|(_, name)| name)[..KINDS.len() - 1], lasts);
    }

    /// A storm of these kinds only. Each seed uses a random subset of them.
    pub fn storm_of(&self, kinds: &[Kind], lasts: Duration) {
        let names: Vec<&str> = KINDS.iter().filter(|(kind, _)| kinds.contains(kind)).map(|(_, name)| *name).collect();
        self.storm_named(&names, lasts);
    }

    /// Deletes a pod, with its grace period. A pod outside the namespace `default` is `NAME.NAMESPACE`.
    pub fn delete_pod(&self, pod: &str) {
        self.inner.delete_pod(self.sim, pod);
    }

    /// `kubectl rollout restart` of a set such as `statefulset/kv`.
    pub fn rolling_update(&self, set: &str) {
        self.inner.rolling_update(self.sim, set);
    }

    /// Drains a node, within the PodDisruptionBudgets. It is uncordoned when the fault ends.
    pub fn drain(&self, node: &str) -> Fault<'s> {
        self.inner.drain(self.sim, node)
    }

    /// Taints a node with `NoExecute`, which evicts its pods at once, until the fault ends.
    pub fn taint(&self, node: &str) -> Fault<'s> {
        self.inner.taint(self.sim, node)
    }

    /// Takes a crash-consistent snapshot of a pod's claims now. When the fault ends, the containers that use them are killed and the
    /// snapshot is restored.
    pub fn restore_volumes(&self, pod: &str) -> Fault<'s> {
        self.inner.restore_volumes(self.sim, pod)
    }
}
