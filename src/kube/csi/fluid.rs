//! Fluid's node plugin, `fuse.csi.fluid.io`: the fuse pod's mount, bound into application pods.
//!
//! Follows fluid-cloudnative/fluid (`pkg/csi/plugins`, `pkg/csi/recover`): NodeStage labels the node so that the fuse
//! DaemonSet runs there; NodePublish waits until the fuse is mounted and binds it; NodeUnstage takes the label back only
//! with clean policy `OnDemand`; recovery looks every 5 s for binds whose fuse has died and binds the new fuse over them.
//! Rule: recovery and unpublish hold the same lock of the target, so that nothing is mounted after an unpublish (F-08).
//! What it asks of the API server goes through [`PluginApi`], since the plugin talks to that and this file does not.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use stormglass_planted::Bug;

use super::disk::{is_mounted, unmount_all};
use super::driver::{CsiDriver, CsiError, CsiVolume, Done, Publish, Stage, TargetLocks, Unpublish, Unstage};
use super::host::Host;
use super::mount::{Mount, MountError, is_within};
use crate::client::EventType;
use crate::rt::time::{Duration, Instant, sleep};

/// The plugin's name.
pub const FLUID_DRIVER: &str = "fuse.csi.fluid.io";

/// Attribute with the path of the fuse on the node: `{mountRoot}/{namespace}/{name}/alluxio-fuse`.
pub(crate) const FLUID_PATH: &str = "fluid_path";

/// Attribute with the type of the mount, `fuse.alluxio-fuse`.
pub(crate) const MOUNT_TYPE: &str = "mount_type";

/// Attribute with the label of the nodes that run a fuse pod for the volume.
pub(crate) const FUSE_LABEL: &str = "mount_pod_node_selector_key";

/// The plugin's numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FluidPluginConfig {
    /// Between two looks at the fuse while NodePublish waits: 1 s (`check_mount.sh`).
    pub poll: Duration,
    /// How long NodePublish waits for the fuse: 30 s (`check_mount.sh`, 10 tries of 3 s).
    pub publish_timeout: Duration,
    /// Feature gate `FuseRecovery`: off.
    pub recovery: bool,
    /// Between two looks for broken mounts: 5 s (`RECOVER_FUSE_PERIOD`).
    pub recovery_period: Duration,
    /// Above this depth a target's stack of binds is cut to one: 50 (`RECOVER_WARNING_THRESHOLD`).
    pub stack_most: usize,
    /// Where pods' volumes are mounted.
    pub kubelet_root: String,
    /// Where fuse pods mount: `/runtime-mnt`.
    pub mount_root: String,
}

impl Default for FluidPluginConfig {
    fn default() -> Self {
        Self {
            poll: Duration::from_secs(1),
            publish_timeout: Duration::from_secs(30),
            recovery: false,
            recovery_period: Duration::from_secs(5),
            stack_most: 50,
            kubelet_root: "/var/lib/kubelet".into(),
            mount_root: "/runtime-mnt".into(),
        }
    }
}

/// What a call of [`PluginApi`] gives.
pub type Told<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// What the plugin has to do with the API server. Volumes are PersistentVolumes, by name.
pub trait PluginApi: Send + Sync {
    /// Sets (`Some`) or removes a label of the plugin's own node.
    fn label(&self, key: String, value: Option<String>) -> Told<'_, ()>;
    /// The node label that keeps the fuse pod of a volume, if that is to go when nobody uses it: clean policy `OnDemand`.
    fn clean_label<'a>(&'a self, volume: &'a str) -> Told<'a, Option<String>>;
    /// Tells something about the dataset behind a volume.
    fn event<'a>(&'a self, volume: &'a str, type_: EventType, reason: &'a str, message: String) -> Told<'a, ()>;
}

/// The plugin on one node. Clones share their state.
#[derive(Clone)]
pub struct FluidPlugin {
    config: FluidPluginConfig,
    host: Host,
    api: Arc<dyn PluginApi>,
    locks: TargetLocks,
}

