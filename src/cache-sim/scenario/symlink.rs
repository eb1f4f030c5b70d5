//! Fluid can publish a dataset's volume as a symbolic link in place of a bind mount. FuseRecovery does not repair such a volume.
//!
//! The simulated plugin always binds. So a run with such a volume has FuseRecovery off, which leaves a pod the same dead mount.

use serde_json::Value;
use stormglass_kube::fluid::api::ObjectMeta;

use super::Scenario;

/// The runtime's annotation with labels for the volume, one of which makes Fluid publish it as a link.
const METADATA_LIST: &str = "data.fluid.io/metadataList";
/// What each of the settings says.
const SYMLINK: &str = "symlink";

impl Scenario {
    /// Turns FuseRecovery off, with a note, if the manifests publish the volume as a link.
    pub(super) fn drop_recovery_of_link(&mut self) {
        let has_recovery = self.spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.fuse_recovery);
        if !has_recovery || !self.texts().any(|text| text.contains(SYMLINK)) {
            return;
        }

        if let Some(setting) = link_setting(&self.dataset.metadata, &self.objects())
            && let Some(kubernetes) = &mut self.spec.kubernetes
        {
            kubernetes.fuse_recovery = false;
            self.notes.push(format!("`fuse_recovery` is off: {setting} publishes the volume as a symlink"));
        }
    }
}

/// The setting by which Fluid publishes the dataset's volume as a symbolic link, if there is one.
pub(crate) fn link_setting(dataset: &ObjectMeta, objects: &[Value]) -> Option<&'static str> {
    let is_ours = |name: &Value, namespace: &Value| {
        *name == *dataset.name && namespace.as_str().is_none_or(|namespace| namespace == dataset.namespace)
    };

    for object in objects {
        let metadata = &object["metadata"];
        let asks_for_link = metadata["annotations"][METADATA_LIST].as_str().is_some_and(|list| list.contains(SYMLINK));
        if asks_for_link && is_ours(&metadata["name"], &metadata["namespace"]) {
            return Some("the runtime's annotation `data.fluid.io/metadataList`");
        }

        let attributes = &object["spec"]["csi"]["volumeAttributes"];
        if attributes["node_publish_method"] == SYMLINK
            && is_ours(&attributes["runtime_name"], &attributes["runtime_namespace"])
        {
            return Some("the volume's attribute `node_publish_method`");
        }

        let containers = object["spec"]["template"]["spec"]["containers"].as_array().into_iter().flatten();
        let mut variables = containers.filter_map(|container| container["env"].as_array()).flatten();
        if variables.any(|variable| variable["name"] == "NODEPUBLISH_METHOD" && variable["value"] == SYMLINK) {
            return Some("`NODEPUBLISH_METHOD` of Fluid's node plugin");
        }
    }
    None
}
