//! The sets of a cache: how many pods each should have, has, and has ready.
//!
//! What is stored of them is read again when something was written, what runs when a container came or went.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Taint, Toleration};
use serde_json::Value;
use stormglass_kube::matching::taint::{NO_EXECUTE, NO_SCHEDULE, untolerated};
use stormglass_kube::store::{Object, Selection, Store};

use super::chain::is_ready;
use crate::base::SimTime;
use crate::deployment::kubernetes::{Container, Kubernetes, Node, Part};
use crate::erased;
use crate::oracle::cluster::SetTruth;
use crate::oracle::deadlines::{NOTICE, SHORT};
use crate::scenario::Scenario;

/// The sets of a cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sets {
    /// None if there is no such set.
    pub masters: Option<SetTruth>,
    /// None if there is no such set.
    pub workers: Option<SetTruth>,
    /// On nodes where they are counted.
    pub fuses: SetTruth,
    /// Whether there was a set of FUSE pods, and is none now.
    pub lacks_fuses: bool,
}

/// What the store says of the sets.
#[derive(Default)]
pub(crate) struct Stored {
    /// The store's decisive revision that this was read at.
    revision: u64,
    /// The machines' turns at the last look, and what it saw.
    last: Option<(u64, Sets)>,
    masters: Set,
    workers: Set,
    fuses: Set,
    had_fuses: bool,
    /// Pods that Kubernetes does not take for ready, whatever runs there: those of a node that was missed for a moment, say.
    unready: BTreeSet<String>,
    /// By node: whether Kubernetes takes it for well.
    ready: Vec<bool>,
    marked: Marked,
}

/// Pods that were seen unready since their node became NotReady. If one is ready again, its kubelet is back and has reported it
/// before the node.
#[derive(Default)]
struct Marked(BTreeSet<String>);

impl Marked {
    /// Takes the pods of the nodes that are not ready, each with whether it is ready itself.
    fn note<'p>(&mut self, pods: impl Iterator<Item = (&'p str, bool)>) {
        self.0 = pods.filter(|(pod, ready)| !ready || self.0.contains(*pod)).map(|(pod, _)| pod.to_owned()).collect();
    }
}

/// What the store says of one set.
#[derive(Default)]
struct Set {
    name: String,
    /// How many pods it wants and has, if there is such a set.
    numbers: Option<(u32, u32)>,
    /// By node: whether the set counts a pod there.
    chosen: Vec<bool>,
}

impl Stored {
    /// The sets as they are now.
    pub fn sets(&mut self, kubernetes: &Kubernetes, scenario: &Scenario, now: SimTime) -> Sets {
        kubernetes.server.look(|store| {
            if std::mem::replace(&mut self.revision, store.decisive_revision()) != store.decisive_revision() {
                self.read(store, kubernetes, scenario);
                self.last = None;
            }
        });
        let turns = kubernetes.nodes.iter().map(|node| node.machine.turns()).sum();
        if let Some((_, sets)) = self.last.filter(|(then, _)| *then == turns) {
            return sets;
        }
        let noticed = SimTime::ZERO + now.elapsed().saturating_sub(NOTICE + SHORT);
        // Pods that are ready, that ended unnoticed, and that are ready before their node.
        let running = |set: &Set, part: fn(&Part) -> bool| {
            let mut sum = (0, 0, 0);
            for (index, node) in kubernetes.nodes.iter().enumerate().filter(|(index, _)| set.chosen[*index]) {
                let well = self.ready[index];
                let counts = |pod: &str| {
                    is_of_set(pod, &set.name) && !self.unready.contains(pod) && (well || self.marked.0.contains(pod))
                };
                let (runs, ended) = running_on(node, part, counts, noticed);
                sum = if well { (sum.0 + runs, sum.1 + ended, sum.2) } else { (sum.0, sum.1, sum.2 + runs) };
            }
            sum
        };
        let truth = |set: &Set, part: fn(&Part) -> bool| {
            let ((desired, there), (ready, ended, early)) = (set.numbers?, running(set, part));
            Some(SetTruth { desired, there, ready, taken_for_ready: ready + ended + early })
        };
        let (fuses, _, early) = running(&self.fuses, |part| matches!(part, Part::Fuse));
        let sets = Sets {
            masters: truth(&self.masters, |part| matches!(part, Part::Master(..))),
            workers: truth(&self.workers, |part| matches!(part, Part::Worker(_))),
            fuses: SetTruth { ready: fuses, taken_for_ready: fuses + early, ..SetTruth::default() },
            lacks_fuses: self.had_fuses && self.fuses.numbers.is_none(),
        };
        // What is taken for ready changes with time alone.
        let known = |set: Option<SetTruth>| set.is_none_or(|set| set.ready == set.taken_for_ready);
        self.last = (known(sets.masters) && known(sets.workers)).then_some((turns, sets));
        sets
    }