fn rpc(code: &'static str, message: impl Into<String>) -> CsiError {
    CsiError::Rpc { code, message: message.into() }
}

fn fluid_path(volume: &CsiVolume) -> Result<String, CsiError> {
    let path = volume.attributes.get(FLUID_PATH).cloned();
    path.ok_or_else(|| rpc("InvalidArgument", format!("volume {} has no {FLUID_PATH}", volume.handle)))
}

/// The node label that makes a fuse pod run: `fluid.io/f-{namespace}-{name}`, unless the volume names another.
pub(crate) fn fuse_label(volume: &CsiVolume) -> String {
    let given = volume.attributes.get(FUSE_LABEL).cloned();
    given.unwrap_or_else(|| {
        let part = |key: &str| volume.attributes.get(key).cloned().unwrap_or_default();
        match (part("runtime_namespace"), part("runtime_name")) {
            (namespace, name) if !name.is_empty() => format!("fluid.io/f-{namespace}-{name}"),
            _ => format!("fluid.io/f-{}", volume.handle),
        }
    })
}

impl FluidPlugin {
    /// A plugin that has just started: it remembers nothing.
    pub fn new(config: FluidPluginConfig, host: Host, api: Arc<dyn PluginApi>) -> Self {
        Self { config, host, api, locks: TargetLocks::default() }
    }

    /// The recovery loop; returns at once if the feature gate is off.
    pub async fn run_recovery(self) {
        if !self.config.recovery {
            return;
        }
        loop {
            sleep(self.config.recovery_period).await;
            if let Err(error) = self.recover().await {
                tracing::warn!(%error, "fuse recovery");
            }
        }
    }

    /// One look at the mount table and what it calls for.
    ///
    /// # Errors
    /// The table cannot be read. Errors of single mounts are only logged, as upstream swallows them.
    pub async fn recover(&self) -> Result<(), MountError> {
        for broken in plan_recovery(&self.host.mounts().await?, &self.config) {
            let unlocked = Bug::RecoveryWithoutLock.is_planted();
            let guard = self.locks.try_lock(&broken.target);
            if guard.is_none() && !unlocked {
                continue;
            }
            // Between the look and the lock an unpublish may have come and gone.
            if unlocked || is_mounted(&*self.host, &broken.target).await? {
                self.mend(broken).await;
            }
        }
        Ok(())
    }

    async fn mend(&self, broken: Broken) {
        let Broken { volume, source, target, read_only, mounts } = broken;
        if mounts > self.config.stack_most && !Bug::RecoveryEndless.is_planted() {
            let message = format!("Mountpoint {target} has been mounted {mounts} times, unmount duplicate mountpoint");
            self.tell(&volume, EventType::Warning, "UnmountDuplicateMountpoint", message).await;
            for _ in 1..mounts {
                if let Err(error) = self.host.unmount(target.clone()).await {
                    tracing::warn!(%error, "fuse recovery takes a mount away");
                }
            }
        }
        let message = format!("Fuse recover {target} succeed");
        if let Err(error) = self.host.bind(source, target, read_only).await {
            tracing::warn!(%error, "fuse recovery of one mount");
        }
        // Upstream loses the error of the mount: whatever came of it, the event tells of a success.
        self.tell(&volume, EventType::Normal, "FuseRecoverSucceed", message).await;
    }

    async fn tell(&self, volume: &str, type_: EventType, reason: &str, message: String) {
        if let Err(error) = self.api.event(volume, type_, reason, message).await {
            tracing::warn!(%error, "fuse recovery cannot tell");
        }
    }

    async fn wait_for_fuse(&self, path: &str) -> Result<(), CsiError> {
        let deadline = Instant::now() + self.config.publish_timeout;
        loop {
            let mounts = self.host.mounts().await?;
            if mounts.iter().rfind(|(m, _)| m.target == path).is_some_and(|(_, answers)| *answers) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let message = format!("time out waiting for {path} to be mounted: fuse is not ready");
                return Err(rpc("DeadlineExceeded", message));
            }
            sleep(self.config.poll).await;
        }
    }
}

