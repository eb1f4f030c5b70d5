//! A disk that holds an under-store: the harness logs its files' names, writes to it, and decides when it loses power.

use std::collections::BTreeMap;
use std::io;

use super::disks::{DiskId, Disks};
use super::drive::Disk;
use super::fs::{FileSystem, Inode};
use crate::base::{HostId, SimTime};
use crate::rt::backend::FileKind;
use crate::rt::errno;
use crate::rt::fs::unix::{Status, Type};
use crate::world::store_log::{self, Author, Origin, StoreChange};

#[derive(Default)]
pub(super) struct Watch {
    files: BTreeMap<String, u64>,
    log: Vec<StoreChange>,
    empty_puts: Vec<StoreChange>,
}

impl Disk {
    /// Logs how the files at `top` and below have changed, if the disk is watched.
    pub(super) fn note(&mut self, at: SimTime, top: &str, by: Author, caller: Option<HostId>) {
        let origin = caller.map(Origin::Host);
        let Some(Watch { files, log, empty_puts }) = &mut self.watch else { return };
        let found = self.fs.statuses(top).into_iter().filter(|(_, status)| status.kind == Type::File);
        let now: BTreeMap<String, Status> = found.collect();
        let near = files.range(top.to_owned()..).map(|(path, _)| path).take_while(|path| path.starts_with(top));
        let below = near.filter(|path| path.len() == top.len() || path[top.len()..].starts_with('/'));
        let gone: Vec<String> = below.filter(|path| !now.contains_key(*path)).cloned().collect();
        for (path, Status { inode, len, .. }) in now {
            if files.get(&path) == Some(&inode) {
                continue;
            }
            let change = StoreChange { at, path: path.clone(), object: Some(inode), by, origin };

            // A process writes a file after it has created it, so the length under its first name says nothing.
            if len == 0 && (by != Author::Process || files.values().any(|named| *named == inode)) {
                empty_puts.push(change.clone());
            }
            files.insert(path, inode);
            log.push(change);
        }

        for path in gone {
            files.remove(&path);
            log.push(StoreChange { at, path, object: None, by, origin });
        }
    }
}

impl FileSystem {
    pub(super) fn status(&self, inode: Inode) -> Status {
        let (kind, len) = self.file(inode).map_or((FileKind::Dir, 0), |file| (FileKind::File, file.len() as u64));
        Status::simulated(kind, inode as u64, len, self.links(inode).into())
    }

    /// What is at `top` and below, by path. The root is the empty path.
    #[doc(hidden)]
    pub fn statuses(&self, top: &str) -> BTreeMap<String, Status> {
        let (mut found, mut paths) = (BTreeMap::new(), vec![top.to_owned()]);
        while let Some(path) = paths.pop() {
            paths.extend(self.read_dir(&path).into_iter().flatten().map(|(name, _)| format!("{path}/{name}")));
            found.extend(self.lookup(&path).ok().map(|inode| (path, self.status(inode))));
        }
        found
    }
}

#[doc(hidden)]
impl Disks {
    /// Logs the changes of names on the disk from now on.
    pub fn watch(&self, disk: DiskId) {
        self.state.borrow_mut().disk(disk).into_iter().for_each(|disk| disk.watch = Some(Watch::default()));
    }

    /// Whether it holds an under-store.
    pub fn is_watched(&self, disk: DiskId) -> bool {
        self.state.borrow_mut().disk(disk).is_some_and(|disk| disk.watch.is_some())
    }

    /// The changes since the last call.
    pub fn take_changes(&self, disk: DiskId) -> Vec<StoreChange> {
        let mut state = self.state.borrow_mut();
        let watch = state.disk(disk).and_then(|disk| disk.watch.as_mut());
        watch.map(|watch| std::mem::take(&mut watch.log)).unwrap_or_default()
    }

    /// The changes from this time on that nobody has taken.
    pub fn changes_since(&self, disk: DiskId, from: SimTime) -> Vec<StoreChange> {
        let mut state = self.state.borrow_mut();
        let watch = state.disk(disk).and_then(|disk| disk.watch.as_ref());
        watch.map(|watch| store_log::since(&watch.log, from)).unwrap_or_default()
    }

    /// The changes since the last call that gave a name to an empty file. A process's creation of a file does not count.
    pub fn take_empty_puts(&self, disk: DiskId) -> Vec<StoreChange> {
        let mut state = self.state.borrow_mut();
        let watch = state.disk(disk).and_then(|disk| disk.watch.as_mut());
        watch.map(|watch| std::mem::take(&mut watch.empty_puts)).unwrap_or_default()
    }

    /// Makes or replaces a file durably, as another program would. Gives its inode.
    pub fn put_file(&self, disk: DiskId, path: &str, content: &[u8]) -> io::Result<u64> {
        let mut state = self.state.borrow_mut();
        let disk = state.disk(disk).ok_or_else(|| errno::error(errno::ENODEV))?;
        disk.write_back((self.now)());

        for (end, _) in path.match_indices('/').skip(1) {
            let _may_exist = disk.fs.create_dir(&path[..end]);
        }
        let _may_be_new = disk.fs.remove_file(path);
        let inode = disk.fs.open(path, true, true)?;
        disk.fs.write_at(inode, 0, content, u64::MAX)?;
        disk.fs.sync_all();
        disk.note((self.now)(), path, Author::Outside, None);
        Ok(inode as u64)
    }

    /// A shared disk loses its page cache. The processes that wrote to it must have ended.
    pub fn lose_power(&self, id: DiskId) {
        let mut state = self.state.borrow_mut();
        if let Some(disk) = state.disk(id) {
            disk.crash((self.now)());
            disk.note((self.now)(), "", Author::PowerLoss, None);
        }
    }
}
