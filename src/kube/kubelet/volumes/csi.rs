//! The operations on CSI volumes: staging and publishing, their reversal, and finding their state after a restart.
//!
//! The operations on different volumes run at the same time. Of one volume, only the unpublishing for different pods does.
//! These are the rules of upstream's `nestedpendingoperations`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use serde_json::Value;

use super::book::Next;
use super::manager::{Mounted, NotYet, VolumeManager};
use crate::base::lock;
use crate::client::ApiError;
use crate::csi::driver::{CsiDriver, CsiVolume, Publish, Stage, Unpublish, Unstage};
use crate::csi::mount::{Mount, MountError};
use crate::rt::chan::SharedLock;
use crate::rt::time::{Duration, sleep};
use crate::runtime::MountKind;

/// Upstream publishes a volume again at each sync of its pod. The start of the containers causes the first sync.
const FIRST_SYNC_AFTER: Duration = Duration::from_secs(2);
/// The kubelet's `syncFrequency`.
const SYNC_EVERY: Duration = Duration::from_secs(60);
/// The length of a SHA-256 in hexadecimal digits.
const DIGEST_LEN: usize = 64;

fn mount_failed(step: &str, volume: &CsiVolume, why: &dyn Display) -> String {
    format!("MountVolume.{step} failed for volume \"{}\" : {why}", volume.pv)
}

fn unmount_failed(step: &str, volume: &CsiVolume, why: &dyn Display) -> String {
    format!("UnmountVolume.{step} failed for volume \"{}\" : {why}", volume.pv)
}

fn is_read_only_many(volume: &PersistentVolume) -> bool {
    let modes = volume.spec.as_ref().and_then(|spec| spec.access_modes.as_deref()).unwrap_or_default();
    !modes.is_empty() && modes.iter().all(|mode| mode == "ReadOnlyMany")
}

impl VolumeManager {
    fn lock_of(&self, volume: &CsiVolume) -> SharedLock {
        let locks = &mut lock(&self.state).locks;
        locks.retain(|_, volume_lock| volume_lock.in_use());
        locks.entry(volume.unique_name()).or_default().clone()
    }

    /// `source` is the PersistentVolume that describes the volume.
    pub(super) async fn mount_csi(
        &self,
        uid: &str,
        mut volume: CsiVolume,
        source: Option<&PersistentVolume>,
    ) -> Result<Mounted, NotYet> {
        let driver = self.drivers.get(&volume.driver);
        let driver = driver.map_err(|why| NotYet::Failed(mount_failed("MountDevice", &volume, &why)))?;
        if driver.enforces_read_only_many() && source.is_some_and(is_read_only_many) {
            volume.read_only = true;
        }

        let failed = |step: &str, why: &dyn Display| NotYet::Failed(mount_failed(step, &volume, why));
        let name = volume.unique_name();
        let next = {
            let book = &mut lock(&self.state).book;
            book.want(uid, &volume, driver.attach_required());
            book.next(&name)
        };

        // Upstream's `VerifyControllerAttachedVolume`: what was heard of the node may be old, and the disk on its way elsewhere.
        let attached = matches!(next, Some(Next::Stage(Some(_))))
            && self.is_attached(&name).await.map_err(|why| failed("WaitForAttach", &why))?;

        let _only_operation = self.lock_of(&volume).exclusive().await;
        let next = lock(&self.state).book.next(&name);
        match next {
            Some(Next::Stage(Some(_))) if !attached => return Err(NotYet::Waits),
            Some(Next::Stage(device)) => {
                lock(&self.state).book.begins(&name);
                let request = Stage { volume: volume.clone(), staging: self.staging_path(&*driver, &volume), device };
                driver.stage(request).await.map_err(|why| failed("MountDevice", &why))?;
                lock(&self.state).book.staged(&name);
            }
            Some(Next::Publish) => {}
            Some(Next::Report | Next::Attach) | None => return Err(NotYet::Waits),
        }

        self.publish(uid, &volume).await.map_err(NotYet::Failed)?;
        if driver.requires_republish() {
            lock(&self.state).republished.entry(uid.into()).or_default().insert(volume.clone());
        }

        let kind = if driver.attach_required() { MountKind::Device } else { MountKind::Csi };
        Ok(Mounted { kind, path: self.target_path(uid, &volume.pv), read_only: volume.read_only })
    }

