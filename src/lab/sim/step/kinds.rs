//! The registry of steps: every fault of the injector's registry, and the kinds that have a variant of `Detail`.

use std::sync::LazyLock;

use crate::harness::inject::kinds::{Entry, Hits, REGISTRY};

/// What a system must have for a kind of step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Hosts with processes, links and disks, which every system has.
    Hosts,
    /// The files and the programs of an image.
    Files,
    /// Servers or services with an image, outside of Kubernetes.
    Servers,
    /// Kubernetes.
    Cluster,
    /// Kubernetes with the real control plane, whose API pods can call.
    ControlPlane,
}

/// What a kind of step may name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Targets {
    /// A host or a pod.
    Host,
    /// Two hosts or pods.
    Link,
    /// A host, a pod, or a container as `POD/CONTAINER`.
    Container,
    /// A host or a node. A pod stands for its node.
    Machine,
    /// A node. A pod stands for its node.
    Node,
    /// As [`Self::Node`], or `all` nodes.
    Nodes,
    /// A pod.
    Pod,
    /// A set of pods, such as `statefulset/db`.
    Set,
    /// A node, a pod, a component of the control plane, or `all`.
    ApiClient,
    /// The step has no target.
    Nothing,
}

/// A kind of step.
#[derive(Debug)]
pub struct StepKind {
    /// Its key in plans and scenario files.
    pub name: &'static str,
    /// What a system must have for it.
    pub needs: Needs,
    /// What it may name.
    pub targets: Targets,
    /// The key of its duration; none if it acts at once.
    pub lasts: Option<&'static str>,
    /// What must happen to its target for it to have acted.
    pub effect: &'static str,
    /// Its entry in the injector's registry, if it has one.
    pub fault: Option<&'static Entry>,
}

const FOR: Option<&str> = Some("for");

const fn kind(
    name: &'static str,
    needs: Needs,
    targets: Targets,
    lasts: Option<&'static str>,
    effect: &'static str,
) -> StepKind {
    StepKind { name, needs, targets, lasts, effect, fault: None }
}

static ALL: LazyLock<Vec<StepKind>> = LazyLock::new(|| {
    let others = [
        kind("kill_at_disk_call", Needs::Hosts, Targets::Host, FOR, "a process must run"),
        kind("power_loss_at_disk_call", Needs::Hosts, Targets::Host, FOR, "a process must run"),
        kind("clock_step", Needs::Hosts, Targets::Host, None, "a program must run on the host"),
        kind("slow_cpu", Needs::Hosts, Targets::Host, FOR, "a program on the host must make a system call"),
        kind("snapshot_volumes", Needs::Hosts, Targets::Host, None, "the target must have a volume"),
        kind("restore_volumes", Needs::Hosts, Targets::Host, FOR, "the target must have a volume"),
        kind("flip_bit", Needs::Files, Targets::Container, None, "a file must have content"),
        kind("truncate", Needs::Files, Targets::Container, None, "a file must have content"),
        kind("run", Needs::Files, Targets::Container, None, "the command must start"),
        kind("admin", Needs::Files, Targets::Host, None, "the command must start"),
        kind("upgrade_image", Needs::Servers, Targets::Host, FOR, "the server must run from another image"),
        kind("kubectl", Needs::Cluster, Targets::Nothing, None, "the command must start"),
        kind("delete_pod", Needs::Cluster, Targets::Pod, None, "the pod must be deleted"),
        kind("out_of_memory", Needs::Files, Targets::Host, None, "a process must run"),
        kind("rolling_update", Needs::Cluster, Targets::Set, None, "a pod must be replaced"),
        kind("drain", Needs::Cluster, Targets::Node, FOR, "a pod must be evicted"),
        kind("taint", Needs::Cluster, Targets::Node, FOR, "a pod must be evicted, or a new pod kept off the node"),
        kind("api_fails", Needs::Cluster, Targets::ApiClient, FOR, "a request must be affected"),
        kind(
            "api_lags",
            Needs::ControlPlane,
            Targets::ApiClient,
            FOR,
            "the pod must read from the cache, or an event of a watch must be held",
        ),
        kind("watch_stall", Needs::ControlPlane, Targets::ApiClient, FOR, "an event of a watch must be held"),
        kind("attach_fails", Needs::Cluster, Targets::Nodes, FOR, "a disk must be attached or detached meanwhile"),
    ];
    REGISTRY.iter().map(StepKind::of_fault).chain(others).collect()
});

/// The steps that only the cache has, each with the reason and what other systems have in its place.
pub const CACHE_ONLY: [(&str, &str); 4] = [
    ("store_fails", "it needs a simulated under-store; aim `partition` or `kill` at the host of your store"),
    ("overwrite", "it needs a simulated under-store; change the file with `run`"),
    ("bit_rot", "it needs the cache's blocks; use `flip_bit`"),
    ("expect", "it needs the cache's state; use `checks`"),
];

impl StepKind {
    /// Every kind.
    pub fn all() -> &'static [Self] {
        &ALL
    }

    /// The kind with this key.
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|kind| kind.name == name)
    }

    /// A kind that is known to exist.
    pub(super) fn of(name: &str) -> &'static Self {
        Self::named(name).unwrap_or_else(|| panic!("`{name}` is not in the registry of steps"))
    }

    fn of_fault(entry: &'static Entry) -> Self {
        let (targets, effect) = match entry.hits {
            Hits::Process => (Targets::Host, "a process must run, and have work meanwhile if it is only paused"),
            Hits::Machine => (Targets::Machine, "a process must run"),
            Hits::Host => (Targets::Host, "a program on the host must be affected"),
            Hits::Disk => (Targets::Host, "a disk call must be affected"),
            Hits::Link => (Targets::Link, "the link must be in use meanwhile"),
        };
        Self { name: entry.name, needs: Needs::Hosts, targets, lasts: entry.lasts, effect, fault: Some(entry) }
    }

    /// The key of its target; none if it has no target.
    pub fn target_key(&self) -> Option<&'static str> {
        match self.targets {
            Targets::Nothing => None,
            Targets::Link => Some("from"),
            _ if self.name == "run" => Some("on"),
            _ => Some("target"),
        }
    }

    /// Whether it does harm by itself. A command or a snapshot is no evidence for a pass.
    pub fn is_fault(&self) -> bool {
        !["run", "admin", "kubectl", "snapshot_volumes"].contains(&self.name)
    }

    /// Whether a storm draws it only if the storm names it.
    pub fn is_on_request(&self) -> bool {
        self.fault.is_some_and(|fault| fault.on_request)
            || self.is_damage()
            || ["clock_step", "restore_volumes", "out_of_memory"].contains(&self.name)
    }

    /// Whether it damages a file. A storm draws such a kind only if it names that kind.
    pub fn is_damage(&self) -> bool {
        ["flip_bit", "truncate"].contains(&self.name)
    }
}
