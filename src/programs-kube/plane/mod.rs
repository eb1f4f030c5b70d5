//! The control plane, as the nodes, the network and the faults of a cluster see it. `model` is the simulated one, and
//! `real` runs the programs of Kubernetes.

mod add_ons;
mod model;
pub mod real;

use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use serde_json::{Value, json};
use stormglass_kube::csi::disk::DISK_DRIVER;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::base::Stream;
use stormglass_lab::harness::value::Odds;

pub use self::add_ons::DISK_CONTROLLER;
pub use self::model::Model;
use self::real::Real;

/// The hosts of three components.
pub const API_SERVER: &str = "apiserver";
pub const SCHEDULER: &str = "kube-scheduler";
pub const CONTROLLER_MANAGER: &str = "kube-controller-manager";

/// The host on which `kubectl` runs.
pub const USER: &str = "kubectl";

/// What kubectl has printed, or its error.
pub type Printed = Pin<Box<dyn Future<Output = Result<String, String>>>>;

/// An object of the API, as it was last seen. It is the same `Arc` until the object changes.
pub struct Watched {
    pub namespace: String,
    pub name: String,
    pub value: Value,
}

/// The errors that a fault injects into requests.
pub struct InjectedErrors {
    /// How many requests the fault has hit so far.
    pub hits: Box<dyn Fn() -> u64>,
    /// Ends the fault.
    pub end: Box<dyn FnOnce()>,
}

/// A Kubernetes control plane. Each of its components is the program of a host, so the faults of hosts hit it.
pub trait ControlPlane {
    /// The hosts of its components.
    fn components(&self) -> Vec<String>;

    /// The objects of a kind, such as `pods`.
    fn objects(&self, kind: &str) -> Vec<Arc<Watched>>;

    /// Runs kubectl on the calling host. Every file that the command names has the content `file`.
    fn kubectl(&self, words: Vec<String>, file: &str) -> Printed;

    /// The DNS records that have changed since the last call.
    fn take_records(&self) -> Vec<(String, Vec<IpAddr>)>;

    /// Makes the API server answer a client badly.
    fn inject_errors(&self, client: IpAddr, answer: ApiAnswer, odds: Odds, chance: Stream) -> InjectedErrors;

    /// The token for a `serviceAccountToken` of a pod's projected volume.
    fn token(&self, pod: &Value, source: &Value) -> Option<String>;

    /// None for the model, whose API no pod can call.
    fn as_real(&self) -> Option<&Real> {
        None
    }
}

pub type Plane = Rc<dyn ControlPlane>;

impl dyn ControlPlane {
    /// Runs kubectl with words that spaces separate.
    pub fn command(&self, line: &str) -> Printed {
        self.kubectl(line.split_whitespace().map(String::from).collect(), "")
    }

    /// An object as JSON; null if it is missing.
    pub fn find(&self, kind: &str, namespace: &str, name: &str) -> Value {
        let found = self.objects(kind).into_iter().find(|object| object.namespace == namespace && object.name == name);
        found.map_or(Value::Null, |object| object.value.clone())
    }
}

impl Watched {
    /// What stays of its name when it is replaced, if that name is random. A rollout also changes the hash in a pod's
    /// name.
    pub fn lasting_prefix(&self) -> Option<&str> {
        let metadata = &self.value["metadata"];
        if list(&metadata["ownerReferences"]).iter().any(|owner| owner["kind"] == "StatefulSet") {
            return None;
        }

        let prefix = metadata["generateName"].as_str()?;
        let hash = format!("{}-", text(&metadata["labels"]["pod-template-hash"]));
        Some(prefix.strip_suffix(&hash).filter(|_| hash.len() > 1).unwrap_or(prefix))
    }

    pub fn uid(&self) -> &str {
        text(&self.value["metadata"]["uid"])
    }

    pub fn is_terminating(&self) -> bool {
        !self.value["metadata"]["deletionTimestamp"].is_null()
    }
}

pub fn storage_class() -> String {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": DISK_DRIVER,
        "allowVolumeExpansion": true,
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    class.to_string()
}

/// The items of a JSON array; none of anything else.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
