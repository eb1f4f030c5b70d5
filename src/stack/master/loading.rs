//! Fills directories from their under-store when somebody first looks into them.
//!
//! The leader lists, journals what it found, and only then answers, so that all masters know the same files. One directory
//! is listed by one request at a time; the others wait and find it loaded.

use super::service::Service;
use super::state::{Command, PERSISTENCE_DIR, UfsEntry, UfsListing, Unloaded};
use super::term::Term;
use crate::base::planted::{Bug, planted};
use crate::base::sometimes;
use crate::rt::time::{Duration, timeout};
use crate::stack::ufs;
use crate::stack::wire::rpc::FRAME_MAX;
use crate::stack::wire::{FileInfo, FsError, FsResult, UfsRef};

/// Directories on one path that are loaded for one request, at most.
const DEPTH_MAX: usize = 256;
/// A listing longer than this in the journal, in bytes, is refused: a journal entry must fit a frame.
const LISTING_MAX: usize = FRAME_MAX / 2;

/// How long an open waits to learn whether an object was replaced.
const REVALIDATE_WITHIN: Duration = Duration::from_secs(1);

impl Service {
    /// Metadata sync: revalidates a file once its mount's interval has passed. Differs: directories are not listed again.
    pub(super) async fn sync(&self, term: &Term, path: &str) -> FsResult<()> {
        match self.replica.read(|state, _| Some((state.sync_interval(path)?, state.stat(path).ok()?))) {
            Some((interval, file)) if !file.dir && term.sync_is_due(file.id, interval) => {
                self.revalidate(term, path, &file).await
            }
            _ => Ok(()),
        }
    }

    /// Gives `file` a new inode if its object was replaced from outside: uncached blocks of the old version can never be read
    /// again. An under-store that does not answer changes nothing.
    pub(super) async fn revalidate(&self, term: &Term, path: &str, file: &FileInfo) -> FsResult<()> {
        let (Some(known), Some((dir, _))) = (&file.ufs, path.rsplit_once('/')) else { return Ok(()) };
        let replacement = || async {
            let found = timeout(REVALIDATE_WITHIN, self.ufs.stat(&known.url)).await.ok()?.ok()?;
            (found.fingerprint != known.fingerprint).then_some(found)
        };
        if replacement().await.is_none() {
            return Ok(());
        }
        // A rename of our own replaces the object before it is journaled: wait for it, and ask again.
        let _turn = term.through.lock().await;
        let Some(found) = replacement().await else { return Ok(()) };
        let dir = if dir.is_empty() { "/" } else { dir };
        let (now, parent) = self.replica.read(|state, _| (state.stat(path), state.stat(dir)));
        let Some(parent) = parent.ok().and_then(|parent| parent.ufs).filter(|_| now.as_ref() == Ok(file)) else {
            return Ok(());
        };
        tracing::info!(path, "replaced in the under-store");
        let found = ufs::UfsEntry { name: file.name.clone(), ..found };
        let listing = self.listing(Unloaded { dir: dir.into(), url: parent.url }, vec![found])?;
        self.journal(term, Command::LoadUfs(listing)).await.map(drop)
    }

    /// Loads what has to be known before `path` (or, if `listing`, its entries) can be judged. After it a read of the
    /// state may be answered; it will find again what is wrong with the path, and tell it with the index.
    pub(super) async fn loaded(&self, term: &Term, path: &str, listing: bool) -> FsResult<()> {
        for _ in 0..DEPTH_MAX {
            self.confirm(term).await?;
            match self.replica.read(|state, _| state.unloaded(path, listing)) {
                Ok(None) | Err(_) => return Ok(()),
                Ok(Some(unloaded)) => self.load(term, path, listing, unloaded).await?,
            }
        }
        Err(FsError::Invalid(format!("{path} is too deep")))
    }

    async fn load(&self, term: &Term, path: &str, listing: bool, unloaded: Unloaded) -> FsResult<()> {
        let turn = term.load_lock(&unloaded.dir);
        let _turn = turn.lock().await;
        if self.replica.read(|state, _| state.unloaded(path, listing))?.as_ref() != Some(&unloaded) {
            return Ok(());
        }
        let found = timeout(self.config.ufs_timeout, self.ufs.list(&unloaded.url)).await;
        sometimes!(!matches!(found, Ok(Ok(_))), ListingFailed);
        let found = match found {
            Err(_) | Ok(Err(_)) if planted(Bug::ListingErrorIsEmpty) => Vec::new(),
            Ok(found) => found?,
            Err(_) => return Err(FsError::Unavailable(format!("{} does not answer", unloaded.url))),
        };
        let listing = self.listing(unloaded, found)?;
        self.journal(term, Command::LoadUfs(listing)).await?.result.map(|_| ())
    }

    fn listing(&self, unloaded: Unloaded, found: Vec<ufs::UfsEntry>) -> FsResult<UfsListing> {
        let found = found.into_iter().filter(|entry| entry.name != PERSISTENCE_DIR);
        let entries = found.map(|entry| {
            let ufs::UfsEntry { name, dir, length, fingerprint } = entry;
            let url = ufs::child_url(&unloaded.url, &name, dir)?;
            Ok(UfsEntry { name, dir, length, ufs: UfsRef { url, fingerprint }, mtime_ms: None })
        });
        let entries: Vec<UfsEntry> = entries.collect::<FsResult<_>>()?;
        let bytes: usize = entries.iter().map(|e| e.name.len() + e.ufs.url.len() + e.ufs.fingerprint.len() + 32).sum();
        if bytes > LISTING_MAX {
            return Err(FsError::Invalid(format!("{} has too many entries: {}", unloaded.url, entries.len())));
        }
        let Unloaded { dir, url } = unloaded;
        Ok(UfsListing { dir, url, wall_ms: super::service::wall_ms(), block_size: self.config.ufs_block_size, entries })
    }
}
