//! Reads the files of the under-stores around the final scan, so that each is read cold as well as warm.

use std::time::Duration;

use futures_util::future::join_all;
use stormglass_cache::fuse::Fuse;
use stormglass_cache::wire::master::{LEASE, is_staged};
use stormglass_cache::wire::{BlockInfo, FileInfo, FsError, UfsRef};
use stormglass_cache::worker::store::format::HEADER_BYTES;

use super::record::Recorder;
use super::scan::{ScanError, WHOLE_MAX, read_all, scan, settled_walk};
use crate::oracle::deadlines::{REACTION, RESPONSE, REST};
use crate::oracle::history::SCANNER;
use crate::oracle::{FinalTree, Unreadable};
use crate::rt::time::sleep;

/// Between two attempts: a worker stores and frees blocks in the background.
const PAUSE: Duration = Duration::from_secs(1);

/// What the cold and warm reads showed.
#[derive(Default)]
pub(crate) struct Rereads {
    /// The first file that the cache did not free or did not keep.
    pub wrong: Option<String>,
    /// Files that need not hit the cache, because it has too little room.
    pub too_large: usize,
    /// The files that the leader keeps cached because it has not found these objects of theirs.
    pub held: Vec<(String, UfsRef)>,
}

/// The final tree, and what the reads around it showed. `room` is the smallest quota, in bytes. A cache that `recomputes`
/// lost files gets time for that.
pub(crate) async fn scan_cold_and_warm(
    fuse: &Fuse,
    patient: &Fuse,
    recorder: &Recorder,
    room: u64,
    recomputes: bool,
) -> Result<(FinalTree, Rereads), ScanError> {
    let mut files = walk_after_leases(fuse, recorder).await?;
    let staged = files.iter().find(|(path, info)| has_lease(path, info));
    let mut wrong = staged.map(|(path, _)| format!("the staged version {path} has outlasted its mount and its lease"));

    // Blocks without another copy cannot be evicted, and an unfinished file may hold any number.
    let pinned = |info: &FileInfo| if info.completed { on_disk(info) } else { info.block_size.saturating_mul(8) };
    let mut pinned: u64 =
        files.iter().filter(|(_, info)| !info.dir && info.ufs.is_none()).map(|(_, info)| pinned(info)).sum();
    files.retain(|(_, info)| !info.dir && info.ufs.is_some() && (1..=WHOLE_MAX).contains(&info.length));
    let mut held = Vec::new();
    for (path, info) in &files {
        if cached(fuse, path).await > 0 {
            // The bytes are checked in the history. The scan decides whether the file is readable.
            let _ = read_all(fuse, recorder, SCANNER, path).await;

            if is_refused_as_missing(fuse, path).await {
                held.extend(info.ufs.clone().map(|object| (path.clone(), object)));
                pinned += on_disk(info);
            }
        }
    }
    files.retain(|(path, _)| held.iter().all(|(other, _)| other != path));

    let mut too_large = 0;
    for (path, _) in &files {
        let left = until_zero(|| async {
            let left = cached(fuse, path).await;
            if left > 0 {
                free(fuse, path).await;
            }
            left
        });
        let left = left.await;
        wrong = wrong.or((left > 0).then(|| format!("{left} bytes of {path} stay cached after it was freed")));
    }
    let mut tree = scan(fuse, patient, recorder, SCANNER).await?;
    // A read may find a damaged block, and its client may give up before that is made again.
    let since = recorder.now();
    while recomputes && !tree.unreadable.is_empty() && recorder.now().since(since) < REACTION {
        sleep(PAUSE).await;
        let reads = tree.unreadable.iter().map(|file| read_all(patient, recorder, SCANNER, &file.path));
        let mut reads = join_all(reads).await.into_iter();
        tree.unreadable.retain(|_| reads.next().is_some_and(|read| read.is_err()));
    }
    for (path, info) in &files {
        let readable =
            tree.entries.iter().any(|(at, _)| at == path) && tree.unreadable.iter().all(|file| file.path != *path);
        if (pinned + on_disk(info)) * 2 >= room {
            too_large += 1;
        } else if readable && wrong.is_none() {
            let missed =
                until_zero(|| async { read_all(fuse, recorder, SCANNER, path).await.unwrap_or(info.length) }).await;
            // The scan may have read blocks that were about to be freed. S2 judges a file that cannot be read.
            if missed > 0
                && let Err(errno) = read_all(patient, recorder, SCANNER, path).await
            {
                tree.unreadable.push(Unreadable { path: path.clone(), file: info.id, error: errno.to_string() });
                continue;
            }
            wrong = (missed > 0)
                .then(|| format!("{missed} bytes of {path} miss the cache on every read, although there is room"));
        }
    }
    Ok((tree, Rereads { wrong, too_large, held }))
}

/// Everything below `/`, once the leader has had time to remove the versions that the ended mounts have staged.
async fn walk_after_leases(fuse: &Fuse, recorder: &Recorder) -> Result<Vec<(String, FileInfo)>, ScanError> {
    let due = recorder.now() + LEASE + RESPONSE;
    loop {
        let files = settled_walk(fuse).await?;
        if recorder.now() >= due || !files.iter().any(|(path, info)| has_lease(path, info)) {
            return Ok(files);
        }
        sleep(REST).await;
    }
}

/// A listing of a local store can find a leader's unfinished copy, which has a staged name too.
fn has_lease(path: &str, info: &FileInfo) -> bool {
    is_staged(path) && info.ufs.is_none()
}

/// Repeats `attempt` until it returns 0 or stops improving. Returns its best result.
///
/// The pauses grow to [`PAUSE`]: thousands of files may each need a second attempt, within the run's time limit.
async fn until_zero<F: Future<Output = u64>>(attempt: impl Fn() -> F) -> u64 {
    let (mut best, mut stalled, mut pause) = (attempt().await, Duration::ZERO, PAUSE / 16);
    while best > 0 && stalled < RESPONSE {
        sleep(pause).await;
        let now = attempt().await;
        (best, stalled) = if now < best { (now, Duration::ZERO) } else { (best, stalled + pause) };
        pause = PAUSE.min(pause * 4);
    }
    best
}

/// Bytes of the file that the masters know on a worker.
async fn cached(fuse: &Fuse, path: &str) -> u64 {
    let held = |block: &BlockInfo| !block.locations.is_empty();
    blocks(fuse, path).await.into_iter().filter(held).map(|block| block.length).sum()
}

async fn blocks(fuse: &Fuse, path: &str) -> Vec<BlockInfo> {
    let client = fuse.client();
    client.blocks(path, client.deadline()).await.map(|(_, blocks)| blocks).unwrap_or_default()
}

/// A failure shows as bytes that stay cached.
async fn free(fuse: &Fuse, path: &str) {
    let _ = fuse.client().free(path, fuse.client().deadline()).await;
}

/// Frees the file. Returns whether the leader has refused that because the under-store lacks the file.
async fn is_refused_as_missing(fuse: &Fuse, path: &str) -> bool {
    let client = fuse.client();
    if !matches!(client.free(path, client.deadline()).await, Err(FsError::Invalid(_))) {
        return false;
    }

    let rows = client.describe(path, false, client.deadline()).await.unwrap_or_default();
    rows.first().is_some_and(|row| row.info.ufs.is_none())
}

/// The file's bytes with the headers of its blocks.
fn on_disk(info: &FileInfo) -> u64 {
    info.length + info.length.div_ceil(info.block_size.max(1)) * HEADER_BYTES as u64
}
