//! Writes files to the under-stores of writable mounts.
//!
//! The leader looks every second for files that are wanted ([`super::state::Wanted`]), reads them from the workers, writes
//! each under a temporary name, renames it into place and journals that it is there. A small new file goes to a bucket in
//! one conditional PUT instead. What fails is tried again, after 1 s at first and 1 h at last. The renaming into place locks the file's path, so that a file that is removed or renamed meanwhile does not
//! come back under its old name. A file that gets a new version meanwhile is still uploaded, or a busy one would never be.
//! It replaces only what it was meant to replace: see `conflicts`.
//! Differs: there is no job service; the bytes go through the leader.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use stormglass_planted::Bug;
use stormglass_planted::thresholds::Threshold;

use super::conflicts::{Digester, Landed, Uploaded, digest_of_link};
use super::service::{Service, paths};
use super::state::{Command, Digest, Part, Replaceable, Wanted};
use super::term::Term;
use crate::base::lock;
use crate::path_locks::{Mode, PathGuard, within};
use crate::rt::time::{Duration, Instant, sleep, timeout, timeout_at};
use crate::rt::{Either, select2};
use crate::ufs::bucket::Scheme;
use crate::ufs::{Temporary, UfsResult, UfsWriter};
use crate::wire::master::BLOCK_LOST;
use crate::wire::rpc::{Channel, WorkerProtocol};
use crate::wire::worker::{UfsBlock, WorkerAnswer, WorkerRequest};
use crate::wire::{BlockId, FsError, FsResult, InodeId, UfsRef, WorkerAddress};

/// How often wanted files are looked for: `alluxio.master.persistence.scheduler.interval`.
const INTERVAL: Duration = Duration::from_secs(1);
/// First and last wait after a failure: `alluxio.master.persistence.initial.interval` and `.max.interval`.
const WAITS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3600));
/// Uploads begin at most this often, so that a run of small files shares its confirmations and journal writes.
const GATHER: Duration = Duration::from_millis(50);
/// Files written at once.
const FILES_MAX: usize = 16;
/// Bytes asked of a worker at once.
pub(super) const CHUNK: u64 = 1 << 20;
/// For one such question.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// For one piece of a file on its way up, and for each later step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// A step that moves a whole file gets a second more for so many bytes.
const SLOWEST: u64 = 1 << 20;

/// How long one request to close a file waits for its under-store; less than a client waits for an attempt.
const CLOSE_WITHIN: Duration = Duration::from_secs(2);

/// How long a close waits for a block that no worker delivers. A running worker finds a new leader well within it.
const UNREAD_MAX: Duration = Duration::from_secs(20);

/// When a file that failed is tried again.
struct Later {
    at: Instant,
    wait: Duration,
}

/// Writes wanted files for as long as the term lasts. A slow one does not hold up the others.
pub(super) async fn run(service: &Service, term: &Term) {
    // An old journal may want a file that was deleted since, and an empty file needs no worker for its upload.
    while term.in_doubt() {
        sleep(GATHER).await;
    }
    if term.is_refused() {
        return;
    }

    select2(upload_all(service, term), super::sweep::run(service, term)).await;
}

