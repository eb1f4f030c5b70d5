//! S16: what an object reports has happened.
//!
//! A pod is compared with the containers that its machine ran, a Job with its pods, and a data operation with its Job or pod. A report may
//! come late, so no fault excuses one that comes without its event.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;
use stormglass_kube::store::{Change, Store};

use super::Violation;
use super::budgets::Budgets;
use super::judge::Finding;
use crate::base::SimTime;

/// Each kind reports on the kinds before it.
const KINDS: [&str; 4] = ["pod", "job", "dataload", "databackup"];

/// How a pod or a Job has ended so far.
#[derive(Default)]
struct Ending {
    succeeded: bool,
    /// It failed, or was removed before it succeeded.
    failed: bool,
}

/// A field that is untrue, what it shows, and what happened.
type Untruth = (&'static str, String, String);

#[derive(Default)]
pub(crate) struct Reports {
    /// By the pod's UID and the container's name: the ID of each attempt, and its exit code.
    attempts: BTreeMap<(String, String), BTreeMap<String, Option<i32>>>,
    /// By the owner's UID, and then by their own.
    owned: BTreeMap<String, BTreeMap<String, Ending>>,
    budgets: Budgets,
    revision: u64,
}

impl Reports {
    /// A machine has this attempt of a container.
    pub fn ran(&mut self, pod: &str, container: &str, attempt: &str, exit_code: Option<i32>) {
        self.attempts.entry((pod.into(), container.into())).or_default().insert(attempt.into(), exit_code);
    }

    /// Checks every version since the last call.
    pub fn observe(&mut self, store: &Store, at: SimTime, finding: &mut Finding) {
        let since = std::mem::replace(&mut self.revision, store.revision());
        self.budgets.observe(store, since, at, finding);

        for kind in KINDS {
            let events = store.kinds().by_word(kind).and_then(|id| store.events_after(id, since).ok());
            for event in events.into_iter().flatten() {
                let object = &event.object;
                let status = object.at("status").unwrap_or(&Value::Null);
                self.note_ending(&object.meta, status, event.change == Change::Deleted);

                finding.check(self.untruth(kind, object.uid(), status).map(|(field, shown, why)| {
                    Violation::InvalidApiObject {
                        object: format!("{kind} {}", object.key.name),
                        field: field.into(),
                        shown,
                        why,
                        at,
                    }
                }));
            }
        }
    }

    fn note_ending(&mut self, meta: &ObjectMeta, status: &Value, is_gone: bool) {
        let succeeded = status["phase"] == "Succeeded" || has_condition(status, "Complete");
        let is_removed = is_gone || meta.deletion_timestamp.is_some();

        for owner in meta.owner_references.iter().flatten() {
            let all = self.owned.entry(owner.uid.clone()).or_default();
            let ending = all.entry(meta.uid.clone().unwrap_or_default()).or_default();

            ending.succeeded |= succeeded;
            ending.failed |= status["phase"] == "Failed" || has_condition(status, "Failed") || is_removed && !succeeded;
        }
    }

    fn untruth(&self, kind: &str, uid: &str, status: &Value) -> Option<Untruth> {
        if kind == "pod" {
            return self.of_pod(uid, status);
        }

        let owned = || self.owned.get(uid).into_iter().flat_map(BTreeMap::values);
        let succeeded = owned().filter(|ending| ending.succeeded).count() as u64;
        let failed = owned().filter(|ending| ending.failed).count() as u64;
        let truth = format!("of what it ran, {succeeded} succeeded and {failed} failed");

        if kind != "job" {
            let is_untrue = match status["phase"].as_str() {
                Some("Complete") => succeeded == 0,
                Some("Failed") => succeeded > 0 && failed == 0,
                _ => false,
            };
            return is_untrue.then(|| ("status.phase", status["phase"].to_string(), truth));
        }

        if status["succeeded"].as_u64() > Some(succeeded) {
            return Some(("status.succeeded", status["succeeded"].to_string(), truth));
        }
        // A Job that gives up counts its active pods as failed, before they end.
        let unsuccessful = owned().filter(|ending| ending.failed || !ending.succeeded).count() as u64;
        if status["failed"].as_u64() > Some(unsuccessful) {
            return Some(("status.failed", status["failed"].to_string(), truth));
        }
        let ran_in_vain = succeeded == 0 && owned().next().is_some();
        (has_condition(status, "Complete") && ran_in_vain).then(|| ("status.conditions", "Complete".into(), truth))
    }

    fn of_pod(&self, uid: &str, status: &Value) -> Option<Untruth> {
        let none = BTreeMap::new();

        for container in status["containerStatuses"].as_array().into_iter().flatten() {
            let name = container["name"].as_str().unwrap_or_default();
            let attempts = self.attempts.get(&(uid.into(), name.into())).unwrap_or(&none);
            let has_succeeded = attempts.values().any(|code| *code == Some(0));

            if status["phase"] == "Succeeded" && !has_succeeded {
                return Some(("status.phase", "Succeeded".into(), format!("container {name} never exited with 0")));
            }
            if container["state"]["terminated"]["exitCode"] == 0 && !has_succeeded {
                return Some(("exitCode", "0".into(), format!("container {name} never exited with 0")));
            }
            if container["state"]["running"].is_object() && attempts.is_empty() {
                return Some(("state", "running".into(), format!("container {name} never started")));
            }
        }
        None
    }
}

fn has_condition(status: &Value, kind: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == kind && condition["status"] == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_reports_only_what_its_containers_did() {
        let pod = |phase, state| json!({"phase": phase, "containerStatuses": [{"name": "main", "state": state}]});
        let ended = json!({"terminated": {"exitCode": 0}});
        let running = json!({"running": {}});

        for (attempt, status, field) in [
            (Some(Some(0)), pod("Succeeded", &ended), None),
            (Some(Some(137)), pod("Succeeded", &ended), Some("status.phase")),
            (Some(None), pod("Running", &ended), Some("exitCode")),
            (Some(Some(1)), pod("Running", &running), None),
            (None, pod("Running", &running), Some("state")),
        ] {
            let mut reports = Reports::default();
            if let Some(exit_code) = attempt {
                reports.ran("uid", "main", "first", exit_code);
            }
            assert_eq!(reports.untruth("pod", "uid", &status).map(|(field, ..)| field), field, "{status}");
        }
    }

    #[test]
    fn an_owner_reports_only_what_its_pods_did() {
        let complete = json!({"conditions": [{"type": "Complete", "status": "True"}]});
        let pod = serde_json::from_value(json!({"uid": "pod", "ownerReferences": [{"uid": "owner"}]})).unwrap();

        for (phase, kind, status, is_true) in [
            ("Succeeded", "job", json!({"succeeded": 1}), true),
            ("Succeeded", "job", json!({"succeeded": 2}), false),
            ("Succeeded", "job", json!({"failed": 1}), false),
            ("Succeeded", "job", complete.clone(), true),
            ("Failed", "job", complete, false),
            ("Succeeded", "databackup", json!({"phase": "Complete"}), true),
            ("Running", "databackup", json!({"phase": "Complete"}), false),
            ("Succeeded", "databackup", json!({"phase": "Failed"}), false),
            ("Failed", "databackup", json!({"phase": "Failed"}), true),
        ] {
            let mut reports = Reports::default();
            reports.note_ending(&pod, &json!({"phase": phase}), false);
            assert_eq!(reports.untruth(kind, "owner", &status).is_none(), is_true, "{phase} {kind} {status}");
        }
    }
}
