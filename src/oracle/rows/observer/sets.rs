//! The sets of a cache: how many pods each should have, has, and has ready.
//!
//! What is stored of them is read again when something was written, what runs when a container came or went.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Taint, Toleration};
use serde_json::Value;

use super::chain::is_ready;
use crate::base::SimTime;
use crate::kube::matching::taint::{NO_EXECUTE, NO_SCHEDULE, untolerated};
use crate::kube::store::{Object, Selection, Store};
use crate::oracle::cluster::SetTruth;
use crate::sim::kubernetes::{Container, Kubernetes, Node, Part};
use crate::sim::scenario::Scenario;

/// How long kubelets take to notice that a container has ended, and to say so.
const NOTICED_WITHIN: Duration = Duration::from_secs(3);

/// The sets of a cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sets {
    /// None if there is no such set.
    pub masters: Option<SetTruth>,
    /// None if there is no such set.
    pub workers: Option<SetTruth>,
    /// On nodes where they are counted.
    pub fuses: SetTruth,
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
    /// Pods that Kubernetes does not take for ready, whatever runs there: those of a node that was missed for a moment, say.
    unready: BTreeSet<String>,
}

/// What the store says of one set.
#[derive(Default)]
struct Set {
    name: String,
    /// How many pods it wants and has, if there is such a set.
    numbers: Option<(u32, u32)>,
    /// By node: whether a pod of it that runs there counts.
    counted: Vec<bool>,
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
        let noticed = SimTime::ZERO + now.elapsed().saturating_sub(NOTICED_WITHIN);
        let running = |set: &Set, part: fn(&Part) -> bool| {
            let nodes = kubernetes.nodes.iter().zip(&set.counted).filter(|(_, counted)| **counted);
            let ready = nodes.map(|(node, _)| running_on(node, &set.name, part, &self.unready, noticed));
            ready.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
        };
        let truth = |set: &Set, part: fn(&Part) -> bool| {
            let ((desired, there), (ready, ended)) = (set.numbers?, running(set, part));
            Some(SetTruth { desired, there, ready, taken_for_ready: ready + ended })
        };
        let (fuses, _) = running(&self.fuses, |part| matches!(part, Part::Fuse));
        let sets = Sets {
            masters: truth(&self.masters, |part| matches!(part, Part::Master(..))),
            workers: truth(&self.workers, |part| matches!(part, Part::Worker(_))),
            fuses: SetTruth { ready: fuses, ..SetTruth::default() },
        };
        // What is taken for ready changes with time alone.
        let known = |set: Option<SetTruth>| set.is_none_or(|set| set.ready == set.taken_for_ready);
        self.last = Some((turns, sets)).filter(|_| known(sets.masters) && known(sets.workers));
        sets
    }

    fn read(&mut self, store: &Store, kubernetes: &Kubernetes, scenario: &Scenario) {
        let meta = scenario.runtime.metadata();
        let flavor = scenario.runtime.flavor();
        let nodes = || kubernetes.nodes.iter().map(|node| node.machine.id.node.as_str());
        // Kubernetes takes a node for well, and with it the pods that run there.
        let ready: Vec<bool> = nodes().map(|node| is_ready(store, node)).collect();
        let set = |name: String| {
            let daemons = store.find_word("daemonsets", &meta.namespace, &name);
            let counts = |(node, ready): (&str, &bool)| *ready && daemons.is_none_or(|set| is_chosen(store, node, set));
            let counted = nodes().zip(&ready).map(counts).collect();
            Set { numbers: numbers(store, &meta.namespace, &name), name, counted }
        };
        self.masters = set(flavor.master(&meta.name));
        self.workers = set(flavor.worker(&meta.name));
        self.fuses = set(flavor.fuse(&meta.name));
        let all = Selection::default();
        let pods = store.kinds().by_word("pods").into_iter().flat_map(|kind| store.list(kind, &all));
        let unready = pods.filter(|pod| pod.key.namespace == meta.namespace && !pod.is_true("Ready"));
        self.unready = unready.map(|pod| pod.key.name.clone()).collect();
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

fn is_of_set(pod: &str, set: &str) -> bool {
    pod.strip_prefix(set).and_then(|rest| rest.strip_prefix('-')).is_some_and(|rest| !rest.contains('-'))
}

/// How many pods of a set run there, and how many did until `since` or later.
fn running_on(
    node: &Node,
    set: &str,
    part: fn(&Part) -> bool,
    unready: &BTreeSet<String>,
    since: SimTime,
) -> (u32, u32) {
    node.machine.containers(|all| {
        let recent = |c: &&Container| c.runs() || c.until.is_some_and(|until| until >= since);
        let own = all.iter().filter(recent).filter(|c| c.process.is_some() && part(&c.part));
        let own = own.filter(|c| is_of_set(&c.spec.pod.name, set) && !unready.contains(&c.spec.pod.name));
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
    let taints: Vec<Taint> = taints.and_then(|taints| serde_json::from_value(taints).ok()).unwrap_or_default();
    // What the control plane puts on a node that is not well is tolerated by every DaemonSet.
    let foreign: Vec<Taint> =
        taints.into_iter().filter(|taint| !taint.key.starts_with("node.kubernetes.io/")).collect();
    if foreign.is_empty() {
        return true;
    }
    let tolerations = set.at("spec.template.spec.tolerations").cloned();
    let tolerations: Vec<Toleration> = tolerations.and_then(|all| serde_json::from_value(all).ok()).unwrap_or_default();
    untolerated(&foreign, &tolerations, &[NO_SCHEDULE, NO_EXECUTE]).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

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