async fn upload_all(service: &Service, term: &Term) {
    let (mut later, mut running) = (BTreeMap::<InodeId, Later>::new(), FuturesUnordered::new());
    let mut gathered = Instant::now();
    loop {
        let now = Instant::now();
        let hurried = !lock(&term.urgent).is_empty();
        for file in std::mem::take(&mut *lock(&term.urgent)) {
            later.remove(&file);
        }
        let (due, idle): (Vec<InodeId>, _) = service.replica.read(|state, _| {
            later.retain(|file, _| state.is_wanted(*file));
            lock(&term.uploads.unread).retain(|file, _| state.is_wanted(*file));
            let locked = |file| {
                state.intents().flat_map(|intent| paths(&intent.change)).any(|top| within(&state.path_of(file), top))
            };
            let ready = |file: &InodeId| {
                later.get(file).is_none_or(|later| later.at <= now) && !term.uploads.is_running(*file) && !locked(*file)
            };
            (state.wanted().filter(ready).take(FILES_MAX + 1).collect(), state.wanted().next().is_none())
        });
        if idle {
            term.uploads.all_landed();
        }
        let busy = running.len().saturating_sub(term.uploads.waiting.load(Ordering::Relaxed));
        let room = Threshold::PersistBatch.limit(FILES_MAX, busy + due.len()).saturating_sub(busy);
        // With a backlog, or somebody waiting, there is no need to gather.
        let gathers = now < gathered && !hurried && due.len() < FILES_MAX;
        for file in due.into_iter().take(if gathers { 0 } else { room }) {
            gathered = now + GATHER;
            term.uploads.begin(file, service.replica.read(|state, _| state.shared_blocks(file).collect()));
            running.push(async move {
                service.await_job_worker(term, file).await;
                (file, service.persist(term, file).await)
            });
        }
        let told = async {
            // Only the completion of a file makes it wanted, and that is told.
            if idle {
                term.wanted.notified().await;
            } else if !gathers {
                timeout(INTERVAL, term.wanted.notified()).await.unwrap_or(());
            }
            while Instant::now() < gathered && lock(&term.urgent).is_empty() {
                timeout_at(gathered, term.wanted.notified()).await.unwrap_or(());
            }
        };
        if running.is_empty() {
            told.await;
        } else if let Either::Left(Some((file, done))) = select2(running.next(), told).await {
            term.workers.free(&term.uploads.end(file));
            if done != Ok(true) {
                // A request that was not answered may still arrive, and would copy the temporary object over a later version.
                term.uploads.give_up();
            }
            if let Err(error) = done {
                let wait = later.get(&file).map_or(WAITS.0, |later| WAITS.1.min(later.wait * 2));
                let path = service.replica.read(|state, _| state.path_of(file));
                tracing::warn!(file = file.0, path, %error, ?wait, "not in the under-store yet");
                later.insert(file, Later { at: Instant::now() + wait, wait });
            }
        }
    }
}

impl Service {
    /// Waits until a completed file is in its under-store, if its write type promises that at `close`.
    ///
    /// # Errors
    /// `Unavailable`, so that the client asks again; with [`BLOCK_LOST`] it gives up.
    pub(super) async fn written_through(&self, term: &Term, file: InodeId) -> FsResult<()> {
        let owed = || self.replica.read(|state, _| state.wanted_file(file)).is_some_and(|wanted| wanted.write.waits());
        let since = Instant::now();
        if owed() {
            term.hurry(file);
        }
        while owed() {
            if since.elapsed() >= CLOSE_WITHIN {
                if Bug::CloseBeforeUpload.is_planted() {
                    break;
                }
                let blocks = self.replica.read(|state, _| state.needed_blocks(file));
                let lost = blocks.into_iter().any(|block| term.workers.is_gone(block))
                    || term.uploads.unread_for(file) >= UNREAD_MAX;
                return Err(FsError::Unavailable(
                    if lost { BLOCK_LOST } else { "the file is not in its under-store yet" }.into(),
                ));
            }
            sleep(Duration::from_millis(5).max(since.elapsed() / 4)).await;
        }
        Ok(())
    }

    /// Writes one wanted file to its under-store. Returns whether that has left no temporary object.
    async fn persist(&self, term: &Term, file: InodeId) -> FsResult<bool> {
        if Box::pin(self.recover_pending(term, file)).await? {
            return Ok(true);
        }
        let Some(wanted) = self.replica.read(|state, _| state.wanted_file(file)) else { return Ok(true) };
        let temporary = &Temporary::new(&wanted.temporary)?;
        if self.put_new(term, file, &wanted, temporary).await? {
            return Ok(true);
        }

        let Some(digest) = self.upload(term, file, &wanted, temporary).await? else { return Ok(false) };
        Box::pin(self.land(term, &Uploaded { file, temporary, digest })).await?;
        Ok(true)
    }

