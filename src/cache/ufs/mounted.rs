//! An under-store whose keys come from the mounts of the namespace.
//!
//! The masters hold the options of mounts; a process asks for them when no known mount covers a URL, and
//! again when a known one fails, for its keys may have been changed. An upload always asks first.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use stormglass_planted::Bug;

use super::{
    Dated, Expendable, Modes, Removal, Target, Temporary, TermFolder, UfsEntry, UfsError, UfsFuture, UfsResult,
    UfsWriter, UnderStore, WritableStore,
};
use crate::master::state::PERSISTENCE_DIR;
use crate::wire::master::HiddenEntry;
use crate::wire::{Attributes, MountInfo, UfsRef};

/// Attempts at one call while the mounts keep changing.
const TRIES: usize = 4;

/// Knows the mounts, secret options included.
pub trait MountSource: Send + Sync {
    /// All of them, as they are now.
    fn mounts(&self) -> UfsFuture<'_, Vec<MountInfo>>;
}

/// An under-store and who knows its keys.
pub struct Mounted {
    store: Arc<dyn UnderStore>,
    source: Arc<dyn MountSource>,
    /// Counts how often the mounts were others.
    changes: AtomicU64,
}

impl Mounted {
    /// `store`, with the mounts of `source`.
    pub fn new(store: Arc<dyn UnderStore>, source: Arc<dyn MountSource>) -> Self {
        Self { store, source, changes: AtomicU64::new(0) }
    }

    /// Gives the count of changes.
    async fn refresh(&self) -> UfsResult<u64> {
        self.learn(&self.source.mounts().await?);
        Ok(self.changes.load(Ordering::Relaxed))
    }

    fn changes_of(&self, folder: &TermFolder) -> UfsResult<&dyn WritableStore> {
        self.store.writable(folder.store()).ok_or_else(|| UfsError::read_only(folder.store()))
    }

    /// Makes a change as [`Self::call`] does.
    fn change<'a, T: Send + 'a>(
        &'a self,
        (folder, url): (&'a TermFolder, &'a str),
        change: impl Fn(&'a dyn WritableStore) -> UfsFuture<'a, T> + Send + Sync + 'a,
    ) -> UfsFuture<'a, T> {
        Box::pin(async move {
            let store = self.changes_of(folder)?;
            self.call(url, || change(store)).await
        })
    }

    /// A writer's failures do not pass through here.
    async fn begin<'a, T>(&'a self, create: impl FnOnce() -> UfsFuture<'a, T>) -> UfsResult<T> {
        if !Bug::UploadsKeepOldKey.is_planted() || self.changes.load(Ordering::Relaxed) == 0 {
            self.refresh().await?;
        }
        create().await
    }

    /// Calls the store, with the mounts known; again if it fails and this or another call has learnt of changed mounts.
    async fn call<'a, T>(&'a self, url: &'a str, call: impl Fn() -> UfsFuture<'a, T>) -> UfsResult<T> {
        if !self.store.knows(url) {
            self.refresh().await?;
        }
        if Bug::UploadsKeepOldKey.is_planted() && url.contains(PERSISTENCE_DIR) {
            return call().await;
        }
        for _ in 1..TRIES {
            let known = self.changes.load(Ordering::Relaxed);
            match call().await {
                Err(error) if self.store.needs_mounts(url) && may_be_keys(&error) && self.refresh().await? != known => {
                }
                done => return done,
            }
        }
        call().await
    }
}

/// Whether other options of the mount may help.
fn may_be_keys(error: &UfsError) -> bool {
    !matches!(error, UfsError::NotFound(_) | UfsError::Changed(_))
}

impl UnderStore for Mounted {
    fn learn(&self, mounts: &[MountInfo]) -> bool {
        let changed = self.store.learn(mounts);
        self.changes.fetch_add(u64::from(changed), Ordering::Relaxed);
        changed
    }

    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(self.call(dir, move || self.store.list(dir)))
    }

    fn list_dated<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(self.call(dir, move || self.store.list_dated(dir)))
    }

    fn list_dated_with_hidden<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(self.call(dir, move || self.store.list_dated_with_hidden(dir)))
    }

    fn probe<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(dir, move || self.store.probe(dir)))
    }

    fn list_unusable<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<HiddenEntry>> {
        Box::pin(self.call(dir, move || self.store.list_unusable(dir)))
    }

    fn admit<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.admit(url)))
    }

    fn keeps_attributes(&self, url: &str) -> bool {
        self.store.keeps_attributes(url)
    }

    fn is_own_change(&self, url: &str, known: &str, found: &str) -> bool {
        self.store.is_own_change(url, known, found)
    }

    fn is_new_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, bool> {
        Box::pin(self.call(url, move || self.store.is_new_copy(url)))
    }

    fn accept_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.accept_copy(url)))
    }

    fn settle<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.settle(url)))
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        Box::pin(self.call(url, move || self.store.stat(url)))
    }

    fn stat_dated<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Dated> {
        Box::pin(self.call(url, move || self.store.stat_dated(url)))
    }

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        Box::pin(self.call(url, move || self.store.read(url, fingerprint, offset, length)))
    }
}

