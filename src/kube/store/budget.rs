//! PodDisruptionBudgets: their status, and the evictions that they refuse.
//!
//! Follows the disruption controller and `registry/core/pod/storage/eviction.go`. Differs: the status is counted with every
//! write, so it never lags and needs no `disruptedPods`.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::{Value, json};

use super::failure::{Refusal, denied, too_many_requests};
use super::{Object, Selection, Store};
use crate::erased;
use crate::matching::selector::labels_match;

fn selects(budget: &Object, pod: &Object) -> bool {
    let selector = budget.at("spec.selector").and_then(|selector| erased::from_value::<LabelSelector>(selector).ok());
    budget.key.namespace == pod.key.namespace
        && selector.is_some_and(|selector| labels_match(&selector, pod.meta.labels.as_ref()))
}

/// A number, or a percentage of `total` rounded up.
fn scaled(amount: &Value, total: i64) -> i64 {
    let percent = || amount.as_str()?.strip_suffix('%')?.parse::<i64>().ok();
    amount.as_i64().or_else(|| percent().map(|percent| (percent * total + 99) / 100)).unwrap_or(0)
}

impl Store {
    fn all_budgets(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.budgets.into_iter().flat_map(|kind| self.tables[kind.0].objects.values())
    }

    /// Writes the status of each budget whose numbers have changed.
    pub(super) fn count_budgets(&mut self) {
        let Some(kind) = self.budgets else { return };
        for budget in self.all_budgets().cloned().collect::<Vec<_>>() {
            let status = self.status_of(&budget);
            if budget.body.get("status") != Some(&status) {
                let mut body = budget.body.clone();
                body.insert("status", status);
                self.put(kind, budget.meta.clone(), body);
            }
        }
    }

    fn status_of(&self, budget: &Object) -> Value {
        let namespace = Selection::namespace(&budget.key.namespace);
        let pods = self.kinds.by_word("pods").into_iter().flat_map(|kind| self.list(kind, &namespace));
        let pods: Vec<&Object> = pods.map(|pod| &**pod).filter(|pod| selects(budget, pod)).collect();
        let healthy = pods.iter().filter(|pod| !pod.is_deleting() && pod.is_true("Ready")).count() as i64;
        let (expected, desired) = match (budget.at("spec.maxUnavailable"), budget.at("spec.minAvailable")) {
            (Some(most), _) => self.wanted(&pods).map(|all| (all, (all - scaled(most, all)).max(0))),
            (_, Some(least)) if least.is_string() => self.wanted(&pods).map(|all| (all, scaled(least, all))),
            (_, Some(least)) => Some((pods.len() as i64, scaled(least, 0))),
            (None, None) => None,
        }
        .unwrap_or_default();
        json!({
            "currentHealthy": healthy, "desiredHealthy": desired, "expectedPods": expected,
            "disruptionsAllowed": if expected > 0 { (healthy - desired).max(0) } else { 0 },
            "observedGeneration": budget.meta.generation,
        })
    }

    /// The sum of the replicas of the pods' controllers. None if one has no replicas, as a DaemonSet: then nothing may be evicted.
    fn wanted(&self, pods: &[&Object]) -> Option<i64> {
        let owner = |of: &Object| {
            of.meta.owner_references.iter().flatten().find(|owner| owner.controller == Some(true)).cloned()
        };
        let mut replicas = BTreeMap::new();
        for pod in pods {
            let Some(first) = owner(pod) else { continue };
            let mut set = self.find_word(&first.kind, &pod.key.namespace, &first.name)?;
            if let Some(deployment) = owner(set).filter(|owner| owner.kind == "Deployment") {
                set = self.find_word("deployments", &pod.key.namespace, &deployment.name)?;
            }
            replicas.insert(set.uid(), set.at("spec.replicas")?.as_i64()?);
        }
        Some(replicas.values().sum())
    }

    /// Refuses the eviction of a pod that its budget cannot spare.
    pub(super) fn may_evict(&self, pod: &Object) -> Result<(), Refusal> {
        if pod.is_deleting() || pod.at("status.phase").is_none_or(|phase| phase != "Running") {
            return Ok(());
        }
        let budget = match self.all_budgets().filter(|budget| selects(budget, pod)).collect::<Vec<_>>()[..] {
            [] => return Ok(()),
            [one] => one,
            _ => {
                return Err(denied(
                    "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
                ));
            }
        };
        let number = |field: &str| budget.at(field).and_then(Value::as_i64).unwrap_or(0);
        let healthy = (1..=number("status.currentHealthy")).contains(&number("status.desiredHealthy"));
        let always = budget.at("spec.unhealthyPodEvictionPolicy").is_some_and(|policy| policy == "AlwaysAllow");
        if number("status.disruptionsAllowed") > 0 || !pod.is_true("Ready") && (healthy || always) {
            return Ok(());
        }
        Err(too_many_requests("Cannot evict pod as it would violate the pod's disruption budget."))
    }
}