    /// Writes a small file that replaces nothing straight to its place. Returns whether that has settled it.
    async fn put_new(&self, term: &Term, file: InodeId, wanted: &Wanted, scratch: &Temporary) -> FsResult<bool> {
        let replaces = term.uploads.may_have_landed(file) || self.replica.read(|state, _| state.shadows(file));
        if replaces
            || Scheme::of(&wanted.target).is_none()
            || Threshold::CopyChunk.piece(CHUNK, wanted.length) < wanted.length
        {
            return Ok(false);
        }
        let (mut channels, mut bytes) = (term.uploads.channels(), Vec::new());
        let places = term.workers.locations(wanted.blocks.iter().map(|(block, _)| *block));
        for ((block, length), places) in wanted.blocks.iter().zip(places) {
            let part = read(&mut channels, &places, (*block, 0, *length)).await;
            bytes.extend_from_slice(&part.inspect_err(|_| term.uploads.note_read(file, false))?);
        }
        term.uploads.note_read(file, true);
        term.uploads.keep_channels(channels);
        self.guard_uploads(term).await?;
        self.sweep(term, &wanted.temporary).await?;
        let Some((_, _turn)) = self.lock_newest(term, file).await? else { return Ok(true) };
        let Some(now) = self.replica.read(|state, _| state.wanted_file(file).filter(|_| !state.shadows(file))) else {
            return Ok(false);
        };

        let mut digester = Digester::new();
        digester.add(&bytes);
        let sent = Replaceable::Sent { file, url: now.target.clone(), digest: digester.finish() };
        self.note_versions(term, file, vec![sent]).await?;

        let open = self.open_store(term, &now.target).await?;
        term.uploads.lands(file);
        let put = step(now.length, open.store.put_new(&open.folder, &now.target, bytes.into(), scratch)).await;
        // A name that is taken may have been taken by this very request, if it was sent twice.
        if put.as_ref().is_err_and(|error| !error.retryable()) {
            term.uploads.settled(file);
        }
        let Some(there) = put? else { return Ok(false) };
        term.uploads.progress();
        self.persisted(term, file, now, there.fingerprint).await.map(|()| true)
    }

    async fn persisted(&self, term: &Term, file: InodeId, wanted: Wanted, fingerprint: String) -> FsResult<()> {
        let command = Command::Persisted { file, url: wanted.target, fingerprint };
        let reply = if wanted.write.waits() {
            self.journal(term, command).await
        } else {
            term.writes.propose_along(command).await
        };
        reply?.result?;
        term.uploads.settled(file);
        Ok(())
    }

    /// The file, or the later version of it, that is wanted now.
    fn newest(&self, term: &Term, file: InodeId) -> Option<InodeId> {
        let versions = term.uploads.versions(file);
        self.replica.read(|state, _| versions.into_iter().find(|version| state.is_wanted(*version)))
    }

    /// Locks the path of [`Self::newest`], and returns that.
    async fn lock_newest(&self, term: &Term, file: InodeId) -> FsResult<Option<(InodeId, PathGuard)>> {
        let placed = || self.newest(term, file).map(|now| (now, self.replica.read(|state, _| state.path_of(now))));
        while let Some((_, path)) = placed() {
            // A later listing would put a directory of the same name in the place of a persisted file.
            if self.replica.read(|state, _| matches!(state.unloaded(&path, false), Ok(Some(_)))) {
                self.loaded(term, &path, false).await?;
            }
            // An upload is cancelled only with its term, and the count with it.
            term.uploads.waiting.fetch_add(1, Ordering::Relaxed);
            let turn = term.paths.lock(&path, Mode::Shared).await;
            term.uploads.waiting.fetch_sub(1, Ordering::Relaxed);
            self.confirm(term).await?;
            if let Some((now, _)) = placed().filter(|(_, now)| *now == path) {
                return Ok(Some((now, turn)));
            }
        }
        Ok(None)
    }

