//! What people do to nodes: they keep pods away from them, and send away those that are there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Taint, Toleration};
use serde_json::{Value, json};
use stormglass_kube::clock;
use stormglass_kube::kind::ObjectKey;
use stormglass_kube::matching::taint::{NO_EXECUTE, tolerates};
use stormglass_kube::store::{Object, Part, Patch, Validation};

use super::{Kubernetes, objects_of};
use crate::base::SimTime;
use crate::erased;

/// Key of the taint that [`Barrier::Taint`] sets.
const MAINTENANCE: &str = "maintenance";

/// What keeps pods away from a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Barrier {
    /// `kubectl cordon`.
    Cordon,
    /// `kubectl taint node NAME maintenance:EFFECT`.
    Taint(&'static str),
}

/// The barriers that stand, by node, and how many want each: the first of them to go leaves it to the others.
#[derive(Debug, Default)]
pub(super) struct Barriers(BTreeMap<(usize, Barrier), u32>);

/// The note of a run in which a drain did not finish.
pub(crate) const DRAIN_HELD_UP: &str = "a PodDisruptionBudget held up a drain until the node was uncordoned";

/// The note of a run in which a taint left a master on its node.
pub(crate) const MASTER_NOT_EVICTED: &str =
    "a master tolerated a NoExecute taint until it was removed, and was not evicted";
/// The same for a worker.
pub(crate) const WORKER_NOT_EVICTED: &str =
    "a worker tolerated a NoExecute taint until it was removed, and was not evicted";

/// The masters and workers that tolerate a `NoExecute` taint.
#[derive(Debug, Default)]
pub(super) struct Tolerating {
    /// By tainted node, the pods that it had when the taint was set: their UIDs, and the note if they stay.
    pods: BTreeMap<usize, Vec<(String, &'static str)>>,
    /// For taints that have been removed.
    notes: Vec<&'static str>,
}

/// A drain that a disruption budget holds up.
pub(super) struct HeldDrain {
    retry_at: SimTime,
    refused: Vec<ObjectKey>,
}

/// How long `kubectl drain` waits before it retries an eviction that a budget refused.
const RETRY_AFTER: Duration = Duration::from_secs(5);

impl Kubernetes {
    /// Puts a barrier up. Gives whether it was not there.
    pub fn shut(&mut self, node: usize, barrier: Barrier) -> bool {
        let wanted = self.barriers.0.entry((node, barrier)).or_default();
        *wanted += 1;
        if *wanted > 1 {
            return false;
        }

        if barrier == Barrier::Taint(NO_EXECUTE) {
            let pods = self.tolerating_pods(node);
            self.tolerating.pods.insert(node, pods);
        }
        self.set(node, barrier, true)
    }

    /// Takes it away again, unless somebody else wants it.
    pub fn open(&mut self, node: usize, barrier: Barrier) {
        let Some(wanted) = self.barriers.0.get_mut(&(node, barrier)) else { return };
        *wanted -= 1;
        if *wanted == 0 {
            self.barriers.0.remove(&(node, barrier));
            self.set(node, barrier, false);

            if barrier == Barrier::Taint(NO_EXECUTE) {
                // The replacement of an evicted pod may be on the node again, with another UID.
                let before = self.tolerating.pods.remove(&node).unwrap_or_default();
                let stayed = self.tolerating_pods(node).into_iter().filter(|pod| before.contains(pod));
                self.tolerating.notes.extend(stayed.map(|(_, note)| note));
            }
        }
    }

    /// The masters and workers on a node that tolerate our `NoExecute` taint, at least for a while.
    fn tolerating_pods(&self, node: usize) -> Vec<(String, &'static str)> {
        let node = self.nodes[node].machine.id.node.as_str();
        let taint = Taint { key: MAINTENANCE.into(), effect: NO_EXECUTE.into(), ..Taint::default() };

        let mut found = Vec::new();
        for pod in self.objects("pods") {
            let note = match pod.labels().get("role") {
                Some(role) if role.ends_with("-master") => MASTER_NOT_EVICTED,
                Some(role) if role.ends_with("-worker") => WORKER_NOT_EVICTED,
                _ => continue,
            };
            if pod.is_deleting() || pod.at("spec.nodeName").and_then(Value::as_str) != Some(node) {
                continue;
            }

            let tolerations = pod.at("spec.tolerations").cloned().unwrap_or_default();
            let tolerations: Vec<Toleration> = erased::from_value(&tolerations).unwrap_or_default();
            if tolerations.iter().any(|toleration| tolerates(toleration, &taint)) {
                found.push((pod.uid().to_owned(), note));
            }
        }
        found
    }

    /// Whether a node has a pod that a taint could concern. The agents of Kubernetes run on each node, and do not count.
    pub(crate) fn has_residents(&self, node: usize) -> bool {
        let name = self.nodes[node].machine.id.node.as_str();
        let is_of_cache = |pod: &Object| {
            pod.at("spec.nodeName").and_then(Value::as_str) == Some(name) && pod.labels().contains_key("role")
        };
        !self.to_evict(node).is_empty() || self.objects("pods").iter().any(|pod| is_of_cache(pod))
    }

