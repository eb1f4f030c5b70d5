//! The calls of the kernel's FUSE protocol, with POSIX semantics. The kernel mount passes its requests straight here.
//!
//! Files of the cache are written once, so a file that is changed is copied to a local spool, except for its `head`. `flush` and `fsync` publish the spool as a
//! new file that replaces the old one atomically. Between mounts, the last one to publish wins.
//!
//! | file | what |
//! |---|---|
//! | `table` | the nodes that the kernel knows |
//! | `names` | lookup, attributes, directories, rename and removal |
//! | `recent` | attributes that are used again for half a second |
//! | `file` | open, read, write, flush and release |
//! | `publish` | from the spool to the cache |
//! | `spool` | the local content of a changed file |
//! | `head` | the unchanged beginning of a large file, which is not copied |
//! | `source` | reads from the cache, with read-ahead |
//!
//! Lock order: a file's content, then `paths`, then the table.

mod file;
mod head;
mod names;
mod publish;
mod recent;
mod source;
mod spool;
mod table;

use std::sync::{Arc, Mutex};

use self::publish::Staged;
use self::recent::Recent;
use self::table::Table;
use super::{Errno, Fuse, NodeId, StatFs};
use crate::base::lock;
use crate::client::FileSystemClient;
use crate::path_locks::{Mode, PathGuard, PathLocks};
use crate::rt::time::Duration;
use crate::wire::FsResult;
use crate::wire::master::{Change, MasterAnswer};

/// A user and a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// User ID.
    pub uid: u32,
    /// Group ID.
    pub gid: u32,
}

/// What an inode is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A regular file.
    File,
    /// A directory.
    Dir,
    /// A symbolic link.
    Link,
}

impl Kind {
    /// The mode of an inode that was given none.
    const fn mode(self) -> u16 {
        match self {
            Self::File => 0o644,
            Self::Dir => 0o755,
            Self::Link => 0o777,
        }
    }
}

/// What `stat` tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stat {
    /// The node, which is also the inode number.
    pub node: NodeId,
    /// What it is.
    pub kind: Kind,
    /// Bytes.
    pub size: u64,
    /// Permission bits.
    pub mode: u16,
    /// Whose it is.
    pub owner: Owner,
    /// Last change, in milliseconds since the epoch.
    pub mtime_ms: u64,
    /// Whether it still has a name.
    pub linked: bool,
    /// How long ago the masters were asked.
    pub age: Duration,
}

/// What `setattr` changes.
#[derive(Debug, Clone, Copy, Default)]
#[expect(missing_docs, reason = "the fields of `Stat`")]
pub struct SetAttr {
    pub mode: Option<u16>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub size: Option<u64>,
    pub mtime_ms: Option<u64>,
}

/// One mount. A node stands for its file handles too: each `open` or `create` needs one `release`.
pub struct Posix {
    fuse: Arc<Fuse>,
    /// Owns what was given no owner.
    owner: Owner,
    spool_dir: String,
    table: Mutex<Table>,
    recent: Mutex<Recent>,
    /// Shared while a path is in use, and exclusive while a directory is renamed.
    paths: PathLocks,
    /// Staged versions that could not be removed for want of a leader.
    leftovers: Mutex<Vec<Staged>>,
}

impl Posix {
    /// Changed files of more than 256 KiB are kept in `spool_dir`, as files without a name.
    pub fn new(fuse: Arc<Fuse>, owner: Owner, spool_dir: String) -> Self {
        Self {
            fuse,
            owner,
            spool_dir,
            table: Mutex::new(Table::new()),
            recent: Mutex::default(),
            paths: PathLocks::default(),
            leftovers: Mutex::default(),
        }
    }

    /// The client underneath.
    pub fn fuse(&self) -> &Fuse {
        &self.fuse
    }

    /// How many nodes the kernel knows, and how many of them are open.
    pub fn nodes(&self) -> (usize, usize) {
        lock(&self.table).counts()
    }

    /// The cache's space. Blocks that can be evicted count as free.
    pub async fn statfs(&self) -> Result<StatFs, Errno> {
        let mut space = self.fuse.statfs().await?;
        if let Some(uploads) = self.client().uploads().await? {
            space.free = space.blocks.saturating_sub(uploads.unstored.div_ceil(space.block_size));
        }
        Ok(space)
    }

    fn client(&self) -> &FileSystemClient {
        self.fuse.client()
    }

    async fn change(&self, change: Change) -> FsResult<MasterAnswer> {
        let done = self.client().change(change, self.client().deadline()).await.answer();
        lock(&self.recent).changed();
        done
    }

    /// The path of a node, or of a name in it. No directory above is renamed here while the guard lives.
    async fn path(&self, node: NodeId, name: Option<&str>) -> Result<(String, PathGuard), Errno> {
        let ([path], guard) = self.lock_paths([(node, name)], Mode::Shared).await?;
        Ok((path, guard))
    }

    async fn lock_paths<const N: usize>(
        &self,
        names: [(NodeId, Option<&str>); N],
        mode: Mode,
    ) -> Result<([String; N], PathGuard), Errno> {
        let now = || {
            let table = lock(&self.table);
            let paths = names.map(|(node, name)| table.path(node, name));
            paths.iter().find_map(|path| path.as_ref().err()).copied().map_or(Ok(()), Err)?;
            Ok::<_, Errno>(paths.map(Result::unwrap_or_default))
        };
        loop {
            let paths = now()?;
            let guard = self.paths.enqueue(paths.iter().map(String::as_str), mode).granted().await;
            if now()? == paths {
                return Ok((paths, guard));
            }
        }
    }

    /// What is known of a node, without asking.
    fn known(&self, node: NodeId) -> Result<Stat, Errno> {
        Ok(lock(&self.table).get(node)?.stat(node, self.owner))
    }
}
