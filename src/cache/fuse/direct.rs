//! Reads the block files of a worker on this machine, which saves sending their bytes through a socket.
//!
//! The worker is asked once for each block: that makes it fetch the block if need be, and counts as a use for eviction. The version and
//! the checksums are verified here. Whatever fails is asked of the worker, which then drops a damaged block.

use std::io;

use bytes::Bytes;

use crate::rt::fs::File;
use crate::ufs::local::version::is_same_file;
use crate::wire::{BlockId, WorkerAddress};
use crate::worker::store::format::{CHUNK_BYTES, Origin};
use crate::worker::store::{BlockFile, block_name};

/// The workers whose directories this process can read.
#[derive(Default)]
pub(super) struct LocalWorkers {
    /// As their addresses have it.
    pub host: String,
    /// The directories with their block files.
    pub dirs: Vec<String>,
}

/// An open block of such a worker.
pub(super) struct DirectBlock {
    file: BlockFile,
    pub worker: WorkerAddress,
    /// Whether the worker had it before it was asked.
    pub cached: bool,
}

impl LocalWorkers {
    /// For a small block one request is cheaper.
    pub fn are_worth(&self, block_length: u64) -> bool {
        !self.dirs.is_empty() && block_length >= CHUNK_BYTES
    }

    pub fn has(&self, worker: &WorkerAddress) -> bool {
        worker.0.rsplit_once(':').is_some_and(|(host, _)| host == self.host)
    }

    /// Opens a block that `worker` has just been asked for. `version` is that of its file's object.
    pub async fn open(
        &self,
        worker: WorkerAddress,
        (block, length): (BlockId, u64),
        version: Option<&str>,
        cached: bool,
    ) -> Option<DirectBlock> {
        for dir in &self.dirs {
            if let Ok(file) = File::open(&format!("{dir}/{}", block_name(block))).await {
                let file = BlockFile::open(file, block).await.ok().filter(|file| file.length() == length)?;
                let current = match file.origin() {
                    Origin::Cached { fingerprint } => version.is_some_and(|version| is_same_file(fingerprint, version)),
                    Origin::Written => cached,
                };
                return current.then_some(DirectBlock { file, worker, cached });
            }
        }
        None
    }
}

impl DirectBlock {
    pub async fn read(&self, offset: u64, length: u64) -> io::Result<Bytes> {
        self.file.read(offset, length).await
    }
}
