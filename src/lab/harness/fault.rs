//! Faults on named hosts, as the steps of a plan.
//!
//! The keys and fields are those of the cache's scenario files, which can also name hosts by role.

use serde::{Deserialize, Serialize};

use super::link::{Direction, Latency};
use super::value::{Odds, Span};

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "a variant's doc covers its fields")]
pub enum Step {
    /// Time until the next step.
    Wait(Span),
    /// The steps after it belong to the test's next storm.
    NextStorm {},
    /// Kills the host's processes.
    Kill { target: String, restart_after: Span },
    /// Cuts the host's power.
    PowerLoss { target: String, restart_after: Span },
    /// Suspends the host's processes.
    Freeze {
        target: String,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Drops all traffic between two hosts; without `to`, between one host and all others.
    Partition {
        from: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<String>,
        #[serde(default, skip_serializing_if = "is_default")]
        direction: Direction,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Makes a link slow or lossy.
    Degrade {
        from: String,
        to: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        latency: Option<Latency>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        loss: Option<Odds>,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Resets the connections between two hosts.
    ResetConnections { from: String, to: String },
    /// Makes the host's disk hang.
    DiskStall {
        target: String,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Deletes a pod.
    DeletePod { target: String },
    /// Restarts the pods of a StatefulSet or a Deployment, one after the other.
    RollingUpdate { target: String },
    /// Drains a node, and uncordons it at the end.
    Drain {
        target: String,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Taints a node with `NoExecute`.
    Taint {
        target: String,
        #[serde(rename = "for")]
        lasting: Span,
    },
    /// Takes a snapshot of a pod's claims, and restores it at the end.
    RestoreVolumes {
        target: String,
        #[serde(rename = "for")]
        lasting: Span,
    },
}

fn is_default(direction: &Direction) -> bool {
    *direction == Direction::default()
}

impl Step {
    /// Whom the fault hits; of a link, the `from` side.
    pub const fn target(&self) -> Option<&String> {
        match self {
            Self::Kill { target, .. }
            | Self::PowerLoss { target, .. }
            | Self::Freeze { target, .. }
            | Self::Partition { from: target, .. }
            | Self::Degrade { from: target, .. }
            | Self::ResetConnections { from: target, .. }
            | Self::DiskStall { target, .. }
            | Self::DeletePod { target }
            | Self::RollingUpdate { target }
            | Self::Drain { target, .. }
            | Self::Taint { target, .. }
            | Self::RestoreVolumes { target, .. } => Some(target),
            Self::Wait(_) | Self::NextStorm {} => None,
        }
    }

    /// How long the fault lasts, if it is one that lasts.
    pub const fn lasting_mut(&mut self) -> Option<&mut Span> {
        match self {
            Self::Kill { restart_after: lasting, .. }
            | Self::PowerLoss { restart_after: lasting, .. }
            | Self::Freeze { lasting, .. }
            | Self::Partition { lasting, .. }
            | Self::Degrade { lasting, .. }
            | Self::DiskStall { lasting, .. }
            | Self::Drain { lasting, .. }
            | Self::Taint { lasting, .. }
            | Self::RestoreVolumes { lasting, .. } => Some(lasting),
            Self::Wait(_) | Self::NextStorm {} | Self::ResetConnections { .. } => None,
            Self::DeletePod { .. } | Self::RollingUpdate { .. } => None,
        }
    }
}
