//! Makes lost files again from what they came from ([`super::state::State::derived`]).
//!
//! The leader looks every second, as Tachyon's, for files of which no live worker has some block and no under-store has the file. What
//! a lost file came from is made first if that is lost too. A block is written to one worker, which commits it as any other.
//! Differs: Tachyon 0.5 starts a job once and waits for ever, even if it has died; here it begins again with the next look.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use futures_util::future::join_all;
use stormglass_planted::Bug;
use stormglass_planted::reachable;
use stormglass_planted::thresholds::Threshold;

use super::persist::read;
use super::service::Service;
use super::term::Term;
use crate::rt::time::{Duration, sleep, timeout};
use crate::wire::rpc::{Channel, WorkerProtocol};
use crate::wire::worker::WorkerRequest;
use crate::wire::{BlockId, FsError, FsResult, InodeId, WorkerAddress};

/// Between two looks.
const INTERVAL: Duration = Duration::from_secs(1);
/// Files that are made side by side, each with one block in memory: readers of the last would give up if they came in turn.
const JOBS: usize = 16;
/// Bytes asked for, or sent, at once.
const CHUNK: u64 = 1 << 20;
/// For one such piece, and for a block's commit.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Looks for lost files for as long as the term lasts.
pub(super) async fn run(service: &Service, term: &Term) {
    let mut begun = BTreeSet::new();
    loop {
        if service.replica.read(|state, _| state.derived().next().is_none()) {
            term.derived.notified().await;
        }
        sleep(INTERVAL).await;
        if term.safe_mode() {
            continue;
        }
        let mut files = lost(service, term);
        files.retain(|(file, _)| !Bug::JobForgotten.is_planted() || begun.insert(*file));
        let (jobs, mut remade) = (Threshold::RecomputeBatch.limit(JOBS, files.len()), Vec::new());
        for some in files.chunks(jobs) {
            let made = join_all(some.iter().map(|(file, inputs)| make(service, term, *file, inputs))).await;
            for ((file, inputs), made) in some.iter().zip(made) {
                match made {
                    Ok(()) => {
                        reachable!(FileMadeAgain);
                        remade.push((*file, inputs));
                    }
                    Err(error) => tracing::warn!(file = file.0, %error, "cannot make a lost file again yet"),
                }
            }
        }
        for some in remade.chunks(jobs) {
            let checked = join_all(some.iter().map(|(file, inputs)| repair(service, term, *file, inputs))).await;
            for ((file, _), checked) in some.iter().zip(checked) {
                if let Err(error) = checked {
                    tracing::warn!(file = file.0, %error, "cannot check the other blocks of a recomputed file");
                }
            }
        }
    }
}

/// Lost files whose inputs are all there, and those inputs.
fn lost(service: &Service, term: &Term) -> Vec<(InodeId, Vec<InodeId>)> {
    let derived: Vec<_> =
        service.replica.read(|state, _| state.derived().map(|(file, inputs)| (file, inputs.clone())).collect());
    // What is not made of others is in an under-store.
    let files = derived.iter().map(|(file, _)| *file);
    let gone: BTreeSet<InodeId> = files.filter(|file| !missing(service, term, *file).is_empty()).collect();
    let ready = |inputs: &[InodeId]| !inputs.iter().any(|input| gone.contains(input));
    derived.into_iter().filter(|(file, inputs)| gone.contains(file) && ready(inputs)).collect()
}

/// The blocks of a file that neither a live worker nor an under-store has.
fn missing(service: &Service, term: &Term, file: InodeId) -> Vec<(BlockId, u64)> {
    let Some((info, blocks)) = service.replica.read(|state, _| state.file(file)) else { return Vec::new() };
    if info.ufs.is_some() {
        return Vec::new();
    }
    let places = term.workers.locations(blocks.iter().map(|(block, _)| *block));
    blocks.into_iter().zip(places).filter(|(_, places)| places.is_empty()).map(|(block, _)| block).collect()
}

async fn make(service: &Service, term: &Term, file: InodeId, inputs: &[InodeId]) -> FsResult<()> {
    let Some((info, _)) = service.replica.read(|state, _| state.file(file)) else { return Ok(()) };
    let mut channels = BTreeMap::new();
    for block in missing(service, term, file) {
        make_block(service, term, (inputs, info.block_size), block, &mut channels).await?;
    }
    tracing::info!(file = file.0, "a lost file is made again");
    Ok(())
}

