//! What a round does for a runtime that is set up: numbers, replicas, health, mounts, labels, in upstream's order.
//!
//! An error leaves the rest of the round out, and what the dataset shows stays at its last value. That is upstream's too,
//! and worth a scenario: a frozen row is not a true one.

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use stormglass_planted::Bug;
use stormglass_planted::reachable;

use super::health::{Sets, judge};
use super::mounts::outdated;
use super::row::{cache_states, hit_ratio};
use super::{Controller, RoundError, RuntimeKind};
use crate::base::ByteSize;
use crate::fluid::api::{CALCULATING, Dataset, DatasetPhase, RuntimePhase};
use crate::fluid::chart::Blueprint;
use crate::fluid::conditions;
use crate::fluid::flavor::Flavor;
use crate::kind::ObjectKey;
use crate::rt::time::Instant;

impl<K: RuntimeKind> Controller<K> {
    pub(super) async fn sync(&mut self, key: &ObjectKey, dataset: &Dataset, b: &Blueprint) -> Result<(), RoundError> {
        let permitted = self.permitted(key);
        let counted = permitted && self.take_count(key).await?;
        match self.scale_workers(key, b).await {
            // The health check says what follows from a set that is gone.
            Err(RoundError::Api(error)) if error.is_not_found() => {}
            scaled => scaled?,
        }
        self.check_health(key, b).await?;
        if permitted {
            self.update_phases(key, b).await?;
        }
        self.update_cache(key).await?;
        self.remount(key, dataset, b).await?;
        if permitted {
            if !counted {
                // One that failed begins anew.
                self.begin_count(key, dataset).await?;
            }
            self.label_nodes(b).await?;
        }
        Ok(())
    }

    /// At most one look every so often.
    fn permitted(&mut self, key: &ObjectKey) -> bool {
        let (now, min) = (Instant::now(), self.config.sync_min);
        let engine = self.engines.entry(key.clone()).or_default();
        let due = engine.synced_at.is_none_or(|at| now.duration_since(at) >= min);
        if due {
            engine.synced_at = Some(now);
        }
        due
    }

    /// Takes over the count once it is done, and says whether it did. A master that began anew has nothing mounted for a while, and
    /// what it counts then is not true.
    async fn take_count(&mut self, key: &ObjectKey) -> Result<bool, RoundError> {
        let engine = self.engines.entry(key.clone()).or_default();
        let Some(counting) = engine.counting.take_if(|counting| counting.is_finished()) else { return Ok(false) };
        let Ok(Ok(content)) = counting.await else { return Ok(false) };
        if content.files == 0 && self.began_anew(key).await? {
            return Ok(false);
        }
        self.update_dataset(key, |status| {
            if status.ufs_total.is_empty() || status.ufs_total == CALCULATING {
                status.ufs_total = ByteSize(content.bytes).to_string();
                status.file_num = content.files.to_string();
            }
        })
        .await?;
        Ok(true)
    }

    async fn check_health(&self, key: &ObjectKey, b: &Blueprint) -> Result<(), RoundError> {
        let fuses = self.client.find::<DaemonSet>(&b.namespace, &b.flavor.fuse(&b.name)).await?;
        let lacks_fuses = fuses.is_none() && !b.fuse_disabled;
        let sets = Sets { masters: self.masters(b).await?, workers: self.workers(b).await?, lacks_fuses };

        let health = judge(b.flavor, &b.profile, sets);
        if let Some(error) = health.error.clone().filter(|_| Bug::StatusWriteSkipped.is_planted()) {
            return Err(RoundError::Unhealthy(error));
        }
        if health.error.is_some() && health.counts_pods && b.profile.unhealthy_written {
            self.update_phases(key, b).await?;
        }
        if sets.workers.is_none() && health.dataset == Some(DatasetPhase::Failed) {
            self.report_missing_workers(key, b).await?;
        }

        if let Some(phase) = health.dataset {
            self.update_dataset(key, |status| {
                // `Updating` is left for `remount` to end, which a round that fails here does not get to.
                let updating = status.phase == DatasetPhase::Updating && phase != DatasetPhase::Failed;
                if !updating && status.phase != phase {
                    status.phase = phase;
                    conditions::of_dataset(&mut status.conditions, phase);
                }
            })
            .await?;
        }
        health.error.map_or(Ok(()), |error| Err(RoundError::Unhealthy(error)))
    }

