//! `kubectl rollout restart` and `status`, for a rolling update of a cache or of what uses it.
//!
//! Follows `pkg/polymorphichelpers/{objectrestarter,rollout_status}.go` of kubectl. Differs: `status` looks again and again instead of
//! watching.

use serde_json::{Value, json};

use super::args::Rollout;
use super::change::{POLL, usage};
use super::target::{name_of, title};
use super::wait::span;
use super::{Kubectl, KubectlError, Print};
use crate::clock::time_now;
use crate::rt::time::{sleep, timeout};

/// The annotation of a template whose change replaces the pods.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

impl Kubectl {
    pub(super) async fn rollout(
        &self,
        rollout: &Rollout,
        namespace: &str,
        print: Print<'_>,
    ) -> Result<(), KubectlError> {
        let (Rollout::Restart { words } | Rollout::Status { words, .. }) = rollout;
        for target in self.targets(words)? {
            let entry = self.kinds.get(target.kind);
            if target.names.is_empty() {
                return Err(usage("required resource not specified"));
            }
            for name in &target.names {
                let path = self.path(target.kind, namespace, name);
                let Rollout::Status { timeout: limit, .. } = rollout else {
                    if !matches!(entry.kind.as_str(), "Deployment" | "DaemonSet" | "StatefulSet") {
                        let what = format!("{} \"{name}\" restarting is not supported", entry.resource());
                        return Err(usage(what));
                    }
                    let annotations = json!({RESTARTED_AT: time_now()});
                    let body = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
                    self.patch(path, "application/strategic-merge-patch+json", &body).await?;
                    print(&format!("{} restarted\n", title(entry, name)));
                    continue;
                };
                let limit = span(limit).ok_or_else(|| usage(format!("invalid duration \"{limit}\"")))?;
                let done = self.rolled_out(path, &entry.kind, name, print);
                if limit.is_zero() {
                    done.await?;
                } else {
                    timeout(limit, done).await.map_err(|_| usage("timed out waiting for the condition"))??;
                }
            }
        }
        Ok(())
    }

    /// Tells how far it is until it is done.
    async fn rolled_out(&self, path: String, kind: &str, name: &str, print: Print<'_>) -> Result<(), KubectlError> {
        let mut told = String::new();
        loop {
            let Some(object) = self.look(path.clone()).await? else {
                return Err(usage("object has been deleted"));
            };
            let strategy = object.pointer("/spec/updateStrategy/type").and_then(Value::as_str);
            if strategy.is_some_and(|strategy| strategy != "RollingUpdate") {
                return Err(usage("rollout status is only available for RollingUpdate strategy type"));
            }
            let (text, done) = match kind {
                "Deployment" => deployment(&object)?,
                "DaemonSet" => daemon_set(&object),
                "StatefulSet" => stateful_set(&object),
                _ => return Err(usage(format!("no status viewer has been implemented for {kind} \"{name}\""))),
            };
            if told != text {
                print(&text);
                told = text;
            }
            if done {
                return Ok(());
            }
            sleep(POLL).await;
        }
    }
}

/// A number of an object, 0 if it has none there.
fn number(object: &Value, place: &str) -> i64 {
    object.pointer(place).and_then(Value::as_i64).unwrap_or_default()
}

/// Whether the controller has seen the last change of the spec.
fn observed(object: &Value) -> bool {
    number(object, "/metadata/generation") <= number(object, "/status/observedGeneration")
}

fn deployment(object: &Value) -> Result<(String, bool), KubectlError> {
    let name = name_of(object);
    if !observed(object) {
        return Ok(("Waiting for deployment spec update to be observed...\n".into(), false));
    }
    let late = |condition: &Value| condition["reason"] == "ProgressDeadlineExceeded";
    if object.pointer("/status/conditions").and_then(Value::as_array).is_some_and(|all| all.iter().any(late)) {
        return Err(usage(format!("deployment \"{name}\" exceeded its progress deadline")));
    }
    let status = |field: &str| number(object, &format!("/status/{field}"));
    let (wanted, updated) = (number(object, "/spec/replicas"), status("updatedReplicas"));
    let (all, available) = (status("replicas"), status("availableReplicas"));
    let rest = match () {
        () if updated < wanted => format!("{updated} out of {wanted} new replicas have been updated"),
        () if all > updated => format!("{} old replicas are pending termination", all - updated),
        () if available < updated => format!("{available} of {updated} updated replicas are available"),
        () => return Ok((format!("deployment \"{name}\" successfully rolled out\n"), true)),
    };
    Ok((format!("Waiting for deployment \"{name}\" rollout to finish: {rest}...\n"), false))
}

