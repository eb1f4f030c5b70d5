//! Fills directories from their under-store when somebody first looks into them.
//!
//! The leader lists, journals what it found, and only then answers, so that all masters know the same files. One directory
//! is listed by one job at a time; other requests wait and find it loaded.

use stormglass_planted::Bug;
use stormglass_planted::sometimes;

use super::hidden::{hidden_by_namespace, take_objects_behind_directories};
use super::jobs::Job;
use super::same_content::Likeness;
use super::service::Service;
use super::state::{Command, PERSISTENCE_DIR, Part, Reply, UfsEntry, UfsListing, Unloaded};
use super::term::Term;
use crate::path_locks::Mode;
use crate::rt::time::{Duration, timeout};
use crate::ufs::local::version::is_version;
use crate::ufs::{self, writable};
use crate::wire::master::{HiddenEntry, Obstacle};
use crate::wire::{FileInfo, FsError, FsResult, UfsRef};

/// Directories on one path that are loaded for one request, at most.
const DEPTH_MAX: usize = 256;
/// Entries of a listing in one journal entry: some 200 KB, and 2 MB with the longest names.
const LISTING_MAX: usize = 1500;
/// How long an open waits to learn whether an object was replaced.
const REVALIDATE_WITHIN: Duration = Duration::from_secs(1);
/// Bytes of a link's target that count as one more entry of a listing.
const TARGET_BYTES_PER_ENTRY: usize = 512;

/// Who is right if a reload finds that the cache may hold the last copy of a file, or is waiting for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    /// The file stays.
    Cache,
    /// An operator has asked for a repair, and the namespace follows the store.
    Store,
}

