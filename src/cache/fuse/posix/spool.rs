//! The local content of a changed file: in memory while it is small, then in a file without a name, which goes with the process.

use std::io;

use bytes::Bytes;

use crate::fuse::Errno;
use crate::reserve;
use crate::rt::chance;
use crate::rt::fs::{self, File, OpenOptions};

/// Bytes that are kept in memory.
const MEMORY_MAX: u64 = 256 << 10;
/// The free space is looked at each time that writes pass a multiple of this.
const RESERVE_STEP: u64 = 1 << 20;

pub(super) enum Spool {
    Memory(Vec<u8>),
    Disk(File, u64),
}

impl Default for Spool {
    fn default() -> Self {
        Self::Memory(Vec::new())
    }
}

fn errno(error: io::Error) -> Errno {
    tracing::warn!(%error, "the spool failed");
    if error.kind() == io::ErrorKind::StorageFull { Errno::ENOSPC } else { Errno::EIO }
}

impl Spool {
    pub fn length(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::Disk(_, length) => *length,
        }
    }

    pub async fn read(&self, offset: u64, size: u64) -> Result<Bytes, Errno> {
        let size = size.min(self.length().saturating_sub(offset)) as usize;
        match self {
            _ if size == 0 => Ok(Bytes::new()),
            Self::Memory(bytes) => Ok(Bytes::copy_from_slice(&bytes[offset as usize..][..size])),
            Self::Disk(file, _) => file.read_to_vec(offset, size).await.map(Bytes::from).map_err(errno),
        }
    }

    pub async fn write(&mut self, dir: &str, offset: u64, data: &[u8]) -> Result<(), Errno> {
        let end = offset + data.len() as u64;
        self.make_room(dir, end).await.map_err(errno)?;
        match self {
            Self::Memory(bytes) => {
                bytes.resize(bytes.len().max(end as usize), 0);
                bytes[offset as usize..end as usize].copy_from_slice(data);
            }
            Self::Disk(file, length) => {
                if offset / RESERVE_STEP != end / RESERVE_STEP {
                    reserve::admit(dir, RESERVE_STEP).await.map_err(errno)?;
                }
                if let Err(error) = file.write_all_at(offset, data).await {
                    // A part beyond the end would show in a later hole.
                    let _first_error_counts = file.set_len(*length).await;
                    return Err(errno(error));
                }
                *length = end.max(*length);
            }
        }
        Ok(())
    }

    pub async fn set_length(&mut self, dir: &str, size: u64) -> Result<(), Errno> {
        self.make_room(dir, size).await.map_err(errno)?;
        match self {
            Self::Memory(bytes) => bytes.resize(size as usize, 0),
            Self::Disk(file, length) => {
                file.set_len(size).await.map_err(errno)?;
                *length = size;
            }
        }
        Ok(())
    }

    async fn make_room(&mut self, dir: &str, size: u64) -> io::Result<()> {
        if let Self::Memory(bytes) = self
            && size > MEMORY_MAX
        {
            reserve::admit(dir, RESERVE_STEP).await?;
            let path = format!("{dir}/stormglass-spool-{:016x}", chance::stream("spool").bits());
            let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).await?;
            fs::remove_file(&path).await?;
            file.write_all_at(0, bytes).await?;
            *self = Self::Disk(file, bytes.len() as u64);
        }
        Ok(())
    }
}
