//! Writes files to the under-stores of writable mounts.
//!
//! The leader looks every second for files that are wanted ([`super::state::Wanted`]), reads them from the workers, writes
//! each under a temporary name, renames it into place and journals that it is there. What fails is tried again, after 1 s at
//! first and 1 h at last. Changes below such a mount and the renaming into place take turns, so that a file that is removed
//! or renamed meanwhile does not come back under its old name.
//! Differs: there is no job service; the bytes go through the leader. A leader that was deposed unawares may rename once
//! more what it was about to.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;

use super::service::Service;
use super::state::{Command, Wanted};
use super::term::Term;
use crate::base::lock;
use crate::base::planted::Defect;
use crate::base::thresholds::Threshold;
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::stack::ufs::{UfsResult, UfsWriter};
use crate::stack::wire::master::BLOCK_LOST;

use crate::stack::wire::rpc::{Channel, WorkerProtocol};
use crate::stack::wire::worker::{WorkerAnswer, WorkerRequest};
use crate::stack::wire::{BlockId, FsError, FsResult, InodeId, WorkerAddress};

/// How often wanted files are looked for: `alluxio.master.persistence.scheduler.interval`.
const INTERVAL: Duration = Duration::from_secs(1);
/// First and last wait after a failure: `alluxio.master.persistence.initial.interval` and `.max.interval`.
const WAITS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(3600));
/// Files written at once.
const FILES_MAX: usize = 16;
/// Bytes asked of a worker at once.
const CHUNK: u64 = 1 << 20;
/// For one such question.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// For one piece of a file on its way up, and for each later step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// A step that moves a whole file gets a second more for so many bytes.
const SLOWEST: u64 = 1 << 20;

/// How long one request to close a file waits for its under-store; less than a client waits for an attempt.
const CLOSE_WITHIN: Duration = Duration::from_secs(2);

/// When a file that failed is tried again.
struct Later {
    at: Instant,
    wait: Duration,
}

/// Writes wanted files for as long as the term lasts.
pub(super) async fn run(service: &Service, term: &Term) {
    let mut later: BTreeMap<InodeId, Later> = BTreeMap::new();
    loop {
        let now = Instant::now();
        for file in std::mem::take(&mut *lock(&term.urgent)) {
            later.remove(&file);
        }
        let mut due: Vec<InodeId> = service.replica.read(|state, _| {
            later.retain(|file, _| state.is_wanted(*file));
            let ready = |file: &InodeId| later.get(file).is_none_or(|later| later.at <= now);
            state.wanted().filter(ready).take(FILES_MAX + 1).collect()
        });
        due.truncate(Threshold::PersistBatch.limit(FILES_MAX, due.len()));
        let done = join_all(due.iter().map(|file| service.persist(term, *file))).await;
        let progress = done.iter().any(Result::is_ok);
        for (file, done) in due.into_iter().zip(done) {
            match done {
                Ok(()) => drop(later.remove(&file)),
                Err(error) => {
                    let wait = later.get(&file).map_or(WAITS.0, |later| WAITS.1.min(later.wait * 2));
                    let path = service.replica.read(|state, _| state.path_of(file));
                    tracing::warn!(file = file.0, path, %error, ?wait, "not in the under-store yet");
                    later.insert(file, Later { at: Instant::now() + wait, wait });
                }
            }
        }
        if service.replica.read(|state, _| state.wanted().next().is_none()) {
            // Only the completion of a file makes it wanted, and that is told.
            term.wanted.notified().await;
        } else if !progress {
            let _ = timeout(INTERVAL, term.wanted.notified()).await;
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
                if Defect::CloseBeforeUpload.is_planted() {
                    break;
                }
                let blocks = self
                    .replica
                    .read(|state, _| state.wanted_file(file))
                    .map(|wanted| wanted.blocks)
                    .unwrap_or_default();
                let lost = blocks.iter().any(|(block, _)| term.workers.is_gone(*block));
                return Err(FsError::Unavailable(
                    if lost { BLOCK_LOST } else { "the file is not in its under-store yet" }.into(),
                ));
            }
            sleep(Duration::from_millis(5).max(since.elapsed() / 4)).await;
        }
        Ok(())
    }

    /// Writes one wanted file to its under-store.
    async fn persist(&self, term: &Term, file: InodeId) -> FsResult<()> {
        let Some(wanted) = self.replica.read(|state, _| state.wanted_file(file)) else { return Ok(()) };
        self.upload(term, &wanted).await?;
        // A later listing would put a directory of the same name in the place of a persisted file.
        let path = self.replica.read(|state, _| state.path_of(file));
        if self.replica.read(|state, _| matches!(state.unloaded(&path, false), Ok(Some(_)))) {
            self.loaded(term, &path, false).await?;
        }
        let _turn = term.through.shared().await;
        self.confirm(term).await?;
        let Some(now) = self.replica.read(|state, _| state.wanted_file(file)) else {
            // It was removed meanwhile.
            return Ok(self.ufs.delete(&wanted.temporary, false).await?);
        };
        term.unfinished.admit(&self.replica.read(|state, _| state.path_of(file)))?;
        step(now.length, self.ufs.rename(&wanted.temporary, &now.target, false)).await?;
        let there = step(0, self.ufs.stat(&now.target)).await?;
        if there.length != now.length {
            return Err(FsError::Io(format!("{} has {} bytes, not {}", now.target, there.length, now.length)));
        }
        let command = Command::Persisted { file, url: now.target.clone(), fingerprint: there.fingerprint };
        self.journal(term, command).await?.result?;
        tracing::debug!(file = file.0, url = %now.target, "is in the under-store");
        Ok(())
    }

    async fn upload(&self, term: &Term, wanted: &Wanted) -> FsResult<()> {
        let mut writer = step(0, self.ufs.create_sized(&wanted.temporary, wanted.length)).await?;
        let written = Self::write(term, wanted, &mut *writer).await;
        if written.is_err()
            && let Err(error) = step(0, writer.abort()).await
        {
            tracing::info!(url = %wanted.temporary, %error, "the parts of a failed upload stay until the next try");
        }
        written
    }

    async fn write(term: &Term, wanted: &Wanted, writer: &mut dyn UfsWriter) -> FsResult<()> {
        let places = term.workers.locations(wanted.blocks.iter().map(|(block, _)| *block));
        let mut channels = BTreeMap::new();
        for ((block, length), places) in wanted.blocks.iter().zip(places) {
            let mut at = 0;
            while at < *length {
                let part = (*block, at, Threshold::CopyChunk.piece(CHUNK, length - at));
                let bytes = read(&mut channels, &places, part).await?;
                at += bytes.len() as u64;
                step(wanted.length / 10_000, writer.write(bytes)).await?;
            }
        }
        let entry = step(wanted.length, writer.close()).await?;
        if entry.length != wanted.length {
            let why = format!("{} has {} bytes, not {}", wanted.temporary, entry.length, wanted.length);
            return Err(FsError::Io(why));
        }
        Ok(())
    }
}

/// A call that may move so many bytes.
async fn step<T>(bytes: u64, call: impl Future<Output = UfsResult<T>>) -> FsResult<T> {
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
