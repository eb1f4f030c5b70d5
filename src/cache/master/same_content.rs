//! Tells whether an object of a local store still has the content of a file, although its fingerprint has changed.
//!
//! A copy of the store, a `chmod` or a new hard link changes a fingerprint. So does another content of the same length and time. Only the
//! bytes tell those apart, and the cache can compare only the bytes that its workers hold.

use super::persist::{read, step};
use super::service::Service;
use super::term::Term;
use crate::ufs::local::version::{has_change_time, is_same_file, is_version, looks_alike};
use crate::ufs::{UfsEntry, writable};
use crate::wire::{FsResult, InodeId, MountOptions, UfsRef};

/// The bytes of one read from a worker and from the store.
const CHUNK: u64 = 1 << 20;

/// How an object compares with the version that the journal knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Likeness {
    Same,
    /// It has the same length and time, and all bytes that could be compared. Somebody may have read the others.
    Uncertain,
    Different,
}

impl Service {
    /// Compares the object that was `found` at the place of a stored file.
    pub(super) async fn likeness(
        &self,
        term: &Term,
        file: InodeId,
        known: &UfsRef,
        found: &UfsEntry,
    ) -> FsResult<Likeness> {
        if !found.dir && is_version(&known.fingerprint, &found.fingerprint) {
            return Ok(Likeness::Same);
        }
        if found.dir || writable::local_path(&known.url).is_none() {
            return Ok(Likeness::Different);
        }

        if self.ufs.is_own_change(&known.url, &known.fingerprint, &found.fingerprint) {
            return Ok(Likeness::Same);
        }

        let is_copy = !is_same_file(&known.fingerprint, &found.fingerprint);
        let may_be_same = self.replica.read(|state, _| {
            looks_alike(&known.fingerprint, &found.fingerprint)
                && state.attributes(file).link == found.attributes.link
                && !(is_copy && term.holds.is_another_file(state, found))
        });
        if !may_be_same {
            return Ok(Likeness::Different);
        }

        let object = UfsRef { url: known.url.clone(), fingerprint: found.fingerprint.clone() };
        let likeness = Box::pin(self.compare_cached(term, file, &object)).await?;
        if likeness != Likeness::Uncertain || !is_copy || !term.holds.is_unconfirmed(file) {
            return Ok(likeness);
        }

        // The whole store may have been copied while no leader ran. The journal of an earlier release names no marker that would tell.
        let is_store_copied = !has_change_time(&known.fingerprint) || step(0, self.ufs.is_new_copy(&known.url)).await?;
        Ok(if is_store_copied { Likeness::Same } else { Likeness::Uncertain })
    }

    /// Ends the time in which a file of a copied store passes for its original by its length and time.
    pub(super) async fn accept_copied_stores(&self) {
        let marked: Vec<String> = self.replica.read(|state, _| {
            let mounts = state.mounts().map(|(_, mount)| mount);
            let marked = mounts.filter(|mount| mount.options.options.contains_key(MountOptions::STORE_MARKER));
            marked.map(|mount| mount.url.clone()).collect()
        });

        for url in marked {
            if let Err(error) = step(0, self.ufs.accept_copy(&url)).await {
                tracing::warn!(%error, "the store still counts as a new copy");
            }
        }
    }

    /// Journals the new fingerprint of a stored file of a local store, if only that has changed.
    pub(super) async fn reconcile(&self, term: &Term, file: InodeId) -> FsResult<()> {
        let known = self.replica.read(|state, _| state.object_of(file).map(|(_, object)| object.clone()));
        let Some(known) = known.filter(|known| writable::local_path(&known.url).is_some()) else { return Ok(()) };
        if !self.mirror(term).await? {
            return Ok(());
        }

        match step(0, self.version(&known.url)).await? {
            Some(found) => self.recognize(term, file, &known, &found).await.map(drop),
            None => Ok(()),
        }
    }

    /// As [`Self::likeness`], and journals the fingerprint of an object that is the same.
    pub(super) async fn recognize(
        &self,
        term: &Term,
        file: InodeId,
        known: &UfsRef,
        found: &UfsEntry,
    ) -> FsResult<Likeness> {
        let likeness = self.likeness(term, file, known, found).await?;
        if likeness == Likeness::Same && known.fingerprint != found.fingerprint {
            self.observe(term, file, &known.fingerprint, found).await?;
        }
        Ok(likeness)
    }

    /// Compares `object` with each block of `file` that a worker holds.
    async fn compare_cached(&self, term: &Term, file: InodeId, object: &UfsRef) -> FsResult<Likeness> {
        let Some((_, blocks)) = self.replica.read(|state, _| state.file(file)) else { return Ok(Likeness::Different) };
        if self.replica.read(|state, _| state.was_cached(file)) {
            // Until safe mode ends, a cached block may lack its location.
            term.past_safe_mode()?;
        }
        let places = term.workers.locations(blocks.iter().map(|(block, _)| *block));
        let has_all_blocks = places.iter().all(|workers| !workers.is_empty());

        let mut channels = term.uploads.channels();
        let mut start = 0;
        for ((block, length), places) in blocks.into_iter().zip(places) {
            // A large file can take several rounds, and each round goes on where the last one gave up.
            if !places.is_empty() && !term.holds.was_found_equal(&object.fingerprint, block) {
                for offset in (0..length).step_by(CHUNK as usize) {
                    let piece = CHUNK.min(length - offset);
                    let cached = read(&mut channels, &places, (block, offset, piece)).await?;
                    let stored = step(piece, self.ufs.read(&object.url, &object.fingerprint, start + offset, piece));

                    if cached != stored.await? {
                        return Ok(Likeness::Different);
                    }
                }
                term.holds.note_equal(&object.fingerprint, block);
            }
            start += length;
        }

        term.uploads.keep_channels(channels);
        Ok(if has_all_blocks { Likeness::Same } else { Likeness::Uncertain })
    }
}