    /// Moves an uploaded content to its place.
    async fn land(&self, term: &Term, uploaded: &Uploaded<'_>) -> FsResult<()> {
        let file = uploaded.file;
        // Early, so that a master that is down later does not keep intents out of the journal.
        let upgraded = self.upgrade(term).await?;
        self.guard_uploads(term).await?;
        self.sweep(term, uploaded.temporary.url()).await?;

        let locked = self.lock_newest(term, file).await?;
        let newest =
            locked.as_ref().and_then(|(now, _)| Some((*now, self.replica.read(|state, _| state.wanted_file(*now))?)));
        let now = match newest {
            Some((newest, now)) if newest == file => now,
            Some((newest, now)) if upgraded => {
                self.journal(term, Command::Part(Part::Shadow(newest))).await?.result?;
                return self.put_in_place(term, uploaded, newest, &now.target).await.map(drop);
            }
            _ => {
                drop(locked);
                return self.discard(term, uploaded.temporary).await;
            }
        };

        term.uploads.lands(file);
        let Landed::AtItsPlace(there) = self.put_in_place(term, uploaded, file, &now.target).await? else {
            return Ok(());
        };
        if there.length != now.length {
            return Err(FsError::Io(format!("{} has {} bytes, not {}", now.target, there.length, now.length)));
        }

        let has_modes = self.replica.read(|state, _| state.keeps_attributes(&state.path_of(file)));
        self.persisted(term, file, now, there.fingerprint.clone()).await?;
        // It may have got a narrower mode than it had.
        if has_modes { self.observe(term, file, &there.fingerprint, &there).await } else { Ok(()) }
    }

    pub(super) async fn discard(&self, term: &Term, upload: &Temporary) -> FsResult<()> {
        let open = self.open_store(term, upload.url()).await?;
        step(0, open.store.discard(&open.folder, upload)).await
    }

    /// Uploads `file` if it is a symbolic link.
    pub(super) async fn upload_link(&self, term: &Term, file: InodeId, upload: &Temporary) -> FsResult<Option<Digest>> {
        let Some(target) = self.replica.read(|state, _| state.attributes(file).link) else { return Ok(None) };

        let open = self.open_store(term, upload.url()).await?;
        step(0, open.store.create_link(&open.folder, upload, &target)).await?;
        term.uploads.progress();
        Ok(Some(digest_of_link(&target)))
    }

    /// Writes the temporary object. Returns none if the file was not wanted to the end.
    async fn upload(
        &self,
        term: &Term,
        file: InodeId,
        wanted: &Wanted,
        upload: &Temporary,
    ) -> FsResult<Option<Digest>> {
        if let Some(digest) = self.upload_link(term, file, upload).await? {
            return Ok(Some(digest));
        }

        let open = self.open_store(term, upload.url()).await?;
        let like = self.replica.read(|state, _| state.shadows(file)).then_some(wanted.target.as_str());
        let mut writer = step(0, open.store.create(&open.folder, upload, wanted.length, like)).await?;
        let written = self.write(term, file, wanted, &mut *writer).await;
        if !matches!(written, Ok(Some(_)))
            && let Err(error) = step(0, writer.abort()).await
        {
            tracing::info!(url = %wanted.temporary, %error, "the parts of a failed upload stay until the next try");
        }
        written
    }

