//! What Fluid's node plugin asks of the API server and tells it: labels of its own node, a volume's runtime, events.
//!
//! Follows `pkg/csi/plugins/nodeserver.go` and `eventRecord` in `pkg/csi/recover` of fluid-cloudnative/fluid: volumes are looked up
//! anew each time, so that a plugin that begins again knows as much as before.

use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use serde_json::json;

use super::api::{AlluxioRuntime, CleanPolicy, Dataset, GooseFsRuntime, JindoRuntime};
use super::flavor::Flavor;
use crate::client::{ApiError, Client, EventRecorder, EventType, Patch};
use crate::csi::fluid::{FUSE_LABEL, PluginApi, Told};

/// The API server as the plugin of one node sees it.
pub struct OwnNode {
    client: Client,
    events: EventRecorder,
    node: String,
}

impl OwnNode {
    /// For the plugin on `node`.
    pub fn new(client: Client, node: &str) -> Self {
        let events = EventRecorder::new(&client, "FuseRecover", node);
        Self { client, events, node: node.into() }
    }

    /// A volume, and the dataset that it shows: that of its claim.
    async fn find(&self, volume: &str) -> Result<Option<(PersistentVolume, Dataset)>, ApiError> {
        let Some(volume) = self.client.find::<PersistentVolume>("", volume).await? else { return Ok(None) };
        let claim = volume.spec.as_ref().and_then(|spec| spec.claim_ref.clone()).unwrap_or_default();
        let (namespace, name) = (claim.namespace.unwrap_or_default(), claim.name.unwrap_or_default());
        let dataset = self.client.find::<Dataset>(&namespace, &name).await?;
        Ok(dataset.map(|dataset| (volume, dataset)))
    }

    async fn clean_policy(&self, dataset: &Dataset) -> Result<Option<CleanPolicy>, ApiError> {
        let bound = dataset.status.as_ref().and_then(|status| status.runtimes.first());
        let Some(bound) = bound else { return Ok(None) };
        let (client, namespace, name) = (&self.client, &*bound.namespace, &*bound.name);
        Ok(match Flavor::ALL.into_iter().find(|flavor| flavor.word() == bound.type_) {
            Some(Flavor::Alluxio) => {
                client.find::<AlluxioRuntime>(namespace, name).await?.map(|runtime| runtime.spec.fuse.clean_policy)
            }
            Some(Flavor::GooseFs) => {
                client.find::<GooseFsRuntime>(namespace, name).await?.map(|runtime| runtime.spec.fuse.clean_policy)
            }
            Some(Flavor::Jindo) => {
                client.find::<JindoRuntime>(namespace, name).await?.map(|runtime| runtime.spec.fuse.clean_policy)
            }
            None => None,
        })
    }

    async fn label_to_clean(&self, volume: &str) -> Result<Option<String>, ApiError> {
        let Some((volume, dataset)) = self.find(volume).await? else { return Ok(None) };
        if self.clean_policy(&dataset).await? != Some(CleanPolicy::OnDemand) {
            return Ok(None);
        }
        let attributes = volume.spec.and_then(|spec| spec.csi?.volume_attributes);
        Ok(attributes.and_then(|mut attributes| attributes.remove(FUSE_LABEL)))
    }
}

impl PluginApi for OwnNode {
    fn label(&self, key: String, value: Option<String>) -> Told<'_, ()> {
        Box::pin(async move {
            let patch = Patch::Merge(json!({ "metadata": { "labels": { key: value } } }));
            self.client.patch::<Node>("", &self.node, &patch).await.map(drop).map_err(|error| error.to_string())
        })
    }

    fn clean_label<'a>(&'a self, volume: &'a str) -> Told<'a, Option<String>> {
        Box::pin(async move { self.label_to_clean(volume).await.map_err(|error| error.to_string()) })
    }

    fn event<'a>(&'a self, volume: &'a str, type_: EventType, reason: &'a str, message: String) -> Told<'a, ()> {
        Box::pin(async move {
            if let Some((_, dataset)) = self.find(volume).await.map_err(|error| error.to_string())? {
                self.events.event(&dataset, type_, reason, message);
            }
            Ok(())
        })
    }
}
