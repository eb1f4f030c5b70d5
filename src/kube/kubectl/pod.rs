//! A pod's row: `kubectl get pods` says more than its phase.
//!
//! Follows `printPod` of kubernetes `pkg/printers/internalversion`, as of 1.35. A sidecar, which is an init container with
//! `restartPolicy: Always`, counts as a container once it has started.

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::columns::{Column, at, created, list, or_none, text};
use super::table::age;

pub(super) const COLUMNS: &[Column] = &[
    ("READY", false, |pod, _| ready(pod)),
    ("STATUS", false, |pod, _| Summary::of(pod).status),
    ("RESTARTS", false, restarts),
    ("AGE", false, created),
    ("IP", true, |pod, _| or_none(pod, "/status/podIP")),
    ("NODE", true, |pod, _| or_none(pod, "/spec/nodeName")),
    ("NOMINATED NODE", true, |pod, _| or_none(pod, "/status/nominatedNodeName")),
    ("READINESS GATES", true, |pod, _| readiness_gates(pod)),
];

/// The columns that depend on the containers.
struct Summary<'a> {
    ready: usize,
    status: String,
    /// The statuses of the containers whose restarts count.
    counted: Vec<&'a Value>,
}

impl<'a> Summary<'a> {
    fn of(pod: &'a Value) -> Self {
        let mut summary = Self { ready: 0, status: own_status(pod), counted: Vec::new() };

        // A sidecar that restarts later does not make the pod initialize again.
        let is_waiting = summary.add_init_containers(pod);
        if !is_waiting || is_true(pod, "Initialized") {
            summary.counted.retain(|status| is_sidecar(pod, status));
            summary.add_containers(pod);
        }

        if at(pod, "/metadata/deletionTimestamp").is_some() {
            if pod["status"]["reason"] == "NodeLost" {
                summary.status = "Unknown".into();
            } else if !matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed")) {
                summary.status = "Terminating".into();
            }
        }
        summary
    }

    /// Adds the init containers, up to the first that the pod waits for. Returns whether there is one.
    fn add_init_containers(&mut self, pod: &'a Value) -> bool {
        for (index, status) in list(pod, "/status/initContainerStatuses").iter().enumerate() {
            self.counted.push(status);

            if exit_code(status) == Some(0) {
                continue;
            }
            if is_sidecar(pod, status) && status["started"] == true {
                self.ready += usize::from(status["ready"] == true);
                continue;
            }

            self.status = match ended(status) {
                Some(why) if why != "PodInitializing" => format!("Init:{why}"),
                _ => format!("Init:{index}/{}", list(pod, "/spec/initContainers").len()),
            };
            return true;
        }
        false
    }

    /// Adds the main containers. The first that does not run gives the status.
    fn add_containers(&mut self, pod: &'a Value) {
        let mut one_runs = false;
        let mut failure = None;

        for status in list(pod, "/status/containerStatuses").iter().rev() {
            self.counted.push(status);

            if let Some(why) = ended(status) {
                if exit_code(status).is_some_and(|code| code != 0) {
                    failure = Some(why.clone());
                }
                self.status = why;
            } else if status["ready"] == true && at(status, "/state/running").is_some() {
                one_runs = true;
                self.ready += 1;
            }
        }

        // One completed container does not hide the others.
        if self.status == "Completed" {
            if one_runs && is_true(pod, "Ready") {
                self.status = "Running".into();
            } else if let Some(failure) = failure {
                self.status = failure;
            } else if one_runs {
                self.status = "NotReady".into();
            }
        }
    }
}

/// The status without regard to the containers.
fn own_status(pod: &Value) -> String {
    // Differs: upstream reads this from a condition, which our API server does not set.
    if !list(pod, "/spec/schedulingGates").is_empty() {
        return "SchedulingGated".into();
    }

    let reason = text(at(pod, "/status/reason"));
    if reason.is_empty() { text(at(pod, "/status/phase")) } else { reason }
}

fn sidecars(pod: &Value) -> impl Iterator<Item = &Value> {
    list(pod, "/spec/initContainers").iter().filter(|container| container["restartPolicy"] == "Always")
}

fn is_sidecar(pod: &Value, status: &Value) -> bool {
    sidecars(pod).any(|container| container["name"] == status["name"])
}

fn is_true(pod: &Value, condition: &str) -> bool {
    list(pod, "/status/conditions").iter().any(|own| own["type"] == condition && own["status"] == "True")
}

fn exit_code(status: &Value) -> Option<i64> {
    status["state"]["terminated"]["exitCode"].as_i64()
}

fn ready(pod: &Value) -> String {
    let total = list(pod, "/spec/containers").len() + sidecars(pod).count();
    format!("{}/{total}", Summary::of(pod).ready)
}

/// How often its containers were started again, and when last.
fn restarts(pod: &Value, now: Timestamp) -> String {
    let all = Summary::of(pod).counted;
    let count: i64 = all.iter().filter_map(|status| status.get("restartCount")).filter_map(Value::as_i64).sum();
    let ends = all.iter().filter_map(|status| at(status, "/lastState/terminated/finishedAt")).filter_map(Value::as_str);
    match ends.max().filter(|_| count > 0) {
        Some(last) => format!("{count} ({} ago)", age(Some(last), now)),
        None => count.to_string(),
    }
}

fn readiness_gates(pod: &Value) -> String {
    let gates = list(pod, "/spec/readinessGates");
    if gates.is_empty() {
        return "<none>".into();
    }

    let open = gates.iter().filter(|gate| is_true(pod, &text(gate.get("conditionType"))));
    format!("{}/{}", open.count(), gates.len())
}

