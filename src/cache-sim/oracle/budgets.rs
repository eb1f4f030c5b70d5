//! S16: a PodDisruptionBudget reports no more healthy pods than there are, and no eviction takes a pod that it needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use stormglass_kube::matching::selector::labels_match;
use stormglass_kube::store::{Change, Object, Store};

use super::Violation;
use super::judge::Finding;
use crate::base::SimTime;

/// Replays the changes of pods and budgets in their order.
#[derive(Default)]
pub(super) struct Budgets {
    /// By UID.
    pods: BTreeMap<String, Arc<Object>>,
    budgets: BTreeMap<String, Arc<Object>>,
}

impl Budgets {
    pub fn observe(&mut self, store: &Store, since: u64, at: SimTime, finding: &mut Finding) {
        let mut events = Vec::new();
        for (kind, is_pod) in [("pods", true), ("poddisruptionbudgets", false)] {
            let own = store.kinds().by_word(kind).and_then(|id| store.events_after(id, since).ok());
            events.extend(own.into_iter().flatten().map(|event| (event, is_pod)));
        }
        events.sort_by_key(|(event, _)| event.version);

        for (event, is_pod) in &events {
            if *is_pod && !self.budgets.is_empty() {
                self.check_eviction(&event.object, at, finding);
            }

            let known = if *is_pod { &mut self.pods } else { &mut self.budgets };
            if event.change == Change::Deleted {
                known.remove(event.object.uid());
            } else {
                known.insert(event.object.uid().into(), event.object.clone());
            }
        }

        // Our store counts with every write, so a budget never lags.
        for budget in self.budgets.values().filter(|_| !events.is_empty()) {
            let healthy = self.healthy(budget).len() as u64;
            let is_wrong = number(budget, "status.currentHealthy") != healthy;
            finding.check(
                is_wrong.then(|| violation(budget, "status.currentHealthy", format!("{healthy} pods are healthy"), at)),
            );
        }
    }

    /// `pod` is a new version, which is not known yet.
    fn check_eviction(&self, pod: &Object, at: SimTime, finding: &mut Finding) {
        if !is_evicted(pod) || self.pods.get(pod.uid()).is_none_or(|before| is_evicted(before)) {
            return;
        }

        for budget in self.budgets.values() {
            let healthy = self.healthy(budget);
            if healthy.contains(&pod.uid()) {
                let left = healthy.len() as u64 - 1;
                let why = format!("the eviction of {} left {left} healthy pods", pod.key.name);
                let field = "status.desiredHealthy";
                finding.check((left < number(budget, field)).then(|| violation(budget, field, why, at)));
            }
        }
    }

    /// The UIDs of its healthy pods.
    fn healthy(&self, budget: &Object) -> Vec<&str> {
        let selector =
            budget.at("spec.selector").and_then(|written| crate::erased::from_value::<LabelSelector>(written).ok());
        let Some(selector) = selector else { return Vec::new() };

        let selected = self.pods.values().filter(|pod| {
            pod.key.namespace == budget.key.namespace && labels_match(&selector, pod.meta.labels.as_ref())
        });
        selected.filter(|pod| !pod.is_deleting() && pod.is_true("Ready")).map(|pod| pod.uid()).collect()
    }
}

fn is_evicted(pod: &Object) -> bool {
    let mut conditions = pod.at("status.conditions").and_then(Value::as_array).into_iter().flatten();
    conditions.any(|condition| condition["reason"] == "EvictionByEvictionAPI")
}

fn number(object: &Object, field: &str) -> u64 {
    object.at(field).and_then(Value::as_u64).unwrap_or(0)
}

fn violation(budget: &Object, field: &str, why: String, at: SimTime) -> Violation {
    let object = format!("poddisruptionbudget {}", budget.key.name);
    Violation::InvalidApiObject { object, field: field.into(), shown: number(budget, field).to_string(), why, at }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::base::Seed;
    use stormglass_kube::store::{Part, Patch, StoreConfig, Validation};

    #[test]
    fn an_eviction_below_the_budget_is_found() {
        let kinds = Arc::new(stormglass_kube::kind::Kinds::builtin());
        let now = Timestamp::UNIX_EPOCH;
        let mut store = Store::new(kinds.clone(), StoreConfig::default(), Seed(1).stream("store", 0), now);
        let pods = kinds.by_word("pods").unwrap();
        let condition = |kind, reason| {
            Patch::Strategic(
                json!({"status": {"phase": "Running", "conditions": [{"type": kind, "status": "True", "reason": reason}]}}),
            )
        };

        let mut keys = Vec::new();
        for name in ["a", "b"] {
            let spec = json!({"containers": [{"name": "main", "image": "nginx"}]});
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
            let key = store.create(pods, "default", pod, Validation::Warn, now).unwrap().key.clone();
            store.patch(pods, &key, &condition("Ready", ""), Part::Status, Validation::Warn).unwrap();
            keys.push(key);
        }
        let spec = json!({"minAvailable": 1, "selector": {}});
        let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "one"}, "spec": spec});
        store.create(kinds.by_word("pdb").unwrap(), "default", budget, Validation::Warn, now).unwrap();

        let violations = |store: &Store| {
            let mut finding = Finding::default();
            Budgets::default().observe(store, 1, SimTime::ZERO, &mut finding);
            finding.violations.len()
        };
        store.evict(pods, &keys[0], &Value::Null, now).unwrap();
        assert_eq!(violations(&store), 0);

        // As an eviction does that ignores the budget.
        let evicted = condition("DisruptionTarget", "EvictionByEvictionAPI");
        store.patch(pods, &keys[1], &evicted, Part::Status, Validation::Warn).unwrap();
        assert_eq!(violations(&store), 1);
    }
}
