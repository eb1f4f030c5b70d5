//! What a manifest asks for and the simulation does not do: a warning for what only tunes, and a refusal for the rest.

use std::collections::BTreeSet;

use serde_json::Value;
use stormglass_kube::compiled::documents;
use stormglass_kube::kind::Kinds;
use stormglass_kube::kind::fields::{Place, judge_for};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use crate::network::is_tcp;
use crate::plane::{Plane, list};

const KINDS: [&str; 7] =
    ["pods", "deployments", "statefulsets", "daemonsets", "jobs", "services", "persistentvolumeclaims"];
/// Fields without effect that need no warning: the API server writes them, or they concern only the world outside of the cluster.
const HARMLESS: &str = "allocateLoadBalancerNodePorts externalTrafficPolicy healthCheckNodePort imagePullSecrets ipFamilies \
    ipFamilyPolicy os procMount seLinuxOptions seccompProfile appArmorProfile serviceAccount serviceAccountName stdinOnce \
    terminationMessagePath terminationMessagePolicy";

/// The field as a manifest has it, with the field above it if it says little alone.
fn short_name(Place(steps): &Place) -> String {
    const VAGUE: [&str; 4] = ["ephemeral-storage", "maxUnavailable", "maxSurge", "nameservers"];

    match &steps[..] {
        [.., above, last] if VAGUE.contains(&last.as_str()) => format!("{above}.{last}"),
        _ => steps.last().cloned().unwrap_or_default(),
    }
}

/// Looks at all that was applied.
pub fn check_objects(sim: &Sim, plane: &Plane) {
    let warn = |what: String| sim.reporter().warn(what);

    for service in plane.objects("services") {
        if service.value["spec"]["clusterIP"] != "None" && !is_tcp(&service.value) {
            warn(format!(
                "Service `{}` has a UDP port, so it has no address: its name resolves to its pods",
                service.name
            ));
        }
    }
    for policy in plane.objects("networkpolicies") {
        warn(format!("NetworkPolicy `{}` does not stop DNS or other UDP", policy.name));
    }
    let has_roles = ["rolebindings", "clusterrolebindings"].iter().any(|kind| !plane.objects(kind).is_empty());
    if has_roles && plane.as_real().is_none() {
        warn("roles have no effect: pods cannot call the Kubernetes API without `control_plane`".into());
    }

    let mut idle = BTreeSet::new();
    for object in KINDS.iter().flat_map(|kind| plane.objects(kind)) {
        if list(&object.value["metadata"]["ownerReferences"]).is_empty() {
            let kind = object.value["kind"].as_str().unwrap_or_default();
            let places = judge_for(kind, &object.value, true).idle;

            // The real controllers know every field of their own objects.
            let is_of_pod = |place: &&Place| kind == "Pod" || place.0.iter().any(|step| step == "template");
            idle.extend(places.iter().filter(|place| plane.as_real().is_none() || is_of_pod(place)).map(short_name));
        }
    }
    for name in idle.iter().filter(|name| !HARMLESS.split(' ').any(|harmless| harmless == *name)) {
        warn(format!("`{name}` has no effect"));
    }
}

/// The real API server takes every field, so the node refuses a pod with one that is not simulated.
pub fn refuse_unsimulated(name: &str, pod: &Value) {
    if let Some(field) = judge_for("Pod", pod, true).refused.first() {
        mistake(&format!("pod `{name}`: {}: {}", field.place, field.why));
    }
}

/// Finds what the API server would refuse, before any image is loaded.
pub struct Reviewer(Kinds);

impl Default for Reviewer {
    fn default() -> Self {
        Self(Kinds::of_charts())
    }
}

impl Reviewer {
    /// Each with the path of its field, which is empty for the whole object.
    /// It leaves text that is no YAML, and the items of a `List`, to the API server.
    pub fn refusals(&self, manifest: &str) -> Vec<(Vec<String>, String)> {
        let objects = documents(manifest).unwrap_or_default();
        let is_single = |object: &&Value| object.is_object() && object["items"].is_null();
        objects.iter().filter(is_single).flat_map(|object| self.refusals_of(object)).collect()
    }

    fn refusals_of(&self, object: &Value) -> Vec<(Vec<String>, String)> {
        let [version, name] = ["apiVersion", "kind"].map(|key| object[key].as_str().unwrap_or_default());
        let Some(kind) = self.0.by_kind(version, name).map(|id| self.0.get(id)) else {
            let why = format!("no matches for kind \"{name}\" in version \"{version}\"\n{UNKNOWN_KIND}");
            return vec![(Vec::new(), why)];
        };

        let mut judged = judge_for(name, object, true);
        let mut unknown = kind.decode(object).map_or_else(|misfit| misfit.unknown, |(_, unknown)| unknown);
        judged.settle(name, &mut unknown);

        let steps_of =
            |path: &str| path.split(['.', '[', ']']).filter(|step| !step.is_empty()).map(String::from).collect();
        let unknown = unknown.iter().map(|path| (steps_of(path), format!("unknown field \"{path}\"")));
        let refused =
            judged.refused.iter().map(|field| (field.place.0.clone(), format!("{}: {}", field.place, field.why)));
        unknown.chain(refused).collect()
    }
}

pub const UNKNOWN_KIND: &str =
    "The usual built-in kinds are simulated, not custom resources; leave this object out, or add `control_plane`";
