//! Which objects the upload of a pending file is meant to replace. Any other object at its place is a conflict.
//!
//! A journal that was restored from a snapshot repeats its uploads, long after later versions were stored. So a file notes the object of
//! the version that it replaces, and a leader notes the content of each upload before that can land.
//! Limit: nothing is noted until all masters speak protocol version 4.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::State;
use super::command::Outcome;
use super::hash::SetHash;
use crate::wire::{FileInfo, FsError, FsResult, InodeId};

/// Versions that one file keeps. Each attempt to upload it names the stored one again, so that one is never the oldest.
const VERSIONS_MAX: usize = 16;
/// Uploads that are remembered after their files have gone.
const STRAYS_MAX: usize = 64;

/// Names bytes, whichever object holds them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Digest {
    pub(crate) length: u64,
    /// The first half of their SHA-256.
    pub(crate) hash: [u8; 16],
}

/// An object that an upload may replace.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Replaceable {
    /// The object with this fingerprint.
    Stored(String),
    /// An upload that may have landed. Its fingerprint is known only afterwards.
    Sent {
        /// Whose content it is.
        file: InodeId,
        /// Where it was sent.
        url: String,
        /// What was sent.
        digest: Digest,
    },
    /// The object of an older version, from before versions were noted.
    Unrecorded,
}

/// What a snapshot holds.
#[derive(Serialize, Deserialize)]
pub(super) struct Image {
    by_file: BTreeMap<InodeId, Vec<Replaceable>>,
    strays: VecDeque<Replaceable>,
    closed_ms: BTreeMap<InodeId, u64>,
}

#[derive(Debug, Default, Clone)]
pub(super) struct Replaces {
    /// Whether all masters speak protocol version 4.
    pub begun: bool,
    by_file: BTreeMap<InodeId, Vec<Replaceable>>,
    /// Uploads whose requests may still arrive, although no file waits for them. The oldest is first.
    strays: VecDeque<Replaceable>,
    /// When a file was closed whose modification time a client has set since, in milliseconds since the epoch.
    closed_ms: BTreeMap<InodeId, u64>,
    hash: SetHash,
}

impl Replaces {
    pub fn of(Image { by_file, strays, closed_ms }: Image) -> Self {
        let mut replaces = Self { begun: true, ..Self::default() };
        for (file, versions) in by_file {
            replaces.add(file, versions);
        }
        for (file, at_ms) in closed_ms {
            replaces.keep_close_time(file, at_ms);
        }
        replaces.add_strays(strays);
        replaces
    }

    pub fn image(&self) -> Image {
        Image { by_file: self.by_file.clone(), strays: self.strays.clone(), closed_ms: self.closed_ms.clone() }
    }

    pub fn hash(&self) -> u128 {
        self.hash.get().wrapping_add(u128::from(self.begun) << 1)
    }

    fn take(&mut self, file: InodeId) -> Vec<Replaceable> {
        let Some(versions) = self.by_file.remove(&file) else { return Vec::new() };
        self.hash.remove(&(file, &versions));
        versions
    }

    fn add(&mut self, file: InodeId, more: Vec<Replaceable>) {
        if !self.begun || more.is_empty() {
            return;
        }

        let mut versions = self.take(file);
        versions.extend(more);
        versions.drain(..versions.len().saturating_sub(VERSIONS_MAX));

        self.hash.add(&(file, &versions));
        self.by_file.insert(file, versions);
    }

    fn add_strays(&mut self, versions: impl IntoIterator<Item = Replaceable>) {
        for version in versions {
            if !matches!(version, Replaceable::Sent { .. }) {
                continue;
            }
            self.hash.add(&version);
            self.strays.push_back(version);

            if self.strays.len() > STRAYS_MAX
                && let Some(oldest) = self.strays.pop_front()
            {
                self.hash.remove(&oldest);
            }
        }
    }

    /// The first time counts.
    pub fn keep_close_time(&mut self, file: InodeId, at_ms: u64) {
        if self.begun && !self.closed_ms.contains_key(&file) {
            self.hash.add(&(file, at_ms));
            self.closed_ms.insert(file, at_ms);
        }
    }

    fn drop_close_time(&mut self, file: InodeId) {
        if let Some(at_ms) = self.closed_ms.remove(&file) {
            self.hash.remove(&(file, at_ms));
        }
    }

    /// The file is gone.
    pub fn forget(&mut self, file: InodeId) {
        self.drop_close_time(file);
        let versions = self.take(file);
        self.add_strays(versions);
    }

    /// The file's last upload has landed. The earlier ones may still be under way.
    pub fn landed(&mut self, file: InodeId) {
        self.drop_close_time(file);
        let mut versions = self.take(file);
        versions.pop();
        self.add_strays(versions);
    }
}