impl WritableStore for Mounted {
    fn open_folder<'a>(&'a self, folder: &'a TermFolder) -> UfsFuture<'a, Vec<String>> {
        self.change((folder, folder.store()), move |store| store.open_folder(folder))
    }

    fn take_away<'a>(&'a self, folder: &'a TermFolder, name: &'a str) -> UfsFuture<'a, ()> {
        self.change((folder, folder.store()), move |store| store.take_away(folder, name))
    }

    fn create<'a>(
        &'a self,
        folder: &'a TermFolder,
        upload: &'a Temporary,
        length: u64,
        like: Option<&'a str>,
    ) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(async move {
            let store = self.changes_of(folder)?;
            self.begin(|| store.create(folder, upload, length, like)).await
        })
    }

    fn create_link<'a>(&'a self, folder: &'a TermFolder, upload: &'a Temporary, target: &'a str) -> UfsFuture<'a, ()> {
        self.change((folder, upload.url()), move |store| store.create_link(folder, upload, target))
    }

    fn discard<'a>(&'a self, folder: &'a TermFolder, upload: &'a Temporary) -> UfsFuture<'a, ()> {
        self.change((folder, upload.url()), move |store| store.discard(folder, upload))
    }

    fn land<'a>(
        &'a self,
        folder: &'a TermFolder,
        upload: &'a Temporary,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        self.change((folder, to.url()), move |store| store.land(folder, upload, to, modes))
    }

    fn put_new<'a>(
        &'a self,
        folder: &'a TermFolder,
        url: &'a str,
        bytes: Bytes,
        scratch: &'a Temporary,
    ) -> UfsFuture<'a, Option<UfsEntry>> {
        Box::pin(async move {
            let store = self.changes_of(folder)?;
            self.begin(|| store.put_new(folder, url, bytes, scratch)).await
        })
    }

    fn copy<'a>(&'a self, folder: &'a TermFolder, from: &'a str, to: &'a Target) -> UfsFuture<'a, UfsEntry> {
        self.change((folder, to.url()), move |store| store.copy(folder, from, to))
    }

    fn rename<'a>(
        &'a self,
        folder: &'a TermFolder,
        from: &'a str,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        self.change((folder, to.url()), move |store| store.rename(folder, from, to, modes))
    }

    fn rename_directory<'a>(
        &'a self,
        folder: &'a TermFolder,
        from: &'a str,
        to: &'a str,
        modes: &'a Modes,
    ) -> UfsFuture<'a, ()> {
        self.change((folder, to), move |store| store.rename_directory(folder, from, to, modes))
    }

    fn remove<'a>(&'a self, folder: &'a TermFolder, versions: &'a [Expendable]) -> UfsFuture<'a, Vec<Removal>> {
        self.change((folder, folder.store()), move |store| store.remove(folder, versions))
    }

    fn make_dir<'a>(&'a self, folder: &'a TermFolder, url: &'a str, modes: &'a Modes) -> UfsFuture<'a, ()> {
        self.change((folder, url), move |store| store.make_dir(folder, url, modes))
    }

    fn remove_directories<'a>(&'a self, folder: &'a TermFolder, urls: &'a [String]) -> UfsFuture<'a, ()> {
        self.change((folder, folder.store()), move |store| store.remove_directories(folder, urls))
    }

    fn prune<'a>(&'a self, folder: &'a TermFolder, url: &'a str) -> UfsFuture<'a, ()> {
        self.change((folder, url), move |store| store.prune(folder, url))
    }

    fn set_attributes<'a>(
        &'a self,
        folder: &'a TermFolder,
        object: &'a UfsRef,
        wanted: &'a Attributes,
    ) -> UfsFuture<'a, UfsEntry> {
        self.change((folder, &object.url), move |store| store.set_attributes(folder, object, wanted))
    }
}