    async fn write(
        &self,
        term: &Term,
        file: InodeId,
        wanted: &Wanted,
        writer: &mut dyn UfsWriter,
    ) -> FsResult<Option<Digest>> {
        let places = term.workers.locations(wanted.blocks.iter().map(|(block, _)| *block));
        let (mut channels, mut start) = (term.uploads.channels(), 0);
        let stored = self.replica.read(|state, _| state.stored_head(file));
        let mut digester = Digester::new();
        for ((block, length), places) in wanted.blocks.iter().zip(places) {
            let mut at = 0;
            while at < *length {
                if self.newest(term, file).is_none() {
                    return Ok(None);
                }
                let part = (*block, at, Threshold::CopyChunk.piece(CHUNK, length - at));
                let mut bytes = read(&mut channels, &places, part).await;
                // Until safe mode ends, a block may only lack its location.
                let lost = bytes.is_err() && term.past_safe_mode().is_ok();
                if let Some(stored) = stored.as_ref().filter(|stored| lost && start + length <= stored.length) {
                    let object = UfsRef { url: wanted.target.clone(), fingerprint: stored.fingerprint.clone() };
                    let place = UfsBlock { source: object, offset: start, length: *length };
                    let whole = Box::pin(self.repair(term, file, (*block, place), &mut channels)).await;
                    bytes = whole.map(|whole| whole.slice(at as usize..));
                }
                let bytes = bytes.inspect_err(|_| term.uploads.note_read(file, false))?;
                at += bytes.len() as u64;
                digester.add(&bytes);
                step(wanted.length / 10_000, writer.write(bytes)).await?;
                term.uploads.progress();
            }
            start += length;
        }
        term.uploads.note_read(file, true);
        term.uploads.keep_channels(channels);
        let entry = step(wanted.length, writer.close()).await?;
        if entry.length != wanted.length {
            let why = format!("{} has {} bytes, not {}", wanted.temporary, entry.length, wanted.length);
            return Err(FsError::Io(why));
        }
        term.uploads.progress();
        Ok(Some(digester.finish()))
    }

    /// Reads a shared block that is lost or damaged from the object of the older version, and gives it to a worker again. A later version
    /// of `file` needs that, because this upload will replace the object.
    async fn repair(
        &self,
        term: &Term,
        file: InodeId,
        (block, UfsBlock { source, offset, length }): (BlockId, UfsBlock),
        channels: &mut BTreeMap<WorkerAddress, Channel<WorkerProtocol>>,
    ) -> FsResult<Bytes> {
        let bytes = step(length, self.ufs.read(&source.url, &source.fingerprint, offset, length)).await?;
        for worker in term.workers.summaries().0 {
            if super::lineage::put(channels, &worker.address, block, &bytes).await.is_ok() {
                return Ok(bytes);
            }
        }
        if self.newest(term, file) == Some(file) {
            return Ok(bytes);
        }
        Err(FsError::Unavailable(format!("no worker takes block {} again", block.0)))
    }
}

/// A call that may move so many bytes.
pub(super) async fn step<T>(bytes: u64, call: impl Future<Output = UfsResult<T>>) -> FsResult<T> {
    match timeout(STEP_TIMEOUT + Duration::from_secs(bytes / SLOWEST), call).await {
        Ok(done) => Ok(done?),
        Err(_) => Err(FsError::Unavailable("the under-store does not answer".into())),
    }
}

/// Part of a block, from the first worker that has it.
pub(super) async fn read(
    channels: &mut BTreeMap<WorkerAddress, Channel<WorkerProtocol>>,
    places: &[WorkerAddress],
    (block, offset, length): (BlockId, u64, u64),
) -> FsResult<Bytes> {
    let mut last = FsError::Unavailable(format!("block {} has no location", block.0));
    for place in places {
        let channel = channels.entry(place.clone()).or_insert_with(|| Channel::new(place.0.clone()));
        let request = WorkerRequest::Read { block, offset, length: length as u32, ufs: None };
        match channel.call(request, READ_TIMEOUT).await.map(|reply| reply.result) {
            Ok(Ok(WorkerAnswer::Data { data, .. })) if data.len() as u64 == length => return Ok(data.into()),
            Ok(Ok(_)) => last = FsError::Io(format!("worker {place} gave another part of block {}", block.0)),
            Ok(Err(error)) => last = error,
            Err(error) => last = FsError::Unavailable(format!("worker {place}: {error}")),
        }
    }
    Err(last)
}