    /// The caller holds the volume's lock.
    async fn publish(&self, uid: &str, volume: &CsiVolume) -> Result<(), String> {
        let driver = self.drivers.get(&volume.driver).map_err(|why| mount_failed("SetUp", volume, &why))?;
        let request = Publish {
            volume: volume.clone(),
            staging: self.staging_path(&*driver, volume),
            target: self.target_path(uid, &volume.pv),
        };

        driver.publish(request).await.map_err(|why| mount_failed("SetUp", volume, &why))
    }

    /// Publishes those volumes of a pod again and again whose drivers have `requiresRepublish`. It ends at once if there are none.
    /// `tell` gets the messages of FailedMount events.
    pub(crate) async fn keep_published(&self, uid: &str, tell: impl Fn(String)) {
        let volumes = lock(&self.state).republished.get(uid).cloned().unwrap_or_default();
        join_all(volumes.iter().map(|volume| self.republish(uid, volume, &tell))).await;
    }

    /// A failure leaves the volume mounted, and the pod running.
    async fn republish(&self, uid: &str, volume: &CsiVolume, tell: &impl Fn(String)) {
        let mut pause = FIRST_SYNC_AFTER;
        let mut back_off = self.retry.first;

        loop {
            sleep(pause).await;

            let _only_operation = self.lock_of(volume).exclusive().await;
            if let Err(message) = self.publish(uid, volume).await {
                tell(message);
                pause = back_off;
                back_off = (back_off * 2).min(self.retry.most);
            } else {
                pause = SYNC_EVERY;
                back_off = self.retry.first;
            }
        }
    }

    /// Whether the API server says so, now.
    async fn is_attached(&self, name: &str) -> Result<bool, ApiError> {
        let node = self.client.get::<Node>("", &self.node).await?;
        Ok(node.status.iter().flat_map(|s| s.volumes_attached.iter().flatten()).any(|attached| attached.name == name))
    }

    /// Takes a volume from a pod, and unstages it after the last pod.
    pub(super) async fn unmount_csi(&self, uid: &str, volume: &CsiVolume) -> Result<(), String> {
        let driver = self.drivers.get(&volume.driver).map_err(|why| unmount_failed("NewUnmounter", volume, &why))?;
        let name = volume.unique_name();

        let beside_other_pods = self.lock_of(volume).shared().await;
        let request = Unpublish { target: self.target_path(uid, &volume.pv) };
        driver.unpublish(request).await.map_err(|why| unmount_failed("TearDown", volume, &why))?;
        drop(beside_other_pods);

        let _only_operation = self.lock_of(volume).exclusive().await;
        let last = lock(&self.state).book.release(uid, &name);
        let Some((released, is_staged)) = last else { return Ok(()) };

        let result = self.unstage(&released, is_staged).await;
        if result.is_err() {
            // The pod still wants the volume, so that the next try comes here again.
            lock(&self.state).book.want(uid, &released, driver.attach_required());
        }
        result
    }

    /// Unstages a volume that an earlier kubelet has staged, unless a pod comes to want it. It takes as many tries as it needs.
    pub(super) async fn unstage_while_unused(&self, volume: &CsiVolume) {
        let mut wait = self.retry.first;

        loop {
            let only_operation = self.lock_of(volume).exclusive().await;
            if !lock(&self.state).book.unused().contains(volume) {
                return;
            }

            let Err(error) = self.unstage(volume, true).await else { return };
            tracing::debug!(%error, "a volume that nobody uses stays");
            drop(only_operation);

            sleep(wait).await;
            wait = (wait * 2).min(self.retry.most);
        }
    }

