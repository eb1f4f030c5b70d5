//! Reads one version of a file from the cache. The kernel asks for 128 KiB at a time, so sequential reads fetch ahead.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use crate::fuse::Errno;
use crate::fuse::data::{CHUNK, DataPath};
use crate::fuse::reader::Reader;
use crate::rt::chan;
use crate::wire::{BlockInfo, FileInfo, FsResult, InodeId};

/// Chunks that are kept: the kernel's requests may overtake each other.
const KEPT: usize = 2;

pub(super) struct Source {
    reader: Reader,
    /// The path that this mount had for it. Another mount may have renamed it.
    pub path: String,
    /// Its writer, on another mount, had not published it yet.
    pub unfinished: bool,
    recent: chan::Mutex<Recent>,
}

#[derive(Default)]
struct Recent {
    chunks: VecDeque<(u64, Bytes)>,
    /// Where the last read ended.
    end: u64,
}

impl Source {
    /// A file that its writer has not published yet is empty.
    pub fn new(path: String, mut info: FileInfo, mut blocks: Vec<BlockInfo>) -> FsResult<Self> {
        let unfinished = !std::mem::replace(&mut info.completed, true);
        if unfinished {
            blocks.clear();
        }
        Ok(Self { reader: Reader::new(path.clone(), info, blocks)?, path, unfinished, recent: chan::Mutex::default() })
    }

    pub fn inode(&self) -> InodeId {
        self.reader.info.id
    }

    /// Bytes of the blocks that end at `offset` or before it.
    pub fn whole_blocks(&self, offset: u64) -> u64 {
        self.reader.whole_blocks(offset)
    }

    /// The beginning of a range, for copying it.
    pub async fn piece(&self, data: &DataPath, range: Range<u64>) -> Result<Bytes, Errno> {
        let bytes = self.fetch(data, range.start, CHUNK.min(range.end - range.start)).await?;
        if bytes.is_empty() { Err(Errno::EIO) } else { Ok(bytes) }
    }

    pub fn length(&self) -> u64 {
        self.reader.info.length
    }

    pub async fn read(&self, data: &DataPath, offset: u64, size: u64) -> Result<Bytes, Errno> {
        let end = offset.saturating_add(size).min(self.length()).max(offset);
        let slice = |(start, chunk): &(u64, Bytes)| {
            (*start <= offset && end <= start + chunk.len() as u64)
                .then(|| chunk.slice((offset - start) as usize..(end - start) as usize))
        };
        let mut recent = self.recent.lock().await;
        let sequential = std::mem::replace(&mut recent.end, end).abs_diff(offset) <= size;
        if let Some(bytes) = recent.chunks.iter().find_map(slice) {
            return Ok(bytes);
        }
        // A local file is read as fast in small pieces, and those stay in the processor's cache.
        if !sequential || self.reader.is_direct() {
            drop(recent);
            return self.fetch(data, offset, size).await;
        }
        let chunk = (offset, self.fetch(data, offset, size.max(CHUNK)).await?);
        let bytes = slice(&chunk).ok_or(Errno::EIO);
        recent.chunks.truncate(KEPT - 1);
        recent.chunks.push_front(chunk);
        bytes
    }

    async fn fetch(&self, data: &DataPath, offset: u64, size: u64) -> Result<Bytes, Errno> {
        let pieces = self.reader.read(data, offset, size, data.client.deadline()).await?;
        Ok(match &pieces[..] {
            [one] => one.data.clone(),
            _ => pieces.iter().map(|piece| &piece.data[..]).collect::<Vec<_>>().concat().into(),
        })
    }
}
