//! The directories that the kubelet makes for a volume of a plugin, and the `vol_data.json` beside each mount point.
//!
//! Plugins read these records, and compute these paths, to find their mounts again after a restart.

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use stormglass_kube::csi::driver::{CsiError, CsiVolume};
use stormglass_kube::csi::host::{FileBytes, VolumeHost};
use stormglass_kube::machine::Machine;
use stormglass_lab::rt::backend::Files;

use super::Plugins;
use super::socket::refusal;

const RECORD: &str = "vol_data.json";

/// In hexadecimal digits.
pub fn sha256(text: &str) -> String {
    let mut digits = String::new();
    for byte in digest(&SHA256, text.as_bytes()).as_ref() {
        digits += &format!("{byte:02x}");
    }
    digits
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("/", |(parent, _)| parent)
}

impl Plugins {
    fn volume_host(&self) -> impl VolumeHost {
        Machine(self.node.clone())
    }

    async fn write_record(&self, mount_point: &str, record: &Value) -> Result<(), CsiError> {
        let files = [(RECORD.to_owned(), FileBytes(format!("{record}\n").into_bytes()))];
        Ok(self.volume_host().write_files(parent(mount_point).into(), files.into()).await?)
    }

    pub(super) async fn prepare_staging(&self, staging: &str, volume: &CsiVolume) -> Result<(), CsiError> {
        self.volume_host().make_dir(staging.into()).await?;
        self.write_record(staging, &json!({"driverName": volume.driver, "volumeHandle": volume.handle})).await
    }

    /// The plugin makes the target itself.
    pub(super) async fn prepare_target(&self, target: &str, volume: &CsiVolume) -> Result<(), CsiError> {
        let node = &self.node.base.name;
        let attachment = sha256(&format!("{}{}{node}", volume.handle, volume.driver));
        let record = json!({
            "attachmentID": format!("csi-{attachment}"),
            "driverName": volume.driver,
            "nodeName": node,
            "specVolID": volume.pv,
            "volumeHandle": volume.handle,
            "volumeLifecycleMode": "Persistent",
        });

        self.volume_host().make_dir(parent(target).into()).await?;
        self.write_record(target, &record).await
    }

    /// Removes a mount point and its record. The kubelet neither unmounts nor deletes what a plugin has left at the mount point.
    /// It fails, and so it keeps the pod.
    pub(super) async fn remove_mount_point(&self, path: &str) -> Result<(), CsiError> {
        if self.disks.read_dir(self.host, path).result.is_ok_and(|entries| !entries.is_empty()) {
            return Err(refusal("Internal", format!("remove {path}: directory not empty")));
        }

        Ok(self.volume_host().remove_tree(parent(path).into()).await?)
    }
}