impl Service {
    /// Metadata sync: revalidates a file once its mount's interval has passed. Differs: directories are listed again only by [`Self::reload`].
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
        let Some(known) = &file.ufs else { return Ok(()) };
        let replacement = || async {
            let found = timeout(REVALIDATE_WITHIN, self.ufs.stat(&known.url)).await.ok()?.ok()?;
            (!is_version(&known.fingerprint, &found.fingerprint)).then_some(found)
        };
        if replacement().await.is_none() {
            return Ok(());
        }
        // A rename of our own replaces the object before it is journaled: wait for it, and ask again.
        let _turn = term.paths.lock(path, Mode::Exclusive).await;
        let mirrors = self.mirrors_store(term, &known.url).await?;
        let Some(found) = replacement().await else { return Ok(()) };
        if mirrors && self.recognize(term, file.id, known, &found).await? == Likeness::Same {
            return Ok(());
        }
        self.take_version(term, path, file, found).await
    }

    /// Puts the object that was `found` at the place of a stored file into the namespace. The caller has locked the path.
    pub(super) async fn take_version(
        &self,
        term: &Term,
        path: &str,
        file: &FileInfo,
        found: ufs::UfsEntry,
    ) -> FsResult<()> {
        let Some((dir, _)) = path.rsplit_once('/') else { return Ok(()) };
        let dir = if dir.is_empty() { "/" } else { dir };
        if self.replica.read(|state, _| state.stat(path)).as_ref() == Ok(file) {
            self.adopt(term, dir).await?;
            self.upgrade_for_attributes(term, dir).await?;
        }
        let (now, parent) = self.replica.read(|state, _| (state.stat(path), state.stat(dir)));
        let Some(parent) = parent.ok().and_then(|parent| parent.ufs).filter(|_| now.as_ref() == Ok(file)) else {
            return Ok(());
        };
        tracing::info!(path, "replaced in the under-store");
        let found = ufs::UfsEntry { name: file.name.clone(), ..found };
        let entry = self.listing_entry(&Unloaded { dir: dir.into(), url: parent.url }, vec![(found, None)], true)?;
        self.journal(term, entry).await.map(drop)
    }

    /// Whether the store of `url` has modes and links, and the namespace follows them. It has to be asked before the store is.
    pub(super) async fn mirrors_store(&self, term: &Term, url: &str) -> FsResult<bool> {
        Ok(writable::local_path(url).is_some() && self.mirror(term).await?)
    }

    /// Ties the directories down to `dir` that were made through the cache to their URLs, so that a listing can be journaled for it.
    pub(super) async fn adopt(&self, term: &Term, dir: &str) -> FsResult<()> {
        for (parent, name) in self.replica.read(|state, _| state.unlisted_down_to(dir)) {
            let own = Unloaded {
                dir: format!("{}/{name}", parent.dir.trim_end_matches('/')),
                url: ufs::child_url(&parent.url, &name, true)?,
            };
            if self.replica.read(|state, _| state.guards_uploads()) {
                self.journal(term, Command::Part(Part::Adopt(own.dir))).await?;
                continue;
            }

            // Older masters need two entries. Between them it looks unlisted, and stays so if the leader fails.
            let _turn = term.load_lock(&own.dir).exclusive().await;
            let entry = ufs::UfsEntry { name, dir: true, ..ufs::UfsEntry::default() };
            self.journal(term, Command::Part(Part::Listing(self.listing(&parent, vec![(entry, None)])?))).await?;
            // It counted as listed before.
            self.journal(term, Command::LoadUfs(self.listing(&own, Vec::new())?)).await?;
        }
        Ok(())
    }

    /// A file that is replaced from outside keeps its mode and owner from protocol version 2 on. Only a writable mount has any.
    async fn upgrade_for_attributes(&self, term: &Term, dir: &str) -> FsResult<()> {
        if self.replica.read(|state, _| state.goes_through(dir)) {
            self.upgrade(term).await?;
        }
        Ok(())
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
        let turn = term.load_lock(&unloaded.dir).exclusive().await;
        if self.replica.read(|state, _| state.unloaded(path, listing))?.as_ref() != Some(&unloaded) {
            return Ok(());
        }
        term.jobs.run(Job::Load(unloaded), turn).await?.result.map(drop)
    }

    /// Lists a directory again: what was added, replaced or removed from outside becomes known.
    pub(super) async fn reload(&self, term: &Term, path: &str, trust: Trust) -> FsResult<()> {
        let asked = self.replica.read(|_, index| index);
        // A first listing drops nothing, and a directory that clients have made can have files before it.
        let needs_second_listing = self
            .replica
            .read(|state, _| matches!(state.unloaded(path, true), Ok(Some(_))) && !state.stored_files(path).is_empty());
        self.loaded(term, path, true).await?;
        self.require_no_intent(path)?;
        // No rename or delete may come between the listing and its journal entry.
        let turn = term.paths.lock(path, Mode::Exclusive).await;
        self.adopt(term, path).await?;
        self.upgrade_for_attributes(term, path).await?;
        let dir = self.replica.read(|state, _| state.stat(path))?;
        let is_settled = !needs_second_listing && self.stranded(term, path).is_empty();
        match dir.ufs {
            _ if !dir.dir => Err(FsError::NotADirectory(path.into())),
            // A listing ended while this request waited: an earlier attempt of it, or the first listing.
            _ if term.listed_since(dir.id, asked) && is_settled => Ok(()),
            Some(UfsRef { url, .. }) => {
                term.jobs.run(Job::Reload(Unloaded { dir: path.into(), url }, trust), turn).await?.result.map(drop)
            }
            None => Err(FsError::Invalid(format!("{path} lies on no under-store"))),
        }
    }

    /// Lists a directory and journals what it holds. A reload has a `trust`.
    pub(super) async fn list(&self, term: &Term, unloaded: Unloaded, trust: Option<Trust>) -> FsResult<Reply> {
        let again = trust.is_some();
        let mirrors = self.mirrors_store(term, &unloaded.url).await?;
        let found = timeout(self.config.ufs_timeout, self.ufs.list_dated_with_hidden(&unloaded.url)).await;
        sometimes!(!matches!(found, Ok(Ok(_))), ListingFailed);
        let found = match found {
            Err(_) | Ok(Err(_)) if Bug::ListingErrorIsEmpty.is_planted() => Vec::new(),
            Ok(found) => found?,
            Err(_) => return Err(FsError::Unavailable(format!("{} does not answer", unloaded.url))),
        };
        let mut found = Box::pin(self.confirmed(term, &unloaded, again, found)).await?;
        let mut hidden = take_objects_behind_directories(&mut found);

        // The listing may be of the place that the directory has just left.
        if self.is_moving(&unloaded.dir) {
            return Err(FsError::Unavailable(format!("{} is being renamed", unloaded.dir)));
        }
        if !mirrors {
            let links = found.extract_if(.., |(entry, _)| entry.attributes.link.is_some());
            hidden.extend(links.map(|(link, _)| HiddenEntry {
                name: link.name,
                is_dir: false,
                behind: Obstacle::Kind,
            }));
        }
        Box::pin(self.recognize_listed(term, &unloaded, &mut found)).await?;

        let mut waiting = Vec::new();
        if let Some(trust) = trust {
            waiting = self.recover_listed(term, &unloaded, &found, trust).await?;
            Box::pin(self.drop_vanished(term, &unloaded, &found, trust)).await?;
            Box::pin(self.observe_directory(term, &unloaded.dir)).await?;

            let names = found.iter().map(|(entry, _)| entry.name.clone()).collect();
            self.doubt_unlisted(term, &unloaded.dir, &names);
        }

        hidden.extend(self.replica.read(|state, _| hidden_by_namespace(state, &unloaded, &found)));
        waiting.retain(|entry| !hidden.contains(entry));
        hidden.extend(waiting);

        let reply = self.journal_listing(term, &unloaded, found).await?;
        if let Ok(dir) = self.replica.read(|state, _| state.stat(&unloaded.dir)) {
            term.listed(dir.id, reply.index);
            term.hidden.note(dir.id, hidden);
            crate::base::lock(&term.found_dirs).remove(&dir.id);
        }
        Ok(reply)
    }

    /// Keeps a listing of a local store from replacing the files that only have another fingerprint.
    async fn recognize_listed(&self, term: &Term, dir: &Unloaded, listed: &mut [ufs::Dated]) -> FsResult<()> {
        if writable::local_path(&dir.url).is_none() {
            return Ok(());
        }

        for (entry, _) in listed {
            let path = format!("{}/{}", dir.dir.trim_end_matches('/'), entry.name);
            let Ok(FileInfo { id, dir: false, ufs: Some(known), .. }) = self.replica.read(|state, _| state.stat(&path))
            else {
                continue;
            };
            self.recognize(term, id, &known, entry).await?;

            // Below protocol version 5, a file keeps its fingerprint of an earlier release.
            if !self.replica.read(|state, _| state.mirrors()) && is_version(&known.fingerprint, &entry.fingerprint) {
                entry.fingerprint = known.fingerprint;
            }
        }
        Ok(())
    }

    /// Returns the reply to the last of its entries.
    async fn journal_listing(&self, term: &Term, dir: &Unloaded, found: Vec<ufs::Dated>) -> FsResult<Reply> {
        let mut part = Vec::new();
        let mut weight = 0;
        for dated in found {
            if weight >= LISTING_MAX {
                self.journal(term, self.listing_entry(dir, std::mem::take(&mut part), false)?).await?.result?;
                weight = 0;
            }
            weight += 1 + dated.0.attributes.link.as_ref().map_or(0, |target| target.len() / TARGET_BYTES_PER_ENTRY);
            part.push(dated);
        }
        self.journal(term, self.listing_entry(dir, part, true)?).await
    }

    /// The journal entry for a part of a listing.
    fn listing_entry(&self, dir: &Unloaded, found: Vec<ufs::Dated>, last: bool) -> FsResult<Command> {
        let mirrors = writable::local_path(&dir.url).is_some() && self.replica.read(|state, _| state.mirrors());
        let has_attributes = mirrors && self.directories_keep_attributes();
        let attributes = if has_attributes { self.listed_attributes(&dir.dir, &found) } else { Default::default() };
        let listing = self.listing(dir, found)?;

        Ok(match (attributes.is_empty(), last) {
            (false, _) => Command::Part(Part::AttributedListing { listing, attributes, last }),
            (true, false) => Command::Part(Part::Listing(listing)),
            (true, true) => Command::LoadUfs(listing),
        })
    }

    pub(super) fn listing(&self, unloaded: &Unloaded, found: Vec<ufs::Dated>) -> FsResult<UfsListing> {
        let found = found.into_iter().filter(|(entry, _)| entry.name != PERSISTENCE_DIR);
        let entries = found.map(|(ufs::UfsEntry { name, dir, length, fingerprint, .. }, mtime_ms)| {
            let url = ufs::child_url(&unloaded.url, &name, dir)?;
            Ok(UfsEntry { name, dir, length, ufs: UfsRef { url, fingerprint }, mtime_ms })
        });
        let entries = entries.collect::<FsResult<_>>()?;
        let Unloaded { dir, url } = unloaded.clone();
        Ok(UfsListing { dir, url, wall_ms: super::service::wall_ms(), block_size: self.config.ufs_block_size, entries })
    }
}
