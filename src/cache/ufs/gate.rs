//! The arguments of every call that changes an under-store.
//!
//! Rule: no call deletes or replaces a user's file by its name alone. It needs an [`Expendable`], which names one version, and any
//! other version stays. Bytes are written only to a [`Temporary`], which is no user's file. Each change also needs the
//! [`TermFolder`] of its leader, so that a directory can refuse the late work of a deposed one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::{UfsEntry, UfsError, UfsResult};
use crate::base::lock;
use crate::master::state::PERSISTENCE_DIR;
use crate::wire::{Attributes, UfsRef};

/// One version of a stored file that may be destroyed. Each constructor states why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expendable {
    url: String,
    fingerprint: String,
}

impl Expendable {
    /// The cache shows this version, and a user has removed or replaced it.
    pub fn shown(object: &UfsRef) -> Self {
        Self { url: object.url.clone(), fingerprint: object.fingerprint.clone() }
    }

    /// The object that was `found` at `url` has proved to be such a version, under a fingerprint that the journal lacks.
    pub fn recognized(url: &str, found: &UfsEntry) -> Self {
        Self { url: url.into(), fingerprint: found.fingerprint.clone() }
    }

    /// The store has the content of the object that was `found` at `url` under another name too.
    pub fn copied(url: &str, found: &UfsEntry) -> Self {
        Self::recognized(url, found)
    }

    /// Where it is.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn fingerprint(&self) -> &str {
        &self.fingerprint
    }
}

/// Where a file is put. A call fails with [`UfsError::Changed`] if the place holds anything else.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// A URL that has no file.
    Free(String),
    /// The place of this version.
    Over(Expendable),
}

impl Target {
    /// Where it is.
    pub fn url(&self) -> &str {
        match self {
            Self::Free(url) => url,
            Self::Over(version) => version.url(),
        }
    }

    /// The fingerprint of the version that is replaced.
    pub(crate) fn replaced(&self) -> Option<&str> {
        match self {
            Self::Free(_) => None,
            Self::Over(version) => Some(version.fingerprint()),
        }
    }
}

/// What has become of an [`Expendable`] that was to be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Removal {
    /// The store has no file of that name any more.
    Gone,
    /// This other version has the name, and stays.
    Spared(UfsEntry),
}

/// A URL in the directory of uploads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Temporary(String);

impl Temporary {
    /// # Errors
    /// [`UfsError::Unsupported`] if the URL lies elsewhere.
    pub fn new(url: &str) -> UfsResult<Self> {
        if url.rsplit('/').nth(1) == Some(PERSISTENCE_DIR) {
            Ok(Self(url.into()))
        } else {
            Err(UfsError::Unsupported(format!("{url} is not in {PERSISTENCE_DIR}")))
        }
    }

    /// Where it is.
    pub fn url(&self) -> &str {
        &self.0
    }
}

/// The modes and owners that the cache shows along a path. Only a directory as an under-store keeps them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Modes {
    /// Those of the entry itself.
    pub own: Attributes,
    /// Those of the directories above it, the nearest first. They serve for the directories that the store lacks.
    pub above: Vec<Attributes>,
}

/// A folder in the directory of uploads, through which one leader changes one under-store.
///
/// The next leader takes the folder away before it changes anything, and the kernel then refuses every path that leads through it.
/// A bucket has no such folder, and relies on the conditions of its requests.
#[derive(Debug, Clone)]
pub struct TermFolder {
    store: String,
    name: String,
    is_spoiled: Arc<AtomicBool>,
    /// The fingerprints that the request of an earlier leader may still name, by URL.
    contested: Arc<Mutex<BTreeMap<String, String>>>,
}

impl TermFolder {
    /// The folder `name` of the under-store at the URL `store`.
    pub fn new(store: &str, name: &str) -> Self {
        Self {
            store: store.trim_end_matches('/').into(),
            name: name.into(),
            is_spoiled: Arc::default(),
            contested: Arc::default(),
        }
    }

    /// The URL of its under-store.
    pub fn store(&self) -> &str {
        &self.store
    }

    /// Its name in the directory of uploads.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether a change through it was cut short. Files may be left in it then, so its leader replaces it as a successor would.
    pub fn is_spoiled(&self) -> bool {
        self.is_spoiled.load(Ordering::Relaxed)
    }

    /// An earlier leader may have a request under way that destroys this version. No later object of its URL must look like it.
    pub fn contest(&self, version: &Expendable) {
        lock(&self.contested).insert(version.url.clone(), version.fingerprint.clone());
    }

    pub(super) fn contested_at(&self, url: &str) -> Option<String> {
        lock(&self.contested).get(url).cloned()
    }

    pub(super) fn spoil(&self) {
        self.is_spoiled.store(true, Ordering::Relaxed);
    }
}
