//! What a scenario can name of its deployment: the journal's port, the processes of the control plane, and the kinds of object.

use stormglass_kube::fluid;
use stormglass_kube::kind::Kinds;

use super::chaos;

/// Masters connect to masters here.
pub const JOURNAL_PORT: u16 = 26002;

/// A program of the control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// `kube-apiserver`.
    ApiServer,
    /// `kube-scheduler`.
    Scheduler,
    /// `kube-controller-manager`, volumes included.
    ControllerManager,
    /// The disk driver's controller.
    DiskController,
    /// The name server.
    Dns,
}

impl Component {
    /// All, in the order in which they are started.
    pub const ALL: [Self; 5] =
        [Self::ApiServer, Self::Scheduler, Self::ControllerManager, Self::DiskController, Self::Dns];

    /// Its process's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ApiServer => "kube-apiserver",
            Self::Scheduler => "kube-scheduler",
            Self::ControllerManager => "kube-controller-manager",
            Self::DiskController => "csi-disk-controller",
            Self::Dns => "coredns",
        }
    }
}

/// The kinds that a cluster knows: Kubernetes' own, Fluid's and Chaos Mesh's.
pub(crate) fn kinds() -> Kinds {
    let add = |kinds: Kinds, (kind, plural)| kinds.with_untyped(chaos::API_VERSION, kind, plural);
    chaos::KINDS.into_iter().fold(fluid::kinds(Kinds::builtin()), add)
}
