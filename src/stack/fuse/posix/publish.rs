//! From the spool to the cache. Other mounts see the old content or the new one, never a part.
//!
//! A new file is written in place. Every later version is written under a hidden name beside the file, and renamed over it.

use super::file::{Content, Due, OpenFile};
use super::spool::Spool;
use super::table::Place;
use super::{Kind, Posix};
use crate::base::lock;
use crate::base::planted::Defect;
use crate::rt::chance;
use crate::stack::fuse::data::CHUNK;
use crate::stack::fuse::writer::Writer;
use crate::stack::fuse::{Errno, NodeId};
use crate::stack::wire::master::{Change, PosixChange, STAGING_PREFIX};
use crate::stack::wire::{Attributes, FileInfo};

impl Posix {
    pub(super) async fn publish(&self, node: NodeId, file: &OpenFile, content: &mut Content) -> Result<(), Errno> {
        let _named = file.name.shared().await;
        if Defect::FailedSyncForgotten.is_planted() {
            content.due = Due::Never;
        }
        let (place, Some(spool)) = (lock(&self.table).get(node)?.place.clone(), &content.spool) else { return Ok(()) };
        let mut info = match (place, content.fresh.take()) {
            (Place::Unlinked, _) => return Ok(()),
            (Place::In(..), Some(fresh)) => self.upload(node, fresh, spool).await?,
            (Place::In(parent, _), None) => self.replace(node, parent, spool).await?,
            (Place::Replaced | Place::Root, _) => return Err(Errno::ESTALE),
        };
        if let Some(mtime_ms) = content.mtime_ms {
            let (path, _guard) = self.path(node, None).await?;
            self.change(Change::Posix(PosixChange::Set {
                path,
                attributes: Attributes::default(),
                mtime_ms: Some(mtime_ms),
            }))
            .await?;
            info.mtime_ms = mtime_ms;
        }
        (content.due, content.mtime_ms) = (Due::Never, None);
        let mut table = lock(&self.table);
        let known = table.get(node)?;
        known.changed = false;
        known.update(&info, None);
        Ok(())
    }

    /// Writes the spool into an empty inode, and completes that.
    async fn upload(&self, node: NodeId, empty: FileInfo, spool: &Spool) -> Result<FileInfo, Errno> {
        let writer = Writer::new(lock(&self.table).path(node, None)?, empty);
        while writer.length() < spool.length() {
            let bytes = spool.read(writer.length(), CHUNK).await?;
            writer.write(self.fuse.data(), writer.length(), &bytes, self.client().deadline()).await?;
        }
        writer.complete(self.fuse.data(), self.client().deadline()).await
    }

    async fn replace(&self, node: NodeId, parent: NodeId, spool: &Spool) -> Result<FileInfo, Errno> {
        let name = format!("{STAGING_PREFIX}{:016x}", chance::stream("staging").bits());
        // Directories may be renamed during the upload.
        let staged = || async {
            let (dir, guard) = self.path(parent, None).await?;
            Ok::<_, Errno>((format!("{}/{name}", dir.trim_end_matches('/')), guard))
        };
        let (path, guard) = staged().await?;
        let attributes = lock(&self.table).get(node)?.attributes.clone();
        let empty = self.make_at(path, Kind::File, attributes).await?;
        drop(guard);
        let replaced = async {
            let info = self.upload(node, empty, spool).await?;
            let (from, _guard) = staged().await?;
            let to = lock(&self.table).path(node, None)?;
            lock(&self.table).get(node)?.becomes(info.id);
            self.change(Change::Rename { from, to }).await?;
            Ok(info)
        };
        let replaced = replaced.await;
        // Without a leader it would only wait once more. A later listing removes what stays.
        if replaced.as_ref().is_err_and(|errno| *errno != Errno::EAGAIN) {
            let _left = self.delete(staged().await?.0).await;
        }
        replaced
    }
}
