//! The whole tree as one client sees it after everything has settled, and the bytes of every file.
//!
//! A file counts as unreadable only after a patient read has failed too. All of those wait side by side, so that many lost
//! files take no longer than one.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use stormglass_cache::fuse::{Errno, Fuse, Source};
use stormglass_cache::wire::{FileInfo, FsError};

use super::check::CheckedFile;
use super::record::Recorder;
use crate::oracle::history::Seen;
use crate::oracle::observation::{FinalTree, Unreadable};
use crate::oracle::shared_store::is_shared;

/// Files up to this many bytes are read whole; of longer ones the beginning and the end, half of it each.
pub(crate) const WHOLE_MAX: u64 = 8 << 20;
/// Bytes of one read.
const READ: u64 = 1 << 20;
/// How often the tree is walked again because it changed under way.
const WALKS: usize = 5;

/// Why there is no final tree.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot list {path}: {error}")]
pub struct ScanError {
    /// The directory.
    pub path: String,
    /// What the masters said.
    pub error: FsError,
}

/// Walks everything below `/` and reads every completed file; the reads go into the history as
/// those of workload client `client`. Its mounts are one that tries once to read a block, and one that is `patient`; the
/// recorder should audit both.
///
/// # Errors
/// [`ScanError`] for the first directory that cannot be listed.
pub async fn scan(fuse: &Fuse, patient: &Fuse, recorder: &Recorder, client: u32) -> Result<FinalTree, ScanError> {
    let (mut read, mut unreadable) = (BTreeSet::new(), Vec::<Unreadable>::new());
    let mut rounds = 0;
    // Opening a file whose object was replaced gives it a new inode, so the tree is walked again after the reads.
    loop {
        let at = recorder.now();
        let found = settled_walk(fuse).await?;
        let new: Vec<_> =
            found.iter().filter(|(_, info)| info.completed && !info.dir && read.insert(info.id)).collect();
        rounds += 1;
        if new.is_empty() || rounds > WALKS {
            unreadable.retain(|file| found.iter().any(|(_, info)| info.id == file.file));
            let entries = found.iter().map(|(path, info)| (path.clone(), Seen::from(info))).collect();
            return Ok(FinalTree { at, entries, unreadable });
        }
        let mut failed = Vec::new();
        for file in new {
            if read_all(fuse, recorder, client, &file.0).await.is_err() {
                failed.push(file);
            }
        }
        let again = join_all(failed.iter().map(|(path, _)| read_all(patient, recorder, client, path))).await;
        for ((path, info), read) in failed.into_iter().zip(again) {
            if let Err(errno) = read {
                tracing::warn!(%path, %errno, "a file of the final tree cannot be read");
                unreadable.push(Unreadable { path: path.clone(), file: info.id, error: errno.to_string() });
            }
        }
    }
}

/// Everything below `/`, by path.
pub(super) async fn settled_walk(fuse: &Fuse) -> Result<Vec<(String, FileInfo)>, ScanError> {
    let mut walked = walk(fuse).await;
    // What a client had asked for before it was killed may still be done: a directory that was there a moment ago.
    for _ in 0..WALKS {
        let Err(ScanError { error: FsError::NotFound(_), .. }) = walked else { break };
        walked = walk(fuse).await;
    }
    let mut found = walked?;
    found.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    Ok(found)
}

/// Everything below `/`.
async fn walk(fuse: &Fuse) -> Result<Vec<(String, FileInfo)>, ScanError> {
    let mut found: Vec<(String, FileInfo)> = Vec::new();
    let mut dirs = vec!["/".to_owned()];
    while let Some(dir) = dirs.pop() {
        let listed = fuse.client().list(&dir, fuse.client().deadline()).await;
        for info in listed.map_err(|error| ScanError { path: dir.clone(), error })? {
            let path = format!("{}/{}", dir.trim_end_matches('/'), info.name);
            if is_shared(&path) {
                continue;
            }
            if info.dir {
                dirs.push(path.clone());
            }
            found.push((path, info));
        }
    }
    Ok(found)
}

/// Returns how many bytes did not come from a worker's cache.
pub(super) async fn read_all(fuse: &Fuse, recorder: &Recorder, client: u32, path: &str) -> Result<u64, Errno> {
    let file = CheckedFile::open(fuse, recorder, client, path).await?;
    let mut read = Ok(0);
    for (start, end) in parts(file.file.info.length) {
        let mut offset = start;
        while offset < end
            && let Ok(missed) = read
        {
            let size = READ.min(end - offset);
            read = file.read(offset, size).await.map(|pieces| {
                let cold = pieces.iter().filter(|piece| !matches!(piece.source, Source::Worker { cached: true, .. }));
                missed + cold.map(|piece| piece.data.len() as u64).sum::<u64>()
            });
            offset += size;
        }
    }
    file.close().await;
    read
}

/// Which bytes of a file are read.
fn parts(length: u64) -> Vec<(u64, u64)> {
    if length <= WHOLE_MAX {
        return vec![(0, length)];
    }
    vec![(0, WHOLE_MAX / 2), (length - WHOLE_MAX / 2, length)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_files_are_read_at_both_ends() {
        assert_eq!(parts(0), [(0, 0)]);
        assert_eq!(parts(WHOLE_MAX), [(0, WHOLE_MAX)]);
        assert_eq!(parts(WHOLE_MAX * 3), [(0, WHOLE_MAX / 2), (WHOLE_MAX * 5 / 2, WHOLE_MAX * 3)]);
    }
}
