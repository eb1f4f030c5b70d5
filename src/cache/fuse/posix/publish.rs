//! From the spool to the cache. Other mounts see the old content or the new one, never a part.
//!
//! A new file of one block is written in place. Every other version is staged: it is written under a hidden name beside the file,
//! and renamed over it. The leader removes a staged version whose mount has stopped renewing its lease.

use std::sync::Arc;

use stormglass_planted::Bug;

use super::file::{Content, Due, OpenFile};
use super::spool::Spool;
use super::table::Place;
use super::{Kind, Posix};
use crate::base::lock;
use crate::client::FileSystemClient;
use crate::fuse::data::CHUNK;
use crate::fuse::writer::Writer;
use crate::fuse::{Errno, NodeId};
use crate::path_locks::PathGuard;
use crate::rt::chance;
use crate::rt::task::Scope;
use crate::rt::time::{Instant, sleep};
use crate::wire::master::{Change, LEASE, LEASE_RENEWAL, LEASED_PREFIX, PosixChange, is_staged};
use crate::wire::{Attributes, FileInfo, InodeId};

/// How often one publication stages its version, if the mount keeps losing the lease.
const STAGINGS_MAX: usize = 3;

/// The next version of a file, under a hidden name beside it.
pub(super) struct Staged {
    /// As it was made.
    pub info: FileInfo,
    /// Where it was last seen.
    pub path: String,
    since: Instant,
    /// Renews its lease, until the mount gives the version up.
    renewal: Option<Scope>,
}

impl Staged {
    fn new(client: Arc<FileSystemClient>, info: FileInfo, path: String) -> Self {
        let file = info.id;
        let renewal = Scope::new();
        renewal.spawn("lease", async move {
            loop {
                sleep(LEASE_RENEWAL).await;
                let _repeated_soon = client.locate(file).await;
            }
        });

        Self { info, path, since: Instant::now(), renewal: Some(renewal) }
    }
}

