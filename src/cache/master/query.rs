//! Reads with POSIX attributes, and reads in pages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::backup;
use super::loading::Trust;
use super::service::{Refusal, Service};
use super::state::State;
use super::term::Term;
use crate::base::lock;
use crate::path_locks::within;
use crate::rt::time::{Duration, Instant};
use crate::wire::master::{Described, MasterAnswer, Page, Query};
use crate::wire::{FsError, FsResult, HiddenBytes, InodeId};

/// Entries of one page. With the longest names, URLs and link targets it still fits a frame.
const PAGE_ENTRIES: usize = 800;
/// How long a count of the unstored bytes is used: it reads all blocks.
const COUNT_AGAIN: Duration = Duration::from_secs(1);

impl Service {
    pub(super) async fn query(&self, term: &Term, query: Query) -> Result<(u64, MasterAnswer), Refusal> {
        let page = match query {
            Query::Stat { path } => {
                self.loaded(term, &path, false).await?;
                self.sync(term, &path).await?;
                let page = |(info, attributes)| MasterAnswer::Page(Page::Inode(info, attributes));
                return self.read(|state| state.stat_posix(&path).map(page));
            }
            Query::List { path, after } => {
                self.loaded(term, &path, true).await?;
                let mut rows = self.replica.read(|state, _| state.describe_page(&path, &after, PAGE_ENTRIES + 1))?;
                let more = rows.len() > PAGE_ENTRIES;
                rows.truncate(PAGE_ENTRIES);
                let (rows, attributes): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
                let mut described: Vec<Described> = term.workers.with_cached(rows);
                term.holds.correct(&mut described);
                Page::Entries { entries: described.into_iter().zip(attributes).collect(), more }
            }
            Query::Backup { id, offset } => self.backup_page(term, id, offset).await?,
            Query::Locate { inode } => {
                term.leases.renew(inode);
                self.confirm(term).await?;
                Page::Path(self.replica.read(|state, _| state.locate(inode)))
            }
            Query::Uploads => self.uploads(term),
            Query::Missing { path, after, compare_again } => {
                self.missing_page(term, &path, after, compare_again).await?
            }
            Query::Reload { path } => Box::pin(self.reload_page(term, &path, Trust::Cache)).await?,
            Query::Repair { path } => Box::pin(self.reload_page(term, &path, Trust::Store)).await?,
            Query::CacheOnly { path } => {
                self.confirm(term).await?;
                let stranded = self.stranded_files(term, &path);
                self.replica.read(|state, _| cache_only(state, term, &path, &stranded))?
            }
        };
        Ok((0, MasterAnswer::Page(page)))
    }

    async fn reload_page(&self, term: &Term, path: &str, trust: Trust) -> FsResult<Page> {
        self.reload(term, path, trust).await?;

        let directory = self.replica.read(|state, _| state.stat(path))?;
        let unusable = match &directory.ufs {
            Some(place) => self.in_time(self.ufs.list_unusable(&place.url)).await?,
            None => Vec::new(),
        };
        Ok(term.hidden.page(directory.id, unusable))
    }

    fn uploads(&self, term: &Term) -> Page {
        let mut counted = lock(&term.unstored);
        counted.take_if(|(at, _)| at.elapsed() >= COUNT_AGAIN);
        let count = || {
            (
                Instant::now(),
                self.replica.read(|state, _| state.unstored_bytes(|block| term.holds.may_evict(state, block))),
            )
        };
        let (_, unstored) = *counted.get_or_insert_with(count);
        let wanted: Vec<_> = self
            .replica
            .read(|state, _| state.wanted().take(PAGE_ENTRIES).map(|file| state.needed_blocks(file)).collect());
        let readable = |blocks: Vec<_>| term.workers.locations(blocks.into_iter()).iter().all(|at| !at.is_empty());
        let can_upload = wanted.into_iter().filter(|blocks| !blocks.is_empty()).any(readable);
        let pending = can_upload || term.holds.has_unchecked();
        Page::Uploads { unstored, pending, steps: term.uploads.steps.load(Ordering::Relaxed) }
    }

    /// The term keeps one backup, until its last page is asked for.
    async fn backup_page(&self, term: &Term, mut id: u64, offset: u64) -> Result<Page, FsError> {
        if offset == 0 {
            self.confirm(term).await?;
            let file;
            (id, file) = self.replica.read(|state, index| (index, backup::seal(&state.encode())));
            *lock(&term.backup) = Some((id, Arc::new(file)));
        }
        let mut kept = lock(&term.backup);
        let file = kept.as_ref().filter(|(own, _)| *own == id).map(|(_, file)| file.clone());
        let file = file.ok_or_else(|| FsError::Unknown("backup: another one was begun; try again".into()))?;
        let rest = file.get(offset as usize..).unwrap_or_default();
        if rest.len() <= backup::PART_BYTES {
            *kept = None;
        }
        let bytes = HiddenBytes(rest[..rest.len().min(backup::PART_BYTES)].to_vec());
        Ok(Page::Backup { id, length: file.len() as u64, bytes })
    }

    /// The pending files below `top` that lack a block. No unmount waits for them, but that block's worker may only be away.
    fn stranded_files(&self, term: &Term, top: &str) -> BTreeSet<InodeId> {
        let pending: Vec<_> = self.replica.read(|state, _| {
            let files = state.unstored_files(top).into_iter().flatten();
            files.filter(|file| state.is_wanted(*file)).map(|file| (file, state.needed_blocks(file))).collect()
        });

        // The registry of workers locks the replica too.
        let stranded =
            pending.into_iter().filter(|(_, blocks)| blocks.iter().any(|block| term.workers.is_gone(*block)));
        stranded.map(|(file, _)| file).collect()
    }
}

/// The files and links at and below `top` that are not on their way to an under-store, and may be in the cache alone.
fn cache_only(state: &State, term: &Term, top: &str, stranded: &BTreeSet<InodeId>) -> FsResult<Page> {
    let mut files: BTreeSet<InodeId> = state.unstored_files(top)?.into_iter().collect();
    files.retain(|file| !state.is_wanted(*file) || stranded.contains(file));

    // A file that could not be compared may be missing too.
    let missing = term.holds.missing(None).into_iter().map(|(file, _)| file);
    let held = missing.chain(term.holds.unchecked()).filter(|file| state.was_cached(*file));
    let is_below = |file: &InodeId| state.locate(*file).is_some_and(|own| within(&own, top));
    files.extend(held.chain(state.links()).filter(is_below));

    let first = files.first().and_then(|file| state.locate(*file));
    Ok(Page::Files { count: files.len() as u64, first })
}
