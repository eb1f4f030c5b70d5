//! A node of the cluster: its host, its machine and its kubelet.

use stormglass_kube::kubelet::config::KubeletConfig;
use stormglass_kube::machine;

use super::Seen;
use super::machine::{Container, Machine, Part};
use crate::base::ProcessId;
use crate::rt::backend::BoxFuture;
use crate::rt::chan::watch;

/// A node.
pub struct Node {
    /// What it registers as.
    pub config: KubeletConfig,
    /// Its machine.
    pub machine: Machine,
    /// Its kubelet, while one was started.
    pub kubelet: Option<ProcessId>,
    /// Whether it has power.
    pub powered: bool,
    /// Becomes true when the node shuts down.
    pub shutdown: watch::Sender<bool>,
}

impl Node {
    /// The running container of the pod and part that are asked for, the latest start if there are several.
    pub fn running(&self, pod: impl Fn(&str) -> bool, part: impl Fn(&Part) -> bool) -> Option<Seen> {
        let own = |c: &&Container| c.runs() && part(&c.part) && pod(&c.spec.pod.name);
        self.machine.containers(|all| all.iter().rfind(own).map(Seen::of))
    }

    /// A kubelet for its next start.
    pub fn kubelet_program(&self) -> BoxFuture {
        machine::Machine(self.machine.clone()).kubelet(self.config.clone(), self.shutdown.subscribe())
    }
}