/// A pod's mount of a fuse that has died, while another lives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// Name of the PersistentVolume.
    pub volume: String,
    /// The living fuse's path, or the directory below it that was bound before.
    pub source: String,
    /// The pod's mount.
    pub target: String,
    /// As it was.
    pub read_only: bool,
    /// How many are stacked there.
    pub mounts: usize,
}

/// How the path of every pod's mount of a volume ends.
fn bind_end(pv: &str) -> String {
    format!("/kubernetes.io~csi/{pv}/mount")
}

/// The fuses below the mount root, by the name of the PersistentVolume that shows them: the topmost mount of each, and
/// whether it answers. `{mountRoot}/{type}/{namespace}/{name}/{type}-fuse` is volume `{namespace}-{name}`.
fn fuses<'a>(mounts: &'a [(Mount, bool)], mount_root: &str) -> BTreeMap<String, &'a (Mount, bool)> {
    let named = |entry: &'a (Mount, bool)| {
        let mut parts = is_within(&entry.0.target, mount_root).then(|| entry.0.target.rsplit('/').skip(1))?;
        let (name, namespace) = (parts.next()?, parts.next()?);
        Some((format!("{namespace}-{name}"), entry))
    };
    mounts.iter().filter_map(named).collect()
}

/// The pod mounts that share no peer group with the living mount of their fuse. Without a living fuse none is mended.
pub(crate) fn plan_recovery(mounts: &[(Mount, bool)], config: &FluidPluginConfig) -> Vec<Broken> {
    let mut plan = Vec::new();
    let pods = format!("{}/pods", config.kubelet_root);
    for (volume, (global, _)) in fuses(mounts, &config.mount_root).into_iter().filter(|(_, (_, answers))| *answers) {
        let end = bind_end(&volume);
        let mut targets: BTreeMap<&str, Vec<&Mount>> = BTreeMap::new();
        for (mount, _) in mounts.iter().filter(|(m, _)| is_within(&m.target, &pods) && m.target.ends_with(&end)) {
            targets.entry(&mount.target).or_default().push(mount);
        }
        for (target, stack) in targets {
            let Some(top) = stack.last() else { continue };
            if top.peer_group != global.peer_group || Bug::RecoveryEndless.is_planted() {
                plan.push(Broken {
                    volume: volume.clone(),
                    source: format!("{}{}", global.target, top.place.path.trim_end_matches('/')),
                    target: target.into(),
                    read_only: top.place.read_only,
                    mounts: stack.len(),
                });
            }
        }
    }
    plan
}

impl CsiDriver for FluidPlugin {
    fn name(&self) -> &str {
        FLUID_DRIVER
    }

    fn attach_required(&self) -> bool {
        false
    }

    /// Fluid's `NodePublishVolume` binds with `ro` for the access mode `MULTI_NODE_READER_ONLY`.
    fn enforces_read_only_many(&self) -> bool {
        true
    }