/// Why a container does not run.
fn ended(status: &Value) -> Option<String> {
    let waiting = text(at(status, "/state/waiting/reason"));
    if !waiting.is_empty() {
        return Some(waiting);
    }
    let terminated = at(status, "/state/terminated")?;
    let reason = text(terminated.get("reason"));
    let signal = terminated.get("signal").and_then(Value::as_i64).unwrap_or(0);
    let code = terminated.get("exitCode").and_then(Value::as_i64).unwrap_or(0);
    Some(match () {
        () if !reason.is_empty() => reason,
        () if signal != 0 => format!("Signal:{signal}"),
        () => format!("ExitCode:{code}"),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pods_status_is_what_keeps_it() {
        let container =
            |state: Value| json!({"phase": "Running", "containerStatuses": [{"ready": false, "state": state}]});
        let rows = [
            (json!({"status": {"phase": "Pending"}}), "Pending"),
            (json!({"status": container(json!({"waiting": {"reason": "CrashLoopBackOff"}}))}), "CrashLoopBackOff"),
            (
                json!({"status": container(json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}}))}),
                "OOMKilled",
            ),
            (json!({"status": container(json!({"terminated": {"exitCode": 3}}))}), "ExitCode:3"),
            (json!({"status": container(json!({"running": {}}))}), "Running"),
            (
                json!({"metadata": {"deletionTimestamp": "x"}, "status": container(json!({"running": {}}))}),
                "Terminating",
            ),
            (json!({"status": {"phase": "Failed", "reason": "Evicted"}}), "Evicted"),
            (
                json!({"spec": {"initContainers": [{}, {}]}, "status": {"phase": "Pending", "initContainerStatuses": [
                    {"state": {"terminated": {"exitCode": 0}}}, {"state": {"waiting": {"reason": "PodInitializing"}}},
                ]}}),
                "Init:1/2",
            ),
        ];
        for (pod, want) in rows {
            assert_eq!(Summary::of(&pod).status, want, "{pod}");
        }
        let now: Timestamp = "2026-01-01T00:10:00Z".parse().unwrap();
        let twice = json!({"spec": {"containers": [{}]}, "status": {"containerStatuses": [{"restartCount": 2, "ready": true,
            "state": {"running": {}}, "lastState": {"terminated": {"finishedAt": "2026-01-01T00:05:00Z"}}}]}});
        assert_eq!((restarts(&twice, now).as_str(), ready(&twice).as_str()), ("2 (5m ago)", "1/1"));
    }

    /// READY, STATUS and RESTARTS.
    fn row(pod: &Value) -> String {
        format!("{} {} {}", ready(pod), Summary::of(pod).status, restarts(pod, Timestamp::UNIX_EPOCH))
    }

    fn running(ready: bool) -> Value {
        json!({"state": {"running": {}}, "started": true, "ready": ready})
    }

    fn waiting(reason: &str) -> Value {
        json!({"state": {"waiting": {"reason": reason}}, "started": false})
    }

    fn exited(code: i32) -> Value {
        let reason = if code == 0 { "Completed" } else { "Error" };
        json!({"state": {"terminated": {"exitCode": code, "reason": reason}}})
    }

    #[test]
    fn a_sidecar_counts_as_a_container_once_it_has_started() {
        let starting = json!({"state": {"running": {}}, "started": false});
        let not_yet = waiting("PodInitializing");

        // The sidecar, the init container after it, the main container, and the condition Initialized.
        for (mut statuses, initialized, want) in [
            ([starting, not_yet.clone(), not_yet.clone()], "False", "0/2 Init:0/2 1"),
            ([running(true), running(false), not_yet.clone()], "False", "1/2 Init:1/2 11"),
            ([running(true), waiting("CrashLoopBackOff"), not_yet], "False", "1/2 Init:CrashLoopBackOff 11"),
            ([running(true), exited(0), running(true)], "True", "2/2 Running 101"),
            ([running(false), exited(0), running(true)], "True", "1/2 Running 101"),
            ([waiting("CrashLoopBackOff"), exited(0), running(true)], "True", "1/2 Init:CrashLoopBackOff 101"),
            ([exited(143), exited(0), exited(0)], "True", "0/2 Completed 101"),
        ] {
            for (status, (name, restarts)) in statuses.iter_mut().zip([("proxy", 1), ("setup", 10), ("app", 100)]) {
                status["name"] = json!(name);
                status["restartCount"] = json!(restarts);
            }
            let pod = json!({
                "spec": {
                    "initContainers": [{"name": "proxy", "restartPolicy": "Always"}, {"name": "setup"}],
                    "containers": [{"name": "app"}],
                },
                "status": {
                    "phase": "Running",
                    "conditions": [{"type": "Initialized", "status": initialized}],
                    "initContainerStatuses": statuses[..2],
                    "containerStatuses": statuses[2..],
                },
            });

            assert_eq!(row(&pod), want, "{pod}");
        }
    }

    #[test]
    fn a_completed_container_does_not_hide_the_others() {
        for (second, want) in [(exited(1), "0/2 Error 0"), (running(true), "1/2 NotReady 0")] {
            let pod = json!({"spec": {"containers": [{}, {}]}, "status": {"containerStatuses": [exited(0), second]}});
            assert_eq!(row(&pod), want);
        }
    }

    #[test]
    fn gates_are_shown() {
        let pod = json!({
            "spec": {
                "containers": [{}],
                "schedulingGates": [{"name": "quota"}],
                "readinessGates": [{"conditionType": "a"}, {"conditionType": "b"}],
            },
            "status": {"phase": "Pending", "conditions": [{"type": "b", "status": "True"}]},
        });

        assert_eq!(row(&pod), "0/1 SchedulingGated 0");
        assert_eq!(readiness_gates(&pod), "1/2");
    }
}
