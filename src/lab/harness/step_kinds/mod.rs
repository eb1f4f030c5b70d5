//! The kinds of step. `table` has every property of each kind, and no property has a default.
//!
//! Other code asks for a property, and keeps no list of names. A test in `tests/it/tidy/` refuses such a list.

mod properties;
mod table;

pub use self::properties::{Class, InCache, OnDisk, OnLink, OnProcess, Properties, Weight};
pub use self::table::CACHE_ONLY;
use self::table::TABLE;
use super::inject::kinds::{Entry, Hits, REGISTRY};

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

/// Which storms draw a kind of step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drawn {
    /// Each storm on a system that has the kind.
    ByDefault,
    /// Only a storm that names the kind.
    OnRequest,
    /// No storm draws it by this name.
    Never,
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
    /// Which storms draw it.
    pub drawn: Drawn,
    /// What must happen to its target for it to have acted.
    pub effect: &'static str,
    /// Its entry in the injector's registry, if it has one.
    pub fault: Option<&'static Entry>,
    /// What it does, and how storms and oracles treat it.
    pub properties: Properties,
}

/// A step that only the cache has.
#[derive(Debug)]
pub struct CacheOnly {
    /// Its key in scenario files.
    pub name: &'static str,
    /// Whether it is over as soon as it has acted.
    pub is_instant: bool,
    /// Why other systems lack it, and what they have in its place.
    pub refusal: &'static str,
}

// A fault of the injector does not compile without its row.
const _: () = {
    let mut index = 0;
    while index < REGISTRY.len() {
        let has_row = index < TABLE.len() && is_same_name(TABLE[index].name, REGISTRY[index].name);
        assert!(has_row, "step_kinds/table.rs must begin with a row for each fault of the injector, in the same order");
        index += 1;
    }
};

/// `==` does not work in a constant.
const fn is_same_name(left: &str, right: &str) -> bool {
    left.as_bytes().eq_ignore_ascii_case(right.as_bytes())
}

impl StepKind {
    /// Every kind.
    pub fn all() -> &'static [Self] {
        TABLE
    }

    /// The kind with this key.
    pub fn named(name: &str) -> Option<&'static Self> {
        TABLE.iter().find(|kind| kind.name == name)
    }

    /// The kind with this key, or the kind of which this name is a form, as `isolate` is a form of `partition`.
    pub fn of_any_form(name: &str) -> Option<&'static Self> {
        TABLE.iter().find(|kind| kind.name == name || kind.properties.forms.contains(&name))
    }

    /// The name of the kind that has this form. Any other name stays as it is.
    pub fn name_of_form(name: &str) -> &str {
        Self::of_any_form(name).map_or(name, |kind| kind.name)
    }

    /// A kind that is known to exist.
    pub(crate) fn of(name: &str) -> &'static Self {
        Self::named(name).unwrap_or_else(|| panic!("`{name}` is not in the registry of steps"))
    }

    /// The row of a fault of the injector. The trait `Kind` has the first of its properties.
    const fn of_injector(name: &str, properties: Properties) -> Self {
        let mut index = 0;
        while !is_same_name(REGISTRY[index].name, name) {
            index += 1;
        }
        let entry = &REGISTRY[index];

        let (targets, effect) = match entry.hits {
            Hits::Process => (Targets::Host, "a process must run, and have work meanwhile if it is only paused"),
            Hits::Machine => (Targets::Machine, "a process must run"),
            Hits::Host => (Targets::Host, "a program on the host must be affected"),
            Hits::Disk => (Targets::Host, "a disk call must be affected"),
            Hits::Link => (Targets::Link, "the link must be in use meanwhile"),
        };
        Self {
            name: entry.name,
            needs: Needs::Hosts,
            targets,
            lasts: entry.lasts,
            drawn: if entry.on_request { Drawn::OnRequest } else { Drawn::ByDefault },
            effect,
            fault: Some(entry),
            properties,
        }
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
    pub const fn is_fault(&self) -> bool {
        !matches!(self.properties.class, Class::Harmless)
    }

    /// Whether a storm draws it only if the storm names it.
    pub const fn is_on_request(&self) -> bool {
        matches!(self.drawn, Drawn::OnRequest)
    }

    /// Whether only a scenario of executables draws it, beside the kinds of its storm on hosts or on pods.
    pub const fn is_drawn_by_scenario(&self) -> bool {
        let damages_file = matches!(self.properties.disk, OnDisk::DamagesFile);
        damages_file || self.is_on_request() && matches!(self.needs, Needs::Servers)
    }

    /// Whether it ends all processes of its target between two of their steps.
    pub const fn is_crash(&self) -> bool {
        matches!(self.properties.process, OnProcess::Kills | OnProcess::CutsPower)
    }
}

/// Whether the kind with this name is a crash; see [`StepKind::is_crash`].
pub(crate) fn is_crash(name: &str) -> bool {
    StepKind::named(name).is_some_and(StepKind::is_crash)
}
