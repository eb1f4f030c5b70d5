//! Tells the API server what pods have come to, and deletes those that are done.
//!
//! Upstream's status manager: one update at a time, the newest status of a pod only, patched under the pod's uid so that a
//! namesake is never written. Rules: an object is deleted only after its last status was told; and what the API server shows
//! is made right for as long as it differs, whether a word did not get through or somebody else wrote over it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use k8s_openapi::api::core::v1::{Pod, PodStatus};
use kube::core::params::{DeleteParams, Preconditions};
use serde_json::{Value, json};

use super::pod::status::OWN_CONDITIONS;
use crate::base::lock;
use crate::client::{ApiError, Client, Patch};
use crate::rt::chan::Notify;
use crate::rt::time::{Duration, Instant, sleep_until};
use crate::rt::{Either, select2};
use crate::runtime::PodId;

#[derive(Debug, Clone)]
struct Entry {
    id: PodId,
    status: PodStatus,
    told: bool,
    delete: bool,
}

#[derive(Default)]
struct State {
    pods: BTreeMap<String, Entry>,
    /// Uids with something to tell, in order of asking.
    queue: VecDeque<String>,
    /// Uids of which the API server does not show what it was told, or was to be told: their turn comes with the next round.
    open: BTreeSet<String>,
}

/// Pods' statuses. Clones share them.
#[derive(Clone, Default)]
pub struct PodStatuses {
    state: Arc<Mutex<State>>,
    bell: Arc<Notify>,
}

impl PodStatuses {
    /// A pod's status. Nothing happens if it is as it was.
    pub fn set(&self, id: &PodId, status: &PodStatus) {
        let mut state = lock(&self.state);
        let new = || Entry { id: id.clone(), status: PodStatus::default(), told: true, delete: false };
        let entry = state.pods.entry(id.uid.clone()).or_insert_with(new);
        if entry.status != *status {
            entry.status = status.clone();
            entry.told = false;
            self.ask(&mut state, &id.uid);
        }
    }

    /// The status that the API server has already: it need not be told again.
    pub fn known(&self, id: &PodId, status: &PodStatus) {
        let entry = Entry { id: id.clone(), status: status.clone(), told: true, delete: false };
        lock(&self.state).pods.insert(id.uid.clone(), entry);
    }

    /// What the API server shows of a pod. The node lifecycle controller, for one, writes over it while a node is silent.
    pub fn seen(&self, pod: &Pod) {
        let Some(uid) = &pod.metadata.uid else { return };
        let mut state = lock(&self.state);
        let Some(entry) = state.pods.get(uid) else { return };
        if !pod.status.as_ref().is_some_and(|shown| shows(shown, &entry.status)) {
            state.open.insert(uid.clone());
            self.bell.notify_one();
        } else if !entry.delete {
            state.open.remove(uid);
        }
    }

    /// Nothing of the pod is left on the node: its object can go.
    pub fn delete(&self, uid: &str) {
        let mut state = lock(&self.state);
        if let Some(entry) = state.pods.get_mut(uid) {
            entry.delete = true;
            self.ask(&mut state, uid);
        }
    }

    /// The pod's object is gone.
    pub fn forget(&self, uid: &str) {
        let mut state = lock(&self.state);
        state.pods.remove(uid);
        state.open.remove(uid);
    }

    fn ask(&self, state: &mut State, uid: &str) {
        if !state.queue.iter().any(|queued| queued == uid) {
            state.queue.push_back(uid.to_owned());
        }
        self.bell.notify_one();
    }

    /// The next pod with something to tell.
    fn next(&self) -> Option<Entry> {
        let mut state = lock(&self.state);
        while let Some(uid) = state.queue.pop_front() {
            if let Some(entry) = state.pods.get(&uid) {
                return Some(entry.clone());
            }
        }
        None
    }

    /// What stayed open is told again.
    fn next_round(&self) {
        let mut state = lock(&self.state);
        for uid in std::mem::take(&mut state.open) {
            if let Some(entry) = state.pods.get_mut(&uid) {
                entry.told = false;
                self.ask(&mut state, &uid);
            }
        }
    }

    /// Tells, for ever: news at once, and every `period` what is still open (`syncBatch`).
    pub async fn run(self, client: Client, period: Duration) {
        let mut round = Instant::now();
        loop {
            if let Some(entry) = self.next() {
                self.tell_or_note(&client, &entry).await;
                continue;
            }
            if lock(&self.state).open.is_empty() {
                self.bell.notified().await;
                continue;
            }
            while round <= Instant::now() {
                round += period;
            }
            if let Either::Right(()) = select2(self.bell.notified(), sleep_until(round)).await {
                self.next_round();
            }
        }
    }

    async fn tell_or_note(&self, client: &Client, entry: &Entry) {
        let Err(error) = self.tell(client, entry).await else { return };
        tracing::debug!(pod = %entry.id, %error, "a pod's status is not told");
        if error.is_not_found() || error.is_conflict() {
            // Gone, or another pod of that name: there is nobody to tell.
            self.forget(&entry.id.uid);
        } else {
            lock(&self.state).open.insert(entry.id.uid.clone());
        }
    }

    async fn tell(&self, client: &Client, entry: &Entry) -> Result<(), ApiError> {
        let PodId { namespace, name, uid } = &entry.id;
        if !entry.told {
            client.patch_status::<Pod>(namespace, name, &Patch::Strategic(patch(uid, &entry.status))).await?;
            let mut state = lock(&self.state);
            if let Some(now) = state.pods.get_mut(uid).filter(|now| now.status == entry.status) {
                now.told = true;
            }
        }
        if entry.delete {
            let preconditions = Preconditions { uid: Some(uid.clone()), resource_version: None };
            let params = DeleteParams {
                grace_period_seconds: Some(0),
                preconditions: Some(preconditions),
                ..DeleteParams::default()
            };
            client.named("kubelet").delete::<Pod>(namespace, name, &params).await?;
        }
        Ok(())
    }
}

/// Whether `shown` is what a kubelet told, the conditions of others aside (`isPodStatusByKubeletEqual`).
fn shows(shown: &PodStatus, told: &PodStatus) -> bool {
    let own = |status: &PodStatus| {
        let all = status.conditions.iter().flatten();
        let own = all.filter(|c| OWN_CONDITIONS.contains(&c.type_.as_str())).map(|c| (c.type_.clone(), c.clone()));
        own.collect::<BTreeMap<_, _>>()
    };
    let rest = |status: &PodStatus| PodStatus { conditions: None, ..status.clone() };
    own(shown) == own(told) && rest(shown) == rest(told)
}

/// The strategic merge patch of a status: what is absent is removed, in its conditions too; addresses replace those before.
fn patch(uid: &str, status: &PodStatus) -> Value {
    let mut value = serde_json::to_value(status).unwrap_or_default();
    if let Value::Object(fields) = &mut value {
        for name in ["podIPs", "hostIPs"] {
            if let Some(Value::Array(list)) = fields.get_mut(name) {
                list.insert(0, json!({"$patch": "replace"}));
            }
        }
        for name in ["reason", "message", "podIP", "initContainerStatuses", "containerStatuses"] {
            fields.entry(name).or_insert(Value::Null);
        }
        let conditions = fields.get_mut("conditions").and_then(Value::as_array_mut);
        for condition in conditions.into_iter().flatten().filter_map(Value::as_object_mut) {
            for name in ["reason", "message"] {
                condition.entry(name).or_insert(Value::Null);
            }
        }
    }
    json!({"metadata": {"uid": uid}, "status": value})
}
