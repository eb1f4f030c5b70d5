//! Drops the files and directories that a new listing lacks, because another program has removed them from the under-store.
//!
//! A restore brings back files that the store has lost too, and the cache may hold their last copy. So a cached file that this leader has
//! never found in the store stays under its hold, unless an operator asks for a repair.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};

use super::loading::Trust;
use super::service::Service;
use super::state::{Command, Part, Unloaded};
use super::term::Term;
use crate::ufs::{Dated, REQUESTS_AT_ONCE, UfsEntry, UfsError, child_url, writable};
use crate::wire::{FileInfo, FsResult, InodeId, UfsRef};

/// Inodes in one journal entry.
const DROPPED_MAX: usize = 5000;

impl Service {
    /// Drops what `dir` shows beyond its new listing. The caller has locked the path.
    pub(super) async fn drop_vanished(
        &self,
        term: &Term,
        dir: &Unloaded,
        listed: &[Dated],
        trust: Trust,
    ) -> FsResult<()> {
        let listed: BTreeMap<&str, &UfsEntry> = listed.iter().map(|(entry, _)| (entry.name.as_str(), entry)).collect();

        let mut dropped = Vec::new();
        for shown in self.replica.read(|state, _| state.list(&dir.dir)).unwrap_or_default() {
            // The listing itself replaces a file by an entry of any kind.
            let successor = listed.get(shown.name.as_str()).copied();
            if successor.is_none_or(|entry| shown.dir && !entry.dir) {
                dropped.extend(self.vanished_at(term, dir, &shown, successor, trust).await?);
            }
        }

        if !dropped.is_empty() && self.mirror(term).await? {
            tracing::info!(dir.dir, count = dropped.len(), "removed from the under-store");
            for inodes in dropped.chunks(DROPPED_MAX) {
                self.journal(term, Command::Part(Part::Drop(inodes.to_vec()))).await?.result?;
            }
        }
        Ok(())
    }

    /// The inodes at and below an entry of `dir` that can go. A listing may be out of date, so each object is asked for by its name.
    async fn vanished_at(
        &self,
        term: &Term,
        dir: &Unloaded,
        shown: &FileInfo,
        successor: Option<&UfsEntry>,
        trust: Trust,
    ) -> FsResult<Vec<InodeId>> {
        let path = format!("{}/{}", dir.dir.trim_end_matches('/'), shown.name);
        if self.replica.read(|state, _| state.holds_mount(&path)) || !shown.dir && shown.ufs.is_none() {
            return Ok(Vec::new());
        }
        if shown.dir && !self.is_gone(&child_url(&dir.url, &shown.name, true)?).await? {
            return Ok(Vec::new());
        }

        let mut files = self.replica.read(|state, _| state.stored_files(&path));
        let may_be_last_copy =
            |file| term.holds.is_unconfirmed(file) && self.replica.read(|state, _| state.was_cached(file));
        files.retain(|(file, _)| trust == Trust::Store || !may_be_last_copy(*file));

        // A link in place of a directory may still lead to its files.
        let is_link = successor.is_some_and(|entry| entry.attributes.link.is_some());
        let check = |(file, object): (InodeId, UfsRef)| async move {
            FsResult::Ok((is_link || self.is_gone(&object.url).await?).then_some(file))
        };
        let gone: Vec<Option<InodeId>> =
            stream::iter(files).map(check).buffered(REQUESTS_AT_ONCE).try_collect().await?;

        let gone: BTreeSet<InodeId> = gone.into_iter().flatten().collect();
        Ok(self.replica.read(|state, _| state.emptied_by(&path, &gone)))
    }

    /// Whether the store has no file at `url`, or no directory if that ends with a slash.
    async fn is_gone(&self, url: &str) -> FsResult<bool> {
        match self.in_time(async { Ok(self.version(url).await) }).await? {
            Ok(None) => Ok(true),
            Ok(Some(found)) => Ok(writable::local_path(url).is_some() && found.dir != url.ends_with('/')),
            Err(error @ UfsError::Unavailable { .. }) => Err(error.into()),
            Err(_) => Ok(false),
        }
    }
}