    fn read(&mut self, store: &Store, kubernetes: &Kubernetes, scenario: &Scenario) {
        let meta = scenario.runtime.metadata();
        let flavor = scenario.runtime.flavor();
        let nodes = || kubernetes.nodes.iter().map(|node| node.machine.id.node.as_str());
        self.ready = nodes().map(|node| is_ready(store, node)).collect();
        let set = |name: String| {
            let daemons = store.find_word("daemonsets", &meta.namespace, &name);
            let chosen = nodes().map(|node| daemons.is_none_or(|set| is_chosen(store, node, set))).collect();
            Set { numbers: numbers(store, &meta.namespace, &name), name, chosen }
        };
        self.masters = set(flavor.master(&meta.name));
        self.workers = set(flavor.worker(&meta.name));
        self.fuses = set(flavor.fuse(&meta.name));
        self.had_fuses |= self.fuses.numbers.is_some();
        let all = Selection::default();
        let pods = store.kinds().by_word("pods").into_iter().flat_map(|kind| store.list(kind, &all));
        let pods: Vec<_> = pods.filter(|pod| pod.key.namespace == meta.namespace).collect();
        self.unready = pods.iter().filter(|pod| !pod.is_true("Ready")).map(|pod| pod.key.name.clone()).collect();
        let missed = |node: &str| nodes().zip(&self.ready).any(|(name, ready)| name == node && !ready);
        let pods = pods.iter().filter(|pod| pod.at("spec.nodeName").and_then(Value::as_str).is_some_and(missed));
        self.marked.note(pods.map(|pod| (pod.key.name.as_str(), pod.is_true("Ready"))));
    }
}

fn numbers(store: &Store, namespace: &str, name: &str) -> Option<(u32, u32)> {
    let field = |set: &Object, path: &str| set.at(path).and_then(Value::as_u64).unwrap_or(0) as u32;
    let there = pods(store, name);
    if let Some(set) = store.find_word("statefulsets", namespace, name) {
        return Some((field(set, "spec.replicas"), there));
    }
    let desired = field(store.find_word("daemonsets", namespace, name)?, "status.desiredNumberScheduled");
    // A pod that has to leave its node counts no more, and stays for as long as that node is dead.
    Some((desired, there.min(desired)))
}

fn pods(store: &Store, set: &str) -> u32 {
    let Some(kind) = store.kinds().by_word("pods") else { return 0 };
    store.list(kind, &Selection::default()).filter(|pod| is_of_set(&pod.key.name, set)).count() as u32
}

pub(super) fn is_of_set(pod: &str, set: &str) -> bool {
    pod.strip_prefix(set).and_then(|rest| rest.strip_prefix('-')).is_some_and(|rest| !rest.contains('-'))
}

/// How many of the pods that count run there, and how many did until `since` or later.
fn running_on(node: &Node, part: fn(&Part) -> bool, counts: impl Fn(&str) -> bool, since: SimTime) -> (u32, u32) {
    node.machine.containers(|all| {
        let recent = |c: &&Container| c.runs() || c.until.is_some_and(|until| until >= since);
        let own = all.iter().filter(recent).filter(|c| c.process.is_some() && part(&c.part));
        let own = own.filter(|c| counts(&c.spec.pod.name));
        let running = || own.clone().filter(|c| c.runs());
        let again = |pod: &&String| running().any(|c| c.spec.pod.name == **pod);
        // A pod may have ended more than once.
        let ended: BTreeSet<&String> =
            own.clone().filter(|c| !c.runs()).map(|c| &c.spec.pod.name).filter(|pod| !again(pod)).collect();
        (running().count() as u32, ended.len() as u32)
    })
}

/// Pods as a DaemonSet counts them: one that runs on where a taint keeps new ones away is misscheduled, and no more counted as ready.
fn is_chosen(store: &Store, node: &str, set: &Object) -> bool {
    let taints = store.find_word("nodes", "", node).and_then(|node| node.at("spec.taints")).cloned();
    let taints: Vec<Taint> = taints.and_then(|taints| erased::from_value(&taints).ok()).unwrap_or_default();
    // What the control plane puts on a node that is not well is tolerated by every DaemonSet.
    let foreign: Vec<Taint> =
        taints.into_iter().filter(|taint| !taint.key.starts_with("node.kubernetes.io/")).collect();
    if foreign.is_empty() {
        return true;
    }
    let tolerations = set.at("spec.template.spec.tolerations").cloned();
    let tolerations: Vec<Toleration> = tolerations.and_then(|all| erased::from_value(&all).ok()).unwrap_or_default();
    untolerated(&foreign, &tolerations, &[NO_SCHEDULE, NO_EXECUTE]).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_counts_before_its_node_only_if_it_was_marked_unready() {
        let mut marked = Marked::default();
        for (pods, want) in [
            (&[("a", true), ("unmarked", true)][..], &[][..]),
            (&[("a", false), ("unmarked", true)], &["a"]),
            (&[("a", true), ("unmarked", true)], &["a"]),
            // The node is ready, and then is missed again.
            (&[], &[]),
            (&[("a", true)], &[]),
        ] {
            marked.note(pods.iter().copied());
            assert!(marked.0.iter().eq(want), "{pods:?}");
        }
    }

    #[test]
    fn a_pod_is_of_the_set_that_its_name_begins_with() {
        for (pod, set, want) in [
            ("demo-master-0", "demo-master", true),
            ("demo-fuse-x7k2p", "demo-fuse", true),
            ("demo-master-0-0", "demo-master", false),
            ("demo-master0", "demo-master", false),
            ("demo-master", "demo-master", false),
            ("a-demo-master-0", "demo-master", false),
        ] {
            assert_eq!(is_of_set(pod, set), want, "{pod}");
            assert_eq!(pod.rsplit_once('-').is_some_and(|(own, _)| own == set), want, "{pod}");
        }
    }
}
