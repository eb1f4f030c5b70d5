//! Files that cannot be read from the workers, although the under-store has an object of their name. A restore leaves such files.
//!
//! Rule: a file gives way to another content only when no worker is expected to bring its blocks back. Unless an operator asks for a
//! repair, every disk that could hold the blocks must have been reported. Without `loadMetadata`, the object must also be newer.

use super::loading::Trust;
use super::persist::step;
use super::service::Service;
use super::state::{Command, Replaceable, Unloaded};
use super::term::Term;
use crate::base::lock;
use crate::path_locks::Mode;
use crate::ufs::{Dated, child_url};
use crate::wire::master::{HiddenEntry, Obstacle, is_staged};
use crate::wire::{BlockId, FileInfo, FsError, FsResult, InodeId};

/// Why a file is looked at.
#[derive(Clone, Copy, PartialEq)]
enum Occasion {
    /// Its upload has failed, or a client opens it.
    Use,
    Reload(Trust),
}

impl Service {
    /// Makes a pending file whose blocks are gone readable from its object, if that is not older. Returns whether it is pending no more.
    pub(super) async fn recover_pending(&self, term: &Term, file: InodeId) -> FsResult<bool> {
        let pending = || {
            let wanted = self.replica.read(|state, _| state.wanted_file(file))?;
            let info = self.replica.read(|state, _| state.stat(&state.path_of(file))).ok()?;
            Some((wanted.target, info))
        };
        let Some((url, info)) = pending() else { return Ok(false) };
        if !term.inherited(&info) || !self.is_lost(term, &info, &self.missing_blocks(term, file)) {
            return Ok(false);
        }

        let path = self.replica.read(|state, _| state.path_of(file));
        let _turn = term.paths.lock(&path, Mode::Exclusive).await;
        if pending().is_none_or(|(now, _)| now != url) {
            return Ok(false);
        }

        match step(0, self.dated(&url)).await? {
            Some(found) => self.take_object(term, &info, &url, &found, Occasion::Use).await,
            None => Ok(false),
        }
    }

    /// The files in `dir` that wait for their upload and lack a block, and those that a writer of an earlier term did not close.
    pub(super) fn stranded(&self, term: &Term, dir: &str) -> Vec<FileInfo> {
        let mut files = self.replica.read(|state, _| state.list(dir).unwrap_or_default());
        files.retain(|file| {
            if file.dir || file.ufs.is_some() || is_staged(&file.name) {
                return false;
            }
            if file.completed {
                return !self.missing_blocks(term, file.id).is_empty();
            }
            term.inherited(file) && self.replica.read(|state, _| state.goes_through(dir) && !state.is_link(file.id))
        });
        files
    }

    /// Gives the stranded files of `dir` the objects that its listing has found. The caller has locked the directory.
    ///
    /// Returns the objects that stay hidden behind a file whose blocks may come back.
    pub(super) async fn recover_listed(
        &self,
        term: &Term,
        dir: &Unloaded,
        listed: &[Dated],
        trust: Trust,
    ) -> FsResult<Vec<HiddenEntry>> {
        let mut hidden = Vec::new();
        for file in self.stranded(term, &dir.dir) {
            let Some(found) = listed.iter().find(|(object, _)| object.name == file.name) else { continue };
            let url = child_url(&dir.url, &file.name, false)?;

            if !file.completed {
                if !self.is_older(found, &file) && self.guard_uploads(term).await? {
                    self.supersede(term, file.id, &url, found).await?;
                }
                continue;
            }

            term.past_safe_mode()?;
            let (live, lost) = term.workers.summaries();
            if live.is_empty() && lost.is_empty() {
                return Err(FsError::Unavailable("no worker has registered yet".into()));
            }
            if !self.take_object(term, &file, &url, found, Occasion::Reload(trust)).await? {
                tracing::warn!(url, "not taken for the file: a worker that is away may have other content");
                hidden.push(HiddenEntry { name: file.name, is_dir: found.0.dir, behind: Obstacle::UnstoredFile });
            }
        }
        Ok(hidden)
    }

