//! `fs persist` of a file that the journal counts as stored, and that its under-store lacks: writes it there again from the workers.
//!
//! Another object at its place is a conflict, as for any upload of an earlier term: both contents are kept, and the later one keeps the
//! name. Afterwards the namespace has the object of that name, as if a listing had found it.

use super::conflicts::{Digester, Uploaded};
use super::jobs::Job;
use super::persist::{CHUNK, read, step};
use super::service::Service;
use super::state::{Digest, Outcome, Reply};
use super::term::Term;
use crate::path_locks::Mode;
use crate::ufs::{Target, Temporary, UfsWriter};
use crate::wire::{BlockId, FileInfo, FsError, FsResult, UfsRef};

impl Service {
    /// Stores the file at `path` again if it is missing. The work goes on if the client stops waiting.
    pub(super) async fn rescue(&self, term: &Term, path: String) -> FsResult<()> {
        let turn = term.paths.lock(&path, Mode::Exclusive).await;
        term.jobs.run(Job::Rescue(path), turn).await?.result.map(drop)
    }

    /// The job of [`Self::rescue`].
    pub(super) async fn store_again(&self, term: &Term, path: &str) -> FsResult<Reply> {
        let (file, blocks) = self.replica.read(|state, _| state.blocks(path))?;

        // An earlier attempt may have stored it.
        if let Some(known) = file.ufs.as_ref().filter(|_| term.holds.lack_of(file.id).is_some()) {
            term.uploads.begin(file.id, blocks.iter().map(|(block, _)| *block).collect());
            let stored = self.store_blocks(term, path, &file, known, &blocks).await;
            term.workers.free(&term.uploads.end(file.id));
            // The sweep then removes the temporary object.
            stored.inspect_err(|_| term.uploads.give_up())?;

            self.mirrors_store(term, &known.url).await?;
            let found = step(0, self.ufs.stat(&known.url)).await?;
            if found.fingerprint != known.fingerprint {
                self.take_version(term, path, &file, found).await?;
            }
            term.holds.lift(file.id);
            tracing::info!(path, "stored again");
        }

        let index = self.replica.read(|_, index| index);
        Ok(Reply { index, result: Ok(Outcome::Done), freed: Vec::new() })
    }

    async fn store_blocks(
        &self,
        term: &Term,
        path: &str,
        file: &FileInfo,
        known: &UfsRef,
        blocks: &[(BlockId, u64)],
    ) -> FsResult<()> {
        let temporary = self.replica.read(|state, _| state.temporary_of(path, file.id));
        let temporary = temporary.ok_or_else(|| FsError::Invalid("it has no writable under-store".into()))?;
        let temporary = &Temporary::new(&temporary)?;

        let digest = match self.upload_link(term, file.id, temporary).await? {
            Some(digest) => digest,
            None => self.upload_blocks(term, temporary, file.length, blocks).await?,
        };
        self.confirm(term).await?;
        self.place_again(term, path, file, &known.url, &Uploaded { file: file.id, temporary, digest }).await
    }

    async fn upload_blocks(
        &self,
        term: &Term,
        upload: &Temporary,
        length: u64,
        blocks: &[(BlockId, u64)],
    ) -> FsResult<Digest> {
        term.past_safe_mode()?;
        if term.workers.locations(blocks.iter().map(|(block, _)| *block)).iter().any(Vec::is_empty) {
            return Err(FsError::Invalid("the workers lack some of its blocks".into()));
        }

        let open = self.open_store(term, upload.url()).await?;
        let mut writer = step(0, open.store.create(&open.folder, upload, length, None)).await?;
        let written = copy_blocks(term, blocks, &mut *writer).await;
        if written.is_err() {
            let _swept_later = step(0, writer.abort()).await;
        }
        written
    }

    /// Moves the whole temporary object to `url`, the place of the file, or beside it.
    async fn place_again(
        &self,
        term: &Term,
        path: &str,
        file: &FileInfo,
        url: &str,
        uploaded: &Uploaded<'_>,
    ) -> FsResult<()> {
        let digest = uploaded.digest;
        let modes = self.replica.read(|state, _| state.modes(path));

        let place = match step(0, self.dated(url)).await? {
            None => {
                self.clear_parents(term, url).await?;
                Target::Free(url.into())
            }
            Some(found) => {
                let object = &found.0;
                let may_be_equal = !object.dir && object.length == digest.length;
                if may_be_equal && self.digest_of(url, object).await? == digest {
                    self.make_durable(url).await?;
                    return self.discard(term, uploaded.temporary).await;
                }
                if object.dir || !self.is_older(&found, file) {
                    return self.land_beside(term, uploaded, url, &modes).await;
                }
                Target::Over(self.keep_copy(term, url, object).await?)
            }
        };

        let open = self.open_store(term, url).await?;
        step(digest.length, open.store.land(&open.folder, uploaded.temporary, &place, &modes)).await.map(drop)
    }
}

/// Reads the blocks from their workers into `writer`, and closes it.
async fn copy_blocks(term: &Term, blocks: &[(BlockId, u64)], writer: &mut dyn UfsWriter) -> FsResult<Digest> {
    let places = term.workers.locations(blocks.iter().map(|(block, _)| *block));
    let mut channels = term.uploads.channels();
    let mut digester = Digester::new();

    for ((block, length), places) in blocks.iter().zip(places) {
        for offset in (0..*length).step_by(CHUNK as usize) {
            let bytes = read(&mut channels, &places, (*block, offset, CHUNK.min(length - offset))).await?;
            digester.add(&bytes);
            step(CHUNK, writer.write(bytes)).await?;
        }
    }

    let digest = digester.finish();
    let object = step(digest.length, writer.close()).await?;
    if object.length != digest.length {
        return Err(FsError::Io(format!("the under-store took {} of {} bytes", object.length, digest.length)));
    }
    Ok(digest)
}
