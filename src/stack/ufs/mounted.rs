//! An under-store whose keys come from the mounts of the namespace.
//!
//! The masters hold the options of mounts; whoever needs them asks when a URL is met that no known mount covers, and once
//! more when a known one fails, for its keys may have been changed. An upload always asks first.

use std::sync::Arc;

use bytes::Bytes;

use super::{Dated, UfsEntry, UfsError, UfsFuture, UfsResult, UfsWriter, UnderStore};
use crate::stack::wire::MountInfo;

/// Knows the mounts, secret options included.
pub trait MountSource: Send + Sync {
    /// All of them, as they are now.
    fn mounts(&self) -> UfsFuture<'_, Vec<MountInfo>>;
}

/// An under-store and who knows its keys.
pub struct Mounted {
    store: Arc<dyn UnderStore>,
    source: Arc<dyn MountSource>,
}

impl Mounted {
    /// `store`, with the mounts of `source`.
    pub fn new(store: Arc<dyn UnderStore>, source: Arc<dyn MountSource>) -> Self {
        Self { store, source }
    }

    /// Gives whether something is known now that was not.
    async fn refresh(&self) -> UfsResult<bool> {
        let mounts = self.source.mounts().await?;
        Ok(self.store.learn(&mounts))
    }

    /// A writer keeps the keys that it begins with, and its failures do not pass through here.
    async fn begin<'a, T>(&'a self, create: impl FnOnce() -> UfsFuture<'a, T>) -> UfsResult<T> {
        self.refresh().await?;
        create().await
    }

    /// Calls the store, with the mounts known; once more if it fails and the mounts are others by now.
    async fn call<'a, T>(&'a self, url: &'a str, call: impl Fn() -> UfsFuture<'a, T>) -> UfsResult<T> {
        if !self.store.knows(url) {
            self.refresh().await?;
            return call().await;
        }
        match call().await {
            Err(error) if self.store.needs_mounts(url) && may_be_keys(&error) && self.refresh().await? => call().await,
            done => done,
        }
    }
}

/// Whether other options of the mount may help.
fn may_be_keys(error: &UfsError) -> bool {
    !matches!(error, UfsError::NotFound(_) | UfsError::Changed(_))
}

impl UnderStore for Mounted {
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(self.call(dir, move || self.store.list(dir)))
    }

    fn list_dated<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(self.call(dir, move || self.store.list_dated(dir)))
    }

    fn probe<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(dir, move || self.store.probe(dir)))
    }

    fn create_sized<'a>(&'a self, url: &'a str, length: u64) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(self.begin(move || self.store.create_sized(url, length)))
    }

    fn create_like<'a>(&'a self, url: &'a str, length: u64, like: &'a str) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(self.begin(move || self.store.create_like(url, length, like)))
    }

    fn admit<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.admit(url)))
    }

    fn make_dir<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.make_dir(url)))
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        Box::pin(self.call(url, move || self.store.stat(url)))
    }

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        Box::pin(self.call(url, move || self.store.read(url, fingerprint, offset, length)))
    }

    fn create<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(self.begin(move || self.store.create(url)))
    }

    fn delete<'a>(&'a self, url: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        Box::pin(self.call(url, move || self.store.delete(url, dir)))
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        Box::pin(self.call(to, move || self.store.rename(from, to, dir)))
    }

    fn copy<'a>(&'a self, from: &'a str, to: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        Box::pin(self.call(to, move || self.store.copy(from, to, dir)))
    }
}
