//! Whether all that was applied is up.

use std::time::Duration;

use serde_json::Value;
use stormglass_lab::Sim;

use crate::Cluster;
use crate::plane::{API_SERVER, list, text};

pub fn has_condition(object: &Value, kind: &str) -> bool {
    list(&object["status"]["conditions"])
        .iter()
        .any(|condition| condition["type"] == kind && condition["status"] == "True")
}

/// The longest time from the hang of a container until this probe has failed often enough.
pub fn time_to_fail(probe: &Value) -> Duration {
    let number = |key: &str, default| probe[key].as_u64().unwrap_or(default);
    Duration::from_secs((number("periodSeconds", 10) + number("timeoutSeconds", 1)) * number("failureThreshold", 3))
}

fn why_pod_waits(pod: &Value) -> Option<String> {
    let status = &pod["status"];
    let is_replaced = status["phase"] == "Failed" && !list(&pod["metadata"]["ownerReferences"]).is_empty();
    if !pod["metadata"]["deletionTimestamp"].is_null() {
        return Some("it is terminating".into());
    }
    if has_condition(pod, "Ready") || status["phase"] == "Succeeded" || is_replaced {
        return None;
    }

    let containers = list(&status["initContainerStatuses"]).iter().chain(list(&status["containerStatuses"]));
    let waits = containers.map(|container| &container["state"]["waiting"]).filter(|waiting| !waiting.is_null());
    let unmet = list(&status["conditions"]).iter().filter(|condition| condition["status"] != "True");
    Some(match waits.chain(unmet).next() {
        Some(cause) => format!("{} {}", text(&cause["reason"]), text(&cause["message"])),
        None => text(&status["phase"]).into(),
    })
}

fn why_set_waits(set: &Value) -> Option<String> {
    let count = |key: &str| set["status"][key].as_u64().unwrap_or(0);
    let wanted = set["spec"]["replicas"].as_u64().unwrap_or(1);
    let strategy = &set["spec"]["updateStrategy"];
    let held_back = if strategy["type"] == "OnDelete" {
        wanted
    } else {
        strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0)
    };

    let is_done = count("replicas") == wanted && count("updatedReplicas") + held_back >= wanted;
    (!is_done).then(|| {
        format!("it has {} of {wanted} pods, and {} are up to date", count("replicas"), count("updatedReplicas"))
    })
}

/// The containers of a pod, and its native sidecars.
pub fn lasting_containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let sidecars = list(&pod["spec"]["initContainers"]).iter().filter(|own| own["restartPolicy"] == "Always");
    list(&pod["spec"]["containers"]).iter().chain(sidecars)
}

impl Cluster {
    /// Lets time pass until every node takes pods. The scheduler would otherwise put all replicas on the first one.
    pub(crate) fn wait_for_nodes(&self, sim: &Sim) {
        const STEP: Duration = Duration::from_millis(100);
        /// The scheduler learns of a node through its watch, which the slowest link delays by less than this.
        const UNTIL_WATCHED: Duration = Duration::from_secs(2);

        let takes_pods = |node: &Value| has_condition(node, "Ready") && list(&node["spec"]["taints"]).is_empty();
        let deadline = sim.now() + Duration::from_secs(60);

        while sim.now() < deadline
            && self.plane.objects("nodes").iter().filter(|node| takes_pods(&node.value)).count() < self.nodes().len()
        {
            sim.run_for(STEP);
        }
        sim.run_for(UNTIL_WATCHED);
    }

    /// For how long a broken pod can still count as ready, by the slowest probe.
    pub fn probe_delay(&self) -> Duration {
        let mut longest = Duration::ZERO;
        for pod in self.plane.objects("pods") {
            let pod = &pod.value;
            let probes = lasting_containers(pod).flat_map(|own| [&own["readinessProbe"], &own["livenessProbe"]]);
            for probe in probes.filter(|probe| !probe.is_null()) {
                longest = longest.max(time_to_fail(probe));
            }
        }
        longest
    }

    /// Only an event says why a pod's containers are not created.
    fn with_failed_mount(&self, pod: &Value, why: String) -> String {
        if !why.starts_with("ContainerCreating") {
            return why;
        }

        let is_about_mount = |event: &Value| {
            event["reason"] == "FailedMount" && event["involvedObject"]["uid"] == pod["metadata"]["uid"]
        };
        let events = self.plane.objects("events");
        let events = events.iter().map(|event| &event.value).filter(|event| is_about_mount(event));

        match events.max_by_key(|event| text(&event["lastTimestamp"])) {
            Some(latest) => format!("ContainerCreating, after {}", text(&latest["message"])),
            None => why,
        }
    }

    /// The pods, sets and jobs that are not ready, each with the reason.
    pub fn unready(&self, now: Duration) -> Vec<(String, String)> {
        let mut all = Vec::new();
        if self.plane.as_real().is_some_and(|real| !real.is_serving()) {
            all.push((API_SERVER.into(), "the API server does not serve".into()));
        }

        for ((job, container), how) in self.machines.borrow().exits.failed_jobs.borrow().iter() {
            all.push((format!("job/{job}"), format!("the container `{container}` has failed: {how}")));
        }

        for kind in ["pod", "statefulset", "deployment", "job"] {
            for (name, object) in self.names(kind).into_iter().zip(self.plane.objects(kind)) {
                let object = &object.value;
                let why = match kind {
                    "pod" => why_pod_waits(object).map(|why| self.with_failed_mount(object, why)),
                    "job" => (!has_condition(object, "Complete")).then(|| "it is not complete".into()),
                    _ => why_set_waits(object),
                };

                let name = if kind == "pod" { name } else { format!("{kind}/{name}") };
                all.extend(why.map(|why| (name, why)));
            }
        }

        for pod in self.machines.borrow().pods.values().filter(|pod| pod.is_unsteady(now)) {
            all.push((pod.name.clone(), "a container keeps exiting".into()));
        }
        all
    }
}
