//! Judges the restart of a container that has failed its liveness probe. Such a restart would hide a server that hangs.

use std::time::Duration;

use serde_json::Value;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding};
use stormglass_lab::Sim;

use crate::plane::Plane;
use crate::pod::Pod;
use crate::readiness::{has_condition, lasting_containers, time_to_fail};

/// A server may need so long after a fault until it passes its probe again.
const RECOVERY: Duration = Duration::from_secs(60);

fn container_of<'a>(pod: &'a Value, name: &str) -> Option<&'a Value> {
    lasting_containers(pod).find(|own| own["name"] == name)
}

/// The liveness probe of a container that its kubelet stops, if nothing else explains the stop.
fn failed_probe<'a>(plane: &Plane, started: &'a Value, name: &str) -> Option<&'a Value> {
    let pods = plane.objects("pods");
    let current = pods.iter().find(|pod| started["metadata"]["uid"] == pod.uid() && !pod.is_terminating())?;
    let container = container_of(started, name)?;

    let is_meant_to_run = started["spec"]["restartPolicy"] == "Always";
    let is_unchanged = container_of(&current.value, name) == Some(container);
    container.get("livenessProbe").filter(|_| is_meant_to_run && is_unchanged)
}

/// Whether a fault may have failed the probe: a recent one, or an older one that another pod has not recovered from.
fn has_fault_caused(sim: &Sim, plane: &Plane, pod: &Value, probe: &Value) -> bool {
    let Some(last_fault) = sim.reporter().past_faults().iter().map(|fault| fault.until).max() else { return false };
    let first_delay = Duration::from_secs(probe["initialDelaySeconds"].as_u64().unwrap_or(0));
    let is_recent = sim.lab().now() <= last_fault + first_delay + time_to_fail(probe) + RECOVERY;

    let is_down = |other: &Value| !has_condition(other, "Ready") && other["status"]["phase"] != "Succeeded";
    is_recent
        || plane.objects("pods").iter().any(|other| pod["metadata"]["uid"] != other.uid() && is_down(&other.value))
}

/// Call it when a kubelet asks a container to stop. Unless `is_strict`, a restart only gives a warning.
pub fn judge_stop(sim: &Sim, plane: &Plane, pod: &Pod, container: &str, is_strict: bool) {
    let Some(probe) = failed_probe(plane, &pod.object, container) else { return };
    sim.reporter().count("restarts by a liveness probe", 1);

    if !is_strict || has_fault_caused(sim, plane, &pod.object, probe) {
        return sim.reporter().warn(format!("a liveness probe has restarted the container `{container}`"));
    }

    let text = format!(
        "failed its liveness probe without a fault\n  its kubelet stopped the container `{container}` at {:.3}",
        sim.lab().now()
    );
    let finding = Finding::new("failed its liveness probe without a fault", text).about(container);
    sim.report(Failure::on(&pod.name, FailureKind::Stuck, Evidence::Finding(finding)));
}
