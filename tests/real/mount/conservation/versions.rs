//! The naive model: every version that a sequence has written, and what has happened to it.
//!
//! Each version has bytes of its own. Nearly each has a length of its own too, so `stat` tells which version the mount shows, without a
//! read that would change what is cached.

use std::collections::{BTreeMap, BTreeSet};

const SMALL_BYTES: usize = 100;
/// The mount reads 1 MiB at once, so only a longer file can be partly cached.
const LARGE_BYTES: usize = 1_100_000;
/// The permissions of the group and of other users.
const SHARED_BITS: u32 = 0o077;

pub type Id = usize;

#[derive(Clone)]
pub struct Version {
    pub bytes: Vec<u8>,
    /// The widest mode that anybody has given it.
    pub mode: u32,
    /// Whether it was written to be appended to another version.
    pub is_suffix: bool,
    /// Whether it may have several names, each with its own mode.
    pub is_copied: bool,
    /// Whether another program has removed or replaced it in the store.
    pub is_withdrawn: bool,
    /// Whether a user has put a symbolic link in its place. The store may keep it until that link goes.
    pub is_behind_link: bool,
    /// Whether a restore may have brought it back under a name that it has left.
    pub predates_restore: bool,
}

impl Version {
    /// Whether the mount may show it where the store does not have it.
    pub fn may_be_stale(&self) -> bool {
        self.is_withdrawn || self.predates_restore
    }
}

#[derive(Clone, Default)]
pub struct Versions {
    pub all: Vec<Version>,
    /// These must exist when the uploads have ended.
    pub owed: BTreeSet<Id>,
    /// A user has removed or replaced these, and the store may not have followed yet.
    pub released: BTreeSet<Id>,
    /// The modes that directories of the main store were given, by their path.
    pub directory_modes: BTreeMap<String, u32>,
}

pub fn is_wider(mode: u32, limit: u32) -> bool {
    mode & !limit & SHARED_BITS != 0
}

/// The length of some bytes, and the versions that they are made of.
pub fn describe(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);

    // The length of a version can cut its last tag short.
    let mut tags: Vec<&str> = text.split('v').filter(|tag| tag.ends_with('\n')).map(str::trim_end).collect();
    tags.dedup();
    format!("{} bytes of v{:.100}", bytes.len(), tags.join(", v"))
}

impl Versions {
    pub fn create(&mut self, is_large: bool) -> Id {
        let length = if is_large { LARGE_BYTES } else { SMALL_BYTES };
        self.create_with_length(length + self.all.len())
    }

    pub fn create_with_length(&mut self, length: usize) -> Id {
        let line = format!("v{:<5}\n", self.all.len());
        let mut bytes = line.repeat(length.div_ceil(line.len())).into_bytes();
        bytes.truncate(length);
        self.add(bytes)
    }

    fn add(&mut self, bytes: Vec<u8>) -> Id {
        self.all.push(Version {
            bytes,
            mode: 0o777,
            is_suffix: false,
            is_copied: false,
            is_withdrawn: false,
            is_behind_link: false,
            predates_restore: false,
        });
        self.all.len() - 1
    }

    /// The version with these bytes. An append makes a version of a known one and a suffix.
    pub fn identify(&mut self, bytes: &[u8]) -> Option<Id> {
        if let Some(id) = self.all.iter().position(|version| version.bytes == bytes) {
            return Some(id);
        }

        let suffix = self.all.iter().find(|version| version.is_suffix && bytes.ends_with(&version.bytes))?;
        let base = &bytes[..bytes.len() - suffix.bytes.len()];
        self.identify(base)?;
        Some(self.add(bytes.to_vec()))
    }

    /// As [`Self::identify`], for the output of a program that has failed. It may have written only the start of a version.
    pub fn identify_partial(&mut self, bytes: &[u8]) -> Option<Id> {
        if let Some(id) = self.identify(bytes) {
            return Some(id);
        }
        let is_start = self.all.iter().any(|version| version.bytes.starts_with(bytes));
        is_start.then(|| self.add(bytes.to_vec()))
    }

    pub fn with_length(&self, length: u64) -> Vec<Id> {
        (0..self.all.len()).filter(|id| self.all[*id].bytes.len() as u64 == length).collect()
    }

    /// A user removes or replaces a version that the mount shows.
    pub fn release(&mut self, id: Id) {
        self.owed.remove(&id);
        self.released.insert(id);
    }

    /// Another program removes or replaces these bytes in the store.
    pub fn withdraw(&mut self, bytes: &[u8]) {
        if let Some(id) = self.identify(bytes) {
            self.owed.remove(&id);
            self.all[id].is_withdrawn = true;
        }
    }

    /// A mode can be narrowed only for a version that has one name, in the mount and in the store.
    pub fn set_mode(&mut self, id: Id, mode: u32) {
        let version = &mut self.all[id];
        if version.is_copied || version.may_be_stale() {
            version.mode |= mode;
        } else {
            version.mode = mode;
        }
    }

    pub fn forget_directories(&mut self, top: &str) {
        self.directory_modes.retain(|path, _| !std::path::Path::new(path).starts_with(top));
    }

    /// The cache returns to the time of `snapshot`. It loses what it had not stored, and repeats what it had not finished then.
    pub fn restore(&mut self, snapshot: &Self, stored: &BTreeSet<Id>) {
        self.released.extend(&snapshot.released);
        self.owed = stored.difference(&self.released).copied().collect();
        self.directory_modes.clear();

        for (version, earlier) in self.all.iter_mut().zip(&snapshot.all) {
            version.mode |= earlier.mode;
            version.predates_restore = true;
        }
    }
}
