//! The end of a runtime: volume, cache, release, labels, ports; then the dataset is free again.
//!
//! Follows `pkg/utils/dataset/volume/delete.go` of fluid-cloudnative/fluid: while a pod uses the claim it stays, and the cache
//! with it; the runtime is `Terminating` until then.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume, PersistentVolumeClaim, Service};
use kube::Resource;
use kube::core::params::DeleteParams;
use serde_json::json;

use super::reconcile::PROCESS;
use super::{Controller, RoundError, RuntimeKind};
use crate::client::{ApiError, Patch};
use crate::fluid::api::{Dataset, DatasetPhase, DatasetStatus};
use crate::fluid::chart::{Blueprint, PortSet};
use crate::kind::{ApiObject, ObjectKey};
use crate::rt::time::{Instant, sleep};

impl<K: RuntimeKind> Controller<K> {
    pub(super) async fn tear_down(&mut self, key: &ObjectKey, runtime: &K) -> Result<(), RoundError> {
        if !Self::is_kept(runtime) {
            return Ok(());
        }
        let dataset = self.datasets.find(key).await?;
        let standing = dataset.map_or_else(|| stand_in(key, runtime), Arc::unwrap_or_clone);
        let ports = self.engines.get(key).and_then(|engine| engine.ports).unwrap_or(PortSet::native(K::FLAVOR));
        let blueprint = runtime.blueprint(&standing, self.config.profile, ports);
        if let Err(error) = self.remove_volume(&blueprint).await {
            self.refuse(runtime, PROCESS, format!("Failed to delete volume {error}"));
            return Err(error);
        }
        for _ in 0..self.config.clean_tries {
            if self.probe.free(&Self::master(key)).await.is_ok() {
                break;
            }
        }
        self.uninstall(&blueprint).await?;
        self.unlabel_nodes(&blueprint).await?;
        if let Some(ports) = self.engines.remove(key).and_then(|engine| engine.ports) {
            self.ports.give_back(ports.list());
        }
        self.release(key).await?;
        let kept: Vec<_> = runtime.meta().finalizers.iter().flatten().filter(|f| **f != Self::finalizer()).collect();
        let uid = &runtime.meta().uid;
        let patch = Patch::Merge(json!({ "metadata": { "uid": uid, "finalizers": kept } }));
        match self.runtimes.write(key, self.client.patch::<K>(&key.namespace, &key.name, &patch)).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Claim and volume, each until it has gone.
    async fn remove_volume(&self, b: &Blueprint) -> Result<(), RoundError> {
        self.remove::<PersistentVolumeClaim>(&b.namespace, &b.name).await?;
        self.until_gone::<PersistentVolumeClaim>(&b.namespace, &b.name).await?;
        let volume = b.profile.volume(&b.namespace, &b.name);
        self.remove::<PersistentVolume>("", &volume).await?;
        self.until_gone::<PersistentVolume>("", &volume).await
    }

    async fn until_gone<T: ApiObject>(&self, namespace: &str, name: &str) -> Result<(), RoundError> {
        let deadline = Instant::now() + self.config.volume_gone_max;
        while self.client.find::<T>(namespace, name).await?.is_some() {
            if Instant::now() >= deadline {
                return Err(RoundError::InUse(T::kind(&()).into(), name.into()));
            }
            sleep(self.config.volume_poll).await;
        }
        Ok(())
    }

    async fn uninstall(&self, b: &Blueprint) -> Result<(), RoundError> {
        for object in b.objects().iter().rev() {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            match object["kind"].as_str().unwrap_or_default() {
                "ConfigMap" => self.remove::<ConfigMap>(&b.namespace, name).await?,
                "Service" => self.remove::<Service>(&b.namespace, name).await?,
                "StatefulSet" => self.remove::<StatefulSet>(&b.namespace, name).await?,
                "DaemonSet" => self.remove::<DaemonSet>(&b.namespace, name).await?,
                other => return Err(RoundError::Chart(format!("the chart holds a {other}"))),
            }
        }
        Ok(())
    }

    /// The dataset waits for another runtime.
    async fn release(&self, key: &ObjectKey) -> Result<(), RoundError> {
        let change = |status: &mut DatasetStatus| {
            let (operations, references) = (status.operation_ref.clone(), status.dataset_ref.clone());
            *status = DatasetStatus {
                phase: DatasetPhase::NotBound,
                operation_ref: operations,
                dataset_ref: references,
                ..DatasetStatus::default()
            };
        };
        match self.update_dataset(key, change).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }

    async fn remove<T: ApiObject>(&self, namespace: &str, name: &str) -> Result<(), ApiError> {
        match self.client.delete::<T>(namespace, name, &DeleteParams::background()).await {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }
}

/// Stands for a dataset that is gone already; its runtime remembers its uid, which labels may hold.
fn stand_in<K: ApiObject>(key: &ObjectKey, runtime: &K) -> Dataset {
    let mut dataset = Dataset::new(&key.name, Default::default());
    dataset.metadata.namespace = Some(key.namespace.clone());
    let mut owners = runtime.meta().owner_references.iter().flatten();
    dataset.metadata.uid = owners.find(|owner| owner.kind == Dataset::kind(&())).map(|owner| owner.uid.clone());
    dataset
}