    /// Lets go of a volume that no pod uses. The caller holds the volume's lock.
    async fn unstage(&self, volume: &CsiVolume, is_staged: bool) -> Result<(), String> {
        if is_staged {
            let failed = |why: &dyn Display| unmount_failed("UnmountDevice", volume, why);
            let driver = self.drivers.get(&volume.driver).map_err(|why| failed(&why))?;
            let request = Unstage { handle: volume.handle.clone(), staging: self.staging_path(&*driver, volume) };
            driver.unstage(request).await.map_err(|why| failed(&why))?;
        }

        lock(&self.state).book.unstaged(&volume.unique_name());
        Ok(())
    }

    /// Finds the volumes that an earlier kubelet has staged, and the pods that have them mounted.
    pub(super) async fn restore_csi(&self) -> Result<(), MountError> {
        let mounts = Vec::from_iter(self.host.mounts().await?.into_iter().map(|(mount, _)| mount));

        for staged in &mounts {
            let Some((driver, directory)) = self.parse_staging(&staged.target) else { continue };
            let recorded = if directory.len() == DIGEST_LEN { self.recorded_handle(staged).await? } else { None };
            let volume = CsiVolume {
                driver: driver.into(),
                handle: recorded.clone().unwrap_or_else(|| directory.replace('~', "/")),
                pv: String::new(),
                attributes: BTreeMap::new(),
                read_only: false,
            };
            lock(&self.state).book.found(&volume, true, BTreeSet::new());

            for mount in &mounts {
                let Some((pod, pv)) = self.parse_target(&mount.target) else { continue };

                // The volumes of a plugin may all be directories of one file system, so only their records tell them apart.
                let is_same_volume = if recorded.is_some() {
                    self.recorded_handle(mount).await? == recorded
                } else {
                    mount.place.fs == staged.place.fs
                };
                if is_same_volume {
                    lock(&self.state).book.want(pod, &CsiVolume { pv: pv.into(), ..volume.clone() }, true);
                }
            }
        }
        Ok(())
    }

    /// The handle in the `vol_data.json` beside a mount. The built-in drivers have no such file.
    async fn recorded_handle(&self, mount: &Mount) -> Result<Option<String>, MountError> {
        let parent = mount.target.rsplit_once('/').map_or("", |(parent, _)| parent);
        let content = match self.host.read_file(format!("{parent}/vol_data.json")).await {
            Err(MountError::NotFound(_)) => return Ok(None),
            other => other?,
        };

        let record: Value = serde_json::from_slice(&content.0).unwrap_or_default();
        Ok(record["volumeHandle"].as_str().map(String::from))
    }

    fn staging_path(&self, driver: &dyn CsiDriver, volume: &CsiVolume) -> String {
        let directory = driver.staging_directory(&volume.handle);
        format!("{}/plugins/kubernetes.io/csi/{}/{directory}/globalmount", self.root, volume.driver)
    }

    /// The driver and the volume's directory of a staging path.
    fn parse_staging<'a>(&self, path: &'a str) -> Option<(&'a str, &'a str)> {
        let rest = path.strip_prefix(&self.root)?.strip_prefix("/plugins/kubernetes.io/csi/")?;
        rest.strip_suffix("/globalmount")?.split_once('/')
    }

    fn target_path(&self, uid: &str, pv: &str) -> String {
        format!("{}/pods/{uid}/volumes/kubernetes.io~csi/{pv}/mount", self.root)
    }

    /// The pod and the volume of a target path.
    fn parse_target<'a>(&self, target: &'a str) -> Option<(&'a str, &'a str)> {
        let rest = target.strip_prefix(&self.root)?.strip_prefix("/pods/")?.strip_suffix("/mount")?;
        rest.split_once("/volumes/kubernetes.io~csi/")
    }
}
