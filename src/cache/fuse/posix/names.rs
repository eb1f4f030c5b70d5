//! Lookup, attributes, directories, symbolic links, rename and removal.

use super::file::Due;
use super::table::{Place, kind, node_of};
use super::{Kind, Owner, Posix, SetAttr, Stat};
use crate::base::lock;
use crate::fuse::{Errno, NodeId};
use crate::master::wall_ms;
use crate::path_locks::{Mode, PathGuard};
use crate::wire::master::{Change, MasterAnswer, PosixChange, is_staged};
use crate::wire::{Attributes, FileInfo, FsError};

/// A staged file of this age was left by a mount that died: a day. Before release 0.1.7, such files had no lease.
const ABANDONED_AFTER_MS: u64 = 24 * 3600 * 1000;
const SET_GROUP_ID: u16 = 0o2000;

impl Posix {
    /// Finds a name. It counts as a lookup, as does every call that makes one.
    pub async fn lookup(&self, parent: NodeId, name: &str) -> Result<Stat, Errno> {
        let (path, _guard) = self.path(parent, Some(name)).await?;
        loop {
            let moves = lock(&self.table).moves;
            let (info, attributes, age) = self.find((parent, name), &path).await?;
            let mut table = lock(&self.table);
            // Otherwise the answer may be older than a rename through this mount.
            // Nor may a page move a node back that a later answer has shown elsewhere.
            if table.moves == moves && age.is_zero() || !table.would_move(parent, name, info.id) {
                let node = table.enter(parent, name, &info, attributes);
                return Ok(Stat { age, ..table.get(node)?.stat(node, self.owner) });
            }
            drop(table);
            lock(&self.recent).clear();
        }
    }

    /// The kernel answers `ESTALE` with a new lookup, which must reach the masters.
    pub(super) fn stale(&self) -> Errno {
        lock(&self.recent).clear();
        Errno::ESTALE
    }

    /// A node that has lost its name since the kernel's lookup says nothing about the name: a rename may have given it to another file.
    pub(super) fn stale_if_gone(&self, errno: Errno) -> Errno {
        if errno == Errno::ENOENT { self.stale() } else { errno }
    }

    /// Takes lookups back.
    pub fn forget(&self, node: NodeId, lookups: u64) {
        lock(&self.table).forget(node, lookups);
    }

    /// An open file keeps its attributes when its name is gone.
    pub async fn getattr(&self, node: NodeId) -> Result<Stat, Errno> {
        if !self.known(node)?.linked || lock(&self.table).get(node)?.changed {
            return self.known(node);
        }
        let fresh = lock(&self.recent).dir_asked(node);
        if let Some(asked) = fresh {
            return self.known(node).map(|stat| Stat { age: asked.elapsed(), ..stat });
        }
        match self.getattr_by_name(node).await {
            // A descriptor or a working directory follows its directory through another mount's rename.
            Err(Errno::ESTALE) if self.known(node)?.kind == Kind::Dir && self.follow(node).await? => {
                self.getattr_by_name(node).await
            }
            found => found,
        }
    }

    /// Looks a node up under the path that it has now, which gives it that place here. Returns whether it has one.
    async fn follow(&self, node: NodeId) -> Result<bool, Errno> {
        let inode = lock(&self.table).get(node)?.inode();
        let Some(path) = self.client().locate(inode).await? else { return Ok(false) };

        let mut reached = NodeId::ROOT;
        for name in path.split('/').filter(|name| !name.is_empty()) {
            let found = self.lookup(reached, name).await;
            // The kernel has not asked for it. A directory stays known while a name below it is.
            self.forget(reached, u64::from(reached != NodeId::ROOT));
            reached = found.map_err(|errno| self.stale_if_gone(errno))?.node;
        }
        self.forget(reached, u64::from(reached != NodeId::ROOT));
        Ok(reached == node)
    }

    async fn getattr_by_name(&self, node: NodeId) -> Result<Stat, Errno> {
        let (path, _guard) = self.path(node, None).await.map_err(|errno| self.stale_if_gone(errno))?;
        let asked = lock(&self.recent).ask();
        let found = self.client().stat_posix(&path).await;
        if found.as_ref().is_ok_and(|(info, _)| info.dir && node == node_of(info.id)) {
            lock(&self.recent).keep_dir(node, asked);
        }
        let mut table = lock(&self.table);
        let known = table.get(node)?;
        match found {
            Ok((info, attributes)) if known.is(info.id) => known.update(&info, Some(attributes)),
            Ok(_) | Err(FsError::NotFound(_) | FsError::NotADirectory(_)) if known.file.is_some() => {}
            // The kernel then looks the name up again.
            Ok(_) | Err(FsError::NotFound(_) | FsError::NotADirectory(_)) => {
                drop(table);
                return Err(self.stale());
            }
            Err(error) => return Err(error.into()),
        }
        Ok(known.stat(node, self.owner))
    }

