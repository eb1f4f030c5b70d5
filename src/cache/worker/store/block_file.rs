//! A whole block's file, open for reading.

use std::io;

use bytes::Bytes;

use super::Meta;
use super::format::{self, CHUNK_BYTES, Corrupt, HEADER_BYTES, Header, Origin, chunk_count, decode_table};
use crate::rt::fs::File;
use crate::wire::BlockId;

pub(crate) struct BlockFile {
    file: File,
    block: BlockId,
    pub(super) meta: Meta,
}

fn corrupt(error: Corrupt) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl BlockFile {
    /// Reads the header and the checksums. `InvalidData` or `UnexpectedEof` if they are damaged.
    pub async fn open(file: File, block: BlockId) -> io::Result<Self> {
        let header = Header::decode(block, &file.read_to_vec(0, HEADER_BYTES).await?).map_err(corrupt)?;
        // The header is checksummed, but it is the file that must be as long as it says.
        let table_at = (HEADER_BYTES as u64).saturating_add(header.length);
        if file.len().await? < table_at {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let sums = file.read_to_vec(table_at, (chunk_count(header.length) * 4) as usize).await?;
        let table = decode_table(&header, &sums).map_err(corrupt)?;
        Ok(Self { file, block, meta: Meta { length: header.length, origin: header.origin, table, adopted: true } })
    }

    pub const fn length(&self) -> u64 {
        self.meta.length
    }

    pub const fn origin(&self) -> &Origin {
        &self.meta.origin
    }

    /// The bytes of a range within the block, if their checksums match.
    pub async fn read(&self, offset: u64, length: u64) -> io::Result<Bytes> {
        let (first, end) = (offset / CHUNK_BYTES, offset + length);
        let (from, to) = (first * CHUNK_BYTES, end.next_multiple_of(CHUNK_BYTES).min(self.meta.length));
        let data = self.file.read_to_vec(HEADER_BYTES as u64 + from, (to - from) as usize).await?;
        format::verify(self.block, &self.meta.table, first, &data).map_err(corrupt)?;
        Ok(Bytes::from(data).slice((offset - from) as usize..(end - from) as usize))
    }
}