impl Posix {
    pub(super) async fn publish(&self, node: NodeId, file: &OpenFile, content: &mut Content) -> Result<(), Errno> {
        let _named = file.name.shared().await;
        if Bug::FailedSyncForgotten.is_planted() {
            content.due = Due::Never;
        }
        if lock(&self.table).get(node)?.place == Place::Unlinked {
            return Ok(());
        }
        let shared = if content.head.is_some() { Box::pin(self.replace_tail(node, content)).await? } else { None };
        let Some(spool) = &content.spool else { return Ok(()) };
        let mut info = match (shared, content.fresh.take()) {
            (Some(info), _) => info,
            (_, Some(fresh)) => self.first_version(node, fresh, spool).await?,
            (_, None) => self.replace(node, spool).await?,
        };
        if content.mtime_ms.is_some() || content.attributes != Attributes::default() {
            let (path, _guard) = self.locate(node, info.id).await?;
            let set = PosixChange::Set { path, attributes: content.attributes.clone(), mtime_ms: content.mtime_ms };
            self.change(Change::Posix(set)).await?;
            info.mtime_ms = content.mtime_ms.unwrap_or(info.mtime_ms);
        }
        content.due = Due::Never;
        content.mtime_ms = None;
        content.attributes = Attributes::default();
        if content.head.is_some() {
            *content = Content::default();
        }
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
        if Bug::PublishedByPath.is_planted() {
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
        let writer = self.writer(node, empty, 0);
        self.write_spool(&writer, spool).await?;
        self.complete(&writer).await
    }

    fn writer(&self, node: NodeId, empty: FileInfo, shared: u64) -> Writer {
        Writer::after(shared, lock(&self.table).path(node, None).unwrap_or_else(|_| empty.name.clone()), empty)
    }

    async fn append(&self, writer: &Writer, bytes: &[u8]) -> Result<(), Errno> {
        writer.write(self.fuse.data(), writer.length(), bytes, self.client().deadline()).await
    }

    async fn write_spool(&self, writer: &Writer, spool: &Spool) -> Result<(), Errno> {
        let start = writer.length();
        while writer.length() - start < spool.length() {
            self.append(writer, &spool.read(writer.length() - start, CHUNK).await?).await?;
        }
        Ok(())
    }

    async fn complete(&self, writer: &Writer) -> Result<FileInfo, Errno> {
        let completed = writer.complete(self.fuse.data(), self.client().deadline()).await;
        lock(&self.recent).drop_entries();
        completed
    }

    async fn first_version(&self, node: NodeId, fresh: FileInfo, spool: &Spool) -> Result<FileInfo, Errno> {
        let inode = fresh.id;
        // The blocks of a file in place have no lease, so they would outlast a mount that is killed during the upload.
        let uploaded = if spool.length() > fresh.block_size && self.client().locate(inode).await?.is_some() {
            self.replace(node, spool).await
        } else {
            self.upload(node, fresh, spool).await
        };
        if uploaded == Err(Errno::ENOSPC) {
            // It stays empty, and its blocks must not keep the cache full.
            let _first_error_counts = self.client().complete(inode, 0, self.client().deadline()).await;
        }
        uploaded
    }

    pub(super) async fn stage(&self, node: NodeId) -> Result<Staged, Errno> {
        let name = format!("{LEASED_PREFIX}{:016x}", chance::stream("staging").bits());
        let (old, attributes) = lock(&self.table).get(node).map(|known| (known.inode(), known.attributes.clone()))?;
        let (path, _guard) = self.locate(node, old).await?;
        let path = format!("{}/{name}", dir_of(&path));
        let info = self.make_at(path.clone(), Kind::File, attributes).await?;
        Ok(Staged::new(self.fuse.client().clone(), info, path))
    }

    async fn replace(&self, node: NodeId, spool: &Spool) -> Result<FileInfo, Errno> {
        for _ in 0..STAGINGS_MAX {
            let staged = self.stage(node).await?;
            let uploaded = self.upload(node, staged.info.clone(), spool).await;

            if let Some(info) = self.install(node, staged, uploaded).await? {
                return Ok(info);
            }
        }
        Err(Errno::EAGAIN)
    }

    /// Publishes a version that shares its head. If that cannot be, it returns none and the spool holds all of the content.
    async fn replace_tail(&self, node: NodeId, content: &mut Content) -> Result<Option<FileInfo>, Errno> {
        let mut unused = None;
        if let (Some(head), Some(spool), Some(source)) = (&mut content.head, &content.spool, &content.source)
            && let Some(staged) = &head.staged
            && let Some(path) = self.client().locate(staged.info.id).await?
            && let Some(staged) = head.staged.take().map(|staged| Staged { path, ..staged })
        {
            let shared = head.shared_by(head.length() + spool.length(), staged.info.block_size);
            let (writer, mut unshared) = (self.writer(node, staged.info.clone(), shared), false);
            let uploaded = async {
                while writer.length() < head.length() {
                    let piece = source.piece(self.fuse.data(), writer.length()..head.length()).await;
                    self.append(&writer, &piece.inspect_err(|_| unshared = true)?).await?;
                }
                self.write_spool(&writer, spool).await?;
                self.pin_head(&staged, shared).await.inspect_err(|errno| unshared = *errno != Errno::EAGAIN)?;
                self.complete(&writer).await
            };
            match uploaded.await {
                Err(_) if unshared => unused = Some(staged),
                uploaded => {
                    if let Some(info) = self.install(node, staged, uploaded).await? {
                        return Ok(Some(info));
                    }
                }
            }
        }
        let copied = self.unshare(node, content, u64::MAX).await;
        // Only now: it may be all that keeps the head's blocks.
        if let Some(staged) = unused {
            self.discard(staged).await;
        }
        copied.map(|()| None)
    }

    /// Renames a staged version over its file, or else removes it. Returns none if the version has lost its lease.
    async fn install(
        &self,
        node: NodeId,
        mut staged: Staged,
        uploaded: Result<FileInfo, Errno>,
    ) -> Result<Option<FileInfo>, Errno> {
        let replaced = async {
            let info = uploaded?;
            // Directories may have been renamed during the upload.
            let old = lock(&self.table).get(node)?.inode();
            let (to, _guard) = self.locate(node, old).await?;
            if dir_of(&to) != dir_of(&staged.path) {
                let beside = format!("{}/{}", dir_of(&to), staged.info.name);
                staged.path = self.client().locate(info.id).await?.unwrap_or(beside);
            }
            lock(&self.table).get(node)?.becomes(info.id);
            self.change(Change::Rename { from: staged.path.clone(), to }).await?;
            Ok(info)
        };
        let replaced = replaced.await;
        match replaced {
            // Without a leader it would only wait once more.
            Err(Errno::EAGAIN) => self.leave(staged),
            Err(_) if self.has_lost_lease(&staged).await => return Ok(None),
            Err(_) => self.discard(staged).await,
            Ok(_) => {
                let leftovers = std::mem::take(&mut *lock(&self.leftovers));
                for staged in leftovers {
                    self.discard(staged).await;
                }
            }
        }
        replaced.map(Some)
    }

    async fn has_lost_lease(&self, staged: &Staged) -> bool {
        // The leader's clock may run faster than this one.
        let can_have_expired = staged.since.elapsed() >= LEASE / 2;

        can_have_expired && self.client().locate(staged.info.id).await == Ok(None)
    }

    /// Leaves a staged version to the next publication, or to the leader once its lease has expired.
    fn leave(&self, mut staged: Staged) {
        drop(staged.renewal.take());
        lock(&self.leftovers).push(staged);
    }

    /// Removes a staged version, now or later.
    pub(super) async fn discard(&self, staged: Staged) {
        let removed = async {
            let moved = self.client().locate(staged.info.id).await?.filter(|path| is_staged(path));
            self.delete(moved.unwrap_or_else(|| staged.path.clone())).await
        };
        if removed.await.is_err_and(|error| error.retryable()) {
            self.leave(staged);
        }
    }
}

fn dir_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}