impl State {
    /// Whether uploads replace only the objects that they are meant to replace.
    pub(crate) fn guards_uploads(&self) -> bool {
        self.replaces.begun
    }

    /// The objects that the upload of `file` to `url` may replace.
    pub(crate) fn replaceable(&self, file: InodeId, url: &str) -> Vec<Replaceable> {
        if !self.replaces.begun {
            return vec![Replaceable::Unrecorded];
        }
        self.noted_versions(file).iter().chain(self.uploads_to(url)).cloned().collect()
    }

    /// A file that was removed or renamed may have left one of these uploads under its old name.
    fn uploads_to(&self, url: &str) -> impl Iterator<Item = &Replaceable> {
        let Replaces { by_file, strays, .. } = &self.replaces;

        let all = by_file.values().flatten().chain(strays);
        all.filter(move |version| matches!(version, Replaceable::Sent { url: to, .. } if to == url))
    }

    /// The objects that the cache knows at `path`, whose place in the under-store is `url`.
    pub(crate) fn versions_at(&self, path: &str, url: &str) -> Vec<Replaceable> {
        let mut versions: Vec<Replaceable> = self.uploads_to(url).cloned().collect();

        match self.stat(path) {
            Ok(FileInfo { ufs: Some(object), .. }) => versions.push(Replaceable::Stored(object.fingerprint)),
            Ok(unstored) => versions.extend(self.replaceable(unstored.id, url)),
            Err(_) => {}
        }
        versions
    }

    /// Whether the journal has an empty upload that `file` may replace. Every empty object at its place looks like that upload.
    #[doc(hidden)]
    pub fn replaces_empty_upload(&self, file: InodeId) -> bool {
        let Some(url) = self.target(file) else { return false };
        let is_empty =
            |version: &Replaceable| matches!(version, Replaceable::Sent { digest, .. } if digest.length == 0);

        self.replaceable(file, &url).iter().any(is_empty)
    }

    /// The part of [`Self::replaceable`] that belongs to the file, wherever it is moved.
    pub(crate) fn noted_versions(&self, file: InodeId) -> &[Replaceable] {
        self.replaces.by_file.get(&file).map_or(&[], Vec::as_slice)
    }

    /// When a file that is not stored was written, by its leader's clock. Its modification time can be a client's choice, as with `cp -p`.
    pub(crate) fn written_ms(&self, file: &FileInfo) -> u64 {
        self.replaces.closed_ms.get(&file.id).copied().unwrap_or(file.mtime_ms)
    }

    /// Versions are noted from now on. Repeating it is harmless.
    pub(super) fn guard_uploads(&mut self) -> Outcome {
        if !self.replaces.begun {
            self.replaces.begun = true;
            for (file, extra) in self.extras.iter() {
                if extra.shadows {
                    self.replaces.add(file, vec![Replaceable::Unrecorded]);
                }
            }
        }
        Outcome::Done
    }

    pub(super) fn note_versions(&mut self, file: InodeId, versions: &[Replaceable]) -> FsResult<Outcome> {
        if self.tree.get(file).is_none_or(|inode| inode.is_dir() || inode.ufs.is_some()) {
            return Err(FsError::NotFound(format!("file {} that is not in an under-store", file.0)));
        }
        self.replaces.add(file, versions.to_vec());
        Ok(Outcome::Done)
    }

    /// `source` takes the place of `replaced`, and so may replace its object. Called before that inode is removed.
    pub(super) fn inherit_versions(&mut self, source: InodeId, replaced: InodeId) {
        if self.tree.get(source).is_none_or(|inode| inode.is_dir() || inode.ufs.is_some()) {
            return;
        }

        let mut versions = self.replaces.take(replaced);
        if let Some(object) = self.tree.get(replaced).and_then(|inode| inode.ufs.as_ref()) {
            versions.push(Replaceable::Stored(object.fingerprint.clone()));
        }
        self.replaces.add(source, versions);
    }

    /// Only files that are not stored have versions, and the hash is right.
    pub(super) fn check_replaces(&self) -> Result<(), String> {
        for file in self.replaces.by_file.keys().chain(self.replaces.closed_ms.keys()) {
            if self.tree.get(*file).is_none_or(|inode| inode.is_dir() || inode.ufs.is_some()) {
                return Err(format!("inode {} would replace an object, and is no pending file", file.0));
            }
        }

        if self.replaces.begun && Replaces::of(self.replaces.image()).hash() != self.replaces.hash() {
            return Err("replaceable objects: hash differs".into());
        }
        Ok(())
    }
}