    /// Upstream leaves the numbers of the workers as they were.
    async fn report_missing_workers(&self, key: &ObjectKey, b: &Blueprint) -> Result<(), RoundError> {
        let set = b.flavor.worker(&b.name);
        let message = format!("The statefulset {set} in {} is not found, please fix it.", b.namespace);

        self.update_status(key, |status| {
            status.worker_phase = RuntimePhase::NotReady;
            conditions::set(&mut status.conditions, "WorkersReady", false, "The workers are not ready.", &message);
        })
        .await?;
        Ok(())
    }

    /// The hit ratio of the last look, or a new one if that is a while ago. JindoFS tells none.
    async fn hit_ratio(&mut self, key: &ObjectKey) -> Option<String> {
        let before = self.engines.get(key).and_then(|engine| engine.read.clone());
        let fresh = before.as_ref().is_some_and(|(at, ..)| at.elapsed() < self.config.hits_min);
        if K::FLAVOR == Flavor::Jindo || fresh {
            return before?.2;
        }
        let Ok(reads) = self.probe.reads(&Self::master(key)).await else { return before?.2 };
        let ratio = before.map(|(_, before, _)| hit_ratio(before, reads));
        self.engines.entry(key.clone()).or_default().read = Some((Instant::now(), reads, ratio.clone()));
        ratio
    }

    async fn update_cache(&mut self, key: &ObjectKey) -> Result<(), RoundError> {
        let capacity = self.probe.capacity(&Self::master(key)).await?;
        let dataset = self.datasets.find(key).await?;
        let status = dataset.as_ref().and_then(|dataset| dataset.status.as_ref());
        let total = status.and_then(|status| status.ufs_total.parse::<ByteSize>().ok());
        let mut states = cache_states(K::FLAVOR, capacity, total.map(|total| total.0));
        if let Some(ratio) = self.hit_ratio(key).await {
            states.insert("cacheHitRatio".into(), ratio);
        }
        self.update_status(key, |status| status.cache_states.clone_from(&states)).await?;
        self.update_dataset(key, |status| status.cache_states.clone_from(&states)).await?;
        Ok(())
    }

    /// Whether master 0 was started since the mounts were made.
    async fn began_anew(&self, key: &ObjectKey) -> Result<bool, RoundError> {
        let mounted = self.status(key).await?.mount_time.map(|time| time.0);
        let master = Self::master(key);
        let pod: Option<Pod> = self.client.find(&master.namespace, &master.name).await?;
        let started = pod.as_ref().and_then(|pod| started(pod, &master.container));
        Ok(outdated(mounted, started))
    }

    /// Makes the mounts again if master 0 began anew since they were made, or if the dataset asks for others.
    async fn remount(&self, key: &ObjectKey, dataset: &Dataset, b: &Blueprint) -> Result<(), RoundError> {
        let began_anew = self.began_anew(key).await? && !Bug::MountsOnlyInSetup.is_planted();
        // A round that ended on its way has left the phase, and nobody else takes it away.
        let unfinished = dataset.status.as_ref().is_some_and(|status| status.phase == DatasetPhase::Updating);
        if !began_anew && !unfinished && self.status(key).await?.mounts == dataset.spec.mounts {
            return Ok(());
        }
        self.update_dataset(key, |status| {
            status.phase = DatasetPhase::Updating;
            let message = "The ddc runtime is updating.";
            conditions::set(&mut status.conditions, "Updating", true, "DatasetUpdating", message);
        })
        .await?;
        reachable!(MountsRenewed);
        self.mount_all(key, dataset, b).await?;
        let now = crate::clock::time_now();
        self.update_status(key, |status| status.mount_time = Some(now.clone())).await?;
        self.update_dataset(key, |status| {
            status.phase = DatasetPhase::Bound;
            status.mounts.clone_from(&dataset.spec.mounts);
            // Upstream says `False` here and means it well: who waits for `Ready` waits in vain from now on.
            let message = "The ddc runtime has updated completely.";
            conditions::set(&mut status.conditions, "Ready", false, "DatasetReady", message);
        })
        .await?;
        Ok(())
    }
}

/// When a container of the pod was started.
fn started(pod: &Pod, container: &str) -> Option<Timestamp> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    let own = statuses.iter().find(|status| status.name == container)?;
    own.state.as_ref()?.running.as_ref()?.started_at.as_ref().map(|time| time.0)
}