    /// Returns whether the file is read from the object from now on.
    async fn take_object(
        &self,
        term: &Term,
        file: &FileInfo,
        url: &str,
        found: &Dated,
        occasion: Occasion,
    ) -> FsResult<bool> {
        let object = &found.0;
        let versions = self.replica.read(|state, _| state.replaceable(file.id, url));

        // Its own upload has landed, and the journal lacks that.
        let mut own = versions.clone();
        own.retain(|version| matches!(version, Replaceable::Sent { file: sent, .. } if *sent == file.id));
        if self.find_among(&own, url, object).await?.is_some() {
            return self.count_as_stored(term, file.id, url, object.fingerprint.clone()).await;
        }

        // The upload takes lost shared blocks from the object of the older version.
        let mut missing = self.missing_blocks(term, file.id);
        let head = self.replica.read(|state, _| state.stored_head(file.id));
        if head.is_some_and(|head| head.fingerprint == object.fingerprint) {
            let needed = self.replica.read(|state, _| state.needed_blocks(file.id));
            missing.retain(|block| needed.contains(block));
        }

        let is_first_version = !self.replica.read(|state, _| state.shadows(file.id));
        let looks_same = is_first_version && object.length == file.length;
        let is_outdated =
            self.find_among(&versions, url, object).await?.is_some() || self.is_older(found, file) && !looks_same;
        let is_destroyed = missing.iter().any(|block| term.workers.is_destroyed(*block));
        let written_ms = self.replica.read(|state, _| state.written_ms(file));
        // A worker may run on an empty directory while its disk is away.
        let has_all_disks = term.workers.has_all_disks_of(written_ms);
        let gives_way = match occasion {
            Occasion::Reload(Trust::Cache) if !has_all_disks && !self.is_from_backup(file) => false,
            Occasion::Reload(_) if is_outdated => is_destroyed,
            Occasion::Reload(_) => self.is_lost(term, file, &missing),
            Occasion::Use => {
                let is_newer =
                    !(is_outdated || self.is_older(found, file) || versions.contains(&Replaceable::Unrecorded));
                is_newer && is_destroyed && has_all_disks
            }
        };
        if !gives_way {
            return Ok(false);
        }

        if self.guard_uploads(term).await? {
            tracing::warn!(url, is_outdated, "no worker has the file's blocks: its object takes its place");
            self.supersede(term, file.id, url, found).await?;
            return Ok(true);
        }
        if occasion == Occasion::Use || object.dir {
            return Ok(false);
        }
        // Older masters lack that entry. With a fingerprint that no object has, the listing replaces the file by the object.
        self.count_as_stored(term, file.id, url, "replaced".into()).await
    }

    async fn count_as_stored(&self, term: &Term, file: InodeId, url: &str, fingerprint: String) -> FsResult<bool> {
        self.make_durable(url).await?;

        self.journal(term, Command::Persisted { file, url: url.into(), fingerprint }).await?.result?;
        term.uploads.settled(file);
        Ok(true)
    }

    /// The blocks of a pending file that no live worker has.
    fn missing_blocks(&self, term: &Term, file: InodeId) -> Vec<BlockId> {
        let Some(wanted) = self.replica.read(|state, _| state.wanted_file(file)) else { return Vec::new() };
        let blocks = || wanted.blocks.iter().map(|(block, _)| *block);

        let places = term.workers.locations(blocks());
        blocks().zip(places).filter(|(_, places)| places.is_empty()).map(|(block, _)| block).collect()
    }

    /// A backup comes without blocks.
    fn is_from_backup(&self, file: &FileInfo) -> bool {
        lock(&self.restored).is_some_and(|index| file.version <= index)
    }

    /// Whether it is no use to wait for one of the file's `missing` blocks.
    fn is_lost(&self, term: &Term, file: &FileInfo, missing: &[BlockId]) -> bool {
        if missing.is_empty() || term.safe_mode() {
            return false;
        }

        let (live, lost) = term.workers.summaries();
        if self.is_from_backup(file) && !live.is_empty() && lost.is_empty() {
            return true;
        }
        missing.iter().any(|block| term.workers.is_gone(*block) || term.workers.is_destroyed(*block))
    }
}
