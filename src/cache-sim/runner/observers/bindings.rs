//! The scheduler's choices, with everything that they had to respect at that moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use stormglass_kube::apiserver::ApiFailure;
use stormglass_kube::client::ClientConfig;
use stormglass_kube::compiled::Compiled;
use stormglass_kube::kind::ObjectKey;
use stormglass_kube::store::{Change, Object, Selection, Store};

use crate::base::SimTime;
use crate::deployment::cluster::Cluster;
use crate::deployment::kubernetes::{Component, Kubernetes};
use crate::oracle::cluster::Placement;
use crate::oracle::deadlines::IN_FLIGHT;
use crate::runner::observers::rows::chain::{failed_plane, missing};

/// Objects of one kind as their type, decoded once a version.
struct Typed<T>(BTreeMap<ObjectKey, (u64, Arc<T>)>);

impl<T> Default for Typed<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Compiled> Typed<T> {
    /// All that there are now, by namespace and name.
    fn all(&mut self, store: &Store, word: &str) -> Vec<Arc<T>> {
        let Some(kind) = store.kinds().by_word(word) else { return Vec::new() };
        let mut known = std::mem::take(&mut self.0);
        for object in store.list(kind, &Selection::default()) {
            let same = known.remove(&object.key).filter(|(version, _)| *version == object.version);
            if let Some(one) = same.or_else(|| Some((object.version, T::from_json(object.json())?))) {
                self.0.insert(object.key.clone(), one);
            }
        }
        self.0.values().map(|(_, one)| one.clone()).collect()
    }
}

/// What the scheduler looks at.
#[derive(Default)]
struct Seen {
    nodes: Typed<Node>,
    pods: Typed<Pod>,
    claims: Typed<PersistentVolumeClaim>,
    volumes: Typed<PersistentVolume>,
}

/// All bindings.
#[derive(Default)]
pub(crate) struct Bindings {
    all: Vec<Placement>,
    pods: u64,
    /// When each pod that waits for a node was first seen, by uid.
    created: BTreeMap<String, SimTime>,
    seen: Seen,
    /// Nodes as they were seen last, and when what the scheduler looks at last changed.
    nodes: BTreeMap<String, Arc<Object>>,
    settled: SimTime,
    /// Whether the API server or the scheduler was away at the last look.
    away: bool,
    /// How often its watches or bindings may have been held up until then.
    held_up: u64,
}

fn node_of(object: &Object) -> Option<&str> {
    object.at("spec")?.get("nodeName")?.as_str().filter(|name| !name.is_empty())
}

impl Bindings {
    /// Notes the pods that got a node since the last look.
    pub fn look(&mut self, cluster: &Cluster, kubernetes: &Kubernetes, now: SimTime) {
        let away = missing(cluster, &[Component::ApiServer, Component::Scheduler]).is_some();
        let back = std::mem::replace(&mut self.away, away) && !away;
        let held_up = failed_plane(kubernetes, &[ApiFailure::Expired, ApiFailure::Error, ApiFailure::Slow]);
        if std::mem::replace(&mut self.held_up, held_up) != held_up || back {
            // Until then the scheduler may not have listed again: its informers wait for up to twice their back-off.
            self.settled = self.settled.max(now + 2 * ClientConfig::default().relist_backoff_max);
        }
        kubernetes.server.look(|store| {
            self.look_at_nodes(store, now);
            let Some(pods) = store.kinds().by_word("pods") else { return };
            let since = std::mem::replace(&mut self.pods, store.revision());
            let Ok(events) = store.events_after(pods, since) else { return };
            let (mut bound, mut moved) = (Vec::new(), false);
            for event in events {
                // A pod that named its node when it was made is nobody's choice.
                let waited = event.previous.as_ref().is_some_and(|pod| node_of(pod).is_none());
                let after = node_of(&event.object);
                if event.change != Change::Deleted && waited && after.is_some() {
                    bound.extend(Pod::from_json(event.object.json()));
                }
                if event.change == Change::Added && after.is_none() {
                    self.created.insert(event.object.uid().to_owned(), now);
                }
                moved |= event.change == Change::Deleted && after.is_some();
            }
            let placed: Vec<_> = bound.iter().filter_map(|pod| self.placement(store, pod, now)).collect();
            if !placed.is_empty() || moved {
                self.settled = self.settled.max(now);
            }
            self.all.extend(placed);
        });
    }

    fn look_at_nodes(&mut self, store: &Store, now: SimTime) {
        let Some(kind) = store.kinds().by_word("nodes") else { return };
        for node in store.list(kind, &Selection::default()) {
            let before = self.nodes.get(&node.key.name);
            if before.is_some_and(|before| before.version == node.version) {
                continue;
            }
            let same = |before: &Arc<Object>| before.at("spec") == node.at("spec") && before.labels() == node.labels();
            if !before.is_some_and(same) {
                self.settled = self.settled.max(now);
            }
            self.nodes.insert(node.key.name.clone(), node.clone());
        }
    }

    fn placement(&mut self, store: &Store, pod: &Pod, now: SimTime) -> Option<Placement> {
        let nodes = self.seen.nodes.all(store, "nodes").into_iter();
        let nodes: BTreeMap<String, Arc<Node>> =
            nodes.filter_map(|node| Some((node.metadata.name.clone()?, node))).collect();
        let spec = pod.spec.as_ref()?;
        let node = nodes.get(spec.node_name.as_ref()?)?;
        let claimed = spec.volumes.iter().flatten().filter_map(|v| v.persistent_volume_claim.as_ref());
        let claims: Vec<&str> = claimed.map(|claim| claim.claim_name.as_str()).collect();
        let namespace = &pod.metadata.namespace;
        let existing = self.seen.claims.all(store, "persistentvolumeclaims");
        let bound: Vec<&String> = existing
            .iter()
            .filter(|claim| claim.metadata.namespace == *namespace)
            .filter(|claim| claims.contains(&claim.metadata.name.as_deref().unwrap_or_default()))
            .filter_map(|claim| claim.spec.as_ref()?.volume_name.as_ref())
            .collect();
        let existing = self.seen.volumes.all(store, "persistentvolumes");
        let named =
            |volume: &&PersistentVolume| volume.metadata.name.as_ref().is_some_and(|name| bound.contains(&name));
        let volumes: Vec<&PersistentVolume> = existing.iter().map(|volume| &**volume).filter(named).collect();
        let decided = if claims.is_empty() { now } else { SimTime::ZERO + now.elapsed().saturating_sub(IN_FLIGHT) };
        let created = pod.metadata.uid.as_ref().and_then(|uid| self.created.remove(uid));
        let decided = decided.max(created.unwrap_or_default());
        let pods = self.seen.pods.all(store, "pods");
        let others: Vec<(&Pod, &Node)> = pods
            .iter()
            .filter(|other| other.metadata.uid != pod.metadata.uid && !ended(other))
            .filter_map(|other| Some((&**other, &**nodes.get(other.spec.as_ref()?.node_name.as_ref()?)?)))
            .collect();
        Some(Placement::of((decided, self.settled), pod, node, &volumes, &others))
    }

    /// All of them.
    pub fn told(self) -> Vec<Placement> {
        self.all
    }
}

fn ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}
