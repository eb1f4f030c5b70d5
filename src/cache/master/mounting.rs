//! Mounts and unmounts.
//!
//! A mount must not reach the files of another one, if either can be written. An unmount forgets the files below its mount point, so it
//! waits for those that are on their way to the under-store. Both are checked here and not when the entry is applied, so that old
//! journals replay as before.

use stormglass_planted::Bug;

use super::service::{Service, wall_ms};
use super::state::{Command, Part, Reply};
use super::term::Term;
use crate::path_locks::Mode;
use crate::ufs::overlap::overlap;
use crate::ufs::{redact, writable};
use crate::wire::master::Change;
use crate::wire::{FsError, FsResult, InodeId, MountInfo, OpId};

impl Service {
    pub(super) async fn mount(&self, term: &Term, op: OpId, change: Change) -> FsResult<Reply> {
        let Change::Mount { path, url, read_only, options } = change.clone() else { unreachable!("it is a mount") };
        let new = MountInfo { path, url, read_only, options };

        let mounting = term.mounting.lock().await;
        self.require_apart(&new).await?;
        let reply = self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await?;
        drop(mounting);

        if reply.result.is_ok() && writable::local_path(&new.url).is_some() {
            self.tell_store_of_mounts();
            if let Err(error) = self.observe_mount_point(term, &new.path).await {
                tracing::warn!(%error, "the mount point has the default mode until `fs loadMetadata`");
            }
        }
        Ok(reply)
    }

    /// Refuses a store that overlaps that of another mount point.
    pub(super) async fn require_apart(&self, new: &MountInfo) -> FsResult<()> {
        let mounts: Vec<MountInfo> =
            self.replica.read(|state, _| state.mounts().map(|(path, mount)| mount.info(path, true)).collect());

        for other in mounts.iter().filter(|other| other.path != new.path && !(other.read_only && new.read_only)) {
            if overlap(new, other).await {
                return Err(FsError::Invalid(redact::urls(&format!(
                    "{} overlaps {}, which is mounted at {}; a move between the two would destroy its file",
                    new.url, other.url, other.path
                ))));
            }
        }
        Ok(())
    }

    pub(super) async fn unmount(&self, term: &Term, op: OpId, path: String) -> FsResult<Reply> {
        self.require_uploaded(term, &path)?;
        self.require_no_intent(&path)?;
        let _turn = term.paths.lock(&path, Mode::Exclusive).await;
        let _no_more_changes = term.mounting.lock().await;
        // An entry without effect: the completions that were admitted before it have been applied after it.
        self.journal(term, Command::Part(Part::Copies(Vec::new()))).await?;
        self.require_uploaded(term, &path)?;
        self.journal(term, Command::Change { op, wall_ms: wall_ms(), change: Change::Unmount { path } }).await
    }

    fn require_uploaded(&self, term: &Term, path: &str) -> FsResult<()> {
        let wanted: Vec<_> = self.replica.read(|state, _| {
            let is_point = state.mounts().any(|(point, _)| point == path && point != "/");
            let files = state.unstored_files(path).into_iter().flatten().filter(|_| is_point);
            files.filter(|file| state.is_wanted(*file)).map(|file| (file, state.needed_blocks(file))).collect()
        });
        let whole = wanted.into_iter().filter(|(_, blocks)| !blocks.iter().any(|block| term.workers.is_gone(*block)));
        let pending: Vec<InodeId> = whole.map(|(file, _)| file).collect();
        pending.iter().for_each(|file| term.hurry(*file));
        let Some(first) = pending.first().filter(|_| !Bug::UnmountDropsFiles.is_planted()) else { return Ok(()) };
        Err(FsError::Unavailable(format!(
            "{} files are not in the under-store yet, such as {}; repair the store or remove them, and unmount again",
            pending.len(),
            self.replica.read(|state, _| state.path_of(*first))
        )))
    }
}
