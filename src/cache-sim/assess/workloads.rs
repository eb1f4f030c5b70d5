//! How the user's own workloads mount the dataset.
//!
//! A workload is an object of any kind with a volume on the dataset's claim. Its image need not run here: `assess` gives its mounts
//! to a pod of its own. A `subPath` is not copied, since Fluid recovers such a mount as it does any other.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stormglass_kube::fluid::api::ObjectMeta;

use super::manifests::items;

/// The pod label with which Fluid's webhook adds `mountPropagation`.
pub(super) const WEBHOOK_LABEL: &str = "fuse.serverful.fluid.io/inject";
/// The pod labels that ask Fluid for a FUSE sidecar.
const SIDECAR_LABELS: [&str; 2] = ["serverless.fluid.io/inject", "fuse.sidecar.fluid.io/inject"];

/// All that decides how a container's mount of the dataset fares when its FUSE daemon ends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClaimMount {
    /// Its `mountPropagation`, as written.
    pub propagation: Option<String>,
    pub has_webhook_label: bool,
    pub read_only: bool,
}

/// The distinct mounts of a dataset, each with the containers that have it.
pub(super) type ClaimMounts = BTreeMap<ClaimMount, BTreeSet<String>>;

impl ClaimMount {
    /// The mount that Fluid's guide to FuseRecovery asks for.
    pub fn recommended() -> Self {
        Self { propagation: Some("HostToContainer".into()), has_webhook_label: false, read_only: false }
    }

    /// Whether the running container sees what FuseRecovery mounts on its node.
    pub fn sees_recovery(&self) -> bool {
        match self.propagation.as_deref() {
            Some(propagation) => propagation != "None",
            None => self.has_webhook_label,
        }
    }

    /// A pod on `node` that runs `script`, with this mount of the dataset at `/data`.
    pub fn pod(&self, name: &str, dataset: &ObjectMeta, node: &str, script: &str) -> Value {
        let mut mount = json!({"name": "data", "mountPath": "/data", "readOnly": self.read_only});
        if let Some(propagation) = &self.propagation {
            mount["mountPropagation"] = json!(propagation);
        }

        let mut container =
            json!({"name": "app", "image": "busybox", "command": ["sh", "-c", script], "volumeMounts": [mount]});
        if self.propagation.as_deref() == Some("Bidirectional") {
            container["securityContext"] = json!({"privileged": true});
        }

        let mut metadata = json!({"name": name, "namespace": dataset.namespace});
        if self.has_webhook_label {
            metadata["labels"] = json!({WEBHOOK_LABEL: "true"});
        }

        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": metadata,
            "spec": {
                "nodeSelector": {"kubernetes.io/hostname": node},
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": dataset.name}}],
                "containers": [container],
            },
        })
    }
}

/// A pod's spec within a workload, and the labels of its pods.
struct Template<'a> {
    labels: &'a Value,
    spec: &'a Value,
}

impl<'a> Template<'a> {
    /// Finds them at any depth, so that a CronJob or a custom resource needs no rule of its own.
    fn all_in(value: &'a Value) -> Vec<Self> {
        match value {
            Value::Array(values) => values.iter().flat_map(Self::all_in).collect(),
            Value::Object(fields) => {
                let mut all = Vec::new();
                for field in fields.values() {
                    if field["volumes"].is_array() {
                        // Argo's workflows have the labels of their pods in the spec.
                        let metadata = field.get("podMetadata").unwrap_or(&value["metadata"]);
                        all.push(Self { labels: &metadata["labels"], spec: field });
                    }
                    all.extend(Self::all_in(field));
                }
                all
            }
            _ => Vec::new(),
        }
    }

    fn volumes_on(&self, claim: &str) -> Vec<&'a Value> {
        items(&self.spec["volumes"]).filter(|volume| volume["persistentVolumeClaim"]["claimName"] == claim).collect()
    }

    fn has_label(&self, name: &str) -> bool {
        self.labels[name] == "true"
    }

    /// The mounts of a claim in the containers that keep running, with the names of those containers.
    fn mounts_of(&self, claim: &str) -> Vec<(ClaimMount, &'a str)> {
        let mut containers = Vec::new();
        for (name, field) in self.spec.as_object().into_iter().flatten() {
            if name == "initContainers" {
                // The webhook leaves init containers as they are, also those that keep running.
                let sidecars = items(field).filter(|container| container["restartPolicy"] == "Always");
                containers.extend(sidecars.map(|container| (container, false)));
            } else {
                let has_label = self.has_label(WEBHOOK_LABEL);
                containers.extend(containers_in(field).into_iter().map(|container| (container, has_label)));
            }
        }

        let volumes = self.volumes_on(claim);
        let mut mounts = Vec::new();
        for (container, has_webhook_label) in containers {
            for mount in items(&container["volumeMounts"]) {
                let Some(volume) = volumes.iter().find(|volume| volume["name"] == mount["name"]) else { continue };
                let own = ClaimMount {
                    propagation: mount["mountPropagation"].as_str().map(str::to_owned),
                    has_webhook_label,
                    read_only: mount["readOnly"] == true || volume["persistentVolumeClaim"]["readOnly"] == true,
                };
                mounts.push((own, container["name"].as_str().unwrap_or("main")));
            }
        }
        mounts
    }
}

/// Everything with `volumeMounts`, at any depth.
fn containers_in(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(values) => values.iter().flat_map(containers_in).collect(),
        Value::Object(fields) if fields.contains_key("volumeMounts") => vec![value],
        Value::Object(fields) => fields.values().flat_map(containers_in).collect(),
        _ => Vec::new(),
    }
}

/// The mounts of a dataset in the objects as the user wrote them.
pub(super) fn mounts_of(dataset: &ObjectMeta, objects: &[Value]) -> ClaimMounts {
    let mut mounts = ClaimMounts::new();
    for object in objects {
        let metadata = &object["metadata"];
        // An object without a namespace may be applied to any.
        let is_elsewhere = metadata["namespace"].as_str().is_some_and(|namespace| namespace != dataset.namespace);
        let is_hook = !metadata["annotations"]["helm.sh/hook"].is_null();
        if is_elsewhere || is_hook {
            continue;
        }

        let kind = object["kind"].as_str().unwrap_or_default();
        let name = metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or_default();
        for template in Template::all_in(object) {
            for (mount, container) in template.mounts_of(&dataset.name) {
                mounts.entry(mount).or_default().insert(format!("container {container} of {kind} {name}"));
            }
        }
    }
    mounts
}

/// The label with which a workload asks for a FUSE sidecar for one of these datasets.
pub(super) fn sidecar_label(object: &Value, datasets: &[&str]) -> Option<&'static str> {
    let mut users = Template::all_in(object);
    users.retain(|template| datasets.iter().any(|dataset| !template.volumes_on(dataset).is_empty()));

    SIDECAR_LABELS.into_iter().find(|label| users.iter().any(|template| template.has_label(label)))
}
