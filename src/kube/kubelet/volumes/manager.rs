//! Mounts and unmounts the volumes of pods.
//!
//! Each pod's volumes are one task of its worker; what concerns the whole node is in the [`VolumeBook`]. A failed operation
//! is repeated with back-off, 500 ms to about two minutes, and told as an event.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{
    AttachedVolume, ConfigMap, Node, PersistentVolume, PersistentVolumeClaim, Pod, Secret, Volume,
};

use super::book::VolumeBook;
use super::resolve::{Found, Needs, VolumeKind, kind, needs};
use crate::base::lock;
use crate::client::{ApiError, Client};
use crate::csi::disk::{is_mounted, unmount_all};
use crate::csi::driver::{CsiDrivers, CsiVolume};
use crate::csi::host::Host;
use crate::csi::mount::{MountError, is_within};
use crate::kubelet::config::{BackoffConfig, KubeletConfig};
use crate::kubelet::pod::pod_id;
use crate::rt::chan::{SharedLock, watch};
use crate::rt::time::{Duration, timeout};
use crate::runtime::{MountKind, PodId};

/// A volume as a pod's containers mount it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounted {
    /// What kind it is.
    pub kind: MountKind,
    /// Path on the node.
    pub path: String,
    /// No writes, whatever the container asks for.
    pub read_only: bool,
}

#[derive(Default)]
pub(super) struct State {
    pub book: VolumeBook,
    /// By pod and volume name.
    mounted: BTreeMap<String, BTreeMap<String, Mounted>>,
    wanted: BTreeMap<String, Vec<String>>,
    /// By the unique name of a CSI volume.
    pub locks: BTreeMap<String, SharedLock>,
    /// By pod: its published volumes whose drivers have `requiresRepublish`.
    pub republished: BTreeMap<String, BTreeSet<CsiVolume>>,
}

/// The volumes of one node's pods. Clones share them.
#[derive(Clone)]
pub struct VolumeManager {
    pub(super) client: Client,
    /// The node's name.
    pub(super) node: String,
    pub(super) host: Host,
    pub(super) drivers: CsiDrivers,
    pub(super) root: String,
    pub(super) retry: BackoffConfig,
    pub(super) state: Arc<Mutex<State>>,
    /// Counts what may let a waiting volume go on.
    changed: watch::Sender<u64>,
}

/// Why a volume is not mounted yet.
pub(super) enum NotYet {
    /// The node's status must say something first.
    Waits,
    /// It failed: message of the event.
    Failed(String),
}

