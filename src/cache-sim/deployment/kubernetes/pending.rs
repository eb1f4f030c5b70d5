//! Why pods are Pending, for reports.

use serde_json::Value;
use stormglass_kube::store::Object;

use super::Kubernetes;

/// Events that explain why a scheduled pod does not start.
const OBSTACLES: [&str; 3] = ["FailedAttachVolume", "FailedMount", "Failed"];

impl Kubernetes {
    /// The Pending pods that something holds up, as `pod/NAME`, each with the scheduler's or the kubelet's message.
    pub(crate) fn pending_pods(&self) -> Vec<(String, String)> {
        let mut pods = self.objects("pods");
        pods.retain(|pod| text(pod, "status.phase") == "Pending");
        let events = if pods.is_empty() { Vec::new() } else { self.objects("events") };
        let reason = |pod: &Object| {
            if text(pod, "spec.nodeName").is_empty() {
                let conditions = pod.at("status.conditions")?.as_array()?;
                let scheduled = conditions.iter().find(|condition| condition["type"] == "PodScheduled")?;
                return scheduled["message"].as_str().map(str::to_owned);
            }
            let own = events.iter().filter(|event| text(event, "involvedObject.uid") == pod.uid());
            let obstacles = own.filter(|event| OBSTACLES.contains(&text(event, "reason")));
            let last = obstacles.max_by_key(|event| text(event, "lastTimestamp"))?;
            Some(text(last, "message").to_owned())
        };
        pods.iter().filter_map(|pod| Some((format!("pod/{}", pod.key.name), reason(pod)?))).collect()
    }
}

fn text<'a>(object: &'a Object, path: &str) -> &'a str {
    object.at(path).and_then(Value::as_str).unwrap_or_default()
}
