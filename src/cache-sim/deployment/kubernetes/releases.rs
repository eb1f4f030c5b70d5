//! With a profile, `close` on the mount does not wait for its file, as on `alluxio-fuse`.
//!
//! That daemon completes a file at `RELEASE`, which the kernel sends in the background. If the daemon ends first, or fails, the
//! application has seen a success and the file stays empty.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_cache::fuse::HandleId;

use super::fuse_server::Mounted;
use crate::rt::backend::tell;
use crate::rt::chan::watch;
use crate::rt::task;
use crate::scenario::profile::LostClose;
use crate::trace::Kind;

/// The event with which a trigger finds that moment.
pub(crate) const RELEASE_BEGINS: &str = "fuse release begins";

/// The paths of the closed files that one daemon has yet to complete.
pub(super) struct Releases(watch::Sender<BTreeSet<String>>);

impl Default for Releases {
    fn default() -> Self {
        Self(watch::channel(BTreeSet::new()).0)
    }
}

/// One file between its `close` and its completion.
struct Release {
    all: Arc<Releases>,
    mounted: Arc<Mounted>,
    path: String,
    is_complete: bool,
}

impl Drop for Release {
    fn drop(&mut self) {
        if !self.is_complete {
            self.mounted.recorder.note_lost_after_close(&self.path, LostClose::DaemonFailed);
        }
        self.all.0.send_modify(|paths| _ = paths.remove(&self.path));
    }
}

impl Releases {
    /// Completes the file in a task of the calling daemon.
    pub fn begin(self: Arc<Self>, mounted: Arc<Mounted>, handle: HandleId, path: String) {
        self.0.send_modify(|paths| _ = paths.insert(path.clone()));
        let release = Release { all: self, mounted, path, is_complete: false };
        task::spawn("fuse-release", release.finish(handle));
    }

    /// The daemon answers a call on a closed file once it has completed that file.
    pub async fn wait_for(&self, path: &str) {
        let mut paths = self.0.subscribe();
        while paths.borrow().contains(path) && paths.changed().await.is_ok() {}
    }
}

impl Release {
    async fn finish(mut self, handle: HandleId) {
        tell(|| Kind::Harness { what: "fuse", text: "release begins".into() });
        self.is_complete = self.mounted.fuse.flush(handle).await.is_ok();
        let _nobody_waits = self.mounted.fuse.release(handle).await;
    }
}