impl From<MountError> for NotYet {
    fn from(error: MountError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl VolumeManager {
    /// A manager that has mounted nothing.
    pub fn new(client: Client, config: &KubeletConfig, host: Host, drivers: CsiDrivers) -> Self {
        let (changed, _) = watch::channel(0);
        let (node, root, retry) = (config.node.name.clone(), config.root.clone(), config.mount_retry);
        Self { client, node, host, drivers, root, retry, state: Arc::default(), changed }
    }

    /// Makes the kubelet's own directories, which pods may mount, as upstream's `setupDataDirs`, and finds what a kubelet before
    /// has staged.
    ///
    /// # Errors
    /// The disk cannot be written, or the mount table not be read.
    pub async fn restore(&self) -> Result<(), MountError> {
        for dir in ["plugins", "pods"] {
            self.host.make_dir(format!("{}/{dir}", self.root)).await?;
        }
        self.restore_csi().await
    }

    /// Uids of the pods that have anything mounted.
    ///
    /// # Errors
    /// The mount table cannot be read.
    pub(crate) async fn pods_with_mounts(&self) -> Result<BTreeSet<String>, MountError> {
        let pods = format!("{}/pods/", self.root);
        let uid = |target: &str| target.strip_prefix(&pods)?.split('/').next().map(str::to_owned);
        Ok(self.host.mounts().await?.iter().filter_map(|(m, _)| uid(&m.target)).collect())
    }

    /// `volumesInUse`, sorted.
    pub fn in_use(&self) -> Vec<String> {
        lock(&self.state).book.in_use()
    }

    /// Whether the API server has taken all of them.
    pub fn is_reported(&self) -> bool {
        lock(&self.state).book.is_reported()
    }

    /// The API server has taken a status with these `volumesInUse`.
    pub fn reported(&self, names: &[String]) {
        lock(&self.state).book.reported(names);
        self.changed.send_modify(|n| *n = n.wrapping_add(1));
    }

    /// The node's object changed.
    pub(crate) fn node_changed(&self, node: &Node) {
        let list = node.status.iter().flat_map(|s| s.volumes_attached.iter().flatten());
        // The attacher of a CSI volume gives no path: the driver finds the device by the volume's handle.
        let device = |v: &AttachedVolume| match v.name.rsplit_once('^') {
            Some((_, handle)) if v.device_path.is_empty() => handle.to_owned(),
            _ => v.device_path.clone(),
        };
        let attached = list.map(|v| (v.name.clone(), device(v))).collect();
        lock(&self.state).book.attached(attached);
        self.changed.send_modify(|n| *n = n.wrapping_add(1));
    }

    /// A mounted volume of a pod.
    pub fn mounted(&self, uid: &str, volume: &str) -> Option<Mounted> {
        lock(&self.state).mounted.get(uid).and_then(|pod| pod.get(volume)).cloned()
    }

    /// Names of a pod's volumes that are not mounted yet.
    pub fn unmounted(&self, uid: &str) -> Vec<String> {
        let state = lock(&self.state);
        let mounted = state.mounted.get(uid);
        let wanted = state.wanted.get(uid).into_iter().flatten();
        wanted.filter(|name| !mounted.is_some_and(|m| m.contains_key(*name))).cloned().collect()
    }

    /// Mounts all volumes of a pod, however long it takes. `tell` gets the messages of FailedMount events.
    pub(crate) async fn mount_all(&self, pod: &Pod, tell: impl Fn(String)) {
        let id = pod_id(pod);
        let volumes: Vec<&Volume> = pod.spec.iter().flat_map(|s| s.volumes.iter().flatten()).collect();
        let names = volumes.iter().map(|v| v.name.clone()).collect();
        lock(&self.state).wanted.insert(id.uid.clone(), names);

        // A driver may take minutes, so the claims must not wait for each other. The other volumes take next to no time, and share
        // the queue of the first claim.
        let mut first_queue = Vec::new();
        let mut queues = Vec::new();
        let is_claim = |volume: &&Volume| volume.persistent_volume_claim.is_some();
        for volume in volumes {
            if is_claim(&volume) && first_queue.iter().any(is_claim) {
                queues.push(vec![volume]);
            } else {
                first_queue.push(volume);
            }
        }
        queues.insert(0, first_queue);

        join_all(queues.iter().map(|queue| self.mount_in_order(&id, queue, &tell))).await;
    }

    async fn mount_in_order(&self, id: &PodId, volumes: &[&Volume], tell: &impl Fn(String)) {
        let mut waits: BTreeMap<&str, Duration> = BTreeMap::new();
        loop {
            let mut changed = self.changed.subscribe();
            let mut pause: Option<Duration> = None;
            let mut open = false;
            for volume in volumes {
                if self.mounted(&id.uid, &volume.name).is_some() {
                    continue;
                }
                match self.mount(&id.namespace, &id.uid, volume).await {
                    Ok(mounted) => {
                        let mut state = lock(&self.state);
                        state.mounted.entry(id.uid.clone()).or_default().insert(volume.name.clone(), mounted);
                        continue;
                    }
                    Err(NotYet::Waits) => open = true,
                    Err(NotYet::Failed(message)) => {
                        open = true;
                        tell(message);
                        let wait = waits.get(volume.name.as_str()).map_or(self.retry.first, |w| *w * 2);
                        let wait = wait.min(self.retry.most);
                        waits.insert(&volume.name, wait);
                        pause = Some(pause.map_or(wait, |p| p.min(wait)));
                    }
                }
            }
            match (open, pause) {
                (false, _) => return,
                // The back-off is not cut short: a change elsewhere mends nothing that failed.
                (true, Some(pause)) => crate::rt::time::sleep(pause).await,
                // The poll is a net under missed changes; nothing should depend on it.
                (true, None) => drop(timeout(self.retry.most, changed.changed()).await),
            }
        }
    }

    async fn mount(&self, namespace: &str, uid: &str, volume: &Volume) -> Result<Mounted, NotYet> {
        let setup = |name: &str, why: &dyn std::fmt::Display| {
            NotYet::Failed(format!("MountVolume.SetUp failed for volume \"{name}\" : {why}"))
        };
        let found = self.find(namespace, &needs(volume)).await.map_err(|why| setup(&volume.name, &why))?;
        let kind = kind(volume, namespace, &found).map_err(|why| setup(&volume.name, &why))?;
        let dir = |plugin: &str| format!("{}/pods/{uid}/volumes/kubernetes.io~{plugin}/{}", self.root, volume.name);
        let host = &*self.host;
        match kind {
            VolumeKind::EmptyDir { memory, limit } => {
                let path = dir("empty-dir");
                host.make_dir(path.clone()).await?;
                if memory && !is_mounted(host, &path).await? {
                    host.mount_tmpfs(path.clone(), limit).await?;
                }
                Ok(Mounted { kind: MountKind::EmptyDir, path, read_only: false })
            }
            VolumeKind::HostPath { path, check } => {
                match check.as_str() {
                    "DirectoryOrCreate" => host.make_dir(path.clone()).await?,
                    "" | "FileOrCreate" => {}
                    what if !host.exists(path.clone()).await? => {
                        return Err(setup(
                            &volume.name,
                            &format!("hostPath type check failed: {path} is not a {what}"),
                        ));
                    }
                    _ => {}
                }
                let claim = volume.persistent_volume_claim.as_ref();
                let read_only = claim.is_some_and(|claim| claim.read_only == Some(true));
                Ok(Mounted { kind: MountKind::HostPath, path, read_only })
            }
            VolumeKind::Files { files, secret } => {
                let path = dir(if secret { "secret" } else { "configmap" });
                host.make_dir(path.clone()).await?;
                if secret && !is_mounted(host, &path).await? {
                    host.mount_tmpfs(path.clone(), None).await?;
                }
                host.write_files(path.clone(), files).await?;
                Ok(Mounted { kind: MountKind::Files, path, read_only: true })
            }
            VolumeKind::Csi(csi) => self.mount_csi(uid, csi, found.volume.as_ref()).await,
        }
    }

    /// Unmounts all volumes of a pod and removes its directory, however long it takes.
    pub(crate) async fn unmount_all(&self, uid: &str, tell: impl Fn(String)) {
        let mut wait = self.retry.first;
        while let Err(message) = self.unmount(uid).await {
            tell(message);
            crate::rt::time::sleep(wait).await;
            wait = (wait * 2).min(self.retry.most);
        }
        let mut state = lock(&self.state);
        state.mounted.remove(uid);
        state.wanted.remove(uid);
        state.republished.remove(uid);
    }

    async fn unmount(&self, uid: &str) -> Result<(), String> {
        let dir = format!("{}/pods/{uid}", self.root);
        let volumes = lock(&self.state).book.of(uid);
        for result in join_all(volumes.iter().map(|volume| self.unmount_csi(uid, volume))).await {
            result?;
        }

        // Whatever else is there: tmpfs, and binds of volumes that nobody remembers.
        let mounts = self.host.mounts().await.map_err(|why| why.to_string())?;
        for (mount, _) in mounts.iter().rev().filter(|(m, _)| is_within(&m.target, &dir)) {
            unmount_all(&*self.host, &mount.target).await.map_err(|why| why.to_string())?;
        }
        self.host.remove_tree(dir).await.map_err(|why| why.to_string())
    }

    /// Unstages what a kubelet before has staged and no pod has any more, however long it takes: it ended between the last pod's unmount
    /// and this.
    pub(crate) async fn unstage_unused(&self) {
        let unused = lock(&self.state).book.unused();
        join_all(unused.iter().map(|volume| self.unstage_while_unused(volume))).await;
    }

    async fn find(&self, namespace: &str, needs: &Needs) -> Result<Found, ApiError> {
        let mut found = Found::default();
        for name in &needs.config_maps {
            let map: Option<ConfigMap> = self.client.find(namespace, name).await?;
            found.config_maps.extend(map.map(|map| (name.clone(), map)));
        }
        for name in &needs.secrets {
            let secret: Option<Secret> = self.client.find(namespace, name).await?;
            found.secrets.extend(secret.map(|secret| (name.clone(), secret)));
        }
        if let Some(claim) = &needs.claim {
            let claim: Option<PersistentVolumeClaim> = self.client.find(namespace, claim).await?;
            let bound = claim.filter(|c| c.status.as_ref().and_then(|s| s.phase.as_deref()) == Some("Bound"));
            if let Some(name) = bound.and_then(|c| c.spec).and_then(|s| s.volume_name) {
                found.volume = self.client.find::<PersistentVolume>("", &name).await?;
            }
        }
        Ok(found)
    }
}
