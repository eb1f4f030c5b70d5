//! Files, on the simulated disks. `../permissions.rs` says what modes and owners refuse.

mod binds;
mod cgroup;
mod directory;
mod extended;
mod file;
mod fuse;
mod generated;
mod inotify;
mod inspector;
mod layers;
mod locks;
mod mirror;
mod mount_table;
mod names;
mod open;
mod path;
mod proc;
mod status;

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use stormglass_lab::__private::PageCache;
use stormglass_lab::rt::backend::{Files, SyncKey, Timed};
use stormglass_lab::rt::time::sleep;

pub use self::directory::Directory;
pub use self::file::{File, FixedFile};
pub use self::fuse::{Caller, Filesystems, FuseDevice, FuseFile, MountList};
pub use self::inotify::Watchers;
pub use self::layers::{ImagePath, MISSING, Node};
pub use self::locks::Locks;
pub use self::mirror::{Mirror, Mirrors};
pub use self::path::{Location, Place};
pub use self::status::NewTime;
use super::{Kernel, Result};

impl Kernel {
    fn page_cache(&self) -> PageCache<'_> {
        PageCache(&self.disks)
    }

    /// Waits for as long as the device takes for a call that has had its effect.
    async fn finish<T>(&self, Timed { result, takes, stalled }: Timed<T>) -> Result<T> {
        if let Some(device) = stalled {
            poll_fn(|cx| -> Poll<()> {
                self.world.waiting_for("a disk that answers nothing");
                self.disks.poll_answers(device, cx)
            })
            .await;
        }
        // A crash may wait for this call, and must come before the next.
        if !takes.is_zero() || self.reporter.is_aiming() {
            sleep(takes.max(Duration::from_nanos(1))).await;
        }
        Ok(result?)
    }

    async fn finish_sync(&self, begun: Timed<SyncKey>) -> Result {
        let sync = self.finish(begun).await?;
        Ok(self.disks.sync_end(sync).map(|()| 0)?)
    }
}