/// Reads every block of a file, and recomputes the damaged ones. A reader would find them one by one, and wait for a heartbeat each time.
async fn repair(service: &Service, term: &Term, file: InodeId, inputs: &[InodeId]) -> FsResult<()> {
    let found = service.replica.read(|state, _| state.file(file));
    let Some((info, blocks)) = found.filter(|(info, _)| info.ufs.is_none()) else { return Ok(()) };
    let mut channels = BTreeMap::new();
    for (block, length) in blocks {
        let places = term.workers.locations(std::iter::once(block)).pop().unwrap_or_default();
        for offset in (0..length).step_by(CHUNK as usize) {
            match read(&mut channels, &places, (block, offset, CHUNK.min(length - offset))).await {
                Ok(_) => {}
                // The worker has found it damaged, now or earlier.
                Err(FsError::Io(_) | FsError::Unknown(_)) => {
                    make_block(service, term, (inputs, info.block_size), (block, length), &mut channels).await?;
                    break;
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

async fn make_block(
    service: &Service,
    term: &Term,
    (inputs, block_size): (&[InodeId], u64),
    (block, length): (BlockId, u64),
    channels: &mut Channels,
) -> FsResult<()> {
    let bytes = content(service, term, inputs, (block.sequence() * block_size, length), channels).await?;
    let live = term.workers.summaries().0;
    let turn = usize::try_from(block.sequence()).unwrap_or_default() % live.len().max(1);
    let worker = live.get(turn).ok_or_else(|| FsError::NoSpace("there is no worker".into()))?;
    put(channels, &worker.address, block, &bytes).await
}

type Channels = BTreeMap<WorkerAddress, Channel<WorkerProtocol>>;

/// A range of what the inputs are together.
async fn content(
    service: &Service,
    term: &Term,
    inputs: &[InodeId],
    (mut offset, length): (u64, u64),
    channels: &mut Channels,
) -> FsResult<BytesMut> {
    let mut all = BytesMut::new();
    for input in inputs {
        let found = service.replica.read(|state, _| state.file(*input));
        let (info, blocks) = found.ok_or_else(|| FsError::NotFound(format!("file {}", input.0)))?;
        while offset < info.length && (all.len() as u64) < length {
            let want = Threshold::CopyChunk.piece(CHUNK, length - all.len() as u64).min(info.length - offset);
            let part = if let Some(ufs) = &info.ufs {
                let part = timeout(STEP_TIMEOUT, service.ufs.read(&ufs.url, &ufs.fingerprint, offset, want)).await;
                part.map_err(|_| FsError::Unavailable(format!("{} does not answer", ufs.url)))??
            } else {
                let at = usize::try_from(offset / info.block_size).unwrap_or(usize::MAX);
                let (block, held) =
                    *blocks.get(at).ok_or_else(|| FsError::Io(format!("file {} lacks blocks", input.0)))?;
                let within = offset % info.block_size;
                let places = term.workers.locations(std::iter::once(block)).pop().unwrap_or_default();
                read(channels, &places, (block, within, want.min(held - within))).await?
            };
            offset += part.len() as u64;
            all.extend_from_slice(&part);
        }
        offset = offset.saturating_sub(info.length);
    }
    if all.len() as u64 == length {
        Ok(all)
    } else {
        Err(FsError::Io(format!("{} bytes where {length} were", all.len())))
    }
}

/// Gives a block to a worker, which commits it.
pub(super) async fn put(channels: &mut Channels, worker: &WorkerAddress, block: BlockId, bytes: &[u8]) -> FsResult<()> {
    let channel = channels.entry(worker.clone()).or_insert_with(|| Channel::new(worker.0.clone()));
    let call = async |request| match channel.call(request, STEP_TIMEOUT).await {
        Ok(reply) => reply.result.map(drop),
        Err(error) => Err(FsError::Unavailable(format!("worker {worker}: {error}"))),
    };
    let stored = async {
        let mut offset = 0;
        for chunk in bytes.chunks(Threshold::CopyChunk.limit(CHUNK as usize, bytes.len())) {
            match call(WorkerRequest::Write { block, offset, data: chunk.to_vec() }).await {
                // The worker has not told this leader yet. Its copy may be the only one, so it stays.
                Err(FsError::AlreadyExists(_)) => break,
                written => written?,
            }
            offset += chunk.len() as u64;
        }
        call(WorkerRequest::Commit { block, length: bytes.len() as u64 }).await
    };
    let stored = stored.await;
    if matches!(stored, Err(FsError::Invalid(_))) {
        // The worker has other bytes under this id, which would stop every later try.
        call(WorkerRequest::Discard { block }).await?;
    }
    stored
}
