//! Staging mounts whose disk was detached by force, and the upstream hazard that a new pod gets one.
//!
//! A kubelet that hears at once that the old pod is gone and that a new one wants the same volume neither unstages nor stages it again
//! (kubernetes/kubernetes#119273).

use std::time::Duration;

use stormglass_kube::csi::mount::{FileSystem, Mount};

use crate::base::{HostId, SimTime};

/// How long after the old pod's mount has gone the kubelet may still be unstaging.
const UNSTAGED_WITHIN: Duration = Duration::from_secs(10);

/// A staging mount without its disk.
pub(super) struct DeadMount {
    pub host: HostId,
    pub at: String,
    device: FileSystem,
    /// The newest mount of the node at the detach.
    newest: u64,
    /// When a pod from before the detach last had it.
    used: SimTime,
}

impl DeadMount {
    pub fn new(host: HostId, at: String, handle: String, mounts: &[Mount], now: SimTime) -> Self {
        let newest = mounts.iter().map(|mount| mount.id).max().unwrap_or_default();
        Self { host, at, device: FileSystem::Device(handle), newest, used: now }
    }

    /// The UID of a new pod that took it over from an old one. A mount that lay unused is the kubelet's own mistake.
    pub fn inherited_by(&mut self, mounts: &[Mount], now: SimTime) -> Option<String> {
        let own = mounts.iter().filter(|mount| mount.place.fs == self.device);
        let pods = own.filter_map(|mount| Some((mount.id, mount.target.split_once("/pods/")?.1.split('/').next()?)));
        let (old, new): (Vec<_>, Vec<_>) = pods.partition(|(id, _)| *id <= self.newest);
        if !old.is_empty() {
            self.used = now;
        }
        new.first().filter(|_| now.since(self.used) <= UNSTAGED_WITHIN).map(|(_, pod)| (*pod).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_kube::csi::mount::Place;

    #[test]
    fn only_a_mount_that_the_old_pod_just_left_is_inherited() {
        let mount = |id, target: &str, device: &str| Mount {
            id,
            target: target.into(),
            place: Place { fs: FileSystem::Device(device.into()), path: "/".into(), read_only: false },
            peer_group: 0,
        };
        let before = [mount(1, "/k/globalmount", "d"), mount(2, "/k/pods/old/mount", "d")];
        for (after, device, want) in [(1, "d", Some("new")), (11, "d", None), (1, "other", None)] {
            let mut dead = DeadMount::new(HostId(1), "/k/globalmount".into(), "d".into(), &before, SimTime::ZERO);
            assert_eq!(dead.inherited_by(&before, SimTime::from_secs(100)), None);
            let mounts = [before[0].clone(), mount(3, "/k/pods/new/mount", device)];
            assert_eq!(dead.inherited_by(&mounts, SimTime::from_secs(100 + after)).as_deref(), want);
        }
    }
}
