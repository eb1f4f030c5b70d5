//! Open files: open, read, write, truncate, flush and release. All handles of one node share its content.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use stormglass_planted::Bug;

use super::head::Head;
use super::source::Source;
use super::spool::Spool;
use super::{Kind, Owner, Posix, Stat};
use crate::base::lock;
use crate::rt::errno;

use crate::fuse::{Errno, NodeId};
use crate::master::wall_ms;
use crate::rt::chan::{self, SharedLock, SharedLockGuard};
use crate::wire::{Attributes, FileInfo, FsError};

/// The largest file that can be written, in bytes: the largest object of S3.
const SIZE_MAX: u64 = 5 << 40;

/// The largest open file that stays readable after it is removed, in bytes. It has to be copied to the spool first.
const KEPT_MAX: u64 = 1 << 30;

#[derive(Default)]
pub(super) struct OpenFile {
    pub content: chan::Mutex<Content>,
    /// Shared while the file is published, and held alone while its own name changes.
    pub name: SharedLock,
}

/// See [`Posix::hold`].
pub(super) struct Held<'a> {
    posix: &'a Posix,
    /// A file that no handle had open.
    opened: Option<NodeId>,
    name: Option<SharedLockGuard>,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        if let Some(node) = self.opened {
            lock(&self.posix.table).close(node);
        }
    }
}

/// When changes are published at the latest.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    #[default]
    Never,
    /// It was only created or emptied. A shell closes a duplicate of the descriptor before it writes.
    AtRelease,
    AtFlush,
}

#[derive(Default)]
pub(super) struct Content {
    pub source: Option<Arc<Source>>,
    /// What the spool does not hold. It is read from the source.
    pub head: Option<Head>,
    /// All of the content after the head, once it was changed or unlinked.
    pub spool: Option<Spool>,
    pub due: Due,
    /// The inode that `create` made, until the first attempt to publish.
    pub fresh: Option<FileInfo>,
    /// A time that was set since the last write.
    pub mtime_ms: Option<u64>,
    /// What was set while another mount's file had the name.
    pub attributes: Attributes,
}

impl Content {
    /// Where the spool begins in the file.
    fn start(&self) -> u64 {
        self.head.as_ref().map_or(0, Head::length)
    }

    /// Whether the time is kept for the next publication.
    pub fn defer_time(&mut self, mtime_ms: u64) -> bool {
        if self.due != Due::Never {
            (self.mtime_ms, self.due) = (Some(mtime_ms), Due::AtFlush);
        }
        self.due != Due::Never
    }
}

impl Posix {
    /// Makes a file and opens it; `EEXIST` if the name is taken.
    pub async fn create(&self, parent: NodeId, name: &str, mode: u16, owner: Owner) -> Result<Stat, Errno> {
        let (stat, info) =
            self.make((parent, name), Kind::File, self.attributes(parent, Kind::File, mode, owner)?).await?;
        let file = lock(&self.table).open(stat.node)?;
        let mut content = file.content.lock().await;
        (content.spool, content.fresh) = (Some(Spool::default()), Some(info));
        self.changed(stat.node, &mut content, Due::AtRelease)?;
        Ok(stat)
    }