fn daemon_set(object: &Value) -> (String, bool) {
    let name = name_of(object);
    if !observed(object) {
        return ("Waiting for daemon set spec update to be observed...\n".into(), false);
    }
    let status = |field: &str| number(object, &format!("/status/{field}"));
    let wanted = status("desiredNumberScheduled");
    let (updated, available) = (status("updatedNumberScheduled"), status("numberAvailable"));
    let rest = match () {
        () if updated < wanted => format!("{updated} out of {wanted} new pods have been updated"),
        () if available < wanted => format!("{available} of {wanted} updated pods are available"),
        () => return (format!("daemon set \"{name}\" successfully rolled out\n"), true),
    };
    (format!("Waiting for daemon set \"{name}\" rollout to finish: {rest}...\n"), false)
}

fn stateful_set(object: &Value) -> (String, bool) {
    if !observed(object) {
        return ("Waiting for statefulset spec update to be observed...\n".into(), false);
    }
    let status = |field: &str| number(object, &format!("/status/{field}"));
    let revision = |field: &str| object["status"][field].as_str().unwrap_or_default().to_owned();
    let (wanted, ready) = (number(object, "/spec/replicas"), status("readyReplicas"));
    if ready < wanted {
        return (format!("Waiting for {} pods to be ready...\n", wanted - ready), false);
    }
    let updated = status("updatedReplicas");
    if let Some(partition) = object.pointer("/spec/updateStrategy/rollingUpdate/partition").and_then(Value::as_i64) {
        let due = wanted - partition;
        return if updated < due {
            let rest = format!("{updated} out of {due} new pods have been updated");
            (format!("Waiting for partitioned roll out to finish: {rest}...\n"), false)
        } else {
            (format!("partitioned roll out complete: {updated} new pods have been updated...\n"), true)
        };
    }
    let (current, update) = (revision("currentRevision"), revision("updateRevision"));
    if current != update {
        let rest = format!("{updated} pods at revision {update}");
        return (format!("waiting for statefulset rolling update to complete {rest}...\n"), false);
    }
    let at = format!("{} pods at revision {current}", status("currentReplicas"));
    (format!("statefulset rolling update complete {at}...\n"), true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stateful_set_is_told_about_as_upstream_does() {
        let set = |generation: i64, ready: i64, update: &str, strategy: Value| {
            json!({
                "metadata": {"name": "m", "generation": generation},
                "spec": {"replicas": 3, "updateStrategy": strategy},
                "status": {
                    "observedGeneration": 2, "readyReplicas": ready, "updatedReplicas": 1, "currentReplicas": 3,
                    "currentRevision": "m-1", "updateRevision": update,
                },
            })
        };
        let partition = json!({"rollingUpdate": {"partition": 2}});
        for (object, text, done) in [
            (set(3, 3, "m-1", json!({})), "Waiting for statefulset spec update to be observed...\n", false),
            (set(2, 1, "m-2", json!({})), "Waiting for 2 pods to be ready...\n", false),
            (
                set(2, 3, "m-2", json!({})),
                "waiting for statefulset rolling update to complete 1 pods at revision m-2...\n",
                false,
            ),
            (set(2, 3, "m-1", json!({})), "statefulset rolling update complete 3 pods at revision m-1...\n", true),
            (set(2, 3, "m-2", partition), "partitioned roll out complete: 1 new pods have been updated...\n", true),
        ] {
            assert_eq!(stateful_set(&object), (text.to_owned(), done));
        }
    }
}