    fn stage(&self, request: Stage) -> Done<'_> {
        Box::pin(async move {
            let path = fluid_path(&request.volume)?;
            // A mount that a dead fuse left behind would hide the new one's.
            while self.host.mounts().await?.iter().rfind(|(m, _)| m.target == path).is_some_and(|(_, lives)| !lives) {
                self.host.unmount(path.clone()).await?;
            }
            let label = fuse_label(&request.volume);
            self.api.label(label, Some("true".into())).await.map_err(|message| rpc("Internal", message))
        })
    }

    fn publish(&self, request: Publish) -> Done<'_> {
        Box::pin(async move {
            let path = fluid_path(&request.volume)?;
            let aborted = || rpc("Aborted", format!("an operation on {} is under way", request.target));
            let _guard = self.locks.try_lock(&request.target).ok_or_else(aborted)?;
            self.wait_for_fuse(&path).await?;
            if is_mounted(&*self.host, &request.target).await? {
                return Ok(());
            }
            let sub = request.volume.attributes.get("fluid_sub_path").map(|sub| format!("{path}/{sub}"));
            Ok(self.host.bind(sub.unwrap_or(path), request.target, request.volume.read_only).await?)
        })
    }

    fn unpublish(&self, request: Unpublish) -> Done<'_> {
        Box::pin(async move {
            let aborted = || rpc("Aborted", format!("an operation on {} is under way", request.target));
            let _guard = self.locks.try_lock(&request.target).ok_or_else(aborted)?;
            if Bug::UnpublishNeedsFuse.is_planted() {
                let mounts = self.host.mounts().await?;
                if mounts.iter().any(|(mount, answers)| mount.target == request.target && !answers) {
                    return Err(MountError::NotConnected(request.target).into());
                }
            }
            Ok(unmount_all(&*self.host, &request.target).await?)
        })
    }

    fn unstage(&self, request: Unstage) -> Done<'_> {
        Box::pin(async move {
            let internal = |message| rpc("Internal", message);
            let Some(label) = self.api.clean_label(&request.handle).await.map_err(internal)? else { return Ok(()) };
            let end = bind_end(&request.handle);
            if self.host.mounts().await?.iter().any(|(mount, _)| mount.target.ends_with(&end)) {
                return Err(rpc("Internal", format!("the fuse of {} is in use", request.handle)));
            }
            self.api.label(label, None).await.map_err(internal)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::mount::MountTable;
    use super::*;

    const FUSE: &str = "/runtime-mnt/alluxio/default/hbase/alluxio-fuse";
    const POD: &str = "/var/lib/kubelet/pods/u1/volumes/kubernetes.io~csi/default-hbase/mount";

    fn plan(table: &MountTable) -> Vec<Broken> {
        let mounts: Vec<_> = table.mounts().iter().map(|m| (m.clone(), table.answers(&m.place.fs))).collect();
        plan_recovery(&mounts, &FluidPluginConfig::default())
    }

    #[test]
    fn a_broken_bind_waits_for_the_new_fuse_and_is_then_bound_again() {
        let mut table = MountTable::default();
        let first = table.mount_fuse(FUSE, "fuse-0");
        table.bind(&format!("{FUSE}/sub"), POD, true).unwrap();
        assert_eq!(plan(&table), [], "all is well");
        table.fuse_died(first);
        assert_eq!(plan(&table), [], "there is no living fuse to bind");
        table.mount_fuse(FUSE, "fuse-1");
        let (volume, source, target) = ("default-hbase".into(), format!("{FUSE}/sub"), POD.into());
        assert_eq!(plan(&table), [Broken { volume, source, target, read_only: true, mounts: 1 }]);
        table.bind(&format!("{FUSE}/sub"), POD, true).unwrap();
        assert_eq!(plan(&table), []);
        assert!(table.resolve(POD).is_ok());
        table.bind(FUSE, "/var/lib/kubelet/pods/u2/volumes/kubernetes.io~csi/default-spark/mount", true).unwrap();
        assert_eq!(plan(&table), [], "another's volume is left alone");
    }

    #[test]
    fn the_planted_recovery_binds_what_is_well() {
        use stormglass_planted::plant;
        let mut table = MountTable::default();
        table.mount_fuse(FUSE, "fuse-0");
        table.bind(FUSE, POD, true).unwrap();
        assert_eq!(plan(&table), []);
        let Ok(_plant) = plant(&[Bug::RecoveryEndless]) else { return };
        assert_eq!(plan(&table).len(), 1);
    }

    #[test]
    fn the_label_is_the_runtimes() {
        let mut volume = CsiVolume {
            driver: FLUID_DRIVER.into(),
            handle: "default-hbase".into(),
            pv: "default-hbase".into(),
            attributes: BTreeMap::new(),
            read_only: true,
        };
        assert_eq!(fuse_label(&volume), "fluid.io/f-default-hbase");
        volume.attributes.insert("runtime_namespace".into(), "x".into());
        volume.attributes.insert("runtime_name".into(), "hbase".into());
        assert_eq!(fuse_label(&volume), "fluid.io/f-x-hbase");
    }
}