    /// `flags` are Linux's. `ESTALE` if the name is another file's by now: the kernel then looks it up again.
    pub async fn open(&self, node: NodeId, flags: i32) -> Result<(), Errno> {
        let file = lock(&self.table).open(node)?;
        let opened = async {
            let mut content = file.content.lock().await;
            // A file that is being removed would lose its blocks under the new handle.
            drop(file.name.shared().await);
            // The kernel would append after the bytes that a failed `close` has dropped.
            let changes = flags & libc::O_ACCMODE != libc::O_RDONLY && flags & libc::O_TRUNC == 0;
            if changes && std::mem::take(&mut lock(&self.table).get(node)?.size_dropped) {
                return Err(self.stale());
            }
            let is_published = content.due == Due::Never && !Bug::SpoolNotRevalidated.is_planted();
            if flags & libc::O_TRUNC != 0 && (content.spool.is_none() || is_published && self.known(node)?.linked) {
                self.require_current(node).await?;
            } else if content.spool.is_none() && flags & (libc::O_ACCMODE | libc::O_APPEND) == libc::O_WRONLY {
                // Such a program sees none of the content, and may only empty the file or set its time.
                self.require_current(node).await?;
            } else if content.spool.is_none() {
                content.source = Some(self.source(node).await?);
            } else if is_published && self.known(node)?.linked {
                // A reader keeps the spool of a published file, which another mount may have replaced since.
                self.source(node).await?;
            }
            if content.spool.is_none() && flags & (libc::O_ACCMODE | libc::O_TRUNC) != libc::O_RDONLY {
                self.require_writable(node).await?;
            }
            if flags & libc::O_TRUNC != 0 {
                self.unstage(&mut content).await;
                (content.spool, content.head) = (Some(Spool::default()), None);
                self.changed(node, &mut content, Due::AtRelease)?;
            }
            Ok(())
        };
        opened.await.map_err(|errno| {
            lock(&self.table).close(node);
            self.stale_if_gone(errno)
        })
    }

    /// Fails if the node's name is another file's by now.
    ///
    /// To ask for the blocks would make the cache take over a newer object, which the user would then overwrite without having seen it.
    async fn require_current(&self, node: NodeId) -> Result<(), Errno> {
        let (path, _guard) = self.path(node, None).await?;
        let found = self.client().stat_posix(&path).await;

        let is_current = match found {
            Ok((info, _)) => lock(&self.table).get(node)?.is(info.id),
            Err(FsError::NotFound(_) | FsError::NotADirectory(_)) => false,
            Err(error) => return Err(error.into()),
        };
        if is_current { Ok(()) } else { Err(self.stale()) }
    }

    /// Whether the kernel must drop its pages of a file that it has just opened, as after lost changes. That holds for each open
    /// until the file is closed, since programs that open it together do not wait for each other.
    pub fn take_dropped(&self, node: NodeId) -> bool {
        let mut table = lock(&self.table);
        let Ok(known) = table.get(node) else { return false };

        known.is_dropping |= std::mem::take(&mut known.dropped);
        known.is_dropping
    }

    async fn require_writable(&self, node: NodeId) -> Result<(), Errno> {
        let path = lock(&self.table).path(node, None)?;
        let mounts = self.client().mounts(false, self.client().deadline()).await?;
        let above = mounts.iter().filter(|mount| path.starts_with(&format!("{}/", mount.path.trim_end_matches('/'))));
        if above.max_by_key(|mount| mount.path.len()).is_some_and(|mount| mount.read_only) {
            Err(Errno::EROFS)
        } else {
            Ok(())
        }
    }

