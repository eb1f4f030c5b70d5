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
use crate::stack::path_locks::PathGuard;
use crate::stack::wire::master::{Change, PosixChange, STAGING_PREFIX, is_staged};
use crate::stack::wire::{Attributes, FileInfo, InodeId};

impl Posix {
    pub(super) async fn publish(&self, node: NodeId, file: &OpenFile, content: &mut Content) -> Result<(), Errno> {
        let _named = file.name.shared().await;
        if Defect::FailedSyncForgotten.is_planted() {
            content.due = Due::Never;
        }
        let (place, Some(spool)) = (lock(&self.table).get(node)?.place.clone(), &content.spool) else { return Ok(()) };
        let mut info = match (place, content.fresh.take()) {
            (Place::Unlinked, _) => return Ok(()),
            (_, Some(fresh)) => self.first_version(node, fresh, spool).await?,
            (_, None) => self.replace(node, spool).await?,
        };
        if let Some(mtime_ms) = content.mtime_ms {
            let (path, _guard) = self.locate(node, info.id).await?;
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

    /// Where the file belongs now: another mount may have renamed it, or a directory above it.
    async fn locate(&self, node: NodeId, inode: InodeId) -> Result<(String, Option<PathGuard>), Errno> {
        let (own, guard) = match self.path(node, None).await {
            Ok((path, guard)) => (Ok(path), Some(guard)),
            Err(errno) => (Err(errno), None),
        };
        if Defect::PublishedByPath.is_planted() {
            return Ok((own?, guard));
        }
        if let Some(path) = self.client().locate(inode).await? {
            return Ok((path, guard));
        }
        // Another mount has replaced or removed it. The last one to publish wins.
        let Place::In(parent, name) = lock(&self.table).get(node)?.place.clone() else { return Err(Errno::ESTALE) };
        let dir = lock(&self.table).get(parent)?.inode();
        let moved = self.client().locate(dir).await?.map(|dir| format!("{}/{name}", dir.trim_end_matches('/')));
        Ok((moved.map_or(own, Ok)?, guard))
    }

    /// Writes the spool into an empty inode, and completes that.
    async fn upload(&self, node: NodeId, empty: FileInfo, spool: &Spool) -> Result<FileInfo, Errno> {
        let name = lock(&self.table).path(node, None).unwrap_or_else(|_| empty.name.clone());
        let writer = Writer::new(name, empty);
        while writer.length() < spool.length() {
            let bytes = spool.read(writer.length(), CHUNK).await?;
            writer.write(self.fuse.data(), writer.length(), &bytes, self.client().deadline()).await?;
        }
        let completed = writer.complete(self.fuse.data(), self.client().deadline()).await;
        lock(&self.recent).drop_entries();
        completed
    }

    async fn first_version(&self, node: NodeId, fresh: FileInfo, spool: &Spool) -> Result<FileInfo, Errno> {
        let inode = fresh.id;
        let uploaded = self.upload(node, fresh, spool).await;
        if uploaded == Err(Errno::ENOSPC) {
            // It stays empty, and its blocks must not keep the cache full.
            let _first_error_counts = self.client().complete(inode, 0, self.client().deadline()).await;
        }
        uploaded
    }

    async fn replace(&self, node: NodeId, spool: &Spool) -> Result<FileInfo, Errno> {
        let name = format!("{STAGING_PREFIX}{:016x}", chance::stream("staging").bits());
        let beside = |path: &str| format!("{}/{name}", path.rsplit_once('/').map_or("", |(dir, _)| dir));
        let (old, attributes) = lock(&self.table).get(node).map(|known| (known.inode(), known.attributes.clone()))?;
        let (path, guard) = self.locate(node, old).await?;
        let mut staged = beside(&path);
        let empty = self.make_at(staged.clone(), Kind::File, attributes).await?;
        drop(guard);
        let new = empty.id;
        let replaced = async {
            let info = self.upload(node, empty, spool).await?;
            // Directories may have been renamed during the upload.
            let (to, _guard) = self.locate(node, old).await?;
            if to != path {
                staged = self.client().locate(new).await?.unwrap_or_else(|| beside(&to));
            }
            lock(&self.table).get(node)?.becomes(new);
            self.change(Change::Rename { from: staged.clone(), to }).await?;
            Ok(info)
        };
        let replaced = replaced.await;
        // Without a leader it would only wait once more. A later listing removes what stays.
        if replaced.as_ref().is_err_and(|errno| *errno != Errno::EAGAIN) {
            let moved = self.client().locate(new).await.ok().flatten().filter(|path| is_staged(path));
            let _left = self.delete(moved.unwrap_or(staged)).await;
        }
        replaced
    }
}