    /// Returns a function that says whether there is a pod which has no node now, or does not exist yet.
    pub(crate) fn await_newcomers(&self) -> impl Fn() -> bool + use<> {
        let mut placed = self.objects("pods");
        placed.retain(|pod| pod.at("spec.nodeName").is_some());
        let placed = BTreeSet::from_iter(placed.iter().map(|pod| pod.uid().to_owned()));

        let server = self.server.clone();
        move || objects_of(&server, "pods").iter().any(|pod| !placed.contains(pod.uid()))
    }

    /// Adds a note, once, if a taint has been removed that did not evict a master or a worker.
    pub(crate) fn note_tolerated_taints(&mut self, notes: &mut Vec<String>) {
        for note in self.tolerating.notes.drain(..) {
            if !notes.iter().any(|own| own == note) {
                notes.push(note.into());
            }
        }
    }

    fn set(&self, node: usize, barrier: Barrier, on: bool) -> bool {
        let key = ObjectKey { namespace: String::new(), name: self.nodes[node].machine.id.node.clone() };
        self.server.with_store(|store| {
            let Some(nodes) = store.kinds().by_word("nodes") else { return false };
            let Some(object) = store.find(nodes, &key) else { return false };
            let spec = match barrier {
                Barrier::Cordon => json!({ "unschedulable": on.then_some(true) }),
                Barrier::Taint(effect) => json!({ "taints": tainted(object, effect, on) }),
            };
            let patch = Patch::Merge(json!({ "spec": spec }));
            store.patch(nodes, &key, &patch, Part::Whole, Validation::Warn).is_ok()
        })
    }

    /// The pods that a drain has to evict: not those of DaemonSets, which would come right back.
    fn to_evict(&self, node: usize) -> Vec<ObjectKey> {
        let node = &self.nodes[node].machine.id.node;
        let leaves = |pod: &Object| {
            let owners = pod.meta.owner_references.iter().flatten();
            let here = pod.at("spec.nodeName").and_then(Value::as_str) == Some(node.as_str());
            here && !pod.is_deleting() && !owners.into_iter().any(|owner| owner.kind == "DaemonSet")
        };
        self.objects("pods").iter().filter(|pod| leaves(pod)).map(|pod| pod.key.clone()).collect()
    }

    /// Evicts the pods of a node that their disruption budgets can spare. Gives how many.
    pub fn evict(&self, node: usize) -> u64 {
        self.evict_pods(&self.to_evict(node))
    }

    fn evict_pods(&self, leaving: &[ObjectKey]) -> u64 {
        self.server.with_store(|store| {
            let Some(pods) = store.kinds().by_word("pods") else { return 0 };
            leaving.iter().filter(|key| store.evict(pods, key, &Value::Null, clock::now()).is_ok()).count() as u64
        })
    }

    /// Evicts now, and what is refused later, while the node is cordoned. Gives how many go now.
    pub(crate) fn drain(&mut self, node: usize, now: SimTime) -> u64 {
        let evicted = self.evict(node);
        self.retry_later(node, self.to_evict(node), now);
        evicted
    }

    fn retry_later(&mut self, node: usize, refused: Vec<ObjectKey>, now: SimTime) {
        if refused.is_empty() {
            self.drains.remove(&node);
        } else {
            self.drains.insert(node, HeldDrain { retry_at: now + RETRY_AFTER, refused });
        }
    }

    /// The pods that a drain still waits for. `kubectl drain` lists the pods once, so it spares a new pod that tolerates the cordon.
    fn still_refused(&self, node: usize) -> Vec<ObjectKey> {
        let mut pods = self.to_evict(node);
        pods.retain(|pod| self.drains.get(&node).is_some_and(|drain| drain.refused.contains(pod)));
        pods
    }

    /// Forgets the drains whose nodes were uncordoned before they were empty. Gives whether there was one.
    pub(crate) fn give_up_drains(&mut self) -> bool {
        let before = self.drains.len();
        self.drains.retain(|node, _| self.barriers.0.contains_key(&(*node, Barrier::Cordon)));
        self.drains.len() < before
    }

    /// Retries the drains that are due. Gives whether a pod was evicted.
    pub(crate) fn retry_drains(&mut self, now: SimTime) -> bool {
        let due: Vec<usize> =
            self.drains.iter().filter(|(_, drain)| drain.retry_at <= now).map(|(node, _)| *node).collect();

        let mut evicted = 0;
        for node in due {
            evicted += self.evict_pods(&self.still_refused(node));
            self.retry_later(node, self.still_refused(node), now);
        }
        evicted > 0
    }

    /// Keeps the containers of a pod from starting, or lets them start again.
    pub(crate) fn hold_pod(&self, uid: &str, held: bool) {
        self.nodes.iter().for_each(|node| node.machine.base.hold(uid, held));
    }
}

/// The node's taints with or without ours.
fn tainted(node: &Object, effect: &str, on: bool) -> Vec<Value> {
    let ours = |taint: &Value| taint["key"] == MAINTENANCE && taint["effect"] == effect;
    let before = node.at("spec.taints").and_then(Value::as_array).into_iter().flatten();
    let others = before.filter(|taint| !ours(taint)).cloned();
    others.chain(on.then(|| json!({ "key": MAINTENANCE, "effect": effect }))).collect()
}