    /// The path that a node's inode has now. None if another mount has replaced or removed it.
    ///
    /// A descriptor follows its file through another mount's renames. Any other call came by name, and gets none after such a rename.
    pub(super) async fn own_path(&self, node: NodeId) -> Result<Option<(String, Option<PathGuard>)>, Errno> {
        let (known_path, guard) = match self.path(node, None).await {
            Ok((path, guard)) => (Some(path), Some(guard)),
            Err(Errno::ESTALE) => (None, None),
            Err(errno) => return Err(errno),
        };
        if node == NodeId::ROOT {
            return Ok(known_path.map(|path| (path, guard)));
        }

        let inodes = lock(&self.table).get(node)?.possible_inodes();
        let may_be_open = lock(&self.table).file(node).is_some() || self.known(node)?.kind == Kind::Dir;
        for inode in inodes {
            if let Some(path) = self.client().locate(inode).await? {
                let is_meant = may_be_open || known_path.as_ref() == Some(&path);
                return Ok(is_meant.then_some((path, guard)));
            }
        }

        // A leader of protocol version 1 locates nothing.
        let Some(path) = known_path else { return Ok(None) };
        match self.client().stat_posix(&path).await {
            Ok((info, _)) if lock(&self.table).get(node)?.is(info.id) => Ok(Some((path, guard))),
            Ok(_) | Err(FsError::NotFound(_) | FsError::NotADirectory(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// `chmod`, `chown`, `truncate` and `utimens`.
    pub async fn setattr(&self, node: NodeId, set: SetAttr) -> Result<Stat, Errno> {
        if let Some(size) = set.size {
            self.truncate(node, size).await?;
        }
        let file = lock(&self.table).file(node);
        let mut content = match &file {
            Some(file) => Some(file.content.lock().await),
            None => None,
        };
        // Publishing sets the time, so one that is given before has to be set after.
        let deferred = set.mtime_ms.is_some_and(|at| content.as_mut().is_some_and(|content| content.defer_time(at)));
        let mtime_ms = set.mtime_ms.filter(|_| !deferred);
        let attributes = Attributes { mode: set.mode, uid: set.uid, gid: set.gid, link: None };
        if (mtime_ms.is_some() || attributes != Attributes::default())
            && lock(&self.table).get(node)?.place != Place::Unlinked
        {
            match (self.own_path(node).await?, content.as_mut()) {
                (Some((path, _guard)), _) => {
                    let set = PosixChange::Set { path, attributes: attributes.clone(), mtime_ms };
                    self.change(Change::Posix(set)).await?;
                }
                // Its changes will replace the other mount's file, and take the attributes along.
                (None, Some(content)) if content.due != Due::Never => content.attributes.update(&attributes),
                (None, _) => return Err(self.stale()),
            }
        }
        let mut table = lock(&self.table);
        let known = table.get(node)?;
        known.attributes.update(&attributes);
        known.mtime_ms = set.mtime_ms.unwrap_or(known.mtime_ms);
        Ok(known.stat(node, self.owner))
    }

    /// Name, kind and node of each entry of a directory, by name. These are no lookups.
    pub async fn readdir(&self, node: NodeId) -> Result<Vec<(String, Kind, NodeId)>, Errno> {
        let Some((path, _guard)) = self.own_path(node).await? else { return Err(Errno::ENOENT) };
        let mut entries = self.entries(&path).await?;
        for (name, .., mtime_ms) in entries.extract_if(.., |(name, ..)| is_staged(name)).collect::<Vec<_>>() {
            if wall_ms().saturating_sub(mtime_ms) > ABANDONED_AFTER_MS {
                let _next_time = self.delete(format!("{}/{name}", path.trim_end_matches('/'))).await;
            }
        }
        let table = lock(&self.table);
        let with_node = |(name, kind, first, _): (String, Kind, NodeId, u64)| {
            let known = table.at(node, &name).unwrap_or(first);
            (name, kind, known)
        };
        Ok(entries.into_iter().map(with_node).collect())
    }

    async fn entries(&self, path: &str) -> Result<Vec<(String, Kind, NodeId, u64)>, FsError> {
        let entry =
            |info: FileInfo, attributes| (info.name, kind(info.dir, &attributes), node_of(info.id), info.mtime_ms);
        self.client().list_pages(path, |row, attributes| entry(row.info, attributes)).await
    }

    /// Makes a directory.
    pub async fn mkdir(&self, parent: NodeId, name: &str, mode: u16, owner: Owner) -> Result<Stat, Errno> {
        Ok(self.make((parent, name), Kind::Dir, self.attributes(parent, Kind::Dir, mode, owner)?).await?.0)
    }

    /// Makes a symbolic link.
    pub async fn symlink(&self, parent: NodeId, name: &str, target: &str, owner: Owner) -> Result<Stat, Errno> {
        let attributes =
            Attributes { link: Some(target.into()), ..self.attributes(parent, Kind::Link, Kind::Link.mode(), owner)? };
        Ok(self.make((parent, name), Kind::Link, attributes).await?.0)
    }

    /// The target of a symbolic link.
    pub fn readlink(&self, node: NodeId) -> Result<String, Errno> {
        lock(&self.table).get(node)?.attributes.link.clone().ok_or(Errno::EINVAL)
    }

    /// Those of a new inode: only what differs from the defaults, so that most inodes need none.
    pub(super) fn attributes(
        &self,
        parent: NodeId,
        kind: Kind,
        mut mode: u16,
        mut owner: Owner,
    ) -> Result<Attributes, Errno> {
        // FUSE leaves set-group-ID directories to the file system.
        let dir = self.known(parent)?;
        if dir.mode & SET_GROUP_ID != 0 {
            owner.gid = dir.owner.gid;
            mode |= if kind == Kind::Dir { SET_GROUP_ID } else { 0 };
        }
        let (uid, gid) =
            ((owner.uid != self.owner.uid).then_some(owner.uid), (owner.gid != self.owner.gid).then_some(owner.gid));
        Ok(Attributes { mode: (mode != kind.mode()).then_some(mode), uid, gid, link: None })
    }

    pub(super) async fn make(
        &self,
        (parent, name): (NodeId, &str),
        kind: Kind,
        attributes: Attributes,
    ) -> Result<(Stat, FileInfo), Errno> {
        let (path, _guard) = self.path(parent, Some(name)).await?;
        let asked = lock(&self.recent).dir_asked(parent);
        let info = self.make_at(path, kind, attributes.clone()).await?;
        if let Some(asked) = asked {
            lock(&self.table).get(parent)?.mtime_ms = info.mtime_ms;
            lock(&self.recent).still_knows(parent, asked);
        }
        let node = lock(&self.table).enter(parent, name, &info, attributes);
        Ok((self.known(node)?, info))
    }

    pub(super) async fn make_at(&self, path: String, kind: Kind, attributes: Attributes) -> Result<FileInfo, Errno> {
        let block_size = (kind != Kind::Dir).then(|| self.fuse.block_size());
        match self.change(Change::Posix(PosixChange::Make { path, block_size, attributes })).await? {
            MasterAnswer::Info(info) => Ok(info),
            _ => Err(Errno::EIO),
        }
    }

    pub(super) async fn delete(&self, path: String) -> Result<(), FsError> {
        self.change(Change::Delete { path, recursive: false }).await.map(drop)
    }

    /// Removes a file or a link. A file that is open is first copied to the spool, and stays usable.
    pub async fn unlink(&self, parent: NodeId, name: &str) -> Result<(), Errno> {
        let node = lock(&self.table).at(parent, name);
        let _held = self.hold(node, true).await;
        let (path, _guard) = self.path(parent, Some(name)).await?;
        self.delete(path).await?;
        self.removed(parent, name);
        Ok(())
    }

    /// Removes a directory that holds nothing but what dead mounts have staged.
    pub async fn rmdir(&self, parent: NodeId, name: &str) -> Result<(), Errno> {
        let (path, _guard) = self.path(parent, Some(name)).await?;
        // The kernel trusts its last lookup for a moment, and a file may have taken the name since.
        if !self.client().stat_posix(&path).await?.0.dir {
            return Err(Errno::ENOTDIR);
        }

        match self.delete(path.clone()).await {
            Err(FsError::NotEmpty(_)) => {
                let entries = self.entries(&path).await?;
                if !entries.iter().all(|(name, ..)| is_staged(name)) {
                    return Err(Errno::ENOTEMPTY);
                }
                for (name, ..) in entries {
                    self.delete(format!("{path}/{name}")).await?;
                }
                self.delete(path).await?;
            }
            deleted => deleted?,
        }
        self.removed(parent, name);
        Ok(())
    }

    fn removed(&self, parent: NodeId, name: &str) {
        let mut table = lock(&self.table);
        table.moves += 1;
        table.at(parent, name).into_iter().for_each(|node| table.relocate(node, Place::Unlinked));
    }

    /// Renames, over a file or an empty directory that has the new name.
    pub async fn rename(&self, from: (NodeId, &str), to: (NodeId, &str)) -> Result<(), Errno> {
        let [source, target] = [from, to].map(|(parent, name)| lock(&self.table).at(parent, name));
        if from == to {
            return Ok(());
        }
        // The kernel locks both inodes, so no other rename takes these two in the other order.
        let _held = (self.hold(source, false).await, self.hold(target, true).await);
        let is_dir = source.is_none_or(|node| self.known(node).is_ok_and(|stat| stat.kind == Kind::Dir));
        let mode = if is_dir { Mode::Exclusive } else { Mode::Shared };
        let ([old, new], _guard) = self.lock_paths([from, to].map(|(parent, name)| (parent, Some(name))), mode).await?;
        self.change(Change::Rename { from: old, to: new }).await?;
        let mut table = lock(&self.table);
        table.moves += 1;
        target.into_iter().for_each(|node| table.relocate(node, Place::Unlinked));
        source.into_iter().for_each(|node| table.link(node, to, Place::Unlinked));
        Ok(())
    }
}
