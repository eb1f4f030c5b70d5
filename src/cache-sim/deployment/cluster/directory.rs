//! A directory as an under-store: one disk that every host mounts at the same path.
//!
//! As on the one machine of `stormglass up`, it loses what was not synced when all masters lose power.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use stormglass_cache::ufs::local::version::fingerprint;

use super::{StoredObject, url_path};
use crate::base::{self, HostId, SimTime, Stream, lock};
use crate::oracle::history::Content;
use crate::rt::fs::unix::{Status, Type};
use crate::scenario::UnderStore;
use crate::world::disk::{DiskConfig, DiskId, Disks};
use crate::world::lab::Lab;
use crate::world::store_log::StoreChange;

/// A [`Directory`] without the world's disks, so that a `Cluster` is `Send` and `Sync`.
pub(crate) struct Location {
    disk: DiskId,
    root: String,
    seeded: Arc<Mutex<BTreeMap<u64, Content>>>,
}

impl Location {
    pub fn open(&self, lab: &Lab) -> Directory {
        Directory { disks: lab.disks.clone(), disk: self.disk, root: self.root.clone(), seeded: self.seeded.clone() }
    }
}

impl From<Directory> for Location {
    fn from(Directory { disk, root, seeded, .. }: Directory) -> Self {
        Self { disk, root, seeded }
    }
}

#[derive(Clone)]
pub(crate) struct Directory {
    disks: Rc<Disks>,
    pub disk: DiskId,
    /// Where it is mounted, without a slash at the end.
    root: String,
    /// What the files that the harness wrote hold, by inode.
    seeded: Arc<Mutex<BTreeMap<u64, Content>>>,
}

impl Directory {
    pub(super) fn new(lab: &Lab, store: &UnderStore, config: DiskConfig) -> Self {
        let disk = lab.disks.add_disk(DiskConfig { shared: true, ..config });
        lab.disks.watch(disk);
        let root = url_path(&store.url).trim_end_matches('/').into();
        let directory = Self { disks: lab.disks.clone(), disk, root, seeded: Arc::default() };
        for file in &store.files {
            directory.seed(&format!("/{}", file.path), file.size.get(), 1);
        }
        directory
    }

    /// Members on one host share the mount.
    pub(super) fn mount(&self, host: HostId) {
        let _mounted_already = self.disks.mount(host, &self.root, self.disk);
    }

    pub(super) fn lose_power(&self) {
        self.disks.lose_power(self.disk);
    }

    /// Returns whether the disk had room.
    fn seed(&self, path: &str, length: u64, version: u64) -> bool {
        let key = format!("{}{path}", self.root);
        let bytes = base::Content::of(&key, version).bytes(0, length as usize);
        let inode = self.disks.put_file(self.disk, path, &bytes);
        inode.map(|inode| lock(&self.seeded).insert(inode, Content { key, version })).is_ok()
    }

    /// The path of `url` on the disk, if it lies there.
    pub fn within<'u>(&self, url: &'u str) -> Option<&'u str> {
        let rest = url.strip_prefix("file://")?.trim_end_matches('/').strip_prefix(&self.root)?;
        (rest.is_empty() || rest.starts_with('/')).then_some(rest)
    }

    /// What is below `top`, by its path from there.
    fn below(&self, top: &str) -> Vec<(String, Status)> {
        let all = self.disks.look(self.disk, |disk| disk.statuses(top)).unwrap_or_default();
        all.into_iter().skip(1).map(|(path, status)| (path[top.len()..].to_owned(), status)).collect()
    }

    pub(super) fn objects_below(&self, url: &str) -> Vec<StoredObject> {
        let Some(top) = self.within(url) else { return Vec::new() };
        let object = |(path, status): (String, Status)| {
            if status.kind == Type::Dir {
                return StoredObject { path: format!("{path}/"), length: 0, written: None };
            }
            let bytes = |disk: &crate::world::disk::FileSystem| {
                Bytes::copy_from_slice(disk.contents(&format!("{top}{path}")).unwrap_or_default())
            };
            let written = !lock(&self.seeded).contains_key(&status.inode);
            let written =
                written.then(|| (fingerprint(&status), self.disks.look(self.disk, bytes).unwrap_or_default()));
            StoredObject { path, length: status.len, written }
        };
        self.below(top).into_iter().map(object).collect()
    }

    pub(super) fn bytes_below(&self, url: &str) -> (u64, u64) {
        let all = self.within(url).map(|top| self.below(top)).unwrap_or_default();
        let files = all.into_iter().filter(|(_, status)| status.kind == Type::File);
        files.fold((0, 0), |(bytes, count), (_, file)| (bytes + file.len, count + 1))
    }

    pub(super) fn files_below(&self, url: &str) -> Vec<(String, Content)> {
        let (all, seeded) = (self.within(url).map(|top| self.below(top)).unwrap_or_default(), lock(&self.seeded));
        all.into_iter().filter_map(|(path, status)| Some((path, seeded.get(&status.inode)?.clone()))).collect()
    }

    /// Replaces up to `most` of the seeded files by others of the same length. Gives how many.
    pub fn overwrite(&self, most: Option<u32>, chance: &mut Stream) -> u64 {
        let version = |status: &Status| lock(&self.seeded).get(&status.inode).map(|content| content.version);
        let seeded =
            self.below("").into_iter().filter_map(|(path, status)| Some((path, status.len, version(&status)?)));
        let mut files: Vec<_> = seeded.collect();
        chance.shuffle(&mut files);
        files.truncate(most.map_or(usize::MAX, |most| most as usize));
        files.iter().filter(|(path, length, version)| self.seed(path, *length, version + 1)).count() as u64
    }

    pub(super) fn changes_since(&self, from: SimTime) -> Vec<StoreChange> {
        self.disks.changes_since(self.disk, from)
    }

    pub(super) fn take_changes(&self) -> Vec<StoreChange> {
        self.disks.take_changes(self.disk)
    }

    pub(super) fn take_empty_puts(&self) -> Vec<StoreChange> {
        self.disks.take_empty_puts(self.disk)
    }
}