    pub(super) async fn source(&self, node: NodeId) -> Result<Arc<Source>, Errno> {
        let (path, _guard) = self.path(node, None).await?;
        let found = self.client().blocks(&path, self.client().deadline()).await;
        let mut table = lock(&self.table);
        let known = table.get(node)?;
        match found {
            Ok((info, blocks)) if known.is(info.id) => {
                known.update(&info, None);
                Ok(Arc::new(Source::new(path, info, blocks)?))
            }
            Ok(_) | Err(FsError::NotFound(_) | FsError::NotADirectory(_) | FsError::IsADirectory(_)) => {
                drop(table);
                Err(self.stale())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The file's source under its present path: a rename moves its object in the under-store too.
    async fn current(&self, node: NodeId, content: &mut Content) -> Result<Arc<Source>, Errno> {
        let path = lock(&self.table).path(node, None).ok();
        let now = match (&content.source, &content.head) {
            (Some(source), _) if path.is_none_or(|path| path == source.path && !source.unfinished) => source.clone(),
            (opened, Some(head)) => self.head_source(node, head, opened.as_ref()).await?,
            (Some(_), None) => self.source(node).await?,
            (None, None) => self.published(node).await?,
        };
        Ok(content.source.insert(now).clone())
    }

    /// The version that this mount published last, also if another mount has renamed it since.
    async fn published(&self, node: NodeId) -> Result<Arc<Source>, Errno> {
        match self.source(node).await {
            Err(Errno::ESTALE) => {}
            found => return found,
        }
        let inode = lock(&self.table).get(node)?.inode();
        let path = self.client().locate(inode).await?.ok_or(Errno::ESTALE)?;
        let (info, blocks) = self.client().blocks(&path, self.client().deadline()).await?;
        let mut source =
            Some(Source::new(path, info, blocks)?).filter(|it| it.inode() == inode).ok_or(Errno::ESTALE)?;
        source.path = lock(&self.table).path(node, None).unwrap_or_default();
        Ok(Arc::new(source))
    }

    fn file(&self, node: NodeId) -> Result<Arc<OpenFile>, Errno> {
        lock(&self.table).file(node).ok_or(Errno::EBADF)
    }

    /// At most `size` bytes; fewer only at the end of the file.
    pub async fn read(&self, node: NodeId, offset: u64, size: u64) -> Result<Bytes, Errno> {
        let (file, mut failed) = (self.file(node)?, None::<(Arc<Source>, Errno)>);
        loop {
            let mut content = file.content.lock().await;
            let (mut size, mut tail) = (size, Bytes::new());
            if let Some(spool) = &content.spool {
                let before = size.min(content.start().saturating_sub(offset));
                tail = spool.read(offset.saturating_sub(content.start()), size - before).await?;
                if before == 0 {
                    return Ok(tail);
                }
                size = before;
            }
            let source = self.current(node, &mut content).await?;
            drop(content);
            // Once more only if the file was renamed or unlinked meanwhile.
            if let Some((_, errno)) = failed.filter(|(tried, _)| source.unfinished || Arc::ptr_eq(tried, &source)) {
                return Err(errno);
            }
            match source.read(self.fuse.data(), offset, size).await {
                Err(errno) => {
                    // A rename through this mount may have moved the object. Wait until it has ended.
                    drop(file.name.shared().await);
                    drop(self.path(node, None).await);
                    failed = Some((source, errno));
                }
                Ok(bytes) if tail.is_empty() => return Ok(bytes),
                Ok(bytes) => return Ok([bytes, tail].concat().into()),
            }
        }
    }

    /// The spool, filled with at least the file's bytes in `range` and none after it, and where the range begins in it.
    async fn spool<'c>(
        &self,
        node: NodeId,
        content: &'c mut Content,
        range: Range<u64>,
    ) -> Result<(&'c mut Spool, u64), Errno> {
        if content.spool.is_none() {
            let source = self.current(node, content).await?;
            content.head = self.share(node, &source, range.start).await;
            match self.copy(&source, content.start()..source.length().min(range.end)).await {
                Ok(spool) => (content.spool, content.source) = (Some(spool), content.head.as_ref().map(|_| source)),
                Err(errno) => {
                    self.unstage(content).await;
                    content.head = None;
                    return Err(errno);
                }
            }
        } else if range.start < content.start() {
            self.unshare(node, content, range.end).await?;
        }
        let offset = range.start - content.start();
        Ok((content.spool.get_or_insert_default(), offset))
    }

    fn changed(&self, node: NodeId, content: &mut Content, due: Due) -> Result<(), Errno> {
        (content.due, content.mtime_ms) = (content.due.max(due), None);
        let mut table = lock(&self.table);
        let known = table.get(node)?;
        (known.changed, known.size, known.mtime_ms) =
            (true, content.start() + content.spool.as_ref().map_or(0, Spool::length), wall_ms());
        Ok(())
    }

    /// Writes at any offset. Nothing leaves this machine before `flush` or `fsync`.
    pub async fn write(&self, node: NodeId, offset: u64, bytes: &[u8]) -> Result<(), Errno> {
        if offset.saturating_add(bytes.len() as u64) > SIZE_MAX {
            return Err(Errno(errno::EFBIG));
        }
        let file = self.file(node)?;
        let mut content = file.content.lock().await;
        let (spool, offset) = self.spool(node, &mut content, offset..u64::MAX).await?;
        spool.write(&self.spool_dir, offset, bytes).await?;
        self.changed(node, &mut content, Due::AtFlush)
    }

    pub(super) async fn truncate(&self, node: NodeId, size: u64) -> Result<(), Errno> {
        if size > SIZE_MAX {
            return Err(Errno(errno::EFBIG));
        }
        let flags = if size == 0 { libc::O_WRONLY | libc::O_TRUNC } else { libc::O_WRONLY };
        match self.open(node, flags).await {
            // Another mount has renamed a file that is open here.
            Err(Errno::ESTALE) if self.file(node).is_ok() && self.own_path(node).await?.is_some() => {
                lock(&self.table).open(node)?;
            }
            opened => opened?,
        }
        let file = self.file(node)?;
        let cut = async {
            let mut content = file.content.lock().await;
            let (spool, size) = self.spool(node, &mut content, size..size).await?;
            spool.set_length(&self.spool_dir, size).await?;
            self.changed(node, &mut content, Due::AtFlush)
        };
        cut.await.and(self.release(node).await)
    }

    /// Keeps an open file from being published until the guard goes. With `keep`, its name is about to go: its content is saved
    /// first, and `open` waits.
    pub(super) async fn hold(&self, node: Option<NodeId>, keep: bool) -> Option<Held<'_>> {
        let (node, mut held) = (node?, Held { posix: self, opened: None, name: None });
        let open = lock(&self.table).file(node);
        let Some(file) = open else {
            let file = keep.then(|| lock(&self.table).open(node).ok())??;
            held.opened = Some(node);
            held.name = Some(file.name.exclusive().await);
            return Some(held);
        };
        let mut content = file.content.lock().await;
        let small = self.known(node).is_ok_and(|stat| stat.size <= KEPT_MAX);
        if keep
            && small
            && !Bug::UnlinkDropsOpenFile.is_planted()
            && let Err(errno) = self.spool(node, &mut content, 0..u64::MAX).await
        {
            tracing::warn!(%errno, "an open file that is being removed cannot be kept");
        }
        held.name = Some(file.name.exclusive().await);
        Some(held)
    }

    /// Each `close` of a descriptor. What was written is durable when it returns.
    pub async fn flush(&self, node: NodeId) -> Result<(), Errno> {
        self.publish_if(node, Due::AtFlush).await
    }

    /// The file as it is now is on a worker's disk, and in the journal of a majority of the masters.
    pub async fn fsync(&self, node: NodeId) -> Result<(), Errno> {
        self.publish_if(node, Due::AtRelease).await
    }

    /// The last `close` of a handle. With the last handle, what cannot be published is lost.
    pub async fn release(&self, node: NodeId) -> Result<(), Errno> {
        let file = self.file(node)?;
        let mut content = file.content.lock().await;
        let last = lock(&self.table).get(node)?.file.as_ref().is_some_and(|(_, users)| *users == 1);
        // An emptied file does not wait for a reader such as `tail -f`.
        let due = content.due == Due::AtRelease || last && content.due == Due::AtFlush;
        let published = if due { self.publish(node, &file, &mut content).await } else { Ok(()) };
        if last {
            self.unstage(&mut content).await;
        }
        let mut table = lock(&self.table);
        // An `open` that has waited meanwhile must not take over what was lost.
        if last && published.is_err() {
            *content = Content::default();
            table.drop_changes(node);
        }
        table.close(node);
        published
    }

    /// Publishes every open file, before the mount ends.
    pub async fn sync_all(&self) -> Result<(), Errno> {
        let (open, mut all) = (lock(&self.table).open_nodes(), Ok(()));
        for node in open {
            all = all
                .and(self.fsync(node).await.or_else(|errno| if errno == Errno::EBADF { Ok(()) } else { Err(errno) }));
        }
        all
    }

    async fn publish_if(&self, node: NodeId, due: Due) -> Result<(), Errno> {
        let file = self.file(node)?;
        let mut content = file.content.lock().await;
        if content.due >= due { self.publish(node, &file, &mut content).await } else { Ok(()) }
    }
}
